//! The rule for a violated invariant of a protocol: who misled the server, what it has forgotten, and what led up to it.

use squall_checker::CheckKind;
use squall_engine::facts::{Content, TraceEvent, TraceKind, TraceStep};
use squall_model::breach::breach_name;

use super::protocols::{answer_without_write, course_of_write, repeated_execution};
use super::{circumstances, course, forgetting, repetitions};
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::protocol::{group, is_event, is_same_replica, slots};
use crate::explanation::facts::{RecordedOperation, RecordedRun, is_execution};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

/// The label of a violated invariant that involves none of the operations of the observed violation.
const EARLIER_BREACH: &str = "an invariant was violated earlier";

/// Detects a server that violated a protocol invariant before the last response involved in the violation.
pub(super) fn broken_invariant(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, (position, breach)) = (failure.run, failure.run.breach()?);
    let last = failure.named.iter().filter_map(|operation| Some(operation.answer.as_ref()?.position)).max();
    let has_own_rules = run.has_programs && (failure.write.is_some() || failure.assertion.is_some());
    if has_own_rules || last.is_some_and(|last| last < position) {
        return None;
    }
    let blamed = [foreign_data, sent_twice, misled].into_iter().find_map(|rule| rule(run, position, breach));
    let (party, blame) = blamed.map_or((breach.node.as_str(), None), |(party, blame)| (party, Some(blame)));
    let kind = Kind::Invariant(breach_name(breach.kind.name()).unwrap_or(breach.kind.name()).into());
    let (involved, words, at_ms) =
        (operations_of_breach(run, breach), in_words(run, breach), breach.time / 1_000);
    let is_named =
        |one: &&RecordedOperation| failure.named.iter().any(|named| named.invocation == one.invocation);
    let has_same_key = |one: &&RecordedOperation| {
        failure.named.iter().any(|named| !run.keys(named).is_disjoint(&run.keys(one)))
    };
    let is_about_violation = failure.violation.is_from(CheckKind::Monitor) || involved.iter().any(is_named);
    let sentence = if is_about_violation {
        say!("{words}")
    } else if failure.named.is_empty() || involved.iter().any(has_same_key) {
        say!("{EARLIER_BREACH}, at {at_ms} ms: {words}")
    } else {
        say!("{EARLIER_BREACH}, at {at_ms} ms, with no known link to these operations: {words}")
    };
    let mut hypothesis =
        Hypothesis::new(kind, (party, breach.time), sentence.citing([Step::traced(run, breach)]));
    hypothesis.sentences.extend(blame);
    if run.is_built_in {
        let event = run.offending_event(breach);
        let sentence = forgetting::of_breach(run, event, breach)
            .or_else(|| circumstances::of_breach(run, event, breach));
        hypothesis.sentences.extend(sentence.or_else(|| circumstance(run, event, breach)));
        hypothesis.details = course_of_breach(run, event, breach, party);
    }
    // What the servers did with the violation's own operations comes first.
    if !is_about_violation {
        let missed = || {
            let missed = failure.is_traced_throughout().then(|| answer_without_write(failure))??;
            Some(missed.sentences.into_iter().take(1).collect())
        };
        let own = repeated_execution(failure).map(|own| own.sentences).or_else(missed);
        hypothesis.sentences.splice(..0, own.unwrap_or_default());
    }
    Some(hypothesis.with_details(course_of_write(failure, party, breach.time)))
}

/// Describes the violation of an invariant. A monitor keeps only each client's latest request, and so cannot know that an
/// older one is a repetition.
fn in_words(run: &RecordedRun<'_>, breach: &TraceEvent) -> String {
    let event = run.offending_event(breach);
    if breach_name(breach.kind.name()) == Some("executed-twice")
        && event.kind == TraceKind::Executed
        && repetitions::first_execution(run, event).is_some()
    {
        return run
            .naming(&format!("{} executed a request a second time", event.node), event.requests.first());
    }
    run.breach_in_words(breach)
}

/// Returns the operations that the violation of an invariant names or, if it names none, those in its slot or its step.
fn operations_of_breach<'r>(run: &'r RecordedRun<'_>, breach: &TraceEvent) -> Vec<&'r RecordedOperation> {
    let (event, mut requests) = (run.offending_event(breach), breach.requests.clone());
    if requests.is_empty() {
        let is_in_slot = |entry: &&TraceEvent| {
            is_event(entry, &[TraceKind::ProposalSent])
                && group(entry) == group(event)
                && slots(entry).any(|slot| slots(event).any(|own| own == slot))
        };
        let proposals = run.before(breach).iter().filter(is_in_slot);
        requests.extend(proposals.filter_map(|proposal| run.log_entry(proposal)?.request));
        let forward = run.prompt_of(event).filter(|prompt| prompt.kind == TraceKind::Forward);
        let executions = run.rest_of_step(event).filter(|entry| is_execution(entry));
        requests.extend(forward.into_iter().chain(executions).flat_map(|entry| &entry.requests));
    }
    requests.into_iter().filter_map(|request| run.owner(request)).collect()
}

/// Returns the steps that led to a violation, and what each of two servers with different states made of the log entry.
fn course_of_breach<'a>(
    run: &RecordedRun<'a>,
    event: &'a TraceEvent,
    breach: &TraceEvent,
    party: &str,
) -> Vec<Step> {
    let other = match breach_name(breach.kind.name()).unwrap_or_default() {
        "replicas-differ" | "backup-differs" => run.contradicted_state(breach),
        // How an entry was chosen says nothing about the order in which a replica applies it.
        "log-out-of-order" => {
            return [course::of_event(run, event, &[&event.node]), since_previous(run, event)].concat();
        }
        "configuration-skipped"
        | "shards-moved-needlessly"
        | "primary-without-data"
        | "view-changed-too-early"
        | "views-out-of-order" => {
            return [course::of_event(run, event, &[]), since_previous(run, event)].concat();
        }
        _ => None,
    };
    let Some(other) = other else { return course::of_event(run, event, &[]) };
    let configurations = [other, event].into_iter().filter_map(|applied| {
        run.rest_of_step(applied)
            .find(|entry| is_event(entry, &[TraceKind::ConfigurationMade]) && is_same_replica(entry, applied))
    });
    let steps = configurations.chain([other]).map(|entry| Step::traced(run, entry));
    steps.chain(course::of_event(run, event, &[&other.node, party])).collect()
}

/// Returns a replica's previous event of the same kind, and its last restart since then.
fn since_previous(run: &RecordedRun<'_>, event: &TraceEvent) -> Vec<Step> {
    let mut earlier = run.before(event).iter().filter(|entry| is_same_replica(entry, event));
    let Some(previous) = earlier
        .rfind(|entry| is_event(entry, std::slice::from_ref(&event.kind)) && event.kind != TraceKind::Booted)
    else {
        return Vec::new();
    };
    let restart = run.boot(&event.node, previous.time + 1, event.time).map(|boot| Step::event(run, boot));
    [Step::traced(run, previous)].into_iter().chain(restart).collect()
}

/// Says what a replica had done before, or was doing, that makes its event a mistake.
fn circumstance<'a>(run: &RecordedRun<'a>, event: &'a TraceEvent, breach: &TraceEvent) -> Option<Statement> {
    let mut own = run.before(event).iter().rev().filter(|entry| is_same_replica(entry, event));
    let (sentence, cited) = match breach_name(breach.kind.name())? {
        "accepted-below-promise" => {
            (Statement::default(), own.find(|entry| is_event(entry, &[TraceKind::PromiseSent]))?)
        }
        "log-out-of-order" if event.kind == TraceKind::Committed => {
            let installation =
                run.rest_of_step(event).find(|entry| is_event(entry, &[TraceKind::SnapshotInstalled]))?;
            (say!("it did so while it installed a snapshot"), installation)
        }
        _ => return None,
    };
    Some(sentence.citing([Step::traced(run, cited)]))
}

/// Detects a server whose state diverged because of data that it received from another server.
fn foreign_data<'a>(
    run: &RecordedRun<'a>,
    position: usize,
    breach: &TraceEvent,
) -> Option<(&'a str, Statement)> {
    let (earlier, node) = (&run.outcome.trace[..position], &breach.node);
    let is_takeover = |entry: &TraceEvent| {
        entry.node == *node && entry.is_one_of(&[TraceKind::SnapshotInstalled, TraceKind::StateInstalled])
    };
    let message = run.received_before(node, earlier.iter().rposition(is_takeover)?)?;
    let sender = message.peer.as_ref()?;
    // The last event must have left the server in another state than an earlier one at the same log position.
    let (last, earlier) = earlier.split_last().filter(|(last, _)| last.node == *node)?;
    let (place, digest) = last.state.as_ref()?;
    let mut states = earlier.iter().filter_map(|entry| entry.state.as_ref());
    let has_diverged = states.any(|(other_place, other)| other_place == place && other != digest);
    (has_diverged && run.outcome.nodes.contains(sender)).then(|| {
        let flaw = circumstances::flaw_of_state(run, message);
        (sender.as_str(), say!("{node} had received that state from {sender}{}", flaw))
    })
}

/// Detects an invariant violation caused by a received message, and blames the sender for the wrong data, decision or
/// acknowledgement.
fn misled<'a>(run: &RecordedRun<'a>, position: usize, breach: &TraceEvent) -> Option<(&'a str, Statement)> {
    let (earlier, node) = (&run.outcome.trace[..position], &breach.node);
    let last = |what: TraceStep, kind: TraceKind, end: usize| {
        earlier[..end].iter().rposition(|entry| {
            entry.node == *node
                && entry.what == what
                && entry.kind == kind
                && entry.requests == breach.requests
        })
    };
    let (at, content) = match breach_name(breach.kind.name())? {
        "shard-changed-in-transfer" => {
            (last(TraceStep::Receive, TraceKind::ShardTransfer, position)?, "the shard")
        }
        // Once a commit is acknowledged, the coordinator is allowed to forget it.
        "decision-not-followed"
            if last(TraceStep::Send, TraceKind::TransactionFinished, position).is_none() =>
        {
            let at = last(TraceStep::Receive, TraceKind::TransactionDecision, position)?;
            (
                (earlier[at].content == Some(Content::Decision { commits: false })).then_some(at)?,
                "the decision to abort",
            )
        }
        "view-changed-too-early" => {
            // The last announcement is the one that violates the invariant.
            let announced = last(
                TraceStep::Event,
                TraceKind::ViewChosen,
                last(TraceStep::Event, TraceKind::ViewChosen, position)?,
            )?;
            let acknowledged =
                last(TraceStep::Event, TraceKind::ViewAcked, position).filter(|at| *at > announced)?;
            (
                last(TraceStep::Receive, TraceKind::Ping, acknowledged)?,
                "an acknowledgement of that view before it served in it",
            )
        }
        _ => return None,
    };
    let sender = earlier[at].peer.as_ref().filter(|sender| *sender != node)?;
    let arrival = Step::by_kind(run, &earlier[at], None);
    let flaw = circumstances::flaw_of_state(run, &earlier[at]);
    Some((sender, say!("{sender} had sent {node} {content}{}", flaw).citing([arrival])))
}

/// Detects a request that was executed twice because another server resent it.
fn sent_twice<'a>(
    run: &RecordedRun<'a>,
    position: usize,
    breach: &TraceEvent,
) -> Option<(&'a str, Statement)> {
    let (node, message) = (&breach.node, run.received_before(&breach.node, position)?);
    let sender = message.peer.as_ref().filter(|peer| run.outcome.nodes.contains(peer))?;
    let request = *breach.requests.first()?;
    let is_repeated = run.executions(request).iter().filter(|one| one.node == *node).count() > 1;
    if message.time != breach.time || !message.requests.contains(&request) || !is_repeated {
        return None;
    }
    let call = run.owner(request).map_or("a request", |operation| &operation.call);
    Some((sender, say!("{sender} had sent {call} to {node} again")))
}
