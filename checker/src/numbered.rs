//! A type-erased view of a specification that represents operations and states as integers.
//!
//! Searches and explanations access the specification only through [`NumberedOperations`], so they are compiled once
//! instead of being monomorphized for each specification.

use crate::hash::IndexSet;
use crate::history::{Operation, Outline};
use crate::spec::{Call, Effect, Pruning, Spec, initial_state};

/// Tables above this capacity are freed after each partition rather than cleared for reuse.
pub(crate) const KEPT_CAPACITY_MAX: usize = 1 << 14;

/// How an operation accesses the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// The operation never changes the state.
    ReadOnly,
    /// The operation is legal in every state, and the resulting state does not depend on the previous one.
    Overwrite,
    /// The operation may change the state, and the result depends on the previous state.
    Update,
}

/// A type-erased list of operations with their specification. Operations are identified by index, and states by
/// interned id.
pub(crate) trait NumberedOperations {
    /// Returns the number of operations.
    fn count(&self) -> u32;
    fn outline(&self, operation: u32) -> Outline;
    fn access(&self, operation: u32) -> Access;
    /// Returns the initial state of an operation's partition.
    fn initial_state(&mut self, operation: u32) -> u32;
    /// Returns the state after an operation, or `None` if the operation is not legal in `state`.
    fn step(&mut self, state: u32, operation: u32) -> Option<u32>;
    /// Returns true if a read-only operation is legal in a state.
    fn is_legal_read(&self, state: u32, read: u32) -> bool;
    /// See [`Pruning::is_interchangeable`].
    fn is_interchangeable(&self, one: u32, other: u32) -> bool;
    /// See [`Pruning::needed_effect`]. `goal` must be a completed operation.
    fn needed_effect(&self, state: u32, goal: u32) -> Option<Effect>;
    /// See [`Pruning::possible_effect`]. `goal` must be a completed operation.
    fn possible_effect(&self, operation: u32, goal: u32) -> Effect;
    /// See [`Pruning::unobserved`].
    fn unobserved(&self) -> Vec<bool>;
    /// Estimates the heap memory of one state in bytes.
    fn state_bytes(&self, state: u32) -> usize;
    /// Estimates the memory of all states in bytes.
    fn memory_bytes(&self) -> usize;
    /// Clears the state table, invalidating all state ids.
    fn forget_states(&mut self);
    fn describe(&self, operation: u32) -> String;
    fn describe_state(&self, state: u32) -> String;
}

/// Interns the specification states reached so far.
#[derive(Debug)]
pub(crate) struct StateTable<'s, S: Spec> {
    spec: &'s S,
    states: IndexSet<S::State>,
    heap_bytes: usize,
}

impl<'s, S: Spec> StateTable<'s, S> {
    pub(crate) fn new(spec: &'s S) -> Self {
        Self { spec, states: IndexSet::default(), heap_bytes: 0 }
    }

    /// Returns a type-erased view of `operations` that interns its states in this table.
    pub(crate) fn number(&mut self, operations: &[&Operation<S::Op, S::Ret>]) -> impl NumberedOperations {
        TypedOperations { spec: self.spec, table: self, operations }
    }

    fn intern(&mut self, state: S::State) -> u32 {
        let (index, is_new) = self.states.insert_full(state);
        if is_new {
            self.heap_bytes += self.spec.pruning().state_bytes(&self.states[index]);
        }
        // Searches reserve `u32::MAX` to mean "no state".
        u32::try_from(index + 1).expect("the memory bound is reached earlier") - 1
    }
}

/// Adapts a specification and its typed operations to the type-erased [`NumberedOperations`] interface.
struct TypedOperations<'t, 's, 'l, 'o, S: Spec> {
    spec: &'s S,
    table: &'t mut StateTable<'s, S>,
    operations: &'l [&'o Operation<S::Op, S::Ret>],
}

impl<'o, S: Spec> TypedOperations<'_, '_, '_, 'o, S> {
    fn call(&self, operation: u32) -> Call<'o, S> {
        let operation = self.operations[operation as usize];
        (&operation.op, operation.ret())
    }

    fn goal(&self, goal: u32) -> (&S::Op, &S::Ret) {
        let (op, ret) = self.call(goal);
        (op, ret.expect("a goal has completed"))
    }

    fn state(&self, state: u32) -> &S::State {
        &self.table.states[state as usize]
    }
}

impl<S: Spec> NumberedOperations for TypedOperations<'_, '_, '_, '_, S> {
    fn count(&self) -> u32 {
        u32::try_from(self.operations.len()).expect("a history has fewer than u32::MAX operations")
    }

    fn outline(&self, operation: u32) -> Outline {
        self.operations[operation as usize].outline()
    }

    fn access(&self, operation: u32) -> Access {
        match self.call(operation) {
            (op, ret) if self.spec.pruning().is_read_only(op, ret) => Access::ReadOnly,
            (op, ret) if self.spec.pruning().is_overwrite(op, ret) => Access::Overwrite,
            _ => Access::Update,
        }
    }

    fn initial_state(&mut self, operation: u32) -> u32 {
        let op = self.operations.get(operation as usize).map(|operation| &operation.op);
        self.table.intern(initial_state(self.spec, op))
    }

    fn step(&mut self, state: u32, operation: u32) -> Option<u32> {
        let (op, ret) = self.call(operation);
        let next = self.spec.step(self.state(state), op, ret)?;
        Some(self.table.intern(next))
    }

    fn is_legal_read(&self, state: u32, read: u32) -> bool {
        let (op, ret) = self.call(read);
        let Some(next) = self.spec.step(self.state(state), op, ret) else { return false };
        debug_assert!(next == *self.state(state), "a read-only operation changed the state");
        true
    }

    fn is_interchangeable(&self, one: u32, other: u32) -> bool {
        self.spec.pruning().is_interchangeable(self.call(one), self.call(other))
    }

    fn needed_effect(&self, state: u32, goal: u32) -> Option<Effect> {
        self.spec.pruning().needed_effect(self.state(state), self.goal(goal))
    }

    fn possible_effect(&self, operation: u32, goal: u32) -> Effect {
        self.spec.pruning().possible_effect(self.call(operation), self.goal(goal))
    }

    fn unobserved(&self) -> Vec<bool> {
        self.spec.pruning().unobserved(self.operations)
    }

    fn state_bytes(&self, state: u32) -> usize {
        self.spec.pruning().state_bytes(self.state(state))
    }

    fn memory_bytes(&self) -> usize {
        self.table.states.capacity() * (size_of::<S::State>() + 24) + self.table.heap_bytes
    }

    fn forget_states(&mut self) {
        if self.table.states.capacity() > KEPT_CAPACITY_MAX {
            self.table.states = IndexSet::default();
        }
        self.table.states.clear();
        self.table.heap_bytes = 0;
    }

    fn describe(&self, operation: u32) -> String {
        let (op, ret) = self.call(operation);
        self.spec.describe(op, ret)
    }

    fn describe_state(&self, state: u32) -> String {
        self.spec.describe_state(self.state(state))
    }
}
