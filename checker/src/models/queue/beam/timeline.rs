//! The completed operations of a history in the order of their returns, and the sets of them that can come first.

use crate::ending::Ending;
use crate::models::narrow;
use crate::models::packed::{Method, PackedHistory, PackedOperation};
use crate::sort::order_by_key;

/// The maximum total length of a timeline's lists of open operations, which bounds their memory.
const OPEN_TOTAL_MAX: usize = 1 << 25;

/// A set of operations that can precede all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Cursor {
    /// The position of the first operation that is not in the set.
    first: u32,
    /// The slots of the later operations that are in the set. All of them overlap the first one.
    slots: u64,
}

/// An operation of a timeline.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimelineEntry {
    pub(super) operation: PackedOperation,
    /// The index in the history.
    pub(super) index: u32,
    /// The index in the timeline.
    position: u32,
    /// A single bit, which no overlapping operation has.
    slot: u64,
    /// The position at whose return the last rival of the operation has begun; see [`TimelineEntry::has_rival`].
    contested_until: u32,
}

impl TimelineEntry {
    /// Returns true if `other`, which overlaps this operation, may need the element more urgently.
    fn has_rival(&self, other: &Self) -> bool {
        let (own, theirs) = (self.operation.method, other.operation.method);
        self.operation.element == other.operation.element
            && ((own == theirs && other.position < self.position)
                || (own, theirs) == (Method::Remove, Method::Peek))
    }

    /// Returns true if all rivals have begun. If none of them is left, nothing is gained by delaying the operation.
    pub(super) fn is_uncontested(&self, cursor: Cursor) -> bool {
        self.contested_until <= cursor.first
    }

    /// Returns true if this operation has the given method and element.
    pub(super) fn is(&self, method: Method, element: u32) -> bool {
        self.operation.element == element && self.operation.method == method
    }
}

pub(super) struct Timeline {
    entries: Vec<TimelineEntry>,
    /// For each position, the range of `open` that lists the operations in flight just before its return.
    starts: Vec<u32>,
    open: Vec<u32>,
}

impl Timeline {
    /// Lists the completed operations whose method is `included`. Returns `None` if more than 64 are in flight at once.
    pub(super) fn new(history: &PackedHistory, included: fn(Method) -> bool) -> Option<Self> {
        let listed: Vec<(u32, &PackedOperation)> =
            history.effective().filter(|(_, it)| it.ending == Ending::Ok && included(it.method)).collect();
        let (mut entries, mut positions) = (Vec::with_capacity(listed.len()), vec![0; listed.len()]);
        for (position, at) in (0..).zip(order_by_key(listed.iter().map(|(_, it)| it.returned))) {
            let (index, &operation) = listed[at as usize];
            entries.push(TimelineEntry { operation, index, position, slot: 0, contested_until: 0 });
            positions[at as usize] = position;
        }
        let mut waiting = positions.into_iter().peekable();
        let (mut starts, mut open, mut in_flight, mut free) =
            (vec![0], Vec::new(), Vec::<u32>::new(), u64::MAX);
        for first in 0..entries.len() {
            let deadline = entries[first].operation.returned;
            while let Some(next) = waiting.next_if(|it| entries[*it as usize].operation.invoked <= deadline) {
                entries[next as usize].slot = 1 << free.lowest_one()?;
                free &= free - 1;
                let entry = entries[next as usize];
                for other in &in_flight {
                    let other = &mut entries[*other as usize];
                    if other.has_rival(&entry) {
                        other.contested_until = narrow(first);
                    }
                }
                in_flight.insert(in_flight.partition_point(|other| *other < next), next);
            }
            if open.len() > OPEN_TOTAL_MAX {
                return None;
            }
            open.extend(&in_flight);
            starts.push(narrow(open.len()));
            free |= entries[in_flight.remove(0) as usize].slot;
        }
        starts.push(narrow(open.len()));
        Some(Self { entries, starts, open })
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the operation that returns first among those that are not in the set.
    pub(super) fn first(&self, cursor: Cursor) -> Option<&TimelineEntry> {
        self.entries.get(cursor.first as usize)
    }

    /// Returns the time by which another operation must take effect.
    pub(super) fn deadline(&self, cursor: Cursor) -> u64 {
        self.first(cursor).map_or(u64::MAX, |entry| entry.operation.returned)
    }

    /// Iterates over the operations that can come next, in the order of their returns.
    pub(super) fn next(&self, cursor: Cursor) -> impl Iterator<Item = &TimelineEntry> + Clone {
        let first = cursor.first as usize;
        let open = &self.open[self.starts[first] as usize..self.starts[first + 1] as usize];
        let entries = open.iter().map(|position| &self.entries[*position as usize]);
        entries.filter(move |entry| cursor.slots & entry.slot == 0)
    }

    /// Returns false if an operation that can come next should wait for another one on the same element: one that does
    /// the same and returns earlier, or in the case of a removal, a peek.
    pub(super) fn is_urgent(&self, cursor: Cursor, entry: &TimelineEntry) -> bool {
        !self.next(cursor).any(|other| entry.has_rival(other))
    }

    /// Iterates over the operations that can come next and need not wait for another one.
    pub(super) fn urgent(&self, cursor: Cursor) -> impl Iterator<Item = &TimelineEntry> {
        self.next(cursor).filter(move |entry| self.is_urgent(cursor, entry))
    }

    /// Adds an operation that can come next to the set. Returns how many positions ahead of its return that is.
    pub(super) fn advance(&self, cursor: &mut Cursor, entry: &TimelineEntry) -> i64 {
        let ahead = i64::from(entry.position) - i64::from(cursor.first + cursor.slots.count_ones());
        cursor.slots |= entry.slot;
        while let Some(first) = self.first(*cursor).filter(|first| cursor.slots & first.slot != 0) {
            *cursor = Cursor { first: cursor.first + 1, slots: cursor.slots & !first.slot };
        }
        ahead
    }
}
