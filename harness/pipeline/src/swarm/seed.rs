//! The inputs to all choices of one seed: the shape of the system, the selected faults and the time scale.

use std::ops::RangeInclusive;

use squall_engine::nemesis::{
    DiskLoss, Family, FaultName, FaultSpec, ServerFault, Target, TopologySpec, log_uniform,
};
use squall_engine::trial::SeedSettings;
use squall_engine::trial::limits::RECOVERY_MS_MAX;
use squall_workloads::decide::Draw;

use super::choices::{Choices, Menu, Weight, at_lot, total};
use super::faults::{Class, Kind};
use super::outline::{Activity, Start};
use super::survey::{Survey, Surveyed};
use super::system_facts::{Failover, Measurements, SystemFacts};
use super::weights;

/// The kinds of system whose bugs are in different places.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// A cluster that fails over, whose bugs are mostly in its protocol.
    Replicated,
    /// Any other store, whose bugs are mostly in its storage.
    Unreplicated,
    /// Services whose bugs are mostly between the steps of a request.
    Application,
}

/// A seed whose plan is being generated.
pub(crate) struct Seed<'a> {
    pub(super) choices: Choices,
    pub(super) settings: &'a SeedSettings,
    pub(super) facts: &'a SystemFacts,
    pub(super) measurements: &'a dyn Measurements,
    pub(super) topology: TopologySpec,
    pub(super) shape: Shape,
    /// The kinds of fault that the user's selection allows in episodes.
    pub(super) kinds: Vec<Kind>,
    /// The selected faults that slice TCP streams or limit their bandwidth.
    pub(super) stream_kinds: Vec<Kind>,
    /// The unit of most durations, in milliseconds. It is usually the failover time.
    pub(super) unit_ms: u64,
    /// The measured failover time in milliseconds, or 0 if there is none.
    pub(super) failover_ms: u64,
    /// True if the service probably continues while one server is unavailable.
    pub(super) has_spare: bool,
    /// The disk data that is lost in each of the sampled crashes.
    pub(super) loss: DiskLoss,
    /// True if the clients compete for new keys, provided that the run allows it.
    pub(super) wants_contention: bool,
}

impl<'a> Seed<'a> {
    pub(super) fn new(
        choices: Choices,
        settings: &'a SeedSettings,
        facts: &'a SystemFacts,
        measurements: &'a dyn Measurements,
    ) -> Self {
        let (mut topology, failover, selection) =
            (settings.config.topology(), measurements.failover(), &settings.nemesis);
        if settings.open.clients {
            // The number of clients is not chosen yet, so faults may name only those that every outline has.
            topology.clients = topology.clients.min(weights::PROGRAM_CLIENTS);
        }
        let mut losses = vec![DiskLoss::Nothing, DiskLoss::Unsynced, DiskLoss::Torn];
        losses.retain(|loss| selection.limit_loss(*loss) == *loss);
        let mut kinds: Vec<_> = selection
            .kinds(&topology)
            .into_iter()
            .flat_map(|listed| Kind::variants(listed, &losses))
            .collect();
        if facts.lease_ms.is_some() && selection.starts_from_all() {
            kinds.retain(|kind| kind.family() != Some(Family::Clock));
        }
        let is_of_streams = |kind: &Kind| weights::STREAM_FAULTS.iter().any(|(name, _)| *name == kind.name);
        let stream_kinds: Vec<_> = kinds.iter().copied().filter(is_of_streams).collect();
        // These faults interrupt nothing, so episodes use them only if the user has named them, or left no others.
        if kinds.len() > stream_kinds.len() {
            kinds.retain(|kind| {
                !is_of_streams(kind) || selection.listed().contains(&FaultName::Kind(kind.name))
            });
        }
        let has_spare = topology.servers > 1 && failover != Failover::Never;
        let contention =
            if facts.has_transactions { weights::TRANSACTION_CONTENTION } else { weights::CONTENTION };
        let mut seed = Self {
            unit_ms: unit_ms(choices, settings, failover),
            failover_ms: if let Failover::AfterMs(time_ms) = failover { time_ms } else { 0 },
            shape: match (facts.is_application, has_spare) {
                (true, _) => Shape::Application,
                (false, true) => Shape::Replicated,
                (false, false) => Shape::Unreplicated,
            },
            loss: selection.limit_loss(choices.subset(&weights::LOSSES, |_| true)[0]),
            wants_contention: choices.has(contention),
            has_spare,
            choices,
            settings,
            facts,
            measurements,
            topology,
            kinds,
            stream_kinds,
        };
        if !seed.stoppable().is_empty() {
            seed.kinds.push(Kind::SHUTDOWN);
        }
        seed
    }

    pub(super) fn has(&self, weight: Weight) -> bool {
        self.choices.has(weight)
    }

    /// Returns the one of three values that belongs to the system's shape.
    pub(super) fn for_shape<T>(&self, values: [T; 3]) -> T {
        values.into_iter().nth(self.shape as usize).expect("each shape has a value")
    }

    /// Returns true if the seed chooses the run's duration and its number of operations.
    pub(super) fn chooses_size(&self) -> bool {
        self.settings.open.duration && self.settings.steps_per_client.is_none()
    }

    /// Returns the start of sampled episodes in a cluster that is not aged.
    pub(super) fn new_start(&self) -> Start {
        let may_interrupt = self.chooses_size() && self.can_provoke(&Activity::Boot);
        if may_interrupt && self.has(weights::FIRST_BOOT) && self.uses_disk() {
            Start::FirstBoot
        } else {
            Start::Fresh
        }
    }

    /// Returns true if the clients begin by competing for new keys.
    pub(super) fn has_contention(&self, start: &Start) -> bool {
        matches!(start, Start::Fresh)
            && self.chooses_size()
            && !self.facts.keeps_keys
            && self.wants_contention
    }

    /// Returns true if a failover takes so long that some seeds do not wait for it.
    pub(super) fn has_slow_failover(&self) -> bool {
        self.failover_ms > weights::QUICK_UNIT_MS
    }

    /// Samples a log-uniform duration in milliseconds, from a range given in percent of the time unit.
    pub(super) fn duration_ms(&self, percent: RangeInclusive<u64>, draw: &mut Draw) -> u64 {
        (self.unit_ms * log_uniform(draw, percent) / 100).max(1)
    }

    /// Samples the duration of a fault that is over before the cluster replaces the server.
    pub(super) fn brief_ms(&self, draw: &mut Draw) -> u64 {
        self.duration_ms(weights::BRIEF, draw).min(weights::BRIEF_MS_MAX)
    }
}

/// The results of calibration.
impl Seed<'_> {
    pub(super) fn surveyed(&self, activity: &Activity) -> Option<&Surveyed> {
        self.measurements.survey()?.activities.iter().find(|surveyed| surveyed.activity == *activity)
    }

    pub(super) fn uses_disk(&self) -> bool {
        self.measurements
            .survey()
            .is_some_and(|survey| survey.activities.iter().any(|surveyed| !surveyed.calls().is_empty()))
    }

    /// Returns the time that a server needs to restart and rejoin, in milliseconds.
    pub(super) fn restart_ms(&self) -> u64 {
        self.measurements.survey().map_or(0, |survey| weights::LEAD_MS + survey.restart_ms)
    }

    /// Returns the recovery timeout in milliseconds. Unless the user has set it, it allows for a slow start.
    pub(super) fn recovery_ms(&self) -> u64 {
        let configured_ms = self.settings.config.recovery_ms;
        if self.facts.default_recovery_ms != Some(configured_ms) {
            return configured_ms;
        }
        let startup_ms = self.measurements.survey().map_or(0, Survey::startup_ms);
        configured_ms.max(2 * startup_ms).min(RECOVERY_MS_MAX)
    }

    /// Returns the number of clients that issue the aging load.
    pub(super) fn loaders(&self) -> u32 {
        if self.facts.has_client_programs { weights::PROGRAM_LOADERS } else { weights::LOADERS }
    }

    /// Returns when the aging load starts, in milliseconds. The server that misses it may have been the leader.
    pub(super) fn load_from_ms(&self) -> u64 {
        weights::LEAD_MS + self.lagging_server().map_or(0, |_| weights::LEAD_MS + 2 * self.failover_ms)
    }
}

/// The selected faults.
impl Seed<'_> {
    pub(super) fn allows(&self, name: &str) -> bool {
        self.kinds.iter().any(|kind| kind.name == name)
    }

    pub(super) fn classes(&self) -> Vec<Class> {
        let mut classes: Vec<_> = self.kinds.iter().map(|kind| kind.class).collect();
        classes.sort_unstable();
        classes.dedup();
        classes
    }

    fn weighted(&self, menu: &Menu<&str>, is_wanted: impl Fn(&Kind) -> bool) -> Vec<(u64, Kind)> {
        self.kinds
            .iter()
            .filter(|kind| is_wanted(kind))
            .map(|kind| (menu.weight(&kind.name), *kind))
            .collect()
    }

    /// Returns the few kinds that the seed samples from. Their crashes all lose the same data.
    pub(super) fn some_kinds(&self, menu: &Menu<&str>) -> Vec<Kind> {
        // Most disk faults end in a power loss, which a seed whose crashes lose nothing avoids.
        let keeps_files = self.loss == DiskLoss::Nothing && self.allows("crash");
        let fits = |kind: &Kind| match kind.loss {
            Some(loss) => loss == self.loss,
            None => !keeps_files || kind.family() != Some(Family::Disk) || kind.class == Class::Hang,
        };
        self.choices.subset_of(menu.site(), &self.weighted(menu, fits))
    }

    /// Returns the most common kind of a class.
    pub(super) fn usual_kind(&self, class: Class) -> Option<Kind> {
        let kinds = self.weighted(&weights::KINDS_IN_CLASSES, |kind| kind.class == class);
        kinds.into_iter().max_by_key(|(weight, _)| *weight).map(|(_, kind)| kind)
    }

    pub(super) fn any_kind(&self, class: Class, draw: &mut Draw) -> Option<Kind> {
        let kinds = self.weighted(&weights::KINDS_IN_CLASSES, |kind| kind.class == class);
        (!kinds.is_empty()).then(|| *at_lot(&kinds, draw.below(total(&kinds))))
    }

    /// Returns a kind that cuts a server off for its whole duration, if the selection allows that. There must be a kind.
    pub(super) fn lasting_kind(&self, draw: &mut Draw) -> Kind {
        let kinds =
            self.weighted(&weights::LASTING_KINDS, |kind| kind.loss.is_none_or(|loss| loss == self.loss));
        *at_lot(&kinds, draw.below(total(&kinds)))
    }

    /// Returns a crash with this data loss, or with the nearest one that is allowed.
    pub(super) fn crash(&self, loss: DiskLoss) -> Option<Kind> {
        let classes = match loss {
            DiskLoss::Nothing => [Class::Kill, Class::PowerLoss, Class::TornWrite],
            DiskLoss::Unsynced => [Class::PowerLoss, Class::Kill, Class::TornWrite],
            DiskLoss::Torn => [Class::TornWrite, Class::PowerLoss, Class::Kill],
        };
        classes.into_iter().find_map(|class| self.usual_kind(class))
    }

    /// Returns the operator's jobs that the user has named and, if `has_usual` is set, those that `all` includes.
    pub(super) fn jobs(&self, has_usual: bool) -> Vec<ServerFault> {
        let (selection, mut jobs) = (&self.settings.nemesis, self.facts.jobs());
        let named = selection.named_server_faults();
        jobs.retain(|job| {
            let is_usual = has_usual
                && selection.starts_from_all()
                && !selection.excludes(&FaultSpec::Server(job.clone()));
            is_usual || named.iter().any(|other| other.name() == job.name())
        });
        jobs
    }

    /// Returns true if the selection has the faults that cause an activity.
    pub(super) fn can_provoke(&self, activity: &Activity) -> bool {
        match activity {
            Activity::Boot => {
                self.settings.nemesis.starts_from_all()
                    && self.allows("crash")
                    && !self.facts.boot_targets.is_empty()
            }
            Activity::Restart => self.crash(DiskLoss::Nothing).is_some(),
            Activity::Job(job) => self.jobs(true).contains(job),
            Activity::Outage => self.has_spare,
            Activity::CatchUp => self.lagging_server().is_some(),
            _ => true,
        }
    }

    /// Returns the nodes that may be restarted gracefully.
    pub(super) fn stoppable(&self) -> Vec<u32> {
        let (selection, facts) = (&self.settings.nemesis, self.facts);
        let stop = ServerFault::Stop { target: Target::Leader };
        let is_named = selection.named_server_faults().contains(&stop);
        let is_default = selection.starts_from_all() && !selection.excludes(&stop.into());
        if is_named && self.topology.system.has_machines && !facts.has_cluster_file {
            return (0..self.topology.servers).collect();
        }
        // A user who excludes crashes may be testing servers without durable state.
        let is_restarted = |is_configured| is_named || is_default && (is_configured || self.allows("crash"));
        facts
            .restartable
            .iter()
            .filter(|(_, is_configured)| is_restarted(*is_configured))
            .map(|(node, _)| *node)
            .collect()
    }
}

/// The servers that faults target.
impl Seed<'_> {
    /// Returns the number of nodes that serve clients.
    pub(super) fn servers(&self) -> u32 {
        self.facts.servers(self.topology.servers)
    }

    pub(super) fn any_server(&self, draw: &mut Draw) -> Target {
        Target::Server(below(self.servers(), draw))
    }

    /// Returns the number of nodes that hold or process the clients' data. They come first in the node list.
    pub(super) fn participants(&self) -> u32 {
        if self.facts.is_application { self.topology.servers } else { self.servers() }
    }

    pub(super) fn any_participant(&self, draw: &mut Draw) -> Target {
        Target::Server(below(self.participants(), draw))
    }

    /// Returns true if faults should distinguish a leader from its followers.
    pub(super) fn has_followers(&self) -> bool {
        self.servers() > 1 && (!self.facts.is_application || self.facts.reports_leader)
    }

    /// Returns a random follower, or any participant if there are no followers.
    pub(super) fn any_follower(&self, draw: &mut Draw) -> Target {
        if self.has_followers() {
            Target::Follower(below(self.servers() - 1, draw))
        } else {
            self.any_participant(draw)
        }
    }

    /// Returns the other servers, as seen from the leader or from a server that is given by index.
    pub(super) fn peers(&self, of: Target) -> Vec<Target> {
        match of {
            Target::Server(_) => {
                (0..self.topology.servers).map(Target::Server).filter(|other| *other != of).collect()
            }
            _ => (0..self.servers() - 1).map(Target::Follower).collect(),
        }
    }

    /// Returns the index of the server that misses the aging load, if it may crash and the others can do without it.
    pub(super) fn lagging_server(&self) -> Option<u32> {
        (self.has_spare && self.servers() > 2 && self.allows("crash")).then(|| self.servers() - 1)
    }

    /// Returns the only server that faults hit during the first boot.
    pub(super) fn boot_target(&self) -> Target {
        let targets = &self.facts.boot_targets;
        Target::Server(
            targets.start + below(targets.end - targets.start, &mut self.choices.draw("swarm.boot")),
        )
    }

    /// Returns the only server whose synced data is corrupted.
    pub(super) fn corrupted_server(&self) -> Target {
        self.any_server(&mut self.choices.draw("swarm.corrupted"))
    }
}

/// Samples a number below `bound`.
pub(super) fn below(bound: u32, draw: &mut Draw) -> u32 {
    u32::try_from(draw.below(bound.into())).expect("below the bound")
}

fn unit_ms(choices: Choices, settings: &SeedSettings, failover: Failover) -> u64 {
    let (config, mut draw) = (&settings.config, choices.draw("swarm.unit"));
    let unit_ms = match failover {
        Failover::AfterMs(time_ms)
            if time_ms > weights::QUICK_UNIT_MS && choices.has(weights::QUICK_PACE) =>
        {
            weights::QUICK_UNIT_MS
        }
        Failover::AfterMs(time_ms) => time_ms * draw.range(weights::UNIT_PERCENT) / 100,
        Failover::Never => weights::NO_FAILOVER_UNIT_MS,
        Failover::Unknown => {
            config.recovery_ms.min(config.duration_ms) / log_uniform(&mut draw, weights::UNITS_PER_RECOVERY)
        }
    };
    let unit_ms = unit_ms.clamp(*weights::UNIT_MS.start(), *weights::UNIT_MS.end());
    if settings.open.duration {
        return unit_ms;
    }
    let (fewest, most) = weights::UNITS_PER_FIXED_RUN.into_inner();
    unit_ms.clamp(config.duration_ms.div_ceil(most), config.duration_ms.div_ceil(fewest))
}
