//! A group leader's background tasks: polling for configurations, migrating shards and completing transactions.
//!
//! The leader proposes commands and retransmits messages until it gets a response. All decisions are made when a
//! command is applied. Votes and acknowledgements are kept only in memory, so a new leader collects them again.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::group::GroupContext;
use super::group::{GroupConfig, GroupReplica, GroupTimer};
use super::state::{ApplyContext, Holding, LeaderAction};
use super::transaction::Coordination;
use crate::bugs::Bug;
use crate::configuration::Configuration;
use crate::event::{Event, ShardEvent};
use crate::ids::{Attempt, GroupId, ShardId, TransactionId};
use crate::message::{
    Assignment, Commit, ControllerMessage, GroupCommand, GroupMessage, Message, PeerMessage, Transaction,
};
use crate::node::{Context, NodeId};
use crate::session::Shard;
use crate::vec_map::{VecMap, VecSet};

/// The polling interval for the next configuration, in ticks.
const CONFIGURATION_TICKS: u64 = 4;
/// The retransmission timeout, in ticks.
const RESEND_TICKS: u64 = 2;
/// How many ticks to wait for another group's presumed leader before trying its next replica.
const PEER_TIMEOUT_TICKS: u64 = 2;
/// The number of ticks before a participant asks for a decision again.
const DECISION_TICKS: u64 = 6;
/// How many ticks a coordinator waits for votes before it aborts.
const VOTE_TIMEOUT_TICKS: u64 = 15;

/// The participants' responses for one transaction attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Votes {
    yes: VecMap<GroupId, Arc<[Assignment]>>,
    refused: bool,
    /// The participants that have applied the decision.
    finished: VecSet<GroupId>,
    /// The tick at which this leader first saw the attempt.
    first_tick: u64,
}

/// The presumed leader of another group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct PeerLeader {
    /// The index of the replica in its group.
    index: usize,
    /// The tick of the first message sent to the replica since we last heard from it. Only leaders send messages, so we
    /// switch replicas only after a period of silence. Otherwise, several messages in one tick could skip past the
    /// leader.
    asked_at: Option<u64>,
}

/// Volatile leader state, which is not replicated and is discarded when the leader steps down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LeaderState {
    ticks: u64,
    /// The next configuration, if the controller has sent it.
    pub(super) next: Option<Arc<Configuration>>,
    votes: VecMap<(TransactionId, Attempt), Votes>,
    /// The tick at which this leader first saw each prepared transaction awaiting a decision.
    undecided_since: VecMap<(TransactionId, Attempt), u64>,
    /// The presumed leader of each of the other groups.
    peer_leaders: VecMap<GroupId, PeerLeader>,
}

impl LeaderState {
    fn votes(&mut self, id: TransactionId, attempt: Attempt) -> &mut Votes {
        let first_tick = self.ticks;
        self.votes.entry((id, attempt)).or_insert_with(|| Votes { first_tick, ..Votes::default() })
    }
}

impl GroupReplica {
    /// Runs the leader's periodic tasks: configuration polling, shard migration and open transactions.
    pub(super) fn on_tick(&mut self, context: &mut Context<'_, Self>) {
        if !self.is_leading() {
            return;
        }
        context.effects.arm_after(GroupTimer::Tick, context.config.tick);
        self.leader.ticks += 1;
        let ticks = self.leader.ticks;
        if ticks % CONFIGURATION_TICKS == 1 {
            self.request_configuration(context);
        }
        self.propose_next_configuration(context);
        if ticks.is_multiple_of(RESEND_TICKS) {
            self.send_shards(context);
        }
        let ids: Vec<TransactionId> = self.state.coordinating.keys().copied().collect();
        for id in ids {
            self.coordinate(context, id, ticks.is_multiple_of(RESEND_TICKS));
        }
        self.request_decisions(context);
        let open = &self.state.coordinating;
        self.leader.votes.retain(|(id, attempt), _| {
            open.get(id).is_some_and(|coordination| coordination.transaction.attempt == *attempt)
        });
        let prepared = &self.state.prepared;
        self.leader.undecided_since.retain(|(id, attempt), _| {
            prepared.get(id).is_some_and(|prepared| prepared.transaction.attempt == *attempt)
        });
    }

    /// Requests the next configuration from the controller.
    fn request_configuration(&mut self, context: &mut Context<'_, Self>) {
        if self.leader.next.is_some() {
            return;
        }
        let next = self.state.configuration.num + 1;
        let num = (!context.has(Bug::ConfigurationSkipped)).then_some(next);
        let turn = usize::try_from(self.leader.ticks / CONFIGURATION_TICKS).unwrap_or(0);
        let replica = context.config.controllers[turn % context.config.controllers.len()];
        let fetch = ControllerMessage::Fetch { group: Some(context.config.group), num };
        context.effects.send(replica, Message::Controller(fetch));
    }

    /// Handles a configuration from the controller.
    pub(super) fn on_configuration(
        &mut self,
        context: &mut Context<'_, Self>,
        configuration: Arc<Configuration>,
    ) {
        let (present, bugs) = (self.state.configuration.num, context.config.paxos.bugs);
        let skips = bugs.has(Bug::ConfigurationSkipped) && configuration.num > present;
        if !self.is_leading() || (configuration.num != present + 1 && !skips) {
            return;
        }
        if bugs.has(Bug::ConfigurationOutsideLog) {
            let mut apply = ApplyContext::new(self.applied, bugs);
            self.state.apply(&mut apply, &GroupCommand::Configure(configuration));
            return;
        }
        self.leader.next = Some(configuration);
        self.propose_next_configuration(context);
    }

    /// Proposes the next configuration as soon as it can take effect.
    fn propose_next_configuration(&mut self, context: &mut Context<'_, Self>) {
        let Some(next) = self.leader.next.clone() else { return };
        if next.num <= self.state.configuration.num {
            self.leader.next = None;
            self.request_configuration(context);
            return;
        }
        if self.state.admits(&next, context.config.paxos.bugs) {
            self.propose(context, GroupCommand::Configure(next));
        }
    }

    /// Sends shards to their new owners.
    fn send_shards(&mut self, context: &mut Context<'_, Self>) {
        let num = self.state.configuration.num;
        let leaving = self.state.holdings.iter().filter_map(|(shard, holding)| match holding {
            Holding::Outgoing { to, frozen } => Some((*shard, *to, Arc::clone(frozen))),
            Holding::Serving(_) | Holding::Incoming { .. } => None,
        });
        let leaving: Vec<(ShardId, GroupId, Arc<Shard>)> = leaving.collect();
        for (shard, to, frozen) in leaving {
            let payload = self.state.payload(&frozen, context.config.paxos.bugs);
            context.effects.event(Event::Shard(ShardEvent::TransferSent { num, shard }));
            self.send_to_group(context, to, PeerMessage::Transfer { num, shard, payload }, true);
            if context.has(Bug::DroppedBeforeAcknowledged) {
                self.propose(context, GroupCommand::Gone { num, shard });
            }
        }
    }

    /// Advances a transaction that this group coordinates: requests votes, decides, or resends the decision.
    fn coordinate(&mut self, context: &mut Context<'_, Self>, id: TransactionId, resend: bool) {
        let Some(coordination) = self.state.coordinating.get(&id).cloned() else { return };
        let attempt = coordination.transaction.attempt;
        let votes = self.leader.votes(id, attempt).clone();
        let Coordination { transaction, participants, commit, .. } = coordination;
        if let Some(commit) = commit {
            let behind: Vec<GroupId> =
                participants.iter().copied().filter(|group| !votes.finished.contains(group)).collect();
            if behind.is_empty() {
                self.propose(context, GroupCommand::Forget { id, attempt });
            } else if resend {
                for group in behind {
                    let decision = PeerMessage::Decision { id, attempt, commit: Some(commit.clone()) };
                    self.send_to_group(context, group, decision, true);
                }
            }
            return;
        }
        let missing: Vec<GroupId> =
            participants.iter().filter(|group| !votes.yes.contains_key(group)).copied().collect();
        let excused = usize::from(context.has(Bug::DecidedBeforeAllVotes));
        if votes.refused || self.leader.ticks > votes.first_tick + VOTE_TIMEOUT_TICKS {
            self.propose(context, GroupCommand::Decide { id, attempt, commit: None });
        } else if missing.len() <= excused {
            let read: Vec<Assignment> =
                votes.yes.values().flat_map(|values| values.iter().cloned()).collect();
            let commit = Some(self.state.resolve(&transaction.request, &read));
            self.propose(context, GroupCommand::Decide { id, attempt, commit });
        } else if resend {
            for group in missing {
                let is_repeated = self.leader.ticks > votes.first_tick;
                self.send_to_group(context, group, PeerMessage::Prepare(transaction.clone()), is_repeated);
            }
        }
    }

    /// Asks the coordinators of prepared transactions whether to commit or abort.
    fn request_decisions(&mut self, context: &mut Context<'_, Self>) {
        let ticks = self.leader.ticks;
        let open: Vec<(Transaction, Arc<[Assignment]>)> = self
            .state
            .prepared
            .values()
            .map(|prepared| (prepared.transaction.clone(), Arc::clone(&prepared.values)))
            .collect();
        for (transaction, values) in open {
            let (id, attempt, to) = (transaction.id(), transaction.attempt, transaction.coordinator);
            let since = *self.leader.undecided_since.entry((id, attempt)).or_insert(ticks);
            let waited = ticks - since;
            if waited == 0 || !waited.is_multiple_of(DECISION_TICKS) {
                continue;
            }
            if context.has(Bug::UnlockedOnTimeout) {
                let finish = GroupCommand::Finish { id, attempt, commit: None, coordinator: to };
                self.propose(context, finish);
                continue;
            }
            self.send_to_group(context, to, PeerMessage::Vote { id, attempt, values: Some(values) }, true);
        }
    }

    /// Handles a message from another group.
    pub(super) fn on_peer(
        &mut self,
        context: &mut Context<'_, Self>,
        from: NodeId,
        peer: GroupId,
        message: PeerMessage,
    ) {
        if let Some(index) = members(context.config, peer).iter().position(|member| *member == from) {
            self.leader.peer_leaders.insert(peer, PeerLeader { index, asked_at: None });
        }
        if !self.is_leading() {
            return;
        }
        match message {
            PeerMessage::Transfer { num, shard, payload } => {
                self.on_transfer(context, peer, num, shard, payload);
            }
            PeerMessage::TransferAck { num, shard } => {
                let is_outgoing = matches!(self.state.holdings.get(&shard), Some(Holding::Outgoing { to, .. }) if *to == peer);
                if is_outgoing && num == self.state.configuration.num {
                    self.propose(context, GroupCommand::Gone { num, shard });
                }
            }
            PeerMessage::Prepare(transaction) => self.on_prepare(context, peer, transaction),
            PeerMessage::Vote { id, attempt, values } => {
                self.on_vote(context, peer, id, attempt, values);
            }
            PeerMessage::Decision { id, attempt, commit } => {
                self.on_decision(context, peer, id, attempt, commit);
            }
            PeerMessage::Finished { id, attempt } => {
                if self.state.coordinating.contains_key(&id) {
                    self.leader.votes(id, attempt).finished.insert(peer);
                    self.coordinate(context, id, false);
                }
            }
        }
    }

    fn on_transfer(
        &mut self,
        context: &mut Context<'_, Self>,
        peer: GroupId,
        num: u64,
        shard: ShardId,
        payload: Arc<Shard>,
    ) {
        let (present, bugs) = (self.state.configuration.num, context.config.paxos.bugs);
        let is_served = matches!(self.state.holdings.get(&shard), Some(Holding::Serving(_)));
        let is_awaited = matches!(self.state.holdings.get(&shard), Some(Holding::Incoming { .. }));
        if (num == present && is_awaited) || (is_served && bugs.has(Bug::StaleInstall)) {
            self.propose(context, GroupCommand::Install { num, shard, payload });
            if bugs.has(Bug::AcknowledgedBeforeInstalled) {
                self.send_to_group(context, peer, PeerMessage::TransferAck { num, shard }, false);
            }
        } else if num < present || (num == present && is_served) {
            self.send_to_group(context, peer, PeerMessage::TransferAck { num, shard }, false);
        }
    }

    fn on_prepare(&mut self, context: &mut Context<'_, Self>, peer: GroupId, transaction: Transaction) {
        let (id, attempt, bugs) = (transaction.id(), transaction.attempt, context.config.paxos.bugs);
        let vote = match self.state.early_vote(&transaction, bugs) {
            Some(vote) => Some(vote),
            // The next configuration waits for the open transactions to end, so no new one may begin.
            None if self.leader.next.is_some() && !bugs.has(Bug::ReconfigurationIgnoresLocks) => Some(None),
            None => None,
        };
        if let Some(values) = vote {
            self.send_to_group(context, peer, PeerMessage::Vote { id, attempt, values }, false);
            return;
        }
        if bugs.has(Bug::VoteBeforeLogged) {
            let values = Some(self.state.values_read(&transaction.request.operation));
            self.send_to_group(context, peer, PeerMessage::Vote { id, attempt, values }, false);
        }
        self.propose(context, GroupCommand::Prepare(transaction));
    }

    fn on_vote(
        &mut self,
        context: &mut Context<'_, Self>,
        peer: GroupId,
        id: TransactionId,
        attempt: Attempt,
        values: Option<Arc<[Assignment]>>,
    ) {
        let known = self.state.coordinating.get(&id).filter(|known| known.transaction.attempt == attempt);
        match known {
            Some(Coordination { commit: Some(commit), .. }) => {
                let commit = Some(commit.clone());
                self.send_to_group(context, peer, PeerMessage::Decision { id, attempt, commit }, false);
            }
            Some(Coordination { commit: None, .. }) => {
                let votes = self.leader.votes(id, attempt);
                match values {
                    Some(values) => drop(votes.yes.insert(peer, values)),
                    None => votes.refused = true,
                }
                self.coordinate(context, id, false);
            }
            // A participant that voted no does not wait for a decision.
            None if values.is_none() => {}
            None if context.has(Bug::PresumedAbortFromMemory) => {
                let abort = PeerMessage::Decision { id, attempt, commit: None };
                self.send_to_group(context, peer, abort, false);
            }
            None => {
                self.propose(context, GroupCommand::Inquire { id, attempt, from: peer });
            }
        }
    }

    fn on_decision(
        &mut self,
        context: &mut Context<'_, Self>,
        peer: GroupId,
        id: TransactionId,
        attempt: Attempt,
        commit: Option<Commit>,
    ) {
        let is_open = self.state.prepared.contains_key(&id);
        if !is_open && context.has(Bug::FinishAcknowledgedFromMemory) {
            self.send_to_group(context, peer, PeerMessage::Finished { id, attempt }, false);
            return;
        }
        self.propose(context, GroupCommand::Finish { id, attempt, commit, coordinator: peer });
    }

    /// Performs an action produced by an applied command, such as replying to a client or messaging another group.
    pub(super) fn perform(&mut self, context: &mut Context<'_, Self>, action: LeaderAction) {
        match action {
            LeaderAction::Answer { id, outcome } => self.answer_client(context, id, outcome),
            LeaderAction::Begun { id } => self.coordinate(context, id, true),
            LeaderAction::Send { to, message } => self.send_to_group(context, to, message, false),
        }
    }

    /// Sends a message to a group's presumed leader. If that replica is unresponsive, a retransmission tries the next
    /// one.
    fn send_to_group(
        &mut self,
        context: &mut Context<'_, Self>,
        to: GroupId,
        message: PeerMessage,
        is_repeated: bool,
    ) {
        let members = members(context.config, to);
        if members.is_empty() {
            return;
        }
        let ticks = self.leader.ticks;
        let peer_leader = self.leader.peer_leaders.entry(to).or_default();
        let is_silent = peer_leader.asked_at.is_some_and(|asked| ticks >= asked + PEER_TIMEOUT_TICKS);
        if is_repeated && is_silent {
            *peer_leader = PeerLeader { index: (peer_leader.index + 1) % members.len(), asked_at: None };
        }
        peer_leader.asked_at.get_or_insert(ticks);
        let member = members[peer_leader.index % members.len()];
        let message = GroupMessage::Peer { from: context.config.group, message };
        context.effects.send(member, Message::Group { group: to, message });
    }
}

fn members(config: &GroupConfig, group: GroupId) -> &[NodeId] {
    config.directory.get(&group).map_or(&[], Vec::as_slice)
}
