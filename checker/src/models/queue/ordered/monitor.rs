//! Checks an ordered collection in `O(n log n)` time, provided that every value is inserted at most once.
//!
//! A linearization is replayed, and a refutation is confirmed by a search over the few elements that it names.

use super::super::confirmation::{around_witness, is_illegal};
use super::super::refutation::NONE;
use super::elements::Elements;
use super::refutation::OrderedRefutation;
use super::{Ordered, OrderedAction, OrderedOp, OrderedOperation, QueueRet, placement, ranking};
use crate::hash::HashMap;
use crate::history::Indexed;
use crate::models::refutation::Explainer;
use crate::recheck::{MonitorFailure, is_linearization};
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::value::Value;
use crate::verdict::Violation;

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
    /// Returns a linearization, or the reason why there is none.
    ///
    /// If indeterminate removals are needed, the first one is allowed to take all leftover elements. If that succeeds,
    /// each element that was in the way gets a removal of its own. This assignment is a guess, so it refutes nothing.
    fn linearize(
        self,
        operations: &[&OrderedOperation],
    ) -> Result<Vec<u32>, MonitorFailure<OrderedRefutation>> {
        let mut history = Elements::new(operations)?;
        let first = match (self.linearize_elements(&history), history.unmatched_removals.first()) {
            (Err(_), Some(first)) => *first,
            (result, _) => return Ok(result?),
        };
        let (recorded, mut leftover) = (history.elements.clone(), HashMap::default());
        for (index, element) in history.elements.iter_mut().enumerate() {
            if element.remove.operation == NONE {
                element.set_removal(first);
                leftover.insert(element.value, index);
            }
        }
        let mut relaxed = self.linearize_elements(&history)?;
        relaxed.retain(|index| *index != first.operation);
        history.elements = recorded;
        for (value, removal) in self.in_the_way(operations, &relaxed).iter().zip(&history.unmatched_removals)
        {
            history.elements[*leftover.get(value).ok_or(MonitorFailure::Unclear)?].set_removal(*removal);
        }
        self.linearize_elements(&history).map_err(|_| MonitorFailure::Unclear)
    }

    fn linearize_elements(self, history: &Elements<'_>) -> Result<Vec<u32>, OrderedRefutation> {
        let elements = &history.elements;
        let mut order = match self {
            Self::Oldest => placement::queue(history, ranking::queue(elements)?)?,
            Self::Newest => placement::by_rank(history, &ranking::stack(elements, history.points)?, true)?,
            Self::Smallest | Self::Largest => {
                let mut ranking: Vec<usize> = (0..elements.len()).collect();
                ranking.sort_by_cached_key(|index| self.priority(elements[*index].value));
                placement::by_rank(history, &ranking, false)?
            }
        };
        order.retain(|index| *index != NONE);
        Ok(order)
    }

    /// Replays `order`, and returns the elements that had to be discarded to make its operations legal.
    fn in_the_way(self, operations: &[&OrderedOperation], order: &[u32]) -> Vec<Value> {
        let (mut state, mut discarded) = (self.init(), Vec::new());
        let removal = OrderedOp::from(OrderedAction::Remove);
        for operation in order.iter().map(|index| operations[*index as usize]) {
            while !self.advance(&mut state, &operation.op, operation.ret())
                && let Some(next) = self.next(&state)
            {
                discarded.push(next.clone());
                self.advance(&mut state, &removal, None);
            }
        }
        discarded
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
