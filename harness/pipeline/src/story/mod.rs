//! Finds the explanation of a failure in its recorded run: what clients saw, who acted wrongly, and what led there.
//!
//! Most rules hold for every protocol: they know requests, answers, restarts, leaders and faults. Three more know views, moving
//! shards and two-phase commit.
//! Every sentence says only what the record shows; where a rule finds nothing, its sentence is left out.

mod cause;
mod difference;
mod events;
mod fault_words;
mod logs;
mod machines;
mod record;
mod steps;
mod words;

use std::collections::BTreeSet;

use squall_checker::{Edge, EdgeKind, Violation};
use squall_model::breach::breach_name;

use squall_engine::facts::without_colours;
use squall_engine::trial::Story;
use squall_engine::trial::{Futures, StoryStep};

use cause::{Cause, find_cause};
use record::{Ending, RecordedOperation, RecordedRun};
use squall_engine::trial::{RunResult, RunSettings};
use steps::find_steps;

pub use difference::difference;
pub use events::{EventType, RunEvent, run_events, run_log};
pub(crate) use events::{LAST_WRITE, shown_detail};
pub use fault_words::fault_in_words;
#[doc(hidden)]
pub use machines::{OPEN_CAUSE, PROOF_FILE, prove, undone};

pub use crate::compat::runs::{events, log_text, tell};
pub use words::{capitalized, duration, own_operation, with_clients, with_clients_named};

/// The largest number of operations that the steps and the picture show.
const OPERATIONS_MAX: usize = 4;

/// An operation that did not observe an earlier write: the positions of both.
#[derive(Clone, Copy, Debug)]
struct MissedWrite {
    write: usize,
    reader: usize,
}

impl MissedWrite {
    /// Returns the write that was complete before the operation began which did not observe it, if that is the violation.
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

/// Returns the ids of the operations that a violation names. The one that cannot be right is the last.
fn named_operations(run: &RecordedRun<'_>, violation: &Violation) -> Vec<usize> {
    let mut ids: Vec<usize> =
        violation.operations.iter().map(|id| id.index()).filter(|id| *id < run.operations.len()).collect();
    // The longest legal order leaves some operations out. The first of them to end is the one that does not fit.
    let order: BTreeSet<usize> = violation.longest_order.iter().map(|step| step.operation.index()).collect();
    let left = ids.iter().copied().filter(|id| !order.is_empty() && !order.contains(id));
    let answered = left.filter(|id| run.operations[*id].ending == Ending::Answered);
    let misfit = answered.min_by_key(|id| run.operations[*id].ended_us);
    ids.sort_by_key(|id| (Some(*id) == misfit, *id));
    ids
}

/// Returns the ids of the operations that the steps and the picture show. The one that cannot be right is the last.
fn shown_operations(run: &RecordedRun<'_>, violation: &Violation) -> Vec<usize> {
    if let Some(MissedWrite { write, reader }) = MissedWrite::from_violation(violation) {
        return vec![write, reader];
    }
    let mut ids = named_operations(run, violation);
    // A wrong sum names only its read. In a short run, there is room for everything that began before the read ended.
    if let [read] = ids[..]
        && ["convergence", "bank"].contains(&violation.check.as_str())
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
pub fn find_story(config: &RunSettings, outcome: &RunResult) -> Option<Story> {
    find_story_against(config, outcome, None)
}

/// Does the same as [`find_story`], and shows lines of the logs that a similar run without the failure lacks.
pub(crate) fn find_story_against(
    config: &RunSettings,
    outcome: &RunResult,
    passing: Option<&RunResult>,
) -> Option<Story> {
    let violation = outcome.first_violation()?;
    if outcome.trace.is_empty() && outcome.node_events.iter().all(|event| !event.what.is_loss()) {
        return None;
    }
    let run = RecordedRun::new(outcome, u64::from(config.clients));
    let missed = MissedWrite::from_violation(violation);
    let of_programs = config.mode.nodes().has_programs.then(|| machines::Failure::new(&run, violation));
    let (cause, certainty) = of_programs.as_ref().map(machines::Failure::cause).unzip();
    let cause = cause.flatten().or_else(|| find_cause(&run, violation, missed));
    let cause_us = cause.as_ref().map_or(u64::MAX, |cause| cause.at_us);
    let steps = find_steps(&run, violation, missed, cause.as_ref());
    let headline = without_colours(&headline(&run, violation, missed)).into_owned();
    let Cause { name, party, text, .. } = cause.unwrap_or_default();
    let name =
        if name.is_empty() { name_of_violation(&violation.check, &violation.kind) } else { name.into() };
    let text = words::sentence_about(&outcome.nodes, &text);
    // A broken invariant is its own explanation.
    let text = Some(text).filter(|text| !text.is_empty() && *text != headline);
    let text = text.into_iter().chain(certainty).reduce(|text, certainty| format!("{text} {certainty}"));
    let party = Some(party).filter(|party| !party.is_empty());
    let mut story = Story { name, headline, cause: text, party, steps, ..Story::default() };
    if let Some(failure) = &of_programs {
        machines::add_facts(&mut story, failure, cause_us);
        machines::add_testimony(&mut story, failure);
    }
    logs::add_telling_lines(&mut story, outcome, passing);
    if let Some(step) = step_of_no_return(&outcome.futures) {
        story.steps.insert(story.steps.partition_point(|other| other.at_us < step.at_us), step);
    }
    Some(story)
}

/// Returns the first moment from which every future that was tried has failed.
fn step_of_no_return(all: &[Futures]) -> Option<StoryStep> {
    let first = all.iter().position(|futures| futures.failing == futures.runs)?;
    let Futures { from_ms, runs, .. } = all[first];
    let before = all[..first]
        .last()
        .map(|last| format!("; from {} ms, {} of {}", last.from_ms, last.failing, last.runs));
    let text = format!(
        "no return: {runs} of {runs} runs fail that go on from here with new timing and no further fault"
    );
    Some(StoryStep { at_us: from_ms.saturating_mul(1_000), text: text + &before.unwrap_or_default() })
}

/// Returns the name of a cause of which only the violation is known. Anomalies that the same mistake causes by chance have one name.
pub fn name_of_violation(check: &str, kind: &str) -> String {
    match (check, kind) {
        ("monitor", _) => breach_name(kind).unwrap_or(kind),
        ("recovery" | "availability" | "start", _) => "no-answer",
        (_, "stale" | "lost") => "missed-write",
        _ => kind,
    }
    .into()
}

/// The servers with which the client of an operation spoke.
#[derive(Clone, Debug)]
pub(crate) struct Attempts {
    /// The servers that the client asked, in order.
    pub asked: Vec<String>,
    /// The server whose answer the client took.
    pub(crate) answered: Option<String>,
}

/// Returns the attempts of each operation, as far as the trace shows them.
pub(crate) fn attempts(config: &RunSettings, outcome: &RunResult) -> Vec<Attempts> {
    if outcome.trace.is_empty() {
        return Vec::new();
    }
    let operations = RecordedRun::new(outcome, u64::from(config.clients)).operations.into_iter();
    operations
        .map(|one| Attempts { asked: one.asked, answered: one.answer.map(|answer| answer.server) })
        .collect()
}

/// Returns the ids of the operations that the first violation is about. The one that cannot be right is the last.
pub(crate) fn main_operations(config: &RunSettings, outcome: &RunResult) -> Vec<usize> {
    let Some(violation) = outcome.first_violation() else { return Vec::new() };
    let run = RecordedRun::new(outcome, u64::from(config.clients));
    let mut ids = shown_operations(&run, violation);
    if ids.is_empty() {
        let requests = match run.breach().filter(|_| violation.check == "monitor") {
            Some((_, breach)) => breach.requests.first(),
            None => run.unanswered().and_then(|waiting| waiting.requests.first()),
        };
        ids.extend(requests.and_then(|request| run.owner_id(*request)));
    }
    ids
}

/// Returns the operations that each client invoked in a run, in words and in order.
pub(crate) fn calls_of_clients(config: &RunSettings, outcome: &RunResult) -> Vec<Vec<String>> {
    let mut calls = vec![Vec::new(); config.clients as usize];
    for operation in record::operations(&outcome.lines, u64::from(config.clients.max(1))) {
        let client = usize::try_from(operation.client).expect("below the number of clients");
        calls[client].push(operation.call);
    }
    calls
}

/// Says what is wrong, in one sentence.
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
    if let Some((_, breach)) = run.breach().filter(|_| violation.check == "monitor") {
        return words::sentence_about(&run.outcome.nodes, &breach.detail);
    }
    match named_operations(run, violation).last().filter(|_| violation.kind == "not-linearizable") {
        Some(id) => {
            let RecordedOperation { call, client, result, .. } = &run.operations[*id];
            let result = result.as_deref().unwrap_or("done");
            capitalized(&format!(
                "{call} by client {client} got the answer \"{result}\", which no order of the operations explains"
            ))
        }
        None => capitalized(&with_clients(&violation.message, run.clients)),
    }
}
