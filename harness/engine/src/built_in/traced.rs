//! Converts the built-in cluster's messages and events to protocol-independent trace entries, tagged with the client
//! requests that they belong to.

use crate::facts::{Content, TraceEvent};
use squall_cluster::event::{Event, ShardEvent, ViewEvent};
use squall_cluster::ids::TransactionId;
use squall_cluster::message::{
    Command, ControllerMessage, Entry, GroupCommand, GroupMessage, Message, PaxosMessage, PeerMessage,
    PrimaryBackupMessage,
};
use squall_cluster::session::Request;

/// Returns the client requests that a message carries.
pub(super) fn requests_of(message: &Message) -> Vec<TransactionId> {
    match message {
        Message::Request(request)
        | Message::PrimaryBackup(PrimaryBackupMessage::Forward { request, .. })
        | Message::Group { message: GroupMessage::Request(request), .. }
        | Message::Controller(ControllerMessage::Request(request)) => vec![request.id()],
        Message::Response { client, seq, .. } => vec![TransactionId { client: *client, seq: *seq }],
        Message::Paxos(message) | Message::Controller(ControllerMessage::Paxos(message)) => {
            entries(message).map(Request::id).collect()
        }
        Message::Group { message: GroupMessage::Paxos(message), .. } => {
            entries(message).filter_map(request_of_command).collect()
        }
        Message::Group { message: GroupMessage::Peer { message, .. }, .. } => {
            request_of_peer_message(message).into_iter().collect()
        }
        Message::PrimaryBackup(_)
        | Message::Group { .. }
        | Message::Controller(_)
        | Message::Configuration(_) => Vec::new(),
    }
}

/// Returns the commands that a message between replicas carries.
fn entries<C: Command>(message: &PaxosMessage<C>) -> impl Iterator<Item = &C> {
    let (plain, chosen, accepted): (&[Entry<C>], &[_], &[_]) = match message {
        PaxosMessage::Accept { entries, .. } | PaxosMessage::Learn { entries, .. } => (entries, &[], &[]),
        PaxosMessage::Promise { page, .. } => (&[], &page.chosen, &page.accepted),
        _ => (&[], &[], &[]),
    };
    let accepted = accepted.iter().map(|(_, _, entry)| entry);
    let all = plain.iter().chain(chosen.iter().map(|(_, entry)| entry)).chain(accepted);
    all.filter_map(|entry| match entry {
        Entry::Noop => None,
        Entry::Command(command) => Some(command),
    })
}

fn request_of_command(command: &GroupCommand) -> Option<TransactionId> {
    match command {
        GroupCommand::Client(request) => Some(request.id()),
        GroupCommand::Prepare(transaction) => Some(transaction.id()),
        GroupCommand::Decide { id, .. }
        | GroupCommand::Finish { id, .. }
        | GroupCommand::Forget { id, .. }
        | GroupCommand::Inquire { id, .. } => Some(*id),
        GroupCommand::Configure(_) | GroupCommand::Install { .. } | GroupCommand::Gone { .. } => None,
    }
}

fn request_of_peer_message(message: &PeerMessage) -> Option<TransactionId> {
    match message {
        PeerMessage::Prepare(transaction) => Some(transaction.id()),
        PeerMessage::Vote { id, .. }
        | PeerMessage::Decision { id, .. }
        | PeerMessage::Finished { id, .. } => Some(*id),
        PeerMessage::Transfer { .. } | PeerMessage::TransferAck { .. } => None,
    }
}

/// Describes an event for the trace.
pub(super) fn traced_event(event: &Event) -> TraceEvent {
    let inner = if let Event::InGroup { event, .. } = event { event } else { event };
    let state = state_after(inner).map(|(place, state)| match event {
        Event::InGroup { group, .. } => (format!("{place} of {group}"), state),
        _ => (place, state),
    });
    TraceEvent {
        requests: request_of_event(inner).into_iter().collect(),
        words: event.to_string(),
        version: version_after(inner),
        state,
        shows: shown_by(event),
        detail: format!("{event:?}"),
        content: content_of_event(inner),
        ..TraceEvent::default()
    }
}

/// Returns the name and new value of the state variable that an event changes. For the groups of a sharded cluster,
/// only role changes are reported.
fn shown_by(event: &Event) -> Option<(String, String)> {
    let (name, value) = match event {
        Event::Candidate { ballot } => ("role", format!("candidate in {ballot}")),
        Event::Leader { ballot, .. } => ("role", format!("leader in {ballot}")),
        Event::StepDown { .. } => ("role", "follower".into()),
        Event::PromiseSent { ballot } => ("promised", ballot.to_string()),
        Event::AcceptedSent { slots, .. } => ("accepted", format!("slot {}", slots.last()?.0)),
        Event::Committed { slot } => ("chosen", format!("slot {}", slot.0)),
        Event::Applied { slot, .. }
        | Event::SnapshotInstalled { last: slot, .. }
        | Event::SnapshotRestored { last: slot, .. } => ("applied", format!("slot {}", slot.0)),
        Event::View(ViewEvent::Chosen { view }) => ("announced", view.to_string()),
        Event::View(ViewEvent::Entered { num, role }) => ("role", format!("{role} in view {num}")),
        Event::View(ViewEvent::Performed { opnum, .. } | ViewEvent::Installed { opnum, .. }) => {
            ("applied", format!("operation {opnum}"))
        }
        Event::InGroup { group, event } => {
            let role = shown_by(event).filter(|(name, _)| name == "role");
            return role.map(|(name, value)| (format!("{name} in {group}"), value));
        }
        _ => return None,
    };
    Some((name.into(), value))
}

fn request_of_event(event: &Event) -> Option<TransactionId> {
    match event {
        Event::Executed { client, seq, .. }
        | Event::ReplySent { client, seq, .. }
        | Event::Shard(ShardEvent::Executed { client, seq, .. }) => {
            Some(TransactionId { client: *client, seq: *seq })
        }
        Event::Shard(
            ShardEvent::Begun { id, .. }
            | ShardEvent::Prepared { id, .. }
            | ShardEvent::Decided { id, .. }
            | ShardEvent::Finished { id, .. }
            | ShardEvent::Forgotten { id, .. },
        ) => Some(*id),
        _ => None,
    }
}

/// Returns the server's data version (its mutation count) after an event that changed the data. Sharded servers have no
/// such version, because each shard counts separately.
fn version_after(event: &Event) -> Option<u64> {
    match event {
        Event::Executed { version, .. }
        | Event::SnapshotInstalled { version, .. }
        | Event::SnapshotRestored { version, .. }
        | Event::View(ViewEvent::Installed { version, .. }) => Some(*version),
        _ => None,
    }
}

/// Returns the server's log position after an event, and its state digest at that position.
fn state_after(event: &Event) -> Option<(String, u64)> {
    match event {
        Event::Applied { slot, state, .. }
        | Event::SnapshotInstalled { last: slot, state, .. }
        | Event::SnapshotRestored { last: slot, state, .. } => Some((format!("slot {}", slot.0), *state)),
        Event::View(
            ViewEvent::Performed { opnum, state, .. }
            | ViewEvent::Installed { opnum, state, .. }
            | ViewEvent::Acknowledged { opnum, state, .. },
        ) => Some((format!("operation {opnum}"), *state)),
        _ => None,
    }
}

/// Extracts the message fields that failure explanations need.
pub(super) fn content_of_message(message: &Message) -> Option<Content> {
    let Message::Group {
        message: GroupMessage::Peer { message: PeerMessage::Decision { commit, .. }, .. },
        ..
    } = message
    else {
        return None;
    };
    Some(Content::Decision { commits: commit.is_some() })
}

fn content_of_event(event: &Event) -> Option<Content> {
    match event {
        Event::View(ViewEvent::Chosen { view }) => {
            Some(Content::View { members: view.members().map(|member| member.server.to_string()).collect() })
        }
        Event::Shard(ShardEvent::Finished { commit, .. }) => {
            Some(Content::Decision { commits: commit.is_some() })
        }
        Event::Shard(
            ShardEvent::Executed { shard, .. }
            | ShardEvent::Frozen { shard, .. }
            | ShardEvent::Installed { shard, .. },
        ) => Some(Content::Shard { number: shard.0 }),
        _ => None,
    }
}
