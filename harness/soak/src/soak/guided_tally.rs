//! The cluster states that the runs of a guided soak have reached.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

/// The fields that a guided soak adds to its summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct GuidedTotals {
    /// The number of runs.
    pub runs: u64,
    /// The number of runs that have reached a state first.
    pub corpus: usize,
    /// The number of abstract states that were reached.
    pub states: usize,
}

/// Collects the states of runs, which may be added in any order.
#[derive(Clone, Debug, Default)]
pub struct GuidedTally {
    /// The first run that has reached each state.
    states: BTreeMap<u64, u64>,
}

impl GuidedTally {
    /// Adds the states of the run with this number.
    pub fn add(&mut self, number: u64, states: &[u64]) {
        for state in states {
            self.states.entry(*state).and_modify(|first| *first = number.min(*first)).or_insert(number);
        }
    }

    /// Returns the totals of a soak of `runs` runs.
    pub fn totals(&self, runs: u64) -> GuidedTotals {
        GuidedTotals {
            runs,
            corpus: self.states.values().collect::<BTreeSet<_>>().len(),
            states: self.states.len(),
        }
    }
}
