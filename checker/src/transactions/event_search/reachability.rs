//! A memory-bounded transitive closure of the event graph.
//!
//! Each event has a bitset over the events that follow it in a topological order. In long histories, the bitset covers
//! only the nearest events, so queries may return false negatives but never false positives.

use super::budget::Budget;
use super::problem::{ORIGIN, Problem, Rows, positions};

/// The maximum total size of the reachability matrix, in bytes.
const BYTES_MAX: usize = 64 << 20;

/// The transitive closure of a problem's edges.
pub(super) struct Reachability {
    positions: Vec<u32>,
    /// The number of 64-bit words per row. The row for position `p` starts at the word that contains bit `p`.
    words: usize,
    bits: Vec<u64>,
}

impl Reachability {
    /// Computes the closure along the topological `order`, and removes transitively implied edges from `problem`.
    pub(super) fn new(problem: &mut Problem, order: &[u32], budget: &mut Budget<'_>) -> Self {
        let (count, positions) = (order.len(), positions(order));
        let words = (BYTES_MAX.min(budget.bytes_max / 2) / 8 / count).clamp(1, count.div_ceil(64));
        let placed = problem.edges.iter().map(|(from, to)| (*from, positions[*to as usize]));
        let later = Rows::new(count, placed);
        problem.edges.clear();
        let (mut bits, mut targets) = (vec![0u64; count * words], Vec::new());
        for (from, event) in order.iter().enumerate().rev() {
            let (row, behind) = bits[from * words..].split_at_mut(words);
            later.row(*event).clone_into(&mut targets);
            targets.sort_unstable();
            targets.dedup();
            for to in targets.iter().map(|to| *to as usize) {
                let (shift, bit) = (to / 64 - from / 64, 1 << (to % 64));
                if shift < words {
                    if row[shift] & bit != 0 {
                        continue;
                    }
                    row[shift] |= bit;
                    let reached =
                        &behind[(to - from - 1) * words..][..words.min(count.div_ceil(64) - to / 64)];
                    row[shift..].iter_mut().zip(reached).for_each(|(word, reached)| *word |= reached);
                }
                problem.edges.push((*event, order[to]));
            }
            budget.spend((1 + targets.len()) * (1 + words / 32));
        }
        Self { positions, words, bits }
    }

    pub(super) fn position(&self, event: u32) -> u32 {
        self.positions[event as usize]
    }

    /// Returns true if `one` is known to precede `other`.
    pub(super) fn precedes(&self, one: u32, other: u32) -> bool {
        let (from, to) = (self.position(one) as usize, self.position(other) as usize);
        if from >= to {
            return false;
        }
        let shift = to / 64 - from / 64;
        one == ORIGIN || (shift < self.words && self.bits[from * self.words + shift] >> (to % 64) & 1 == 1)
    }

    /// Returns true if the two events are close enough for the closure to record whether `one` precedes `other`.
    pub(super) fn covers(&self, one: u32, other: u32) -> bool {
        ((self.position(other) / 64).saturating_sub(self.position(one) / 64) as usize) < self.words
    }
}
