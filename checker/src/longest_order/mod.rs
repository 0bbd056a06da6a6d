//! Finds a long legal order of a partition that has no linearization, or whose verdict is unknown.
//!
//! A legal order respects real time: if it contains an operation, it also contains every completed operation that
//! returned before that operation was invoked. Such an order only illustrates a verdict, so it gets a small budget.

mod partition;
mod prefix;
mod replay;

use crate::history::{History, OpId};
use crate::phrases::brief;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, Verdict, Violation};
use partition::{Partition, TypedPartition};
use prefix::Prefixes;
use replay::replay;

/// The search step budget shared by all partitions of a history.
const SHARED_STEPS: u64 = 200_000;
/// The additional step budget per operation in a partition.
const STEPS_PER_OPERATION: u64 = 20;
/// The memory of a search. It also limits the time if states are large, because each step copies one.
const SEARCH_BYTES_MAX: usize = 32 << 20;
/// The maximum number of operations that [`legal_prefix`] returns.
const PREFIX_STEPS_MAX: usize = 200;
/// The fewest operations that [`legal_prefix`] returns of a long order, however large its states are.
const PREFIX_STEPS_MIN: usize = 10;
/// The total length of the state descriptions that [`legal_prefix`] produces before it abbreviates them.
const DESCRIBED_BYTES_MAX: usize = 2 << 20;

/// The longest legal order that was found for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LongestOrder {
    /// The name of the partition.
    pub key: String,
    /// The operations in their legal order.
    pub operations: Vec<OpId>,
    /// False if the search hit its limit, in which case a longer order may exist.
    pub is_longest: bool,
}

/// Returns the longest legal order for each partition that a linearizability check found invalid or unknown.
pub(crate) fn longest_orders<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    outcome: &CheckOutcome,
    bounds: &Bounds<'_>,
) -> Vec<LongestOrder> {
    let keys = keys_without_order(outcome);
    if keys.is_empty() {
        return Vec::new();
    }
    let partitions = history.partitions(|op| spec.partition(op));
    let mut orders = Vec::with_capacity(keys.len());
    for key in &keys {
        let Some(ids) = partitions.get(*key) else { continue };
        let bounds = search_bounds(bounds, keys.len(), ids.len());
        orders.push(longest_order(&mut TypedPartition::new(spec, history, ids), key, ids, &bounds));
    }
    orders
}

/// Returns the longer one of the monitor's and the search's order. Only the search can show that an order is the longest.
fn longest_order(
    partition: &mut dyn Partition,
    key: &str,
    ids: &[OpId],
    bounds: &Bounds<'_>,
) -> LongestOrder {
    let outlines = partition.outlines();
    let mut prefixes = Prefixes::new(&outlines, &[]);
    prefixes.ask_monitor(partition, bounds);
    let replayed = replay(partition, &outlines, &prefixes.order, 0, bounds);
    let (mut order, mut is_longest) = (replayed.order, false);
    // The search keeps each state along its order, so it may be unable to get as far.
    if replayed.state_bytes <= bounds.memory_bytes_max {
        let (searched, is_exhausted) = partition.furthest_order(bounds);
        if is_exhausted || searched.len() >= order.len() {
            (order, is_longest) = (searched, is_exhausted);
        }
    }
    let operations = order.into_iter().map(|index| ids[index as usize]).collect();
    LongestOrder { key: key.to_owned(), operations, is_longest }
}

/// Returns the last operations of a legal order that leads up to a violation of linearizability, with the state after
/// each. The order ends earlier if the partition has an earlier violation, or if a limit is reached.
pub fn legal_prefix<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    violation: &Violation,
    bounds: &Bounds<'_>,
) -> Vec<LegalStep> {
    let partitions = history.partitions(|op| spec.partition(op));
    let Some(ids) = partitions.get(violation.key.as_deref().unwrap_or_default()) else { return Vec::new() };
    let bounds = search_bounds(bounds, 1, ids.len());
    last_legal_steps(&mut TypedPartition::new(spec, history, ids), ids, violation, &bounds)
}

fn last_legal_steps(
    partition: &mut dyn Partition,
    ids: &[OpId],
    violation: &Violation,
    bounds: &Bounds<'_>,
) -> Vec<LegalStep> {
    let outlines = partition.outlines();
    let index = |id| u32::try_from(ids.binary_search(id).ok()?).ok();
    let witness: Vec<u32> = violation.operations.iter().filter_map(index).collect();
    let mut prefixes = Prefixes::new(&outlines, &witness);
    if prefixes.ask_monitor(partition, bounds) {
        prefixes.search(partition, bounds);
    }
    let replayed = replay(partition, &outlines, &prefixes.order, PREFIX_STEPS_MAX, bounds);
    let affordable = DESCRIBED_BYTES_MAX / partition.describe_state().len().max(1);
    let first_shown =
        replayed.order.len().saturating_sub(affordable.clamp(PREFIX_STEPS_MIN, PREFIX_STEPS_MAX));
    partition.restore_state();
    let mut steps = Vec::new();
    for (position, index) in replayed.order.iter().enumerate().skip(replayed.saved_after) {
        if !partition.advance(*index) {
            break;
        }
        if position >= first_shown {
            let state = brief(&partition.describe_state());
            steps.push(LegalStep { operation: ids[*index as usize], state });
        }
    }
    steps
}

/// Returns the bounds for one of `partitions` that has this many operations. They never exceed the caller's.
fn search_bounds<'b>(bounds: &Bounds<'b>, partitions: usize, operations: usize) -> Bounds<'b> {
    let steps = SHARED_STEPS / partitions as u64 + STEPS_PER_OPERATION * operations as u64;
    Bounds {
        steps_max: steps.min(bounds.steps_max),
        memory_bytes_max: SEARCH_BYTES_MAX.min(bounds.memory_bytes_max),
        // Reaching these bounds says nothing about the check.
        progress: None,
        ..bounds.clone()
    }
}

fn keys_without_order(outcome: &CheckOutcome) -> Vec<&str> {
    let undecided = outcome.partitions.iter().filter(|partition| partition.verdict >= Verdict::Unknown);
    undecided.map(|partition| partition.key.as_str()).collect()
}
