//! Linearizable reads that bypass the log, using either a heartbeat round (read index) or a leader lease.
//!
//! A read must see every write that was acknowledged before it began. A new leader therefore waits until it has
//! committed everything that phase 1 reported. It must then confirm that no other leader has been elected since. A
//! heartbeat round confirms this as of the start of the round (Ongaro, *Consensus: Bridging Theory and Practice*, 2014,
//! section 6.4). A lease guarantees it for a period of time, provided that clock drift is bounded (Gray and Cheriton,
//! *Leases*, 1989).

use alloc::vec::Vec;

use super::{Config, Paxos, PaxosContext, ReplicaRole, Timing};
use crate::bugs::Bug;
use crate::message::Command;
use crate::node::{Micros, NodeId};

pub use squall_model::protocols::ReadPath;

/// When and how a leader may serve a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPermit {
    /// The leader may serve the read immediately from its applied state.
    Now,
    /// The leader may serve the read from its applied state once a majority confirms this heartbeat round.
    AfterRound(u64),
    /// The read must go through the log.
    Propose,
}

/// A follower's most recent heartbeat reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct HeartbeatReply {
    /// The heartbeat round number.
    pub(super) round: u64,
    /// The heartbeat's send time on the leader's clock, or 0 if the group does not use leases.
    pub(super) sent: Micros,
}

impl Timing {
    /// Returns the lease duration L(1 - 2e), where L is the minimum election timeout and e is the maximum clock drift.
    /// Since (1 - 2e)(1 + e) < 1 - e, the lease expires before any follower's election timeout.
    pub(super) fn lease(&self) -> Micros {
        assert!(self.clock_error_ppm < 500_000, "a lease needs clocks with an error below 50 %");
        Micros(self.election_min.0 * (1_000_000 - 2 * u64::from(self.clock_error_ppm)) / 1_000_000)
    }
}

impl<C: Command> Paxos<C> {
    /// Decides how a read that has just arrived may be served.
    pub fn permit_read(&mut self, context: &mut PaxosContext<'_, C>) -> ReadPermit {
        let ReplicaRole::Leader(leader) = &mut self.role else { return ReadPermit::Propose };
        // An earlier leader may have acknowledged any write up to `recovered`.
        if self.log.commit() < leader.recovered && !context.has(Bug::ReadUnrecovered) {
            return ReadPermit::Propose;
        }
        match context.config.reads {
            ReadPath::ReadIndex => {
                // Only a round that starts after the read arrives can confirm it. One round runs at a time, and the
                // next round covers all reads that arrive in the meantime.
                let round = leader.round + 1;
                leader.wanted_round = leader.wanted_round.max(round);
                self.start_wanted_round(context);
                ReadPermit::AfterRound(round)
            }
            ReadPath::Lease if self.holds_lease(context.config, context.now) => ReadPermit::Now,
            ReadPath::Lease | ReadPath::Log => ReadPermit::Propose,
        }
    }

    /// Returns the latest heartbeat round that a majority has acknowledged.
    pub fn confirmed_round(&self, config: &Config) -> u64 {
        self.quorum_value(config, |answer| answer.round)
    }

    fn holds_lease(&self, config: &Config, now: Micros) -> bool {
        let sent = Micros(self.quorum_value(config, |answer| answer.sent.0));
        now < Micros(sent.0.saturating_add(config.timing.lease().0))
    }

    /// Returns the largest value that a majority of heartbeat replies meet or exceed, counting the leader itself.
    fn quorum_value(&self, config: &Config, value: impl Fn(&HeartbeatReply) -> u64) -> u64 {
        let ReplicaRole::Leader(leader) = &self.role else { return 0 };
        let mut values: Vec<u64> = config
            .peers()
            .map(|peer| value(&leader.heartbeat_replies.get(&peer).copied().unwrap_or_default()))
            .collect();
        values.push(u64::MAX);
        values.sort_unstable_by(|first, second| second.cmp(first));
        assert!(config.quorum() <= values.len(), "a majority is part of the group");
        values[config.quorum() - 1]
    }

    /// Starts the heartbeat round that pending reads need, unless an earlier round is still unconfirmed.
    pub(super) fn start_wanted_round(&mut self, context: &mut PaxosContext<'_, C>) {
        let ReplicaRole::Leader(leader) = &self.role else { return };
        let is_wanted = leader.wanted_round > leader.round;
        if is_wanted && self.confirmed_round(context.config) >= leader.round {
            self.send_heartbeats(context);
        }
    }

    /// Returns the timestamp to put in a heartbeat, or 0 if the group does not use leases.
    pub(super) fn stamp(config: &Config, now: Micros) -> Micros {
        if config.reads == ReadPath::Lease { now } else { Micros(0) }
    }

    /// Records a follower's reply to a heartbeat.
    pub(super) fn note_heartbeat_reply(
        &mut self,
        context: &mut PaxosContext<'_, C>,
        from: NodeId,
        answer: HeartbeatReply,
    ) {
        let ReplicaRole::Leader(leader) = &mut self.role else { return };
        let sent = if context.has(Bug::LeaseFromAnswer) {
            Self::stamp(context.config, context.now)
        } else {
            answer.sent
        };
        let round = if context.has(Bug::ReadByAnyAnswer) { leader.round } else { answer.round };
        // Replies can arrive in any order; only the latest counts.
        let known = leader.heartbeat_replies.entry(from).or_default();
        *known = (*known).max(HeartbeatReply { round, sent });
        self.start_wanted_round(context);
    }
}
