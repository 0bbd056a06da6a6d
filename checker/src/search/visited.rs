//! The search's visited set. A position is skipped if it was already visited or is dominated by a visited one.

use super::NONE;
use super::slot_set::SlotSet;
use crate::hash::FixedMap;

/// The number of position comparisons charged as one search step.
const COMPARISONS_PER_STEP: u64 = 16;

/// The memoization key of a search position: everything that determines how the search can continue.
///
/// Given positions A and B with the same return count and state, A dominates B if A satisfies every operation that B
/// does and has spent only operations that B has spent. Proof: take a linearization that continues from B. None of its
/// operations are spent in B, so none are spent in A, and each is legal in the same state. Every operation that returns
/// is either already satisfied in B or linearized before its return, and the same then holds for A.
#[derive(Clone, Copy)]
pub(super) struct PositionKey<const N: usize> {
    /// The number of return events processed. Every operation that has returned is already linearized.
    pub(super) passed: u32,
    pub(super) state: u32,
    /// The in-flight required operations that are linearized, at least provisionally.
    pub(super) satisfied: SlotSet<N>,
    /// The in-flight operations that changed the state and cannot be linearized again.
    pub(super) spent: SlotSet<N>,
    /// The in-flight required operations other than overwrites. For these, `satisfied` and `spent` nearly always agree.
    pub(super) firm: SlotSet<N>,
}

/// A bucket key: the number of returns processed, the state, and the slots shared by all positions in the bucket.
type Bucket<const N: usize> = (u32, u32, SlotSet<N>);

#[derive(Clone, Copy)]
struct VisitedPosition<const N: usize> {
    satisfied: SlotSet<N>,
    spent: SlotSet<N>,
    /// The next position in the same bucket, or [`NONE`].
    next: u32,
}

/// The set of visited search positions. With `dominance` enabled, no position dominates another in the same bucket.
pub(super) struct VisitedPositions<const N: usize> {
    dominance: bool,
    buckets: FixedMap<Bucket<N>, u32>,
    positions: Vec<VisitedPosition<N>>,
    /// The head of the free list in `positions`, or [`NONE`].
    free: u32,
    comparisons: u64,
}

impl<const N: usize> VisitedPositions<N> {
    pub(super) fn new(dominance: bool) -> Self {
        Self { dominance, buckets: FixedMap::default(), positions: Vec::new(), free: NONE, comparisons: 0 }
    }

    /// Inserts a position and removes those it dominates. Returns false if it is already present or is itself
    /// dominated.
    pub(super) fn insert(&mut self, key: &PositionKey<N>) -> bool {
        let PositionKey { passed, state, satisfied, spent, firm } = *key;
        // Only compare positions that agree on the `firm` operations. This misses some dominating positions, which is
        // still sound.
        let slots = if self.dominance { spent.intersection(&firm) } else { satisfied.union(&spent) };
        let head = self.buckets.entry((passed, state, slots)).or_insert(NONE);
        let (mut at, mut before) = (*head, NONE);
        while at != NONE {
            self.comparisons += 1;
            let other = self.positions[at as usize];
            let (known, worse) = if self.dominance {
                (
                    other.satisfied.is_superset(&satisfied) && spent.is_superset(&other.spent),
                    satisfied.is_superset(&other.satisfied) && other.spent.is_superset(&spent),
                )
            } else {
                (other.satisfied == satisfied && other.spent == spent, false)
            };
            if known {
                return false;
            }
            if worse {
                if before == NONE {
                    *head = other.next;
                } else {
                    self.positions[before as usize].next = other.next;
                }
                self.positions[at as usize].next = self.free;
                self.free = at;
            } else {
                before = at;
            }
            at = other.next;
        }
        let position = VisitedPosition { satisfied, spent, next: *head };
        if self.free == NONE {
            *head = u32::try_from(self.positions.len()).expect("the memory bound is reached earlier");
            self.positions.push(position);
        } else {
            *head = self.free;
            self.free = self.positions[self.free as usize].next;
            self.positions[*head as usize] = position;
        }
        true
    }

    /// Returns the cost of position comparisons since the last call, in search steps, and resets the count.
    pub(super) fn take_steps(&mut self) -> u64 {
        let steps = self.comparisons / COMPARISONS_PER_STEP;
        self.comparisons %= COMPARISONS_PER_STEP;
        steps
    }

    /// Estimates the memory of the set in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.buckets.capacity() * (size_of::<(Bucket<N>, u32)>() + 1)
            + self.positions.capacity() * size_of::<VisitedPosition<N>>()
    }

    /// Removes all positions and frees their memory.
    pub(super) fn clear(&mut self) {
        *self = Self::new(self.dominance);
    }
}
