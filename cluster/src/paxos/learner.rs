//! The learner: finds out which entries are chosen.
//!
//! A leader's commit index says *that* slots are chosen, not *what* was chosen. It applies to an accepted entry only if
//! the entry was accepted in that leader's ballot:
//!
//! ```text
//! n3 accepted #5: x in ballot 1.n1; later n2 leads in 2.n2, and y is chosen in #5
//! n2 -> n3  heartbeat(2.n2, commit #5)
//! n3 must not treat x as chosen; it requests #5 from n2
//! ```

use alloc::vec::Vec;

use super::{Paxos, PaxosContext, ReplicaRole};
use crate::bugs::Bug;
use crate::event::{Event, StepDownReason};
use crate::ids::{Ballot, Slot};
use crate::message::{Command, Entry, PaxosMessage};
use crate::node::NodeId;

impl<C: Command> Paxos<C> {
    /// Marks accepted entries as chosen up to the leader's commit index, and requests any missing entries.
    pub(super) fn learn_from_commit(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        commit: Slot,
    ) {
        let mut slot = self.log.commit().next();
        while slot <= commit {
            if self.log.chosen(slot).is_none() {
                let accepted = self.log.accepted_ballot(slot);
                let speaks =
                    accepted == Some(ballot) || (accepted.is_some() && context.has(Bug::CommitHintAnyBallot));
                if !speaks {
                    break;
                }
                self.log.choose_accepted(slot);
            }
            slot = slot.next();
        }
        self.advance(context);
        self.request_chosen(context, from, commit);
    }

    /// Advances the commit index over all contiguous chosen slots.
    pub(super) fn advance(&mut self, context: &mut PaxosContext<'_, C>) {
        let before = self.log.commit();
        if self.log.advance() {
            assert!(self.log.commit() > before, "the commit index never decreases");
            context.effects.event(Event::Committed { slot: self.log.commit() });
        }
    }

    /// Requests chosen entries from a peer with a higher commit index, unless the same request is already outstanding.
    pub(super) fn request_chosen(&mut self, context: &mut PaxosContext<'_, C>, peer: NodeId, commit: Slot) {
        let first = self.log.commit().next();
        if commit < first || self.requested == Some(first) {
            return;
        }
        self.requested = Some(first);
        if let Some((last, received)) = self.transfers.resume(peer) {
            context.effects.send(peer, PaxosMessage::SnapshotAck { last, received });
        } else {
            context.effects.send(peer, PaxosMessage::LearnRequest { from: first });
        }
    }

    /// Sends chosen entries to a peer, or a snapshot if they are no longer in the log.
    pub(super) fn on_learn_request(&mut self, context: &mut PaxosContext<'_, C>, from: NodeId, first: Slot) {
        if first <= self.log.base() {
            self.offer_snapshot(context, from, first);
            return;
        }
        let entries = self.log.learn_page(first, &context.config.limits);
        if !entries.is_empty() {
            assert!(first <= self.log.commit(), "only chosen entries are sent");
            context.effects.send(from, PaxosMessage::Learn { first, entries, commit: self.log.commit() });
        }
    }

    /// Handles chosen entries from a peer.
    pub(super) fn on_learn(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        first: Slot,
        entries: Vec<Entry<C>>,
        commit: Slot,
    ) {
        assert!(!entries.is_empty(), "a message with chosen entries is not empty");
        self.requested = None;
        let before = self.log.commit();
        let mut superseded = false;
        for (slot, entry) in (first.0..).map(Slot).zip(entries) {
            superseded |= self.is_superseded_by(slot, &entry);
            self.log.choose(slot, entry);
        }
        if superseded {
            // A leader with a higher ballot chose this entry. Followers may have accepted a different entry from us in
            // this slot, which our commit index would wrongly mark as chosen.
            self.step_down(context, StepDownReason::Preempted);
        }
        self.forget_chosen_proposals();
        self.advance(context);
        if self.log.commit() > before {
            context.effects.event(Event::Learned { slot: self.log.commit() });
            self.request_chosen(context, from, commit);
        }
    }

    /// Returns true if the chosen `entry` proves that another leader has been elected since this one.
    fn is_superseded_by(&self, slot: Slot, entry: &Entry<C>) -> bool {
        let ReplicaRole::Leader(leader) = &self.role else { return false };
        if slot >= leader.next {
            return true;
        }
        assert!(slot > Slot::ZERO, "slots count from 1");
        leader.proposals.get(&slot).is_some_and(|proposal| proposal.entry != *entry)
    }
}
