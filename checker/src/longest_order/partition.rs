//! A type-erased partition with one current state, so that the rest of this module is compiled only once.

use crate::history::{Completion, History, OpId, Operation, Outline};
use crate::search::{Decision, Search};
use crate::spec::{Monitor, MonitorVerdict, Pruning, Spec, initial_state};
use crate::verdict::Bounds;

/// The operations of a partition with their specification. An operation is its index in invocation order.
///
/// The prefix `until` a timestamp has the operations that were invoked by then. Those still in flight are indeterminate.
pub(super) trait Partition {
    fn outlines(&self) -> Vec<Outline>;
    /// Runs the specification's monitor on a prefix.
    fn ask_monitor(&self, until: u64, bounds: &Bounds<'_>) -> Option<MonitorVerdict>;
    /// Searches a prefix, and also returns the number of steps taken.
    fn search(&self, until: u64, bounds: &Bounds<'_>) -> (Decision, u64);
    /// See [`Search::furthest_order`].
    fn furthest_order(&self, bounds: &Bounds<'_>) -> (Vec<u32>, bool);
    /// Applies an operation, with its recorded result, to the current state. See [`Spec::advance`].
    fn advance(&mut self, operation: u32) -> bool;
    fn describe_state(&self) -> String;
    /// See [`Pruning::state_bytes`].
    fn state_bytes(&self) -> usize;
    fn save_state(&mut self);
    /// Returns to the saved state, or to the initial one if none was saved.
    fn restore_state(&mut self);
}

type TypedOperation<S> = Operation<<S as Spec>::Op, <S as Spec>::Ret>;

/// Adapts a specification and its operations to [`Partition`].
pub(super) struct TypedPartition<'h, S: Spec> {
    spec: &'h S,
    operations: Vec<&'h TypedOperation<S>>,
    state: S::State,
    saved: S::State,
}

impl<'h, S: Spec> TypedPartition<'h, S> {
    pub(super) fn new(spec: &'h S, history: &'h History<S::Op, S::Ret>, ids: &[OpId]) -> Self {
        let operations: Vec<_> = ids.iter().map(|id| history.get(*id)).collect();
        let state = initial_state(spec, operations.first().map(|first| &first.op));
        Self { spec, operations, saved: state.clone(), state }
    }

    /// Returns a prefix. Its operations that are in flight are copies, which `copies` owns.
    fn prefix<'c>(
        &'c self,
        until: u64,
        copies: &'c mut Vec<TypedOperation<S>>,
    ) -> Vec<&'c TypedOperation<S>> {
        let count = self.operations.partition_point(|operation| operation.invoked <= until);
        let mut prefix = self.operations[..count].to_vec();
        let mut in_flight = Vec::new();
        for (index, operation) in prefix.iter().enumerate() {
            // A failed operation has no effect, however late that becomes known.
            if operation.ret().is_some() && operation.returned > Some(until) {
                let Operation { process, invoked, .. } = **operation;
                let op = operation.op.clone();
                copies.push(Operation { process, op, invoked, returned: None, completion: Completion::Info });
                in_flight.push(index);
            }
        }
        for (index, copy) in in_flight.into_iter().zip(copies) {
            prefix[index] = copy;
        }
        prefix
    }
}

impl<S: Spec> Partition for TypedPartition<'_, S> {
    fn outlines(&self) -> Vec<Outline> {
        self.operations.iter().map(|operation| operation.outline()).collect()
    }

    fn ask_monitor(&self, until: u64, bounds: &Bounds<'_>) -> Option<MonitorVerdict> {
        self.spec.monitor().decide_within(&self.prefix(until, &mut Vec::new()), bounds)
    }

    fn search(&self, until: u64, bounds: &Bounds<'_>) -> (Decision, u64) {
        let mut search = Search::new(self.spec);
        (search.decide(&self.prefix(until, &mut Vec::new()), bounds), search.steps())
    }

    fn furthest_order(&self, bounds: &Bounds<'_>) -> (Vec<u32>, bool) {
        Search::new(self.spec).furthest_order(&self.operations, bounds)
    }

    fn advance(&mut self, operation: u32) -> bool {
        let operation = self.operations[operation as usize];
        self.spec.advance(&mut self.state, &operation.op, operation.ret())
    }

    fn describe_state(&self) -> String {
        self.spec.describe_state(&self.state)
    }

    fn state_bytes(&self) -> usize {
        self.spec.pruning().state_bytes(&self.state)
    }

    fn save_state(&mut self) {
        self.saved = self.state.clone();
    }

    fn restore_state(&mut self) {
        self.state = self.saved.clone();
    }
}
