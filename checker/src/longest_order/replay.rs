//! Turns the linearization of a prefix into a legal order of the recorded operations, and extends it greedily.
//!
//! A prefix hides the results of the operations in flight at its end, so its linearization may contradict them:
//!
//! ```text
//! enqueue 1, enqueue 2
//! dequeue -> 2 (in flight), dequeue -> 1 (in flight)     the prefix allows either order, and the history only one
//! ```

use super::partition::Partition;
use crate::history::Outline;
use crate::sort::SharedSort;
use crate::verdict::{Bounds, StopSignal};

/// The maximum number of operations that a replay considers in vain, on top of one per operation of the partition.
const MISSES_MAX: usize = 10_000;

/// A legal order, which leads to the partition's current state.
pub(super) struct Replayed {
    pub(super) order: Vec<u32>,
    /// The number of operations that lead to the partition's saved state.
    pub(super) saved_after: usize,
    /// The total size of the states along the order.
    pub(super) state_bytes: usize,
}

/// Applies the operations of `guide`, and then the other completed ones in the order of their returns. It postpones an
/// operation while that is illegal, and saves the state before the last `unsaved` operations of `guide`.
pub(super) fn replay(
    partition: &mut dyn Partition,
    outlines: &[Outline],
    guide: &[u32],
    unsaved: usize,
    bounds: &Bounds<'_>,
) -> Replayed {
    let outline = |index: u32| &outlines[index as usize];
    let mut by_return: Vec<u32> = (0..)
        .zip(outlines)
        .filter(|(_, operation)| operation.ret().is_some())
        .map(|(index, _)| index)
        .collect();
    by_return.sort_shared_by_key(|index| outline(*index).returned);
    let mut is_in_guide = vec![false; outlines.len()];
    guide.iter().for_each(|index| is_in_guide[*index as usize] = true);
    // The next operation to try is last, where removing it is cheap.
    let mut left: Vec<u32> =
        by_return.iter().rev().copied().filter(|index| !is_in_guide[*index as usize]).collect();
    left.extend(guide.iter().rev());
    let (mut is_placed, mut passed, mut misses) = (vec![false; outlines.len()], 0, 0);
    let mut replayed = Replayed { order: Vec::new(), saved_after: 0, state_bytes: 0 };
    let (stop, mut next) = (StopSignal::new(bounds), left.len());
    while let Some(due) = by_return.get(passed) {
        if is_placed[*due as usize] {
            passed += 1;
            continue;
        }
        if next == 0 || misses == MISSES_MAX + outlines.len() || stop.is_set_after(1) {
            break;
        }
        next -= 1;
        let index = left[next];
        if outline(*due).precedes(outline(index)) || !partition.advance(index) {
            misses += 1;
            continue;
        }
        left.remove(next);
        (is_placed[index as usize], next) = (true, left.len());
        replayed.order.push(index);
        replayed.state_bytes = replayed.state_bytes.saturating_add(partition.state_bytes());
        if unsaved > 0 && replayed.order.len() + unsaved == guide.len() {
            partition.save_state();
            replayed.saved_after = replayed.order.len();
        }
    }
    replayed
}
