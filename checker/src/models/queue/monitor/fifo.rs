//! Linearizes queues in which every value is inserted at most once.
//!
//! An element must precede another one if it was enqueued before it, or dequeued before it:
//!
//! ```text
//! enqueue 1 |---|  enqueue 2 |---|                                       1 precedes 2
//!                                  dequeue -> 2 |---|  dequeue -> 1 |---|   2 precedes 1
//! ```
//!
//! A queue history is linearizable if and only if no two elements must precede each other, no element is removed before
//! its insertion, and every empty removal overlaps a time at which the queue can be empty (Henzinger, Sezgin and
//! Vafeiadis, "Aspect-oriented linearizability proofs", CONCUR 2013).
//!
//! Checking pairs suffices, because a shortest precedence cycle alternates between enqueue and dequeue edges. Suppose
//! it has two edges of the same kind: `a` ended before `b` began, and `c` ended before `d` began. Then `a` ended before
//! `d` began, or `c` before `b`, which yields a shorter cycle.

use super::super::refutation::{ElementOperations, NONE, QueueRefutation};
use super::empty_removals;
use super::sorted_indices;
use super::unique_elements::{Element, EmptyRemoval};

/// Returns a linearization in `O(n log n)` time. An empty removal is modeled as an element that is enqueued and
/// dequeued at the same instant.
pub(super) fn linearize(
    elements: &[Element],
    empty_removals: &[EmptyRemoval],
) -> Result<Vec<u32>, QueueRefutation> {
    let stamps = empty_removals::stamps(elements, empty_removals)?;
    let instants = empty_removals.iter().zip(stamps).map(|(removal, stamp)| Element {
        operations: ElementOperations { insert: NONE, remove: removal.index },
        insert_earliest: stamp,
        insert_latest: stamp,
        remove_earliest: stamp,
        remove_latest: stamp,
    });
    let items = Items { elements, instants: instants.collect() };
    let order = precedence_order(&items)?;
    Ok(merged(&items, &order))
}

/// The elements, followed by those that stand for empty removals.
struct Items<'e> {
    elements: &'e [Element],
    instants: Vec<Element>,
}

impl Items<'_> {
    fn len(&self) -> usize {
        self.elements.len() + self.instants.len()
    }

    fn get(&self, index: u32) -> &Element {
        let index = index as usize;
        self.elements.get(index).unwrap_or_else(|| &self.instants[index - self.elements.len()])
    }
}

/// Sorts the elements topologically by precedence. An element can go next if its insertion can precede all remaining
/// insertions and its removal can precede all remaining removals.
fn precedence_order(items: &Items<'_>) -> Result<Vec<u32>, QueueRefutation> {
    let item = |index: u32| items.get(index);
    let mut by_insert_earliest = sorted_indices(items.len(), |index| item(index).insert_earliest);
    let mut by_insert_latest = sorted_indices(items.len(), |index| item(index).insert_latest);
    let mut by_remove_earliest = sorted_indices(items.len(), |index| item(index).remove_earliest);
    let mut by_remove_latest = sorted_indices(items.len(), |index| item(index).remove_latest);
    let mut order: Vec<u32> = Vec::with_capacity(items.len());
    let mut is_placed = vec![false; items.len()];
    // Set when either an element's insertion or its removal can go next. The element is ready once both can.
    let mut is_half_ready = vec![false; items.len()];
    let mut ready: Vec<u32> = Vec::new();
    loop {
        while by_insert_latest.next_if(|index| is_placed[*index as usize]).is_some() {}
        while by_remove_latest.next_if(|index| is_placed[*index as usize]).is_some() {}
        let (Some(first_insert), Some(first_remove)) = (by_insert_latest.peek(), by_remove_latest.peek())
        else {
            return Ok(order);
        };
        let (first_insert, first_remove) = (item(*first_insert), item(*first_remove));
        let mut advance = |index: u32| {
            if std::mem::replace(&mut is_half_ready[index as usize], true) {
                ready.push(index);
            }
        };
        while let Some(index) =
            by_insert_earliest.next_if(|index| item(*index).insert_earliest <= first_insert.insert_latest)
        {
            advance(index);
        }
        while let Some(index) =
            by_remove_earliest.next_if(|index| item(*index).remove_earliest <= first_remove.remove_latest)
        {
            advance(index);
        }
        let Some(next) = ready.pop() else {
            // Every remaining element must come after one of these two, so they must precede each other.
            let (first, second) = (first_insert.operations, first_remove.operations);
            return Err(QueueRefutation::OutOfOrder { first, second });
        };
        is_placed[next as usize] = true;
        order.push(next);
    }
}

/// Interleaves the insertions and removals of the elements in `order` into a linearization, placing each removal as
/// early as possible.
fn merged(items: &Items<'_>, order: &[u32]) -> Vec<u32> {
    let mut operations = Vec::with_capacity(2 * items.len());
    let item = |at: usize| items.get(order[at]);
    // The next removal and its earliest time: after all previous removals and after its own element's insertion.
    let (mut next, mut removed) = (0, 0);
    let mut inserted = 0;
    for at in 0..order.len() {
        inserted = inserted.max(item(at).insert_earliest);
        // A removal that found nothing comes after the removals of all earlier elements.
        let found_nothing = item(at).operations.insert == NONE;
        while next < at + usize::from(found_nothing) {
            removed = removed.max(item(next).remove_earliest);
            if !found_nothing && removed >= inserted {
                break;
            }
            operations.push(item(next).operations.remove);
            next += 1;
        }
        operations.push(item(at).operations.insert);
    }
    operations.extend((next..order.len()).map(|at| item(at).operations.remove));
    operations.retain(|operation| *operation != NONE);
    operations
}
