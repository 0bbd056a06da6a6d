//! Exhaustive search of the model's reachable global states, in order of increasing fault count.
//!
//! The search visits all states reachable without faults, then those that need one fault, and so on. Within each level
//! it is breadth-first. As a result, the fault count need not be part of the state, each state is expanded once, and
//! the first counterexample has the fewest faults. Each completed level is a final result in itself, such as "no
//! violation with up to 2 faults".

use std::num::NonZero;
use std::ops::Range;

use rustc_hash::FxHashSet;

use crate::explorer::{Action, Counterexample, Explorer};
use crate::frontier::{Frontier, NO_PARENT, Position};
use crate::model::Model;
use crate::seen::Seen;
use crate::step_table::{Missing, Outcome, StepTable, remove_message};

/// The bounds and options for an exhaustive search.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum number of faults per schedule.
    pub faults: u8,
    /// True if messages may arrive twice, which counts as a fault.
    pub duplicates: bool,
    /// The maximum number of global states to visit.
    pub worlds: usize,
    /// The number of threads. This affects neither the state counts nor the counterexample.
    pub threads: NonZero<usize>,
    /// Whether to merge states that differ only in messages that can have no effect. This never changes the verdict.
    pub drops_dead_messages: bool,
    /// Whether to also check every state for clients that would wait forever. This makes the search many times slower.
    pub judges_hangs: bool,
}

impl Default for Limits {
    /// Returns the default limits: one fault per schedule, and a single search thread.
    fn default() -> Self {
        Self {
            faults: 1,
            duplicates: true,
            worlds: 4_000_000_000,
            threads: NonZero::<usize>::MIN,
            drops_dead_messages: true,
            judges_hangs: false,
        }
    }
}

/// Statistics for the global states that take a given number of faults to reach.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultLevel {
    /// The number of faults per schedule at this search level.
    pub faults: u8,
    /// The number of states first reached with exactly this many faults.
    pub worlds: usize,
    /// The number of transitions explored from this level's states.
    pub transitions: u64,
    /// The number of states at each depth, measured in steps since the last fault.
    pub widths: Vec<usize>,
}

/// A progress report from a running search.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The number of faults in the schedules that are being tried.
    pub faults: u8,
    /// The number of global states visited so far.
    pub worlds: usize,
}

/// The reason why a search ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// Every reachable state was visited without finding a violation.
    Closed,
    /// A schedule violates a property.
    Breach(Counterexample),
    /// The search hit a limit before visiting every reachable state.
    Bound,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The reason why the search ended.
    pub end: End,
    /// One entry per fault count. The last entry is partial unless the search ran to completion.
    pub levels: Vec<FaultLevel>,
    /// The memory used by visited states in bytes, excluding the frontier.
    pub bytes_seen: usize,
}

impl Search {
    /// Returns the number of global states visited.
    pub fn worlds(&self) -> usize {
        self.levels.iter().map(|level| level.worlds).sum()
    }
}

/// The number of states expanded in one batch before their successors are added. It is independent of the thread count,
/// so that state ids are deterministic.
const BLOCK: usize = 4096;
/// The number of calls into the model between limit checks. Calls can be slow when states are large.
const CALLS_PER_CHECK: usize = 256;
/// The minimum number of states that justifies using another thread.
const WORLDS_PER_SHARE_MIN: usize = 512;

/// A batch of global states to expand, with their ids and fingerprints.
#[derive(Default)]
struct Block {
    numbers: Vec<u32>,
    /// Each state's end offset in `numbers`, fingerprint and id.
    worlds: Vec<(usize, u64, u32)>,
}

impl Block {
    fn world(&self, index: usize) -> &[u32] {
        let begin = index.checked_sub(1).map_or(0, |before| self.worlds[before].0);
        &self.numbers[begin..self.worlds[index].0]
    }
}

/// A successor of a global state.
struct Child {
    action: Action,
    faults: u8,
    outcome: Outcome,
    /// The range that the successor's encoded state occupies in `Children::numbers`.
    place: Range<usize>,
}

/// The successors of one or more global states.
#[derive(Default)]
struct Children {
    children: Vec<Child>,
    numbers: Vec<u32>,
    transitions: u64,
    /// A scratch buffer, reused across states.
    actions: Vec<(Action, u8)>,
    next: Vec<u32>,
    /// All successors of the current state, before they are built. Their `place` ranges refer to their dead messages in
    /// `dead`.
    unbuilt: Vec<Child>,
    dead: Vec<u32>,
}

/// The successors that one thread computed for its part of a block.
struct Share {
    children: Children,
    /// Each state's range of successors and transition count, or `None` after a step table miss.
    worlds: Vec<Option<(Range<usize>, u64)>>,
}

/// The read-only data needed to expand a global state.
#[derive(Clone, Copy)]
struct ExpansionContext<'a> {
    table: &'a StepTable,
    seen: &'a Seen,
    faults_left: u8,
    limits: Limits,
}

impl ExpansionContext<'_> {
    /// Adds the potentially new successors of `world` to `out`, starting at action index `from`. On a step table miss,
    /// returns early with `from` set to the index at which to resume.
    fn expand(
        self,
        world: &[u32],
        fingerprint: u64,
        from: &mut usize,
        out: &mut Children,
    ) -> Result<(), Missing> {
        if *from == 0 {
            self.table.actions(world, self.faults_left, self.limits.duplicates, &mut out.actions)?;
            out.unbuilt.clear();
            out.dead.clear();
        }
        while let Some((action, faults)) = out.actions.get(*from).copied() {
            let mut outcome = self.table.outcome(world, fingerprint, action)?;
            let drops = self.limits.drops_dead_messages && faults == self.faults_left;
            let begin = out.dead.len();
            if let (true, Outcome::World(next)) = (drops, &mut outcome) {
                *next = next.wrapping_sub(self.table.find_dead(world, action, faults > 0, &mut out.dead)?);
            }
            *from += 1;
            // Skip no-op deliveries. A duplicate might have an effect later, but delaying the message covers that case.
            if outcome != Outcome::Idle {
                out.unbuilt.push(Child { action, faults, outcome, place: begin..out.dead.len() });
            }
        }
        out.transitions += out.unbuilt.len() as u64;
        self.build_new(world, out);
        Ok(())
    }

    /// Builds the successors of `world` that have not been visited yet.
    fn build_new(self, world: &[u32], out: &mut Children) {
        let fingerprint = |child: &Child| {
            if let Outcome::World(fingerprint) = child.outcome { Some(fingerprint) } else { None }
        };
        self.seen.prefetch(out.unbuilt.iter().filter_map(fingerprint));
        for child in out
            .unbuilt
            .iter()
            .filter(|child| !fingerprint(child).is_some_and(|fingerprint| self.seen.contains(fingerprint)))
        {
            let begin = out.numbers.len();
            if child.outcome != Outcome::Breach {
                self.table.build(world, child.action, &mut out.next);
                out.dead[child.place.clone()]
                    .iter()
                    .for_each(|message| remove_message(&mut out.next, *message));
                out.numbers.extend_from_slice(&out.next);
            }
            out.children.push(Child { place: begin..out.numbers.len(), ..*child });
        }
    }

    /// Expands a range of the states in a block, skipping those that cause a step table miss.
    fn expand_share(self, block: &Block, indices: Range<usize>) -> Share {
        let mut share = Share { children: Children::default(), worlds: Vec::new() };
        for index in indices {
            let out = &mut share.children;
            let (children, numbers, transitions) = (out.children.len(), out.numbers.len(), out.transitions);
            let done = self.expand(block.world(index), block.worlds[index].1, &mut 0, out).is_ok();
            if !done {
                out.children.truncate(children);
                out.numbers.truncate(numbers);
                out.transitions = transitions;
            }
            share.worlds.push(done.then(|| (children..out.children.len(), out.transitions - transitions)));
        }
        share
    }
}

/// The state of a running search.
struct SearchState<'a, M: Model> {
    explorer: &'a mut Explorer<M>,
    limits: Limits,
    seen: Seen,
    /// Each global state's parent, and the action that leads from the parent to it.
    parents: Vec<(u32, Action)>,
    /// States deferred to later fault levels, with their fingerprints, indexed by fault count.
    later: Vec<(Frontier, Seen)>,
    /// The fingerprints of the local state combinations that have already been inspected.
    inspected: FxHashSet<u64>,
    levels: Vec<FaultLevel>,
    /// The first counterexample that needs one more fault. It is reported only if the current level has none.
    costlier_breach: Option<Counterexample>,
    should_continue: &'a mut dyn FnMut(Progress) -> bool,
    /// The number of calls into the model since `should_continue` was last polled.
    calls: usize,
}

impl<M: Model> Explorer<M> {
    /// Visits every reachable state in order of increasing fault count. `should_continue` is polled periodically, and can stop
    /// the search by returning false.
    pub fn search(&mut self, limits: Limits, should_continue: &mut dyn FnMut(Progress) -> bool) -> Search {
        loop {
            let mut later: Vec<(Frontier, Seen)> = (0..=limits.faults).map(|_| Default::default()).collect();
            later[0].0.push(NO_PARENT, 0, &self.start);
            let mut searching = SearchState {
                explorer: self,
                limits,
                seen: Seen::default(),
                parents: Vec::new(),
                later,
                inspected: FxHashSet::default(),
                levels: Vec::new(),
                costlier_breach: None,
                should_continue,
                calls: 0,
            };
            let end = match searching.run() {
                Ok(true) => End::Closed,
                Ok(false) => continue,
                Err(End::Bound) => searching.costlier_breach.map_or(End::Bound, End::Breach),
                Err(end) => end,
            };
            let bytes_seen = searching.seen.bytes() + searching.parents.capacity() * 8;
            return Search { end, levels: searching.levels, bytes_seen };
        }
    }
}

impl<M: Model> SearchState<'_, M> {
    /// Visits all reachable states. Returns false if a message was wrongly dropped as dead, so the search must restart.
    fn run(&mut self) -> Result<bool, End> {
        let mut checked_steps = 0;
        for faults in 0..=self.limits.faults {
            self.levels.push(FaultLevel { faults, ..FaultLevel::default() });
            let mut frontier = std::mem::take(&mut self.later[usize::from(faults)]).0;
            while frontier.len() > 0 {
                frontier = self.visit(&frontier)?;
                // Verify the dead message guesses early, because a wrong guess restarts the search.
                if self.explorer.steps_computed() >= 2 * checked_steps {
                    checked_steps = self.explorer.steps_computed();
                    if !self.explorer.check_dead_messages() {
                        return Ok(false);
                    }
                }
            }
            if let Some(breach) = self.costlier_breach.take() {
                return Err(End::Breach(breach));
            }
        }
        Ok(self.explorer.check_dead_messages())
    }

    /// Visits one breadth-first layer of states, and returns the next layer.
    fn visit(&mut self, frontier: &Frontier) -> Result<Frontier, End> {
        let is_first = self.level().widths.is_empty();
        self.level().widths.push(0);
        let (mut next, mut position, mut block) =
            (Frontier::default(), Position::default(), Block::default());
        while self.read_block(frontier, &mut position, &mut block, is_first) {
            self.inspect(&block)?;
            self.expand(&block, &mut next)?;
            self.check_bounds()?;
        }
        Ok(next)
    }

    fn check_bounds(&mut self) -> Result<(), End> {
        self.calls = 0;
        let progress = Progress { faults: self.level().faults, worlds: self.parents.len() };
        if progress.worlds < self.limits.worlds && (self.should_continue)(progress) {
            Ok(())
        } else {
            Err(End::Bound)
        }
    }

    fn count_call(&mut self) -> Result<(), End> {
        self.calls += 1;
        if self.calls < CALLS_PER_CHECK { Ok(()) } else { self.check_bounds() }
    }

    fn level(&mut self) -> &mut FaultLevel {
        self.levels.last_mut().expect("a search has begun with some number of faults")
    }

    /// Reads the next block of states and assigns their ids. Returns false at the end of the frontier. States in the
    /// first layer of a fault level may already have been visited with fewer faults.
    fn read_block(
        &mut self,
        frontier: &Frontier,
        position: &mut Position,
        block: &mut Block,
        is_first: bool,
    ) -> bool {
        block.numbers.clear();
        block.worlds.clear();
        let mut world = Vec::new();
        while block.worlds.len() < BLOCK
            && let Some((parent, action)) = frontier.next(position, &mut world)
        {
            let fingerprint = self.explorer.table.fingerprint(&world);
            if is_first && !self.seen.insert(fingerprint) {
                continue;
            }
            let number = u32::try_from(self.parents.len()).expect("the number of states is bounded");
            assert!(number < NO_PARENT, "the number of states is bounded");
            if self.parents.len() == self.parents.capacity() {
                self.parents.reserve_exact((self.parents.len() / 8).max(BLOCK));
            }
            self.parents.push((parent, Action(action)));
            block.numbers.extend_from_slice(&world);
            block.worlds.push((block.numbers.len(), fingerprint, number));
        }
        self.level().worlds += block.worlds.len();
        *self.level().widths.last_mut().expect("a visit has begun") += block.worlds.len();
        !block.worlds.is_empty()
    }

    /// Runs the model's global checks once for each distinct combination of node states.
    fn inspect(&mut self, block: &Block) -> Result<(), End> {
        if !self.explorer.model.inspects() && !self.limits.judges_hangs {
            return Ok(());
        }
        for (index, (_, _, number)) in block.worlds.iter().enumerate() {
            let world = block.world(index);
            if !self.inspected.insert(self.explorer.table.locals_fingerprint(world)) {
                continue;
            }
            self.count_call()?;
            let (model, locals) = (&self.explorer.model, self.explorer.locals_of(world));
            let recovers = |()| if self.limits.judges_hangs { model.recovers(&locals) } else { Ok(()) };
            if let Err(breach) = model.inspect(&locals).and_then(recovers) {
                return Err(End::Breach(Counterexample { breach, actions: self.path(*number) }));
            }
        }
        Ok(())
    }

    /// Adds the successors of all states in a block, in an order that does not depend on the thread count.
    fn expand(&mut self, block: &Block, next: &mut Frontier) -> Result<(), End> {
        let worlds_per_share =
            block.worlds.len().div_ceil(self.limits.threads.get()).max(WORLDS_PER_SHARE_MIN);
        let shares = if worlds_per_share < block.worlds.len() {
            self.expand_shares(block, worlds_per_share)
        } else {
            Vec::new()
        };
        let mut own = Children::default();
        for (index, (_, fingerprint, number)) in block.worlds.iter().enumerate() {
            let share = shares.get(index / worlds_per_share);
            let done = share.and_then(|share| Some((share, share.worlds[index % worlds_per_share].clone()?)));
            let breach = if let Some((share, (range, transitions))) = done {
                self.level().transitions += transitions;
                let children = &share.children;
                self.add(*number, &children.children[range], &children.numbers, next)
            } else {
                self.expand_learning(block.world(index), *fingerprint, &mut own)?;
                self.level().transitions += own.transitions;
                self.add(*number, &own.children, &own.numbers, next)
            };
            let is_news = |(faults, _): &(u8, Action)| *faults == 0 || self.costlier_breach.is_none();
            if let Some((faults, action)) = breach.filter(is_news) {
                let mut actions = self.path(*number);
                actions.push(action);
                let breach =
                    self.explorer.breach(block.world(index), action).expect("an observer reported it");
                if faults == 0 {
                    return Err(End::Breach(Counterexample { breach, actions }));
                }
                self.costlier_breach = Some(Counterexample { breach, actions });
            }
        }
        Ok(())
    }

    fn expansion_context(&self) -> ExpansionContext<'_> {
        let faults = self.levels.last().map_or(0, |level| level.faults);
        ExpansionContext {
            table: &self.explorer.table,
            seen: &self.seen,
            faults_left: self.limits.faults - faults,
            limits: self.limits,
        }
    }

    /// Expands a block in parallel. Worker threads only read interned ids; node code always runs on the calling thread.
    fn expand_shares(&self, block: &Block, worlds_per_share: usize) -> Vec<Share> {
        let (expansion_context, count) = (self.expansion_context(), block.worlds.len());
        std::thread::scope(|scope| {
            let begins = (0..count).step_by(worlds_per_share);
            let workers = begins.map(|begin| {
                let indices = begin..count.min(begin + worlds_per_share);
                scope.spawn(move || expansion_context.expand_share(block, indices))
            });
            let workers: Vec<_> = workers.collect();
            workers.into_iter().map(|worker| worker.join().expect("reading a table does not fail")).collect()
        })
    }

    /// Expands one global state, running node code to fill in missing step table entries.
    fn expand_learning(&mut self, world: &[u32], fingerprint: u64, out: &mut Children) -> Result<(), End> {
        out.children.clear();
        out.numbers.clear();
        out.transitions = 0;
        let mut from = 0;
        while let Err(missing) = self.expansion_context().expand(world, fingerprint, &mut from, out) {
            self.explorer.learn(world, missing);
            self.count_call()?;
        }
        Ok(())
    }

    /// Enqueues a state's unvisited successors. Returns the violating action with the lowest fault cost, if any, and
    /// that cost.
    fn add(
        &mut self,
        parent: u32,
        children: &[Child],
        numbers: &[u32],
        next: &mut Frontier,
    ) -> Option<(u8, Action)> {
        let faults = usize::from(self.level().faults);
        for child in children {
            let Outcome::World(fingerprint) = child.outcome else { continue };
            let world = &numbers[child.place.clone()];
            if child.faults == 0 {
                if self.seen.insert(fingerprint) {
                    next.push(parent, child.action.0, world);
                }
            } else {
                let (later, known) = &mut self.later[faults + usize::from(child.faults)];
                if !self.seen.contains(fingerprint) && known.insert(fingerprint) {
                    later.push(parent, child.action.0, world);
                }
            }
        }
        let breaches = children.iter().filter(|child| child.outcome == Outcome::Breach);
        breaches.map(|child| (child.faults, child.action)).min()
    }

    /// Returns the actions that lead from the initial state to the state with id `number`.
    fn path(&self, number: u32) -> Vec<Action> {
        let mut actions = Vec::new();
        let (mut parent, mut action) = self.parents[number as usize];
        while parent != NO_PARENT {
            actions.push(action);
            (parent, action) = self.parents[parent as usize];
        }
        actions.reverse();
        actions
    }
}
