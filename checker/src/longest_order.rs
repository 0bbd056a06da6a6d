//! Finds the longest legal order of a partition that has no linearization, or whose verdict is unknown.
//!
//! A legal order respects real time: if it contains an operation, it also contains every completed operation that
//! returned before that operation was invoked.

use crate::history::{History, OpId};
use crate::phrases::brief;
use crate::search::Search;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, Verdict};

/// The search step budget shared by all partitions of a history.
const SHARED_STEPS: u64 = 200_000;
/// The additional step budget per operation in a partition.
const STEPS_PER_OPERATION: u64 = 20;
/// The maximum number of operations that [`legal_prefix`] returns.
const PREFIX_STEPS_MAX: usize = 200;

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
    let (partitions, mut search) = (history.partitions(|op| spec.partition(op)), Search::new(spec));
    let mut orders = Vec::with_capacity(keys.len());
    for key in &keys {
        let Some(ids) = partitions.get(*key) else { continue };
        let operations: Vec<_> = ids.iter().map(|id| history.get(*id)).collect();
        let steps_max = SHARED_STEPS / keys.len() as u64 + STEPS_PER_OPERATION * ids.len() as u64;
        let (order, is_longest) = search.furthest_order(&operations, &Bounds { steps_max, ..bounds.clone() });
        let operations = order.into_iter().map(|index| ids[index as usize]).collect();
        orders.push(LongestOrder { key: (*key).to_owned(), operations, is_longest });
    }
    orders
}

/// Returns the last operations of the longest legal order that was found for the partition `key`, with the state after
/// each.
pub fn legal_prefix<S: Spec>(spec: &S, history: &History<S::Op, S::Ret>, key: &str) -> Vec<LegalStep> {
    let partitions = history.partitions(|op| spec.partition(op));
    let Some(ids) = partitions.get(key) else { return Vec::new() };
    let operations: Vec<_> = ids.iter().map(|id| history.get(*id)).collect();
    let Some(first) = operations.first() else { return Vec::new() };
    let steps_max = SHARED_STEPS + STEPS_PER_OPERATION * ids.len() as u64;
    let (order, _) =
        Search::new(spec).furthest_order(&operations, &Bounds { steps_max, ..Bounds::default() });
    let (mut state, mut steps) = (spec.init_for(&first.op), Vec::new());
    for (position, index) in order.iter().enumerate() {
        let operation = operations[*index as usize];
        if !spec.advance(&mut state, &operation.op, operation.ret()) {
            break;
        }
        if order.len() - position <= PREFIX_STEPS_MAX {
            let state = brief(&spec.describe_state(&state));
            steps.push(LegalStep { operation: ids[*index as usize], state });
        }
    }
    steps
}

fn keys_without_order(outcome: &CheckOutcome) -> Vec<&str> {
    let undecided = outcome.partitions.iter().filter(|partition| partition.verdict >= Verdict::Unknown);
    undecided.map(|partition| partition.key.as_str()).collect()
}
