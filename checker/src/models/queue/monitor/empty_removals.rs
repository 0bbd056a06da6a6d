//! Finds a linearization point for each empty removal: a time at which the queue can be empty.
//!
//! An element is definitely present in the open interval from the end of its insertion to the start of its removal:
//!
//! ```text
//! enqueue 1 |---|                  1 is definitely present from here
//!                  dequeue -> nothing |---|       illegal
//!                                            dequeue -> 1 |---|  to here
//! ```
//!
//! The queue can be empty at exactly those times that no such interval covers, because every element can be placed
//! entirely before or after such a time (Henzinger, Sezgin and Vafeiadis, "Aspect-oriented linearizability proofs",
//! CONCUR 2013). Timestamps are integers and the intervals are open, so it suffices to consider integer times.

use super::super::refutation::{ElementOperations, QueueRefutation};
use super::sorted_indices;
use super::unique_elements::{Element, EmptyRemoval};

/// Returns the earliest possible linearization point of each empty removal. These points do not constrain the order of
/// the other operations.
pub(super) fn stamps(
    elements: &[Element],
    empty_removals: &[EmptyRemoval],
) -> Result<Vec<u64>, QueueRefutation> {
    if empty_removals.is_empty() {
        return Ok(Vec::new());
    }
    // An element that is inserted after the last empty removal cannot affect it.
    let last = empty_removals.iter().map(|removal| removal.returned).max();
    let certain =
        elements.iter().filter(|element| element.is_ever_certain() && Some(element.insert_latest) < last);
    let mut covered: Vec<_> =
        certain.map(|element| (element.insert_latest, element.remove_earliest)).collect();
    covered.sort_unstable();
    // The inclusive time ranges during which the queue can be empty.
    let mut gaps = Vec::new();
    let mut end = 0;
    for (from, until) in covered {
        if from >= end {
            gaps.push((end, from));
        }
        end = end.max(until);
    }
    gaps.push((end, u64::MAX));
    let mut gaps = gaps.into_iter().peekable();
    let stamp = |removal: &EmptyRemoval| {
        while gaps.next_if(|(_, until)| *until < removal.invoked).is_some() {}
        let from = gaps.peek().expect("the last gap has no end").0.max(removal.invoked);
        if from <= removal.returned { Ok(from) } else { Err(never_empty(elements, removal)) }
    };
    empty_removals.iter().map(stamp).collect()
}

/// Refutes an empty removal with a chain of elements that keep the queue non-empty for the removal's entire duration.
fn never_empty(elements: &[Element], removal: &EmptyRemoval) -> QueueRefutation {
    let elements = elements.iter().filter(|element| element.is_ever_certain()).collect::<Vec<_>>();
    let chain = overlapping_chain(&elements, removal.invoked, removal.returned + 1);
    QueueRefutation::NeverEmpty { removal: removal.index, chain }
}

/// Returns a minimal chain of elements that keep the queue non-empty from before `from` until at least `until`.
/// Requires that some element is definitely present at every time in between.
pub(super) fn overlapping_chain(elements: &[&Element], from: u64, until: u64) -> Vec<ElementOperations> {
    let mut waiting = sorted_indices(elements.len(), |index| elements[index as usize].insert_latest);
    let (mut chain, mut limit, mut reached) = (Vec::new(), from, 0);
    // The element that stays longest among those that were inserted before the limit.
    let mut next = None;
    while reached < until {
        while let Some(index) = waiting.next_if(|index| elements[*index as usize].insert_latest < limit) {
            next = next.max(Some((elements[index as usize].remove_earliest, index)));
        }
        let (end, index) = next.filter(|(end, _)| *end > reached).expect("an element is always inside");
        (limit, reached) = (end, end);
        chain.push(elements[index as usize].operations);
    }
    chain
}
