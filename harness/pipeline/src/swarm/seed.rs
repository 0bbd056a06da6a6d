//! The state that all ingredients of one seed share: the selected faults, the time scale and the plan's faults so far.

use std::ops::RangeInclusive;

use squall_checker::SharedSort;
use squall_engine::nemesis::FaultKindSpec;
use squall_engine::nemesis::{
    DiskLoss, FAULTS_MAX, Family, FaultSpec, PlannedFaultSpec, ProcessFaultSpec, Target, TopologySpec,
    TriggerSpec, log_uniform,
};
use squall_engine::trial::SeedSettings;
use squall_engine::trial::limits::RECOVERY_MS_MAX;
use squall_workloads::decide::Draw;

use super::choices::{Choices, Weight};
use super::survey::Survey;
use super::system_facts::{Failover, Measurements, SystemFacts};
use super::weights;

/// The bounds of the time unit, in milliseconds.
const UNIT_MS: RangeInclusive<u64> = 200..=100_000;
/// The time unit for a cluster that never fails over, and the maximum in a seed that ignores a slow failover.
const NO_FAILOVER_UNIT_MS: u64 = 500;
const QUICK_UNIT_MS: u64 = 1_500;
/// A run whose duration is fixed lasts between this many time units.
const UNITS_PER_FIXED_RUN: RangeInclusive<u64> = 4..=200;

/// A seed whose plan is being generated.
#[derive(Clone)]
pub(super) struct Seed<'a> {
    pub(super) choices: Choices,
    pub(super) settings: &'a SeedSettings,
    pub(super) facts: &'a SystemFacts,
    pub(super) measurements: &'a dyn Measurements,
    pub(super) topology: TopologySpec,
    /// The fault kinds that the user's selection allows.
    pub(super) kinds: Vec<&'static FaultKindSpec>,
    /// The unit of most durations, in milliseconds. It is usually the failover time.
    pub(super) unit_ms: u64,
    /// The measured failover time in milliseconds, or 0 if there is none.
    pub(super) failover_ms: u64,
    /// True if the service probably continues while one server is unavailable.
    pub(super) has_spare: bool,
    /// The disk data that is lost in each of the seed's crashes.
    pub(super) loss: DiskLoss,
    pub(super) faults: Vec<PlannedFaultSpec>,
}

impl<'a> Seed<'a> {
    pub(super) fn new(
        choices: Choices,
        settings: &'a SeedSettings,
        facts: &'a SystemFacts,
        measurements: &'a dyn Measurements,
    ) -> Self {
        let (topology, failover) = (settings.config.topology(), measurements.failover());
        let mut kinds = settings.nemesis.kinds(&topology);
        if facts.lease_ms.is_some() && settings.nemesis.starts_from_all() {
            kinds.retain(|kind| kind.fault.family() != Family::Clock);
        }
        Self {
            unit_ms: unit_ms(choices, settings, failover),
            failover_ms: if let Failover::AfterMs(time_ms) = failover { time_ms } else { 0 },
            has_spare: topology.servers > 1 && failover != Failover::Never,
            loss: settings.nemesis.limit_loss(choices.subset(weights::LOSSES, |_| true)[0]),
            faults: Vec::new(),
            choices,
            settings,
            facts,
            measurements,
            topology,
            kinds,
        }
    }

    /// Returns true if the seed enables an ingredient.
    pub(super) fn has(&self, weight: Weight) -> bool {
        self.choices.has(weight)
    }

    /// Returns true if the seed chooses the run's duration and its number of operations.
    pub(super) fn chooses_size(&self) -> bool {
        self.settings.open.duration && self.settings.steps_per_client.is_none()
    }

    /// Returns true if a failover takes so long that some seeds do not wait for it.
    pub(super) fn has_slow_failover(&self) -> bool {
        self.failover_ms > QUICK_UNIT_MS
    }

    /// Returns true if the user's selection allows the fault kind with this name.
    pub(super) fn allows(&self, name: &str) -> bool {
        self.kinds.iter().any(|kind| kind.name == name)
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
        } else if self.participants() > 1 {
            self.any_participant(draw)
        } else {
            Target::Server(0)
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

    /// Samples a log-uniform duration in milliseconds, from a range given in percent of the time unit.
    pub(super) fn duration_ms(&self, percent: RangeInclusive<u64>, draw: &mut Draw) -> u64 {
        (self.unit_ms * log_uniform(draw, percent) / 100).max(1)
    }

    /// Generates a fault of an allowed kind. If the kind lets one server be chosen, that server is `target`.
    pub(super) fn fault(&self, name: &str, target: Target, draw: &mut Draw) -> FaultSpec {
        let kind = self.kinds.iter().find(|kind| kind.name == name).expect("the kind is allowed");
        let mut fault = kind.sample(draw, &self.topology);
        if let FaultSpec::Process(
            ProcessFaultSpec::Crash { loss, .. }
            | ProcessFaultSpec::CrashAll { loss }
            | ProcessFaultSpec::CrashLoop { loss, .. }
            | ProcessFaultSpec::RollingRestart { loss, .. },
        ) = &mut fault
        {
            *loss = self.loss;
        }
        if let [only] = &mut fault.targets_mut()[..]
            && name != "leader-alone"
        {
            **only = target;
        }
        fault
    }

    /// Adds a fault to the plan. With a trigger, `at_ms` is when the fault starts to wait for its event.
    pub(super) fn add(
        &mut self,
        at_ms: u64,
        for_ms: u64,
        on: Option<TriggerSpec>,
        fault: impl Into<FaultSpec>,
    ) {
        self.faults.push(PlannedFaultSpec { id: 0, at_ms, for_ms: for_ms.max(1), on, fault: fault.into() });
    }

    /// Returns the faults in order of time, cut to the run's duration and numbered from 1.
    pub(super) fn into_faults(self, duration_ms: u64) -> Vec<PlannedFaultSpec> {
        let Self { mut faults, topology, choices, .. } = self;
        faults.retain_mut(|planned| {
            planned.for_ms = planned.for_ms.min(duration_ms.saturating_sub(planned.at_ms));
            if let FaultSpec::Process(ProcessFaultSpec::RollingRestart { down_ms, .. }) = &mut planned.fault {
                *down_ms = (planned.for_ms / u64::from(topology.servers)).min(*down_ms);
                return *down_ms > 0;
            }
            planned.for_ms > 0
        });
        faults.sort_shared_by_key(|planned| planned.at_ms);
        faults.truncate(FAULTS_MAX);
        let mut draw = choices.draw("swarm.roles");
        for (id, planned) in (1..).zip(&mut faults) {
            planned.id = id;
            if !topology.system.has_leader {
                replace_roles(&mut planned.fault, below(topology.servers, &mut draw), topology.servers);
            }
        }
        faults
    }
}

/// Samples a number below `bound`.
pub(super) fn below(bound: u32, draw: &mut Draw) -> u32 {
    u32::try_from(draw.below(bound.into())).expect("below the bound")
}

/// Makes a fault target servers by index, as if the given one were the leader.
fn replace_roles(fault: &mut FaultSpec, leader: u32, servers: u32) {
    for target in fault.targets_mut() {
        *target = match *target {
            Target::Leader => Target::Server(leader),
            Target::Follower(nth) => Target::Server((leader + 1 + nth) % servers),
            other => other,
        };
    }
}

fn unit_ms(choices: Choices, settings: &SeedSettings, failover: Failover) -> u64 {
    let config = &settings.config;
    let unit_ms = match failover {
        Failover::AfterMs(time_ms) if time_ms > QUICK_UNIT_MS && choices.has(weights::QUICK_PACE) => {
            QUICK_UNIT_MS
        }
        // Election timeouts are random, and the measurement is a single sample.
        Failover::AfterMs(time_ms) => time_ms * choices.draw("swarm.unit").range(100..=150) / 100,
        Failover::Never => NO_FAILOVER_UNIT_MS,
        // The recovery timeout allows for several elections.
        Failover::Unknown => {
            config.recovery_ms.min(config.duration_ms) / log_uniform(&mut choices.draw("swarm.unit"), 3..=11)
        }
    };
    let unit_ms = unit_ms.clamp(*UNIT_MS.start(), *UNIT_MS.end());
    if settings.open.duration {
        return unit_ms;
    }
    let (fewest, most) = UNITS_PER_FIXED_RUN.into_inner();
    unit_ms.clamp(config.duration_ms.div_ceil(most), config.duration_ms.div_ceil(fewest))
}
