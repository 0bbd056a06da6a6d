//! Builds a failure explanation from a recorded run: what clients observed, which node misbehaved, and the events that
//! led there.
//!
//! ```text
//! recording ─► facts ─► rules ─► hypothesis ─► claim checker ─► sentences, steps, group, next step
//!                          suspects ─┘ (if counterfactual runs confirm one)
//! ```

mod brief;
mod checked;
mod difference;
mod events;
mod facts;
mod fault_words;
mod hypothesis;
mod path_table;
mod rules;
mod selection;
mod statement;
mod step;
mod suspects;
mod words;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_engine::facts::{ServerEventKind, without_colours};
use squall_engine::trial::{RunResult, RunSettings};
use squall_model::breach::breach_name;
use squall_report::Explanation;

use crate::observed::log_line::readable;
use facts::assertion::FailedAssertion;
use facts::disputed::Disputed;
use facts::failure::{Failure, MissedWrite, named_operations, shown_operations};
use facts::{RecordedOperation, RecordedRun};

pub use difference::difference;
pub(crate) use events::{LAST_WRITE, shown_detail};
pub use events::{run_events, run_log};
pub(crate) use facts::disputed::traceable_values;
pub use fault_words::fault_in_words;
pub use hypothesis::broader_names;
pub use hypothesis::{Conclusion, Culprit};
pub(crate) use path_table::write_path;
#[cfg(feature = "programs")]
pub(crate) use selection::shown_ms;
pub use squall_report::{EventType, RunEvent};
pub use suspects::LossScope;
pub use suspects::proof::suspected_files;
pub use suspects::proof::{CONFIRMATION_RUNS, has_suspects, passing_plan, suspected_names, test_causes};
pub use {
    brief::{TextWidth, wrapped},
    checked::{CheckedExplanation, OPEN_CAUSE, WITHHELD},
    hypothesis::{is_symptom, name_of_mistake},
    suspects::proof::{PROOF_FILE, counterfactual_plan},
};

pub use squall_report::capitalized;
pub use words::{duration, own_operation, with_clients};
pub(crate) use words::{endpoint_name, shortened};

/// Returns the explanation of a run's first violation. Returns `None` if the run did not fail, or was not recorded.
pub fn find_explanation(config: &RunSettings, outcome: &RunResult) -> Option<Explanation> {
    explain(config, outcome, None).map(|checked| checked.explanation)
}

/// Like [`find_explanation`], with the result of the check. The log lines of a similar `passing` run are not relevant.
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
    let headline = without_colours(&headline(&run, violation)).into_owned();
    Some(CheckedExplanation::new(&Failure::new(&run, violation), headline, passing))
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
        Some(FailedAssertion::new(&run, violation)?.operations_with_ids())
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
    Some(Disputed::find(&run, violation).map(|disputed| disputed.write).or_else(first)?.invoked_us)
}

/// Returns each client's invoked operations as strings, in order.
pub(crate) fn calls_of_clients(config: &RunSettings, outcome: &RunResult) -> Vec<Vec<String>> {
    let mut calls = vec![Vec::new(); config.clients as usize];
    for operation in facts::operations::operations(outcome, u64::from(config.clients.max(1))) {
        let client = usize::try_from(operation.client).expect("below the number of clients");
        calls[client].push(operation.call);
    }
    calls
}

/// Summarizes a violation in one sentence.
fn headline(run: &RecordedRun<'_>, violation: &Violation) -> String {
    if let Some((write, reader)) =
        MissedWrite::from_violation(violation).and_then(|missed| missed.operations(run))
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
        let words = run.breach_in_words(breach);
        let words = if violation.is(ViolationKind::Exit) { with_readable_lines(&words) } else { words };
        return words::sentence_about(&run.outcome.nodes, &words);
    }
    match named_operations(run, violation).last().filter(|_| violation.is(ViolationKind::NotLinearizable)) {
        Some(id) => {
            let RecordedOperation { call, client, result, success, .. } = &run.operations[*id];
            let outcome = match (result, success) {
                (Some(result), Some(_)) => format!("returned {result}"),
                (Some(reason), None) => format!("was told that {reason}"),
                (None, _) => "succeeded".into(),
            };
            capitalized(&format!(
                "{call} by client {client} {outcome}, which no order of the operations explains"
            ))
        }
        None if violation.is_from(CheckKind::Application) || violation.is_from(CheckKind::Scenario) => {
            capitalized(&violation.message)
        }
        None => capitalized(&with_clients(&violation.message, run.clients)),
    }
}

/// Formats the log lines that the message about a program's exit quotes after its first colon, as steps do.
fn with_readable_lines(message: &str) -> String {
    let Some((start, quoted)) = message.split_once(": ") else { return message.into() };
    format!("{start}: {}", quoted.lines().map(readable).collect::<Vec<_>>().join("\n"))
}
