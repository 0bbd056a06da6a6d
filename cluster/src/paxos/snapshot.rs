//! Snapshots: log compaction, and the transfer of a snapshot to a peer that has fallen behind.
//!
//! A snapshot is the serialized state of the node that embeds the replica (its owner), and only the owner decodes it.
//! On disk, it atomically replaces the records it covers. It is transferred in pages, and each acknowledgement requests
//! the next page. A replica installs a snapshot only if it is newer than the local state, and keeps its promise and any
//! later accepted entries.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Config, Paxos, PaxosContext, Record, ReplicaRole};
use crate::bugs::Bug;
use crate::encoding::encode_onto;
use crate::event::{Event, StepDownReason};
use crate::ids::{Ballot, Slot};
use crate::message::{Command, Entry, PaxosMessage};
use crate::node::NodeId;
use crate::vec_map::VecMap;

/// The serialized state machine as of a given slot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last slot that was applied to the state.
    pub last: Slot,
    /// The serialized state machine, which is opaque to Paxos.
    #[serde(with = "crate::bytes")]
    pub state: Arc<[u8]>,
}

/// A page of a snapshot, as received from a peer.
pub(super) struct SnapshotPage {
    pub(super) last: Slot,
    pub(super) size: u64,
    pub(super) offset: u64,
    pub(super) bytes: Arc<[u8]>,
}

/// A partially received snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct IncomingSnapshot {
    from: NodeId,
    last: Slot,
    size: u64,
    bytes: Vec<u8>,
    /// The number of times that the transfer was resumed since its last page arrived.
    resumed: u8,
}

/// The latest snapshot, plus the incoming and outgoing snapshot transfers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SnapshotTransfers {
    latest: Option<Snapshot>,
    /// True if the embedding node has not yet loaded the latest snapshot.
    is_unclaimed: bool,
    /// The snapshot being sent to each peer. A transfer keeps using the same snapshot even after a newer one is taken;
    /// otherwise a slow peer would keep starting over.
    outgoing: VecMap<NodeId, Snapshot>,
    incoming: Option<IncomingSnapshot>,
}

/// How a received page relates to the snapshot transfer in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PageReceipt {
    Starts,
    Continues,
    Repeats,
}

/// The number of times that a stalled transfer is resumed before it starts over.
const RESUMED_MAX: u8 = 5;

impl SnapshotTransfers {
    /// Stores a snapshot read from disk or received from a peer, for the embedding node to load.
    pub(super) fn restore(&mut self, snapshot: Snapshot) {
        self.latest = Some(snapshot);
        self.is_unclaimed = true;
        self.incoming = None;
    }

    /// Records an attempt to resume the transfer from `peer`. Returns the snapshot's last slot and the number of bytes
    /// received, unless the transfer has stalled.
    pub(super) fn resume(&mut self, peer: NodeId) -> Option<(Slot, u64)> {
        let incoming = self.incoming.as_mut().filter(|incoming| incoming.from == peer)?;
        incoming.resumed += 1;
        let progress = (incoming.last, incoming.bytes.len() as u64);
        if incoming.resumed > RESUMED_MAX {
            self.incoming = None;
            return None;
        }
        Some(progress)
    }

    /// Appends `page` to the incoming snapshot if it is the next page expected.
    fn receive(&mut self, from: NodeId, page: &SnapshotPage) -> PageReceipt {
        let is_same = |known: &IncomingSnapshot| (known.from, known.last) == (from, page.last);
        let starts = page.offset == 0 && !self.incoming.as_ref().is_some_and(is_same);
        if starts {
            let (last, size) = (page.last, page.size);
            self.incoming = Some(IncomingSnapshot { from, last, size, bytes: Vec::new(), resumed: 0 });
        }
        match self.incoming.as_mut().filter(|known| is_same(known)) {
            Some(incoming) if incoming.bytes.len() as u64 == page.offset => {
                incoming.bytes.extend_from_slice(&page.bytes);
                incoming.resumed = 0;
                if starts { PageReceipt::Starts } else { PageReceipt::Continues }
            }
            _ => PageReceipt::Repeats,
        }
    }

    /// Removes and returns the incoming snapshot if it is complete.
    fn take_complete(&mut self) -> Option<Snapshot> {
        let incoming = self.incoming.take_if(|incoming| incoming.bytes.len() as u64 >= incoming.size)?;
        Some(Snapshot { last: incoming.last, state: incoming.bytes.into() })
    }
}

impl<C: Command> Paxos<C> {
    /// Returns true if enough slots were applied since the last snapshot to take another.
    pub fn is_compaction_due(&self, config: &Config, applied: Slot) -> bool {
        assert!(
            config.limits.compaction_slots < config.limits.log_slots_max,
            "snapshots come before the log is full"
        );
        applied.0.saturating_sub(self.log.base().0) > config.limits.compaction_slots
    }

    /// Replaces the entries up to `last` with a snapshot of the state at that slot, both in memory and on disk.
    pub fn compact(&mut self, context: &mut PaxosContext<'_, C>, last: Slot, state: &impl Serialize) {
        // The new snapshot will be about the same size as the previous one.
        let expected = self.transfers.latest.as_ref().map_or(0, |latest| latest.state.len() * 9 / 8);
        let mut encoded = Vec::with_capacity(expected);
        encode_onto(state, &mut encoded);
        let bytes = encoded.len() as u64;
        self.log.discard_prefix(last);
        if context.has(Bug::CutAtAccepted) {
            self.log.clear_accepted();
        }
        self.transfers.latest = Some(Snapshot { last, state: encoded.into() });
        self.write_snapshot(context, Bug::CompactionInTwoSteps);
        context.effects.event(Event::SnapshotWritten { last, bytes });
    }

    /// Takes the snapshot that was recovered at boot or installed from a peer. The caller must load it before applying
    /// more entries.
    pub fn take_restored(&mut self) -> Option<Snapshot> {
        if !core::mem::take(&mut self.transfers.is_unclaimed) {
            return None;
        }
        self.transfers.latest.clone()
    }

    /// Returns the records that represent the replica's current durable state.
    pub fn records(&self, config: &Config) -> Vec<Record<C>> {
        let identity = self.can_vote.then_some(Record::Identity { node: config.id });
        let promise = self.can_vote.then_some(Record::Promise { ballot: self.promised });
        let snapshot = self.transfers.latest.clone().map(Record::Snapshot);
        let accept = |(slot, ballot, entry): (Slot, Ballot, &Entry<C>)| Record::Accept {
            slot,
            ballot,
            entry: entry.clone(),
        };
        let before = identity.into_iter().chain(promise).chain(snapshot);
        before.chain(self.log.accepted().map(accept)).collect()
    }

    /// Atomically rewrites the disk with the replica's current records, including its snapshot.
    fn write_snapshot(&mut self, context: &mut PaxosContext<'_, C>, deferring: Bug) {
        assert!(self.transfers.latest.is_some(), "there is a snapshot to write");
        let mut records = self.records(context.config);
        if context.has(deferring) {
            let is_snapshot = |record: &mut Record<C>| matches!(record, Record::Snapshot(_));
            self.deferred.extend(records.extract_if(.., is_snapshot));
        }
        context.effects.replace(records);
    }

    /// Sends the first snapshot page to a peer that needs slots which have been compacted.
    pub(super) fn offer_snapshot(&mut self, context: &mut PaxosContext<'_, C>, to: NodeId, wanted: Slot) {
        let latest = self.transfers.latest.as_ref().expect("a snapshot covers the discarded slots");
        let offered = self.transfers.outgoing.entry(to).or_insert_with(|| latest.clone());
        if offered.last < wanted {
            *offered = latest.clone();
        }
        assert!(offered.last >= wanted, "the snapshot covers the requested slot");
        let snapshot = offered.clone();
        self.send_page(context, to, &snapshot, 0);
    }

    fn send_page(&self, context: &mut PaxosContext<'_, C>, to: NodeId, snapshot: &Snapshot, offset: usize) {
        let end = snapshot.state.len().min(offset + context.config.limits.batch_bytes_max);
        assert!(offset <= end, "a page lies within its snapshot");
        context.effects.send(
            to,
            PaxosMessage::InstallSnapshot {
                last: snapshot.last,
                size: snapshot.state.len() as u64,
                offset: offset as u64,
                bytes: snapshot.state[offset..end].into(),
                commit: self.log.commit(),
            },
        );
    }

    /// Sends the next page of a snapshot, if there is one.
    pub(super) fn on_snapshot_ack(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        last: Slot,
        received: u64,
    ) {
        let outgoing = self.transfers.outgoing.get(&from).or(self.transfers.latest.as_ref());
        let Some(snapshot) = outgoing.filter(|snapshot| snapshot.last == last).cloned() else { return };
        match usize::try_from(received) {
            Ok(offset) if offset < snapshot.state.len() => {
                self.send_page(context, from, &snapshot, offset);
            }
            _ => drop(self.transfers.outgoing.remove(&from)),
        }
    }

    /// Handles a page of a snapshot: requests the next page, or installs the complete snapshot.
    pub(super) fn on_install_snapshot(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        page: SnapshotPage,
        commit: Slot,
    ) {
        self.requested = None;
        let SnapshotPage { last, size, offset, .. } = page;
        if last <= self.log.commit() && !context.has(Bug::OldSnapshotInstalled) {
            // The snapshot is older than the local state, so installing it would roll back applied entries.
            context.effects.send(from, PaxosMessage::SnapshotAck { last, received: size });
            return;
        }
        let receipt = self.transfers.receive(from, &page);
        if receipt == PageReceipt::Starts {
            context.effects.event(Event::SnapshotInstalling { last, bytes: size });
        }
        if let Some(snapshot) = self.transfers.take_complete() {
            self.install(context, snapshot);
            context.effects.send(from, PaxosMessage::SnapshotAck { last, received: size });
            self.prepare_above_snapshot(context, from);
            self.request_chosen(context, from, commit);
        } else if (receipt != PageReceipt::Repeats || offset == 0)
            && let Some((last, received)) = self.transfers.resume(from)
        {
            // Acknowledging a duplicate page would cause all later pages to be sent twice. The first page is an
            // exception: it offers a transfer, and the acknowledgement tells the sender where to resume.
            context.effects.send(from, PaxosMessage::SnapshotAck { last, received });
        }
    }

    fn install(&mut self, context: &mut PaxosContext<'_, C>, snapshot: Snapshot) {
        let last = snapshot.last;
        // Slots in which this leader proposed entries were decided without it. It cannot know whether its own entries
        // won, so it must stop advertising them as chosen through its commit index.
        let superseded = matches!(&self.role, ReplicaRole::Leader(leader) if last > leader.chosen_before);
        self.log.install(last);
        if context.has(Bug::InstallDropsAccepted) {
            self.log.clear_accepted();
        }
        if context.has(Bug::InstallResetsPromise) {
            self.promised = self.log.accepted().map(|(_, ballot, _)| ballot).max().unwrap_or(Ballot::ZERO);
        }
        self.transfers.restore(snapshot);
        self.write_snapshot(context, Bug::SnapshotAckedBeforeSync);
        context.effects.event(Event::Committed { slot: self.log.commit() });
        if superseded {
            self.step_down(context, StepDownReason::Preempted);
        }
        self.forget_chosen_proposals();
    }
}
