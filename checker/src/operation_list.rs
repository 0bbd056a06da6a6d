//! A type-erased view of a partition's operations, used for shrinking and explanations.
//!
//! That code is large and rarely runs, so it is compiled once instead of being monomorphized for each specification.

use crate::history::{Indexed, OpId, Outline};
use crate::spec::Spec;

/// A list of operations in invocation order, which is also id order. Methods identify operations by index.
pub(crate) trait OperationList {
    fn count(&self) -> usize;
    fn id(&self, at: usize) -> OpId;
    fn outline(&self, at: usize) -> Outline;
    /// See [`Spec::describe`].
    fn describe(&self, at: usize) -> String;

    fn ids(&self) -> Vec<OpId> {
        (0..self.count()).map(|at| self.id(at)).collect()
    }

    /// Returns the index of an operation, or `None` if it is not in the list.
    fn position(&self, id: OpId) -> Option<usize> {
        let (mut low, mut high) = (0, self.count());
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.id(middle) < id {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        (low < self.count() && self.id(low) == id).then_some(low)
    }
}

/// A list of typed operations and their ids, together with the specification that interprets them.
pub(crate) struct TypedList<'l, S: Spec> {
    pub(crate) spec: &'l S,
    pub(crate) operations: &'l [Indexed<'l, S::Op, S::Ret>],
}

impl<S: Spec> OperationList for TypedList<'_, S> {
    fn count(&self) -> usize {
        self.operations.len()
    }

    fn id(&self, at: usize) -> OpId {
        self.operations[at].0
    }

    fn outline(&self, at: usize) -> Outline {
        self.operations[at].1.outline()
    }

    fn describe(&self, at: usize) -> String {
        let operation = self.operations[at].1;
        self.spec.describe(&operation.op, operation.ret())
    }
}
