//! Extends the prefixes of a priority queue or a bag.
//!
//! An element is inserted only when its insertion is about to return, or when an operation needs it.

use super::prefix::{Extension, ExtensionRules, Prefix, Spares};
use super::shared::{Multisets, NOTHING};
use super::timeline::{Timeline, TimelineEntry};
use crate::models::packed::{Method, NONE, PackedHistory, Takes};

/// The penalty for an insertion, whose element may block the removal of any greater one. Of 0, 30 and 100, this left the
/// fewest generated histories undecided.
const INSERT_PENALTY: i64 = 100;
const SPARE_PENALTY: i64 = 2 * INSERT_PENALTY;

pub(super) struct HeapRules<'h> {
    timeline: Timeline,
    spares: Spares<'h>,
    multisets: Multisets,
}

impl<'h> HeapRules<'h> {
    pub(super) fn new(history: &'h PackedHistory) -> Option<Self> {
        let (timeline, multisets) = (Timeline::new(history, |_| true)?, Multisets::new(history.elements));
        Some(Self { timeline, spares: Spares::new(history, SPARE_PENALTY), multisets })
    }
}

impl ExtensionRules for HeapRules<'_> {
    fn length(&self) -> usize {
        self.timeline.len()
    }

    fn extend(&mut self, prefix: &Prefix, found: &mut Vec<(Prefix, Extension)>) {
        let (timeline, cursor, start) = (&self.timeline, prefix.used.completed, found.len());
        let (deadline, is_bag) = (timeline.deadline(cursor), self.spares.history.takes == Takes::Any);
        let placed = |mut prefix: Prefix, entry: &TimelineEntry, discards, insert| {
            prefix.place(timeline, entry);
            prefix.penalty += if entry.operation.method == Method::Insert { INSERT_PENALTY } else { 0 };
            (prefix, Extension { discards, insert, operation: entry.index })
        };
        let due = timeline.first(cursor).filter(|first| first.operation.method == Method::Insert);
        found.extend(due.map(|insert| placed(*prefix, insert, 0, NONE)));
        for entry in timeline.urgent(cursor).filter(|entry| entry.operation.method != Method::Insert) {
            let (method, element) = (entry.operation.method, entry.operation.element);
            let (discards, copies) = match method {
                Method::Miss => (self.multisets.len(prefix.contents), 1),
                _ if is_bag => (0, self.multisets.count(prefix.contents, element).1),
                _ => self.multisets.count(prefix.contents, element),
            };
            let mut next = *prefix;
            if discards > 0 && self.spares.discard(&mut next, discards, deadline).is_none() {
                continue;
            }
            if copies > 0 && discards == 0 && (method != Method::Remove || entry.is_uncontested(cursor)) {
                found.truncate(start);
                return found.push(placed(next, entry, 0, NONE));
            } else if copies > 0 {
                found.push(placed(next, entry, discards, NONE));
            } else if let Some(insert) = timeline.next(cursor).find(|it| it.is(Method::Insert, element)) {
                found.push(placed(*prefix, insert, 0, NONE));
            } else if let Some(insert) = self.spares.insert(&mut next, element, deadline) {
                found.push(placed(next, entry, discards, insert));
            }
        }
    }

    fn settle(&mut self, contents: u32, extension: &Extension) -> u32 {
        let operation = self.spares.history.get(extension.operation);
        let copies = match operation.method {
            Method::Miss => return NOTHING,
            Method::Insert => 1,
            method => i32::from(extension.insert != NONE) - i32::from(method == Method::Remove),
        };
        self.multisets.changed(contents, operation.element, copies, extension.discards == 0)
    }

    fn costs(&self) -> (usize, usize) {
        (0, self.multisets.nodes())
    }

    fn order(&self, extensions: &[Extension]) -> Vec<u32> {
        self.spares.flatten(extensions)
    }
}
