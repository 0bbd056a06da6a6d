//! Selects the steps that follow the disputed thing: a written value, the ids of a failed assertion, or a stuck call.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::{ServerEventKind, TraceEvent};
use squall_report::Stage;

use super::{CONTEXT_MAX, Rank, Selection};
use crate::explanation::facts::assertion::FailedAssertion;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::path::{Fact, Path};
use crate::explanation::facts::replicas::DisputedValue;
use crate::explanation::facts::traffic::payload_text;
use crate::explanation::facts::write_trace::WriteTrace;
use crate::explanation::facts::{Ending, RecordedOperation, RecordedRun, is_boot};
use crate::explanation::hypothesis::Hypothesis;
use crate::explanation::step::{Step, abridged};

/// The maximum number of steps for one id, and for the same kind of action on it. Polling would fill the page.
const ID_STEPS_MAX: usize = 24;
const REPEATS_MAX: usize = 3;
/// The maximum number of places at which threads wait for a lock.
const LOCK_WAITS_MAX: usize = 4;

pub(super) fn add(selection: &mut Selection, failure: &Failure<'_>, hypothesis: &Hypothesis) {
    let run = failure.run;
    if let Some(write) = &failure.write {
        add_write(selection, write, hypothesis);
    } else if let Some(assertion) = &failure.assertion {
        add_ids(selection, assertion);
    } else if let Some(DisputedValue { path, write, .. }) =
        failure.difference.as_ref().and_then(|difference| difference.value.as_ref())
    {
        let facts = milestones(path, (u64::MAX, u64::MAX), "");
        selection.add(Rank::Path, facts.into_iter().map(|fact| Step::fact(run, path, fact, write)));
    } else if failure.is_hang() && !run.has_programs {
        let waits =
            run.events(0, u64::MAX).filter(|event| matches!(event.what, ServerEventKind::LockWait { .. }));
        selection.add(Rank::Path, waits.take(LOCK_WAITS_MAX).map(|wait| Step::event(run, wait)));
        let call = run.unanswered().map(|call| Step::begins(call).with_suffix(", which gets no response"));
        selection.add(Rank::Required, call);
    }
}

/// Returns the first time that each server received, wrote or lost a value, and the first dropped message to each server
/// that lacked it. The first two count until the damage, and the others until the read, except on `party`.
fn milestones<'p, 'a>(
    path: &'p Path<'a>,
    (damaged_us, read_us): (u64, u64),
    party: &str,
) -> Vec<&'p Fact<'a>> {
    let is_missed = |message: &TraceEvent| {
        message.arrivals.is_empty()
            && message.peer.as_ref().is_some_and(|peer| path.first_copy(peer, damaged_us).is_none())
    };
    let is_shown = |fact: &&Fact<'_>| match fact.stage {
        Stage::Received => fact.at_us <= read_us || fact.node == party,
        Stage::Written => fact.at_us <= damaged_us,
        Stage::Sent => fact.at_us <= damaged_us && fact.message().is_some_and(is_missed),
        Stage::Removed | Stage::Lost => fact.at_us <= read_us && path.files(fact.node, fact.at_us).is_empty(),
        Stage::Logged | Stage::Fsynced | Stage::Acknowledged => false,
    };
    let mut seen = BTreeSet::new();
    let is_first = |fact: &&Fact<'a>| {
        let receiver = match fact.message() {
            Some(sent) if fact.stage == Stage::Sent => sent.peer.as_deref(),
            _ => None,
        };
        seen.insert((receiver.unwrap_or(fact.node), fact.stage))
    };
    path.facts.iter().filter(is_shown).filter(is_first).collect()
}

/// Adds the milestones of a write, and the restarts of the servers that had it.
fn add_write(
    selection: &mut Selection,
    write: &WriteTrace<'_>,
    Hypothesis { party, at_us, .. }: &Hypothesis,
) {
    let (run, damaged_us) = (write.run, write.outcome.response.time.max(*at_us));
    let facts = milestones(&write.path, (damaged_us, write.read.response.time), party);
    selection.add(Rank::Path, facts.into_iter().map(|fact| Step::of_write(write, fact)));
    let holders = if write.shows_files { write.path.holders(damaged_us) } else { Vec::new() };
    let boots = holders.into_iter().filter_map(|node| {
        run.events_of(node, write.path.on(node, damaged_us).next()?.at_us, damaged_us)
            .find(|event| is_boot(event))
    });
    selection
        .add(Rank::Path, abridged(boots.map(|boot| Step::restart(write, boot)), CONTEXT_MAX, "restarts"));
}

/// Adds the calls with the traced ids, and what the services did with those ids, backwards from the failed call.
fn add_ids(selection: &mut Selection, assertion: &FailedAssertion<'_>) {
    let (run, check) = (assertion.run, assertion.check);
    for path in assertion.paths() {
        let mut counts = BTreeMap::new();
        // A journal copies the id in every transaction, so only a node's single file counts.
        let is_copy = |fact: &&Fact<'_>| {
            let others = path.files(fact.node, fact.at_us);
            fact.file().is_some_and(|file| others.iter().any(|other| *other != file))
                && path.first(fact.node, Stage::Written, fact.at_us).map(Fact::file) != Some(fact.file())
        };
        let shown = path.actions().into_iter().rev().filter(|fact| !is_copy(fact)).filter(|fact| {
            let message =
                fact.message().map(|message| (&message.peer, payload_text(message).split([' ', '·']).next()));
            let count = counts.entry((fact.node, fact.stage, fact.file(), message)).or_insert(0);
            *count += 1;
            *count <= REPEATS_MAX
        });
        let steps = shown.map(|fact| Step::fact(run, &path, fact, check));
        selection.add(Rank::Path, abridged(steps, ID_STEPS_MAX, &format!("steps with {}", path.id.text)));
    }
    let (own, others): (Vec<_>, Vec<_>) = assertion.shown().partition(|one| assertion.has_id(one));
    for (rank, calls) in [(Rank::Path, own), (Rank::Context, others)] {
        selection.add(rank, abridged(calls.into_iter().map(Step::calls), CONTEXT_MAX, "calls"));
    }
    let results =
        assertion.shown().filter(|one| one.ended_us <= check.ended_us).filter_map(|one| completion(run, one));
    selection.add(Rank::Context, abridged(results, CONTEXT_MAX, "results"));
}

fn completion(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Step> {
    let has_result = operation.success.is_some_and(|at| !run.outcome.lines[at].value.is_null());
    let outcome = match (operation.ending, &operation.result) {
        (Ending::Answered, Some(result)) if has_result => format!("returns {result}"),
        (Ending::Answered, _) => "succeeds".into(),
        (Ending::Failed, _) => "fails".into(),
        (Ending::Unknown, _) => "ends with an unknown outcome".into(),
    };
    let function = &run.outcome.lines[operation.invocation].f;
    Step::ends(operation, format!("{function} of client {} {outcome}", operation.client))
}
