//! Builds a failure explanation from a recorded run: what clients observed, which node misbehaved, and the events that
//! led there.
//!
//! Most rules apply to any protocol and rely only on requests, responses, restarts, leaders and faults. Three more
//! cover view changes, shard moves and two-phase commit. Rules state typed claims, and a statement whose claim the
//! independent checker rejects is withheld.

mod brief;
mod cause;
mod cause_names;
mod checked;
mod context;
mod difference;
mod events;
mod fault_words;
mod logs;
mod machines;
mod record;
mod scenario;
mod step;
mod steps;
mod traffic;
mod words;
mod writes;

use std::collections::BTreeSet;

use squall_checker::{CheckKind, Edge, EdgeKind, SharedSort, Violation, ViolationKind};
use squall_model::breach::breach_name;

use squall_engine::facts::{ServerEventKind, without_colours};
use squall_engine::trial::BranchResults;
use squall_engine::trial::Explanation;

use crate::claims::Claim;
use cause::{Cause, find_cause};
use record::{Ending, RecordedOperation, RecordedRun};
use squall_engine::trial::{RunResult, RunSettings};
use step::Step;
use steps::find_steps;

#[cfg(feature = "soaks")]
pub(crate) use cause_names::broader_names;
pub use difference::difference;
pub use events::{EventType, RunEvent, run_events, run_log};
pub(crate) use events::{LAST_WRITE, shown_detail};
pub use fault_words::fault_in_words;
#[doc(hidden)]
pub use machines::{OPEN_CAUSE, PROOF_FILE, counterfactual_plan};
pub(crate) use machines::{passing_plan, suspected_names, test_causes};
#[cfg(feature = "soaks")]
pub(crate) use machines::{spared_path, suspected_files};
pub(crate) use writes::{WritePath, traceable_values, write_path};
#[doc(hidden)]
pub use {
    brief::wrapped,
    checked::{CheckedExplanation, WITHHELD},
};

pub use crate::compat::runs::{events, log_text, tell};
pub(crate) use words::endpoint_name;
pub use words::{capitalized, duration, own_operation, with_clients};

/// The maximum number of operations shown in the explanation steps and the sequence diagram.
const OPERATIONS_MAX: usize = 4;

/// The history indexes of a write and of a later operation that failed to observe it.
#[derive(Clone, Copy, Debug)]
struct MissedWrite {
    write: usize,
    reader: usize,
}

impl MissedWrite {
    /// Like [`from_violation`](Self::from_violation), but not if the later operation is a plain write. The two are then
    /// in the wrong order, which only a third operation shows.
    fn observed(run: &RecordedRun<'_>, violation: &Violation) -> Option<Self> {
        Self::from_violation(violation)
            .filter(|missed| run.operations.get(missed.reader).is_some_and(|reader| run.observes(reader)))
    }

    /// Returns the missed write if the violation is an operation that did not observe a write completed before it
    /// started.
    fn from_violation(violation: &Violation) -> Option<Self> {
        let misses = |kind| matches!(kind, EdgeKind::MustPrecede | EdgeKind::ReadWrite);
        let missed = violation.edges.iter().find(|edge| {
            let is_complete = |real: &Edge| {
                matches!(real.kind, EdgeKind::RealTime | EdgeKind::Process)
                    && (real.from, real.to) == (edge.to, edge.from)
            };
            misses(edge.kind) && violation.edges.iter().any(is_complete)
        })?;
        Some(Self { write: missed.to.index(), reader: missed.from.index() })
    }
}

/// Returns the ids of a violation's operations, with the offending operation last.
fn named_operations(run: &RecordedRun<'_>, violation: &Violation) -> Vec<usize> {
    let mut ids: Vec<usize> =
        violation.operations.iter().map(|id| id.index()).filter(|id| *id < run.operations.len()).collect();
    // Among the operations missing from the longest legal order, the first to complete is the offending one.
    let order: BTreeSet<usize> = violation.longest_order.iter().map(|step| step.operation.index()).collect();
    let left = ids.iter().copied().filter(|id| !order.is_empty() && !order.contains(id));
    let answered = left.filter(|id| run.operations[*id].ending == Ending::Answered);
    let misfit = answered.min_by_key(|id| run.operations[*id].ended_us);
    ids.sort_shared_by_key(|id| (Some(*id) == misfit, *id));
    ids
}

/// Returns the ids of the operations to show in the steps and the sequence diagram, with the offending operation last.
fn shown_operations(run: &RecordedRun<'_>, violation: &Violation) -> Vec<usize> {
    if let Some(MissedWrite { write, reader }) = MissedWrite::observed(run, violation) {
        return vec![write, reader];
    }
    let mut ids = named_operations(run, violation);
    if let Some(assertion) = writes::FailedAssertion::new(run, violation) {
        return assertion.operations.into_iter().take(OPERATIONS_MAX - 1).chain(ids).collect();
    }
    // A wrong total references only the read. In a short run, also show the updates that started before the read
    // completed.
    if let [read] = ids[..]
        && (violation.is_from(CheckKind::Convergence) || violation.is_from(CheckKind::Bank))
    {
        let begun =
            run.operations.partition_point(|one| Some(one.invoked_us) < run.operations[read].ended_us);
        let updates: Vec<usize> = (0..begun).filter(|id| run.operations[*id].result.is_none()).collect();
        if updates.len() < OPERATIONS_MAX {
            return [updates, ids].concat();
        }
    }
    ids.split_off(ids.len().saturating_sub(OPERATIONS_MAX))
}

/// Returns the explanation of a run's first violation. Returns `None` if the run did not fail, or was not recorded.
pub fn find_explanation(config: &RunSettings, outcome: &RunResult) -> Option<Explanation> {
    explain(config, outcome, None).map(|checked| checked.explanation)
}

/// Like [`find_explanation`], with the result of the check. The log lines of a similar `passing` run are not relevant.
#[doc(hidden)]
pub fn explain(
    config: &RunSettings,
    outcome: &RunResult,
    passing: Option<&RunResult>,
) -> Option<CheckedExplanation> {
    let violation = outcome.first_violation()?;
    let is_traced =
        |what: &ServerEventKind| what.is_loss() || matches!(what, ServerEventKind::ReadError { .. });
    if outcome.trace.is_empty() && !outcome.node_events.iter().any(|event| is_traced(&event.what)) {
        return None;
    }
    let run = RecordedRun::new(outcome, config);
    let missed = MissedWrite::from_violation(violation);
    let mut cause = if violation.is_from(CheckKind::Scenario) {
        scenario::explain_scenario(&run)
    } else if cfg!(feature = "programs") && config.system().has_programs {
        machines::Failure::new(&run, violation).explain()
    } else {
        explain_nodes(&run, violation, missed, config.system().is_in_squall)
    };
    if cause.name.is_empty() {
        cause.name = name_of_violation(&violation.check, &violation.kind).into();
    }
    let written_us =
        missed.and_then(|missed| run.operations.get(missed.write)).map_or(0, |write| write.invoked_us);
    logs::add_relevant_lines(&mut cause, written_us, &run, passing);
    let failed_us = cause.steps.last().map_or(u64::MAX, |step| step.at_us);
    // A step is inserted before others of its millisecond, so the reverse order keeps the errors in sequence.
    for step in
        context::disk_errors(&run, failed_us).into_iter().rev().chain(step_of_no_return(&outcome.futures))
    {
        step.insert_into(&mut cause.steps);
    }
    Some(CheckedExplanation::new(
        &run,
        without_colours(&headline(&run, violation, missed)).into_owned(),
        cause,
    ))
}

/// Explains a failure of the built-in cluster or of a Rust system.
fn explain_nodes(
    run: &RecordedRun<'_>,
    violation: &Violation,
    missed: Option<MissedWrite>,
    is_built_in: bool,
) -> Cause {
    let cause = find_cause(run, violation, missed);
    let is_vague = cause.as_ref().is_none_or(|cause| ["", cause_names::MISSED_WRITE].contains(&&*cause.name));
    let Some(trace) = is_vague.then(|| writes::WriteTrace::new(run, violation)).flatten() else {
        let mut steps = find_steps(run, violation, missed, cause.as_ref());
        let cause = cause.unwrap_or_default();
        if violation.is_from(CheckKind::Panic) && !is_built_in {
            context::before_panic(run, &cause.party, cause.at_us)
                .into_iter()
                .for_each(|step| step.insert_into(&mut steps));
        }
        return Cause { steps, ..cause };
    };
    let mut cause = Cause { certainty: machines::ONLY_OBSERVED.into(), ..trace.observe().cause };
    // The files of a Rust system are not searched for the value, so show what the first power loss discarded.
    let losses =
        steps::lost_changes(run, violation, Some(&cause), (trace.write().invoked_us, cause.at_us), true);
    cause.steps.extend(losses.into_iter().map(|(_, step)| step));
    cause.steps.sort_shared_by_key(|step| step.at_us);
    cause
}

/// Returns a step that marks the point of no return: the first checkpoint from which every tried continuation failed.
fn step_of_no_return(all: &[BranchResults]) -> Option<Step> {
    let first = all.iter().position(|futures| futures.failing == futures.runs)?;
    let BranchResults { from_ms, runs, .. } = all[first];
    let before = all[..first]
        .last()
        .map(|last| format!("; from {} ms, {} of {}", last.from_ms, last.failing, last.runs));
    let text = format!(
        "point of no return: {runs} of {runs} runs fail when resumed from here with new timing and no \
         further faults"
    );
    Some(Step {
        at_us: from_ms.saturating_mul(1_000),
        claim: Claim::Summary,
        text: text + &before.unwrap_or_default(),
    })
}

/// Returns the fallback cause name for a violation that no rule explains. Anomalies that the same bug can produce,
/// depending on timing, share a name.
pub fn name_of_violation(check: &str, kind: &str) -> String {
    match (CheckKind::named(check), ViolationKind::named(kind)) {
        (Some(CheckKind::Monitor), _) => breach_name(kind).unwrap_or(kind),
        (Some(CheckKind::Recovery | CheckKind::Availability | CheckKind::Start), _) => "no-answer",
        (_, Some(ViolationKind::Stale | ViolationKind::Lost)) => "missed-write",
        _ => kind,
    }
    .into()
}

/// The servers that a client contacted for one operation.
#[derive(Clone, Debug)]
pub(crate) struct Attempts {
    /// The servers that the client contacted, in order.
    pub asked: Vec<String>,
    /// The server whose response the client accepted.
    pub(crate) answered: Option<String>,
}

/// Returns the servers contacted for each operation, as far as the trace shows.
pub(crate) fn attempts(config: &RunSettings, outcome: &RunResult) -> Vec<Attempts> {
    if outcome.trace.is_empty() {
        return Vec::new();
    }
    let operations = RecordedRun::new(outcome, config).operations.into_iter();
    operations
        .map(|one| Attempts { asked: one.asked, answered: one.answer.map(|answer| answer.server) })
        .collect()
}

/// Returns the ids of the operations involved in the first violation, with the offending operation last.
pub(crate) fn main_operations(config: &RunSettings, outcome: &RunResult) -> Vec<usize> {
    let Some(violation) = outcome.first_violation() else { return Vec::new() };
    let run = RecordedRun::new(outcome, config);
    let mut ids = shown_operations(&run, violation);
    if ids.is_empty() {
        let requests = match run.breach().filter(|_| violation.is_from(CheckKind::Monitor)) {
            Some((_, breach)) => breach.requests.first(),
            None => run.unanswered().and_then(|waiting| waiting.requests.first()),
        };
        ids.extend(requests.and_then(|request| run.owner_id(*request)));
    }
    ids
}

/// Returns the operations whose ids the first violation mentions, if it is a failed assertion about an application.
pub(crate) fn operations_of_assertion(config: &RunSettings, outcome: &RunResult) -> Vec<usize> {
    let violation = outcome.first_violation().filter(|violation| violation.is_from(CheckKind::Application));
    let mentioned = violation.and_then(|violation| {
        let run = RecordedRun::new(outcome, config);
        Some(writes::FailedAssertion::new(&run, violation)?.operations_with_ids())
    });
    mentioned.unwrap_or_default()
}

/// Returns the time of the write that the first violation is about or, for a hang, of the last successful one.
pub(crate) fn disputed_write_us(config: &RunSettings, outcome: &RunResult) -> Option<u64> {
    let (violation, run) = (outcome.first_violation()?, RecordedRun::new(outcome, config));
    if violation.is(ViolationKind::Hang) {
        return run.operations.iter().rfind(|one| one.is_write && one.success.is_some())?.ended_us;
    }
    let first = || run.operations.get(*shown_operations(&run, violation).first()?);
    Some(writes::Disputed::find(&run, violation).map(|disputed| disputed.write).or_else(first)?.invoked_us)
}

/// Returns each client's invoked operations as strings, in order.
pub(crate) fn calls_of_clients(config: &RunSettings, outcome: &RunResult) -> Vec<Vec<String>> {
    let mut calls = vec![Vec::new(); config.clients as usize];
    for operation in record::operations(&outcome.lines, u64::from(config.clients.max(1))) {
        let client = usize::try_from(operation.client).expect("below the number of clients");
        calls[client].push(operation.call);
    }
    calls
}

/// Summarizes a violation in one sentence.
fn headline(run: &RecordedRun<'_>, violation: &Violation, missed: Option<MissedWrite>) -> String {
    if let Some(MissedWrite { write, reader }) = missed
        && let (Some(write), Some(reader)) = (run.operations.get(write), run.operations.get(reader))
        && let (Some(acknowledged_us), Some(result)) = (write.ended_us, &reader.result)
    {
        let gap = duration(reader.invoked_us.saturating_sub(acknowledged_us));
        let before = if gap.is_empty() { "before it began".into() } else { format!("{gap} before it began") };
        return capitalized(&format!(
            "{} by client {} returned {result}, although {} by client {} had been acknowledged {before}",
            reader.call, reader.client, write.call, write.client
        ));
    }
    if let Some((_, breach)) = run.breach().filter(|_| violation.is_from(CheckKind::Monitor)) {
        return words::sentence_about(&run.outcome.nodes, &breach.detail);
    }
    match named_operations(run, violation).last().filter(|_| violation.is(ViolationKind::NotLinearizable)) {
        Some(id) => {
            let RecordedOperation { call, client, result, .. } = &run.operations[*id];
            let result = result.as_deref().unwrap_or("done");
            capitalized(&format!(
                "{call} by client {client} returned \"{result}\", which no order of the operations explains"
            ))
        }
        None if violation.is_from(CheckKind::Application) || violation.is_from(CheckKind::Scenario) => {
            capitalized(&violation.message)
        }
        None => capitalized(&with_clients(&violation.message, run.clients)),
    }
}
