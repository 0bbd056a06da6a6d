//! The rule about replicas that still differ at the end of a run.

use std::cmp::Reverse;

use squall_checker::SharedSort;
use squall_engine::facts::TraceStep;
use squall_report::{Stage, pluralize};

use super::threads::with_waiting_threads;
use crate::claims::Claim;
use crate::explanation::facts::RecordedRun;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::replicas::{DisputedValue, Stall};
use crate::explanation::facts::traffic::values;
use crate::explanation::hypothesis::{Culprit, Hypothesis};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::listed;

/// The maximum number of new log lines to show of a replica that has stopped.
const LINES_MAX: usize = 3;

/// Says which replicas agree, which write they disagree about, and how far that write came on one that lacks it.
pub(super) fn difference(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, difference) = (failure.run, failure.difference.as_ref()?);
    let mut hypothesis = Hypothesis::unexplained("", run.outcome.simulated_us);
    let mut groups: Vec<Vec<&str>> =
        difference.groups.iter().map(|group| group.servers.iter().map(String::as_str).collect()).collect();
    groups.sort_by_key(Vec::len);
    if let [odd, rest] = &groups[..]
        && let ([odd], [_, _, ..]) = (&odd[..], &rest[..])
    {
        let rest = listed(rest);
        hypothesis.party = (*odd).into();
        hypothesis.sentences.push(say!("{odd} differs from {rest}, which agree"));
    }
    let Some(disputed @ DisputedValue { value, write, holders, others, .. }) = &difference.value else {
        let odd = hypothesis.party.clone();
        return Some(with_stall(hypothesis, run, &odd));
    };
    let (call, having, lacking) = (&write.call, listed(holders), listed(others));
    hypothesis.sentences.push(if disputed.is_in_files {
        let sentence =
            say!("at the end, the files of {having} show the value of {call}, and those of {lacking} do not");
        others.iter().fold(sentence, |sentence, node| {
            sentence
                .claiming(u64::MAX, Claim::Holds { node: (*node).into(), value: *value, files: Vec::new() })
        })
    } else {
        say!("the value of {call} is in the answer of {having}, but not in that of {lacking}")
    });
    if write.success.is_none() {
        hypothesis.sentences.push(say!("no client was told that this write had succeeded"));
    }
    if let [odd] = holders[..]
        && odd == hypothesis.party
    {
        hypothesis.sentences.extend(progress(run, disputed, odd).filter(|one| !one.evidence.is_empty()));
        return Some(hypothesis);
    }
    hypothesis.sentences.extend(progress(run, disputed, others.first()?));
    Some(with_stall(hypothesis, run, others.first()?))
}

/// Says if a replica has stopped taking writes, which is a hang and another bug than wrong data. Adds its new log lines from
/// around that time, and where its threads and those of its leader wait.
pub(super) fn with_stall(mut hypothesis: Hypothesis, run: &RecordedRun<'_>, node: &str) -> Hypothesis {
    let Some(stall) = Stall::of(run, node).filter(|_| run.traffic.is_server(node)) else { return hypothesis };
    let place = if stall.is_in_files { "its files show" } else { "the messages that it received show" };
    let (writes, since_ms) = (pluralize(stall.missed as u64, "later write"), stall.since_us / 1_000);
    hypothesis.sentences.push(say!(
        "{node} has apparently stopped: {place} no written value after {since_ms} ms, while {writes} reached other servers"
    ));
    hypothesis.culprit = Some(Culprit::Message("a replica has stopped".into()));

    let calm_us = run.faults(0, u64::MAX).map(|fault| fault.start_us).min().unwrap_or(stall.since_us);
    let mut lines = run.new_lines((calm_us, u64::MAX), calm_us, None);
    lines.retain(|line| line.server == node);
    lines.sort_shared_by_key(|line| Reverse(line.first.event.time_us));
    hypothesis.details.extend(lines.iter().take(LINES_MAX).map(|line| Step::new_line(run, line)));

    let elected = run.elections(0, u64::MAX).next_back().map(|last| last.node.as_str());
    let mut messages = run.traffic.between_servers(0, u64::MAX);
    let replication = messages.rfind(|one| one.what == TraceStep::Send && !values(one).is_empty());
    let leader = elected.or(replication.map(|message| message.node.as_str()));
    with_waiting_threads(hypothesis, run, &Vec::from_iter(leader.into_iter().chain([node])))
}

/// Says whether a replica that lacks a value has received it, and has written it to a file or removed its last copy.
fn progress(run: &RecordedRun<'_>, disputed: &DisputedValue<'_>, node: &str) -> Option<Statement> {
    let DisputedValue { value, write, path, .. } = disputed;
    let receipt = |has| Claim::HasReceived { node: node.into(), value: *value, has };
    let received = path.first(node, Stage::Received, u64::MAX).map(|fact| {
        let at_ms = fact.at_us / 1_000;
        say!("received it at {at_ms} ms")
            .claiming(fact.at_us, receipt(true))
            .citing([Step::fact(run, path, fact, write)])
    });
    let written = path.first(node, Stage::Written, u64::MAX).and_then(|fact| {
        let (file, at_ms) = (fact.file()?, fact.at_us / 1_000);
        Some(say!("wrote it to {file} at {at_ms} ms").citing([Step::fact(run, path, fact, write)]))
    });
    let last =
        path.on(node, u64::MAX).rfind(|fact| fact.is_removal() && path.files(node, u64::MAX).is_empty());
    let removed = last.and_then(|fact| {
        let (file, at_ms) = (fact.file()?, fact.at_us / 1_000);
        let verb = if fact.stage == Stage::Lost { "lost" } else { "removed" };
        Some(say!("{verb} it from {file} at {at_ms} ms").citing([Step::fact(run, path, fact, write)]))
    });
    if let Some(clauses) = Statement::all([received, removed.or(written)]) {
        return Some(say!("{node} {}", clauses));
    }
    // The absence means something only if the value is visible in other messages.
    let is_visible = path.facts.iter().any(|fact| fact.message().is_some());
    is_visible.then(|| {
        say!("no message that {node} received from another server shows it")
            .claiming(u64::MAX, receipt(false))
    })
}
