//! Converts a counterexample schedule into a plan, and confirms the violation by running the plan in the simulators.

use std::collections::BTreeMap;

use squall_checker::{CheckKind, Verdict};
use squall_explore::{Cause, DiskAfterCrash, Explanation, SentMessage};
use squall_model::node::NodeId;
use squall_workloads::ScriptedStep;

use crate::experiment::Experiment;
use crate::experiment::TestedSystem;
use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::nemesis::{DiskFaultSpec, DiskLoss, FaultSpec, ProcessFaultSpec, Target};
use squall_engine::sim::{PlannedAction, PlannedEvent, PlannedSchedule};
use squall_engine::trial::Simulator;
use squall_engine::trial::{RunResult, RunSpec};

use super::origin::{Origin, client_events, set_schedule};
use super::timing::{impossible_timers, time_steps};

/// The number of plans tried per counterexample. Each plan resamples the two things that a schedule does not fix: which
/// record is corrupted, and the timers after the last step, on which a hang can depend.
const ATTEMPTS: u32 = 60;
/// How much later each attempt ends its schedule than the previous attempt, in milliseconds.
const ATTEMPT_MS: u64 = 7;

/// A counterexample whose violation was reproduced in a simulated run.
#[derive(Clone, Debug)]
pub struct Confirmed {
    /// The plan of the run.
    pub plan: RunSpec,
    /// The outcome of the run, with every message recorded.
    pub outcome: RunResult,
    /// Timers that fire earlier or later than normal clocks allow. Empty if the schedule needs no clock faults.
    pub impossible_timers: Vec<String>,
}

/// Returns true if the run violates `rule`.
fn shows(outcome: &RunResult, rule: &str) -> bool {
    outcome.findings.violations().any(|violation| match rule {
        "not linearizable" => outcome.checks.iter().any(|check| check.verdict == Verdict::Invalid),
        "panic" => violation.is_from(CheckKind::Panic),
        _ => violation.kind == rule,
    })
}

/// Runs a counterexample schedule in both simulators. Returns `None` unless both runs violate the same rule.
pub fn confirm(origin: &Origin, explanation: &Explanation) -> Option<Confirmed> {
    let (experiment, plan, first) = repeat(origin, explanation)?;
    let outcome = experiment.with_simulator(Simulator::Turmoil).execute_traced(&plan);
    (outcome.digest == first.digest).then(|| Confirmed {
        plan,
        outcome,
        impossible_timers: impossible_timers(explanation),
    })
}

/// Finds a plan that reproduces a counterexample in the event loop. Returns it with its experiment and result.
pub(super) fn repeat(origin: &Origin, explanation: &Explanation) -> Option<(Experiment, RunSpec, RunResult)> {
    let has_corruption =
        explanation.steps.iter().any(|step| step.cause == Cause::Crash(DiskAfterCrash::Damaged));
    (0..if explanation.is_hang() || has_corruption { ATTEMPTS } else { 1 }).find_map(|attempt| {
        let plan = plan(origin, explanation, attempt);
        let experiment = TestedSystem::built_in().experiment_of(&plan).ok()?;
        let outcome = experiment.execute(&plan);
        shows(&outcome, explanation.rule()).then_some((experiment, plan, outcome))
    })
}

/// Builds a plan that runs up to the starting state and then follows the counterexample's steps.
fn plan(origin: &Origin, explanation: &Explanation, attempt: u32) -> RunSpec {
    let mut plan = origin.plan.clone();
    // Leave enough time between steps for a restart, an fsync and a message.
    let (settled, step_ms) = (plan.scheduled_ms(), plan.config.sync_max_ms + 4);
    let times: Vec<u64> = time_steps(explanation, step_ms).into_iter().map(|ms| settled.end + ms).collect();
    let until_ms = times.last().unwrap_or(&settled.end) + step_ms + u64::from(attempt) * ATTEMPT_MS;
    let mut events = Vec::new();
    let mut further: Vec<_> = origin.script.iter().map(|client| client.steps.iter()).collect();
    // The time of each client's last response, where the pause before its next operation starts.
    let mut answered: BTreeMap<usize, u64> = client_events(&origin.plan, &origin.outcome, false).collect();
    for (at_ms, step) in times.into_iter().zip(&explanation.steps) {
        let client = step.node.0.checked_sub(NodeId::FIRST_CLIENT).map(|client| client as usize);
        match &step.cause {
            Cause::Arrival { message: SentMessage { kind, from, to, nth }, .. } => {
                let action = PlannedAction::Message { kind: kind.clone(), nth: *nth, from: *from, to: *to };
                events.push(PlannedEvent { at_ms, action });
            }
            Cause::Timer(name) => {
                let action = PlannedAction::Timer { name: name.clone(), node: step.node };
                events.push(PlannedEvent { at_ms, action });
            }
            Cause::Invocation(_) => {
                let client = client.expect("only clients begin operations");
                let pause_ms =
                    u32::try_from(at_ms - answered.get(&client).unwrap_or(&0)).expect("schedules are short");
                let next = further[client].next().expect("the explanation follows the script");
                plan.script[client].steps.push(ScriptedStep { pause_ms, ..next.clone() });
            }
            Cause::Crash(disk) => {
                let target = Target::Server(step.node.0 - 1);
                let fault = match disk {
                    DiskAfterCrash::Intact => {
                        FaultSpec::Process(ProcessFaultSpec::Crash { target, loss: DiskLoss::Unsynced })
                    }
                    DiskAfterCrash::Damaged => FaultSpec::Disk(DiskFaultSpec::BitFlip { target }),
                    DiskAfterCrash::Empty => FaultSpec::Disk(DiskFaultSpec::Wipe { target }),
                };
                let id = (attempt + 1..)
                    .find(|id| plan.faults.iter().all(|fault| fault.id != *id))
                    .expect("few faults");
                plan.faults.push(PlannedFaultSpec { id, at_ms, for_ms: 1, on: None, fault });
            }
        }
        answered.extend(client.filter(|_| step.ends_operation).map(|client| (client, at_ms)));
    }
    set_schedule(&mut plan, PlannedSchedule { from_ms: settled.start, until_ms, events });
    plan
}
