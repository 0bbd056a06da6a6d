//! The generic linearizability search, which works for any [`Spec`], one partition at a time.
//!
//! This is Wing and Gong's depth-first search with memoization of visited positions (Lowe, "Testing for
//! linearizability", 2017). A position consists of the number of return events processed, the in-flight operations
//! already linearized, and the state. Indeterminate operations are optional. [`Techniques`] lists the optimizations,
//! and `stages` the approximations that come before a long exact search. Limits are measured in steps and bytes, never in time.

mod analysis;
mod depth_first;
mod input;
mod open_operations;
mod slot_set;
mod stages;
mod techniques;
mod visited;

use std::fmt;

use crate::hash::FixedMap;
use crate::history::Operation;
use crate::numbered::{KEPT_CAPACITY_MAX, NumberedOperations, StateTable};
use crate::spec::Spec;
use crate::verdict::Bounds;
use depth_first::DepthFirstSearch;
use input::SearchInput;
use stages::{RefuteNear, Timeouts};
pub use techniques::Techniques;

/// The maximum width of a [`slot_set::SlotSet`] in 64-bit words, which limits the number of concurrent operations.
const SLOT_WORDS_MAX: usize = 64;
/// The sentinel for a missing operation, state or slot.
const NONE: u32 = u32::MAX;

/// The limit that stopped a search before it reached a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The maximum number of steps.
    Steps(u64),
    /// The memory limit in bytes.
    MemoryBytes(usize),
    /// The maximum number of concurrent operations.
    OpenOperations(usize),
    /// [`Bounds::should_stop`] returned true.
    Stopped,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Steps(steps) => write!(f, "the limit of {steps} steps was reached"),
            Self::MemoryBytes(bytes) => write!(f, "the limit of {bytes} bytes of memory was reached"),
            Self::OpenOperations(count) => write!(f, "more than {count} operations are in flight at once"),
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
    /// The search hit a resource limit before reaching a verdict.
    Undecided(Limit),
}

/// Searches partitions one at a time, reusing its tables so that many small partitions are cheap.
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
    /// A cache from `(operation, state)` to the next state, or [`NONE`] if the operation is illegal in that state.
    transitions: FixedMap<(u32, u32), u32>,
    placed: Vec<PlacedOperation>,
    steps: u64,
    /// Work done since the last limit check that steps do not capture, in state bytes and pairs of in-flight
    /// operations.
    work: usize,
    impossible_since: u64,
    /// The timestamp beyond which no order has got.
    stuck_at: u64,
    /// The length of the longest legal order found before the search ended.
    longest_so_far: usize,
    timeouts: Timeouts,
    /// The number of steps after which a search gives up unless it has got further in the history.
    patience: Option<u64>,
    /// True if the last search ran out of `patience`.
    has_stalled: bool,
}

/// An operation that the search has added to the linearization.
#[derive(Clone, Copy, Debug)]
struct PlacedOperation {
    operation: u32,
    /// True if the operation is legal here but may be linearized again later, in which case the later position wins.
    provisional: bool,
}

impl<'s, S: Spec> Search<'s, S> {
    /// Creates a linearizability search for `spec` with all optimizations enabled.
    pub fn new(spec: &'s S) -> Self {
        Self {
            states: StateTable::new(spec),
            techniques: Techniques::ALL,
            numbered: NumberedSearch::default(),
        }
    }

    /// Enables only the given optimizations.
    #[must_use]
    pub fn with_techniques(mut self, techniques: Techniques) -> Self {
        self.techniques = techniques;
        self
    }

    /// Returns the number of steps taken by the last search.
    pub fn steps(&self) -> u64 {
        self.numbered.steps
    }

    /// Searches for a linearization of one partition. `operations` must be in invocation order. Failed operations and
    /// unobserved indeterminate ones are omitted.
    pub fn decide(&mut self, operations: &[&Operation<S::Op, S::Ret>], bounds: &Bounds<'_>) -> Decision {
        let operations = &mut self.states.number(operations);
        match self.techniques {
            Techniques::ALL => self.numbered.decide(operations, bounds),
            techniques => self.numbered.run(operations, bounds, techniques, usize::MAX),
        }
    }

    /// See [`NumberedSearch::decide_in_stages`].
    pub(crate) fn decide_in_stages(
        &mut self,
        operations: &[&Operation<S::Op, S::Ret>],
        bounds: &Bounds<'_>,
        refute_near: RefuteNear<'_>,
    ) -> Decision {
        self.numbered.decide_in_stages(&mut self.states.number(operations), bounds, refute_near)
    }

    /// Returns the longest legal order found in a non-linearizable partition, pairing each operation with a description
    /// of the resulting state. Returns `None` if a resource limit is reached first.
    pub fn longest_legal_order(
        &mut self,
        operations: &[&Operation<S::Op, S::Ret>],
        bounds: &Bounds<'_>,
    ) -> Option<Vec<(u32, String)>> {
        self.numbered.longest_legal_order(&mut self.states.number(operations), bounds, self.techniques)
    }

    /// Returns the longest legal order found within the bounds, and whether it is known to be the longest.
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
        self.decide_in_stages(operations, bounds, &mut |_| false)
    }

    /// See [`Search::steps`].
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// After a partition is found illegal, returns the timestamp of a return soon after the first that no order reached. This
    /// estimates when the partition became illegal; the true point may be later, because look-ahead prunes early.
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
        // Without optimizations the search tries every order, so it finds the longest one if the bounds allow.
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
        // The other optimizations abandon an order as soon as it cannot be completed, even if it could still be
        // extended.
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

    /// Searches for an order of all required operations, stopping early once an order reaches `length`.
    fn run(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
        techniques: Techniques,
        length: usize,
    ) -> Decision {
        self.reset();
        operations.forget_states();
        self.input.prepare(operations, techniques, self.timeouts);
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
            self.transitions = FixedMap::default();
        }
        self.transitions.clear();
        self.placed.clear();
        (self.steps, self.longest_so_far, self.has_stalled) = (0, 0, false);
    }
}

/// Narrows an index to the `u32` that the search stores.
fn narrow(index: usize) -> u32 {
    u32::try_from(index).expect("a history has fewer than u32::MAX operations")
}
