//! The model of a set with removals and membership tests. Its monitor checks each element on its own, whereas that
//! of the grow-only [`Set`] relies on reads that only grow.

mod monitor;
mod sweep;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Set, is_listing};
use crate::certificate::Reduction;
use crate::hash::{HashSet, IndexSet};
use crate::history::{Completion, OpId, Operation, Reduced, without_ids};
use crate::models::KeyedAction;
use crate::models::packed::{Method, Packable, PackedHistory, Takes};
use crate::spec::{Call, Monitor, Pruning, Spec};
use crate::value::Value;

/// The specification of a set with removal.
#[derive(Clone, Copy, Debug)]
pub(super) struct MutableSet;

/// An action on a set with removal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Action {
    Add(Value),
    Remove(Value),
    Contains(Value),
    Read,
}

impl Action {
    fn element(&self) -> Option<&Value> {
        match self {
            Self::Add(element) | Self::Remove(element) | Self::Contains(element) => Some(element),
            Self::Read => None,
        }
    }
}

/// The result of an [`Action`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Ret {
    /// An addition or removal completed without saying whether it changed the set.
    Done,
    /// Whether an addition or removal changed the set, or whether a membership test found its element.
    Flag(bool),
    /// The elements that a read returned, in any order.
    Elements(Arc<[Value]>),
}

pub(super) type Op = KeyedAction<Action>;
type MutableOperation = Operation<Op, Ret>;

/// Returns true if `action` may return `ret` in `state`.
fn is_legal(state: &BTreeSet<Value>, action: &Action, ret: Option<&Ret>) -> bool {
    match (action, ret) {
        (Action::Add(element), Some(Ret::Flag(is_new))) => state.contains(element) != *is_new,
        (Action::Remove(element) | Action::Contains(element), Some(Ret::Flag(found))) => {
            state.contains(element) == *found
        }
        (_, Some(Ret::Elements(elements))) => is_listing(elements, state),
        _ => true,
    }
}

/// Returns the elements that an operation names or that it read.
fn elements(operation: &MutableOperation) -> &[Value] {
    match operation.ret() {
        Some(Ret::Elements(elements)) => elements,
        _ => operation.op.action.element().map_or(&[], std::slice::from_ref),
    }
}

impl Spec for MutableSet {
    type Op = Op;
    type Ret = Ret;
    type State = BTreeSet<Value>;

    fn init(&self) -> Self::State {
        Set.init()
    }

    fn step(&self, state: &Self::State, op: &Op, ret: Option<&Ret>) -> Option<Self::State> {
        let mut next = is_legal(state, &op.action, ret).then(|| state.clone())?;
        self.advance(&mut next, op, None).then_some(next)
    }

    fn advance(&self, state: &mut Self::State, op: &Op, ret: Option<&Ret>) -> bool {
        if !is_legal(state, &op.action, ret) {
            return false;
        }
        match &op.action {
            Action::Add(element) => drop(state.insert(element.clone())),
            Action::Remove(element) => drop(state.remove(element)),
            Action::Contains(_) | Action::Read => {}
        }
        true
    }

    fn partition<'a>(&self, op: &'a Op) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        let words = match &op.action {
            Action::Add(element) => format!("{} {element}", op.words("add")),
            Action::Remove(element) => format!("{} {element}", op.words("remove")),
            Action::Contains(element) => format!("{} {element}", op.words("contains")),
            Action::Read => op.words("read"),
        };
        match ret {
            Some(Ret::Flag(flag)) => format!("{words} -> {flag}"),
            Some(Ret::Elements(elements)) => format!("{words} -> {}", Value::List(elements.clone())),
            None | Some(Ret::Done) => words,
        }
    }

    fn describe_state(&self, state: &Self::State) -> String {
        Set.describe_state(state)
    }

    fn values_written<'a>(&self, op: &'a Op) -> &'a [Value] {
        if let Action::Add(element) = &op.action { std::slice::from_ref(element) } else { &[] }
    }

    fn values_observed<'a>(&self, _: &'a Op, ret: &'a Ret) -> Vec<&'a Value> {
        if let Ret::Elements(elements) = ret { elements.iter().collect() } else { Vec::new() }
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Packable for MutableSet {
    fn takes(&self) -> Takes {
        Takes::Named
    }

    fn unpack<'o>(op: &'o Op, ret: Option<&'o Ret>) -> (Method, Option<&'o Value>) {
        let method = match (&op.action, ret) {
            (Action::Read, _) | (_, Some(Ret::Elements(_))) | (Action::Contains(_), Some(Ret::Done)) => {
                Method::Other
            }
            (Action::Add(_), Some(Ret::Flag(true))) => Method::InsertNew,
            (Action::Add(_), None | Some(Ret::Done)) => Method::Insert,
            (Action::Remove(_), Some(Ret::Flag(true))) => Method::Remove,
            (Action::Remove(_), None | Some(Ret::Done)) => Method::Discard,
            (Action::Remove(_) | Action::Contains(_), Some(Ret::Flag(false))) => Method::Miss,
            (Action::Add(_) | Action::Contains(_), _) => Method::Peek,
        };
        (method, op.action.element())
    }

    fn find_order(&self, history: &PackedHistory) -> Option<Vec<u32>> {
        sweep::sweep(history).filter(|swept| !swept.is_stuck.contains(&true)).map(|swept| swept.order)
    }
}

impl Pruning<Self> for MutableSet {
    fn is_read_only(&self, op: &Op, ret: Option<&Ret>) -> bool {
        matches!(op.action, Action::Contains(_) | Action::Read) || ret == Some(&Ret::Flag(false))
    }

    fn is_interchangeable(&self, one: Call<'_, Self>, other: Call<'_, Self>) -> bool {
        one == other
    }

    fn state_bytes(&self, state: &BTreeSet<Value>) -> usize {
        Set.state_bytes(state)
    }

    /// Applies [`Reduction::Only`], which is sound because no element affects another one.
    fn reduce(
        &self,
        operations: &[Reduced<Op, Ret>],
        reduction: &Reduction,
    ) -> Option<Vec<Reduced<Op, Ret>>> {
        let Reduction::Only { units } = reduction else { return None };
        let units: HashSet<&Value> = units.iter().collect();
        let mut reduced = operations.to_vec();
        reduced.retain_mut(|(_, operation)| {
            if let Completion::Ok(Ret::Elements(shown)) = &mut operation.completion {
                *shown = shown.iter().filter(|element| units.contains(element)).cloned().collect();
            }
            operation.op.action.element().is_none_or(|element| units.contains(element))
        });
        Some(reduced)
    }

    /// Proposes one element that is illegal on its own, or else all elements of the operations in `about`.
    fn units(&self, operations: &[Reduced<Op, Ret>], about: &[OpId]) -> Vec<Value> {
        if let Some(element) = monitor::illegal_element(&without_ids(operations)) {
            return vec![element];
        }
        let named = operations.iter().filter(|(id, _)| about.binary_search(id).is_ok());
        let units: IndexSet<&Value> = named.flat_map(|(_, operation)| elements(operation)).collect();
        units.into_iter().cloned().collect()
    }
}
