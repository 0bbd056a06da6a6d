//! The prefixes of a linearization, and what the beam search needs to know about a collection to extend them.
//!
//! An indeterminate operation is used only just before the completed one that needs it, and the earliest comes first.

use super::shared::Multisets;
use super::timeline::{Cursor, Timeline, TimelineEntry};
use crate::ending::Ending;
use crate::hash::FixedMap;
use crate::models::packed::{Method, NONE, PackedHistory};

/// The operations that a prefix has used. Prefixes that agree in these are merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct UsedOperations {
    /// The completed operations, except for the insertions into a queue.
    pub(super) completed: Cursor,
    /// The insertions into a queue whose elements have reached its front.
    pub(super) enqueued: Cursor,
    /// The element that a peek has seen at the front of a queue.
    pub(super) front: Option<u32>,
    /// The number of indeterminate removals.
    discards: u32,
    /// The elements of indeterminate insertions, as a multiset.
    inserts: u32,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Prefix {
    pub(super) used: UsedOperations,
    /// The elements of a bag or priority queue, the possible stacks, or for a queue the operation that began last.
    pub(super) contents: u32,
    /// How unlikely the prefix is to lead to a linearization. Placing an operation one position before its place in the
    /// order of returns costs 1.
    pub(super) penalty: i64,
}

impl Prefix {
    /// Adds a completed operation.
    pub(super) fn place(&mut self, timeline: &Timeline, entry: &TimelineEntry) {
        self.penalty += timeline.advance(&mut self.used.completed, entry);
    }
}

/// The extension of a prefix by some indeterminate removals, perhaps an insertion, and a completed operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extension {
    pub(super) discards: u32,
    /// The insertion of the element that the operation returns, or [`NONE`].
    pub(super) insert: u32,
    pub(super) operation: u32,
}

/// The ways in which a collection's prefixes can be extended.
pub(super) trait ExtensionRules {
    /// Returns the number of extensions in a linearization.
    fn length(&self) -> usize;

    /// Returns the empty prefix.
    fn start(&self) -> Prefix {
        Prefix::default()
    }

    /// Appends the extensions of `prefix` to `found`. Most will be dropped, so their contents may be left to `settle`.
    fn extend(&mut self, prefix: &Prefix, found: &mut Vec<(Prefix, Extension)>);

    /// Returns the final contents of a prefix that `extend` has found.
    fn settle(&mut self, contents: u32, _extension: &Extension) -> u32 {
        contents
    }

    /// Returns the `settled` contents of a prefix, together with those of another one if they can hold both.
    fn merge(&mut self, settled: u32, _contents: u32, _extension: &Extension) -> u32 {
        settled
    }

    /// Returns the steps and the nodes that contents have taken so far.
    fn costs(&self) -> (usize, usize) {
        (0, 0)
    }

    /// Prepares to step back from a prefix of full length.
    fn end_at(&mut self, _contents: u32) {}

    /// Steps back to a prefix with these contents. Returns false if the steps taken so far came from a merged one.
    fn step_back(&mut self, _contents: u32, _extension: &Extension) -> bool {
        true
    }

    /// Returns the linearization that consists of `extensions`.
    fn order(&self, extensions: &[Extension]) -> Vec<u32>;
}

/// The indeterminate operations of a history, in invocation order.
pub(super) struct Spares<'h> {
    pub(super) history: &'h PackedHistory,
    pub(super) discards: Vec<u32>,
    inserts: FixedMap<u32, Vec<u32>>,
    multisets: Multisets,
    /// The penalty for using one of them.
    penalty: i64,
}

impl<'h> Spares<'h> {
    pub(super) fn new(history: &'h PackedHistory, penalty: i64) -> Self {
        let (mut discards, mut inserts) = (Vec::new(), FixedMap::<u32, Vec<u32>>::default());
        for (index, operation) in history.effective().filter(|(_, it)| it.ending == Ending::Info) {
            match operation.method {
                Method::Insert => inserts.entry(operation.element).or_default().push(index),
                Method::Discard => discards.push(index),
                _ => {}
            }
        }
        Self { history, discards, inserts, multisets: Multisets::new(history.elements), penalty }
    }

    /// Uses at least one more removal, and returns the last of them, if it begins by `deadline`.
    pub(super) fn discard(&self, prefix: &mut Prefix, count: u32, deadline: u64) -> Option<u32> {
        let index = *self.discards.get((prefix.used.discards + count - 1) as usize)?;
        (self.history.get(index).invoked <= deadline).then(|| {
            prefix.used.discards += count;
            prefix.penalty += self.penalty * i64::from(count);
            index
        })
    }

    /// Uses and returns an insertion of `element`, if one begins by `deadline`.
    pub(super) fn insert(&mut self, prefix: &mut Prefix, element: u32, deadline: u64) -> Option<u32> {
        let inserts = self.inserts.get(&element)?;
        let index = *inserts.get(self.multisets.count(prefix.used.inserts, element).1 as usize)?;
        (self.history.get(index).invoked <= deadline).then(|| {
            prefix.used.inserts = self.multisets.changed(prefix.used.inserts, element, 1, true);
            prefix.penalty += self.penalty;
            index
        })
    }

    /// Lists the operations of `extensions` one after another.
    pub(super) fn flatten(&self, extensions: &[Extension]) -> Vec<u32> {
        let (mut order, mut discards) = (Vec::new(), self.discards.iter());
        for extension in extensions {
            order.extend(discards.by_ref().take(extension.discards as usize));
            order.extend([extension.insert, extension.operation].into_iter().filter(|index| *index != NONE));
        }
        order
    }
}
