//! The invariant monitor for one replica group or a single server.
//!
//! Agreement:
//!
//! - X1: at most one value is chosen in a slot.
//! - X2: a value is applied or considered chosen only after a majority has accepted it in one ballot.
//! - X3: promises, snapshots, commit indexes and applied slots never decrease; slots are applied in order.
//! - X4: no replica accepts an entry in a ballot below its promise.
//! - X5: a ballot has one leader, and one value per slot.
//! - X6: replicas have the same state after the same slot, even if they restored a snapshot.
//! - X7: once a value is chosen, every proposal for that slot in a higher ballot has the same value.
//! - X8: a restarted replica remembers the promises and votes it sent, or has a snapshot that covers them.
//! - X9: a replica that lost its disk never votes.
//!
//! Sessions:
//!
//! - E1: the sequence numbers of a client's executed requests increase.
//! - E2: each mutation has one version, and each version one mutation.
//! - E3: each mutation has one reply.
//! - E4: no request is answered before it is executed.

use alloc::collections::BTreeMap;
use alloc::format;

use super::{Breach, primary_backup, require};
use crate::event::{Event, ViewEvent};
use crate::ids::{Ballot, ClientId, Slot};
use crate::node::NodeId;
use crate::sorted_map::SortedMap;
use crate::vec_map::{VecMap, VecSet};

/// The maximum number of slots that the monitor tracks.
const SLOTS_MAX: usize = 1 << 16;
/// The maximum number of mutations that the monitor tracks.
const MUTATIONS_MAX: usize = 1 << 16;
/// The maximum number of ballots that the monitor tracks, both in total and per slot.
const BALLOTS_MAX: usize = 1 << 12;

/// The observed state of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct ObservedServer {
    /// This server's bit in voter bitmasks.
    bit: u64,
    is_excused: bool,
    must_learn: bool,
    is_learner: bool,
    promised: Ballot,
    accepted: SortedMap<Slot, Ballot>,
    /// The last slot covered by the durable snapshot.
    snapshot: Slot,
    committed: Slot,
    applied: Slot,
    version: u64,
    sessions: VecMap<ClientId, u64>,
    /// True if the server executed its last operation as a backup, and thus ahead of the primary.
    is_backup: bool,
}

/// The proposal and votes observed for one ballot in one slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct ObservedBallot {
    proposed: Option<u64>,
    voters: u64,
}

/// What the monitor has observed about one log slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct ObservedSlot {
    ballots: SortedMap<Ballot, ObservedBallot>,
    /// The lowest ballot in which a majority accepted the slot, and the digest of the accepted value.
    chosen: Option<(Ballot, u64)>,
    state: Option<u64>,
}

impl ObservedSlot {
    fn has_majority(&self, ballot: Ballot, servers: usize) -> bool {
        let voters = self.ballots.get(&ballot).map_or(0, |round| round.voters.count_ones() as usize);
        voters > servers / 2
    }

    /// Counts a vote. Once a majority has voted, the value is chosen, even if no node knows that yet.
    fn count_vote(&mut self, slot: Slot, ballot: Ballot, servers: usize) -> Result<(), Breach> {
        if !self.has_majority(ballot, servers) {
            return Ok(());
        }
        let Some(value) = self.ballots.get(&ballot).and_then(|round| round.proposed) else { return Ok(()) };
        if let Some((earlier, chosen)) = self.chosen {
            require(value == chosen, "X1", || {
                format!(
                    "a majority accepted one entry for slot {} in ballot {earlier}, and another one in {ballot}",
                    slot.0
                )
            })?;
        }
        for (later, round) in self.ballots.range(ballot..) {
            require(round.proposed.is_none_or(|proposed| proposed == value), "X7", || {
                format!(
                    "a majority accepted an entry for slot {} in ballot {ballot}, but {} had proposed another one in {later}",
                    slot.0, later.node
                )
            })?;
        }
        let lowest = self.chosen.map_or(ballot, |(earlier, _)| earlier.min(ballot));
        self.chosen = Some((lowest, value));
        Ok(())
    }
}

/// A mutation and its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Mutation {
    client: ClientId,
    seq: u64,
    reply: u64,
}

/// Checks the agreement and session invariants across all servers in one group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Monitor {
    servers: VecMap<NodeId, ObservedServer>,
    slots: SortedMap<Slot, ObservedSlot>,
    /// The highest slot evicted from `slots`.
    slots_forgotten: Slot,
    leaders: SortedMap<Ballot, NodeId>,
    mutations: SortedMap<u64, Mutation>,
    versions: BTreeMap<(ClientId, u64), u64>,
    /// The highest version evicted from `mutations`.
    versions_forgotten: u64,
    /// The highest version in any snapshot that a server has loaded.
    version_restored: u64,
    views: primary_backup::ViewMonitor,
    /// Versions executed only by backups so far. If the primary dies, a different mutation may reuse such a version.
    tentative: VecSet<u64>,
}

impl Monitor {
    /// Creates a monitor for the group formed by `servers`.
    pub fn new(servers: impl IntoIterator<Item = NodeId>) -> Self {
        let server = |(index, id)| (id, ObservedServer { bit: 1_u64 << index, ..ObservedServer::default() });
        let servers: VecMap<NodeId, ObservedServer> = servers.into_iter().enumerate().map(server).collect();
        assert!(!servers.is_empty() && servers.len() <= 64, "a group has 1 to 64 servers");
        Self {
            servers,
            slots: SortedMap::default(),
            slots_forgotten: Slot::ZERO,
            leaders: SortedMap::default(),
            mutations: SortedMap::default(),
            versions: BTreeMap::new(),
            versions_forgotten: 0,
            version_restored: 0,
            views: primary_backup::ViewMonitor::default(),
            tentative: VecSet::new(),
        }
    }

    /// Exempts `node` from invariants X3 and X8, because its disk has lost durable records.
    pub fn excuse(&mut self, node: NodeId) {
        self.server(node).is_excused = true;
    }

    /// Records that the disk of `node` was wiped or corrupted, so it must never vote after its next restart (X9).
    pub fn expect_learner(&mut self, node: NodeId) {
        self.excuse(node);
        self.server(node).must_learn = true;
    }

    /// Checks the next event. Events of clients and unknown nodes are ignored.
    pub fn observe(&mut self, node: NodeId, event: &Event) -> Result<(), Breach> {
        if !self.servers.contains_key(&node) {
            return Ok(());
        }
        match event {
            Event::Booted { promised, accepted, snapshot, learner, .. } => {
                self.on_booted(node, *promised, accepted, *snapshot, *learner)
            }
            Event::SnapshotWritten { last, .. } => self.on_snapshot_written(node, *last),
            Event::SnapshotInstalled { last, state, version } => {
                self.on_snapshot_written(node, *last)?;
                self.on_snapshot_restored(node, *last, *state, *version)
            }
            Event::SnapshotRestored { last, state, version } => {
                self.on_snapshot_restored(node, *last, *state, *version)
            }
            Event::Leader { ballot, .. } => self.on_leader(node, *ballot),
            Event::PromiseSent { ballot } => self.on_promise(node, *ballot),
            Event::AcceptedSent { ballot, slots } => self.on_accepted(node, *ballot, slots),
            Event::ProposalSent { ballot, slot, entry } => self.on_proposal(node, *ballot, *slot, *entry),
            Event::Chosen { slot, ballot, entry } => self.on_chosen(node, *slot, *ballot, *entry),
            Event::Committed { slot } => self.on_committed(node, *slot),
            Event::Applied { slot, entry, state } => self.on_applied(node, *slot, *entry, *state),
            Event::Executed { client, seq, version, mutation: true, reply, .. } => {
                let mutation = Mutation { client: *client, seq: *seq, reply: *reply };
                self.on_executed(node, *version, mutation)
            }
            Event::ReplySent { client, seq, mutation: true, reply } => {
                self.on_reply(node, Mutation { client: *client, seq: *seq, reply: *reply })
            }
            Event::View(event) => self.on_view_event(node, event),
            Event::Candidate { .. }
            | Event::StepDown { .. }
            | Event::Learned { .. }
            | Event::Executed { .. }
            | Event::ReplySent { .. }
            | Event::LogFull { .. }
            | Event::SnapshotInstalling { .. }
            | Event::Shard(_)
            | Event::InGroup { .. } => Ok(()),
        }
    }

    fn on_view_event(&mut self, node: NodeId, event: &ViewEvent) -> Result<(), Breach> {
        let server = self.server(node);
        match event {
            ViewEvent::Started { .. } => (server.version, server.sessions) = (0, VecMap::new()),
            ViewEvent::Performed { primary, .. } => server.is_backup = !primary,
            ViewEvent::Installed { version, .. } => {
                (server.version, server.sessions) = (*version, VecMap::new())
            }
            _ => {}
        }
        self.views.observe(node, event)
    }

    fn server(&mut self, node: NodeId) -> &mut ObservedServer {
        self.servers.get_mut(&node).expect("only known servers are looked up")
    }

    fn slot(&mut self, slot: Slot) -> Option<&mut ObservedSlot> {
        assert!(slot > Slot::ZERO, "slots count from 1");
        if slot <= self.slots_forgotten {
            return None;
        }
        if self.slots.len() >= SLOTS_MAX && !self.slots.contains_key(&slot) {
            let (oldest, _) = self.slots.pop_first().expect("a full map is not empty");
            self.slots_forgotten = self.slots_forgotten.max(oldest);
            for server in self.servers.values_mut() {
                server.accepted.remove(&oldest);
            }
        }
        Some(self.slots.or_default(slot))
    }

    fn on_booted(
        &mut self,
        node: NodeId,
        promised: Ballot,
        accepted: &[(Slot, Ballot)],
        snapshot: Slot,
        learner: bool,
    ) -> Result<(), Breach> {
        let server = self.server(node);
        require(learner || !server.must_learn, "X9", || {
            format!(
                "{node} restarted as if its data were intact, although its disk had been corrupted or wiped"
            )
        })?;
        server.is_learner = learner;
        if !server.is_excused {
            let sent = server.promised;
            require(promised >= sent, "X8", || {
                format!("{node} had promised ballot {sent}, but forgot it after restarting")
            })?;
            let held: VecMap<Slot, Ballot> = accepted.iter().copied().collect();
            for (slot, ballot) in server.accepted.iter() {
                let is_held = *slot <= snapshot || held.get(slot).is_some_and(|held| held >= ballot);
                require(is_held, "X8", || {
                    format!(
                        "{node} had accepted slot {} in ballot {ballot}, but forgot it after restarting",
                        slot.0
                    )
                })?;
            }
            let durable = server.snapshot;
            require(snapshot >= durable, "X3", || {
                format!("{node} had a snapshot up to slot {}, but lost it after restarting", durable.0)
            })?;
        }
        server.promised = promised;
        server.accepted.retain(|slot, _| !learner && *slot > snapshot);
        (server.snapshot, server.committed, server.applied, server.version) =
            (snapshot, snapshot, snapshot, 0);
        server.sessions.clear();
        Ok(())
    }

    fn on_leader(&mut self, node: NodeId, ballot: Ballot) -> Result<(), Breach> {
        require(ballot.node == node, "X5", || {
            format!("{node} leads in ballot {ballot}, which belongs to another server")
        })?;
        let other = self.leaders.insert(ballot, node);
        require(other.is_none(), "X5", || format!("{node} became leader twice in ballot {ballot}"))?;
        if self.leaders.len() > BALLOTS_MAX {
            self.leaders.pop_first();
        }
        Ok(())
    }

    fn on_promise(&mut self, node: NodeId, ballot: Ballot) -> Result<(), Breach> {
        let server = self.server(node);
        require(!server.is_learner, "X9", || {
            format!("{node} lost the data on its disk, but still voted for ballot {ballot}")
        })?;
        let promised = server.promised;
        require(ballot >= promised, "X3", || {
            format!("{node} promised ballot {promised}, and then the lower ballot {ballot}")
        })?;
        server.promised = ballot;
        Ok(())
    }

    fn on_accepted(&mut self, node: NodeId, ballot: Ballot, slots: &[Slot]) -> Result<(), Breach> {
        let server = self.server(node);
        require(!server.is_learner, "X9", || {
            format!("{node} lost the data on its disk, but still accepted entries in ballot {ballot}")
        })?;
        let promised = server.promised;
        require(ballot >= promised, "X4", || {
            format!(
                "{node} accepted entries in ballot {ballot}, although it had promised the higher ballot {promised}"
            )
        })?;
        server.promised = ballot;
        let bit = server.bit;
        for slot in slots {
            let servers = self.servers.len();
            let Some(observed) = self.slot(*slot) else { continue };
            observed.ballots.or_default(ballot).voters |= bit;
            if observed.ballots.len() > BALLOTS_MAX {
                observed.ballots.pop_first();
            }
            let counted = observed.count_vote(*slot, ballot, servers);
            self.server(node).accepted.insert(*slot, ballot);
            counted?;
        }
        Ok(())
    }

    fn on_proposal(&mut self, node: NodeId, ballot: Ballot, slot: Slot, entry: u64) -> Result<(), Breach> {
        require(ballot.node == node, "X5", || {
            format!("{node} proposed entries in ballot {ballot}, which belongs to another server")
        })?;
        let Some(observed) = self.slot(slot) else { return Ok(()) };
        if let Some((earlier, chosen)) = observed.chosen {
            require(ballot <= earlier || chosen == entry, "X7", || {
                format!(
                    "{node} proposed an entry for slot {} in ballot {ballot}, but a majority had \
                     accepted a different one in ballot {earlier}",
                    slot.0
                )
            })?;
        }
        let proposed = observed.ballots.or_default(ballot).proposed.replace(entry);
        require(proposed.is_none_or(|proposed| proposed == entry), "X5", || {
            format!("{node} proposed two different entries for slot {} in ballot {ballot}", slot.0)
        })
    }

    fn on_chosen(&mut self, node: NodeId, slot: Slot, ballot: Ballot, entry: u64) -> Result<(), Breach> {
        let servers = self.servers.len();
        let Some(observed) = self.slot(slot) else { return Ok(()) };
        let proposed = observed.ballots.get(&ballot).and_then(|round| round.proposed);
        require(observed.has_majority(ballot, servers) && proposed == Some(entry), "X2", || {
            format!(
                "{node} considered slot {} chosen in ballot {ballot}, but no majority had accepted it",
                slot.0
            )
        })
    }

    fn on_committed(&mut self, node: NodeId, slot: Slot) -> Result<(), Breach> {
        let server = self.server(node);
        let before = server.committed;
        require(slot > before, "X3", || {
            format!(
                "{node} moved its commit index from slot {} to slot {}, although only a newer state may replace its own",
                before.0, slot.0
            )
        })?;
        server.committed = slot;
        Ok(())
    }

    /// Checks that a newly persisted snapshot is ahead of the previous one and covers only committed slots.
    fn on_snapshot_written(&mut self, node: NodeId, last: Slot) -> Result<(), Breach> {
        let server = self.server(node);
        let (before, committed) = (server.snapshot, server.committed);
        require(last > before, "X3", || {
            format!("{node} replaced its snapshot up to slot {} with one up to slot {}", before.0, last.0)
        })?;
        require(last <= committed, "X3", || {
            format!(
                "{node} has a snapshot up to slot {}, but has committed only up to {}",
                last.0, committed.0
            )
        })?;
        server.snapshot = last;
        server.accepted.forget_up_to(&last);
        Ok(())
    }

    /// Checks that a loaded snapshot contains the same state as every other replica had at its slot.
    fn on_snapshot_restored(
        &mut self,
        node: NodeId,
        last: Slot,
        state: u64,
        version: u64,
    ) -> Result<(), Breach> {
        let server = self.server(node);
        let before = server.applied;
        require(last >= before, "X3", || {
            format!("{node} had applied slot {}, but reverted to the state at slot {}", before.0, last.0)
        })?;
        (server.applied, server.version) = (last, version);
        // The sessions in the snapshot are checked indirectly, through the state digest and later versions.
        server.sessions.clear();
        self.version_restored = self.version_restored.max(version);
        let Some(observed) = self.slot(last) else { return Ok(()) };
        let other = *observed.state.get_or_insert(state);
        require(other == state, "X6", || {
            format!(
                "{node} loaded a snapshot up to slot {} with other data or client sessions than another server had \
                 at that slot",
                last.0
            )
        })
    }

    fn on_applied(&mut self, node: NodeId, slot: Slot, entry: u64, state: u64) -> Result<(), Breach> {
        let server = self.server(node);
        let (before, committed) = (server.applied, server.committed);
        require(slot == before.next(), "X3", || {
            format!("{node} applied slot {}, immediately followed by slot {}", before.0, slot.0)
        })?;
        require(slot <= committed, "X3", || {
            format!("{node} applied slot {}, but has committed only up to {}", slot.0, committed.0)
        })?;
        server.applied = slot;
        let Some(observed) = self.slot(slot) else { return Ok(()) };
        let Some((ballot, chosen)) = observed.chosen else {
            return require(false, "X2", || {
                format!("{node} applied slot {}, for which no majority had accepted an entry", slot.0)
            });
        };
        require(chosen == entry, "X1", || {
            format!(
                "{node} applied an entry at slot {} that differs from the one a majority accepted in \
                 ballot {ballot}",
                slot.0
            )
        })?;
        let other = *observed.state.get_or_insert(state);
        require(other == state, "X6", || {
            format!("{node} and another server have different data or client sessions after slot {}", slot.0)
        })
    }

    fn on_executed(&mut self, node: NodeId, version: u64, mutation: Mutation) -> Result<(), Breach> {
        let server = self.server(node);
        let Mutation { client, seq, reply } = mutation;
        let before = server.version;
        require(version == before + 1, "E2", || {
            format!("{node} went from version {before} of its data to version {version}")
        })?;
        server.version = version;
        let last = server.sessions.insert(client, seq).unwrap_or(0);
        require(last < seq, "E1", || match last == seq {
            true => format!("{node} executed a request of client {} a second time", client.number()),
            false => {
                format!(
                    "{node} executed a request of client {} after a later request of that client",
                    client.number()
                )
            }
        })?;
        let is_backup = server.is_backup;
        if self.mutations.get(&version) == Some(&mutation) {
            // Another server has executed this mutation before.
            if !is_backup {
                self.tentative.remove(&version);
            }
            return Ok(());
        }
        if version <= self.versions_forgotten || !self.counts(is_backup, version, mutation) {
            return Ok(());
        }
        let known = *self.mutations.or_insert_with(version, || mutation);
        require((known.client, known.seq) == (client, seq), "E2", || {
            format!(
                "{node} executed a request of client {} in position {version} of the order of all writes, although \
                 another write already had that position",
                client.number()
            )
        })?;
        require(known.reply == reply, "E3", || {
            format!(
                "{node} and another server computed different results for a request of client {}",
                client.number()
            )
        })?;
        let other = *self.versions.entry((client, seq)).or_insert(version);
        require(other == version, "E2", || {
            format!(
                "a request of client {} was executed twice, in positions {other} and {version} of the order of all writes",
                client.number()
            )
        })?;
        if self.mutations.len() > MUTATIONS_MAX {
            let (oldest, forgotten) = self.mutations.pop_first().expect("a full map is not empty");
            self.versions.remove(&(forgotten.client, forgotten.seq));
            self.tentative.remove(&oldest);
            self.versions_forgotten = oldest;
        }
        Ok(())
    }

    /// Returns true if this execution should be compared with earlier ones. A mutation executed only by backups may be
    /// superseded if the primary dies and the backup is dropped from the view.
    fn counts(&mut self, is_backup: bool, version: u64, mutation: Mutation) -> bool {
        let Mutation { client, seq, .. } = mutation;
        let elsewhere = self.versions.get(&(client, seq)).copied().filter(|other| *other != version);
        let differs = |known: &Mutation| (known.client, known.seq) != (client, seq);
        let in_its_place = self.mutations.get(&version).filter(|known| differs(known)).map(|_| version);
        for conflict in [elsewhere, in_its_place].into_iter().flatten() {
            if self.tentative.remove(&conflict) {
                let known = self.mutations.remove(&conflict).expect("tentative versions are known");
                self.versions.remove(&(known.client, known.seq));
            } else if is_backup {
                return false;
            }
        }
        if !is_backup {
            self.tentative.remove(&version);
        } else if !self.mutations.contains_key(&version) {
            self.tentative.insert(version);
        }
        true
    }

    fn on_reply(&mut self, node: NodeId, sent: Mutation) -> Result<(), Breach> {
        let Mutation { client, seq, reply } = sent;
        let Some(version) = self.versions.get(&(client, seq)) else {
            return require(self.versions_forgotten > 0 || self.is_version_missing(), "E4", || {
                format!(
                    "{node} answered a request of client {} before any server had executed it",
                    client.number()
                )
            });
        };
        let executed = self.mutations.get(version).expect("both maps know the same mutations");
        require(executed.reply == reply, "E3", || {
            format!(
                "{node} answered a request of client {} with another result than its execution had produced",
                client.number()
            )
        })
    }

    /// Returns true if some mutation was never observed. This happens when the only replica that executed it crashed
    /// after persisting a snapshot but before releasing its events.
    fn is_version_missing(&self) -> bool {
        let known = self.mutations.range(..=self.version_restored).count() as u64;
        known < self.version_restored
    }

    /// Returns true if the server belongs to this group.
    pub fn watches(&self, node: NodeId) -> bool {
        self.servers.contains_key(&node)
    }
}

#[cfg(test)]
mod tests;
