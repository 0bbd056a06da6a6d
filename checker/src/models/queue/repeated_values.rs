//! Extends the monitors to histories that insert a value more than once, by giving each copy a name of its own.
//!
//! ```text
//! enqueue 3, dequeue -> 3, enqueue 3, dequeue -> 3     becomes     enqueue a, dequeue -> a, enqueue b, dequeue -> b
//! ```
//!
//! If each copy leaves before the next one arrives, only one renaming is possible. Otherwise it is a guess. No verdict
//! relies on it: a linearization is replayed with the recorded values, and a violation is confirmed with them. If many
//! copies are present at once, guesses fail, so the copies are counted, and a beam search looks for a linearization.

use std::collections::VecDeque;
use std::ops::Range;

use super::confirmation::{FEW_OPERATIONS, around_witness, budget, is_easy, is_illegal};
use super::counting::{self, CountRefutation};
use super::exhaustion::first_impossible;
use super::reductions::values;
use super::{Action, ActionKind, QueueRet, beam};
use crate::certificate;
use crate::explain::explain;
use crate::hash::{HashSet, IndexMap};
use crate::history::{Completion, Indexed, Operation};
use crate::models::KeyedAction;
use crate::models::packed::{Packable, PackedHistory};
use crate::models::refutation::{Explainer, Refutation, certified, confirms};
use crate::recheck::{MonitorFailure, is_linearization};
use crate::sort::sorted;
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::value::Value;
use crate::verdict::{Bounds, Violation};

type CollectionOperation<A> = Operation<KeyedAction<A>, QueueRet>;

/// A collection whose own monitor needs unique values.
pub(super) trait Collection:
    Spec<Op = KeyedAction<Self::Action>, Ret = QueueRet> + Monitor<Self> + Packable + Sized
{
    type Action: Action;

    /// Sorts values into ascending order, if the collection compares them. Their new names ascend in this order.
    fn sort(&self, _values: &mut [&Value]) {}

    /// Returns true if `one` has a higher priority than `other`.
    fn outranks(&self, _one: &Value, _other: &Value) -> bool {
        false
    }
}

/// The monitor of a collection, extended to repeated values.
pub(super) struct Renaming<S>(pub(super) S);

/// The copy that a removal or peek is assumed to return if several may be present.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Guess {
    Oldest,
    /// Right for stacks, and for any collection whose older copies were left behind by timeouts.
    Newest,
}

/// A verified verdict on a history that the collection's own monitor cannot decide.
enum Finding {
    Order(Vec<u32>),
    /// The values of these operations are illegal on their own.
    Confirmed(Vec<u32>),
    Refuted(CountRefutation),
}

impl<S: Collection> Monitor<S> for Renaming<S> {
    fn decide(&self, operations: &[&CollectionOperation<S::Action>]) -> Option<MonitorVerdict> {
        self.decide_within(operations, &Bounds::default())
    }

    fn decide_within(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        bounds: &Bounds<'_>,
    ) -> Option<MonitorVerdict> {
        self.0.decide(operations).or_else(|| match self.decide_repeated(operations, bounds)? {
            Finding::Order(order) => Some(MonitorVerdict::Legal(order)),
            Finding::Confirmed(witness) => Some(MonitorVerdict::Illegal(witness)),
            Finding::Refuted(refutation) => {
                Some(MonitorVerdict::Illegal(sorted(Refutation::<S>::witness(&refutation))))
            }
        })
    }

    fn refute(&self, operations: &[&CollectionOperation<S::Action>]) -> Option<certificate::Refutation> {
        if self.0.decide(operations).is_some() {
            return self.0.refute(operations);
        }
        let Finding::Refuted(refutation) = self.decide_repeated(operations, &Bounds::default())? else {
            return None;
        };
        certified::<S>(&refutation)
    }

    fn confirms(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        proof: &certificate::Refutation,
    ) -> bool {
        self.0.confirms(operations, proof) || confirms::<S, CountRefutation>(&self.0, operations, proof)
    }

    fn explain(
        &self,
        key: &str,
        operations: &[Indexed<'_, S::Op, QueueRet>],
        reduced: &[Indexed<'_, S::Op, QueueRet>],
    ) -> Option<Violation> {
        if let Some(violation) = self.0.explain(key, operations, reduced) {
            return Some(violation);
        }
        let bare: Vec<_> = operations.iter().map(|(_, operation)| *operation).collect();
        let witness = match self.decide_repeated(&bare, &Bounds::default())? {
            Finding::Order(_) => return None,
            Finding::Confirmed(witness) => witness,
            Finding::Refuted(refutation) => {
                return Some(refutation.explain(&Explainer { spec: &self.0, key, operations }));
            }
        };
        let select =
            |indices: &[u32]| Vec::from_iter(indices.iter().map(|index| operations[*index as usize]));
        let few = around_witness(&bare, &witness)?;
        let fewer = without_other_lifetimes(&bare, &few, &witness);
        let fewer = if self.refutes(&bare, &fewer) { fewer } else { few.clone() };
        // The recursion through `explain` ends, because only a smaller history confirms a violation.
        let mut violation = explain(&self.0, key, &select(&fewer), &[], true, &budget()).0;
        if fewer.len() < few.len() {
            violation.message += "; earlier and later copies of these values are omitted";
        }
        Some(violation)
    }
}

impl<S: Collection> Renaming<S> {
    /// Tries each method, from the cheapest to the most expensive.
    fn decide_repeated(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        bounds: &Bounds<'_>,
    ) -> Option<Finding> {
        let witnesses = match self.guess(operations) {
            Ok(order) => return Some(Finding::Order(order)),
            Err(witnesses) => witnesses,
        };
        if let Some(witness) = self.confirmed(operations, &witnesses, 0..FEW_OPERATIONS) {
            return Some(Finding::Confirmed(witness));
        }
        // The general search leads to a minimal counterexample, which explains more than a count does.
        if is_easy(&self.0, operations) {
            return None;
        }
        let packed = PackedHistory::new(&self.0, operations);
        self.count(operations, &packed).or_else(|| self.search(operations, &packed, bounds)).or_else(|| {
            self.confirmed(operations, &witnesses, FEW_OPERATIONS..usize::MAX).map(Finding::Confirmed)
        })
    }

    /// Returns a linearization if a renaming has one, and otherwise the witnesses of the renamings' violations.
    fn guess(&self, operations: &[&CollectionOperation<S::Action>]) -> Result<Vec<u32>, Vec<Vec<u32>>> {
        let mut witnesses = Vec::new();
        if repeated_value(operations.iter().copied()).is_none() {
            return Err(witnesses);
        }
        for guess in [Guess::Newest, Guess::Oldest] {
            let Some(renamed) = self.renamed(operations, guess) else { break };
            match self.0.decide(&Vec::from_iter(&renamed)) {
                Some(MonitorVerdict::Legal(order)) if is_linearization(&self.0, operations, &order) => {
                    return Ok(order);
                }
                Some(MonitorVerdict::Illegal(witness)) => witnesses.push(witness),
                _ => {}
            }
        }
        witnesses.dedup();
        Err(witnesses)
    }

    /// Returns the first witness whose values are illegal on their own. Their number of operations must be in `sizes`.
    fn confirmed(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        witnesses: &[Vec<u32>],
        sizes: Range<usize>,
    ) -> Option<Vec<u32>> {
        let is_confirmed = |witness: &&Vec<u32>| {
            around_witness(operations, witness).is_some_and(|few| {
                sizes.contains(&few.len()) && few.len() < operations.len() && self.refutes(operations, &few)
            })
        };
        witnesses.iter().find(is_confirmed).cloned()
    }

    fn count(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        packed: &PackedHistory,
    ) -> Option<Finding> {
        let refutation = counting::refute(packed)?;
        let holds = refutation.holds(&self.0, operations);
        debug_assert!(holds, "the operations prove the refutation: {refutation:?}");
        holds.then_some(Finding::Refuted(refutation))
    }

    fn search(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        packed: &PackedHistory,
        bounds: &Bounds<'_>,
    ) -> Option<Finding> {
        match beam::linearize(packed, bounds) {
            Ok(order) => {
                let is_legal = is_linearization(&self.0, operations, &order);
                debug_assert!(is_legal, "the beam search returns a linearization");
                is_legal.then_some(Finding::Order(order))
            }
            Err(MonitorFailure::Refuted(())) => {
                Some(Finding::Refuted(CountRefutation::Exhausted { observer: first_impossible(packed)? }))
            }
            Err(MonitorFailure::Unclear) => None,
        }
    }

    /// Returns true if the operations at `indices` are illegal with their recorded values.
    fn refutes(&self, operations: &[&CollectionOperation<S::Action>], indices: &[u32]) -> bool {
        let few: Vec<_> = indices.iter().map(|index| operations[*index as usize]).collect();
        match self.0.decide(&few) {
            Some(verdict) => matches!(verdict, MonitorVerdict::Illegal(_)),
            None => is_illegal(&self.0, &few) == Some(true),
        }
    }

    /// Returns the operations with a distinct integer for each inserted copy, or `None` if one is a drain.
    fn renamed(
        &self,
        operations: &[&CollectionOperation<S::Action>],
        guess: Guess,
    ) -> Option<Vec<CollectionOperation<S::Action>>> {
        let mut uses: IndexMap<&Value, Vec<usize>> = IndexMap::default();
        for (index, operation) in operations.iter().enumerate() {
            if operation.op.action.kind() == ActionKind::Drain {
                return None;
            }
            values(operation).iter().for_each(|value| uses.entry(value).or_default().push(index));
        }
        let mut order: Vec<&Value> = uses.keys().copied().collect();
        self.0.sort(&mut order);
        let mut renamed: Vec<_> = operations.iter().map(|operation| (*operation).clone()).collect();
        let mut next_name = 0;
        for value in order {
            rename_copies(&mut renamed, &uses[value], guess, &mut next_name);
        }
        Some(renamed)
    }
}

/// Renames the copies of one value, which the operations at the indices `uses` insert or return.
fn rename_copies<A: Action>(
    operations: &mut [CollectionOperation<A>],
    uses: &[usize],
    guess: Guess,
    next_name: &mut i64,
) {
    // A copy can be returned by any operation that ends after its insertion began.
    let events: Vec<_> = uses
        .iter()
        .map(|&index| match operations[index].op.action.inserted() {
            Some(_) => (Some(operations[index].invoked), false, index),
            None => (operations[index].returned, true, index),
        })
        .collect();
    // An operation for which no copy is left returns the one removed last, or else one that was never inserted.
    let (mut present, mut removed_last) = (VecDeque::new(), *next_name);
    *next_name += 1;
    let mut removed_at = None;
    for (_, is_observer, index) in sorted(events) {
        let operation = &mut operations[index];
        if !is_observer {
            operation.op.action = A::insert(Value::Int(*next_name));
            present.extend((operation.completion != Completion::Fail).then_some(*next_name));
            *next_name += 1;
            continue;
        }
        let position = if guess == Guess::Newest { present.len().saturating_sub(1) } else { 0 };
        let is_removal = operation.op.action.kind() == ActionKind::Remove;
        // A slow peek may have seen a copy that was removed while it ran.
        let sees_removed = !is_removal && guess == Guess::Oldest && Some(operation.invoked) <= removed_at;
        let name = present.get(position).copied().filter(|_| !sees_removed).unwrap_or(removed_last);
        if is_removal {
            present.remove(position);
            (removed_last, removed_at) = (name, operation.returned);
        }
        operation.completion = Completion::Ok(QueueRet::Taken(Value::Int(name)));
    }
}

/// Returns `indices` without the lifetimes in which no operation of the sorted `witness` takes part. A value's lifetime
/// ends when all operations on it have returned and each of its copies has been removed.
fn without_other_lifetimes<A: Action>(
    operations: &[&CollectionOperation<A>],
    indices: &[u32],
    witness: &[u32],
) -> Vec<u32> {
    #[derive(Default)]
    struct Lifetime {
        indices: Vec<u32>,
        copies: i64,
        end: u64,
    }
    let (mut kept, mut ended, mut open) = (Vec::new(), Vec::new(), IndexMap::<&Value, Lifetime>::default());
    for &index in indices {
        let operation = operations[index as usize];
        let Some(value) = values(operation).first() else {
            kept.push(index);
            continue;
        };
        let lifetime = open.entry(value).or_default();
        if lifetime.copies == 0 && lifetime.end < operation.invoked {
            ended.push(std::mem::take(lifetime));
        }
        lifetime.indices.push(index);
        lifetime.end = lifetime.end.max(operation.returned.unwrap_or(u64::MAX));
        match operation.op.action.kind() {
            ActionKind::Insert(_) if operation.completion != Completion::Fail => lifetime.copies += 1,
            ActionKind::Remove => lifetime.copies -= 1,
            _ => {}
        }
    }
    let lifetimes = ended.into_iter().chain(open.into_values()).map(|lifetime| lifetime.indices);
    kept.extend(
        lifetimes
            .filter(|indices| indices.iter().any(|index| witness.binary_search(index).is_ok()))
            .flatten(),
    );
    sorted(kept)
}

/// Returns the first value that is inserted a second time.
pub(super) fn repeated_value<'h, A: Action + 'h>(
    operations: impl Iterator<Item = &'h CollectionOperation<A>>,
) -> Option<&'h Value> {
    let mut seen = HashSet::default();
    let effective = operations.filter(|operation| operation.completion != Completion::Fail);
    effective.filter_map(|operation| operation.op.action.inserted()).find(|value| !seen.insert(*value))
}
