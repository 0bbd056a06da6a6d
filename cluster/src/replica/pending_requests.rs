//! Client requests awaiting a reply, indexed by log slot or heartbeat round.
//!
//! All pending requests arrived during the leader's current ballot. They are dropped when it steps down, because
//! another leader may fill their slots with different commands.

use alloc::collections::VecDeque;

use crate::ids::{Ballot, Slot};
use crate::sorted_map::SortedMap;

/// Requests that are waiting for a log slot to be applied or for a heartbeat round to be confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PendingRequests<R> {
    by_slot: SortedMap<Slot, R>,
    /// Pending reads, each with the heartbeat round it is waiting for, in round order.
    reads: VecDeque<(u64, R)>,
    leadership: Option<Ballot>,
}

impl<R> Default for PendingRequests<R> {
    fn default() -> Self {
        Self { by_slot: SortedMap::default(), reads: VecDeque::new(), leadership: None }
    }
}

impl<R> PendingRequests<R> {
    /// Records the ballot in which the replica is leader, and drops all requests if it has changed.
    pub(super) fn set_leadership(&mut self, leading: Option<Ballot>) {
        if leading != self.leadership {
            self.leadership = leading;
            self.by_slot.clear();
            self.reads.clear();
        }
    }

    /// Registers a request to be answered once `slot` is applied.
    pub(super) fn insert(&mut self, slot: Slot, request: R) {
        assert!(slot > Slot::ZERO, "slots count from 1");
        self.by_slot.insert(slot, request);
    }

    /// Registers a read to be served once heartbeat round `round` is confirmed.
    pub(super) fn insert_read(&mut self, round: u64, request: R) {
        self.reads.push_back((round, request));
    }

    /// Returns true if any read is waiting for a heartbeat round.
    pub(super) fn has_reads(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Removes and returns the next read whose heartbeat round has been confirmed.
    pub(super) fn take_confirmed_read(&mut self, confirmed: u64) -> Option<R> {
        if self.reads.front().is_none_or(|(round, _)| *round > confirmed) {
            return None;
        }
        self.reads.pop_front().map(|(_, request)| request)
    }

    /// Removes and returns the request that is waiting for `slot` to be applied.
    pub(super) fn take(&mut self, slot: Slot) -> Option<R> {
        self.by_slot.remove(&slot)
    }

    /// Drops the requests for slots up to `last`, because the snapshot that covers them does not contain their replies.
    pub(super) fn forget_up_to(&mut self, last: Slot) {
        self.by_slot.forget_up_to(&last);
    }

    /// Returns the first pending request that matches the predicate `holds`.
    pub(super) fn find(&mut self, holds: impl Fn(&R) -> bool) -> Option<&mut R> {
        let reads = self.reads.iter_mut().map(|(_, request)| request);
        self.by_slot.values_mut().chain(reads).find(|request| holds(request))
    }

    /// Returns the number of pending requests.
    pub(super) fn len(&self) -> usize {
        self.by_slot.len() + self.reads.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeId;

    #[test]
    fn the_end_of_a_leadership_drops_all_requests() {
        let ballot = |round| Some(Ballot { round, node: NodeId(1) });
        let mut pending = PendingRequests::default();
        pending.set_leadership(ballot(1));
        pending.insert(Slot(1), 'a');
        pending.insert(Slot(2), 'b');
        pending.set_leadership(ballot(1));
        assert_eq!((pending.take(Slot(1)), pending.len()), (Some('a'), 1));
        pending.set_leadership(ballot(2));
        assert_eq!(pending.take(Slot(2)), None);
    }

    #[test]
    fn a_read_waits_for_its_heartbeat_round() {
        let mut pending = PendingRequests::default();
        for (round, name) in [(1, 'a'), (2, 'b'), (2, 'c')] {
            pending.insert_read(round, name);
        }
        assert_eq!((pending.take_confirmed_read(0), pending.take_confirmed_read(1)), (None, Some('a')));
        assert_eq!((pending.take_confirmed_read(1), pending.take_confirmed_read(5)), (None, Some('b')));
        pending.set_leadership(Some(Ballot { round: 2, node: NodeId(1) }));
        assert_eq!(pending.len(), 0);
    }

    #[test]
    fn a_snapshot_drops_the_requests_that_it_covers() {
        let mut pending = PendingRequests::default();
        (1..=3).for_each(|slot| pending.insert(Slot(slot), slot));
        pending.forget_up_to(Slot(2));
        assert!(
            pending.find(|waiter| *waiter == 2).is_none() && pending.find(|waiter| *waiter == 3).is_some()
        );
    }
}
