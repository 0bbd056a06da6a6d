//! Decides queues, stacks and bags in `O(n log n)` time if every value is inserted at most once.

mod empty_removals;
mod fifo;
mod lifo;
mod segment_trees;
mod unique_elements;
mod unmatched_removals;

use std::iter::Peekable;
use std::vec::IntoIter;

use super::refutation::{NONE, QueueRefutation};
use super::{Discipline, Queue, QueueOperation};
use crate::models::narrow;
use crate::models::refutation::Linearize;
use crate::recheck::MonitorFailure;
use crate::sort::SharedSort;

use unique_elements::{Element, EmptyRemoval, UniqueElements};

impl Linearize for Queue {
    type Refutation = QueueRefutation;

    /// Returns a linearization, or the reason why there is none.
    ///
    /// If removals are indeterminate and elements remain, it is open which removal removed which element. Then the
    /// answer comes in two steps. If the history has no linearization although the first such removal may remove all
    /// remaining elements, it has none. Otherwise each element that must leave gets a removal of its own; if that
    /// gives no linearization, the search decides.
    fn linearize(&self, operations: &[&QueueOperation]) -> Result<Vec<u32>, MonitorFailure<QueueRefutation>> {
        let history = UniqueElements::from_operations(operations)?;
        let linearize = match self.discipline {
            Discipline::Fifo => fifo::linearize,
            Discipline::Lifo => lifo::linearize,
            Discipline::Unordered => linearize_bag,
        };
        let linearize = |elements: &[Element]| linearize(elements, &history.empty_removals);
        let is_ambiguous =
            !history.unmatched_removals.is_empty() && history.elements.iter().any(Element::is_remaining);
        if !is_ambiguous {
            return Ok(linearize(&history.elements)?);
        }
        linearize(&history.relaxed())?;
        let matched =
            unmatched_removals::matched(&history, self.discipline).ok_or(MonitorFailure::Unclear)?;
        linearize(&matched).map_err(|_| MonitorFailure::Unclear)
    }
}

/// Returns the numbers below `count` in the order of their stamps.
fn sorted_indices(count: usize, stamp: &dyn Fn(u32) -> u64) -> Peekable<IntoIter<u32>> {
    let mut indices: Vec<u32> = (0..narrow(count)).collect();
    indices.sort_shared_by_key(|index| (stamp(*index), *index));
    indices.into_iter().peekable()
}

/// Returns a linearization of a bag. Its elements do not affect each other, except where a removal found nothing.
///
/// At equal stamps, removals come first, then removals that found nothing, then insertions. An element that is never
/// certainly inside is removed right after its insertion.
fn linearize_bag(elements: &[Element], empty_removals: &[EmptyRemoval]) -> Result<Vec<u32>, QueueRefutation> {
    let stamps = empty_removals::stamps(elements, empty_removals)?;
    let mut placed: Vec<(u64, u8, u32, u32)> = Vec::with_capacity(2 * elements.len() + empty_removals.len());
    for element in elements {
        let (insert, remove) = (element.operations.insert, element.operations.remove);
        if element.is_ever_certain() {
            placed.push((element.remove_earliest, 0, remove, NONE));
            placed.push((element.insert_latest, 2, insert, NONE));
        } else {
            placed.push((element.remove_earliest, 1, insert, remove));
        }
    }
    placed.extend(empty_removals.iter().zip(stamps).map(|(removal, stamp)| (stamp, 1, removal.index, NONE)));
    placed.sort_shared();
    let operations = placed.into_iter().flat_map(|(_, _, one, next)| [one, next]);
    Ok(operations.filter(|operation| *operation != NONE).collect())
}
