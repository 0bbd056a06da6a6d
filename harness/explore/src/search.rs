//! Visits every world that the model can reach, those with the fewest faults first.
//!
//! All worlds without a fault come first, then those with one, and so on; among equals, those with the fewest steps. So
//! no count of faults is part of a world, each world is expanded once, and the first counterexample has the fewest
//! faults. After each number of faults there is a result that stays true: "no violation with up to 2 faults".

use std::num::NonZero;
use std::ops::Range;

use rustc_hash::FxHashSet;

use crate::explorer::{Action, Counterexample, Explorer};
use crate::frontier::{Frontier, NO_PARENT, Position};
use crate::model::Model;
use crate::seen::Seen;
use crate::step_table::{Missing, Outcome, StepTable, remove_message};

/// The bounds of a search, and its threads.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The largest number of faults in a schedule.
    pub faults: u8,
    /// True if messages may arrive twice, which counts as a fault.
    pub duplicates: bool,
    /// The largest number of worlds.
    pub worlds: usize,
    /// The number of threads. It changes neither the counts nor the counterexample.
    pub threads: NonZero<usize>,
    /// True if worlds count as equal that differ only in messages without any effect. It changes no verdict.
    pub drops_dead_messages: bool,
    /// True if every world is also checked for clients that would wait for ever. That takes many times as long.
    pub judges_hangs: bool,
}

impl Default for Limits {
    /// Returns the limits for schedules with one fault, on one thread.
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

/// The worlds that need a certain number of faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultLevel {
    /// The number of faults.
    pub faults: u8,
    /// The number of worlds that need exactly so many faults.
    pub worlds: usize,
    /// The number of steps that were tried in them.
    pub transitions: u64,
    /// The number of these worlds by the steps that they need after the last fault.
    pub widths: Vec<usize>,
}

/// The state of a search that goes on.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The number of faults in the schedules that are being tried.
    pub faults: u8,
    /// The number of worlds so far.
    pub worlds: usize,
}

/// The reason why a search ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// Every world was visited, and no rule is broken.
    Closed,
    /// A schedule breaks a rule.
    Breach(Counterexample),
    /// A bound was reached before every world was visited.
    Bound,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The reason why the search ended.
    pub end: End,
    /// One entry for each number of faults. The last one is incomplete unless the search closed.
    pub levels: Vec<FaultLevel>,
    /// The memory that the visited worlds took, in bytes, without those that waited.
    pub bytes_seen: usize,
}

impl Search {
    /// Returns the number of visited worlds.
    pub fn worlds(&self) -> usize {
        self.levels.iter().map(|level| level.worlds).sum()
    }
}

/// The number of worlds that are expanded before their successors are added. It is the same for all numbers of threads,
/// so that states get the same numbers.
const BLOCK: usize = 4096;
/// The number of calls of the model after which the bounds are checked. Large states make them slow.
const CALLS_PER_CHECK: usize = 256;
/// The smallest number of worlds that are worth a thread.
const WORLDS_PER_SHARE_MIN: usize = 512;

/// Some worlds with their numbers and fingerprints.
#[derive(Default)]
struct Block {
    numbers: Vec<u32>,
    /// The end, the fingerprint and the own number of each world.
    worlds: Vec<(usize, u64, u32)>,
}

impl Block {
    fn world(&self, index: usize) -> &[u32] {
        let begin = index.checked_sub(1).map_or(0, |before| self.worlds[before].0);
        &self.numbers[begin..self.worlds[index].0]
    }
}

/// A successor of a world.
struct Child {
    action: Action,
    faults: u8,
    outcome: Outcome,
    /// The place of its numbers.
    place: Range<usize>,
}

/// The successors of some worlds.
#[derive(Default)]
struct Children {
    children: Vec<Child>,
    numbers: Vec<u32>,
    transitions: u64,
    /// Reused from world to world.
    actions: Vec<(Action, u8)>,
    next: Vec<u32>,
    /// All successors of one world, before they are built. Their places are those of their dead messages in `dead`.
    unbuilt: Vec<Child>,
    dead: Vec<u32>,
}

/// The successors of a share of a block.
struct Share {
    children: Children,
    /// The successors of each world with the number of its transitions; `None` if the table lacked something.
    worlds: Vec<Option<(Range<usize>, u64)>>,
}

/// The data that the expansion of a world reads.
#[derive(Clone, Copy)]
struct Knowledge<'a> {
    table: &'a StepTable,
    seen: &'a Seen,
    faults_left: u8,
    limits: Limits,
}

impl Knowledge<'_> {
    /// Adds the successors of a world from the `from`-th action on that may be new. An action whose outcome is not known
    /// ends it: `from` then counts the actions before it.
    fn expand(self, world: &[u32], print: u64, from: &mut usize, out: &mut Children) -> Result<(), Missing> {
        if *from == 0 {
            self.table.actions(world, self.faults_left, self.limits.duplicates, &mut out.actions)?;
            out.unbuilt.clear();
            out.dead.clear();
        }
        while let Some((action, faults)) = out.actions.get(*from).copied() {
            let mut outcome = self.table.outcome(world, print, action)?;
            let drops = self.limits.drops_dead_messages && faults == self.faults_left;
            let begin = out.dead.len();
            if let (true, Outcome::World(next)) = (drops, &mut outcome) {
                *next = next.wrapping_sub(self.table.find_dead(world, action, faults > 0, &mut out.dead)?);
            }
            *from += 1;
            // A copy of a message that has no effect now can have one later, but then it need not arrive now.
            if outcome != Outcome::Idle {
                out.unbuilt.push(Child { action, faults, outcome, place: begin..out.dead.len() });
            }
        }
        out.transitions += out.unbuilt.len() as u64;
        self.build_new(world, out);
        Ok(())
    }

    /// Builds the successors of a world that were not visited.
    fn build_new(self, world: &[u32], out: &mut Children) {
        let print =
            |child: &Child| if let Outcome::World(print) = child.outcome { Some(print) } else { None };
        self.seen.prefetch(out.unbuilt.iter().filter_map(print));
        for child in
            out.unbuilt.iter().filter(|child| !print(child).is_some_and(|print| self.seen.contains(print)))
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

    /// Expands some worlds of a block, without those for which the table lacks something.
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

/// A search under way.
struct Searching<'a, M: Model> {
    explorer: &'a mut Explorer<M>,
    limits: Limits,
    seen: Seen,
    /// The parent of each world and the action that led from it.
    parents: Vec<(u32, Action)>,
    /// The worlds that need more faults than the present ones, by their number of faults, with their fingerprints.
    later: Vec<(Frontier, Seen)>,
    /// The fingerprints of local states that were inspected.
    inspected: FxHashSet<u64>,
    levels: Vec<FaultLevel>,
    /// The first schedule that breaks a rule by one more fault. It counts if no schedule without that fault does.
    costlier_breach: Option<Counterexample>,
    goes_on: &'a mut dyn FnMut(Progress) -> bool,
    /// The number of calls of the model since `goes_on` was asked.
    calls: usize,
}

impl<M: Model> Explorer<M> {
    /// Visits every world, those with the fewest faults first. `goes_on` is asked again and again, and ends the search
    /// by returning false.
    pub fn search(&mut self, limits: Limits, goes_on: &mut dyn FnMut(Progress) -> bool) -> Search {
        loop {
            let mut later: Vec<(Frontier, Seen)> = (0..=limits.faults).map(|_| Default::default()).collect();
            later[0].0.push(NO_PARENT, 0, &self.start);
            let mut searching = Searching {
                explorer: self,
                limits,
                seen: Seen::default(),
                parents: Vec::new(),
                later,
                inspected: FxHashSet::default(),
                levels: Vec::new(),
                costlier_breach: None,
                goes_on,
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

impl<M: Model> Searching<'_, M> {
    /// Visits all worlds. Returns false if a dropped message was not dead, so that the search must begin again.
    fn run(&mut self) -> Result<bool, End> {
        let mut checked_steps = 0;
        for faults in 0..=self.limits.faults {
            self.levels.push(FaultLevel { faults, ..FaultLevel::default() });
            let mut frontier = std::mem::take(&mut self.later[usize::from(faults)]).0;
            while frontier.len() > 0 {
                frontier = self.visit(&frontier)?;
                // A wrong guess costs less the earlier it is noticed.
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

    /// Visits the worlds at one distance from the last fault. Returns those that need one step more.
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
        if progress.worlds < self.limits.worlds && (self.goes_on)(progress) {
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

    /// Reads the next worlds and numbers them. Returns false at the end. The first worlds with one more fault may have
    /// been visited with fewer.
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
            let print = self.explorer.table.fingerprint(&world);
            if is_first && !self.seen.insert(print) {
                continue;
            }
            let number = u32::try_from(self.parents.len()).expect("the number of worlds is bounded");
            assert!(number < NO_PARENT, "the number of worlds is bounded");
            if self.parents.len() == self.parents.capacity() {
                self.parents.reserve_exact((self.parents.len() / 8).max(BLOCK));
            }
            self.parents.push((parent, Action(action)));
            block.numbers.extend_from_slice(&world);
            block.worlds.push((block.numbers.len(), print, number));
        }
        self.level().worlds += block.worlds.len();
        *self.level().widths.last_mut().expect("a visit has begun") += block.worlds.len();
        !block.worlds.is_empty()
    }

    /// Lets the model judge the states of all parties together, once for each combination.
    fn inspect(&mut self, block: &Block) -> Result<(), End> {
        if !self.explorer.model.inspects() && !self.limits.judges_hangs {
            return Ok(());
        }
        for (index, (_, _, number)) in block.worlds.iter().enumerate() {
            let world = block.world(index);
            if !self.inspected.insert(self.explorer.table.locals_print(world)) {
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

    /// Adds the successors of all worlds in a block, in the same order for any number of threads.
    fn expand(&mut self, block: &Block, next: &mut Frontier) -> Result<(), End> {
        let worlds_per_share =
            block.worlds.len().div_ceil(self.limits.threads.get()).max(WORLDS_PER_SHARE_MIN);
        let shares = if worlds_per_share < block.worlds.len() {
            self.expand_shares(block, worlds_per_share)
        } else {
            Vec::new()
        };
        let mut own = Children::default();
        for (index, (_, print, number)) in block.worlds.iter().enumerate() {
            let share = shares.get(index / worlds_per_share);
            let done = share.and_then(|share| Some((share, share.worlds[index % worlds_per_share].clone()?)));
            let breach = if let Some((share, (range, transitions))) = done {
                self.level().transitions += transitions;
                let children = &share.children;
                self.add(*number, &children.children[range], &children.numbers, next)
            } else {
                self.expand_learning(block.world(index), *print, &mut own)?;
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

    fn knowledge(&self) -> Knowledge<'_> {
        let faults = self.levels.last().map_or(0, |level| level.faults);
        Knowledge {
            table: &self.explorer.table,
            seen: &self.seen,
            faults_left: self.limits.faults - faults,
            limits: self.limits,
        }
    }

    /// Expands a block in several threads. They only read numbers; the code of the parties runs on this thread.
    fn expand_shares(&self, block: &Block, worlds_per_share: usize) -> Vec<Share> {
        let (knowledge, count) = (self.knowledge(), block.worlds.len());
        std::thread::scope(|scope| {
            let begins = (0..count).step_by(worlds_per_share);
            let workers = begins.map(|begin| {
                let indices = begin..count.min(begin + worlds_per_share);
                scope.spawn(move || knowledge.expand_share(block, indices))
            });
            let workers: Vec<_> = workers.collect();
            workers.into_iter().map(|worker| worker.join().expect("reading a table does not fail")).collect()
        })
    }

    /// Expands one world, and runs the code of the parties where the table lacks something.
    fn expand_learning(&mut self, world: &[u32], print: u64, out: &mut Children) -> Result<(), End> {
        out.children.clear();
        out.numbers.clear();
        out.transitions = 0;
        let mut from = 0;
        while let Err(missing) = self.knowledge().expand(world, print, &mut from, out) {
            self.explorer.learn(world, missing);
            self.count_call()?;
        }
        Ok(())
    }

    /// Adds the new ones among the successors of a world. Returns the cheapest action that breaks a rule, with its faults.
    fn add(
        &mut self,
        parent: u32,
        children: &[Child],
        numbers: &[u32],
        next: &mut Frontier,
    ) -> Option<(u8, Action)> {
        let faults = usize::from(self.level().faults);
        for child in children {
            let Outcome::World(print) = child.outcome else { continue };
            let world = &numbers[child.place.clone()];
            if child.faults == 0 {
                if self.seen.insert(print) {
                    next.push(parent, child.action.0, world);
                }
            } else {
                let (later, known) = &mut self.later[faults + usize::from(child.faults)];
                if !self.seen.contains(print) && known.insert(print) {
                    later.push(parent, child.action.0, world);
                }
            }
        }
        let breaches = children.iter().filter(|child| child.outcome == Outcome::Breach);
        breaches.map(|child| (child.faults, child.action)).min()
    }

    /// Returns the actions that lead to a world.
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
