//! The order in which a soak starts its seeds.
//!
//! The first seed that starts from an aged store pays for the aging, and most bugs are found without that. Such seeds
//! therefore wait here until the soak has started enough others, wherever its range begins.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::seeds::{FinishedSeeds, Seeds};

/// A seed that is due to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Turn {
    pub(super) seed: u64,
    /// The seed's position in the shard, unless it has already waited or no seed needs to.
    pub(super) early_position: Option<u64>,
}

#[derive(Debug, Default)]
struct State {
    next_position: u64,
    waiting: BTreeSet<u64>,
    /// The position from which no seed waits, once a seed has told it.
    opening: Option<u64>,
}

/// The unfinished seeds of a shard.
#[derive(Debug, Default)]
pub(super) struct SeedQueue(Mutex<State>);

impl SeedQueue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn next(&self, seeds: &Seeds, finished: &FinishedSeeds) -> Option<Turn> {
        let mut state = self.lock();
        while finished.contains(state.next_position) {
            state.next_position += 1;
        }
        let position = state.next_position;
        let (fresh, is_open) =
            (seeds.nth(position), state.opening.is_some_and(|opening| position >= opening));
        if (is_open || fresh.is_none())
            && let Some(seed) = state.waiting.pop_first()
        {
            return Some(Turn { seed, early_position: None });
        }
        state.next_position += 1;
        Some(Turn { seed: fresh?, early_position: (!is_open).then_some(position) })
    }

    /// Takes back a seed that must not start before the position that `opening` returns. Returns true if it has.
    pub(super) fn postpone(&self, turn: Turn, opening: impl FnOnce() -> Option<u64>) -> bool {
        let Some(position) = turn.early_position else { return false };
        let Some(opening) = opening() else { return false };
        let mut state = self.lock();
        state.opening = Some(opening);
        position < opening && state.waiting.insert(turn.seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the order of a range in which every third seed is aged, and must wait for five seeds.
    fn order(seeds: &Seeds, finished: &FinishedSeeds) -> Vec<u64> {
        let queue = SeedQueue::default();
        let turns = std::iter::from_fn(|| queue.next(seeds, finished));
        let started = turns.filter(|turn| !queue.postpone(*turn, || (turn.seed % 3 == 0).then_some(5)));
        started.map(|turn| turn.seed).collect()
    }

    #[test]
    fn aged_seeds_wait_for_the_cheap_ones_and_every_seed_starts_once() {
        let mut finished = FinishedSeeds::default();
        assert_eq!(order(&Seeds::all(30..39), &finished), [31, 32, 34, 30, 33, 35, 36, 37, 38]);
        assert_eq!(order(&Seeds::all(30..33), &finished), [31, 32, 30]);
        finished.insert(1);
        finished.insert(3);
        assert_eq!(order(&Seeds::all(30..37), &finished), [32, 34, 30, 35, 36]);
    }
}
