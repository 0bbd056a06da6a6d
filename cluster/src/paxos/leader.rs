//! The leader: phase 2 of Paxos, heartbeats and retransmissions.
//!
//! A leader proposes one entry per slot, and skips slots that were chosen before its election. It counts its own vote
//! in the step that persists the entry, so any messages resulting from that vote are held until the write is durable.

use alloc::vec::Vec;

use super::log::pages;
use super::reads::HeartbeatReply;
use super::{Paxos, PaxosContext, Record, ReplicaRole, Timer};
use crate::bugs::Bug;
use crate::event::{Event, StepDownReason};
use crate::ids::{Ballot, Slot};
use crate::message::{Command, Entry, PaxosMessage};
use crate::node::NodeId;
use crate::sorted_map::SortedMap;
use crate::vec_map::{VecMap, VecSet};

/// An entry that the leader has proposed and that is not yet chosen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposal<C> {
    pub(super) entry: Entry<C>,
    /// The replicas that accepted the entry, in ascending order.
    voters: Vec<NodeId>,
    /// True if the resend timer has fired since the entry was sent.
    is_overdue: bool,
}

/// The state of a leader in phase 2.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Leader<C> {
    pub(super) ballot: Ballot,
    /// The last slot chosen before the election. The leader learns the entries up to this slot instead of proposing
    /// them.
    pub(super) chosen_before: Slot,
    pub(super) next: Slot,
    pub(super) proposals: SortedMap<Slot, Proposal<C>>,
    /// The last slot that phase 1 reported as accepted or chosen. Any slot up to this one may hold an acknowledged
    /// write.
    pub(super) recovered: Slot,
    /// The replicas that have responded in the current election period.
    pub(super) heard_from: VecSet<NodeId>,
    /// The number of the latest heartbeat round.
    pub(super) round: u64,
    /// The latest heartbeat round that a pending read is waiting for.
    pub(super) wanted_round: u64,
    pub(super) heartbeat_replies: VecMap<NodeId, HeartbeatReply>,
}

impl<C: Command> Paxos<C> {
    /// Proposes a command in the next free slot. Returns `None` if the replica is not the leader or its log is full.
    pub fn propose(&mut self, context: &mut PaxosContext<'_, C>, command: C) -> Option<Slot> {
        let ReplicaRole::Leader(leader) = &mut self.role else { return None };
        let slot = leader.next;
        if !self.log.has_room(slot, &context.config.limits)
            || leader.proposals.len() >= context.config.limits.in_flight_max
        {
            context.effects.event(Event::LogFull { slot });
            return None;
        }
        assert!(
            slot > leader.chosen_before,
            "no proposal is made in a slot that was chosen before the election"
        );
        leader.next = slot.next();
        self.send_proposals(context, [(slot, Entry::Command(command))].into());
        Some(slot)
    }

    /// Phase 2a: accepts the entries locally and sends them to the other replicas.
    pub(super) fn send_proposals(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        entries: Vec<(Slot, Entry<C>)>,
    ) {
        if entries.is_empty() {
            return;
        }
        let ReplicaRole::Leader(leader) = &mut self.role else { panic!("only a leader proposes") };
        let ballot = leader.ballot;
        if leader.proposals.is_empty() {
            context.effects.arm_after(Timer::Resend, context.config.timing.resend);
        }
        let slots: Vec<Slot> = entries.iter().map(|(slot, _)| *slot).collect();
        for (slot, entry) in &entries {
            let proposal =
                Proposal { entry: entry.clone(), voters: [context.config.id].into(), is_overdue: false };
            let old = leader.proposals.insert(*slot, proposal);
            assert!(old.is_none(), "a ballot has one entry per slot");
            self.log.accept(*slot, ballot, entry.clone());
            if !context.has(Bug::OwnVoteNotPersisted) {
                context.effects.persist(Record::Accept { slot: *slot, ballot, entry: entry.clone() });
            }
            context.effects.event(Event::ProposalSent { ballot, slot: *slot, entry: entry.digest() });
        }
        context.effects.event(Event::AcceptedSent { ballot, slots: slots.clone() });
        let commit = self.log.commit();
        for (first, page) in pages(entries, &context.config.limits) {
            for peer in context.config.peers() {
                let message = PaxosMessage::Accept { ballot, first, entries: page.clone(), commit };
                context.effects.send(peer, message);
            }
        }
        self.count_votes(context, &slots);
    }

    /// Phase 2b: counts the votes of an acceptor. Votes from other ballots do not count.
    pub(super) fn on_accepted(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        slots: &[Slot],
        commit: Slot,
    ) {
        let ReplicaRole::Leader(leader) = &mut self.role else { return };
        if ballot != leader.ballot && !context.has(Bug::AcceptedAcrossBallots) {
            return;
        }
        leader.heard_from.insert(from);
        for slot in slots {
            let Some(proposal) = leader.proposals.get_mut(slot) else { continue };
            if !proposal.voters.contains(&from) || context.has(Bug::PeerCountedTwice) {
                let place = proposal.voters.partition_point(|voter| *voter <= from);
                proposal.voters.insert(place, from);
            }
        }
        self.count_votes(context, slots);
        self.request_chosen(context, from, commit);
    }

    /// Marks entries with a quorum of votes as chosen.
    fn count_votes(&mut self, context: &mut PaxosContext<'_, C>, slots: &[Slot]) {
        let ReplicaRole::Leader(leader) = &mut self.role else { panic!("only a leader counts votes") };
        for slot in slots {
            let has_quorum = |proposal: &Proposal<C>| proposal.voters.len() >= context.config.quorum();
            if !leader.proposals.get(slot).is_some_and(has_quorum) {
                continue;
            }
            let proposal = leader.proposals.remove(slot).expect("the proposal exists");
            let (ballot, entry) = (leader.ballot, proposal.entry.digest());
            context.effects.event(Event::Chosen { slot: *slot, ballot, entry });
            self.log.choose(*slot, proposal.entry);
        }
        self.advance(context);
    }

    /// Removes proposals whose slots are known to be chosen.
    pub(super) fn forget_chosen_proposals(&mut self) {
        let ReplicaRole::Leader(leader) = &mut self.role else { return };
        let log = &self.log;
        leader.proposals.retain(|slot, _| !log.is_chosen(*slot));
        assert!(
            leader.next > leader.chosen_before,
            "new slots are above those that were chosen before the election"
        );
    }

    /// Handles a follower's reply to a heartbeat.
    pub(super) fn on_heartbeat_ack(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        commit: Slot,
        answer: HeartbeatReply,
    ) {
        let ReplicaRole::Leader(leader) = &mut self.role else { return };
        if ballot == leader.ballot {
            leader.heard_from.insert(from);
            self.note_heartbeat_reply(context, from, answer);
            self.request_chosen(context, from, commit);
        }
    }

    /// Starts a round of heartbeats.
    pub(super) fn send_heartbeats(&mut self, context: &mut PaxosContext<'_, C>) {
        let ReplicaRole::Leader(leader) = &mut self.role else { return };
        leader.round += 1;
        let (ballot, id, sent) = (leader.ballot, leader.round, Self::stamp(context.config, context.now));
        self.requested = None;
        let commit = self.log.commit();
        for peer in context.config.peers() {
            context.effects.send(peer, PaxosMessage::Heartbeat { ballot, commit, id, sent });
        }
        context.effects.arm_after(Timer::Heartbeat, context.config.timing.heartbeat);
    }

    /// Steps down if no majority responded in this election period, or if the leader cannot fetch earlier chosen
    /// entries.
    pub(super) fn check_leadership(&mut self, context: &mut PaxosContext<'_, C>) {
        let ReplicaRole::Leader(leader) = &mut self.role else {
            panic!("only a leader has election periods")
        };
        leader.heard_from.insert(context.config.id);
        if leader.heard_from.len() < context.config.quorum() && !context.has(Bug::LeaderNeverStepsDown) {
            self.step_down(context, StepDownReason::Unheard);
            return;
        }
        if self.log.commit() < leader.chosen_before {
            self.step_down(context, StepDownReason::Behind);
            return;
        }
        leader.heard_from.clear();
        context.effects.arm_after(Timer::Election, context.config.timing.election_min);
    }

    /// Retransmits unacknowledged messages.
    pub(super) fn on_resend_timer(&mut self, context: &mut PaxosContext<'_, C>) {
        let commit = self.log.commit();
        match &mut self.role {
            ReplicaRole::Follower => return,
            ReplicaRole::Candidate(candidate) => {
                for (peer, progress) in
                    candidate.promises.iter().filter(|(_, progress)| !progress.is_complete)
                {
                    let message = PaxosMessage::Prepare { ballot: candidate.ballot, from: progress.next };
                    context.effects.send(*peer, message);
                }
            }
            ReplicaRole::Leader(leader) => {
                if leader.proposals.is_empty() {
                    return;
                }
                for peer in context.config.peers() {
                    leader.resend_to(context, peer, commit);
                }
                leader.proposals.values_mut().for_each(|proposal| proposal.is_overdue = true);
            }
        }
        context.effects.arm_after(Timer::Resend, context.config.timing.resend);
    }
}

impl<C: Command> Leader<C> {
    fn resend_to(&self, context: &mut PaxosContext<'_, C>, peer: NodeId, commit: Slot) {
        assert_ne!(peer, context.config.id, "the leader's own vote is already counted");
        let most = context.config.limits.resend_batches_max * context.config.limits.batch_entries_max;
        let unanswered: Vec<(Slot, Entry<C>)> = self
            .proposals
            .iter()
            .filter(|(_, proposal)| proposal.is_overdue && !proposal.voters.contains(&peer))
            .take(most)
            .map(|(slot, proposal)| (*slot, proposal.entry.clone()))
            .collect();
        for (first, entries) in pages(unanswered, &context.config.limits)
            .into_iter()
            .take(context.config.limits.resend_batches_max)
        {
            context.effects.send(peer, PaxosMessage::Accept { ballot: self.ballot, first, entries, commit });
        }
    }
}
