//! Extends the prefixes of a queue.
//!
//! An insertion is placed only when its element reaches the front, so a prefix does not hold the queue's elements.

use super::prefix::{Extension, ExtensionRules, Prefix, Spares};
use super::timeline::{Cursor, Timeline, TimelineEntry};
use crate::models::packed::{Method, NONE, PackedHistory};
use crate::sort::order_by_key;

const SPARE_PENALTY: i64 = 30;
/// The maximum number of indeterminate removals before an operation that is not yet due.
const EARLY_DISCARDS_MAX: u32 = 4;

pub(super) struct FifoRules<'h> {
    observers: Timeline,
    inserts: Timeline,
    spares: Spares<'h>,
}

impl<'h> FifoRules<'h> {
    pub(super) fn new(history: &'h PackedHistory) -> Option<Self> {
        let observers = Timeline::new(history, |method| method != Method::Insert)?;
        let inserts = Timeline::new(history, |method| method == Method::Insert)?;
        Some(Self { observers, inserts, spares: Spares::new(history, SPARE_PENALTY) })
    }

    /// Lets an indeterminate removal take the front element, or else the one whose insertion returned first.
    fn discard(&self, prefix: &mut Prefix, deadline: u64) -> Option<()> {
        let discard = self.spares.discard(prefix, 1, deadline)?;
        prefix.contents = prefix.contents.max(discard);
        if prefix.used.front.take().is_none() {
            let first =
                self.inserts.first(prefix.used.enqueued).filter(|it| it.operation.invoked <= deadline)?;
            prefix.penalty += self.inserts.advance(&mut prefix.used.enqueued, first);
            prefix.contents = prefix.contents.max(first.index);
        }
        Some(())
    }
}

/// The result of an attempt to extend a prefix by a removal or peek.
enum Prospect {
    /// The extension is as good as any other, unless another operation in flight finds the queue empty.
    Best,
    Legal,
    /// The most urgent copy of the element is not at the front, so another discard may help.
    NotAtFront,
}

/// Appends the extension of a prefix, after that many discards, by one removal or peek, if there is one.
fn observe(
    (observers, inserts): (&Timeline, &Timeline),
    spares: &mut Spares<'_>,
    (mut prefix, discards): (Prefix, u32),
    entry: &TimelineEntry,
    found: &mut Vec<(Prefix, Extension)>,
) -> Prospect {
    let (method, element) = (entry.operation.method, entry.operation.element);
    let (deadline, latest) =
        (observers.deadline(prefix.used.completed), inserts.deadline(prefix.used.enqueued));
    let is_safe = discards == 0 && method == Method::Remove && entry.is_uncontested(prefix.used.completed);
    let fits = |it: &&TimelineEntry| it.operation.element == element && it.operation.invoked <= deadline;
    let prospect = |is_best: bool| if is_best { Prospect::Best } else { Prospect::Legal };
    let (insert, result) = match prefix.used.front {
        Some(front) if front == element => (NONE, prospect(is_safe || method == Method::Peek)),
        None if method == Method::Miss
            && spares.history.get(prefix.contents.max(entry.index)).invoked <= latest =>
        {
            (NONE, prospect(discards == 0))
        }
        None if let Some(insert) = inserts.next(prefix.used.enqueued).find(fits) => {
            let first = inserts.next(prefix.used.enqueued).find(|it| it.operation.element == element);
            let is_uncontested = insert.is_uncontested(prefix.used.enqueued);
            let is_safe = is_safe && is_uncontested && first.is_some_and(|first| first.index == insert.index);
            // A rival that begins after the front's return comes into reach only by a discard.
            let may_gain = !is_uncontested && latest < deadline;
            prefix.penalty += inserts.advance(&mut prefix.used.enqueued, insert);
            (insert.index, if may_gain { Prospect::NotAtFront } else { prospect(is_safe) })
        }
        None => match spares.insert(&mut prefix, element, deadline.min(latest)) {
            Some(insert) => (insert, Prospect::NotAtFront),
            None => return Prospect::NotAtFront,
        },
        Some(_) => return Prospect::NotAtFront,
    };
    prefix.place(observers, entry);
    prefix.used.front = (method == Method::Peek).then_some(element);
    prefix.contents = prefix.contents.max(entry.index).max(if insert == NONE { 0 } else { insert });
    found.push((prefix, Extension { discards, insert, operation: entry.index }));
    result
}

impl ExtensionRules for FifoRules<'_> {
    fn length(&self) -> usize {
        self.observers.len()
    }

    fn extend(&mut self, prefix: &Prefix, found: &mut Vec<(Prefix, Extension)>) {
        let (cursor, start) = (prefix.used.completed, found.len());
        let deadline = self.observers.deadline(cursor);
        // Any operation that begins later can make it too late to find the queue empty, so none is the obvious choice.
        let has_miss = self.observers.next(cursor).any(|entry| entry.operation.method == Method::Miss);
        for entry in self.observers.next(cursor).filter(|it| has_miss || self.observers.is_urgent(cursor, it))
        {
            let (mut next, is_due) = (*prefix, entry.operation.returned == deadline);
            for discards in 0..=if is_due { u32::MAX } else { EARLY_DISCARDS_MAX } {
                if discards > 0 && self.discard(&mut next, deadline).is_none() {
                    break;
                }
                let timelines = (&self.observers, &self.inserts);
                match observe(timelines, &mut self.spares, (next, discards), entry, found) {
                    Prospect::Best if !has_miss || entry.operation.method == Method::Miss => {
                        return drop(found.drain(start..found.len() - 1));
                    }
                    Prospect::Best | Prospect::Legal => break,
                    Prospect::NotAtFront => {}
                }
            }
        }
    }

    fn order(&self, extensions: &[Extension]) -> Vec<u32> {
        let history = self.spares.history;
        // The operations in the order in which their elements pass the front.
        let (mut sequence, mut cursor, mut has_front) = (Vec::new(), Cursor::default(), false);
        let mut discards = self.spares.discards.iter();
        let take_first = |cursor: &mut Cursor| {
            let first = self.inserts.first(*cursor)?;
            self.inserts.advance(cursor, first);
            Some(first.index)
        };
        for extension in extensions {
            for discard in discards.by_ref().take(extension.discards as usize) {
                if !std::mem::take(&mut has_front) {
                    sequence.extend(take_first(&mut cursor));
                }
                sequence.push(*discard);
            }
            if let Some(insert) = self.inserts.next(cursor).find(|it| it.index == extension.insert) {
                self.inserts.advance(&mut cursor, insert);
            }
            sequence.extend([extension.insert, extension.operation].into_iter().filter(|it| *it != NONE));
            has_front = history.get(extension.operation).method == Method::Peek;
        }
        sequence.extend(std::iter::from_fn(|| take_first(&mut cursor)));
        // Each operation takes effect as early as it can.
        let (mut inserted, mut observed) = (0, 0);
        let point = |index: &u32| {
            let operation = history.get(*index);
            if operation.method == Method::Insert {
                inserted = operation.invoked.max(inserted);
                return inserted;
            }
            observed = operation.invoked.max(observed).max(inserted);
            if operation.method == Method::Miss {
                inserted = observed;
            }
            observed
        };
        order_by_key(sequence.iter().map(point)).into_iter().map(|at| sequence[at as usize]).collect()
    }
}
