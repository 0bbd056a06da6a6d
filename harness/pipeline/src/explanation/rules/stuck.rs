//! Rules for a cluster of state machines that stops answering, from the events that its nodes report.

use squall_engine::facts::{Content, TraceEvent, TraceKind, TraceStep};
use squall_engine::trial::RunPhase;
use squall_model::ids::Slot;

use super::course;
use super::protocols::by_client;
use crate::claims::Claim;
use crate::explanation::facts::RecordedRun;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::protocol::{ballot, group, is_event, is_same_replica, slots};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::{Step, abridged};

/// The minimum number of elections for a failure to recover to be attributed to repeated elections.
const ELECTIONS_MIN: usize = 3;
/// The maximum number of steps of one election.
const ELECTION_STEPS_MAX: usize = 8;

/// Detects repeated leader elections after all faults have ended.
pub(super) fn repeated_elections(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, healed_us) = (failure.run, failure.run.start_of(RunPhase::Liveness)?);
    let later = run.traffic.within(healed_us, u64::MAX);
    let count = |node: &str, kind: TraceKind| {
        later.iter().filter(|entry| entry.node == node && entry.kind == kind).count()
    };
    let party = run.outcome.nodes.iter().max_by_key(|node| count(node, TraceKind::Candidate))?;
    let [started, won] = [TraceKind::Candidate, TraceKind::LeaderElected].map(|kind| count(party, kind));
    if !failure.is_hang() || started < ELECTIONS_MIN {
        return None;
    }
    let sentence = say!("{party} started an election {started} times after all faults had ended, and became leader {won} times")
        .claiming(healed_us, Claim::Reports { node: party.clone(), kind: TraceKind::Candidate, count: started })
        .claiming(healed_us, Claim::Reports { node: party.clone(), kind: TraceKind::LeaderElected, count: won })
        .citing(one_election(run, later, party));
    Some(Hypothesis::new(Kind::Unnamed, (party, healed_us), sentence))
}

/// Detects a missing view change: a member of the latest view restarted, but no new view followed although the current
/// one was acknowledged.
pub(super) fn outdated_view(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, trace) = (failure.run, &failure.run.outcome.trace);
    let since = &trace[trace.iter().rposition(|entry| entry.kind == TraceKind::ViewChosen)?..];
    let (view, Some(Content::View { members })) = (&since[0], &since[0].content) else { return None };
    let restart =
        since.iter().find(|entry| entry.kind == TraceKind::ServerStarted && members.contains(&entry.node))?;
    if !failure.is_hang() || since.iter().all(|entry| entry.kind != TraceKind::ViewAcked) {
        return None;
    }
    let (service, member) = (&view.node, &restart.node);
    let sentence = say!("{service} announced no new view after {member} had restarted without its data");
    Some(Hypothesis::new(
        Kind::Unnamed,
        (service, restart.time),
        sentence.citing([view, restart].map(|entry| Step::traced(run, entry))),
    ))
}

/// Explains an operation that got no response: either the client never contacted the leader, or the leader did not
/// respond.
pub(super) fn silent_server(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, trace) = (failure.run, &failure.run.outcome.trace);
    let waiting = if failure.is_hang() { run.unanswered()? } else { return None };
    let is_asked = |entry: &&TraceEvent| {
        let is_own = entry.requests.iter().any(|request| waiting.requests.contains(request));
        entry.what == TraceStep::Send && entry.kind == TraceKind::Request && is_own
    };
    let asked = trace.iter().rfind(is_asked)?;
    let (server, call) = (asked.peer.as_ref()?, &waiting.call);
    let leads = |entry: &&TraceEvent| {
        entry.is_one_of(&[TraceKind::LeaderElected, TraceKind::ViewAcknowledged]) && entry.time <= asked.time
    };
    // A leader can stay in office over several elections or views, and has led since the first of them.
    let elections: Vec<&TraceEvent> = trace.iter().filter(leads).collect();
    let latest_leader = elections.chunk_by(|one, next| one.node == next.node).next_back();
    if let Some([election, ..]) = latest_leader
        && trace.iter().filter(is_asked).all(|entry| entry.peer.as_ref() != Some(&election.node))
    {
        let (leader, since_ms) = (&election.node, election.time / 1_000);
        let mistake = say!(
            "kept sending {call} to {server}, and never to {leader}, which had been leader since {since_ms} ms"
        );
        return Some(by_client(
            Kind::Unnamed,
            waiting,
            asked.time,
            mistake.citing([Step::traced(run, election)]),
        ));
    }
    let mut hypothesis =
        Hypothesis::new(Kind::Unnamed, (server, asked.time), say!("{server} never responded to {waiting}"));
    if let Some(election) =
        trace.iter().rfind(leads).filter(|election| run.is_built_in && election.node == *server)
    {
        hypothesis
            .sentences
            .extend(unfilled_slot(run, election).or_else(|| deaf_leader(run, election, waiting.invoked_us)));
    }
    Some(hypothesis)
}

/// Returns one whole election of a server that keeps starting them: its last but one, up to the start of the last.
fn one_election(run: &RecordedRun<'_>, later: &[TraceEvent], party: &str) -> Vec<Step> {
    let mut starts =
        later.iter().rev().filter(|entry| entry.node == party && is_event(entry, &[TraceKind::Candidate]));
    let (Some(last), Some(first)) = (starts.next(), starts.next()) else { return Vec::new() };
    let during = &run.outcome.trace[run.before(first).len()..=run.before(last).len()];
    let steps = during.iter().filter(|entry| group(entry) == group(first)).filter_map(|entry| {
        let is_reply = entry.what == TraceStep::Receive
            && entry.node == party
            && entry.is_one_of(&[TraceKind::Promise, TraceKind::Nack, TraceKind::Prepare]);
        let is_repeated_request = entry.what == TraceStep::Send
            && entry.node == party
            && entry.kind == TraceKind::Prepare
            && entry.time > first.time;
        if is_reply || is_repeated_request {
            return Some(Step::by_kind(run, entry, None));
        }
        let is_own_end = entry.node == party && is_event(entry, &[TraceKind::StepDown]);
        (is_own_end || is_event(entry, &[TraceKind::Candidate, TraceKind::LeaderElected]))
            .then(|| Step::traced(run, entry))
    });
    abridged(steps, ELECTION_STEPS_MAX, "steps of elections")
}

/// Detects a leader that has left a hole in its log, behind which chosen entries wait.
fn unfilled_slot(run: &RecordedRun<'_>, election: &TraceEvent) -> Option<Statement> {
    let own = run.outcome.trace.iter().filter(|entry| is_same_replica(entry, election));
    let applied = own.clone().rfind(|entry| {
        is_event(entry, &[TraceKind::Applied, TraceKind::SnapshotInstalled, TraceKind::SnapshotRestored])
    });
    let hole = applied.and_then(|entry| slots(entry).next()).unwrap_or_default().next();
    let in_ballot = own.filter(|entry| ballot(entry).is_some() && ballot(entry) == ballot(election));
    let beyond = in_ballot
        .clone()
        .find(|entry| is_event(entry, &[TraceKind::Chosen]) && slots(entry).any(|slot| slot > hole))?;
    if in_ballot
        .clone()
        .any(|entry| is_event(entry, &[TraceKind::ProposalSent]) && slots(entry).any(|slot| slot == hole))
    {
        return None;
    }
    let (node, slot) = (&election.node, hole.0);
    let sentence = say!(
        "as leader, {node} never proposed an entry for slot {slot}, so it cannot apply the slots after it{}",
        known_entry(run, election, hole)
    );
    let steps = course::of_slot(run, &run.outcome.trace, node, hole);
    Some(sentence.citing([election, beyond].map(|entry| Step::traced(run, entry))).citing(steps))
}

/// Returns a further sentence about what a new leader knew of a slot when it was elected.
fn known_entry(run: &RecordedRun<'_>, election: &TraceEvent, hole: Slot) -> Option<Statement> {
    let own = run.before(election).iter().rev().filter(|entry| is_same_replica(entry, election));
    let mut about_hole = own.filter(|entry| slots(entry).any(|slot| slot == hole));
    if let Some(vote) = about_hole.clone().find(|entry| is_event(entry, &[TraceKind::AcceptedSent])) {
        let (accepted_in, leading_in) = (ballot(vote)?, ballot(election)?);
        let whose = if accepted_in.node == leading_in.node { "its own earlier ballot" } else { "ballot" };
        return Some(say!(
            ". It had accepted an entry there in {whose} {accepted_in}, and did not propose it again"
        ));
    }
    let is_reported =
        about_hole.any(|entry| entry.kind == TraceKind::Promise && ballot(entry) == ballot(election));
    (!is_reported).then(|| say!(". No promise had reported an entry there, so the slot needed a no-op"))
}

/// Detects a leader that keeps its role although it hears from no other server.
fn deaf_leader(run: &RecordedRun<'_>, election: &TraceEvent, asked_us: u64) -> Option<Statement> {
    let (node, later) = (&election.node, run.traffic.within(election.time, u64::MAX));
    let last = run.traffic.arrivals(node, 0, u64::MAX).next_back().filter(|last| last.time < asked_us)?;
    let heartbeat =
        later.iter().rfind(|entry| entry.what == TraceStep::Receive && entry.kind == TraceKind::Heartbeat)?;
    if heartbeat.peer.as_ref() != Some(node) || heartbeat.time < asked_us {
        return None;
    }
    let last_ms = last.time / 1_000;
    let sentence = say!(
        "{node} received nothing from the other servers after {last_ms} ms, but stayed leader and kept sending them heartbeats"
    );
    Some(sentence.citing([Step::traced(run, election), Step::by_kind(run, heartbeat, None)]))
}
