//! Uses other operations as evidence about an incorrect response. They distinguish a stale read from a lost write, one
//! diverged server from all of them, and a race from a crash. This evidence comes directly from the history, so it
//! needs no counterfactual run.

use std::collections::BTreeMap;

use serde_json::Value;
use squall_checker::CheckKind;
use squall_engine::trial::RunPhase;

use super::events::events;
use super::{Failure, SHOWN_MAX};
use crate::claims::Claim;
use crate::explanation::cause::Cause;
use crate::explanation::record::{RecordedOperation, RecordedRun};
use crate::explanation::step::Step;
use crate::explanation::words::{self, listed, sentence_about, with_clients};
use crate::explanation::writes::responder;

/// A written value that is missing or duplicated in an incorrect response.
struct Disputed<'a> {
    run: &'a RecordedRun<'a>,
    write: &'a RecordedOperation,
    reader: &'a RecordedOperation,
    key: String,
    value: &'a Value,
}

/// Adds evidence from other operations to an explanation's cause and steps.
pub(super) fn add_history_evidence(cause: &mut Cause, failure: &Failure<'_>) {
    let mut sentences = Vec::new();
    let has_diverged = lead_with_divergence(cause, failure).is_some();
    if let Some(disputed) = Disputed::find(failure) {
        match disputed.last_right_read() {
            Some(read) => add_answer(
                cause,
                failure.run,
                read,
                &format!("it contains {} once", words::value(disputed.value)),
            ),
            None if is_undisturbed(failure) => sentences.extend(disputed.add_concurrent_write(cause)),
            None => {}
        }
        sentences.extend(disputed.last_reads().filter(|_| !has_diverged));
    } else if failure.violation.is_from(CheckKind::Transactions) && failure.missed.is_none() {
        sentences.extend(add_transactions(cause, failure));
    }
    if is_undisturbed(failure) {
        failure.run.claim(failure.at_us(), Claim::FaultCount(0));
        sentences.push("no fault had begun".into());
    }
    cause.witnesses = sentences;
}

fn is_undisturbed(failure: &Failure<'_>) -> bool {
    failure.run.faults(0, failure.at_us()).next().is_none()
}

/// Begins the description with the one server whose final read of the violation's key differs from all others.
fn lead_with_divergence(cause: &mut Cause, failure: &Failure<'_>) -> Option<()> {
    let run = failure.run;
    let key = run.outcome.lines[failure.reader?.invocation].key.as_ref()?;
    let (_, quiet_us) = run.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Quiet)?;
    let reads = run.operations.iter().filter(|one| one.invoked_us >= *quiet_us).filter_map(|read| {
        let (_, result) = run.reads(read).into_iter().rfind(|(own, _)| own == key)?;
        let (node, at_us) = responder(run, read)?;
        Some((node, (result, Step::answer((node, at_us), read, None))))
    });
    let mut last: BTreeMap<_, _> = reads.collect();
    let count = |result: &Value| last.values().filter(|(other, _)| *other == result).count();
    let usual = last.values().find(|(result, _)| last.len() > 2 && count(result) == last.len() - 1)?.0;
    let node = *last.iter().find(|(_, (result, _))| *result != usual)?.0;
    last.values().for_each(|(_, step)| run.claim(step.at_us, step.claim.clone()));
    let (own, usual) = (words::value(last.remove(node)?.0), words::value(usual));
    let others = listed(&last.into_keys().collect::<Vec<_>>());
    let rest = sentence_about(&run.outcome.nodes, &cause.text);
    let text = format!(
        "{node} differs from {others} in the final reads of {key}: it returns {own}, and they return {usual}. {rest}"
    );
    (cause.party, cause.text) = (node.into(), text.trim_end().into());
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

fn add_answer(cause: &mut Cause, run: &RecordedRun<'_>, operation: &RecordedOperation, result: &str) {
    if let Some(responder) = responder(run, operation) {
        Step::answer(responder, operation, Some(result)).insert_into(&mut cause.steps);
    }
}

impl<'a> Disputed<'a> {
    fn find(failure: &Failure<'a>) -> Option<Self> {
        let (run, reader) = (failure.run, failure.reader?);
        let of_write = |write: &&'a RecordedOperation| {
            let write = *write;
            run.writes(write).into_iter().map(move |(key, value)| Self { run, write, reader, key, value })
        };
        failure.writes.iter().flat_map(of_write).find(|one| match one.copies_in(reader) {
            Some(0) => failure.missed.is_some(),
            count => count > Some(1) && failure.is_duplicate(),
        })
    }

    /// Returns the last value that an operation read from the key.
    fn result_of(&self, operation: &RecordedOperation) -> Option<&'a Value> {
        Some(self.run.reads(operation).into_iter().rfind(|(key, _)| *key == self.key)?.1)
    }

    fn copies_in(&self, operation: &RecordedOperation) -> Option<usize> {
        copies(self.result_of(operation)?, self.value)
    }

    /// Returns the last read before the incorrect one that saw the value exactly once, preferring a read from the same
    /// server.
    fn last_right_read(&self) -> Option<&'a RecordedOperation> {
        let server = |one: &'a RecordedOperation| one.answer.as_ref().map(|answer| &answer.server);
        let earlier = self.run.operations.iter().filter(|one| {
            (Some(self.write.invoked_us)..=Some(self.reader.invoked_us)).contains(&one.ended_us)
                && !std::ptr::eq(*one, self.write)
        });
        earlier
            .filter(|one| self.copies_in(one) == Some(1))
            .max_by_key(|one| server(one) == server(self.reader))
    }

    /// Describes the last read from each server. Returns `None` if the incorrect read is the only one, or if the key
    /// was overwritten or deleted.
    fn last_reads(&self) -> Option<String> {
        if self
            .run
            .outcome
            .lines
            .iter()
            .any(|line| line.f == "delete" && line.key.as_ref() == Some(&self.key))
        {
            return None;
        }
        // A read from before a crash does not reflect the server's current state.
        let crash = events(self.run, (0, self.reader.invoked_us)).rfind(|event| event.what.is_crash());
        let since_us = self.write.ended_us.max(crash.map(|crash| crash.time_us));
        let later = self.run.operations.iter().filter(|one| Some(one.invoked_us) >= since_us);
        let reads = later.filter(|one| self.result_of(one).is_some());
        let last: BTreeMap<_, _> = reads.filter_map(|one| Some((responder(self.run, one)?.0, one))).collect();
        if last.values().all(|read| std::ptr::eq(*read, self.reader)) {
            return None;
        }
        let mut servers = BTreeMap::<usize, Vec<&str>>::new();
        for (server, read) in last {
            servers.entry(self.copies_in(read)?.min(2)).or_default().push(server);
        }
        let value = words::value(self.value);
        let part = |(count, servers): (usize, Vec<&str>)| match (count, servers.join(", ")) {
            (0, servers) => format!("{value} is missing on {servers}"),
            (1, servers) => format!("{value} appears once on {servers}"),
            (_, servers) => format!("{value} appears more than once on {servers}"),
        };
        let parts: Vec<_> = servers.into_iter().map(part).collect();
        Some(format!("in the last reads of {}, {}", self.key, parts.join(", and ")))
    }

    /// Adds a write that was concurrent with the missing one and is visible in the incorrect response. Returns `None`
    /// if any read saw the missing write.
    fn add_concurrent_write(&self, cause: &mut Cause) -> Option<String> {
        let Self { run, write, .. } = *self;
        let result = self.result_of(self.reader)?;
        if run.operations.iter().any(|one| self.copies_in(one) > Some(0)) {
            return None;
        }
        let concurrent_write = run.operations.iter().find(|one| {
            Some(one.invoked_us) < write.ended_us
                && one.ended_us > Some(write.invoked_us)
                && run
                    .writes(one)
                    .iter()
                    .any(|(key, value)| *key == self.key && copies(result, value) == Some(1))
        })?;
        [write, concurrent_write].into_iter().for_each(|one| Step::begins(one).insert_into(&mut cause.steps));
        add_answer(cause, run, concurrent_write, "done");
        Some(format!(
            "{} and {} overlapped, and both were acknowledged, but reads show only the second",
            write.call, concurrent_write.call
        ))
    }
}

/// Adds the start of each transaction in the violation, and any writes that appeared between two reads of one
/// transaction. Returns the reasons for the dependencies between them.
fn add_transactions(cause: &mut Cause, failure: &Failure<'_>) -> Vec<String> {
    let Failure { run, violation, .. } = *failure;
    for id in crate::explanation::shown_operations(run, violation) {
        let one = &run.operations[id];
        Step::begins(one).worded(format!("client {} begins T{id}", one.client)).insert_into(&mut cause.steps);
    }
    if let [only] = failure.named[..] {
        let reads = run.reads(only);
        let has_appeared = |(key, value): &(String, &Value)| {
            let mut shown =
                reads.iter().filter(|(own, _)| own == key).map(|(_, result)| copies(result, value) > Some(0));
            shown.next() == Some(false) && shown.any(|is_shown| is_shown)
        };
        let others = run.operations.iter().filter(|other| !std::ptr::eq(*other, only));
        for other in others.filter(|other| run.writes(other).iter().any(has_appeared)).take(SHOWN_MAX) {
            add_answer(cause, run, other, "committed");
        }
    }
    let reasons =
        violation.edges.iter().filter(|_| violation.edges.len() <= crate::explanation::OPERATIONS_MAX);
    reasons.map(|edge| with_clients(&edge.reason, run.clients)).collect()
}
