//! The grow-only set model: clients add elements and read the whole set atomically.
//!
//! The monitor handles histories in which every element is added at most once; the general search handles the rest.

mod monitor;
#[cfg(feature = "formats")]
mod mutable;
#[cfg(feature = "formats")]
pub(crate) mod recorded;
mod refutation;
#[cfg(feature = "formats")]
pub(crate) mod results;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use crate::certificate::Reduction;
use crate::hash::HashSet;
use crate::history::{Completion, OpId, Operation, Reduced};
use crate::spec::{Monitor, Pruning, Spec, without_unobserved};
use crate::value::Value;

/// An action on a set: adds an element, or reads all elements.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SetAction {
    /// Add an element.
    Add {
        /// The element to add.
        element: Value,
    },
    /// Read all elements.
    Read,
}

/// The result of a set operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SetRet {
    /// The addition completed. It has no return value.
    Done,
    /// The elements that a read returned, in any order. An element that occurs twice is an anomaly.
    Elements(Arc<[Value]>),
}

/// A client operation on the set stored under a key.
pub type SetOp = KeyedAction<SetAction>;

type SetOperation = Operation<SetOp, SetRet>;

/// The specification of a grow-only set.
#[derive(Clone, Copy, Debug, Default)]
pub struct Set;

impl Spec for Set {
    type Op = SetOp;
    type Ret = SetRet;
    type State = BTreeSet<Value>;

    fn init(&self) -> BTreeSet<Value> {
        BTreeSet::new()
    }

    fn step(&self, state: &BTreeSet<Value>, op: &SetOp, ret: Option<&SetRet>) -> Option<BTreeSet<Value>> {
        if let Some(SetRet::Elements(elements)) = ret
            && elements.len() != state.len()
        {
            return None;
        }
        let mut next = state.clone();
        self.advance(&mut next, op, ret).then_some(next)
    }

    fn advance(&self, state: &mut BTreeSet<Value>, op: &SetOp, ret: Option<&SetRet>) -> bool {
        match (&op.action, ret) {
            (SetAction::Add { element }, None | Some(SetRet::Done)) => {
                state.insert(element.clone());
                true
            }
            (SetAction::Read, None) => true,
            (SetAction::Read, Some(SetRet::Elements(elements))) => is_listing(elements, state),
            _ => false,
        }
    }

    fn partition<'a>(&self, op: &'a SetOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &SetOp, ret: Option<&SetRet>) -> String {
        let words = match &op.action {
            SetAction::Add { element } => format!("{} {element}", op.words("add")),
            SetAction::Read => op.words("read"),
        };
        match ret {
            Some(SetRet::Elements(elements)) => format!("{words} -> {}", Value::List(elements.clone())),
            None | Some(SetRet::Done) => words,
        }
    }

    fn describe_state(&self, state: &BTreeSet<Value>) -> String {
        Value::List(state.iter().cloned().collect()).to_string()
    }

    fn values_written<'a>(&self, op: &'a SetOp) -> &'a [Value] {
        if let SetAction::Add { element } = &op.action { std::slice::from_ref(element) } else { &[] }
    }

    fn values_observed<'a>(&self, _: &'a SetOp, ret: &'a SetRet) -> Vec<&'a Value> {
        if let SetRet::Elements(elements) = ret { elements.iter().collect() } else { Vec::new() }
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Pruning<Self> for Set {
    fn is_read_only(&self, op: &SetOp, _ret: Option<&SetRet>) -> bool {
        op.action == SetAction::Read
    }

    /// Marks indeterminate additions that no read observed. No read can follow such an addition in a linearization.
    fn unobserved(&self, operations: &[&SetOperation]) -> Vec<bool> {
        let shown: HashSet<&Value> = operations.iter().flat_map(|operation| shown(operation)).collect();
        let unobserved = |operation: &&SetOperation| match (&operation.op.action, &operation.completion) {
            (SetAction::Add { element }, Completion::Info) => !shown.contains(element),
            _ => false,
        };
        operations.iter().map(unobserved).collect()
    }

    fn state_bytes(&self, state: &BTreeSet<Value>) -> usize {
        // A B-tree node is about two-thirds full.
        state.len() * size_of::<Value>() * 3 / 2
    }

    fn reduce(
        &self,
        operations: &[Reduced<SetOp, SetRet>],
        reduction: &Reduction,
    ) -> Option<Vec<Reduced<SetOp, SetRet>>> {
        match reduction {
            Reduction::Unseen { kept } => Some(without_unobserved(self, operations, kept)),
            Reduction::Only { units } => Some(only(operations, units)),
            _ => None,
        }
    }

    /// Proposes the elements to keep in a reduced history: those that the operations in `about` add, plus one that they
    /// read but that was never added.
    fn units(&self, operations: &[Reduced<SetOp, SetRet>], about: &[OpId]) -> Vec<Value> {
        let added = |operation: &SetOperation| match &operation.op.action {
            SetAction::Add { element } => Some(element.clone()),
            SetAction::Read => None,
        };
        let about = || {
            operations
                .iter()
                .filter(|(id, _)| about.binary_search(id).is_ok())
                .map(|(_, operation)| operation)
        };
        let mut units: Vec<Value> = about().filter_map(added).collect();
        let known: HashSet<Value> = operations.iter().filter_map(|(_, operation)| added(operation)).collect();
        units.extend(about().flat_map(shown).filter(|element| !known.contains(*element)).take(1).cloned());
        units
    }
}

/// Returns true if `elements` lists each element of `state` exactly once, and nothing else.
fn is_listing(elements: &[Value], state: &BTreeSet<Value>) -> bool {
    let mut seen = HashSet::default();
    elements.len() == state.len()
        && elements.iter().all(|element| state.contains(element) && seen.insert(element))
}

/// Returns the elements that a completed read returned, or an empty slice for any other operation.
fn shown(operation: &SetOperation) -> &[Value] {
    match operation.ret() {
        Some(SetRet::Elements(elements)) => elements,
        None | Some(SetRet::Done) => &[],
    }
}

/// Applies [`Reduction::Only`]: erases all elements except `units` from reads and drops their additions. This preserves
/// linearizability.
fn only(operations: &[Reduced<SetOp, SetRet>], units: &[Value]) -> Vec<Reduced<SetOp, SetRet>> {
    let units: HashSet<&Value> = units.iter().collect();
    let mut reduced = operations.to_vec();
    reduced.retain_mut(|(_, operation)| match (&operation.op.action, &mut operation.completion) {
        (SetAction::Add { element }, _) => units.contains(element),
        (_, Completion::Ok(SetRet::Elements(shown))) => {
            *shown = shown.iter().filter(|element| units.contains(element)).cloned().collect();
            true
        }
        _ => true,
    });
    reduced
}
