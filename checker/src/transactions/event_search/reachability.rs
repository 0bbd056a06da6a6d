//! Which events the edges put before which others: the transitive closure, as far as it fits into memory.
//!
//! Each event has a row of bits for the events that follow it in a topological order. In long histories a row covers only
//! the nearest ones, so that the answer "no" may be wrong. The answer "yes" never is.

use super::budget::Budget;
use super::problem::{ORIGIN, Problem, Rows, positions};

/// The largest size of all rows together, in bytes.
const BYTES_MAX: usize = 64 << 20;

/// The transitive closure of the edges of a problem.
pub(super) struct Reachability {
    positions: Vec<u32>,
    /// The number of words in a row. The row of position `p` begins with the word that holds bit `p`.
    words: usize,
    bits: Vec<u64>,
}

impl Reachability {
    /// Computes the closure along an order that keeps the edges, and removes the edges that follow from others.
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

    /// Returns true if `one` is known to stand before `other`.
    pub(super) fn precedes(&self, one: u32, other: u32) -> bool {
        let (from, to) = (self.position(one) as usize, self.position(other) as usize);
        if from >= to {
            return false;
        }
        let shift = to / 64 - from / 64;
        one == ORIGIN || (shift < self.words && self.bits[from * self.words + shift] >> (to % 64) & 1 == 1)
    }

    /// Returns true if the closure can tell whether `one` stands before `other`.
    pub(super) fn covers(&self, one: u32, other: u32) -> bool {
        ((self.position(other) / 64).saturating_sub(self.position(one) / 64) as usize) < self.words
    }
}
