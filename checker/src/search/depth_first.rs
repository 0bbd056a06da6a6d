//! Depth-first search for a linearization of one partition. It *places* (linearizes) one operation at a time. An
//! operation is *open* while it is in flight, *required* if it completed, and *optional* if it is indeterminate.
//!
//! *Read-only operations* are placed as soon as they are legal. If a linearization places one later, moving it up to
//! that point keeps the linearization legal.
//!
//! *Just-in-time linearization* (Lowe 2017): operations are placed only until the next operation to return is
//! satisfied. All operations placed in such a run are open.
//!
//! *Laziness*: suppose a run places overwrite `w` and later overwrite `y`, where `w` is not the next to return and
//! nothing in between observes the state after `w`. Then `w` need not be placed. If it is optional, it can be omitted.
//! If it is required, it can go immediately before `y`, whose result does not depend on it. Placing `y` therefore
//! places all other open required overwrites *provisionally*. The search may move past such an operation's return, or
//! place it again before then. So an overwrite is tried only if another operation needs its state: a read-only
//! operation or an update that is legal in that state. The same applies to optional updates. A legal operation that
//! leaves the current state unchanged is also placed provisionally. If it is an overwrite, placing it permanently is
//! still worth trying, because that places others provisionally.
//!
//! *Symmetry*: let `a` and `u` be interchangeable and open, and let `a` return first. If a linearization places `u`
//! now and `a` later, it can place `a` now and `u` later, before either returns. If it never places `a`, then `a` is
//! provisional or optional, and it can place `a` now and leave out `u`, if `u` is provisional or optional. So `u`
//! need not be tried, unless `a` may be left out and `u` may not.

use super::analysis::{self, Analyses, Need, StateAnalysis};
use super::open_operations::OpenOperations;
use super::slot_set::SlotSet;
use super::visited::{PositionKey, VisitedPositions};
use super::{Decision, Limit, NONE, NumberedSearch, PlacedOperation, Techniques, Timeouts};
use crate::hash::FixedSet;
use crate::numbered::NumberedOperations;
use crate::verdict::Bounds;

/// The number of steps between two checks of the memory bound and of `should_stop`.
const STEPS_PER_CHECK: u64 = 1024;
/// The maximum work between limit checks. It matters when large states make steps slow.
const WORK_PER_CHECK: usize = 1 << 24;

/// A node in the search tree: the operations linearized so far and the resulting state.
#[derive(Clone, Copy)]
struct Position<const N: usize> {
    /// The number of return events processed. Every operation that has returned is already linearized.
    passed: u32,
    state: u32,
    /// The in-flight operations that are already linearized.
    placed: SlotSet<N>,
    /// The in-flight required operations that are provisionally linearized and may still move later.
    provisional: SlotSet<N>,
}

/// A stack frame of the search: a position and its untried moves.
struct SearchFrame<const N: usize> {
    position: Position<N>,
    placed_count: usize,
    /// True if the search may advance past the next return, because that operation is provisional or optional.
    may_pass: bool,
    left: SlotSet<N>,
    /// Operations that can make the next operation to return legal. They are tried first.
    helpers: SlotSet<N>,
}

/// A move that the search can make from a position.
enum SearchMove {
    /// Advances past the return of a provisionally linearized operation, or the expiry of an optional one.
    Pass,
    /// Linearizes the operation in `slot`, resulting in `state`.
    Place { slot: u32, state: u32 },
    /// Provisionally linearizes the operation in `slot`, which leaves the state unchanged.
    PlaceProvisionally { slot: u32 },
}

/// The search over one partition, for histories with at most `64 * N` concurrent operations.
pub(super) struct DepthFirstSearch<'r, const N: usize> {
    search: &'r mut NumberedSearch,
    operations: &'r mut dyn NumberedOperations,
    bounds: &'r Bounds<'r>,
    techniques: Techniques,
    /// The search succeeds as soon as it finds a legal order of this length.
    sufficient_length: usize,
    longest: usize,
    /// The highest number of return events processed on any path.
    furthest: u32,
    /// The number of steps that the search had taken when it reached `furthest`.
    steps_at_furthest: u64,
    here: Position<N>,
    open: OpenOperations<N>,
    analyses: Analyses<N>,
    visited: VisitedPositions<N>,
    /// The positions visited at cuts (quiescent points). They are never evicted, so each is explored only once.
    visited_cuts: VisitedPositions<N>,
    frames: Vec<SearchFrame<N>>,
}

impl<'r, const N: usize> DepthFirstSearch<'r, N> {
    pub(super) fn new(
        search: &'r mut NumberedSearch,
        operations: &'r mut dyn NumberedOperations,
        bounds: &'r Bounds<'r>,
        techniques: Techniques,
        sufficient_length: usize,
    ) -> Self {
        let state = operations.initial_state(0);
        let open = OpenOperations::new(&search.input);
        Self {
            search,
            operations,
            bounds,
            techniques,
            sufficient_length,
            longest: 0,
            furthest: 0,
            steps_at_furthest: 0,
            here: Position { passed: 0, state, placed: SlotSet::EMPTY, provisional: SlotSet::EMPTY },
            open,
            analyses: Analyses::default(),
            visited: VisitedPositions::new(techniques.dominance),
            visited_cuts: VisitedPositions::new(techniques.dominance),
            frames: Vec::new(),
        }
    }

    /// Runs the search: enters a position, tries its moves, and backtracks when none remain.
    pub(super) fn decide(mut self) -> Decision {
        let mut entered = self.enter();
        let mut next_check = STEPS_PER_CHECK;
        loop {
            if self.is_complete() || self.search.placed.len() >= self.sufficient_length {
                self.search.placed.truncate(self.sufficient_length);
                return Decision::Legal(self.order());
            }
            if entered {
                let frame = self.new_frame();
                self.frames.push(frame);
            }
            if self.search.steps >= next_check || self.search.work >= WORK_PER_CHECK {
                (next_check, self.search.work) = (self.search.steps + STEPS_PER_CHECK, 0);
                if let Some(limit) = self.reached_limit() {
                    self.record_dead_end();
                    return Decision::Undecided(limit);
                }
            }
            let Some(frame) = self.frames.last() else {
                self.record_dead_end();
                return Decision::Illegal { longest: self.longest };
            };
            let (position, placed_count) = (frame.position, frame.placed_count);
            if !entered {
                self.return_to(position, placed_count);
            }
            match self.next_move() {
                Some(SearchMove::Place { slot, state }) => {
                    self.place(slot);
                    self.here.state = state;
                    if self.may_repeat(slot) {
                        self.here.placed.remove(slot);
                    }
                    entered = self.enter();
                }
                Some(SearchMove::PlaceProvisionally { slot }) => {
                    self.place_provisionally(slot);
                    entered = self.enter();
                }
                Some(SearchMove::Pass) => entered = self.pass() && self.enter(),
                None => {
                    self.longest = self.longest.max(self.search.placed.len());
                    self.frames.pop();
                    entered = false;
                }
            }
        }
    }

    /// Records how far a search that found no linearization has got.
    fn record_dead_end(&mut self) {
        let input = &self.search.input;
        let stamp = input.operations[input.returns[self.furthest as usize] as usize].returned;
        // The look-ahead may have foreseen that the next read is impossible.
        let next_read = input.next_read(input.operations.partition_point(|it| it.invoked <= stamp));
        (self.search.stuck_at, self.search.impossible_since) =
            next_read.map_or((stamp, stamp), |read| (read.invoked, read.returned));
        self.search.longest_so_far = self.longest.max(self.search.placed.len());
    }

    /// Returns true if the operation that was just placed stays available; see [`Timeouts::Repeatable`].
    fn may_repeat(&mut self, slot: u32) -> bool {
        self.search.timeouts == Timeouts::Repeatable
            && self.open.optional.contains(slot)
            && [self.here.state, NONE].contains(&self.transition(self.open.operation(slot), self.here.state))
    }

    /// Returns true if the search has moved past the return of every completed operation.
    fn is_complete(&self) -> bool {
        self.here.passed as usize == self.search.input.returns.len()
    }

    /// Returns the order that was found, as indices into the input operations.
    fn order(&self) -> Vec<u32> {
        let placed = &self.search.placed;
        let definite = placed.iter().filter(|placed| !placed.provisional).map(|placed| placed.operation);
        let definite: FixedSet<u32> = definite.collect();
        let counts = |placed: &&PlacedOperation| !placed.provisional || !definite.contains(&placed.operation);
        let order = placed.iter().filter(counts);
        order.map(|placed| self.search.input.operations[placed.operation as usize].index).collect()
    }

    fn reached_limit(&mut self) -> Option<Limit> {
        let stalled_steps = self.search.steps - self.steps_at_furthest;
        self.search.has_stalled = self.search.patience.is_some_and(|patience| stalled_steps > patience);
        if self.search.has_stalled || self.search.steps >= self.bounds.steps_max {
            return Some(Limit::Steps(self.bounds.steps_max));
        }
        if self.bounds.exceeds_memory(self.memory_bytes()) {
            return Some(Limit::MemoryBytes(self.bounds.memory_bytes_max));
        }
        (self.bounds.should_stop)().then_some(Limit::Stopped)
    }

    fn memory_bytes(&self) -> usize {
        self.visited.bytes()
            + self.visited_cuts.bytes()
            + analysis::bytes(&self.analyses)
            + self.frames.capacity() * size_of::<SearchFrame<N>>()
            + self.search.transitions.capacity() * 13
            + self.operations.memory_bytes()
    }

    /// Returns the slot of the operation that returns next.
    fn due(&self) -> u32 {
        let returning = self.search.input.returns[self.here.passed as usize];
        self.search.input.operations[returning as usize].slot
    }

    /// Returns the analysis of `state` for the operations currently in flight.
    fn analysis(&mut self, state: u32) -> &StateAnalysis<N> {
        let key = (self.here.passed, state);
        if !self.analyses.contains_key(&key) {
            analysis::make_room(&mut self.analyses);
            self.search.work += self.search.input.slots.pow(2);
            let analysis = StateAnalysis::new(
                self.operations,
                (&self.search.input, &self.open),
                state,
                self.techniques.look_ahead,
                &mut self.search.steps,
            );
            self.analyses.insert(key, analysis);
        }
        &self.analyses[&key]
    }

    /// Creates a frame with all moves to try from the current position.
    fn new_frame(&mut self) -> SearchFrame<N> {
        let (position, placed_count) = (self.here, self.search.placed.len());
        // Legal read-only operations are already placed, so the remaining ones are illegal in this state.
        let open = self.open.slots.difference(&position.placed).difference(&self.open.read_only);
        let mut left = open;
        if self.techniques.symmetry {
            let free = position.provisional.union(&self.open.optional);
            for slot in open.iter() {
                let earlier = self.open.earlier(slot).intersection(&open);
                let earlier = if free.contains(slot) { earlier } else { earlier.difference(&free) };
                if !earlier.is_empty() {
                    left.remove(slot);
                }
            }
        }
        let (due, mut helpers) = (self.due(), SlotSet::EMPTY);
        if self.techniques.look_ahead {
            let mut needs = self.analysis(position.state).needs.iter();
            helpers = needs.find(|need| need.goals.contains(due)).map_or(helpers, |need| need.helpers);
        }
        let may_pass = position.provisional.contains(due) || self.open.optional.contains(due);
        SearchFrame { position, placed_count, may_pass, left, helpers }
    }

    /// Takes the next move from the top frame. Tries the next operation to return first, then those that can enable it,
    /// then the rest.
    fn next_move(&mut self) -> Option<SearchMove> {
        let due = self.due();
        loop {
            let frame = self.frames.last_mut().expect("the caller checked that there is a frame");
            if std::mem::take(&mut frame.may_pass) {
                return Some(SearchMove::Pass);
            }
            let (left, helpers) = (frame.left, frame.left.intersection(&frame.helpers));
            let slot = match () {
                () if left.contains(due) => due,
                () => self.most_urgent(if helpers.is_empty() { left } else { helpers })?,
            };
            self.frames.last_mut().expect("there is a frame").left.remove(slot);
            let state = self.transition(self.open.operation(slot), self.here.state);
            if state == NONE {
                continue;
            }
            if let Some(next) = self.move_for(slot, state, slot == due) {
                if matches!(next, SearchMove::PlaceProvisionally { .. }) {
                    // A provisional operation restricts nothing, so no other move from here can do better.
                    self.frames.last_mut().expect("there is a frame").left = SlotSet::EMPTY;
                }
                return Some(next);
            }
        }
    }

    /// Returns the slot to try first: that of the required operation that returns first, if there is one.
    fn most_urgent(&self, slots: SlotSet<N>) -> Option<u32> {
        if !self.techniques.look_ahead {
            return slots.first();
        }
        let returned =
            |slot: &u32| self.search.input.operations[self.open.operation(*slot) as usize].returned;
        slots.difference(&self.open.optional).iter().min_by_key(returned).or_else(|| slots.first())
    }

    /// Returns the move that linearizes a legal operation leading to `state`, or `None` if doing so now gains nothing.
    fn move_for(&mut self, slot: u32, state: u32, is_due: bool) -> Option<SearchMove> {
        let place = SearchMove::Place { slot, state };
        let unchanged = state == self.here.state;
        let optional = self.open.optional.contains(slot);
        let overwrites = self.open.overwrites.contains(slot);
        if !self.techniques.laziness {
            // An optional operation that does not change the state can be left out.
            return (!unchanged || !optional).then_some(place);
        }
        if unchanged && !optional && !self.here.provisional.contains(slot) {
            return Some(SearchMove::PlaceProvisionally { slot });
        }
        if unchanged && !(overwrites && self.unplaced_overwrites().iter().any(|other| other != slot)) {
            return None;
        }
        let may_wait = !is_due && (optional || overwrites);
        (!may_wait || self.is_state_needed(state, slot)).then_some(place)
    }

    /// Returns the in-flight required overwrites that are not yet linearized. Linearizing another overwrite places them
    /// provisionally.
    fn unplaced_overwrites(&self) -> SlotSet<N> {
        let settled = self.here.placed.union(&self.here.provisional).union(&self.open.optional);
        self.open.slots.intersection(&self.open.overwrites).difference(&settled)
    }

    /// Returns true if some in-flight, state-dependent operation is legal in `state`. Ignores `slot`, the operation
    /// that produces `state`.
    fn is_state_needed(&mut self, state: u32, slot: u32) -> bool {
        let unplaced = self.open.slots.difference(&self.here.placed);
        let legal_reads = self.analysis(state).legal_reads;
        if !unplaced.intersection(&legal_reads).is_empty() {
            return true;
        }
        let updates = unplaced.difference(&self.open.read_only).difference(&self.open.overwrites);
        let mut updates = updates.iter().filter(|other| *other != slot);
        updates.any(|other| self.transition(self.open.operation(other), state) != NONE)
    }

    /// Returns the state after an operation, or [`NONE`] if it is not legal in `state`.
    fn transition(&mut self, operation: u32, state: u32) -> u32 {
        self.search.steps += 1;
        if let Some(next) = self.search.transitions.get(&(operation, state)) {
            return *next;
        }
        self.search.work += self.operations.state_bytes(state);
        let index = self.search.input.operations[operation as usize].index;
        let next = self.operations.step(state, index).unwrap_or(NONE);
        self.search.transitions.insert((operation, state), next);
        next
    }

    fn place(&mut self, slot: u32) {
        debug_assert!(!self.here.placed.contains(slot) && self.open.slots.contains(slot));
        if self.techniques.laziness && self.open.overwrites.contains(slot) {
            for other in self.unplaced_overwrites().iter().filter(|other| *other != slot) {
                self.place_provisionally(other);
            }
        }
        self.here.placed.insert(slot);
        self.here.provisional.remove(slot);
        let operation = self.open.operation(slot);
        self.search.placed.push(PlacedOperation { operation, provisional: false });
    }

    fn place_provisionally(&mut self, slot: u32) {
        debug_assert!(!self.open.optional.contains(slot) && !self.here.placed.contains(slot));
        if !self.here.provisional.contains(slot) {
            self.here.provisional.insert(slot);
            let operation = self.open.operation(slot);
            self.search.placed.push(PlacedOperation { operation, provisional: true });
        }
    }

    /// Advances past the returns of linearized operations, and linearizes every legal read-only operation. Returns true
    /// if the resulting position is new and may lead to a linearization.
    fn enter(&mut self) -> bool {
        loop {
            if !self.pass_returns() {
                return false;
            }
            if self.is_complete() {
                return true;
            }
            let unplaced = self.open.slots.difference(&self.here.placed);
            let legal_reads = unplaced.intersection(&self.analysis(self.here.state).legal_reads);
            if legal_reads.is_empty() {
                break;
            }
            for slot in legal_reads.iter() {
                self.place(slot);
            }
        }
        if self.techniques.look_ahead && self.is_dead_end() {
            return false;
        }
        let is_new = self.visited.insert(&self.key());
        self.search.steps += self.visited.take_steps();
        is_new
    }

    /// Returns true if a required operation can never become legal, because all operations that could enable it are
    /// already linearized.
    fn is_dead_end(&mut self) -> bool {
        let satisfied = self.here.placed.union(&self.here.provisional);
        let spent = self.here.placed;
        let analysis = self.analysis(self.here.state);
        let is_unmet =
            |need: &Need<N>| !satisfied.is_superset(&need.goals) && spent.is_superset(&need.helpers);
        analysis.helpers_of_next_read.is_some_and(|helpers| spent.is_superset(&helpers))
            || analysis.needs.iter().any(is_unmet)
    }

    fn key(&self) -> PositionKey<N> {
        let Position { passed, state, placed, provisional } = self.here;
        let open = &self.open;
        PositionKey {
            passed,
            state,
            satisfied: placed.difference(&open.optional).union(&provisional),
            spent: placed.difference(&open.read_only),
            firm: open.slots.difference(&open.optional).difference(&open.overwrites),
        }
    }

    /// Advances past the returns of linearized operations. Returns false on reaching an already visited position.
    fn pass_returns(&mut self) -> bool {
        while !self.is_complete() && self.here.placed.contains(self.due()) {
            if !self.pass() {
                return false;
            }
        }
        true
    }

    /// Advances past the next return. Returns false on reaching an already visited position.
    fn pass(&mut self) -> bool {
        let due = self.due();
        debug_assert!(
            self.here.placed.union(&self.here.provisional).union(&self.open.optional).contains(due),
            "it is not placed"
        );
        self.here.placed.remove(due);
        self.here.provisional.remove(due);
        self.open.advance(&self.search.input, self.here.passed as usize);
        self.here.passed += 1;
        if self.here.passed > self.furthest {
            (self.furthest, self.steps_at_furthest) = (self.here.passed, self.search.steps);
        }
        let at_cut = self.search.input.cuts[self.here.passed as usize] && !self.is_complete();
        if let Some(remembered_bytes_max) = self.techniques.cuts
            && at_cut
        {
            if !self.visited_cuts.insert(&self.key()) {
                return false;
            }
            // This is sound: positions before the cut are never re-entered, and those after it are searched again at
            // most once per state at the cut.
            if self.visited.bytes() > remembered_bytes_max {
                self.visited.clear();
            }
        }
        true
    }

    /// Backtracks to an earlier position by reverting the moves made since.
    fn return_to(&mut self, position: Position<N>, placed_count: usize) {
        self.search.placed.truncate(placed_count);
        while self.here.passed > position.passed {
            self.here.passed -= 1;
            self.open.retreat(&self.search.input, self.here.passed as usize);
        }
        self.here = position;
    }
}
