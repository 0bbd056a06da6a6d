//! Describes the built-in cluster's messages for the trace: their fields in words, their topics, and the client requests
//! that they carry.

use crate::facts::{Content, LogEntry, Topic, TraceEvent};
use squall_cluster::configuration::Configuration;
use squall_cluster::ids::{Ballot, GroupId, Slot, TransactionId};
use squall_cluster::message::{
    Command, ControllerMessage, Entry, GroupCommand, GroupMessage, Message, PaxosMessage, PeerMessage,
    PrimaryBackupMessage,
};
use squall_cluster::session::{Outcome, Request, Shard};

/// Describes a message for the trace.
pub(super) fn traced_message(message: &Message) -> TraceEvent {
    match message {
        Message::Request(request) | Message::Controller(ControllerMessage::Request(request)) => {
            about_request(request.id())
        }
        Message::Response { client, seq, outcome } => {
            let words = match outcome {
                Outcome::NotLeader { hint: Some(leader) } => format!("the leader may be {leader}"),
                _ => String::new(),
            };
            TraceEvent { words, ..about_request(TransactionId { client: *client, seq: *seq }) }
        }
        Message::Paxos(message) => {
            let entry = of_paxos(message, request_in_words);
            let content = match message {
                PaxosMessage::InstallSnapshot { offset: 0, bytes, .. } => of_first_page(bytes),
                _ => entry.content,
            };
            TraceEvent { content, ..entry }
        }
        Message::PrimaryBackup(message) => of_primary_backup(message),
        Message::Configuration(configuration) => of_configuration(configuration),
        Message::Controller(ControllerMessage::Paxos(message)) => {
            in_group(GroupId::CONTROLLER, of_paxos(message, request_in_words))
        }
        Message::Controller(ControllerMessage::Fetch { num: Some(num), .. }) => {
            described(format!("configuration {num}"), [Topic::Configuration(*num)])
        }
        Message::Controller(ControllerMessage::Fetch { num: None, .. }) => {
            described("the latest configuration".into(), [])
        }
        Message::Group { group, message } => match message {
            GroupMessage::Request(request) => about_request(request.id()),
            GroupMessage::Paxos(message) => in_group(*group, of_paxos(message, command_in_words)),
            GroupMessage::Configuration(configuration) => in_group(*group, of_configuration(configuration)),
            GroupMessage::Peer { from, message } => of_peer(*from, *group, message),
        },
    }
}

fn described(words: String, topics: impl IntoIterator<Item = Topic>) -> TraceEvent {
    TraceEvent { words, topics: topics.into_iter().collect(), ..TraceEvent::default() }
}

fn about_request(request: TransactionId) -> TraceEvent {
    TraceEvent { requests: vec![request], ..TraceEvent::default() }
}

fn in_group(group: GroupId, mut message: TraceEvent) -> TraceEvent {
    let name = if group == GroupId::CONTROLLER { "the controller".into() } else { format!("group {group}") };
    message.words = format!("in {name}, {}", message.words);
    message.topics.push(Topic::Group(group));
    message
}

fn of_configuration(configuration: &Configuration) -> TraceEvent {
    described(format!("configuration {}", configuration.num), [Topic::Configuration(configuration.num)])
}

/// A command of the log as a noun phrase, and the client's request that it belongs to.
type CommandInWords = (String, Option<TransactionId>);

fn request_in_words(request: &Request) -> CommandInWords {
    ("a request".into(), Some(request.id()))
}

fn command_in_words(command: &GroupCommand) -> CommandInWords {
    let (words, request) = match command {
        GroupCommand::Client(request) => return request_in_words(request),
        GroupCommand::Configure(configuration) => {
            return (format!("configuration {}", configuration.num), None);
        }
        GroupCommand::Install { shard, .. } => return (format!("the installation of shard {shard}"), None),
        GroupCommand::Gone { shard, .. } => return (format!("the deletion of shard {shard}"), None),
        GroupCommand::Prepare(transaction) => ("the preparation of a transaction", transaction.id()),
        GroupCommand::Decide { id, commit: Some(_), .. } => ("the decision to commit a transaction", *id),
        GroupCommand::Decide { id, commit: None, .. } => ("the decision to abort a transaction", *id),
        GroupCommand::Finish { id, commit: Some(_), .. } => ("the commit of its part of a transaction", *id),
        GroupCommand::Finish { id, commit: None, .. } => ("the abort of its part of a transaction", *id),
        GroupCommand::Forget { id, .. } => ("the deletion of the record of a transaction", *id),
        GroupCommand::Inquire { id, .. } => ("a lookup of the decision about a transaction", *id),
    };
    (words.into(), Some(request))
}

fn of_paxos<C: Command>(message: &PaxosMessage<C>, in_words: fn(&C) -> CommandInWords) -> TraceEvent {
    let (mut words, slots, commit) = fields_of_paxos(message);
    let mut topics: Vec<Topic> = message.ballot().map(Topic::Ballot).into_iter().collect();
    if let Some(commit) = commit.filter(|commit| *commit > Slot::ZERO) {
        words += &format!(", all slots up to {} are chosen", commit.0);
        topics.push(Topic::ChosenUpTo(commit));
    }
    let entries: Vec<LogEntry> = (entries(message).into_iter())
        .map(|(slot, accepted_in, entry)| {
            let (words, request) = match entry {
                Entry::Noop => ("a no-op".into(), None),
                Entry::Command(command) => in_words(command),
            };
            LogEntry { slot, digest: entry.digest(), words, request, accepted_in }
        })
        .collect();
    topics.extend(slots.into_iter().chain(entries.iter().map(|entry| entry.slot)).map(Topic::Slot));
    TraceEvent {
        requests: entries.iter().filter_map(|entry| entry.request).collect(),
        content: match message {
            PaxosMessage::Heartbeat { sent, .. } | PaxosMessage::HeartbeatAck { sent, .. } if sent.0 > 0 => {
                Some(Content::Stamp { time_us: sent.0 })
            }
            _ => (!entries.is_empty()).then_some(Content::Entries(entries)),
        },
        ..described(words, topics)
    }
}

/// Returns a message's fields in words, the slots that they name, and the sender's commit index if it matters.
fn fields_of_paxos<C>(message: &PaxosMessage<C>) -> (String, Vec<Slot>, Option<Slot>) {
    match message {
        PaxosMessage::Prepare { ballot, .. } | PaxosMessage::HeartbeatAck { ballot, .. } => {
            (format!("ballot {ballot}"), Vec::new(), None)
        }
        PaxosMessage::Promise { ballot, page } => (format!("ballot {ballot}"), Vec::new(), Some(page.commit)),
        PaxosMessage::Nack { promised } => (format!("it has promised ballot {promised}"), Vec::new(), None),
        PaxosMessage::Accept { ballot, commit, .. } | PaxosMessage::Heartbeat { ballot, commit, .. } => {
            (format!("ballot {ballot}"), Vec::new(), Some(*commit))
        }
        PaxosMessage::Accepted { ballot, slots, .. } => {
            let named = match slots[..] {
                [] => "no slot".into(),
                [one] => format!("slot {}", one.0),
                [first, .., last] => format!("{} slots from {} to {}", slots.len(), first.0, last.0),
            };
            (format!("ballot {ballot}, {named}"), slots.clone(), None)
        }
        PaxosMessage::LearnRequest { from } => {
            (format!("the entries from slot {}", from.0), Vec::new(), None)
        }
        PaxosMessage::Learn { commit, .. } => ("chosen entries".into(), Vec::new(), Some(*commit)),
        PaxosMessage::InstallSnapshot { last, .. } | PaxosMessage::SnapshotAck { last, .. } => {
            (format!("the snapshot up to slot {}", last.0), vec![*last], None)
        }
    }
}

/// Returns the entries of a message, each with its slot and the ballot in which a promise's sender had accepted it.
fn entries<C>(message: &PaxosMessage<C>) -> Vec<(Slot, Option<Ballot>, &Entry<C>)> {
    match message {
        PaxosMessage::Accept { first, entries, .. } | PaxosMessage::Learn { first, entries, .. } => {
            (first.0..).zip(entries).map(|(slot, entry)| (Slot(slot), None, entry)).collect()
        }
        PaxosMessage::Promise { page, .. } => {
            let chosen = page.chosen.iter().map(|(slot, entry)| (*slot, None, entry));
            let accepted = page.accepted.iter().map(|(slot, ballot, entry)| (*slot, Some(*ballot), entry));
            chosen.chain(accepted).collect()
        }
        _ => Vec::new(),
    }
}

fn of_primary_backup(message: &PrimaryBackupMessage) -> TraceEvent {
    let of_operation = |view: u64, opnum: u64| {
        described(format!("operation {opnum} in view {view}"), [Topic::View(view), Topic::Operation(opnum)])
    };
    match message {
        PrimaryBackupMessage::Ping { view: 0, boot } => {
            described(format!("it is in incarnation {boot}, and acknowledges no view"), [])
        }
        PrimaryBackupMessage::Ping { view, boot } => described(
            format!("it is in incarnation {boot}, and acknowledges view {view}"),
            [Topic::View(*view)],
        ),
        PrimaryBackupMessage::GetView => TraceEvent::default(),
        PrimaryBackupMessage::ViewReply { view: None } => described("there is no view yet".into(), []),
        PrimaryBackupMessage::ViewReply { view: Some(view) } => {
            described(view.in_words().to_string(), [Topic::View(view.num)])
        }
        PrimaryBackupMessage::Forward { view, opnum, request } => {
            TraceEvent { requests: vec![request.id()], ..of_operation(*view, *opnum) }
        }
        PrimaryBackupMessage::ForwardAck { view, opnum } => of_operation(*view, *opnum),
        PrimaryBackupMessage::Transfer { view, opnum, offset, bytes, .. } => TraceEvent {
            content: if *offset == 0 { of_first_page(bytes) } else { None },
            ..described(format!("the state after operation {opnum}, in view {view}"), [Topic::View(*view)])
        },
        PrimaryBackupMessage::TransferAck { view, .. } => {
            described(format!("view {view}"), [Topic::View(*view)])
        }
        PrimaryBackupMessage::Refused { view, boot } => described(
            format!("it is in incarnation {boot}, and is not the backup of view {view}"),
            [Topic::View(*view)],
        ),
    }
}

fn of_peer(from: GroupId, to: GroupId, message: &PeerMessage) -> TraceEvent {
    let (words, request) = match message {
        PeerMessage::Transfer { num, shard, .. } | PeerMessage::TransferAck { num, shard } => {
            let words = format!("from {from} to {to}, shard {shard} of configuration {num}");
            let content = if let PeerMessage::Transfer { payload, .. } = message {
                Some(of_state(payload))
            } else {
                None
            };
            return TraceEvent { content, ..described(words, [Topic::Group(to), Topic::Shard(*shard)]) };
        }
        PeerMessage::Prepare(transaction) => {
            let num = transaction.attempt.num;
            (format!("{from} asks {to} to vote on a transaction, in configuration {num}"), transaction.id())
        }
        PeerMessage::Vote { id, values: Some(_), .. } => (format!("{from} votes for a transaction"), *id),
        PeerMessage::Vote { id, values: None, .. } => (format!("{from} votes against a transaction"), *id),
        PeerMessage::Decision { id, commit: Some(_), .. } => {
            (format!("{from} tells {to} to commit a transaction"), *id)
        }
        PeerMessage::Decision { id, commit: None, .. } => {
            (format!("{from} tells {to} to abort a transaction"), *id)
        }
        PeerMessage::Finished { id, .. } => (format!("{from} has finished its part of a transaction"), *id),
    };
    let content = match message {
        PeerMessage::Decision { commit, .. } => Some(Content::Decision { commits: commit.is_some() }),
        _ => None,
    };
    let mut topics = vec![Topic::Group(to)];
    if let PeerMessage::Prepare(transaction) = message {
        topics.push(Topic::Configuration(transaction.attempt.num));
    }
    TraceEvent { requests: vec![request], content, ..described(words, topics) }
}

fn of_state(state: &Shard) -> Content {
    Content::State { writes: state.version(), sessions: state.session_count() }
}

/// Describes a transferred state, if its first page has all of it.
fn of_first_page(bytes: &[u8]) -> Option<Content> {
    postcard::from_bytes(bytes).ok().as_ref().map(of_state)
}
