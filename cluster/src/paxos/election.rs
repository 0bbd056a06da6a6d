//! Elections: the election timer and phase 1 of Paxos.
//!
//! A candidate becomes leader once a majority has promised its ballot. It then re-proposes, in its own ballot, every
//! entry that may already be chosen. For each slot it proposes the accepted entry with the highest ballot (*Paxos Made
//! Simple*, 2.2, P2c), or a no-op if none was accepted.

use alloc::vec::Vec;

use super::leader::Leader;
use super::{Paxos, PaxosContext, Record, ReplicaRole, Timer};
use crate::bugs::Bug;
use crate::event::{Event, StepDownReason};
use crate::ids::{Ballot, Slot};
use crate::message::{Command, Entry, PaxosMessage, PromisePage};
use crate::node::{Micros, NodeId};
use crate::sorted_map::SortedMap;
use crate::vec_map::{VecMap, VecSet};

/// Whether the replica believes that a leader is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum LeaderStatus {
    /// The replica heard from a leader within the minimum election timeout, and rejects other candidates.
    Alive,
    /// No leader is known. The replica promises any higher ballot, and starts an election when its timer fires.
    Unknown,
}

/// Tracks how much of a peer's paginated promise has been received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PromiseProgress {
    /// The first slot of the next page.
    pub(super) next: Slot,
    pub(super) is_complete: bool,
}

/// The state of a candidate in phase 1.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Candidate<C> {
    pub(super) ballot: Ballot,
    pub(super) promises: VecMap<NodeId, PromiseProgress>,
    /// The highest commit index reported in any promise.
    commit: Slot,
    /// The entries to re-propose, each with the ballot in which it was accepted.
    adopted: VecMap<Slot, (Ballot, Entry<C>)>,
}

impl<C: Command> Paxos<C> {
    /// Restarts the election timer, because the leader of the promised ballot is alive.
    pub(super) fn trust_leader(&mut self, context: &mut PaxosContext<'_, C>, leader: NodeId) {
        assert!(self.can_vote, "a learner has no election timer");
        self.leader_status = LeaderStatus::Alive;
        self.leader = Some(leader);
        context.effects.arm_after(Timer::Election, context.config.timing.election_min);
    }

    /// Restarts the election timer while no leader is known.
    pub(super) fn restart_election_timer(&mut self, context: &mut PaxosContext<'_, C>) {
        assert!(self.can_vote, "a learner has no election timer");
        self.leader_status = LeaderStatus::Unknown;
        self.leader = None;
        let longest = Micros(context.config.timing.election_min.0 + context.config.timing.election_spread.0);
        context.effects.arm(Timer::Election, context.config.timing.election_min..=longest);
    }

    pub(super) fn on_election_timer(&mut self, context: &mut PaxosContext<'_, C>) {
        if !self.can_vote {
            return;
        }
        match (&self.role, self.leader_status) {
            (ReplicaRole::Leader(_), _) => self.check_leadership(context),
            (ReplicaRole::Follower, LeaderStatus::Alive) => {
                self.leader_status = LeaderStatus::Unknown;
                self.leader = None;
                context.effects.arm(Timer::Election, Micros(0)..=context.config.timing.election_spread);
            }
            (ReplicaRole::Follower | ReplicaRole::Candidate(_), _) => self.start_election(context),
        }
    }

    /// Steps down from leader or candidate to follower.
    pub(super) fn step_down(&mut self, context: &mut PaxosContext<'_, C>, reason: StepDownReason) {
        let Some(ballot) = self.role.ballot() else { return };
        assert_eq!(ballot.node, context.config.id, "a replica stands for election only in its own ballots");
        self.role = ReplicaRole::Follower;
        context.effects.event(Event::StepDown { ballot, reason });
        context.effects.cancel(Timer::Heartbeat);
        context.effects.cancel(Timer::Resend);
        self.restart_election_timer(context);
    }

    /// Phase 1a: picks a ballot above every known round, promises it and asks the others to promise it too.
    pub(super) fn start_election(&mut self, context: &mut PaxosContext<'_, C>) {
        assert!(self.can_vote, "a learner never stands for election");
        let round = self.promised.round.max(self.highest_round) + 1;
        let ballot = Ballot { round, node: context.config.id };
        assert!(ballot > self.promised, "a new ballot is higher than the promised one");
        self.highest_round = round;
        self.promised = ballot;
        self.promised_page = self.log.commit().next();
        if !context.has(Bug::OwnBallotNotPersisted) {
            context.effects.persist(Record::Promise { ballot });
        }
        let first = self.log.commit().next();
        let accepted = self.log.accepted_from(first);
        let adopted = accepted.map(|(slot, ballot, entry)| (slot, (ballot, entry.clone()))).collect();
        let progress = |id| (id, PromiseProgress { next: first, is_complete: id == context.config.id });
        let promises = context.config.members.iter().copied().map(progress).collect();
        self.role =
            ReplicaRole::Candidate(Candidate { ballot, promises, commit: self.log.commit(), adopted });
        context.effects.event(Event::Candidate { ballot });
        context.effects.event(Event::PromiseSent { ballot });
        context.effects.cancel(Timer::Heartbeat);
        for peer in context.config.peers() {
            context.effects.send(peer, PaxosMessage::Prepare { ballot, from: first });
        }
        context.effects.arm_after(Timer::Resend, context.config.timing.resend);
        self.restart_election_timer(context);
        self.lead_if_elected(context);
    }

    /// Handles one page of an acceptor's promise. Requests the next page, or counts the promise if it is complete.
    pub(super) fn on_promise(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        ballot: Ballot,
        page: PromisePage<C>,
    ) {
        let ReplicaRole::Candidate(candidate) = &mut self.role else { return };
        let progress = candidate.promises.get_mut(&from).expect("promises come from members");
        if ballot != candidate.ballot || progress.is_complete || page.from != progress.next {
            return;
        }
        assert!(page.next.is_none_or(|next| next > page.from), "pages are in ascending order");
        if !context.has(Bug::NoopBelowCommit) {
            candidate.commit = candidate.commit.max(page.commit);
            page.chosen.into_iter().for_each(|(slot, entry)| self.log.choose(slot, entry));
        }
        for (slot, ballot, entry) in page.accepted {
            let is_better = |known: &(Ballot, _)| known.0 < ballot && !context.has(Bug::AnyValueAdopted);
            if candidate.adopted.get(&slot).is_none_or(is_better) {
                candidate.adopted.insert(slot, (ballot, entry));
            }
        }
        match page.next {
            None => progress.is_complete = true,
            Some(next) => {
                progress.next = next;
                context.effects.send(from, PaxosMessage::Prepare { ballot, from: next });
                self.restart_election_timer(context);
            }
        }
        self.advance(context);
        self.lead_if_elected(context);
    }

    /// Resumes phase 1 after the slots covered by a snapshot that the candidate has just installed.
    pub(super) fn prepare_above_snapshot(&mut self, context: &mut PaxosContext<'_, C>, from: NodeId) {
        let first = self.log.commit().next();
        let ReplicaRole::Candidate(candidate) = &mut self.role else { return };
        candidate.commit = candidate.commit.max(self.log.commit());
        candidate.promises.values_mut().for_each(|progress| progress.next = progress.next.max(first));
        let progress = candidate.promises.get(&from).expect("snapshots come from members");
        if !progress.is_complete {
            context
                .effects
                .send(from, PaxosMessage::Prepare { ballot: candidate.ballot, from: progress.next });
        }
        self.restart_election_timer(context);
    }

    /// Becomes leader if a majority has promised, and re-proposes the entries that may already be chosen.
    fn lead_if_elected(&mut self, context: &mut PaxosContext<'_, C>) {
        let ReplicaRole::Candidate(candidate) = &self.role else { return };
        let promised: VecSet<NodeId> = candidate
            .promises
            .iter()
            .filter(|(_, progress)| progress.is_complete)
            .map(|(id, _)| *id)
            .collect();
        if promised.len() < context.config.quorum() {
            return;
        }
        let ballot = candidate.ballot;
        let chosen_before = candidate.commit.max(self.log.commit());
        let last =
            candidate.adopted.keys().next_back().map_or(chosen_before, |slot| (*slot).max(chosen_before));
        let mut entries = Vec::new();
        for slot in (chosen_before.0 + 1..=last.0).map(Slot) {
            match candidate.adopted.get(&slot) {
                // An entry from an earlier ballot of this replica is not chosen yet either.
                Some((old, _)) if old.node == context.config.id && context.has(Bug::ReproposalDropped) => {}
                Some((_, entry)) => entries.push((slot, entry.clone())),
                None if context.has(Bug::HoleNotFilled) => {}
                None => entries.push((slot, Entry::Noop)),
            }
        }
        self.role = ReplicaRole::Leader(Leader {
            ballot,
            chosen_before,
            next: last.next(),
            proposals: SortedMap::default(),
            recovered: last,
            heard_from: promised,
            round: 0,
            wanted_round: 0,
            heartbeat_replies: VecMap::new(),
        });
        self.leader = Some(context.config.id);
        context.effects.event(Event::Leader { ballot, recovered: last });
        context.effects.cancel(Timer::Resend);
        context.effects.arm_after(Timer::Election, context.config.timing.election_min);
        self.send_heartbeats(context);
        self.send_proposals(context, entries);
    }

    /// Handles a rejection. The replica steps down only if the peer has promised a higher ballot.
    pub(super) fn on_nack(&mut self, context: &mut PaxosContext<'_, C>, promised: Ballot) {
        if self.role.ballot().is_some_and(|own| promised > own) {
            self.step_down(context, StepDownReason::Preempted);
            if context.has(Bug::DuelingLeaders) {
                self.start_election(context);
            }
        }
    }
}
