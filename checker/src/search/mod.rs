//! The general search: decides any [`Spec`] by looking for a linearization, one partition at a time.
//!
//! It is Wing and Gong's depth-first search with a memory of visited positions (Lowe, "Testing for linearizability",
//! 2017). A position is the number of returns passed, the open operations that are placed, and the state.
//! Indeterminate operations are optional. [`Techniques`] lists what makes the search fast. Its bounds are counted in
//! steps and bytes, never in time.

mod analysis;
mod depth_first;
mod input;
mod open_operations;
mod slot_set;
mod techniques;
mod visited;

use std::fmt;

use rustc_hash::FxHashMap;

use crate::history::Operation;
use crate::numbered::{KEPT_CAPACITY_MAX, NumberedOperations, StateTable};
use crate::spec::Spec;
use crate::verdict::Bounds;

use depth_first::DepthFirstSearch;
use input::SearchInput;
pub use techniques::Techniques;

/// The width of the largest [`slot_set::SlotSet`] in words of 64 slots. It bounds how many operations may be open at
/// once.
const SLOT_WORDS_MAX: usize = 64;
/// Stands for a missing operation, state or slot.
const NONE: u32 = u32::MAX;

/// The bound that ended a search without a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The largest number of steps.
    Steps(u64),
    /// The largest memory in bytes.
    MemoryBytes(usize),
    /// The largest number of operations that may be open at once.
    OpenOperations(usize),
    /// [`Bounds::should_stop`] returned true.
    Stopped,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Steps(steps) => write!(f, "the bound of {steps} steps was reached"),
            Self::MemoryBytes(bytes) => write!(f, "the bound of {bytes} bytes of memory was reached"),
            Self::OpenOperations(count) => write!(f, "more than {count} operations are open at once"),
            Self::Stopped => f.write_str("the caller stopped the search"),
        }
    }
}

/// The result of searching one partition. Operations are indices into the slice that was searched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// A linearization: every completed operation, and the indeterminate ones that took effect.
    Legal(Vec<u32>),
    /// There is no linearization.
    Illegal {
        /// The length of the longest legal order that the search found, see [`Search::longest_legal_order`].
        longest: usize,
    },
    /// A bound was reached.
    Undecided(Limit),
}

/// Searches partitions, one after the other. It reuses its tables, so that many small partitions cost little.
#[derive(Debug)]
pub struct Search<'s, S: Spec> {
    states: StateTable<'s, S>,
    techniques: Techniques,
    numbered: NumberedSearch,
}

/// The part of a [`Search`] that does not depend on the specification.
#[derive(Debug, Default)]
pub(crate) struct NumberedSearch {
    input: SearchInput,
    /// The next state by operation and state, or [`NONE`] if the operation is not legal there.
    transitions: FxHashMap<(u32, u32), u32>,
    placed: Vec<PlacedOperation>,
    steps: u64,
    /// The work since the last check of the bounds, in bytes of states and pairs of open operations. Steps do not measure
    /// it.
    work: usize,
    impossible_since: u64,
    /// The length of the longest legal order, after a search has reached a bound.
    longest_so_far: usize,
}

/// An operation that the search has placed in the order.
#[derive(Clone, Copy, Debug)]
struct PlacedOperation {
    operation: u32,
    /// True if the operation can stand here but may still be placed later. Then the later place counts.
    provisional: bool,
}

impl<'s, S: Spec> Search<'s, S> {
    /// Creates a search for linearizations under a specification, with all its shortcuts switched on.
    pub fn new(spec: &'s S) -> Self {
        Self {
            states: StateTable::new(spec),
            techniques: Techniques::ALL,
            numbered: NumberedSearch::default(),
        }
    }

    /// Uses only the given techniques.
    #[must_use]
    pub fn with_techniques(mut self, techniques: Techniques) -> Self {
        self.techniques = techniques;
        self
    }

    /// Returns the number of steps of the last search.
    pub fn steps(&self) -> u64 {
        self.numbered.steps
    }

    /// Looks for a linearization of one partition, whose operations are in the order of their invocations. Failed
    /// operations and unobserved indeterminate ones are left out.
    pub fn decide(&mut self, operations: &[&Operation<S::Op, S::Ret>], bounds: &Bounds<'_>) -> Decision {
        self.numbered.run(&mut self.states.number(operations), bounds, self.techniques, usize::MAX)
    }

    /// Returns the longest legal order that the search finds in an illegal partition, each operation with a
    /// description of the state after it. `None` if a bound is reached first.
    pub fn longest_legal_order(
        &mut self,
        operations: &[&Operation<S::Op, S::Ret>],
        bounds: &Bounds<'_>,
    ) -> Option<Vec<(u32, String)>> {
        self.numbered.longest_legal_order(&mut self.states.number(operations), bounds, self.techniques)
    }

    /// Returns the longest legal order that is found within the bounds, and true if there is no longer one.
    pub(crate) fn furthest_order(
        &mut self,
        operations: &[&Operation<S::Op, S::Ret>],
        bounds: &Bounds<'_>,
    ) -> (Vec<u32>, bool) {
        self.numbered.furthest_order(&mut self.states.number(operations), bounds)
    }
}

impl NumberedSearch {
    /// See [`Search::decide`].
    pub(crate) fn decide(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
    ) -> Decision {
        self.run(operations, bounds, Techniques::ALL, usize::MAX)
    }

    /// See [`Search::steps`].
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the stamp of the first return that no order reached, after a search found a partition illegal. It is a
    /// guess at the return since which the partition is illegal. The true one may be later, because looking ahead
    /// gives up early.
    pub(crate) fn impossible_since(&self) -> u64 {
        self.impossible_since
    }

    /// See [`Search::longest_legal_order`].
    pub(crate) fn longest_legal_order(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
        techniques: Techniques,
    ) -> Option<Vec<(u32, String)>> {
        // Without techniques the search tries every order, so it finds the longest of all, if the bounds suffice.
        let order = self
            .longest_order(operations, bounds, Techniques::NONE)
            .or_else(|| self.longest_order(operations, bounds, techniques))?;
        let mut state = operations.initial_state(0);
        let mut described = Vec::with_capacity(order.len());
        for index in order {
            state = operations.step(state, index).expect("the order is legal");
            described.push((index, operations.describe_state(state)));
        }
        Some(described)
    }

    /// See [`Search::furthest_order`].
    fn furthest_order(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
    ) -> (Vec<u32>, bool) {
        // The other techniques give up an order as soon as it cannot be completed, although it could get longer.
        let exhaustive = Techniques { symmetry: true, ..Techniques::NONE };
        let mut furthest = Vec::new();
        for techniques in [exhaustive, Techniques::ALL] {
            let (length, is_exhausted) = match self.run(operations, bounds, techniques, usize::MAX) {
                Decision::Legal(order) => return (order, true),
                Decision::Illegal { longest } => (longest, techniques == exhaustive),
                Decision::Undecided(_) => (self.longest_so_far, false),
            };
            let Decision::Legal(order) = self.run(operations, bounds, techniques, length) else { continue };
            if is_exhausted {
                return (order, true);
            }
            furthest = std::cmp::max_by_key(furthest, order, Vec::len);
        }
        (furthest, false)
    }

    fn longest_order(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
        techniques: Techniques,
    ) -> Option<Vec<u32>> {
        let mut decision = self.run(operations, bounds, techniques, usize::MAX);
        if let Decision::Illegal { longest } = decision {
            // The search is deterministic: a second run finds the order whose length the first one reported.
            decision = self.run(operations, bounds, techniques, longest);
        }
        if let Decision::Legal(order) = decision { Some(order) } else { None }
    }

    /// Searches for an order of all required operations. An order of `length` operations is sufficient.
    fn run(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
        techniques: Techniques,
        length: usize,
    ) -> Decision {
        self.reset();
        operations.forget_states();
        self.input.prepare(operations, techniques);
        match self.input.slots.div_ceil(64) {
            0 | 1 => DepthFirstSearch::<1>::new(self, operations, bounds, techniques, length).decide(),
            2..=4 => DepthFirstSearch::<4>::new(self, operations, bounds, techniques, length).decide(),
            5..=16 => DepthFirstSearch::<16>::new(self, operations, bounds, techniques, length).decide(),
            17..=SLOT_WORDS_MAX => {
                DepthFirstSearch::<SLOT_WORDS_MAX>::new(self, operations, bounds, techniques, length).decide()
            }
            _ => Decision::Undecided(Limit::OpenOperations(SLOT_WORDS_MAX * 64)),
        }
    }

    fn reset(&mut self) {
        if self.transitions.capacity() > KEPT_CAPACITY_MAX {
            self.transitions = FxHashMap::default();
        }
        self.transitions.clear();
        self.placed.clear();
        (self.steps, self.longest_so_far) = (0, 0);
    }
}

/// Converts an index to the width in which the search stores it.
fn narrow(index: usize) -> u32 {
    u32::try_from(index).expect("a history has fewer than u32::MAX operations")
}
