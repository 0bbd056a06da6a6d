//! Rules about a write that the cluster lost: was it safe to acknowledge, did the servers keep it, and did the next
//! leader have it?

use squall_engine::facts::TraceEvent;
use squall_report::Stage;

use super::clauses;
use crate::explanation::facts::disputed::{Anomaly, Fate};
use crate::explanation::facts::traffic::REACTION_US_MAX;
use crate::explanation::facts::write_trace::WriteTrace;
use crate::explanation::hypothesis::{Hypothesis, Kind, Suspects};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::{after, listed};
use crate::observed::roles::RoleChange;

/// Detects an acknowledgement by a leader that had been replaced by one without the write.
pub(super) fn old_leader(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (run, outcome, node) = (write.run, &write.outcome, write.outcome.node);
    let elections @ [election, next] = write.replacement(outcome, outcome.earliest_us)?;
    if write.has_copy(&next.node, next.at_us) {
        return None;
    }
    let step_down =
        run.step_down(election).filter(|change| change.at_us <= outcome.earliest_us).map(|change| {
            say!(", and {} it had stepped down", outcome.after(change.at_us))
                .citing([Step::role(run, change)])
        });
    if step_down.is_none()
        && let Some((leader, message)) = message_of_later_leader(write, election)
    {
        let sentence = say!(
            "{node} {}, {} it had heard from {}, a later leader{}",
            clauses::acknowledged(write),
            outcome.after(message.time),
            leader.node.clone(),
            clauses::unreplicated(write).map(|clause| say!(", and {}", clause)),
        );
        let steps = [Step::role(run, leader), Step::message(run, message, None)];
        let hypothesis =
            Hypothesis::new(Kind::LostWrite, (node, outcome.response.time), sentence.citing(steps));
        return Some(hypothesis.inconclusive());
    }
    let followers = clauses::followers_of_old_leader(write);
    let suspects = if followers.is_none() { Suspects::None } else { Suspects::LostData };
    let sentence = say!(
        "{node} {}{}, {}{}{}",
        clauses::acknowledged(write),
        clauses::while_partitioned(write, outcome),
        clauses::superseded(write, outcome, elections),
        step_down,
        clauses::unreplicated(write).map(|clause| say!(", {}", clause)).or(followers),
    );
    Some(
        Hypothesis::new(Kind::AcknowledgedByOldLeader, (node, outcome.response.time), sentence)
            .suspecting(suspects),
    )
}

/// Returns the last message that the acknowledging server had got from a successor, with that one's election. The server
/// may have been its follower by then.
fn message_of_later_leader<'a>(
    write: &WriteTrace<'a>,
    election: &RoleChange,
) -> Option<(&'a RoleChange, &'a TraceEvent)> {
    let (run, node, to_us) = (write.run, write.outcome.node, write.outcome.earliest_us);
    let successors: Vec<_> = run
        .elections(0, to_us)
        .filter(|one| run.successors(election, to_us).any(|own| own == *one))
        .collect();
    run.traffic.arrivals(node, election.at_us, to_us).rev().find_map(|message| {
        let sent_us = run.traffic.first_sending(message)?.time;
        let leader =
            successors.iter().rfind(|one| message.peer.as_ref() == Some(&one.node) && one.at_us < sent_us)?;
        Some((*leader, message))
    })
}

/// Detects an acknowledgement before a majority of the replicas could have confirmed the write.
pub(super) fn early_acknowledgement(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (node, at_us, confirmed) = (write.outcome.node, write.outcome.response.time, write.confirmers());
    // The write was then safe when its client learned of it, whichever message carried the leader's response.
    let told_us = write.outcome.proxy.map_or(at_us, |proxy| proxy.time);
    let synced = write.replicas.iter().filter(|one| write.path.first(one, Stage::Fsynced, told_us).is_some());
    // Nor has an early acknowledgement done harm if a majority still has the write, and one replica stays without it.
    let keepers = write.replicas.iter().filter(|one| write.has_copy(one, write.read.response.time));
    let is_kept =
        write.disputed.anomaly == Anomaly::Missing(Fate::Diverged) && write.is_majority(keepers.count());
    if write.replicas.len() > 1 && (is_kept || write.is_majority(synced.count())) {
        return None;
    }
    let moment = if let Some(clause) = clauses::unreplicated(write) {
        clause
    } else if is_stored_alone(write) {
        say!("before any other server had written it to a file")
    } else if !write.shows_messages() || write.is_majority(confirmed.len() + 1) || !is_origin(write) {
        return None;
    } else if confirmed.is_empty() {
        say!("before it had heard back from any server that received it")
    } else {
        let (list, count) = (listed(&confirmed), write.replicas.len());
        let replies = confirmed.iter().filter_map(|other| write.confirmation(other));
        say!("when it had heard back only from {list}, of {count} replicas")
            .citing(replies.map(|reply| Step::message(write.run, reply, None)))
    };
    let arrival = write.path.first_copy(node, at_us);
    let wait = write.outcome.after(arrival.map_or(write.outcome.request.time, |fact| fact.at_us));
    let sentence = say!(
        "{node} {} {}, {wait} the write arrived{}",
        clauses::acknowledged(write),
        moment,
        clauses::while_partitioned(write, &write.outcome),
    );
    let sentence = sentence.citing(arrival.map(|fact| Step::of_write(write, fact)));
    // If the same server lacks the write after a crash, its own storage may be the simpler explanation.
    let suspects = if write.read.node == node { Suspects::All } else { Suspects::None };
    Some(Hypothesis::new(Kind::AcknowledgedBeforeReplication, (node, at_us), sentence).suspecting(suspects))
}

/// Returns true if only the acknowledging server had stored the write, and no message prompted its response.
fn is_stored_alone(write: &WriteTrace<'_>) -> bool {
    let at_us = write.outcome.response.time;
    let has_stored = |node: &str| write.path.first(node, Stage::Written, at_us).is_some();
    write.shows_files
        && write.replicas.len() > 1
        && write.prompter().is_none_or(|peer| !write.confirmers().contains(&peer))
        && has_stored(write.outcome.node)
        && !write.other_holders(at_us).into_iter().any(has_stored)
}

/// Returns true if every other server got the write from the acknowledging one, so that confirmations would go there.
fn is_origin(write: &WriteTrace<'_>) -> bool {
    let at_us = write.outcome.response.time;
    let has_sent = |node: &str| write.path.first(node, Stage::Sent, at_us).is_some();
    let is_proxy = |node: &str| write.outcome.proxy.is_some_and(|proxy| proxy.node == node);
    has_sent(write.outcome.node)
        && write.other_holders(at_us).into_iter().all(|other| is_proxy(other) || !has_sent(other))
}

/// Returns the earlier of a removal and the election of a leader without the write. The removal is shown in any case.
pub(super) fn first_drop(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    match (removal(write), leader_without_write(write)) {
        (Some(removal), Some(mut election)) if election.at_us < removal.at_us => {
            election.sentences.extend(removal.sentences);
            Some(election.with_details(removal.details))
        }
        (removal, election) => removal.or(election),
    }
}

/// Returns true if a newer or concurrent write has replaced the key's value by `at_us`, so that the old one may go.
fn may_be_overwritten(write: &WriteTrace<'_>, at_us: u64) -> bool {
    let (lines, own) = (&write.run.outcome.lines, write.disputed.write);
    let mut others =
        write.run.operations.iter().filter(|other| other.success.is_some() && !std::ptr::eq(*other, own));
    others.any(|other| {
        lines[other.invocation].key == lines[own.invocation].key
            && ["write", "delete"].contains(&lines[other.invocation].f.as_str())
            && (Some(own.invoked_us)..=Some(at_us)).contains(&other.ended_us)
    })
}

/// Detects the first server that removed its last copy of the write from its files.
pub(super) fn removal(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (run, path, call, to_us) =
        (write.run, &write.path, &write.disputed.write.call, write.read.response.time);
    let removal =
        path.facts.iter().filter(|one| one.stage == Stage::Removed && one.at_us <= to_us).find(|one| {
            // A server that rewrites a file in place has no copy for a moment.
            let is_restored = path
                .on(one.node, to_us)
                .any(|later| later.stage == Stage::Written && later.at_us >= one.at_us);
            write.shows_files
                && path.files(one.node, one.at_us).is_empty()
                && !is_restored
                && !may_be_overwritten(write, one.at_us)
        })?;
    let (node, at_us, file) = (removal.node, removal.at_us, removal.file()?);
    let boot = run.boot(node, write.disputed.write.invoked_us, at_us);
    let boot_us = boot.map_or(0, |boot| boot.time_us);
    let occasion = match run.traffic.last_arrival(node, boot_us, at_us) {
        Some(message) => {
            let (peer, at_ms) = (message.peer.as_ref()?, message.time / 1_000);
            let clause = say!("; the last message before that came from {peer} at {at_ms} ms");
            Some(clause.citing([Step::message(run, message, None)]))
        }
        None => boot.map(|boot| {
            say!("; that was {} its restart", after(boot_us, at_us)).citing([Step::restart(write, boot)])
        }),
    };
    let sentence = say!(
        "{node} removed {call} from {file}, and no other file of {node} showed it{}{}",
        clauses::files(write, node, at_us),
        occasion,
    );
    let line = run.last_line(node, boot_us.max(at_us.saturating_sub(REACTION_US_MAX)), at_us);
    let hypothesis =
        Hypothesis::new(Kind::LostWrite, (node, at_us), sentence.citing([Step::of_write(write, removal)]));
    Some(hypothesis.with_details(line.map(|line| Step::log(run, &line))))
}

/// Detects a leader that was elected without the write, and did not get it from its voters either.
pub(super) fn leader_without_write(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (run, call, to_us) = (write.run, &write.disputed.write.call, write.read.response.time);
    let last_seen_us =
        write.disputed.last_seen.map_or(0, |read| read.invoked_us).max(write.outcome.response.time);
    let election = run.elections(last_seen_us, to_us).find(|election| {
        let end_us = run.elections(election.at_us + 1, to_us).next().map_or(to_us, |next| next.at_us);
        write.shows_messages()
            && !write.has_copy(&election.node, election.at_us)
            && !write.has_copy(&election.node, end_us)
    })?;
    let (node, at_us) = (election.node.as_str(), election.at_us);
    let mut holders = write.other_holders(at_us);
    holders.push(write.outcome.node);
    holders.retain(|other| *other != node);
    holders.sort_unstable();
    let mut stored = holders.clone();
    stored.retain(|other| !write.path.files(other, at_us).is_empty());
    let had = if holders.is_empty() {
        say!("it had answered with it earlier")
    } else if stored.is_empty() {
        clauses::had_received(write, &holders, at_us)
    } else {
        let mut clause = say!("{} had stored it", listed(&stored));
        for other in stored {
            clause.absorb(clauses::files(write, other, at_us));
        }
        clause
    };
    let last = run.traffic.last_arrival(node, at_us.saturating_sub(REACTION_US_MAX), at_us);
    let vote = last.and_then(|message| {
        let sender = message.peer.as_deref().filter(|sender| holders.contains(sender))?;
        Some(
            say!("; the last message before its election came from {sender}")
                .citing([Step::message(run, message, None)]),
        )
    });
    let crashes: Vec<_> =
        holders.iter().filter_map(|other| run.crash(other, write.outcome.request.time, at_us)).collect();
    let crashed: Vec<&str> = crashes.iter().map(|crash| run.server_of(crash)).collect();
    let crashed = (!crashed.is_empty()).then(|| {
        say!("; {} had crashed since", listed(&crashed))
            .citing(crashes.iter().map(|crash| Step::crash(run, crash)))
    });
    let lack =
        if write.path.first_copy(node, at_us).is_some() { "a stored copy of" } else { "having received" };
    let sentence = say!("{node} became leader without {lack} {call}, although {}{}{}", had, vote, crashed);
    let sentence = sentence.citing([Step::role(run, election)]);
    Some(Hypothesis::new(Kind::LostWrite, (node, at_us), sentence).suspecting(Suspects::LostData))
}

/// Describes the server that answered without the write, if nothing earlier stands out.
#[expect(clippy::unnecessary_wraps, reason = "the signature of a rule")]
pub(super) fn absence(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (node, read, call) = (write.read.node, &write.disputed.reader.call, &write.disputed.write.call);
    let restart = write.restart(node).map(|boot| {
        Statement::from(format!(" after its restart at {} ms", boot.time_us / 1_000))
            .citing([Step::restart(write, boot)])
    });
    let state = clauses::state_of_reader(write).map(|state| say!("; it {}", state));
    let sentence = say!("{node} answered {read} without {call}{}{}", restart, state);
    let kind = if write.disputed.anomaly == Anomaly::Missing(Fate::Lost) {
        Kind::LostWrite
    } else {
        Kind::MissedWrite
    };
    Some(Hypothesis::new(kind, (node, write.read.response.time), sentence).inconclusive())
}
