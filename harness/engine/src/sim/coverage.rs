//! Run coverage: the node events seen under each fault family, and the abstract cluster states reached.
//!
//! An abstract state records, for each server, whether it is up, its role, and roughly how far its ballot and log lag
//! behind. Its fingerprint is stable across processes, so runs can be compared. Recording coverage does not affect a
//! run or its digest.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use siphasher::sip::SipHasher13;

use crate::nemesis::Family;

use super::message_counts::index_of;

/// The maximum number of abstract states recorded per run.
const STATES_MAX: usize = 4_096;

/// A node event kind paired with a fault family that was active at the time, or with `None` if no fault was.
pub type CoverageCell = (&'static str, Option<Family>);

/// The node event kinds and abstract cluster states that occurred in a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Event counts, by event kind and active fault family.
    pub cells: BTreeMap<CoverageCell, u64>,
    /// Fingerprints of the abstract states of the cluster.
    pub states: BTreeSet<u64>,
}

/// Collects the events and states that occur in a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct CoverageRecorder {
    coverage: Coverage,
    active: Vec<Family>,
    /// Event counts by kind since the set of active fault families last changed.
    counts: Vec<(&'static str, u64)>,
    last_state: Vec<ServerSnapshot>,
}

/// One server's part of an abstract cluster state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ServerSnapshot {
    pub(crate) is_up: bool,
    pub(crate) is_paused: bool,
    pub(crate) role: &'static str,
    /// True if no server has a higher ballot.
    pub(crate) is_ahead: bool,
    /// The number of committed entries that the server is missing, bucketed by [`octave`].
    pub(crate) missing: u32,
    /// The number of committed entries that the server has not applied yet, bucketed by [`octave`].
    pub(crate) unapplied: u32,
}

impl CoverageRecorder {
    /// Sets the fault families that are currently active.
    pub(crate) fn set_active_families(&mut self, mut families: Vec<Family>) {
        self.add_counts();
        families.sort_unstable();
        families.dedup();
        self.active = families;
    }

    /// Counts a node event under every active fault family.
    pub(crate) fn event(&mut self, kind: &'static str) {
        let index = index_of(&mut self.counts, kind);
        self.counts[index].1 += 1;
    }

    /// Flushes the buffered event counts into the coverage table, under the active fault families.
    fn add_counts(&mut self) {
        let cells = &mut self.coverage.cells;
        for (kind, count) in self.counts.drain(..) {
            if self.active.is_empty() {
                *cells.entry((kind, None)).or_default() += count;
            }
            for family in &self.active {
                *cells.entry((kind, Some(*family))).or_default() += count;
            }
        }
    }

    /// Records the state of the cluster. The order of the servers makes no difference.
    pub(crate) fn state(&mut self, servers: Vec<ServerSnapshot>) {
        if servers == self.last_state {
            return;
        }
        self.last_state.clone_from(&servers);
        let mut servers = servers;
        servers.sort_unstable();
        let mut hasher = SipHasher13::new();
        for server in &servers {
            hasher.write(server.role.as_bytes());
            let flags =
                u8::from(server.is_up) | u8::from(server.is_paused) << 1 | u8::from(server.is_ahead) << 2;
            hasher.write_u8(flags);
            hasher.write_u32(server.missing << 8 | server.unapplied);
        }
        if self.coverage.states.len() < STATES_MAX {
            self.coverage.states.insert(hasher.finish());
        }
    }

    /// Resets the recorder and returns the coverage collected so far.
    pub(crate) fn take(&mut self) -> Coverage {
        self.add_counts();
        std::mem::take(&mut self.coverage)
    }
}

/// Groups distances by powers of two: 0, 1, 2–3, 4–7, 8–15, and 16 or more.
pub(crate) fn octave(distance: u64) -> u32 {
    (u64::BITS - distance.min(16).leading_zeros()).min(5)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(role: &'static str) -> ServerSnapshot {
        ServerSnapshot { is_up: true, is_paused: false, role, is_ahead: true, missing: 0, unapplied: 0 }
    }

    #[test]
    fn events_count_for_every_active_family() {
        let mut recorder = CoverageRecorder::default();
        recorder.event("chosen");
        recorder.set_active_families(vec![Family::Disk, Family::Link, Family::Disk]);
        recorder.event("chosen");
        recorder.event("applied");
        let cells = recorder.take().cells;
        let expected = [
            (("applied", Some(Family::Link)), 1),
            (("applied", Some(Family::Disk)), 1),
            (("chosen", None), 1),
            (("chosen", Some(Family::Link)), 1),
            (("chosen", Some(Family::Disk)), 1),
        ];
        assert_eq!(cells, BTreeMap::from(expected));
    }

    #[test]
    fn a_state_does_not_depend_on_the_order_of_the_servers() {
        let mut recorder = CoverageRecorder::default();
        recorder.state(vec![snapshot("leader"), snapshot("follower")]);
        recorder.state(vec![snapshot("follower"), snapshot("leader")]);
        recorder.state(vec![snapshot("follower"), snapshot("follower")]);
        assert_eq!(recorder.take().states.len(), 2);
        assert_eq!([0, 1, 2, 3, 4, 15, 16, 900].map(octave), [0, 1, 2, 2, 3, 4, 5, 5]);
    }
}
