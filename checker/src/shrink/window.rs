//! Refutes a long partition by the results around the point at which its search is stuck.
//!
//! To refute a history, the search must exhaust every order of all that precedes the violation. But most violations
//! need only a few results. Without the others, the reductions remove nearly all earlier operations.

use super::{Kept, ReducedList, is_refuted};
use crate::history::OpId;
use crate::search::NumberedSearch;
use crate::sort::sorted;
use crate::verdict::Bounds;

/// The lengths of the windows, in returns before the timestamp. The operations in flight at it belong to every window.
const WINDOW_RETURNS: [usize; 4] = [0, 8, 64, 512];
/// One window may use the step limit divided by this value.
const WINDOW_SHARE: u64 = 32;
/// A window is useless unless the reductions divide the number of operations before its end by at least this value.
const SHRINKAGE_MIN: usize = 2;

/// Returns operations near `stamp` whose results alone make the partition illegal, or none. Adds its cost to `steps`.
pub(crate) fn suspects_near(
    all: &ReducedList<'_>,
    stamp: u64,
    bounds: &Bounds<'_>,
    steps: &mut u64,
) -> Vec<OpId> {
    let begun =
        (0..all.count()).map(|at| (all.outline(at), all.id(at))).take_while(|(it, _)| it.invoked <= stamp);
    let completed = sorted(begun.filter_map(|(operation, id)| Some((operation.returned?, id))));
    let returned = completed.partition_point(|(returned, _)| *returned < stamp);
    let bounds = Bounds { steps_max: bounds.steps_max / WINDOW_SHARE, ..bounds.clone() };
    let mut search = NumberedSearch::default();
    for length in WINDOW_RETURNS {
        let suspects = sorted(completed[returned.saturating_sub(length)..].iter().map(|(_, id)| *id));
        let (left, _) = Kept::around(&**all, suspects.clone()).apply(all);
        if left.count() * SHRINKAGE_MIN > completed.len() {
            break;
        }
        let is_illegal = is_refuted(&mut search, &left, &bounds);
        *steps += search.steps();
        if is_illegal {
            return suspects;
        }
    }
    Vec::new()
}
