//! The rule about replicas that still differ at the end of a run.

use crate::claims::Claim;
use crate::explanation::facts::RecordedRun;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::path::Stage;
use crate::explanation::facts::replicas::DisputedValue;
use crate::explanation::hypothesis::Hypothesis;
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::listed;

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
        return Some(hypothesis);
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
    hypothesis.sentences.extend(progress(run, disputed, others.first()?));
    Some(hypothesis)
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
