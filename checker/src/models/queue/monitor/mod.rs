//! Checks queue, stack and bag histories in `O(n log n)` time, provided that every value is inserted at most once.

mod empty_removals;
mod fifo;
mod lifo;
pub(super) mod segment_trees;
mod unique_elements;
mod unmatched_removals;

use std::iter::Peekable;
use std::vec::IntoIter;

use super::refutation::{NONE, QueueRefutation};
use super::{Action, Discipline, Queue, QueueOp, QueueOperation, QueueRet};
use crate::models::narrow;
use crate::models::packed::{Method, Packable, PackedHistory, Takes};
use crate::models::refutation::Linearize;
use crate::recheck::MonitorFailure;
use crate::sort::{SharedSort, order_by_key};
use crate::value::Value;

use unique_elements::{Element, EmptyRemoval, UniqueElements};

impl Linearize for Queue {
    type Refutation = QueueRefutation;

    fn linearize(&self, operations: &[&QueueOperation]) -> Result<Vec<u32>, MonitorFailure<QueueRefutation>> {
        self.linearize_packed(&PackedHistory::new(self, operations))
    }
}

impl Packable for Queue {
    fn takes(&self) -> Takes {
        match self.discipline {
            Discipline::Fifo => Takes::Oldest,
            Discipline::Lifo => Takes::Newest,
            Discipline::Unordered => Takes::Any,
        }
    }

    fn unpack<'o>(op: &'o QueueOp, ret: Option<&'o QueueRet>) -> (Method, Option<&'o Value>) {
        op.action.kind().unpack(ret)
    }

    #[cfg(feature = "formats")]
    fn find_order(&self, history: &PackedHistory) -> Option<Vec<u32>> {
        self.linearize_packed(history).ok()
    }
}

impl Queue {
    /// Returns a linearization, or the reason why there is none.
    ///
    /// If there are both indeterminate removals and leftover elements, it is unknown which removal took which element.
    /// The monitor first tries a relaxation in which the first such removal may take all leftover elements. If even
    /// that fails, the history is not linearizable. Otherwise it assigns a separate removal to each element that must
    /// leave, and falls back to the general search if that assignment does not work.
    fn linearize_packed(self, packed: &PackedHistory) -> Result<Vec<u32>, MonitorFailure<QueueRefutation>> {
        let history = UniqueElements::new(packed)?;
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
        let matched = unmatched_removals::matched(&history, self.discipline);
        let order = matched.and_then(|matched| linearize(&matched).ok());
        // Which elements of a stack must leave depends on the order of the pushes. The slower monitor tries several.
        #[cfg(feature = "formats")]
        if order.is_none() && self.discipline == Discipline::Lifo {
            return super::ordered::Ordered::Newest.find_order(packed).ok_or(MonitorFailure::Unclear);
        }
        order.ok_or(MonitorFailure::Unclear)
    }
}

/// Returns the indices `0..count`, sorted by timestamp.
fn sorted_indices(count: usize, stamp: impl Fn(u32) -> u64) -> Peekable<IntoIter<u32>> {
    order_by_key((0..narrow(count)).map(stamp)).into_iter().peekable()
}

/// Linearizes a bag history. Elements are independent, except where a removal found the bag empty.
///
/// At equal timestamps, successful removals come first, then empty removals, then insertions. An element whose
/// insertion and removal overlap is removed right after its insertion.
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
