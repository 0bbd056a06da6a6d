//! The clauses about a write that several rules use, each with its claims and its evidence.

use squall_engine::facts::TraceStep;
use squall_engine::nemesis::{FaultSpec, PartitionFaultSpec};
use squall_report::Stage;

use super::witnesses::odd_server;
use crate::claims::Claim;
use crate::explanation::facts::disputed::traceable_values;
use crate::explanation::facts::exchange::Exchange;
use crate::explanation::facts::traffic::{is_plain_text, values};
use crate::explanation::facts::write_trace::{Visibility, WriteTrace};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::listed;
use crate::observed::roles::RoleChange;

/// Describes how a client learned that the write had taken effect: `acknowledged write k1 9000082`.
pub(super) fn acknowledged(write: &WriteTrace<'_>) -> Statement {
    let call = &write.disputed.write.call;
    if write.disputed.is_own_witness() {
        told_client(write, &format!("acknowledged {call}"))
    } else {
        say!("returned the value of {call} to a reader")
    }
}

/// Marks an action as inferred if another server passed the write's outcome on to the client.
pub(super) fn told_client(write: &WriteTrace<'_>, action: &str) -> Statement {
    let Some(proxy) = write.outcome.proxy.map(|response| &response.node) else { return say!("{action}") };
    let node = write.outcome.node;
    say!("apparently {action} through {proxy} (which answered after a message from {node})")
}

fn receipt(write: &WriteTrace<'_>, node: &str, has: bool) -> Claim {
    Claim::HasReceived { node: node.into(), value: write.disputed.value, has }
}

/// Says that servers had received the write by `at_us`.
pub(super) fn had_received(write: &WriteTrace<'_>, nodes: &[&str], at_us: u64) -> Statement {
    nodes.iter().fold(Statement::from(format!("{} had received it", listed(nodes))), |clause, node| {
        let arrival = write.path.first_copy(node, at_us).map(|fact| Step::of_write(write, fact));
        clause.claiming(at_us, receipt(write, node, true)).citing(arrival)
    })
}

/// Lists the files of a server that contain the write, and claims that no other does. The text is empty if none does.
pub(super) fn files(write: &WriteTrace<'_>, node: &str, at_us: u64) -> Statement {
    let found = write.path.files(node, at_us);
    let mut facts = write.path.on(node, at_us).filter(|fact| fact.stage == Stage::Written);
    let written =
        facts.find(|fact| fact.file() == found.first().copied()).map(|fact| Step::of_write(write, fact));
    let list = Statement::from(listed(&found)).citing(written);
    if !write.shows_files {
        return list;
    }
    let files = found.into_iter().map(Into::into).collect();
    list.claiming(at_us, Claim::Holds { node: node.into(), value: write.disputed.value, files })
}

/// Describes how far the write had come on a server by `at_us`, and how its peers differ: `had the write in wal`.
pub(super) fn progress(write: &WriteTrace<'_>, node: &str, at_us: u64) -> Option<Statement> {
    let files = files(write, node, at_us);
    if !files.text.is_empty() {
        return Some(say!("had the write in {}", files));
    }
    let Some(arrival) = write.path.first(node, Stage::Received, at_us) else {
        let clause = say!("had not received the write from another server");
        return write.shows_messages().then(|| clause.claiming(at_us, receipt(write, node, false)));
    };
    // That goes without saying for the server that acknowledged it.
    if node == write.outcome.node {
        return None;
    }
    let clause = say!("had received the write").claiming(at_us, receipt(write, node, true));
    let clause = clause.citing([Step::of_write(write, arrival)]);
    let has_stored = |node: &str| write.path.first(node, Stage::Written, at_us);
    let peer = write.other_holders(at_us).into_iter().find_map(has_stored);
    Some(match peer {
        Some(stored) if write.shows_files && has_stored(node).is_none() => {
            let peer = stored.node;
            say!("{} but, unlike {peer}, had not stored it{}", clause, files)
                .citing([Step::of_write(write, stored)])
        }
        _ => clause,
    })
}

/// Returns a clause if no other server had received the write when it was acknowledged, except as a request.
pub(super) fn unreplicated(write: &WriteTrace<'_>) -> Option<Statement> {
    let (run, Exchange { node, request, response, proxy, .. }) = (write.run, write.outcome);
    let source = if proxy.is_some() { format!(" from {node}") } else { String::new() };
    let clause = say!("before any other server had received it{source}");
    let others = run.outcome.nodes.iter().filter(|other| *other != node);
    let unseen = |clause| {
        others.clone().fold(clause, |clause: Statement, other| {
            clause.claiming(response.time, receipt(write, other, false))
        })
    };
    if write.shows_messages() {
        return write.other_holders(response.time).is_empty().then(|| unseen(clause));
    }
    let has_traffic = run.traffic.between_servers(0, u64::MAX).next().is_some();
    if !write.disputed.is_own_witness() || write.read.node == node || !has_traffic {
        return None;
    }
    // A message that was sent after the write arrived could contain it in an unknown encoding.
    if others.clone().all(|other| run.traffic.delivery((node, other), request.time, response.time).is_none())
    {
        return Some(clause);
    }
    let is_readable = run.traffic.between_servers(request.time, response.time).all(is_plain_text);
    (write.in_messages == Visibility::Unreplicated && is_readable)
        .then(|| unseen(say!("before any message to another server had shown it")))
}

/// Returns ` while it was partitioned from n1 and n2` if a partition that was active during a response dropped messages
/// of its server.
pub(super) fn while_partitioned(write: &WriteTrace<'_>, exchange: &Exchange<'_>) -> Option<Statement> {
    let (run, at_us) = (write.run, exchange.response.time);
    let (mut peers, mut clause, mut direction) = (Vec::new(), Statement::default(), "");
    for fault in run.faults(at_us + 1, at_us) {
        let is_one_way = match &fault.fault {
            // A flapping link may have been connected at that time.
            Some(FaultSpec::Partition(PartitionFaultSpec::Flapping { .. })) => continue,
            Some(FaultSpec::Partition(own)) => {
                matches!(own, PartitionFaultSpec::Mute { .. } | PartitionFaultSpec::Deaf { .. })
            }
            _ => continue,
        };
        let during = run.traffic.within(fault.start_us, fault.end_us.unwrap_or(u64::MAX)).iter();
        let dropped = during.filter(|entry| {
            matches!(entry.what, TraceStep::Send | TraceStep::Drop) && entry.faults.contains(&fault.id)
        });
        let links = dropped.filter_map(|entry| Some([entry.node.as_str(), entry.peer.as_deref()?]));
        let mut own: Vec<&str> = links.filter(|ends| ends.contains(&exchange.node)).flatten().collect();
        own.retain(|peer| *peer != exchange.node && run.traffic.is_server(peer));
        if !own.is_empty() {
            peers.extend(own);
            clause.evidence.push(Step::fault(run, fault));
            direction = if is_one_way { ", in at least one direction" } else { direction };
        }
    }
    peers.sort_unstable();
    peers.dedup();
    for peer in &peers {
        clause.claims.push((at_us, Claim::Partitioned { node: exchange.node.into(), peer: (*peer).into() }));
    }
    clause.text = format!(" while it was partitioned from {}{direction}", listed(&peers));
    (!peers.is_empty()).then_some(clause)
}

/// Says how a leader had been superseded when it answered. A server can also announce an old term after a newer one began.
pub(super) fn superseded(
    write: &WriteTrace<'_>,
    exchange: &Exchange<'_>,
    [election, successor]: [&RoleChange; 2],
) -> Statement {
    let next = &successor.node;
    let clause = match election.term.zip(successor.term) {
        Some((own, newer)) if successor.at_us < election.at_us => {
            say!("as leader in term {own}, which it announced after {next} had announced term {newer}")
        }
        _ => format!("{} {next} had replaced it as leader", exchange.after(successor.at_us)).into(),
    };
    let claim = Claim::StaleLeader { election: election.clone(), successor: successor.clone() };
    clause
        .claiming(exchange.request.time, claim)
        .citing([election, successor].map(|change| Step::role(write.run, change)))
}

/// Returns a clause about the servers that took the write from a leader after its successor had been elected.
pub(super) fn followers_of_old_leader(write: &WriteTrace<'_>) -> Option<Statement> {
    let (node, at_us) = (write.outcome.node, write.outcome.response.time);
    let [_, next] = write.replacement(&write.outcome, at_us)?;
    let (mut followers, mut evidence) = (Vec::new(), vec![Step::role(write.run, next)]);
    for other in write.other_holders(at_us) {
        let facts = [Stage::Received, Stage::Written].map(|stage| write.path.first(other, stage, at_us));
        if let [Some(arrival), Some(stored)] = facts
            && arrival.at_us > next.at_us
            && arrival.message().is_some_and(|message| message.peer.as_deref() == Some(node))
        {
            followers.push(other);
            evidence.extend([arrival, stored].map(|fact| Step::of_write(write, fact)));
        }
    }
    let (list, next) = (listed(&followers), &next.node);
    let clause = say!("; {list} received it from {node} and stored it after the election of {next}");
    (!followers.is_empty()).then(|| clause.citing(evidence))
}

/// Says so if the server answered the read without a round trip to another server.
pub(super) fn consultation(write: &WriteTrace<'_>) -> Option<Statement> {
    let (run, Exchange { node, request, response, proxy, .. }) = (write.run, write.read);
    let has_round_trip = |peer: &String| {
        let question = run.traffic.delivery((node, peer), request.time, response.time);
        question.is_some_and(|question| {
            run.traffic.delivery((peer, node), question.time, response.time).is_some()
        })
    };
    if run.outcome.nodes.len() == 1 || run.outcome.nodes.iter().any(has_round_trip) {
        return None;
    }
    let trigger = write.read.trigger(&run.traffic).filter(|message| {
        run.traffic.is_between_servers(message) && message.peer.as_ref() != proxy.map(|proxy| &proxy.node)
    });
    Some(match trigger.zip(trigger.and_then(|message| message.peer.as_ref())) {
        Some((message, peer)) => say!(
            "answered right after a message from {peer} that cannot be a reply to anything sent after the read arrived"
        )
        .citing([Step::message(run, message, None)]),
        None => say!("answered without a round trip to any other server"),
    })
}

/// Says so if the leader sent the server a message that may have held its result. An empty result is in any message.
pub(super) fn possible_relay(write: &WriteTrace<'_>) -> Option<Statement> {
    let (run, Exchange { node, request, response, proxy, .. }) = (write.run, write.read);
    // A server that only relays answers would agree with the leader in the final reads.
    if odd_server(run, write.disputed.reader) == Some(node) {
        return None;
    }
    let election =
        run.elections(0, response.time).next_back().filter(|last| last.node != node && proxy.is_none())?;
    let results = run.reads(write.disputed.reader).into_iter();
    let returned: Vec<u32> = results.flat_map(|(_, result)| traceable_values(result)).collect();
    let leader = &election.node;
    let message = run.traffic.arrivals(node, request.time, response.time).find(|message| {
        message.peer.as_ref() == Some(leader)
            && (!write.shows_messages() || returned.iter().all(|value| values(message).contains(value)))
    })?;
    let clause = say!("may only have relayed an answer of {leader}, the last elected leader");
    Some(clause.citing([Step::role(run, election), Step::message(run, message, None)]))
}

/// Says how far the write had come on the server that answered without it, and whether that asked another.
pub(super) fn state_of_reader(write: &WriteTrace<'_>) -> Option<Statement> {
    let progress = progress(write, write.read.node, write.read.response.time);
    Statement::all([progress, consultation(write).or_else(|| possible_relay(write))])
}
