//! Confirms a dead end of the beam search by trying every order. It shares no code with that search.
//!
//! At each return, it holds all positions that the operations so far can reach. It omits a choice only where another
//! one is at least as good:
//! - of two equal operations in flight, the one that returns first goes first;
//! - an operation that is legal and changes nothing goes first;
//! - an indeterminate operation comes just before a result that is otherwise illegal, or that would otherwise have to
//!   take a copy whose insertion returns later than that of another.

use crate::ending::Ending;
use crate::hash::{HashMap, IndexMap, IndexSet};
use crate::models::narrow;
use crate::models::packed::{Method, PackedHistory, PackedOperation, Takes};
use crate::sort::sorted;

/// The step budget, which takes a few seconds and bounds the memory.
const STEPS_MAX: usize = 8_000_000 * POSITION_STEPS;
/// The cost of a position, if looking at an insertion is one step.
const POSITION_STEPS: usize = 16;
/// The maximum number of positions at one return.
const POSITIONS_MAX: usize = 200_000;
/// The maximum depth at which two sets of stacks may differ, which bounds the recursion of their union.
const DEPTH_MAX: usize = 500;

/// What an order of operations has used and left.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Reached {
    /// A bit for each operation in flight that has taken effect.
    placed: u64,
    discards: usize,
    /// The elements of the indeterminate insertions that were used, in ascending order.
    spares: Vec<u32>,
    /// The elements of a bag or priority queue in ascending order, each with its copies.
    copies: Vec<(u32, usize)>,
    /// The element that a peek has seen at the front of a queue.
    front: Option<u32>,
    /// The insertions whose elements have reached the front of a queue: all before `oldest`, and those in `newer`.
    oldest: usize,
    newer: Vec<usize>,
}

/// A set of stacks: whether it holds the empty one, and each top element with the number of the set below it.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct PossibleStacks {
    has_empty: bool,
    tops: Vec<(u32, u32)>,
}

struct Exhaustion {
    takes: Takes,
    /// The invocation times of the indeterminate removals, and by element those of the indeterminate insertions.
    discards: Vec<u64>,
    spares: HashMap<u32, Vec<u64>>,
    /// The completed insertions into a queue by their returns, each with the earliest invocation from it on.
    enqueues: Vec<(PackedOperation, u64)>,
    stacks: IndexSet<PossibleStacks>,
    unions: HashMap<(u32, u32), u32>,
    /// The time of the current return.
    now: u64,
    steps: usize,
}

/// Returns the first operation at whose return no order is left. Returns `None` if there is none, or a limit is reached.
pub(super) fn first_impossible(history: &PackedHistory) -> Option<u32> {
    let mut search = Exhaustion::new(history)?;
    // An insertion into a queue is placed when its element reaches the front.
    let is_event = |it: &PackedOperation| history.takes != Takes::Oldest || it.method != Method::Insert;
    let events = history.effective().filter(|(_, it)| it.ending == Ending::Ok && is_event(it));
    let (mut waiting, mut in_flight) = (events.clone().peekable(), Vec::<(u32, u64)>::new());
    let initial = search.number(PossibleStacks { has_empty: true, tops: Vec::new() });
    let mut positions = vec![(Reached::default(), initial)];
    for (returned, due) in sorted(events.map(|(index, operation)| (operation.returned, index))) {
        search.now = returned;
        while let Some((index, _)) = waiting.next_if(|(_, operation)| operation.invoked <= returned) {
            let free = in_flight.iter().fold(u64::MAX, |free, (_, bit)| free & !bit);
            in_flight.push((index, 1 << free.lowest_one()?));
        }
        in_flight.sort_unstable_by_key(|(index, _)| (history.get(*index).returned, *index));
        let open: Vec<_> = in_flight.iter().map(|(index, bit)| (*history.get(*index), *bit)).collect();
        positions = search.finish_first(positions, &open)?;
        if positions.is_empty() {
            return Some(due);
        }
        in_flight.remove(0);
    }
    None
}

impl Exhaustion {
    fn new(history: &PackedHistory) -> Option<Self> {
        let (mut discards, mut spares) = (Vec::new(), HashMap::<u32, Vec<u64>>::default());
        let mut inserts = Vec::new();
        for (index, operation) in history.effective() {
            match (operation.method, operation.ending) {
                (Method::Other | Method::InsertNew, _) => return None,
                (Method::Insert, Ending::Ok) => inserts.push((operation.returned, index)),
                (Method::Insert, _) => spares.entry(operation.element).or_default().push(operation.invoked),
                (Method::Discard, _) => discards.push(operation.invoked),
                (Method::Remove | Method::Peek | Method::Miss, _) => {}
            }
        }
        let mut enqueues: Vec<_> = sorted(inserts).into_iter().map(|(_, it)| (*history.get(it), 0)).collect();
        let mut earliest = u64::MAX;
        for (insert, from_here) in enqueues.iter_mut().rev() {
            earliest = earliest.min(insert.invoked);
            *from_here = earliest;
        }
        let (stacks, unions) = (IndexSet::default(), HashMap::default());
        Some(Self { takes: history.takes, discards, spares, enqueues, stacks, unions, now: 0, steps: 0 })
    }

    /// Returns all positions just after the first of the `open` operations, which are sorted by their returns.
    fn finish_first(
        &mut self,
        positions: Vec<(Reached, u32)>,
        open: &[(PackedOperation, u64)],
    ) -> Option<Vec<(Reached, u32)>> {
        // A position is expanded after all that lead to it, so that its stacks are complete.
        let mut by_placed = vec![IndexMap::<Reached, u32>::default(); open.len() + 1];
        for (reached, stacks) in positions {
            by_placed[reached.placed.count_ones() as usize].insert(reached, stacks);
        }
        let mut finished = Vec::new();
        for count in 0..=open.len() {
            for (reached, stacks) in std::mem::take(&mut by_placed[count]) {
                if reached.placed & open[0].1 != 0 {
                    finished.push((Reached { placed: reached.placed & !open[0].1, ..reached }, stacks));
                    continue;
                }
                for (next, stacks) in self.successors(&reached, stacks, open)? {
                    let known = by_placed[count + 1].entry(next).or_insert(stacks);
                    *known = self.union(*known, stacks, 0)?;
                    self.steps += POSITION_STEPS;
                }
                if self.steps > STEPS_MAX || by_placed[count + 1].len() > POSITIONS_MAX {
                    return None;
                }
            }
        }
        Some(finished)
    }

    /// Returns the positions after one more of the `open` operations.
    fn successors(
        &mut self,
        reached: &Reached,
        stacks: u32,
        open: &[(PackedOperation, u64)],
    ) -> Option<Vec<(Reached, u32)>> {
        let left = || open.iter().filter(|(_, bit)| reached.placed & bit == 0);
        let mut successors = Vec::new();
        for (at, (operation, bit)) in left().enumerate() {
            let alike = || left().filter(|(other, _)| other.element == operation.element);
            let has = |method| alike().any(|(other, _)| other.method == method);
            // Where the order of insertions does not matter, each waits until it is needed.
            let is_early = operation.method == Method::Insert
                && self.takes != Takes::Newest
                && !(at == 0 || has(Method::Remove) || has(Method::Peek));
            let first = alike().find(|(other, _)| other.method == operation.method);
            if is_early || (operation.method != Method::Miss && first.is_some_and(|(_, first)| first != bit))
            {
                continue;
            }
            let placed = Reached { placed: reached.placed | bit, ..reached.clone() };
            let unchanged =
                matches!(operation.method, Method::Peek | Method::Miss).then(|| (placed.clone(), stacks));
            let results = match self.takes {
                Takes::Oldest => {
                    self.in_queue(placed, operation).into_iter().map(|it| (it, stacks)).collect()
                }
                Takes::Newest => self.on_stack(placed, stacks, operation, !has(Method::Insert))?,
                _ => Vec::from_iter(
                    self.in_heap(placed, operation, !has(Method::Insert)).map(|it| (it, stacks)),
                ),
            };
            if let Some(unchanged) = unchanged.filter(|unchanged| results.contains(unchanged)) {
                return Some(vec![unchanged]);
            }
            successors.extend(results);
        }
        Some(successors)
    }

    /// Uses `count` indeterminate removals. Returns false if too few have begun.
    fn discard(&self, reached: &mut Reached, count: usize) -> bool {
        reached.discards += count;
        reached.discards <= self.discards.partition_point(|invoked| *invoked <= self.now)
    }

    /// Returns the position after an indeterminate insertion of `element` that begins by `time`, if there is one.
    fn with_spare(&self, reached: &Reached, element: u32, time: u64) -> Option<Reached> {
        let used = reached.spares.iter().filter(|used| **used == element).count();
        self.spares.get(&element)?.get(used).filter(|invoked| **invoked <= time)?;
        let mut next = reached.clone();
        next.spares.insert(next.spares.partition_point(|used| *used < element), element);
        Some(next)
    }

    /// Applies an operation to a bag or a priority queue.
    fn in_heap(
        &self,
        mut reached: Reached,
        operation: &PackedOperation,
        may_use_spare: bool,
    ) -> Option<Reached> {
        let (method, element) = (operation.method, operation.element);
        let mut at = reached.copies.partition_point(|(other, _)| *other < element);
        if method == Method::Miss || (method != Method::Insert && self.takes != Takes::Any) {
            let in_the_way = reached.copies.drain(..std::mem::take(&mut at)).map(|(_, copies)| copies).sum();
            if !self.discard(&mut reached, in_the_way) {
                return None;
            }
        }
        if method == Method::Miss {
            return Some(reached);
        }
        if reached.copies.get(at).is_none_or(|(other, _)| *other != element) {
            if method != Method::Insert {
                reached = may_use_spare.then(|| self.with_spare(&reached, element, self.now))??;
            }
            reached.copies.insert(at, (element, 1));
        } else if method == Method::Insert {
            reached.copies[at].1 += 1;
        }
        reached.copies[at].1 -= usize::from(method == Method::Remove);
        reached.copies.retain(|(_, copies)| *copies > 0);
        Some(reached)
    }

    /// Returns the first remaining insertion of `element` that begins by `time`. Its flag is false if discarding other
    /// elements may let an insertion that returns earlier take its place.
    fn source(&mut self, reached: &Reached, element: u32, time: u64) -> Option<(usize, bool)> {
        let mut is_most_urgent = true;
        for (at, (insert, earliest)) in self.enqueues.iter().enumerate().skip(reached.oldest) {
            if *earliest > time {
                break;
            }
            self.steps += 1;
            if insert.element == element && !reached.newer.contains(&at) {
                if insert.invoked <= time {
                    return Some((at, is_most_urgent));
                }
                is_most_urgent &= insert.invoked > self.now;
            }
        }
        None
    }

    /// Applies a removal or a peek to a queue. It accepts an empty queue that is possible when the operation begins.
    fn in_queue(&mut self, mut reached: Reached, operation: &PackedOperation) -> Vec<Reached> {
        let (element, mut results) = (operation.element, Vec::new());
        let front = (operation.method == Method::Peek).then_some(element);
        loop {
            let oldest = self.enqueues.get(reached.oldest).map_or(u64::MAX, |(insert, _)| insert.returned);
            let time = oldest.min(self.now);
            let is_best = match reached.front {
                Some(front) => front == element,
                None if operation.method == Method::Miss => operation.invoked <= oldest,
                None => match self.source(&reached, element, time) {
                    Some((at, true)) => {
                        reached.take_enqueue(at);
                        true
                    }
                    Some((at, false)) => {
                        let mut next = Reached { front, ..reached.clone() };
                        next.take_enqueue(at);
                        results.push(next);
                        false
                    }
                    None => false,
                },
            };
            if is_best {
                results.push(Reached { front, ..reached });
                return results;
            }
            if reached.front.take().is_none() {
                if results.is_empty() {
                    results
                        .extend(self.with_spare(&reached, element, time).map(|it| Reached { front, ..it }));
                }
                if oldest > self.now {
                    return results;
                }
                reached.take_enqueue(reached.oldest);
            }
            if !self.discard(&mut reached, 1) {
                return results;
            }
        }
    }

    /// Applies an operation to each of a set of stacks.
    fn on_stack(
        &mut self,
        mut reached: Reached,
        stacks: u32,
        operation: &PackedOperation,
        may_use_spare: bool,
    ) -> Option<Vec<(Reached, u32)>> {
        let (method, element) = (operation.method, operation.element);
        let mut below = Vec::new();
        if method == Method::Insert {
            below.push((reached, stacks));
        } else {
            if may_use_spare && let Some(pushed) = self.with_spare(&reached, element, self.now) {
                below.push((pushed, stacks));
            }
            let mut left = Some(stacks);
            while let Some(PossibleStacks { has_empty, tops }) =
                left.take().map(|it| self.stacks[it as usize].clone())
            {
                if method == Method::Miss && has_empty {
                    below.push((reached, self.number(PossibleStacks { has_empty, tops: Vec::new() })));
                    break;
                }
                below.extend(
                    tops.iter().find(|(top, _)| *top == element).map(|(_, rest)| (reached.clone(), *rest)),
                );
                if self.discard(&mut reached, 1) {
                    for (_, rest) in tops.into_iter().filter(|(top, _)| *top != element) {
                        left = Some(self.union(left.unwrap_or(rest), rest, 0)?);
                    }
                }
            }
        }
        if matches!(method, Method::Insert | Method::Peek) {
            for (_, stacks) in &mut below {
                *stacks = self.number(PossibleStacks { has_empty: false, tops: vec![(element, *stacks)] });
            }
        }
        Some(below)
    }

    fn number(&mut self, stacks: PossibleStacks) -> u32 {
        narrow(self.stacks.insert_full(stacks).0)
    }

    fn union(&mut self, one: u32, other: u32, depth: usize) -> Option<u32> {
        let pair = (one.min(other), one.max(other));
        if let Some(known) = if one == other { Some(&one) } else { self.unions.get(&pair) } {
            return Some(*known);
        }
        self.steps += 4 * POSITION_STEPS;
        if depth == DEPTH_MAX || self.steps > STEPS_MAX {
            return None;
        }
        let (mut union, added) = (self.stacks[one as usize].clone(), self.stacks[other as usize].clone());
        union.has_empty |= added.has_empty;
        for (top, rest) in added.tops {
            match union.tops.binary_search_by_key(&top, |(top, _)| *top) {
                Ok(at) => union.tops[at].1 = self.union(union.tops[at].1, rest, depth + 1)?,
                Err(at) => union.tops.insert(at, (top, rest)),
            }
        }
        let union = self.number(union);
        self.unions.insert(pair, union);
        Some(union)
    }
}

impl Reached {
    /// Records that the element of an insertion has reached the front of a queue.
    fn take_enqueue(&mut self, at: usize) {
        self.newer.insert(self.newer.partition_point(|other| *other < at), at);
        while self.newer.first() == Some(&self.oldest) {
            self.newer.remove(0);
            self.oldest += 1;
        }
    }
}
