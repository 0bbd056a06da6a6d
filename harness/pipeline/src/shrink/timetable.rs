//! Extracts the actual times of a plan's operations and faults from the history of its run.
//!
//! Removing an operation must not shift later ones to an earlier time, when the fault may not be active yet. The
//! timetable provides the pause that keeps each operation at its original time.

use std::collections::BTreeMap;

use squall_engine::nemesis::{FaultId, FaultSpec};
use squall_engine::trial::{Actor, RunPhase};
use squall_engine::trial::{RunResult, RunSpec};

use crate::explanation::{disputed_write_us, operations_of_assertion};
use crate::observed::roles::{Role, role_changes};

/// The times of an operation, in milliseconds from the start of the chaos phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StepTimes {
    pub(super) invoked_ms: u64,
    /// The completion time, or `None` if the run ended first.
    pub(super) completed_ms: Option<u64>,
}

/// The times of the operations and faults of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Timetable {
    /// The timing of each client's scripted operations that were invoked, in order.
    pub(super) operations: Vec<Vec<StepTimes>>,
    /// The time at which each fault fired, in milliseconds from the start of the chaos phase.
    pub(super) fired_ms: BTreeMap<FaultId, u64>,
    /// Each fault with the servers that it hit as its targets.
    pub(super) resolved: BTreeMap<FaultId, FaultSpec>,
    /// The time of each election, and the index of its winner.
    pub(super) leaders: Vec<(u64, u32)>,
    /// The time around which the damage was probably done: that of the disputed write, or of the last success.
    pub(super) damaged_ms: u64,
    /// The first scripted operation whose id a failed assertion mentions, as (client, position).
    pub(super) traced: Option<(usize, usize)>,
    /// The scripted operations that witness the first violation, as (client, position).
    pub(super) proof: Vec<(usize, usize)>,
    /// The time by which the violation had occurred: when its last witness operation completed, or else the end of the
    /// run.
    pub(super) failed_ms: u64,
}

impl Timetable {
    /// Reads the times of operations and faults from a run of the plan.
    pub(super) fn new(plan: &RunSpec, outcome: &RunResult) -> Self {
        let start_ns = |phase: RunPhase| {
            let found = outcome.phases.iter().find(|(known, _)| *known == phase);
            found.map(|(_, at_us)| at_us * 1_000)
        };
        let clients = plan.script.len();
        let mut operations = vec![Vec::<StepTimes>::new(); clients];
        // Operations before the chaos phase and after its end are not part of the script.
        let Some(chaos_ns) = start_ns(RunPhase::Chaos) else {
            return Self { operations, ..Self::default() };
        };
        let chaos_end_ns = start_ns(RunPhase::Liveness).unwrap_or(u64::MAX);
        let fired = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
        let relative_ms = |at_us: u64| (at_us * 1_000).saturating_sub(chaos_ns) / 1_000_000;
        let resolved = fired.clone().filter_map(|fault| Some((fault.id, fault.fault.clone()?))).collect();
        let fired_ms = fired.map(|fault| (fault.id, relative_ms(fault.start_us))).collect();
        let server = |name: &String| (0..).zip(&outcome.nodes).find(|(_, node)| *node == name);
        let wins = role_changes(outcome).into_iter().filter(|change| change.role == Role::Leader);
        let leaders = wins.filter_map(|win| Some((relative_ms(win.at_us), server(&win.node)?.0))).collect();
        let (mentioned, mut traced) = (operations_of_assertion(&plan.config, outcome), None);
        let named = outcome.first_violation().map_or(&[][..], |first| &first.operations);
        let proving: Vec<_> = named.iter().map(|id| id.index()).chain(mentioned.iter().copied()).collect();
        let (mut proof, mut invoked) = (Vec::new(), 0);
        for line in &outcome.lines {
            let Actor::Process(process) = line.process else { continue };
            let client = usize::try_from(process).expect("few processes") % clients;
            let now_ms = line.time.saturating_sub(chaos_ns) / 1_000_000;
            // A client that the faults have starved may issue more steps than its script has.
            let is_scripted =
                line.time < chaos_end_ns && operations[client].len() < plan.script[client].steps.len();
            if line.kind == "invoke" {
                let is_proving = proving.contains(&invoked) && is_scripted;
                proof.extend(is_proving.then_some((client, operations[client].len())));
                if is_proving && mentioned.first() == Some(&invoked) {
                    traced = proof.last().copied();
                }
                invoked += 1;
            }
            if line.kind == "invoke" && is_scripted {
                operations[client].push(StepTimes { invoked_ms: now_ms, completed_ms: None });
            } else if let Some(last) = operations[client].last_mut() {
                // Later completions belong to operations outside the script.
                last.completed_ms.get_or_insert(now_ms);
            }
        }
        let ends =
            proof.iter().filter_map(|(client, at): &(usize, usize)| operations[*client][*at].completed_ms);
        let failed_ms = if proof.len() == proving.len() { ends.max() } else { None };
        let failed_ms = failed_ms.unwrap_or(relative_ms(outcome.simulated_us));
        let damaged_ms = disputed_write_us(&plan.config, outcome).map_or(failed_ms, relative_ms);
        Self { operations, fired_ms, resolved, leaders, damaged_ms, traced, proof, failed_ms }
    }

    /// Returns how many of a client's scripted operations were invoked.
    pub(super) fn invoked(&self, client: usize) -> usize {
        self.operations.get(client).map_or(0, Vec::len)
    }

    /// Returns the pause that keeps `step` at its original time when it directly follows `before`.
    pub(super) fn wait_ms(&self, client: usize, before: Option<usize>, step: usize) -> Option<u32> {
        let times = self.operations.get(client)?;
        let free_ms = match before {
            None => 0,
            Some(before) => times.get(before)?.completed_ms?,
        };
        u32::try_from(times.get(step)?.invoked_ms.saturating_sub(free_ms)).ok()
    }
}
