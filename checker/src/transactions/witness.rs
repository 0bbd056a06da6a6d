//! Minimizes a certificate to a small set of transactions that has no serial order.

use super::event_search::EventSearch;
use super::history::{Datatype, StepEffect, TransactionHistory};
use super::verify::no_order;
use crate::hash::HashSet;
use crate::history::OpId;
use crate::isolation::ConsistencyLevel;
use crate::sort::sorted_unique;
use crate::verdict::{StopSignal, Violation};

/// The maximum number of transactions for which minimization by removal is attempted.
const REDUCED_MAX: usize = 1_000;
/// The maximum number of search states explored when testing whether a smaller set of transactions suffices.
const POSITIONS_MAX: usize = 10_000;

/// Returns a set of transactions with no serial order. It first tries the transactions in a violation plus the writers
/// that they read from, and otherwise shrinks the whole history. If a search and step budget are supplied, shrinking
/// uses the search, which is much faster than the verifier.
pub(super) fn find(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    violations: &[Violation],
    search: Option<(EventSearch<'_>, u64)>,
    stop: &StopSignal<'_>,
) -> Vec<OpId> {
    let is_proof = |kept: &[OpId]| no_order(history, level, kept, POSITIONS_MAX, stop).is_ok();
    for violation in violations.iter().filter(|violation| violation.operations.len() < REDUCED_MAX) {
        let with_writers = with_writers(history, &violation.operations);
        let named = [violation.operations.clone(), with_writers];
        if let Some(kept) = named.into_iter().find(|kept| is_proof(kept)) {
            return kept;
        }
    }
    if let Some((search, steps_max)) = search {
        return search.reduce(steps_max);
    }
    let mut kept: Vec<OpId> = (0..history.count()).filter(|id| !history.is_aborted(*id)).map(OpId).collect();
    let mut size = if kept.len() > REDUCED_MAX { 0 } else { kept.len().div_ceil(2) };
    while size > 0 {
        let mut at = 0;
        while at < kept.len() && !stop.is_set() {
            let fewer = [&kept[..at], &kept[kept.len().min(at + size)..]].concat();
            if is_proof(&fewer) { kept = fewer } else { at += size }
        }
        size /= 2;
    }
    kept
}

/// Extends `ids` with the transactions that they read from. For lists, only the writers of the first elements at which
/// two reads differ are added.
fn with_writers(history: &TransactionHistory, ids: &[OpId]) -> Vec<OpId> {
    let steps = ids.iter().flat_map(|id| history.steps(id.0));
    let reads = steps.filter_map(|step| match history.effect(*step) {
        StepEffect::Read(observed) => Some((step.key, observed)),
        _ => None,
    });
    let reads: Vec<(u32, &[u32])> = reads.collect();
    let mut observed: HashSet<(u32, u32)> = HashSet::default();
    for (key, one) in &reads {
        if history.datatype() == Datatype::Register {
            observed.extend(one.iter().map(|value| (*key, *value)));
        }
        for (_, other) in reads.iter().filter(|(other_key, _)| other_key == key) {
            let differing = one.iter().zip(*other).find(|(one, other)| one != other);
            observed.extend(differing.into_iter().flat_map(|(one, other)| [(*key, *one), (*key, *other)]));
        }
    }
    let is_writer = |id: &u32| {
        history.steps(*id).iter().any(|step| {
            matches!(history.effect(*step), StepEffect::Write(value) if observed.contains(&(step.key, value)))
        })
    };
    let writers = (0..history.count()).filter(is_writer).map(OpId);
    sorted_unique(ids.iter().copied().chain(writers))
}
