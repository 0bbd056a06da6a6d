//! Matches indeterminate removals with the elements that they must have removed.
//!
//! An element that no removal returned must be gone by a deadline that another operation imposes:
//!
//! ```text
//! enqueue 1 |---|  enqueue 2 |---|  dequeue (indeterminate) |------ …
//!                                                  dequeue -> 2 |---|      the deadline of 1
//! ```
//!
//! The deadline is set by the removal of an element behind it (queue) or below it (stack), or by an empty removal.
//! Removals are assigned earliest deadline first. The assignment is only a guess, which the monitor must confirm by
//! finding a linearization.

use super::super::Discipline;
use super::sorted_indices;
use super::unique_elements::{Element, UniqueElements};
use crate::models::earliest_end::EarliestEnd;
use crate::sort::{SharedSort, sorted};

/// Returns the elements after assigning one indeterminate removal to each element that must be gone by some deadline.
/// Returns `None` if there are too few removals.
pub(super) fn matched(history: &UniqueElements<'_>, discipline: Discipline) -> Option<Vec<Element>> {
    let mut elements = history.elements.clone();
    let remaining: Vec<usize> = (0..elements.len()).filter(|index| elements[*index].is_remaining()).collect();
    // The earliest end of an interval that began after the element was inserted.
    let ends_after_insertion = |intervals: Vec<(u64, u64)>| -> Vec<u64> {
        let ends = EarliestEnd::new(intervals);
        remaining.iter().map(|index| ends.since(elements[*index].insert_latest.saturating_add(1))).collect()
    };
    let empty_removals = history.empty_removals.iter().map(|removal| (removal.invoked, removal.returned));
    let by_emptiness = ends_after_insertion(empty_removals.collect());
    let by_order = match discipline {
        // The removal of an element that was inserted later.
        Discipline::Fifo => {
            let elements = elements.iter().map(|element| (element.insert_earliest, element.remove_latest));
            ends_after_insertion(elements.collect())
        }
        Discipline::Lifo => deadlines_in_stack(&elements, &remaining),
        Discipline::Unordered => vec![u64::MAX; remaining.len()],
    };
    let deadlines = by_order.into_iter().zip(by_emptiness).map(|(one, other)| one.min(other));
    let due = deadlines.zip(remaining.iter().copied()).filter(|(deadline, _)| *deadline != u64::MAX);
    let mut removals = history.unmatched_removals.iter();
    for (deadline, index) in sorted(due) {
        let removal = *removals.next()?;
        let operation = history.packed.get(removal);
        if operation.invoked > deadline {
            return None;
        }
        elements[index] = elements[index].removed_by(removal, operation);
    }
    Some(elements)
}

/// For each leftover element, returns the earliest pop of an element below it on the stack: one that was pushed before,
/// and popped after, the leftover element's push.
fn deadlines_in_stack(elements: &[Element], remaining: &[usize]) -> Vec<u64> {
    let mut removed: Vec<&Element> = elements.iter().filter(|element| !element.is_remaining()).collect();
    removed.sort_shared_by_key(|element| element.insert_latest);
    let ranks = sorted(removed.iter().map(|element| element.remove_earliest));
    // A Fenwick tree over the reversed ranks that holds the minimum `remove_latest`.
    let mut earliest = vec![u64::MAX; ranks.len() + 1];
    let mut deadlines = vec![u64::MAX; remaining.len()];
    let mut removed = removed.into_iter().peekable();
    let insert_earliest = |at: u32| elements[remaining[at as usize]].insert_earliest;
    for at in sorted_indices(remaining.len(), insert_earliest).map(|at| at as usize) {
        let element = &elements[remaining[at]];
        while let Some(below) = removed.next_if(|below| below.insert_latest < element.insert_earliest) {
            let mut node = ranks.len() - ranks.partition_point(|rank| *rank < below.remove_earliest);
            while node < earliest.len() {
                earliest[node] = earliest[node].min(below.remove_latest);
                node += node.isolate_lowest_one();
            }
        }
        let mut node = ranks.len() - ranks.partition_point(|rank| *rank <= element.insert_latest);
        while node > 0 {
            deadlines[at] = deadlines[at].min(earliest[node]);
            node &= node - 1;
        }
    }
    deadlines
}
