//! Finds a pop or peek whose element cannot have been on top of the stack, whichever push it came from.
//!
//! Between the push of an element and an operation that finds it on top, the pushes and pops of each value balance:
//!
//! ```text
//! push 1, push 2, pop -> 1                       2 is above the only 1
//! push 1, push 2, pop -> 2, pop -> 2             2 was gone, since a pop followed it and no other push did
//! ```

use super::refutation::CANDIDATES_MAX;
use super::{CountRefutation, Insertions};
use crate::ending::Ending;
use crate::hash::HashMap;
use crate::models::packed::{Method, PackedHistory, PackedOperation};

/// The number of operations that may be visited in all, in addition to [`VISITS_PER_OPERATION`].
const VISITS_MIN: usize = 20_000_000;
const VISITS_PER_OPERATION: usize = 100;

struct StackCounter<'h> {
    history: &'h PackedHistory,
    /// For each operation, the latest return of a completed operation up to it.
    latest_returns: Vec<u64>,
    /// The invocation times of the indeterminate pops, and by element those of the indeterminate pushes.
    discards: Vec<u64>,
    spare_pushes: HashMap<u32, Vec<u64>>,
    /// All zero between uses.
    balances: Vec<i64>,
    visits: usize,
}

/// Returns the running maximum of `returns`.
fn latest(returns: impl Iterator<Item = u64>) -> Vec<u64> {
    let keep_latest = |latest: &mut u64, returned: u64| {
        *latest = returned.max(*latest);
        Some(*latest)
    };
    returns.scan(0, keep_latest).collect()
}

/// Checks the operations that `sources` lists first in each pair, as far as the budget allows.
pub(super) fn buried(
    history: &PackedHistory,
    sources: &[(u32, u32)],
    insertions: &Insertions,
) -> Option<CountRefutation> {
    let mut counter = StackCounter::new(history);
    let mut pushed_by: HashMap<u32, Vec<u64>> = HashMap::default();
    // Rare values come first, since they have the fewest pushes to choose from.
    let mut observers: Vec<u32> = sources.iter().map(|(observer, _)| *observer).collect();
    observers.sort_by_cached_key(|observer| insertions[&history.get(*observer).element].len());
    for observer in observers {
        let (operation, pushes) = (history.get(observer), &insertions[&history.get(observer).element]);
        let pushed_by = pushed_by
            .entry(operation.element)
            .or_insert_with(|| latest(pushes.iter().map(|push| history.get(*push).returned)));
        let begun = pushes.partition_point(|push| history.get(*push).invoked <= operation.returned);
        for at in (0..begun).rev().take(CANDIDATES_MAX) {
            if counter.visits > VISITS_MIN + VISITS_PER_OPERATION * history.operations.len() {
                return None;
            }
            if counter.is_covered(pushed_by[at], observer) {
                let covered =
                    pushes.iter().copied().find(|push| history.get(*push).returned == pushed_by[at]);
                return Some(CountRefutation::Buried { observer, covered });
            }
            if !counter.is_gone(pushes[at], observer) {
                break;
            }
            if at == 0 {
                return Some(CountRefutation::Buried { observer, covered: None });
            }
        }
    }
    None
}

impl<'h> StackCounter<'h> {
    fn new(history: &'h PackedHistory) -> Self {
        let (mut discards, mut spare_pushes) = (Vec::new(), HashMap::<u32, Vec<u64>>::default());
        for (_, operation) in history.effective().filter(|(_, it)| it.ending == Ending::Info) {
            match operation.method {
                Method::Insert => spare_pushes.entry(operation.element).or_default().push(operation.invoked),
                Method::Discard => discards.push(operation.invoked),
                _ => {}
            }
        }
        let returns =
            history.operations.iter().map(|it| if it.ending == Ending::Ok { it.returned } else { 0 });
        let (latest_returns, balances) = (latest(returns), vec![0; history.elements]);
        Self { history, latest_returns, discards, spare_pushes, balances, visits: 0 }
    }

    /// Sums `change` by element over the completed operations that overlap the time from `from` to `until`. Returns the
    /// positive sums with their elements.
    fn excess(
        &mut self,
        from: u64,
        until: u64,
        change: impl Fn(u32, &PackedOperation) -> i64,
    ) -> Vec<(u32, i64)> {
        let first = self.latest_returns.partition_point(|latest| *latest < from);
        let later = (0..).zip(&self.history.operations).skip(first);
        let overlapping = later.take_while(|(_, it)| it.invoked <= until).inspect(|_| self.visits += 1);
        let mut touched = Vec::new();
        for (index, operation) in overlapping.filter(|(_, it)| it.ending == Ending::Ok && it.returned >= from)
        {
            if matches!(operation.method, Method::Insert | Method::Remove) {
                let balance = &mut self.balances[operation.element as usize];
                touched.extend((*balance == 0).then_some(operation.element));
                *balance += change(index, operation);
            }
        }
        let sums = touched.into_iter().map(|it| (it, std::mem::take(&mut self.balances[it as usize])));
        sums.filter(|(_, sum)| *sum > 0).collect()
    }

    /// Returns true if an element that was pushed after the time `since` is still there when `observer` takes effect.
    fn is_covered(&mut self, since: u64, observer: u32) -> bool {
        let &PackedOperation { invoked, returned, .. } = self.history.get(observer);
        let change = |index: u32, other: &PackedOperation| match other.method {
            Method::Insert => i64::from(other.invoked > since && other.returned < invoked),
            _ => -i64::from(index != observer),
        };
        since < invoked && {
            let left: i64 = self.excess(since + 1, returned, change).iter().map(|(_, sum)| sum).sum();
            usize::try_from(left).is_ok_and(|left| left > self.discards.partition_point(|it| *it <= returned))
        }
    }

    /// Returns true if some value is popped more often than it is pushed between `push` and `observer`.
    fn is_gone(&mut self, push: u32, observer: u32) -> bool {
        let (first, last) = (*self.history.get(push), *self.history.get(observer));
        let change = |index: u32, other: &PackedOperation| match other.method {
            Method::Insert => -i64::from(index != push),
            _ => i64::from(other.invoked > first.returned && other.returned < last.invoked),
        };
        first.returned < last.invoked
            && self.excess(first.invoked, last.returned, change).into_iter().any(|(element, sum)| {
                let spares = self.spare_pushes.get(&element);
                let spares = spares.map_or(0, |spares| spares.partition_point(|it| *it <= last.returned));
                usize::try_from(sum).is_ok_and(|sum| sum > spares)
            })
    }
}
