//! Ordered collections with peeks: queues, stacks and priority queues.
//!
//! Peeks and priorities need a monitor of their own, which is slower than those of [`Queue`]. The two models share their
//! states, pruning rules and drains.

mod elements;
mod free_points;
mod monitor;
mod placement;
mod priority;
mod ranking;
mod refutation;

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::repeated_values::{Collection, Renaming};
use super::{Action, ActionKind, Discipline, Queue, QueueRet, QueueState, reductions};
use crate::certificate::Reduction;
use crate::history::{OpId, Operation, Reduced};
use crate::models::KeyedAction;
use crate::spec::{Monitor, Pruning, Spec};
use crate::value::Value;
pub(super) use priority::Priority;

/// The specification of a collection, named after the element that removals and peeks return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ordered {
    Oldest,
    Newest,
    Smallest,
    Largest,
}

/// An action on an ordered collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum OrderedAction {
    Insert(Value),
    Remove,
    Drain,
    /// Return what a removal would return, without removing it.
    Peek,
}

impl Action for OrderedAction {
    const REMOVE: Self = Self::Remove;

    fn insert(value: Value) -> Self {
        Self::Insert(value)
    }

    fn kind(&self) -> ActionKind<'_> {
        match self {
            Self::Insert(value) => ActionKind::Insert(value),
            Self::Remove => ActionKind::Remove,
            Self::Drain => ActionKind::Drain,
            Self::Peek => ActionKind::Peek,
        }
    }
}

pub(super) type OrderedOp = KeyedAction<OrderedAction>;
type OrderedOperation = Operation<OrderedOp, QueueRet>;

/// The elements of an ordered collection.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum OrderedState {
    /// The elements of a queue or stack.
    ByAge(QueueState),
    /// The elements of a priority queue in removal order, each with its multiplicity.
    ByPriority(BTreeMap<(Priority, Value), usize>),
}

impl Ordered {
    /// Returns the specification of the same collection without peeks and priorities.
    pub(super) fn queue(self) -> Queue {
        Queue { discipline: if self == Self::Newest { Discipline::Lifo } else { Discipline::Fifo } }
    }

    pub(super) fn has_priorities(self) -> bool {
        matches!(self, Self::Smallest | Self::Largest)
    }

    /// Returns an element's priority, or `None` if it is not a number. The least one is removed first.
    pub(super) fn priority(self, value: &Value) -> Option<Priority> {
        let priority = Priority::new(value)?;
        Some(if self == Self::Largest { priority.negated() } else { priority })
    }

    /// Returns the element that a removal would return.
    fn next(self, state: &OrderedState) -> Option<&Value> {
        match state {
            OrderedState::ByAge(QueueState::Sequence(elements)) if self == Self::Newest => elements.back(),
            OrderedState::ByAge(QueueState::Sequence(elements)) => elements.front(),
            OrderedState::ByAge(QueueState::Bag { .. }) => unreachable!("a bag has no order"),
            OrderedState::ByPriority(elements) => elements.keys().next().map(|(_, value)| value),
        }
    }

    /// Returns false if `ret` contradicts the collection's next element.
    fn may_return(self, state: &OrderedState, ret: Option<&QueueRet>) -> bool {
        match ret {
            Some(QueueRet::Taken(value)) => self.next(state) == Some(value),
            Some(QueueRet::Empty) => self.next(state).is_none(),
            _ => true,
        }
    }
}

impl Spec for Ordered {
    type Op = OrderedOp;
    type Ret = QueueRet;
    type State = OrderedState;

    fn init(&self) -> OrderedState {
        if self.has_priorities() {
            OrderedState::ByPriority(BTreeMap::new())
        } else {
            OrderedState::ByAge(self.queue().init())
        }
    }

    fn step(&self, state: &OrderedState, op: &OrderedOp, ret: Option<&QueueRet>) -> Option<OrderedState> {
        let mut next = self.may_return(state, ret).then(|| state.clone())?;
        self.advance(&mut next, op, ret).then_some(next)
    }

    fn advance(&self, state: &mut OrderedState, op: &OrderedOp, ret: Option<&QueueRet>) -> bool {
        if !self.may_return(state, ret) {
            return false;
        }
        match (op.action.kind(), state) {
            (ActionKind::Peek, _) => {}
            (action, OrderedState::ByAge(state)) => return self.queue().apply(state, action, ret),
            (ActionKind::Insert(value), OrderedState::ByPriority(elements)) => {
                let priority = self.priority(value).expect("the reader accepts only numbers");
                *elements.entry((priority, value.clone())).or_default() += 1;
            }
            (ActionKind::Remove, OrderedState::ByPriority(elements)) => {
                if let Some((first, copies @ 2..)) = elements.pop_first() {
                    elements.insert(first, copies - 1);
                }
            }
            (ActionKind::Drain, OrderedState::ByPriority(_)) => unreachable!("the model has no drain"),
        }
        true
    }

    fn partition<'a>(&self, op: &'a OrderedOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &OrderedOp, ret: Option<&QueueRet>) -> String {
        self.queue().describe_any(op, ret)
    }

    fn describe_state(&self, state: &OrderedState) -> String {
        match state {
            OrderedState::ByAge(state) => self.queue().describe_state(state),
            OrderedState::ByPriority(elements) => {
                let copies =
                    elements.iter().flat_map(|((_, value), copies)| std::iter::repeat_n(value, *copies));
                Value::List(copies.cloned().collect()).to_string()
            }
        }
    }

    fn values_written<'a>(&self, op: &'a OrderedOp) -> &'a [Value] {
        op.action.inserted().map_or(&[], std::slice::from_ref)
    }

    fn values_observed<'a>(&self, _: &'a OrderedOp, ret: &'a QueueRet) -> Vec<&'a Value> {
        ret.elements().iter().collect()
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        match self {
            Self::Oldest => &Renaming(Self::Oldest),
            Self::Newest => &Renaming(Self::Newest),
            Self::Smallest => &Renaming(Self::Smallest),
            Self::Largest => &Renaming(Self::Largest),
        }
    }
}

impl Collection for Ordered {
    type Action = OrderedAction;

    fn sort(&self, values: &mut [&Value]) {
        if self.has_priorities() {
            values.sort_by_cached_key(|value| Priority::new(value));
        }
    }

    fn outranks(&self, one: &Value, other: &Value) -> bool {
        self.has_priorities()
            && self.priority(one).zip(self.priority(other)).is_some_and(|(one, other)| one < other)
    }
}

impl Pruning<Self> for Ordered {
    fn is_read_only(&self, op: &OrderedOp, ret: Option<&QueueRet>) -> bool {
        op.action == OrderedAction::Peek || ret == Some(&QueueRet::Empty)
    }

    fn unobserved(&self, operations: &[&OrderedOperation]) -> Vec<bool> {
        reductions::unobserved(operations)
    }

    fn state_bytes(&self, state: &OrderedState) -> usize {
        match state {
            OrderedState::ByAge(state) => self.queue().state_bytes(state),
            // A B-tree node has room for 11 entries, and is about two-thirds full.
            OrderedState::ByPriority(elements) => {
                (elements.len() * 3 / 2).max(11) * size_of::<(Priority, Value, usize)>()
            }
        }
    }

    fn reduce(
        &self,
        operations: &[Reduced<OrderedOp, QueueRet>],
        reduction: &Reduction,
    ) -> Option<Vec<Reduced<OrderedOp, QueueRet>>> {
        reductions::reduce(self, operations, reduction)
    }

    fn units(&self, operations: &[Reduced<OrderedOp, QueueRet>], about: &[OpId]) -> Vec<Value> {
        reductions::units(operations, about)
    }
}
