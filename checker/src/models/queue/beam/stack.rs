//! Extends the prefixes of a stack.
//!
//! The order of overlapping pushes may matter only much later, when their elements are popped. A prefix therefore holds
//! all stacks that its operations can leave.

use super::prefix::{Extension, ExtensionRules, Prefix, Spares};
use super::shared::{EMPTY_STACK, NOTHING, StackSets};
use super::timeline::{Timeline, TimelineEntry};
use crate::models::packed::{Method, NONE, PackedHistory};

/// The penalty for a push. A push is always legal, so prefixes that only postpone a pop would otherwise fill the beam.
/// Smaller penalties leave more generated histories undecided.
const PUSH_PENALTY: i64 = 30;
const PEEK_PENALTY: i64 = -PUSH_PENALTY / 2;
const SPARE_PENALTY: i64 = 2 * PUSH_PENALTY;
/// The maximum number of indeterminate pops before an operation that is not yet due.
const EARLY_DISCARDS_MAX: u32 = 2;

pub(super) struct StackRules<'h> {
    timeline: Timeline,
    spares: Spares<'h>,
    sets: StackSets,
    /// While a linearization is retraced, its stack. Each element is paired with a set that holds the stack up to it.
    stack: Vec<(u32, u32)>,
}

impl<'h> StackRules<'h> {
    pub(super) fn new(history: &'h PackedHistory) -> Option<Self> {
        let (timeline, spares) = (Timeline::new(history, |_| true)?, Spares::new(history, SPARE_PENALTY));
        Some(Self { sets: StackSets::new(timeline.len()), timeline, spares, stack: Vec::new() })
    }

    /// Returns true if `set` holds the lowest `height` elements of the retraced stack.
    fn holds(&mut self, set: u32, height: usize) -> bool {
        let (mut path, mut below) = (Vec::new(), set);
        for &(element, known) in self.stack[..height].iter().rev() {
            if below == NOTHING || below == known {
                break;
            }
            path.push(below);
            below = self.sets.below(below, element);
        }
        let holds = if path.len() == height { self.sets.has_empty_stack(below) } else { below != NOTHING };
        if holds {
            self.stack[..height].iter_mut().rev().zip(path).for_each(|((_, known), set)| *known = set);
        }
        holds
    }
}

impl ExtensionRules for StackRules<'_> {
    fn length(&self) -> usize {
        self.timeline.len()
    }

    fn start(&self) -> Prefix {
        Prefix { contents: EMPTY_STACK, ..Prefix::default() }
    }

    fn extend(&mut self, prefix: &Prefix, found: &mut Vec<(Prefix, Extension)>) {
        let (timeline, cursor, start) = (&self.timeline, prefix.used.completed, found.len());
        let deadline = timeline.deadline(cursor);
        // The contents are the stacks below the operation's element.
        let placed = |mut prefix: Prefix, entry: &TimelineEntry, contents, discards, insert| {
            prefix.place(timeline, entry);
            prefix.penalty += match entry.operation.method {
                Method::Insert => PUSH_PENALTY,
                Method::Peek => PEEK_PENALTY,
                _ => 0,
            };
            (Prefix { contents, ..prefix }, Extension { discards, insert, operation: entry.index })
        };
        for entry in timeline.urgent(cursor) {
            let (method, element) = (entry.operation.method, entry.operation.element);
            if method == Method::Insert {
                found.push(placed(*prefix, entry, prefix.contents, 0, NONE));
                continue;
            }
            let (mut next, mut set) = (*prefix, prefix.contents);
            for discards in 0.. {
                let below = match method {
                    Method::Miss if self.sets.has_empty_stack(set) => EMPTY_STACK,
                    _ => self.sets.below(set, element),
                };
                if below != NOTHING {
                    // An operation that rules out no stack and changes none may as well come first.
                    let is_only_top = method == Method::Peek && self.sets.tops(set).nth(1).is_none();
                    if discards == 0
                        && (set == EMPTY_STACK || (is_only_top && !self.sets.has_empty_stack(set)))
                    {
                        found.truncate(start);
                        return found.push(placed(next, entry, below, 0, NONE));
                    }
                    found.push(placed(next, entry, below, discards, NONE));
                    break;
                }
                let mut pushed = next;
                if discards == 0
                    && let Some(insert) = self.spares.insert(&mut pushed, element, deadline)
                {
                    found.push(placed(pushed, entry, set, 0, insert));
                }
                let is_early = entry.operation.returned > deadline && discards == EARLY_DISCARDS_MAX;
                if set <= EMPTY_STACK || is_early || self.spares.discard(&mut next, 1, deadline).is_none() {
                    break;
                }
                set = self.sets.popped(set);
            }
        }
    }

    fn settle(&mut self, contents: u32, extension: &Extension) -> u32 {
        let operation = self.spares.history.get(extension.operation);
        match operation.method {
            Method::Insert | Method::Peek => self.sets.pushed(contents, operation.element),
            _ => contents,
        }
    }

    fn merge(&mut self, settled: u32, contents: u32, extension: &Extension) -> u32 {
        let other = self.settle(contents, extension);
        self.sets.union(settled, other)
    }

    fn costs(&self) -> (usize, usize) {
        (self.sets.steps, self.sets.nodes())
    }

    fn end_at(&mut self, mut set: u32) {
        while let Some((element, below)) = self.sets.tops(set).next() {
            self.stack.push((element, set));
            set = below;
        }
        self.stack.reverse();
    }

    fn step_back(&mut self, contents: u32, extension: &Extension) -> bool {
        let operation = *self.spares.history.get(extension.operation);
        let (top, height) = (self.stack.last().copied(), self.stack.len());
        let is_pushed = operation.method == Method::Insert || extension.insert != NONE;
        match operation.method {
            Method::Remove => self.stack.push((operation.element, NOTHING)),
            _ if top.map_or(NONE, |(element, _)| element) != operation.element => return false,
            _ => {}
        }
        let before = self.stack.len() - usize::from(is_pushed);
        let mut sets = vec![contents];
        (0..extension.discards).for_each(|at| sets.push(self.sets.popped(sets[at as usize])));
        if !self.holds(sets[sets.len() - 1], before) {
            self.stack.truncate(height);
            return false;
        }
        self.stack.truncate(before);
        for &set in sets.iter().rev().skip(1) {
            let tops: Vec<(u32, u32)> = self.sets.tops(set).collect();
            let top = tops.into_iter().find(|(_, below)| self.holds(*below, self.stack.len()));
            self.stack.extend(top.map(|(element, _)| (element, set)));
        }
        true
    }

    fn order(&self, extensions: &[Extension]) -> Vec<u32> {
        self.spares.flatten(extensions)
    }
}
