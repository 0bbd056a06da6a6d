//! Reasons why the response that a hypothesis about a write names may not be the wrong one, and limits of the trace.

use squall_report::Stage;

use super::witnesses::odd_server;
use crate::explanation::facts::disputed::{Anomaly, Fate, traceable_values};
use crate::explanation::facts::write_trace::{Visibility, WriteTrace};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

pub(super) fn all(write: &WriteTrace<'_>) -> impl Iterator<Item = Statement> {
    let limits = limits(write).into_iter().map(Statement::from);
    // A server that the final reads single out is wrong in any order of the writes, whichever server answered.
    let doubts = match odd_server(write.run, write.disputed.reader) {
        Some(_) => [None, None],
        None => [possible_proxy(write), overlapping_write(write)],
    };
    doubts.into_iter().chain([two_leaders(write)]).flatten().chain(limits)
}

/// Detects a server that passed the write on, and then became leader before it responded.
fn possible_proxy(write: &WriteTrace<'_>) -> Option<Statement> {
    let (node, election) = (write.outcome.node, write.outcome.leadership(write.run)?);
    let sent = write.path.first(node, Stage::Sent, election.at_us.checked_sub(1)?)?;
    let peer = sent.message()?.peer.as_ref()?;
    // A peer that never got the write cannot have acknowledged it.
    write.path.first_copy(peer, write.outcome.response.time)?;
    let last = write.outcome.last_input(&write.run.traffic).filter(|last| last.peer.as_ref() == Some(peer));
    let sentence = say!(
        "{node} had sent the write to {peer} before it became leader, so it may only have relayed the acknowledgement{}",
        last.map(|last| {
            say!("; the last message before that came from {peer}")
                .citing([Step::message(write.run, last, None)])
        }),
    );
    // A leader that is elected again has replicated the write, rather than passed it on.
    let was_leader = write.run.elections(0, sent.at_us).next_back().is_some_and(|last| last.node == node);
    (write.disputed.is_own_witness() && !was_leader)
        .then(|| sentence.citing([Step::of_write(write, sent), Step::role(write.run, election)]))
}

/// Detects a read that returned the value of a write that was concurrent with the missing one. Either order of the
/// writes is then possible, and only an earlier read contradicts this one.
fn overlapping_write(write: &WriteTrace<'_>) -> Option<Statement> {
    let (run, disputed) = (write.run, &write.disputed);
    let [returned] = traceable_values(&run.outcome.lines[disputed.reader.success?].value)[..] else {
        return None;
    };
    let other = run.operations.iter().find(|one| {
        let line = &run.outcome.lines[one.invocation];
        line.f == "write" && traceable_values(&line.value) == [returned] && returned != disputed.value
    })?;
    // A server that keeps its answer while the others return the write is wrong in any order.
    let has_diverged = disputed.anomaly == Anomaly::Missing(Fate::Diverged);
    if has_diverged || other.success.is_some() && other.ended_us < Some(disputed.write.invoked_us) {
        return None;
    }
    let earlier = disputed.last_seen?;
    let response = run.response(earlier)?;
    let (call, node, client, at_ms) = (&other.call, &response.node, earlier.client, response.time / 1_000);
    let sentence = say!(
        "{call} may have taken effect after that write; the wrong answer would then be that of {node} to client {client} at {at_ms} ms"
    );
    Some(sentence.citing([Step::begins(other), Step::answer(run, response, earlier, None)]))
}

/// Says so if another server announced its leadership for the term in which the write was acknowledged. Paxos allows
/// that, so it is notable only if a server may have forgotten its vote.
fn two_leaders(write: &WriteTrace<'_>) -> Option<Statement> {
    let (run, own) = (write.run, write.outcome.leadership(write.run)?);
    let term = own.term?;
    let other = run
        .elections(0, write.read.response.time)
        .find(|other| other.term == own.term && other.node != own.node)?;
    let (first, second) = if own.at_us < other.at_us { (own, other) } else { (other, own) };
    let crash = run.events(first.at_us, second.at_us).find(|event| event.what.is_crash())?;
    let (one, other, crashed) = (&first.node, &second.node, run.server_of(crash));
    let sentence = say!(
        "{one} and {other} both announced that they were leader in term {term}; {crashed} crashed in between"
    );
    Some(sentence.citing([Step::role(run, first), Step::crash(run, crash), Step::role(run, second)]))
}

/// Says where the write could not be followed, if that matters for this run.
pub(in crate::explanation) fn limits(write: &WriteTrace<'_>) -> Vec<String> {
    let (run, mut limits) = (write.run, Vec::new());
    if write.in_messages == Visibility::Hidden && run.traffic.between_servers(0, u64::MAX).next().is_some() {
        limits.push("most written values do not appear in messages between servers, which may encode, compress or encrypt them".into());
    }
    let has_crash = run
        .events(write.disputed.write.invoked_us, write.read.response.time)
        .any(|event| event.what.is_crash());
    if let Some(stored) = &run.outcome.stored_values
        && has_crash
        && !write.shows_files
        && run.outcome.proof.is_none()
    {
        limits.push(match stored.incomplete_from_us {
            Some(at_us) => format!("files were searched for values only until {} ms", at_us / 1_000),
            None => "most written values do not appear in any file: they may be kept in memory, or stored compressed or encrypted".into(),
        });
    }
    limits
}
