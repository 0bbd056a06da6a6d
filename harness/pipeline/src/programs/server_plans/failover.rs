//! Measures the cluster's failover time in calibration runs that isolate the leader.
//!
//! These runs are the same for every seed, so a seed still determines its plan. Each run is performed lazily, at most
//! once.

use std::sync::OnceLock;

use squall_engine::nemesis::Selection;
use squall_engine::trial::{Actor, OpenSizes, RunResult, RunSettings, RunSpec, SeedSettings};

use super::{ServerPlans, add_fault, cut_leader, scripts};

/// The time before the partition, used to identify the leader from the traffic, in milliseconds. A long partition waits
/// its length divided by `CUT_PER_CALM`, because slow servers may need seconds before a follower can take over.
const CALM_MS: u64 = 400;
const CUT_PER_CALM: u64 = 10;
/// The partition durations to try. A longer one is used only if the previous one caused no failover.
const CUTS_MS: [u64; 3] = [2_500, 15_000, 90_000];
/// The number of operations per client in each run, and the client timeout.
const STEPS: u32 = 30;
const TIMEOUT_MS: u64 = 200;
/// How long after the partition starts an in-flight write may still succeed, in microseconds.
const IN_FLIGHT_US: u64 = 50_000;

/// The cached result for each partition duration: the time until other servers accepted writes, or `None` if they never
/// did.
#[derive(Debug, Default)]
pub(in crate::programs) struct Failover([OnceLock<Option<u64>>; CUTS_MS.len()]);

impl Failover {
    /// Creates a known failover time, which needs no calibration run.
    pub(in crate::programs) fn known(time_ms: u64) -> Self {
        Self(CUTS_MS.map(|cut_ms| (time_ms <= cut_ms).then_some(time_ms).into()))
    }
}

impl ServerPlans {
    /// Returns the failover time in milliseconds, capped at the shortest partition duration.
    pub(super) fn capped_failover_ms(&self, settings: &SeedSettings) -> u64 {
        self.result_of_cut(0, settings).unwrap_or(CUTS_MS[0])
    }

    /// Returns true if no failover occurs during the shortest partition.
    pub(super) fn is_slow(&self, settings: &SeedSettings) -> bool {
        self.result_of_cut(0, settings).is_none()
    }

    /// Returns the failover time in milliseconds, or `None` if even the longest partition causes no failover.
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
            // Nothing after the partition is measured, so the run need not wait for recovery.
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

/// Returns the milliseconds from the start of the partition until the other side accepts a write. If the new leader
/// cannot accept writes without the old one, its election is used instead. Returns `None` if neither happens during the
/// partition.
fn failover_in(outcome: &RunResult) -> Option<u64> {
    let cut = outcome.faults.iter().find(|fault| fault.withheld.is_none())?;
    // A server without a leader may keep serving reads, and an isolated leader may keep accepting writes.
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
