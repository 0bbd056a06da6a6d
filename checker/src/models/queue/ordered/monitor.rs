//! Checks an ordered collection in `O(n log n)` time, provided that every value is inserted at most once.
//!
//! A linearization is replayed, and a refutation is confirmed by a search over the few elements that it names.

use super::super::confirmation::{around_witness, is_illegal};
use super::elements::Elements;
use super::refutation::OrderedRefutation;
use super::{Action, Ordered, OrderedOp, OrderedOperation, QueueRet, placement, ranking};
use crate::hash::{HashMap, IndexSet};
use crate::history::Indexed;
use crate::kv::access::ValueRef;
use crate::models::narrow;
use crate::models::packed::{Contents, Method, NONE, Packable, PackedHistory, Takes};
use crate::models::refutation::Explainer;
use crate::recheck::{MonitorFailure, is_linearization};
use crate::sort::order_by_key;
use crate::spec::{Monitor, MonitorVerdict};
use crate::value::Value;
use crate::verdict::Violation;

/// The maximum number of assignments of indeterminate removals to try.
const GUESSES_MAX: usize = 8;

impl Packable for Ordered {
    fn takes(&self) -> Takes {
        match self {
            Self::Oldest => Takes::Oldest,
            Self::Newest => Takes::Newest,
            Self::Smallest => Takes::Smallest,
            Self::Largest => Takes::Largest,
        }
    }

    fn unpack<'o>(op: &'o OrderedOp, ret: Option<&'o QueueRet>) -> (Method, Option<&'o Value>) {
        op.action.kind().unpack(ret)
    }

    fn by_priority(&self, values: &IndexSet<ValueRef<'_>>) -> Option<Vec<u32>> {
        if !self.has_priorities() {
            return None;
        }
        let key = |value: &ValueRef<'_>| match value {
            ValueRef::Int(number) if *self == Self::Smallest => Some(number.abs_diff(i64::MIN)),
            ValueRef::Int(number) => Some(number.abs_diff(i64::MAX)),
            _ => None,
        };
        if let Some(keys) = values.iter().map(key).collect::<Option<Vec<u64>>>() {
            return Some(order_by_key(keys.into_iter()));
        }
        let mut order: Vec<u32> = (0..narrow(values.len())).collect();
        order.sort_by_cached_key(|index| {
            let value = values[*index as usize].to_value();
            (self.priority(&value), value)
        });
        Some(order)
    }

    fn find_order(&self, history: &PackedHistory) -> Option<Vec<u32>> {
        self.linearize_packed(history).ok()
    }
}

impl Monitor<Self> for Ordered {
    fn decide(&self, operations: &[&OrderedOperation]) -> Option<MonitorVerdict> {
        match self.linearize(operations) {
            Ok(order) => {
                let is_legal = is_linearization(self, operations, &order);
                debug_assert!(is_legal, "the monitor returns a linearization");
                is_legal.then_some(MonitorVerdict::Legal(order))
            }
            Err(MonitorFailure::Refuted(refutation)) => {
                self.confirmed_witness(&refutation, operations).map(MonitorVerdict::Illegal)
            }
            Err(MonitorFailure::Unclear) => None,
        }
    }

    fn explain(
        &self,
        key: &str,
        operations: &[Indexed<'_, OrderedOp, QueueRet>],
        _reduced: &[Indexed<'_, OrderedOp, QueueRet>],
    ) -> Option<Violation> {
        let bare: Vec<&OrderedOperation> = operations.iter().map(|(_, operation)| *operation).collect();
        let Err(MonitorFailure::Refuted(refutation)) = self.linearize(&bare) else { return None };
        let (witness, explainer) =
            (self.confirmed_witness(&refutation, &bare)?, Explainer { spec: self, key, operations });
        Some(explainer.violation(refutation.explain(&explainer), refutation.wrong(&explainer), &witness))
    }
}

impl Ordered {
    fn linearize(
        self,
        operations: &[&OrderedOperation],
    ) -> Result<Vec<u32>, MonitorFailure<OrderedRefutation>> {
        self.linearize_packed(&PackedHistory::new(&self, operations))
    }

    /// Returns a linearization, or the reason why there is none.
    ///
    /// If indeterminate removals are needed, the first one is allowed to take all leftover elements. If that succeeds,
    /// each element that was in the way gets a removal of its own. This assignment is a guess, so it refutes nothing.
    /// If it fails, its part before the first late removal is kept, and that removal may take all other leftovers.
    fn linearize_packed(self, packed: &PackedHistory) -> Result<Vec<u32>, MonitorFailure<OrderedRefutation>> {
        let mut history = Elements::new(packed)?;
        match self.linearize_elements(&history) {
            Err(_) if !history.unmatched_removals.is_empty() => {}
            result => return Ok(result?),
        }
        let (mut assigned, all) = (history.elements.clone(), std::mem::take(&mut history.unmatched_removals));
        let mut removals = &all[..];
        for guess in 0..GUESSES_MAX {
            let Some(first) = removals.first() else { break };
            let mut leftover = HashMap::default();
            history.elements.clone_from(&assigned);
            for (index, element) in history.elements.iter_mut().enumerate() {
                if element.remove.operation == NONE {
                    element.set_removal(*first);
                    leftover.insert(element.number, index);
                }
            }
            let relaxed = match self.linearize_elements(&history) {
                Err(_) if guess > 0 => break,
                result => result?,
            };
            let discarded = in_the_way(packed, &relaxed).into_iter();
            let due: Vec<_> =
                discarded.filter_map(|(number, time)| Some((*leftover.get(&number)?, time))).collect();
            history.elements.clone_from(&assigned);
            for ((index, _), removal) in due.iter().zip(removals) {
                history.elements[*index].set_removal(*removal);
            }
            if let Ok(order) = self.linearize_elements(&history) {
                return Ok(order);
            }
            let pairs = due.iter().zip(removals).enumerate();
            let in_time = pairs
                .take_while(|(at, ((_, time), it))| *at == 0 || packed.get(it.operation).invoked <= *time);
            for (_, ((index, _), removal)) in in_time {
                assigned[*index].set_removal(*removal);
                removals = &removals[1..];
            }
        }
        Err(MonitorFailure::Unclear)
    }

    fn linearize_elements(self, history: &Elements) -> Result<Vec<u32>, OrderedRefutation> {
        let elements = &history.elements;
        let mut order = match self {
            Self::Oldest => placement::queue(history, &ranking::queue(elements)?)?,
            Self::Newest => placement::by_rank(history, &ranking::stack(elements, history.points)?, true)?,
            Self::Smallest | Self::Largest => {
                let ranking = order_by_key(elements.iter().map(|element| element.number.into()));
                placement::by_rank(history, &ranking, false)?
            }
        };
        order.retain(|index| *index != NONE);
        Ok(order)
    }

    /// Returns the refutation's witness if the history is still illegal without all other elements and read-only
    /// operations.
    fn confirmed_witness(
        self,
        refutation: &OrderedRefutation,
        operations: &[&OrderedOperation],
    ) -> Option<Vec<u32>> {
        let witness = refutation.witness();
        let kept = around_witness(operations, &witness)?;
        let is_illegal =
            is_illegal(&self, &Vec::from_iter(kept.iter().map(|index| operations[*index as usize])))?;
        debug_assert!(is_illegal, "the operations prove {refutation:?}");
        is_illegal.then_some(witness)
    }
}

/// Replays the other operations of `order` than indeterminate removals. Returns the elements that had to be discarded
/// to make them legal, each with the earliest time of the operation that it blocked.
fn in_the_way(packed: &PackedHistory, order: &[u32]) -> Vec<(u32, u64)> {
    let (mut contents, mut discarded, mut time) = (Contents::new(packed), Vec::new(), 0);
    for operation in order.iter().map(|index| packed.get(*index)).filter(|it| it.method != Method::Discard) {
        time = operation.invoked.max(time);
        while !contents.apply(operation)
            && let Some(next) = contents.pop()
        {
            discarded.push((next, time));
        }
    }
    discarded
}
