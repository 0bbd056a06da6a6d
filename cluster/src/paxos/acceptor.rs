//! The acceptor: promises ballots and accepts entries.
//!
//! The promised ballot never decreases, and proposals with lower ballots are rejected. Every accepted entry is reported
//! to the candidates of later ballots (*Paxos Made Simple*, 2.2, P1a). Promises and votes are persisted before they are
//! sent. A replica that has lost disk records does not vote.

use alloc::vec::Vec;

use super::reads::HeartbeatReply;
use super::{LeaderStatus, Paxos, PaxosContext, Record, ReplicaRole};
use crate::bugs::Bug;
use crate::event::{Event, StepDownReason};
use crate::ids::{Ballot, Slot};
use crate::message::{Command, Entry, PaxosMessage};
use crate::node::NodeId;

impl<C: Command> Paxos<C> {
    /// Phase 1b: promises the candidate's ballot, unless a higher one was promised or another leader is alive.
    pub(super) fn on_prepare(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        first: Slot,
    ) {
        if !self.can_vote {
            return;
        }
        let trusts_another = self.leading_ballot().is_some()
            || (self.leader_status == LeaderStatus::Alive && self.leader != Some(from));
        let refused = ballot < self.promised
            || (ballot > self.promised && trusts_another && !context.has(Bug::DuelingLeaders))
            || (ballot == self.promised && context.has(Bug::RepeatedPrepareRefused));
        if refused {
            context.effects.send(from, PaxosMessage::Nack { promised: self.promised });
            return;
        }
        if ballot > self.promised {
            self.promise(context, ballot);
            self.promised_page = first;
            let stood = !matches!(self.role, ReplicaRole::Follower);
            self.step_down(context, StepDownReason::Preempted);
            if stood && context.has(Bug::DuelingLeaders) {
                self.send_promise(context, from, ballot, first);
                self.start_election(context);
                return;
            }
            self.restart_election_timer(context);
        } else if first > self.promised_page {
            // The candidate is making progress through the pages, so it gets more time.
            self.promised_page = first;
            self.restart_election_timer(context);
        }
        self.send_promise(context, from, ballot, first);
    }

    fn send_promise(&mut self, context: &mut PaxosContext<'_, C>, to: NodeId, ballot: Ballot, first: Slot) {
        assert_eq!(ballot, self.promised, "the promise is for the promised ballot");
        if first <= self.log.base() {
            // After it has installed the snapshot, the candidate asks for the slots above it.
            self.offer_snapshot(context, to, first);
            return;
        }
        let page = self.log.promise_page(first, &context.config.limits);
        context.effects.event(Event::PromiseSent { ballot });
        context.effects.send(to, PaxosMessage::Promise { ballot, page });
    }

    /// Promises a higher ballot and writes the promise to the disk.
    fn promise(&mut self, context: &mut PaxosContext<'_, C>, ballot: Ballot) {
        assert!(ballot > self.promised, "a promise never decreases");
        self.promised = ballot;
        if !context.has(Bug::PromiseNotPersisted) {
            self.persist_or_defer(context, Record::Promise { ballot }, Bug::PromiseBeforeSync);
        }
    }

    /// Phase 2b: accepts the leader's entries, unless a higher ballot was promised.
    pub(super) fn on_accept(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        first: Slot,
        entries: Vec<Entry<C>>,
        commit: Slot,
    ) {
        assert!(!entries.is_empty(), "a proposal has entries");
        if !self.can_vote {
            self.leader = Some(from);
            self.learn_from_commit(context, from, ballot, commit);
            return;
        }
        if ballot < self.promised && !context.has(Bug::AcceptBelowPromise) {
            context.effects.send(from, PaxosMessage::Nack { promised: self.promised });
            return;
        }
        self.follow_leader(context, from, ballot);
        let mut slots = Vec::with_capacity(entries.len());
        for (slot, entry) in (first.0..).map(Slot).zip(entries) {
            if !self.log.has_room(slot, &context.config.limits) {
                break;
            }
            // Slots covered by the snapshot are already chosen, so they are neither persisted nor rejected.
            let is_new = slot > self.log.base() && self.log.accepted_ballot(slot) != Some(ballot);
            if is_new {
                self.log.accept(slot, ballot, entry.clone());
                self.persist_or_defer(
                    context,
                    Record::Accept { slot, ballot, entry },
                    Bug::AcceptedBeforeSync,
                );
                self.promised = self.promised.max(ballot);
            }
            slots.push(slot);
        }
        if ballot > self.promised {
            self.promise(context, ballot);
        }
        self.learn_from_commit(context, from, ballot, commit);
        if slots.is_empty() {
            return;
        }
        context.effects.event(Event::AcceptedSent { ballot, slots: slots.clone() });
        context.effects.send(from, PaxosMessage::Accepted { ballot, slots, commit: self.log.commit() });
    }

    /// Handles a heartbeat from a leader.
    pub(super) fn on_heartbeat(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        commit: Slot,
        answer: HeartbeatReply,
    ) {
        // Treat a learn request as lost if it got no response for a whole heartbeat round.
        self.requested = None;
        if !self.can_vote {
            self.leader = Some(from);
            self.learn_from_commit(context, from, ballot, commit);
            return;
        }
        let HeartbeatReply { round: id, sent } = answer;
        if ballot < self.promised {
            context.effects.send(from, PaxosMessage::Nack { promised: self.promised });
            return;
        }
        if ballot > self.promised {
            self.promise(context, ballot);
        }
        self.follow_leader(context, from, ballot);
        self.learn_from_commit(context, from, ballot, commit);
        context
            .effects
            .send(from, PaxosMessage::HeartbeatAck { ballot, commit: self.log.commit(), id, sent });
    }

    /// Starts following a leader whose ballot is at least the promised one. Steps down if this replica's own ballot is
    /// lower.
    fn follow_leader(&mut self, context: &mut PaxosContext<'_, C>, leader: NodeId, ballot: Ballot) {
        if self.role.ballot().is_some_and(|own| own < ballot) {
            self.step_down(context, StepDownReason::Preempted);
        }
        if matches!(self.role, ReplicaRole::Follower) {
            self.trust_leader(context, leader);
        }
    }
}
