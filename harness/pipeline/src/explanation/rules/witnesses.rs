//! Uses other operations as evidence about an incorrect response. They distinguish a stale read from a lost write, one
//! diverged server from all of them, and a race from a crash. This evidence comes directly from the history, so it
//! needs no counterfactual run.

use std::collections::BTreeMap;

use serde_json::Value;
use squall_checker::CheckKind;
use squall_engine::trial::RunPhase;

use crate::claims::Claim;
use crate::explanation::facts::disputed::{Anomaly, Disputed};
use crate::explanation::facts::failure::{Failure, OPERATIONS_MAX, shown_operations};
use crate::explanation::facts::{RecordedOperation, RecordedRun};
use crate::explanation::hypothesis::Hypothesis;
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::{self, listed, with_clients};

/// Adds the responses of other operations to a hypothesis, and returns the sentences about them.
pub(in crate::explanation) fn add_to(hypothesis: &mut Hypothesis, failure: &Failure<'_>) -> Vec<Statement> {
    let (run, mut sentences) = (failure.run, Vec::new());
    let is_undisturbed = run.faults(0, failure.at_us()).next().is_none();
    let has_diverged = lead_with_divergence(hypothesis, failure).is_some();
    let disputed = Disputed::find(run, failure.violation).filter(|disputed| match disputed.anomaly {
        Anomaly::Missing(_) => failure.missed.is_some(),
        anomaly => anomaly == Anomaly::Duplicated,
    });
    if let Some(disputed) = disputed {
        hypothesis.details.extend(disputed.last_seen.and_then(|read| {
            // A list may be long.
            let is_list = run.reads(read).iter().any(|(_, result)| result.is_array());
            let result = is_list.then(|| format!("it contains {} once", disputed.value));
            Step::answer_to(run, read, result.as_deref())
        }));
        // Many writes overlap, so a race is worth mentioning only if no fault accounts for the loss.
        if is_undisturbed || !hypothesis.is_conclusive && run.outcome.proof.is_none() {
            sentences.extend(concurrent_write(run, &disputed));
        }
        if !has_diverged {
            sentences.extend(last_reads(run, &disputed));
        }
    } else if failure.violation.is_from(CheckKind::Transactions) && failure.missed.is_none() {
        hypothesis.details.extend(transactions(failure));
        if failure.violation.edges.len() <= OPERATIONS_MAX {
            sentences.extend(
                failure.violation.edges.iter().map(|edge| with_clients(&edge.reason, run.clients).into()),
            );
        }
    }
    if is_undisturbed {
        sentences.push(say!("no fault had begun").claiming(failure.at_us(), Claim::FaultCount(0)));
    }
    sentences
}

/// Returns the last value that an operation read from a key.
fn result_of<'a>(run: &RecordedRun<'a>, operation: &RecordedOperation, key: &str) -> Option<&'a Value> {
    Some(run.reads(operation).into_iter().rfind(|(own, _)| own == key)?.1)
}

/// Returns each server's last read of a key since `from_us`, with its result.
fn reads_by_server<'a>(
    run: &RecordedRun<'a>,
    key: &str,
    from_us: u64,
) -> BTreeMap<&'a str, (&'a Value, Step)> {
    let mut last = BTreeMap::new();
    for read in run.operations.iter().rev().take_while(|one| one.invoked_us >= from_us) {
        if let Some(result) = result_of(run, read, key)
            && let Some(response) = run.response(read)
        {
            last.entry(response.node.as_str())
                .or_insert_with(|| (result, Step::answer(run, response, read, None)));
        }
    }
    last
}

/// Returns the one server whose final read of the key of `reader` differs from those of two or more others, which agree.
pub(super) fn odd_server<'a>(run: &RecordedRun<'a>, reader: &RecordedOperation) -> Option<&'a str> {
    let key = run.outcome.lines[reader.invocation].key.as_ref()?;
    let last = reads_by_server(run, key, run.start_of(RunPhase::Quiet)?);
    let count = |result: &Value| last.values().filter(|(other, _)| *other == result).count();
    let usual = last.values().find(|(result, _)| last.len() > 2 && count(result) == last.len() - 1)?.0;
    Some(*last.iter().find(|(_, (result, _))| *result != usual)?.0)
}

/// Begins the description with the [odd server](odd_server).
fn lead_with_divergence(hypothesis: &mut Hypothesis, failure: &Failure<'_>) -> Option<()> {
    let (run, reader) = (failure.run, failure.reader()?);
    let (node, key) = (odd_server(run, reader)?, run.outcome.lines[reader.invocation].key.as_ref()?);
    let mut last = reads_by_server(run, key, run.start_of(RunPhase::Quiet)?);
    let (own, step) = last.remove(node)?;
    let usual = last.values().next()?.0;
    let (own, usual, others) =
        (words::value(own), words::value(usual), listed(&last.keys().copied().collect::<Vec<_>>()));
    let sentence = say!(
        "{node} differs from {others} in the final reads of {key}: it returns {own}, and they return {usual}"
    );
    hypothesis.sentences.insert(0, sentence.citing([step]).citing(last.into_values().map(|(_, step)| step)));
    hypothesis.party = node.into();
    Some(())
}

/// Counts the occurrences of `value` in a read result. Returns `None` if the result is a different scalar value.
fn copies(result: &Value, value: &Value) -> Option<usize> {
    match result {
        Value::Null => Some(0),
        Value::Array(elements) => Some(elements.iter().filter(|element| *element == value).count()),
        other => (other == value).then_some(1),
    }
}

/// Describes the last read from each server. Returns `None` if the incorrect read is the only one, or if the key was
/// overwritten or deleted.
fn last_reads(run: &RecordedRun<'_>, disputed: &Disputed<'_>) -> Option<Statement> {
    let (key, value) = (disputed.key.as_ref()?, disputed.value);
    if run.outcome.lines.iter().any(|line| line.f == "delete" && line.key.as_ref() == Some(key)) {
        return None;
    }
    // A read from before a crash does not reflect the server's current state.
    let crash = run.events(0, disputed.reader.invoked_us).rfind(|event| event.what.is_crash());
    let last = reads_by_server(run, key, disputed.write.ended_us.max(crash.map(|crash| crash.time_us))?);
    let wrong = Step::answer_to(run, disputed.reader, None);
    if last.values().all(|(_, step)| wrong.as_ref().is_some_and(|wrong| wrong.repeats(step))) {
        return None;
    }
    let mut groups = BTreeMap::<usize, (Vec<&str>, Vec<Step>)>::new();
    let once =
        if last.values().any(|(result, _)| result.is_array()) { "appears once" } else { "is the value" };
    for (server, (result, step)) in last {
        let (servers, steps) = groups.entry(copies(result, &value.into())?.min(2)).or_default();
        servers.push(server);
        steps.push(step);
    }
    let clauses = groups.into_iter().map(|(count, (servers, steps))| {
        let (state, servers) = (["is missing", once, "appears more than once"][count], servers.join(", "));
        Some(say!("{value} {state} on {servers}").citing(steps))
    });
    Some(say!("in the last reads of {key}, {}", Statement::all(clauses)))
}

/// Detects a write that was concurrent with the missing one and is visible in the incorrect response, if no read saw the
/// missing one.
fn concurrent_write(run: &RecordedRun<'_>, disputed: &Disputed<'_>) -> Option<Statement> {
    let (write, key, value) = (disputed.write, disputed.key.as_ref()?, disputed.value.into());
    let result = result_of(run, disputed.reader, key)?;
    if run
        .operations
        .iter()
        .filter_map(|one| result_of(run, one, key))
        .any(|seen| copies(seen, &value) > Some(0))
    {
        return None;
    }
    let other = run.operations.iter().find(|one| {
        Some(one.invoked_us) < write.ended_us
            && one.ended_us > Some(write.invoked_us)
            && run.writes(one).iter().any(|(own, value)| own == key && copies(result, value) == Some(1))
    })?;
    let (first, second) = (&write.call, &other.call);
    let sentence =
        say!("{first} and {second} overlapped, and both were acknowledged, but reads show only the second");
    Some(sentence.citing([write, other].map(Step::begins)).citing(Step::answer_to(run, other, Some("done"))))
}

/// Returns the start of each transaction in the violation, and any writes that appeared between two reads of one.
fn transactions(failure: &Failure<'_>) -> Vec<Step> {
    let (run, mut steps) = (failure.run, Vec::new());
    for id in shown_operations(run, failure.violation) {
        let one = &run.operations[id];
        steps.push(Step::begins(one).worded(format!("client {} begins T{id}", one.client)));
    }
    if let [only] = failure.named[..] {
        let reads = run.reads(only);
        let has_appeared = |(key, value): &(String, &Value)| {
            let mut shown =
                reads.iter().filter(|(own, _)| own == key).map(|(_, result)| copies(result, value) > Some(0));
            shown.next() == Some(false) && shown.any(|is_shown| is_shown)
        };
        let others = run.operations.iter().filter(|other| !std::ptr::eq(*other, only));
        let writers =
            others.filter(|other| run.writes(other).iter().any(has_appeared)).take(OPERATIONS_MAX - 1);
        steps.extend(writers.filter_map(|other| Step::answer_to(run, other, Some("committed"))));
    }
    steps
}
