//! Human-readable event descriptions. Each is a verb phrase that the caller prefixes with the node name.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display, Formatter};

use super::{Event, ShardEvent, StepDownReason, ViewEvent};
use crate::ids::{Ballot, GroupId, Slot};

/// The maximum number of slots that a description lists individually.
const SLOTS_LISTED_MAX: usize = 3;

/// Formats the slots of a message: `slot 3`, `slots 3 and 4`, `slots 3 to 9`.
struct Slots<'a>(&'a [Slot]);

impl Display for Slots<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            [] => f.write_str("nothing"),
            [one] => write!(f, "slot {}", one.0),
            [first, .., last] if self.0.len() > SLOTS_LISTED_MAX => {
                write!(f, "{} slots from {} to {}", self.0.len(), first.0, last.0)
            }
            [most @ .., last] => {
                f.write_str("slots")?;
                for (index, slot) in most.iter().enumerate() {
                    write!(f, "{} {}", if index == 0 { "" } else { "," }, slot.0)?;
                }
                write!(f, " and {}", last.0)
            }
        }
    }
}

/// Lists what a replica has found on its disk. An unreplicated server reports none of these.
fn write_recovered(
    f: &mut Formatter<'_>,
    promised: Ballot,
    accepted: &[(Slot, Ballot)],
    snapshot: Slot,
) -> fmt::Result {
    let mut parts = Vec::new();
    if promised != Ballot::ZERO {
        parts.push(format!("the promise of ballot {promised}"));
    }
    if snapshot != Slot::ZERO {
        parts.push(format!("a snapshot up to slot {}", snapshot.0));
    }
    if !accepted.is_empty() {
        let slots: Vec<Slot> = accepted.iter().map(|(slot, _)| *slot).collect();
        parts.push(format!("its votes for {}", Slots(&slots)));
    }
    match &parts[..] {
        [] => Ok(()),
        [one] => write!(f, " with only {one}"),
        [most @ .., last] => write!(f, " with {} and {last}", most.join(", ")),
    }
}

/// Lists the shards of each group: `s0, s1 to g1; s2 to g2`.
fn assignment(shards: &[GroupId], groups: &[GroupId]) -> String {
    let share = |group: &GroupId| {
        let own = shards.iter().enumerate().filter(|(_, owner)| *owner == group);
        let names: Vec<String> = own.map(|(shard, _)| format!("s{shard}")).collect();
        format!("{} to {group}", if names.is_empty() { "no shard".into() } else { names.join(", ") })
    };
    groups.iter().map(share).collect::<Vec<_>>().join("; ")
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Booted { incarnation: 1, .. } => f.write_str("starts"),
            Self::Booted { learner: true, .. } => f.write_str("restarts after losing the data on its disk"),
            Self::Booted { promised, accepted, snapshot, .. } => {
                f.write_str("restarts from its disk")?;
                write_recovered(f, *promised, accepted, *snapshot)
            }
            Self::Candidate { ballot } => write!(f, "starts an election in ballot {ballot}"),
            Self::Leader { ballot, .. } => write!(f, "becomes leader in ballot {ballot}"),
            Self::StepDown { reason, .. } => write!(f, "steps down: {reason}"),
            Self::PromiseSent { ballot } => write!(f, "promises to accept nothing below ballot {ballot}"),
            Self::AcceptedSent { ballot, slots } => write!(f, "accepts {} in ballot {ballot}", Slots(slots)),
            Self::ProposalSent { ballot, slot, .. } => {
                write!(f, "proposes an entry for slot {} in ballot {ballot}", slot.0)
            }
            Self::Chosen { slot, ballot, .. } => {
                write!(f, "considers slot {} chosen in ballot {ballot}", slot.0)
            }
            Self::Committed { slot } => write!(f, "considers all slots up to {} chosen", slot.0),
            Self::Learned { slot } => write!(f, "receives the chosen entries up to slot {}", slot.0),
            Self::Applied { slot, .. } => write!(f, "applies slot {}", slot.0),
            Self::Executed { evicted: Some(client), .. } => {
                write!(f, "executes a request, and evicts a session of client {}", client.number())
            }
            Self::Executed { .. } => f.write_str("executes a request"),
            Self::ReplySent { .. } => f.write_str("answers a request"),
            Self::LogFull { .. } => f.write_str("drops a request, because its log is full"),
            Self::SnapshotWritten { last, .. } => {
                write!(f, "compacts its log up to slot {} into a snapshot", last.0)
            }
            Self::SnapshotInstalling { last, .. } => {
                write!(f, "begins to receive a snapshot up to slot {}", last.0)
            }
            Self::SnapshotInstalled { last, .. } => write!(f, "installs a snapshot up to slot {}", last.0),
            Self::SnapshotRestored { last, .. } => write!(f, "loads its snapshot up to slot {}", last.0),
            Self::View(event) => Display::fmt(event, f),
            Self::Shard(event) => Display::fmt(event, f),
            Self::InGroup { group: GroupId::CONTROLLER, event } => write!(f, "(controller) {event}"),
            Self::InGroup { group, event } => write!(f, "(group {group}) {event}"),
        }
    }
}

impl Display for StepDownReason {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Preempted => "another server uses a higher ballot",
            Self::Unheard => "it has not heard from a majority",
            Self::Behind => "it cannot fetch entries that were chosen",
        })
    }
}

impl Display for ViewEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chosen { view } => write!(f, "announces {}", view.in_words()),
            Self::Acked { num } => write!(f, "learns that the primary serves in view {num}"),
            Self::Started { boot: 1 } => f.write_str("starts without data"),
            Self::Started { boot } => write!(f, "restarts without data, in incarnation {boot}"),
            Self::Entered { num, role } => write!(f, "enters view {num} as {role}"),
            Self::Installed { num, .. } => write!(f, "installs the primary's state in view {num}"),
            Self::Acknowledged { num, .. } => write!(f, "begins to serve as primary of view {num}"),
            Self::Performed { opnum, primary: true, .. } => {
                write!(f, "executes operation {opnum} as primary")
            }
            Self::Performed { opnum, .. } => write!(f, "executes operation {opnum} as backup"),
            Self::Completed { opnum, .. } => write!(f, "answers operation {opnum}"),
        }
    }
}

impl Display for ShardEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ConfigurationMade { num, shards, groups, .. } => {
                write!(f, "creates configuration {num} ({})", assignment(shards, groups))
            }
            Self::Configured { num, .. } => write!(f, "applies configuration {num}"),
            Self::Served { shard, .. } => write!(f, "begins to serve shard {shard}"),
            Self::Frozen { shard, to, .. } => write!(f, "hands shard {shard} off to {to}"),
            Self::TransferSent { shard, .. } => write!(f, "sends its copy of shard {shard}"),
            Self::Installed { shard, .. } => write!(f, "takes over shard {shard}"),
            Self::Dropped { shard, .. } => write!(f, "deletes its copy of shard {shard}"),
            Self::Executed { shard, .. } => write!(f, "executes a request on shard {shard}"),
            Self::Begun { .. } => f.write_str("begins to coordinate a transaction"),
            Self::Prepared { .. } => f.write_str("logs its vote for a transaction"),
            Self::Decided { commit: Some(_), .. } => f.write_str("decides to commit a transaction"),
            Self::Decided { .. } => f.write_str("decides to abort a transaction"),
            Self::Finished { commit: Some(_), .. } => f.write_str("commits its part of a transaction"),
            Self::Finished { .. } => f.write_str("aborts its part of a transaction"),
            Self::Forgotten { .. } => f.write_str("deletes the record of a transaction"),
        }
    }
}
