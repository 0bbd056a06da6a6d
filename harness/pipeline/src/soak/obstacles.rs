//! Lets a soak with a budget get past its shallow bugs, by skipping the visits that keep finding the same one.
//!
//! A single failure does not close a cell, because its bug may have come from a fault that most visits have, such as the
//! final power loss.

use std::sync::{Mutex, MutexGuard};

use super::failure_details::Condition;
use super::seed_record::SeedRecord;
use crate::swarm::purpose::Cell;

/// The number of seeds in a row that must fail in the same way before the others of their cell are skipped.
const REPEATS: u32 = 2;

/// The cells whose latest seeds have failed, and the number of seeds that were skipped because of them.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Obstacles(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    streaks: Vec<Streak>,
    skipped_seeds: u64,
}

/// The latest seeds of a cell, all of which have failed in the same way.
#[derive(Debug)]
struct Streak {
    cell: Cell,
    failure: (String, Option<Condition>),
    seeds: u32,
}

impl Obstacles {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic while it is held")
    }

    /// Returns true if a seed of this cell must be skipped, and counts it.
    pub(super) fn skips(&self, cell: &Cell) -> bool {
        let mut state = self.state();
        let is_closed = state.streaks.iter().any(|streak| streak.cell == *cell && streak.seeds >= REPEATS);
        state.skipped_seeds += u64::from(is_closed);
        is_closed
    }

    /// Records how a seed of this cell has ended.
    pub(super) fn note(&self, cell: Cell, record: &SeedRecord) {
        let culprit = record.details.as_ref().and_then(|details| details.culprit.clone());
        let streaks = &mut self.state().streaks;
        let earlier =
            streaks.iter().position(|streak| streak.cell == cell).map(|index| streaks.swap_remove(index));
        if let Some(failure) = record.cause().map(|name| (name, culprit)) {
            let repeats = earlier.filter(|streak| streak.failure == failure).map_or(0, |streak| streak.seeds);
            streaks.push(Streak { cell, failure, seeds: repeats + 1 });
        }
    }

    /// Returns the number of seeds that were skipped.
    pub fn skipped_seeds(&self) -> u64 {
        self.state().skipped_seeds
    }
}
