//! Measures how long servers take to replace their leader, in runs that cut it off.
//!
//! These runs are the same for every seed, so a seed still gives one plan. Each is made once, when a seed first needs it.

use std::sync::OnceLock;

use squall_engine::nemesis::Selection;
use squall_engine::trial::{Actor, OpenSizes, RunResult, RunSettings, RunSpec, SeedSettings};

use super::{ServerPlans, add_fault, cut_leader, scripts};

/// The time before the cut, in which the traffic shows the leader, in milliseconds. A long cut waits for one of so many parts of its
/// length, because slow servers may take seconds before a follower can take over.
const CALM_MS: u64 = 400;
const CUT_PER_CALM: u64 = 10;
/// The lengths of the cuts. A longer one is tried only if the one before has shown no failover.
const CUTS_MS: [u64; 3] = [2_500, 15_000, 90_000];
/// The number of operations of a client in each run, and the time after which it gives one up.
const STEPS: u32 = 30;
const TIMEOUT_MS: u64 = 200;
/// The time after the cut in which a write may still succeed because it was in flight, in microseconds.
const IN_FLIGHT_US: u64 = 50_000;

/// The result of each cut, once it is known: the time until the other servers took writes, or `None` if they did not.
#[derive(Debug, Default)]
pub(in crate::programs) struct Failover([OnceLock<Option<u64>>; CUTS_MS.len()]);

impl Failover {
    /// Returns a failover that takes so many milliseconds, and needs no run.
    pub(in crate::programs) fn known(time_ms: u64) -> Self {
        Self(CUTS_MS.map(|cut_ms| (time_ms <= cut_ms).then_some(time_ms).into()))
    }
}

impl ServerPlans {
    /// Returns the time of a failover in milliseconds, or the length of the shortest cut if it takes longer.
    pub(super) fn capped_failover_ms(&self, settings: &SeedSettings) -> u64 {
        self.result_of_cut(0, settings).unwrap_or(CUTS_MS[0])
    }

    /// Returns true if the shortest cut shows no failover.
    pub(super) fn is_slow(&self, settings: &SeedSettings) -> bool {
        self.result_of_cut(0, settings).is_none()
    }

    /// Returns the time of a failover in milliseconds; `None` if not even the longest cut shows one.
    pub(super) fn failover_ms(&self, settings: &SeedSettings) -> Option<u64> {
        (0..CUTS_MS.len()).find_map(|nth| self.result_of_cut(nth, settings))
    }

    fn result_of_cut(&self, nth: usize, settings: &SeedSettings) -> Option<u64> {
        *self.failover.0[nth]
            .get_or_init(|| self.measure(self.plan_of_cut(&settings.config, CUTS_MS[nth]), failover_in))
    }

    fn plan_of_cut(&self, config: &RunSettings, cut_ms: u64) -> RunSpec {
        let calm_ms = CALM_MS.max(cut_ms / CUT_PER_CALM);
        let config = RunSettings {
            clients: config.nodes,
            duration_ms: calm_ms + cut_ms,
            timeout_ms: TIMEOUT_MS.max(cut_ms / 15).min(config.timeout_ms),
            // Nothing after the cut counts, so the run need not wait for the servers.
            recovery_ms: CALM_MS,
            ..config.clone()
        };
        let settings = SeedSettings {
            config,
            nemesis: Selection::None,
            steps_per_client: Some(STEPS),
            swarm: false,
            open: OpenSizes::default(),
        };
        let mut plan = self.usual_plan(&settings, 0);
        scripts::spread(&mut plan, STEPS as usize);
        add_fault(&mut plan, (calm_ms, cut_ms), None, cut_leader());
        plan
    }
}

/// Returns the time from the cut of a run until servers on its other side take writes, in milliseconds. A new leader may take none
/// without the old one, and its election then counts. `None` if neither happens while the cut lasts.
fn failover_in(outcome: &RunResult) -> Option<u64> {
    let cut = outcome.faults.iter().find(|fault| fault.withheld.is_none())?;
    // A server without a leader may go on to serve reads, and a leader without its followers may take writes.
    let is_write = |f: &str| !f.starts_with("read") && f != "poll";
    let writes = outcome.lines.iter().filter(|line| {
        let is_elsewhere = line.node.as_ref().is_some_and(|node| !cut.targets.contains(node));
        line.kind == "ok" && is_write(&line.f) && is_elsewhere && matches!(line.process, Actor::Process(_))
    });
    let during = cut.start_us + IN_FLIGHT_US..cut.end_us?;
    let elections = outcome.node_events.iter().filter(|event| {
        event.what.kind() == "leader-elected" && !cut.targets.contains(&outcome.nodes[event.server])
    });
    let mut signs_us = writes.map(|line| line.time / 1_000).chain(elections.map(|event| event.time_us));
    let first_us = signs_us.find(|at_us| during.contains(at_us))?;
    Some((first_us - cut.start_us) / 1_000)
}
