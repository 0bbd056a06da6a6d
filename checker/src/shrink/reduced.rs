//! A type-erased view of the operations that remain in a partition after reductions.

use std::rc::Rc;

use crate::certificate::Reduction;
use crate::history::{Indexed, OpId, Outline, without_ids};
use crate::numbered::{NumberedOperations, StateTable};
use crate::operation_list::OperationList;
use crate::spec::{Monitor, Pruning, Spec};
use crate::value::Value;
use crate::verdict::Violation;
use crate::verify::{ReducedOperation, apply_reduction, unreduced};

/// A shared, immutable list of the operations that remain after reductions.
pub(crate) type ReducedList<'p> = Rc<dyn Reducible<'p> + 'p>;

/// The specification-dependent methods of a reduced operation list.
pub(crate) trait Reducible<'p>: OperationList {
    /// Applies `reduction` and returns the remaining operations, or `None` if it is not applicable.
    fn reduce(&self, reduction: &Reduction) -> Option<ReducedList<'p>>;
    /// See [`Pruning::units`].
    fn units(&self, about: &[OpId]) -> Vec<Value>;
    /// Calls `work` once with the operations in the type-erased form that the search uses.
    fn with_numbers(&self, work: &mut dyn FnMut(&mut dyn NumberedOperations));
    /// See [`Monitor::explain`].
    fn explain_by_monitor(&self, key: &str) -> Option<Violation>;
}

/// Returns the starting point for reductions: all of the partition's operations that did not fail.
pub(crate) fn reducible<'p, S: Spec>(
    spec: &'p S,
    partition: &'p [Indexed<'p, S::Op, S::Ret>],
) -> ReducedList<'p> {
    Rc::new(TypedReduction { spec, partition, left: unreduced(partition) })
}

/// Adapts a specification and its reduced operations to the type-erased [`Reducible`] interface.
struct TypedReduction<'p, S: Spec> {
    spec: &'p S,
    /// All of the partition's operations, as originally recorded.
    partition: &'p [Indexed<'p, S::Op, S::Ret>],
    left: Vec<ReducedOperation<S>>,
}

impl<S: Spec> OperationList for TypedReduction<'_, S> {
    fn count(&self) -> usize {
        self.left.len()
    }

    fn id(&self, at: usize) -> OpId {
        self.left[at].0
    }

    fn outline(&self, at: usize) -> Outline {
        self.left[at].1.outline()
    }

    fn describe(&self, at: usize) -> String {
        let (_, operation) = &self.left[at];
        self.spec.describe(&operation.op, operation.ret())
    }
}

impl<'p, S: Spec> Reducible<'p> for TypedReduction<'p, S> {
    fn reduce(&self, reduction: &Reduction) -> Option<ReducedList<'p>> {
        let left = apply_reduction(self.spec, &self.left, reduction)?;
        Some(Rc::new(Self { left, ..*self }))
    }

    fn units(&self, about: &[OpId]) -> Vec<Value> {
        self.spec.pruning().units(&self.left, about)
    }

    fn with_numbers(&self, work: &mut dyn FnMut(&mut dyn NumberedOperations)) {
        work(&mut StateTable::new(self.spec).number(&without_ids(&self.left)));
    }

    fn explain_by_monitor(&self, key: &str) -> Option<Violation> {
        let left: Vec<_> = self.left.iter().map(|(id, operation)| (*id, operation)).collect();
        self.spec.monitor().explain(key, self.partition, &left)
    }
}
