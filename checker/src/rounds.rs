//! Searches many partitions in rounds, on several threads.
//!
//! Each round gives every undecided partition the same step budget, eight times that of the previous round, so a hard
//! partition cannot starve an easy illegal one. Results depend only on the bounds, not on threads or timing: steps are
//! allocated before each round, and a partition that exhausts its thread's share of memory is retried with the full
//! amount. Only [`Bounds::should_stop`] may depend on time.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::parallel::on_each_thread;
use crate::search::{Decision, Limit};
use crate::sort::SharedSort;
use crate::verdict::Bounds;

/// Each partition's search step budget in the first round.
const STEPS_FIRST: u64 = 20_000;
/// The factor by which each partition's step budget grows per round.
const STEPS_GROWTH: u64 = 8;
/// The maximum steps per partition once any partition is known to be illegal.
const STEPS_AFTER_ILLEGAL_MAX: u64 = 160_000;

/// A function that searches the partition at an index.
pub(crate) type PartitionSearch<'s> = Box<dyn FnMut(usize, &Bounds<'_>) -> SearchResult + 's>;

/// The result of one search of a partition.
#[derive(Clone, Debug)]
pub(crate) struct SearchResult {
    pub(crate) decision: Decision,
    pub(crate) steps: u64,
    /// The indices of a few operations whose results refute the partition, if the search has found such.
    pub(crate) suspects: Vec<u32>,
}

/// A factory that creates one search per thread.
type NewSearch<'n, 's> = &'n (dyn Fn() -> PartitionSearch<'s> + Sync);

/// A partition that needs a search.
#[derive(Clone, Copy)]
pub(crate) struct UndecidedPartition {
    /// The index to pass to [`PartitionSearch`].
    pub(crate) index: usize,
    pub(crate) operations: usize,
}

/// The combined result of all search rounds.
#[derive(Debug)]
pub(crate) struct SearchedPartitions {
    /// The search result for each partition.
    pub(crate) results: Vec<SearchResult>,
    /// The number of search steps over all partitions and rounds.
    pub(crate) steps: u64,
    /// True if the search stopped early because a partition is illegal.
    pub(crate) cut_short: bool,
}

/// Searches the partitions. `illegal` is true if another partition is already known to be illegal.
pub(crate) fn search_partitions(
    new_search: NewSearch<'_, '_>,
    partitions: &[UndecidedPartition],
    mut illegal: bool,
    bounds: &Bounds<'_>,
) -> SearchedPartitions {
    let decision = Decision::Undecided(Limit::Steps(bounds.steps_max));
    let mut results = vec![SearchResult { decision, steps: 0, suspects: Vec::new() }; partitions.len()];
    let (mut steps, mut budget, mut share_before, mut cut_short) = (0, STEPS_FIRST, 0, false);
    let stopped = AtomicBool::new(false);
    loop {
        let undecided =
            |number: &usize| matches!(results[*number].decision, Decision::Undecided(Limit::Steps(_)));
        let numbers: Vec<usize> = (0..partitions.len()).filter(undecided).collect();
        let left = bounds.steps_max.saturating_sub(steps);
        let share = budget.min(left.checked_div(numbers.len() as u64).unwrap_or(0));
        // Unless the budget has grown since the last round, no partition can make progress.
        if share <= share_before {
            break;
        }
        let round_bounds = Bounds { steps_max: share, ..bounds.clone() };
        for (number, result) in search_round(new_search, partitions, &numbers, &round_bounds, &stopped) {
            steps += result.steps;
            illegal |= matches!(result.decision, Decision::Illegal { .. });
            results[number] = result;
        }
        if stopped.load(Ordering::Relaxed) {
            let decisions = results.iter_mut().map(|result| &mut result.decision);
            let undecided = decisions.filter(|known| matches!(known, Decision::Undecided(_)));
            undecided.for_each(|decision| *decision = Decision::Undecided(Limit::Stopped));
            break;
        }
        if illegal && budget >= STEPS_AFTER_ILLEGAL_MAX {
            cut_short = steps < bounds.steps_max;
            break;
        }
        (share_before, budget) = (share, budget.saturating_mul(STEPS_GROWTH));
    }
    SearchedPartitions { results, steps, cut_short }
}

/// A partition's index and the result of its search.
type NumberedResult = (usize, SearchResult);

/// Runs one round: searches the partitions listed in `numbers`, each with the same step limit.
fn search_round(
    new_search: NewSearch<'_, '_>,
    partitions: &[UndecidedPartition],
    numbers: &[usize],
    bounds: &Bounds<'_>,
    stopped: &AtomicBool,
) -> Vec<NumberedResult> {
    let threads = bounds.threads.clamp(1, numbers.len().max(1));
    // Searches one partition after the other until `next` returns none or the caller stops the check.
    let search_each = |memory_bytes_max: usize, next: &mut dyn FnMut() -> Option<usize>| {
        let bounds = Bounds { memory_bytes_max, ..bounds.clone() };
        let mut search = new_search();
        let (mut searched, mut steps_since_check) = (Vec::new(), 0);
        while let Some(number) = next() {
            // A search polls `should_stop` only after many steps, so a series of short searches must poll it here.
            if steps_since_check > STEPS_FIRST {
                steps_since_check = 0;
                if (bounds.should_stop)() {
                    stopped.store(true, Ordering::Relaxed);
                }
            }
            if stopped.load(Ordering::Relaxed) {
                break;
            }
            let result = search(partitions[number].index, &bounds);
            let (decision, steps) = (&result.decision, result.steps);
            if *decision == Decision::Undecided(Limit::Stopped) {
                stopped.store(true, Ordering::Relaxed);
            }
            steps_since_check += steps + partitions[number].operations as u64;
            if let Some(progress) = bounds.progress {
                progress.take(steps);
                if !matches!(decision, Decision::Undecided(_)) {
                    progress.decide();
                }
                if matches!(decision, Decision::Illegal { .. }) {
                    progress.violate();
                }
            }
            searched.push((number, result));
        }
        searched
    };
    let taken = AtomicUsize::new(0);
    let mut searched: Vec<NumberedResult> = on_each_thread(threads, || {
        let mut next = || numbers.get(taken.fetch_add(1, Ordering::Relaxed)).copied();
        search_each(bounds.memory_bytes_max / threads, &mut next)
    });
    searched.sort_shared_by_key(|(number, ..)| *number);
    if threads == 1 {
        return searched;
    }
    let short_of_memory =
        |(_, result): &NumberedResult| matches!(result.decision, Decision::Undecided(Limit::MemoryBytes(_)));
    let (again, mut searched): (Vec<_>, Vec<_>) = searched.into_iter().partition(short_of_memory);
    let mut again = again.into_iter().map(|(number, ..)| number);
    searched.extend(search_each(bounds.memory_bytes_max, &mut || again.next()));
    searched
}
