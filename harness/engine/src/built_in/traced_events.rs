//! Describes the built-in cluster's events for the trace: their words, their topics, and the client requests that they
//! belong to.

use crate::facts::{Content, Recovered, Topic, TraceEvent};
use squall_cluster::event::{Event, ShardEvent, ViewEvent};
use squall_cluster::ids::TransactionId;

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
        topics: topics_of(event),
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
        Event::View(ViewEvent::Chosen { view }) => ("announced", view.in_words().to_string()),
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

fn topics_of(event: &Event) -> Vec<Topic> {
    match event {
        Event::Candidate { ballot }
        | Event::Leader { ballot, .. }
        | Event::StepDown { ballot, .. }
        | Event::PromiseSent { ballot } => vec![Topic::Ballot(*ballot)],
        Event::AcceptedSent { ballot, slots } => {
            slots.iter().copied().map(Topic::Slot).chain([Topic::Ballot(*ballot)]).collect()
        }
        Event::ProposalSent { ballot, slot, entry } | Event::Chosen { slot, ballot, entry } => {
            vec![Topic::Slot(*slot), Topic::Ballot(*ballot), Topic::Entry(*entry)]
        }
        Event::Applied { slot, entry, .. } => vec![Topic::Slot(*slot), Topic::Entry(*entry)],
        Event::Committed { slot }
        | Event::Learned { slot }
        | Event::SnapshotWritten { last: slot, .. }
        | Event::SnapshotInstalling { last: slot, .. }
        | Event::SnapshotInstalled { last: slot, .. }
        | Event::SnapshotRestored { last: slot, .. } => vec![Topic::Slot(*slot)],
        Event::Booted { .. } | Event::Executed { .. } | Event::ReplySent { .. } | Event::LogFull { .. } => {
            Vec::new()
        }
        Event::View(event) => topics_of_view_event(event),
        Event::Shard(event) => topics_of_shard_event(event),
        Event::InGroup { group, event } => [topics_of(event), vec![Topic::Group(*group)]].concat(),
    }
}

fn topics_of_view_event(event: &ViewEvent) -> Vec<Topic> {
    match event {
        ViewEvent::Started { .. } => Vec::new(),
        ViewEvent::Chosen { view } => vec![Topic::View(view.num)],
        ViewEvent::Acked { num }
        | ViewEvent::Entered { num, .. }
        | ViewEvent::Installed { num, .. }
        | ViewEvent::Acknowledged { num, .. } => vec![Topic::View(*num)],
        ViewEvent::Performed { num, opnum, .. } | ViewEvent::Completed { num, opnum } => {
            vec![Topic::View(*num), Topic::Operation(*opnum)]
        }
    }
}

fn topics_of_shard_event(event: &ShardEvent) -> Vec<Topic> {
    match event {
        ShardEvent::ConfigurationMade { num, .. } | ShardEvent::Configured { num, .. } => {
            vec![Topic::Configuration(*num)]
        }
        ShardEvent::Served { shard, .. }
        | ShardEvent::Frozen { shard, .. }
        | ShardEvent::TransferSent { shard, .. }
        | ShardEvent::Installed { shard, .. }
        | ShardEvent::Dropped { shard, .. }
        | ShardEvent::Executed { shard, .. } => vec![Topic::Shard(*shard)],
        ShardEvent::Begun { .. }
        | ShardEvent::Prepared { .. }
        | ShardEvent::Decided { .. }
        | ShardEvent::Finished { .. }
        | ShardEvent::Forgotten { .. } => Vec::new(),
    }
}

fn content_of_event(event: &Event) -> Option<Content> {
    match event {
        Event::Booted { promised, accepted, snapshot, .. } => {
            let recovered =
                Recovered { promised: *promised, accepted: accepted.to_vec(), snapshot: *snapshot };
            Some(Content::Recovered(Box::new(recovered)))
        }
        Event::Executed { evicted: Some(client), .. } => Some(Content::Eviction { client: *client }),
        Event::View(ViewEvent::Chosen { view }) => {
            Some(Content::View { members: view.members().map(|member| member.server.to_string()).collect() })
        }
        Event::Shard(ShardEvent::Decided { commit, .. } | ShardEvent::Finished { commit, .. }) => {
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
