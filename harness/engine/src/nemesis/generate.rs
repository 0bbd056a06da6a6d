//! Generates a run's fault plan from a fault selection and a seed.
//!
//! Some faults mask bugs that others would reveal, so each seed uses its own small set of fault kinds, with its own
//! intensity and preferred targets (Groce et al., "Swarm testing", 2012). Some seeds have a mild fault for the whole
//! run. Others have quiet periods, so that later faults hit a system that has built up state. At least 40 % of the
//! chaos phase is free of faults that stop the service.

use squall_workloads::decide::{Decide, Draw};

use super::FaultName;
use super::budget::{cost_ms, time_without_service_ms};
use super::catalogue::FaultKindSpec;
use super::draw::{FaultStyle, draw_fault, draw_trigger, length_ms};
use super::families::Family;
use super::families::clock::ClockFaultSpec;
use super::families::partition::PartitionFaultSpec;
use super::families::process::{DiskLoss, ProcessFaultSpec};
use super::fault_spec::FaultSpec;
use super::fault_spec::PlannedFaultSpec;
use super::model::TopologySpec;
use super::patterns::{FaultPattern, PatternPart, patterns};
use super::selection::FaultSelection;
use super::target::{ClientSide, Target};
use super::trigger_spec::TriggerSpec;
use super::validate::{FAULTS_MAX, check_plan};
use crate::systems::Capability;

/// The maximum percentage of the chaos phase during which faults may stop the service.
pub const STOPPED_PERCENT_MAX: u64 = 60;
/// The maximum number of faults per ten seconds in a generated plan.
const FAULTS_PER_TEN_SECONDS_MAX: u64 = 15;
/// The probability that a seed's plan includes event-triggered faults, in parts per million.
const TRIGGERED_PPM: u32 = 350_000;
/// The maximum number of triggered faults in a generated plan.
const TRIGGERED_MAX: u64 = 3;
/// The duration range of the final leader outage in a user's system, as a percentage of its recovery time limit.
const LEADERLESS_PERCENT: (u64, u64) = (40, 75);
/// The probability that a seed with clock faults skews every clock of a user's system for the whole run, in parts per
/// million.
const WRONG_CLOCKS_PPM: u32 = 500_000;
/// The number of attempts to generate a fault that fits into the plan.
const ATTEMPTS: u64 = 8;
/// A shorter run may have no room for all parts of a fault, such as the restart of each server.
const ROOM_FOR_ANY_FAULT_MS: u64 = 50;

/// Generates the fault plan for one run. The result is deterministic and passes [`check_plan`].
///
/// The plan is empty only if the selection is `none` or none of its faults can happen on the cluster (see
/// [`FaultSelection::check`]). If `all` is selected, at least one fault can change what clients observe.
pub fn generate_fault_plan(
    selection: &FaultSelection,
    decide: &Decide,
    topology: &TopologySpec,
) -> Vec<PlannedFaultSpec> {
    assert!(topology.servers > 0 && topology.clients > 0, "a topology has servers and clients: {topology:?}");
    let mut faults = build(selection, decide, topology).map(PlanBuilder::finish).unwrap_or_default();
    if topology.horizon_ms < ROOM_FOR_ANY_FAULT_MS {
        faults.retain(|planned| check_plan(std::slice::from_ref(planned), topology).is_ok());
    }
    assert_eq!(check_plan(&faults, topology), Ok(()), "generated plans are valid");
    faults
}

/// The names of the patterns in the plan that [`generate_fault_plan`] returns for the same arguments.
#[cfg(test)]
pub(super) fn patterns_of(
    selection: &FaultSelection,
    decide: &Decide,
    topology: &TopologySpec,
) -> Vec<&'static str> {
    build(selection, decide, topology).map(|plan| plan.placed).unwrap_or_default()
}

fn build<'topology>(
    selection: &FaultSelection,
    decide: &Decide,
    topology: &'topology TopologySpec,
) -> Option<PlanBuilder<'topology>> {
    let mut selected = selection.kinds(topology);
    // A hold at a random time is just a delay, and a single reset seldom hits a message that matters. The swarm generator
    // aims holds at elections, injects resets in series, and keeps streams sliced or slow for a whole run.
    selected.retain(|kind| {
        let needs_swarm = kind.name == "hold" || kind.fault.capability() == Capability::Connections;
        !needs_swarm || selection.listed().contains(&FaultName::Kind(kind.name))
    });
    if selected.is_empty() || topology.horizon_ms == 0 {
        return None;
    }
    let is_swarm = selection.starts_from_all() && selected.iter().any(|kind| kind.can_act(topology));
    let profile = SeedProfile::draw(&selected, is_swarm, decide, topology);
    let mut plan = PlanBuilder::new(profile, topology);
    plan.add_lasting_fault(decide);
    plan.add_changes(decide);
    plan.add_corruption(decide);
    for episode in 0..plan.profile.episodes {
        plan.add_episode(episode, decide);
    }
    plan.add_triggered(decide);
    // A pattern may contain more faults than the ones that it needs.
    plan.faults.retain(|planned| !selection.excludes(&planned.fault));
    plan.ensure_something_acts(decide);
    if selection.starts_from_all() {
        plan.end_without_leader(selection, decide);
    }
    plan.add_wrong_clocks(decide);
    plan.replace_roles(decide);
    selection.restrict(&mut plan.faults);
    plan.faults.iter_mut().for_each(|planned| planned.fault.fit_loss_to(topology.system));
    Some(plan)
}

/// The per-seed choices that shape a whole plan.
struct SeedProfile {
    /// The fault kinds that this seed uses.
    kinds: Vec<&'static FaultKindSpec>,
    /// The multi-fault patterns that this seed uses.
    patterns: Vec<&'static FaultPattern>,
    /// The probability that an episode (a group of faults) uses a predefined pattern, in parts per million.
    pattern_ppm: u32,
    style: FaultStyle,
    /// True if one mild fault lasts for the whole run.
    has_lasting_fault: bool,
    /// The fault-free periods, as start and end times in milliseconds since the chaos phase began.
    quiet: Vec<(u64, u64)>,
    /// The number of episodes (single faults or groups of faults) that the generator tries to add to the plan.
    episodes: u64,
    /// The budget for lost throughput, expressed as milliseconds of normal service.
    cost_max_ms: u64,
    faults_max: usize,
}

impl SeedProfile {
    fn draw(
        selected: &[&'static FaultKindSpec],
        is_swarm: bool,
        decide: &Decide,
        topology: &TopologySpec,
    ) -> Self {
        let mut draw = decide.at("nemesis.profile", &[]);
        let mode = topology.mode;
        let families = if is_swarm { some_families(selected, decide, topology) } else { selected.to_vec() };
        // A pattern needs several fault kinds, and the random subset chosen below would rarely contain all of them.
        let has = |name: &&str| families.iter().any(|kind| kind.name == *name);
        let fits = |pattern: &&FaultPattern| {
            topology.servers >= pattern.servers_min && pattern.needs.iter().all(&has)
        };
        let patterns = patterns(mode).filter(fits).collect();
        let kinds = if is_swarm { some_kinds(&families, decide, topology) } else { selected.to_vec() };
        let style = FaultStyle {
            leader_ppm: *draw.pick(&[100_000, 400_000, 600_000, 800_000]),
            follow_ppm: *draw.pick(&[200_000, 600_000, 800_000, 1_000_000]),
            doublings: draw.range(0..=2),
        };
        let has_lasting_fault = draw.chance(220_000);
        let wants_quiet = draw.chance(300_000);
        let horizon_ms = topology.horizon_ms;
        let most = (horizon_ms * FAULTS_PER_TEN_SECONDS_MAX / 10_000).clamp(1, FAULTS_MAX as u64 / 2);
        // Take the smaller of two samples, so that most seeds get few faults and their failures are easy to understand.
        let episodes = draw.range(1..=most).min(draw.range(1..=most));
        Self {
            kinds,
            patterns,
            pattern_ppm: *draw.pick(&[0, 300_000, 600_000, 1_000_000]),
            style,
            has_lasting_fault,
            quiet: if wants_quiet && !has_lasting_fault { quiet(&mut draw, horizon_ms) } else { Vec::new() },
            episodes,
            cost_max_ms: horizon_ms * *draw.pick(&[15, 25, 35, 45]) / 100,
            faults_max: usize::try_from(most).expect("faults are few"),
        }
    }
}

/// Generates one or two fault-free periods, in milliseconds.
fn quiet(draw: &mut Draw, horizon_ms: u64) -> Vec<(u64, u64)> {
    let count = draw.range(1..=2);
    let window = |draw: &mut Draw| {
        let for_ms = horizon_ms * draw.range(12..=20) / 100;
        let from_ms = draw.range(0..=horizon_ms - for_ms);
        (from_ms, from_ms + for_ms)
    };
    (0..count).map(|_| window(draw)).collect()
}

/// Returns the kinds in a random subset of the families: one family, all of them, or each with probability 1/2. At
/// least one kind has client-visible effects.
fn some_families(
    selected: &[&'static FaultKindSpec],
    decide: &Decide,
    topology: &TopologySpec,
) -> Vec<&'static FaultKindSpec> {
    let mut draw = decide.at("nemesis.families", &[]);
    let acting = selected.iter().filter(|kind| kind.can_act(topology));
    let mut families: Vec<Family> = acting.map(|kind| kind.fault.family()).collect();
    assert!(!families.is_empty(), "every mode has faults that can act");
    families.sort_unstable();
    families.dedup();
    // Always keep one family with client-visible effects.
    let anchor = *draw.pick(&families);
    let kept: Vec<Family> = match draw.below(100) {
        0..25 => vec![anchor],
        25..45 => Family::ALL.to_vec(),
        _ => Family::ALL.into_iter().filter(|family| draw.chance(500_000) || *family == anchor).collect(),
    };
    selected.iter().copied().filter(|kind| kept.contains(&kind.fault.family())).collect()
}

/// Returns a random subset of `kinds` for half of the seeds, and all kinds otherwise. At least one kind has
/// client-visible effects.
fn some_kinds(
    kinds: &[&'static FaultKindSpec],
    decide: &Decide,
    topology: &TopologySpec,
) -> Vec<&'static FaultKindSpec> {
    let mut draw = decide.at("nemesis.kinds", &[]);
    let mut kept = kinds.to_vec();
    if draw.chance(500_000) {
        let acting: Vec<&FaultKindSpec> =
            kinds.iter().copied().filter(|kind| kind.can_act(topology)).collect();
        let spared = *draw.pick(&acting);
        kept.retain(|kind| draw.chance(600_000) || kind.name == spared.name);
    }
    assert!(kept.iter().any(|kind| kind.can_act(topology)), "a seed has faults that can act");
    kept
}

/// A plan that is being generated.
struct PlanBuilder<'topology> {
    profile: SeedProfile,
    topology: &'topology TopologySpec,
    faults: Vec<PlannedFaultSpec>,
    /// The names of the patterns whose faults are in the plan.
    placed: Vec<&'static str>,
    /// The estimated throughput lost so far, expressed as milliseconds of normal service.
    spent_ms: u64,
}

/// The maximum number of reconfigurations added to a sharded cluster's plan on top of its other faults.
const CHANGES_MAX: u64 = 3;

impl<'topology> PlanBuilder<'topology> {
    fn new(profile: SeedProfile, topology: &'topology TopologySpec) -> Self {
        assert!(!profile.kinds.is_empty(), "a plan uses at least one fault kind");
        Self { profile, topology, faults: Vec::new(), placed: Vec::new(), spent_ms: 0 }
    }

    /// Adds a mild fault that lasts for the whole run, if the seed's profile calls for one.
    fn add_lasting_fault(&mut self, decide: &Decide) {
        if !self.profile.has_lasting_fault {
            return;
        }
        let mut draw = decide.at("nemesis.stable", &[]);
        let can_last = |kind: &&FaultKindSpec| kind.fault.definition().for_whole_run().is_some();
        let kinds: Vec<&FaultKindSpec> = self.profile.kinds.iter().copied().filter(can_last).collect();
        if kinds.is_empty() {
            return;
        }
        let style = FaultStyle { doublings: 0, ..self.profile.style };
        let kind = *draw.pick(&kinds);
        let (fault, _) = draw_fault(kind, &mut draw, &style, self.topology);
        let fault = fault.definition().for_whole_run().expect("faults of this kind can last");
        let planned = PlannedFaultSpec { id: 0, at_ms: 0, for_ms: self.topology.horizon_ms, on: None, fault };
        // Charge only half of this fault's cost to the budget, to leave room for other faults.
        let cost_ms = cost_ms(&planned, self.topology) / 2;
        if self.keeps_service(std::slice::from_ref(&planned)) {
            self.spent_ms += cost_ms;
            self.faults.push(planned);
        }
    }

    /// Adds a single fault, two overlapping faults or a fault pattern at a random time. Gives up if no attempt fits
    /// into the plan.
    fn add_episode(&mut self, episode: u64, decide: &Decide) {
        // Use the same pattern for all attempts. Choosing a new one each time would make long patterns rare.
        let mut choice = decide.at("nemesis.choice", &[episode]);
        let is_pattern = choice.chance(self.profile.pattern_ppm) && !self.profile.patterns.is_empty();
        let pattern = is_pattern.then(|| *choice.pick(&self.profile.patterns));
        for attempt in 0..ATTEMPTS {
            let mut draw = decide.at("nemesis.episode", &[episode, attempt]);
            let at_ms = draw.below(self.topology.horizon_ms);
            let parts = match pattern {
                Some(pattern) => (pattern.parts)(&mut draw, self.topology),
                None => self.draw_some(&mut draw),
            };
            assert!(!parts.is_empty(), "an episode has faults");
            if self.offer(at_ms, parts, None) {
                self.placed.extend(pattern.map(|pattern| pattern.name));
                return;
            }
        }
    }

    /// Adds reconfigurations of a sharded cluster. None starts in the last second, so that all can take effect.
    fn add_changes(&mut self, decide: &Decide) {
        let of_cluster = |kind: &&FaultKindSpec| kind.fault.family() == Family::Cluster;
        let kinds: Vec<&FaultKindSpec> = self.profile.kinds.iter().copied().filter(of_cluster).collect();
        let Some(latest_ms) = self.topology.horizon_ms.checked_sub(1_000) else { return };
        if kinds.is_empty() {
            return;
        }
        let mut draw = decide.at("nemesis.changes", &[]);
        for place in 0..draw.range(1..=CHANGES_MAX) {
            let mut draw = decide.at("nemesis.change", &[place]);
            let kind = *draw.pick(&kinds);
            let (fault, for_ms) = draw_fault(kind, &mut draw, &self.profile.style, self.topology);
            let Some(room_ms) = latest_ms.checked_sub(for_ms) else { continue };
            let at_ms = draw.range(0..=room_ms);
            self.faults.push(PlannedFaultSpec { id: 0, at_ms, for_ms, on: None, fault });
        }
    }

    /// Adds a disk corruption fault if the seed includes a kind that the user's system guarantees to survive. These few
    /// kinds would otherwise be chosen too rarely.
    fn add_corruption(&mut self, decide: &Decide) {
        let is_survived = |kind: &&FaultKindSpec| self.topology.survives.contains(kind.name);
        let kinds: Vec<&FaultKindSpec> = self.profile.kinds.iter().copied().filter(is_survived).collect();
        if kinds.is_empty() {
            return;
        }
        let mut draw = decide.at("nemesis.damage", &[]);
        let kind = *draw.pick(&kinds);
        let (fault, for_ms) = draw_fault(kind, &mut draw, &self.profile.style, self.topology);
        let at_ms = draw.range(0..=self.topology.horizon_ms - for_ms);
        self.offer(at_ms, vec![(0, for_ms, fault)], None);
    }

    /// For some seeds, adds faults that are triggered by protocol events.
    fn add_triggered(&mut self, decide: &Decide) {
        let mut draw = decide.at("nemesis.triggers", &[]);
        if self.topology.events().is_empty() || !draw.chance(TRIGGERED_PPM) {
            return;
        }
        for place in 0..draw.range(1..=TRIGGERED_MAX) {
            let mut draw = decide.at("nemesis.triggered", &[place]);
            let kind = *draw.pick(&self.profile.kinds);
            let (mut fault, for_ms) = draw_fault(kind, &mut draw, &self.profile.style, self.topology);
            let trigger = draw_trigger(&mut draw, &mut fault, self.topology);
            let at_ms = draw.below((self.topology.horizon_ms - for_ms).max(1));
            self.offer(at_ms, vec![(0, for_ms, fault)], Some(trigger));
        }
    }

    /// Generates one fault, or two overlapping faults.
    fn draw_some(&self, draw: &mut Draw) -> Vec<PatternPart> {
        let count = if draw.chance(300_000) { 2 } else { 1 };
        let mut parts = Vec::new();
        let mut offset_ms = 0;
        for _ in 0..count {
            let kind = *draw.pick(&self.profile.kinds);
            let (fault, for_ms) = draw_fault(kind, draw, &self.profile.style, self.topology);
            parts.push((offset_ms, for_ms, fault));
            offset_ms = length_ms(draw, 1..=400);
        }
        parts
    }

    /// Adds a group of faults if they all end in time, avoid the quiet periods and fit the budget. Returns true if
    /// added.
    fn offer(&mut self, at_ms: u64, parts: Vec<PatternPart>, on: Option<TriggerSpec>) -> bool {
        let planned = |(offset_ms, for_ms, fault): PatternPart| {
            let (at_ms, on) = (at_ms + offset_ms, on.clone());
            PlannedFaultSpec { id: 0, at_ms, for_ms, on, fault }
        };
        let group: Vec<PlannedFaultSpec> = parts.into_iter().map(planned).collect();
        let is_placed = |planned: &PlannedFaultSpec| {
            let is_clear =
                |(from_ms, to_ms): &(u64, u64)| planned.end_ms() <= *from_ms || *to_ms <= planned.at_ms;
            planned.end_ms() <= self.topology.horizon_ms && self.profile.quiet.iter().all(is_clear)
        };
        // The faults overlap, so discount all but the most costly one.
        let costs_ms: Vec<u64> = group.iter().map(|planned| cost_ms(planned, self.topology)).collect();
        let greatest_ms = costs_ms.iter().copied().max().unwrap_or(0);
        let group_cost_ms = greatest_ms + (costs_ms.iter().sum::<u64>() - greatest_ms) / 3;
        let fits = self.faults.len() + group.len() <= self.profile.faults_max
            && self.spent_ms + group_cost_ms <= self.profile.cost_max_ms
            && group.iter().all(is_placed)
            && self.keeps_service(&group);
        if fits {
            self.spent_ms += group_cost_ms;
            self.faults.extend(group);
        }
        fits
    }

    /// Returns true if the service would still be available for enough of the chaos phase after adding the faults in
    /// `more`.
    fn keeps_service(&self, more: &[PlannedFaultSpec]) -> bool {
        let all: Vec<PlannedFaultSpec> = self.faults.iter().chain(more).cloned().collect();
        time_without_service_ms(&all, self.topology) <= self.topology.horizon_ms * STOPPED_PERCENT_MAX / 100
    }

    /// If the plan has no fault with client-visible effects, adds one regardless of the budget.
    fn ensure_something_acts(&mut self, decide: &Decide) {
        let topology = self.topology;
        // A triggered fault may never fire, because its event may never occur.
        let acts_surely =
            |planned: &PlannedFaultSpec| planned.on.is_none() && planned.fault.can_act(topology);
        if self.faults.iter().any(acts_surely) {
            return;
        }
        let mut kinds: Vec<&FaultKindSpec> =
            self.profile.kinds.iter().copied().filter(|kind| kind.can_act(topology)).collect();
        if kinds.is_empty() {
            // No selected fault has client-visible effects, so add any of them.
            if !self.faults.is_empty() {
                return;
            }
            kinds = self.profile.kinds.clone();
        }
        self.profile.quiet.clear();
        self.profile.cost_max_ms = u64::MAX;
        self.profile.faults_max = self.faults.len() + 1;
        for attempt in 0..100 {
            let mut draw = decide.at("nemesis.last", &[attempt]);
            let kind = *draw.pick(&kinds);
            let (fault, for_ms) = draw_fault(kind, &mut draw, &self.profile.style, self.topology);
            let at_ms = draw.range(0..=self.topology.horizon_ms - for_ms);
            if self.offer(at_ms, vec![(0, for_ms, fault)], None) {
                return;
            }
        }
    }

    /// Ends the chaos phase of a user's system with a leader outage that outlasts an election. The most recently added
    /// faults are removed if necessary to make room.
    ///
    /// A leader often serves reads from its own state, which hides data loss on other replicas. After the outage, the
    /// final reads go to its successor.
    fn end_without_leader(&mut self, selection: &FaultSelection, decide: &Decide) {
        let TopologySpec { horizon_ms, recovery_ms, .. } = *self.topology;
        if self.topology.system.is_protocol_known || self.topology.servers < 3 {
            return;
        }
        let mut draw = decide.at("nemesis.end", &[]);
        let target = Target::Leader;
        let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Unsynced };
        let cut = PartitionFaultSpec::Isolate { target, clients: ClientSide::Follow };
        let outages = [FaultSpec::from(crash), FaultSpec::from(cut)];
        let preferred = draw.pick(&outages).clone();
        // Programs are crashed only if the user explicitly selects crash faults.
        let may_crash = self.topology.system.survives_restarts;
        let is_allowed =
            |fault: &FaultSpec| (may_crash || !fault.restarts_servers()) && !selection.excludes(fault);
        let Some(fault) = std::iter::once(preferred).chain(outages).find(is_allowed) else { return };
        let (least, most) = LEADERLESS_PERCENT;
        let for_ms =
            draw.range(recovery_ms * least / 100..=recovery_ms * most / 100).min(horizon_ms / 3).max(1);
        let planned = PlannedFaultSpec { id: 0, at_ms: horizon_ms - for_ms, for_ms, on: None, fault };
        while !self.keeps_service(std::slice::from_ref(&planned)) {
            // A one-millisecond chaos phase is too short for any fault.
            if self.faults.pop().is_none() {
                return;
            }
        }
        self.faults.push(planned);
    }

    /// For some seeds, skews every clock of a user's system for the whole run.
    ///
    /// Clock skew causes harm only when it coincides with another event, such as a lease expiry, and drift takes time
    /// to accumulate. Short faults on one clock rarely meet both conditions. The built-in cluster tests its leases with
    /// scenarios instead.
    fn add_wrong_clocks(&mut self, decide: &Decide) {
        let mut draw = decide.at("nemesis.clocks", &[]);
        let of_clocks = |kind: &&'static FaultKindSpec| match &kind.fault {
            FaultSpec::Clock(fault) => Some(fault),
            _ => None,
        };
        let kinds: Vec<&ClockFaultSpec> = self.profile.kinds.iter().filter_map(of_clocks).collect();
        if self.topology.system.is_protocol_known || kinds.is_empty() || !draw.chance(WRONG_CLOCKS_PPM) {
            return;
        }
        let (kind, for_ms) = (*draw.pick(&kinds), self.topology.horizon_ms);
        let faults = (0..self.topology.servers).filter_map(|server| kind.draw_lasting(server, &mut draw));
        self.faults.extend(faults.map(|fault| PlannedFaultSpec {
            id: 0,
            at_ms: 0,
            for_ms,
            on: None,
            fault: fault.into(),
        }));
    }

    /// Replaces roles with server numbers for programs that do not report a leader. The same server stands in for the
    /// leader throughout the plan.
    fn replace_roles(&mut self, decide: &Decide) {
        if self.topology.system.has_leader {
            return;
        }
        let servers = self.topology.servers;
        let leader = decide.at("nemesis.leader", &[]).below(servers.into());
        let leader = u32::try_from(leader).expect("below the number of servers");
        for target in self.faults.iter_mut().flat_map(|planned| planned.fault.targets_mut()) {
            *target = match *target {
                Target::Follower(nth) => Target::Server((leader + 1 + nth) % servers),
                Target::Server(server) => Target::Server(server),
                Target::Actor => Target::Actor,
                Target::Leader | Target::Role { .. } => Target::Server(leader),
            };
        }
    }

    /// Returns the finished plan: its faults, sorted by time and numbered from 1.
    fn finish(mut self) -> Vec<PlannedFaultSpec> {
        assert!(self.keeps_service(&[]), "the service works for long enough");
        self.faults.sort_by_key(|planned| (planned.at_ms, planned.end_ms()));
        for (id, planned) in (1..).zip(&mut self.faults) {
            planned.id = id;
        }
        self.faults
    }
}
