//! A replica in `paxos` mode: Multi-Paxos, a state machine and the pending client requests.
//!
//! The leader proposes each request, every replica executes it when its slot is applied, and the leader replies to the
//! client. The replicated state machine can be any [`Machine`]. It is kept in memory: after a restart, the replica
//! loads the latest snapshot and replays the log entries known to be chosen.

mod pending_requests;

use alloc::vec::Vec;
use core::fmt::Debug;
use core::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::pending_requests::PendingRequests;
use crate::bugs::{Bug, Bugs};
use crate::configuration::Administration;
use crate::digest::Digest;
use crate::event::Event;
use crate::explored::Explored;
use crate::ids::{Ballot, Slot};
use crate::key_value::{Operation, Reply};
use crate::message::{Command, Entry, Message, PaxosMessage};
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Stored};
use crate::paxos::WithPaxos;
use crate::paxos::{self, EmbedsPaxos, Paxos, ReadPermit};
pub use crate::paxos::{Config as ReplicaConfig, Timer as ReplicaTimer, identity_records};
use crate::replies::PendingRequest;
use crate::replies::Replies;
use crate::session::{Execution, Outcome, Request, Shard};

pub use crate::server_view::ServerView;

/// An on-disk record for a replica whose log holds client requests.
pub type ReplicaRecord = paxos::Record<Request>;

impl Command for Request {
    fn digest(&self) -> u64 {
        Request::digest(self)
    }

    fn size_bytes(&self) -> usize {
        24 + self.operation.size_bytes()
    }
}

/// A replicated state machine that executes every mutation at most once.
pub trait Machine: Clone + Eq + Hash + Debug + Default + Serialize + DeserializeOwned + 'static {
    /// Executes a request at most once. `replica` matters only for planted bugs.
    fn execute(&mut self, request: &Request, bugs: Bugs, replica: NodeId) -> Execution;
    /// Returns the reply that the operation would produce, without changing the state.
    fn evaluate(&self, operation: &Operation) -> Reply;
    /// Returns the shard that stores the client sessions. A `Shard` returns itself.
    fn sessions(&self) -> &Shard;
    /// Returns the client sessions mutably. Used only by planted bugs.
    fn sessions_mut(&mut self) -> &mut Shard;
    /// Returns a digest of the whole state machine, sessions included.
    fn digest(&self) -> u64;
    /// Returns a copy of the state without its sessions. Used only by planted bugs.
    #[must_use]
    fn without_sessions(&self) -> Self;
}

impl Machine for Shard {
    fn execute(&mut self, request: &Request, bugs: Bugs, _replica: NodeId) -> Execution {
        self.execute(request, bugs)
    }

    fn evaluate(&self, operation: &Operation) -> Reply {
        self.data().evaluate(operation)
    }

    fn sessions(&self) -> &Shard {
        self
    }

    fn sessions_mut(&mut self) -> &mut Shard {
        self
    }

    fn digest(&self) -> u64 {
        self.digest()
    }

    fn without_sessions(&self) -> Self {
        self.without_sessions()
    }
}

/// The state of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replica<M = Shard> {
    paxos: Paxos<Request>,
    machine: M,
    applied: Slot,
    incarnation: u64,
    /// The requests waiting for their slot to be applied or for a heartbeat round to be confirmed.
    pending: PendingRequests<PendingRequest>,
}

impl<M: Machine> Node for Replica<M> {
    type Config = ReplicaConfig;
    type Message = Message;
    type Timer = ReplicaTimer;
    type Record = ReplicaRecord;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &ReplicaConfig,
        incarnation: u64,
        disk: &[Stored<ReplicaRecord>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let context = &mut Context { config, now: Micros(0), effects };
        let paxos = context.with_paxos(|context| Paxos::start(context, incarnation, disk));
        let (machine, pending) = (M::default(), PendingRequests::default());
        // Only this bug uses the incarnation number. Zeroing it otherwise lets a restart reach an already visited
        // state.
        let incarnation = if config.bugs.has(Bug::HashOrderApply) { incarnation } else { 0 };
        let mut replica = Self { paxos, machine, applied: Slot::ZERO, incarnation, pending };
        if replica.restore() {
            let (last, state, version) = replica.position();
            context.effects.event(Event::SnapshotRestored { last, state, version });
        }
        replica.catch_up(context);
        replica
    }

    fn on(&mut self, config: &ReplicaConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        match input {
            Input::Message { from, message: Message::Paxos(message) } => {
                context.with_paxos(|context| self.paxos.on_message(context, from, message));
            }
            Input::Timer(timer) => context.with_paxos(|context| self.paxos.on_timer(context, timer)),
            Input::Message { from, message: Message::Request(request) } => {
                self.on_request(context, from, request);
            }
            Input::Message { .. } => {}
            Input::Invoke(never) => match never {},
        }
        self.catch_up(context);
    }
}

impl<M: Machine> EmbedsPaxos<Request> for Replica<M> {
    fn paxos_config(config: &ReplicaConfig) -> &ReplicaConfig {
        config
    }

    fn wrap_message(_config: &ReplicaConfig, message: PaxosMessage<Request>) -> Message {
        Message::Paxos(message)
    }
}

impl<M: Machine> Replica<M> {
    /// Returns the replica's Multi-Paxos state: its log, promises and role.
    pub fn paxos(&self) -> &Paxos<Request> {
        &self.paxos
    }

    /// Returns the replica's copy of the replicated state machine.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// Applies newly chosen entries, replies to clients and compacts the log. Called after each Paxos step.
    fn catch_up(&mut self, context: &mut Context<'_, Self>) {
        if !context.config.bugs.has(Bug::ReplyBySlot) {
            self.pending.set_leadership(self.paxos.leading_ballot());
        }
        if self.restore() {
            let (last, state, version) = self.position();
            context.effects.event(Event::SnapshotInstalled { last, state, version });
        }
        self.apply_chosen(context);
        self.answer_confirmed_reads(context);
        self.compact(context);
        assert!(
            self.pending.len() <= context.config.limits.in_flight_max,
            "the number of waiting clients is limited"
        );
    }

    fn position(&self) -> (Slot, u64, u64) {
        (self.applied, self.machine.digest(), self.machine.sessions().version())
    }

    /// Loads the latest snapshot if Paxos has a new one.
    fn restore(&mut self) -> bool {
        let Some(snapshot) = self.paxos.take_restored() else { return false };
        // Decoding fails only if a planted bug reads corrupt data.
        self.machine = postcard::from_bytes(&snapshot.state).unwrap_or_default();
        self.applied = snapshot.last;
        self.pending.forget_up_to(snapshot.last);
        true
    }

    /// Compacts the applied log prefix into a snapshot once the prefix is long enough.
    fn compact(&mut self, context: &mut Context<'_, Self>) {
        if !self.paxos.is_compaction_due(context.config, self.applied) {
            return;
        }
        let forgets = context.config.bugs.has(Bug::SnapshotWithoutSessions);
        let machine = if forgets { self.machine.without_sessions() } else { self.machine.clone() };
        context.with_paxos(|context| self.paxos.compact(context, self.applied, &machine));
    }

    fn on_request(&mut self, context: &mut Context<'_, Self>, from: NodeId, request: Request) {
        let is_query = matches!(request.operation, Operation::Administer(Administration::Query { .. }));
        if is_query && context.config.bugs.has(Bug::QueryFromFollower) {
            let outcome = Outcome::Reply(self.machine.evaluate(&request.operation));
            context.effects.reply(from, &request, outcome);
            return;
        }
        if self.paxos.leading_ballot().is_none() {
            self.reject(context, from, &request);
            return;
        }
        if context.config.bugs.has(Bug::LocalReads) && !request.operation.is_mutation() {
            self.answer_read(context, from, &request);
            return;
        }
        // A duplicate request needs no slot. This only saves log space; the session check at apply time is what
        // guarantees exactly-once semantics.
        if !context.config.bugs.has(Bug::NoDeduplication)
            && let Some(stored) = self.machine.sessions().stored(&request, context.config.bugs)
        {
            if let Some(outcome) = stored {
                context.effects.reply(from, &request, outcome);
            }
            return;
        }
        if let Some(pending) = self.pending.find(|pending| pending.matches(&request)) {
            pending.from = from;
            return;
        }
        if self.pending.len() >= context.config.limits.in_flight_max {
            return;
        }
        let permit = if request.operation.is_mutation() {
            ReadPermit::Propose
        } else {
            context.with_paxos(|context| self.paxos.permit_read(context))
        };
        match permit {
            ReadPermit::Now => self.answer_read(context, from, &request),
            ReadPermit::AfterRound(round) => {
                self.pending.insert_read(round, PendingRequest { request, from });
            }
            ReadPermit::Propose => self.propose(context, from, request),
        }
    }

    /// Serves a read from the applied state.
    fn answer_read(&self, context: &mut Context<'_, Self>, to: NodeId, request: &Request) {
        assert!(!request.operation.is_mutation(), "only reads go without the log");
        let outcome = Outcome::Reply(self.machine.evaluate(&request.operation));
        context.effects.reply(to, request, outcome);
    }

    /// Serves the reads whose heartbeat round has been confirmed.
    fn answer_confirmed_reads(&mut self, context: &mut Context<'_, Self>) {
        if !self.pending.has_reads() {
            return;
        }
        let confirmed = self.paxos.confirmed_round(context.config);
        while let Some(pending) = self.pending.take_confirmed_read(confirmed) {
            self.answer_read(context, pending.from, &pending.request);
        }
    }

    fn propose(&mut self, context: &mut Context<'_, Self>, from: NodeId, request: Request) {
        assert!(
            self.pending.len() < context.config.limits.in_flight_max,
            "the number of waiting clients is limited"
        );
        let slot = context.with_paxos(|context| self.paxos.propose(context, request.clone()));
        let Some(slot) = slot else { return };
        let can_guess =
            request.operation.is_mutation() && !matches!(request.operation, Operation::Cas { .. });
        if context.config.bugs.has(Bug::ReplyBeforeCommit) && can_guess {
            // The leader guesses the reply from its current state.
            let reply = self.machine.evaluate(&request.operation);
            context.effects.reply(from, &request, Outcome::Reply(reply));
            return;
        }
        self.pending.insert(slot, PendingRequest { request, from });
    }

    fn reject(&mut self, context: &mut Context<'_, Self>, to: NodeId, request: &Request) {
        let hint = self.paxos.leader_hint().filter(|hint| *hint != context.config.id);
        let outcome = Outcome::NotLeader { hint };
        let done = self.machine.sessions().session(request.client).map_or(0, |session| session.seq);
        if context.config.bugs.has(Bug::RejectionCached) && request.seq > done {
            self.machine.sessions_mut().remember(request.client, request.seq, outcome.clone());
        }
        context.effects.respond(to, request, outcome);
    }

    /// Applies all chosen entries in slot order.
    fn apply_chosen(&mut self, context: &mut Context<'_, Self>) {
        if context.config.bugs.has(Bug::AppliedAcrossHole) {
            while let Some(slot) = self.paxos.log().chosen_from(self.applied.next()) {
                self.apply_slot(context, slot);
            }
        }
        let commit = self.paxos.log().commit();
        if context.config.bugs.has(Bug::HashOrderApply) {
            let seed = Digest::new(u64::from(context.config.id.0)).word(self.incarnation);
            let mut batch: Vec<Slot> = (self.applied.0 + 1..=commit.0).map(Slot).collect();
            batch.sort_by_key(|slot| seed.word(slot.0).finish());
            batch.into_iter().for_each(|slot| self.apply_slot(context, slot));
        }
        while self.applied < commit {
            self.apply_slot(context, self.applied.next());
        }
    }

    fn apply_slot(&mut self, context: &mut Context<'_, Self>, slot: Slot) {
        self.applied = self.applied.max(slot);
        let mut early = None;
        if context.config.bugs.has(Bug::SnapshotBeforeApply) {
            early = self.paxos.log().chosen(slot).cloned();
            self.compact(context);
        }
        let entry = early.as_ref().or_else(|| self.paxos.log().chosen(slot));
        let entry = entry.expect("only chosen slots are applied");
        let pending = self.pending.take(slot);
        let execution = match entry {
            Entry::Noop => None,
            // A planted bug can read a corrupt request with sequence number 0.
            Entry::Command(request) if request.seq == 0 => None,
            Entry::Command(request) => {
                Some((request, self.machine.execute(request, context.config.bugs, context.config.id)))
            }
        };
        context.effects.event(Event::Applied { slot, entry: entry.digest(), state: self.machine.digest() });
        let Some((request, execution)) = execution else { return };
        context.effects.executed(request, &execution);
        let (Some(outcome), Some(pending)) = (execution.outcome, pending) else { return };
        if pending.matches(request) {
            context.effects.reply(pending.from, request, outcome);
        } else if context.config.bugs.has(Bug::ReplyBySlot) {
            context.effects.respond(pending.from, &pending.request, outcome);
        }
    }
}

impl<M: Machine> Explored for Replica<M> {
    fn ignores_incarnation(config: &ReplicaConfig) -> bool {
        !config.bugs.has(Bug::HashOrderApply)
    }

    fn forget_unread(&mut self, config: &ReplicaConfig) {
        self.paxos.forget_unread(config);
    }

    fn canonical_disk(config: &ReplicaConfig, records: Vec<ReplicaRecord>) -> Vec<ReplicaRecord> {
        Paxos::canonical_disk(config, records)
    }
}

impl<M: Machine> ServerView for Replica<M> {
    fn role(&self) -> &'static str {
        self.paxos.role()
    }

    fn is_leader(&self) -> bool {
        self.paxos.leading_ballot().is_some()
    }

    fn ballot(&self) -> Ballot {
        self.paxos.promised()
    }

    fn commit(&self) -> Slot {
        self.paxos.log().commit()
    }

    fn applied(&self) -> Slot {
        self.applied
    }

    fn state_digest(&self) -> u64 {
        self.machine.digest()
    }
}

#[cfg(test)]
mod tests;
