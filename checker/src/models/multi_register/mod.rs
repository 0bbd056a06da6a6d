//! The multi-register model: a linearizable object whose operations read and write several registers atomically.
//!
//! Registers that no operation connects are independent. [`MultiRegister::from_history`] finds the connected
//! components, and each is checked as a separate partition.

mod monitor;
mod pruning;
#[cfg(feature = "formats")]
pub(crate) mod recorded;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::in_braces;
use crate::hash::{HashMap, IndexMap};
use crate::history::{History, Operation};
use crate::spec::{Monitor, Pruning, Spec};
use crate::value::Value;

/// One step of a multi-register operation: a read, a write or a swap.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegisterStep {
    /// Read a register, which is nil if it was never written.
    Read {
        /// The name of the register.
        key: Arc<str>,
    },
    /// Write a register.
    Write {
        /// The name of the register.
        key: Arc<str>,
        /// The new value.
        value: Value,
    },
    /// Exchange the values of two registers.
    Swap {
        /// The name of the register.
        key: Arc<str>,
        /// The name of the other register.
        other: Arc<str>,
    },
}

impl RegisterStep {
    /// Returns the name of the register that the step accesses. For a swap, returns the first register.
    pub fn key(&self) -> &Arc<str> {
        match self {
            Self::Read { key } | Self::Write { key, .. } | Self::Swap { key, .. } => key,
        }
    }

    /// Returns true if the step reads a register.
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Self::Read { .. })
    }

    /// Returns the registers that the step accesses: two for a swap, otherwise one.
    fn keys(&self) -> impl Iterator<Item = &Arc<str>> {
        let other = if let Self::Swap { other, .. } = self { Some(other) } else { None };
        std::iter::once(self.key()).chain(other)
    }
}

/// A sequence of reads, writes and swaps that executes atomically.
pub type MultiRegisterOp = Arc<[RegisterStep]>;

type MultiOperation = Operation<MultiRegisterOp, Arc<[Value]>>;

/// Pairs each step with the value that it returned, if it is a read with a known result.
fn with_results<'o>(
    op: &'o MultiRegisterOp,
    ret: Option<&'o Arc<[Value]>>,
) -> impl Iterator<Item = (&'o RegisterStep, Option<&'o Value>)> {
    let mut results = ret.into_iter().flat_map(|ret| ret.iter());
    op.iter().map(move |step| (step, if step.is_read() { results.next() } else { None }))
}

/// The specification of a set of registers with atomic multi-register operations.
#[derive(Clone, Debug, Default)]
pub struct MultiRegister {
    /// Maps each register to the name of its connected group. If empty, all registers form one group.
    groups: HashMap<Arc<str>, Arc<str>>,
    /// The non-nil initial register values in each group.
    initial: HashMap<Arc<str>, BTreeMap<Arc<str>, Value>>,
}

impl MultiRegister {
    /// Creates the specification for `history`, grouping registers that are accessed together.
    pub fn from_history<R>(history: &History<MultiRegisterOp, R>) -> Self {
        // A union-find forest. Each register points to an earlier one of its group, and the first one to itself.
        let mut parents: IndexMap<&Arc<str>, usize> = IndexMap::default();
        for operation in history.operations() {
            let mut first = None;
            for key in operation.op.iter().flat_map(RegisterStep::keys) {
                let entry = parents.entry(key);
                let number = entry.index();
                entry.or_insert(number);
                let root = root(&mut parents, number);
                let other = *first.get_or_insert(root);
                let joint = root.min(other);
                (parents[root], parents[other]) = (joint, joint);
                first = Some(joint);
            }
        }
        let roots: Vec<usize> = (0..parents.len()).map(|number| root(&mut parents, number)).collect();
        let keys: Vec<&Arc<str>> = parents.into_keys().collect();
        let group = |(key, root): (&&Arc<str>, usize)| (Arc::clone(key), Arc::clone(keys[root]));
        Self { groups: keys.iter().zip(roots).map(group).collect(), initial: HashMap::default() }
    }
}

/// Returns the union-find root of a register's group, compressing the path along the way.
fn root(parents: &mut IndexMap<&Arc<str>, usize>, mut number: usize) -> usize {
    while parents[number] != number {
        parents[number] = parents[parents[number]];
        number = parents[number];
    }
    number
}

impl Spec for MultiRegister {
    type Op = MultiRegisterOp;
    /// The values that the reads returned, in step order.
    type Ret = Arc<[Value]>;
    /// The values of the registers that are not nil.
    type State = BTreeMap<Arc<str>, Value>;

    fn init(&self) -> Self::State {
        BTreeMap::new()
    }

    fn init_for(&self, op: &MultiRegisterOp) -> Self::State {
        let group = op.first().and_then(|step| self.groups.get(step.key()));
        group.and_then(|group| self.initial.get(group)).cloned().unwrap_or_default()
    }

    fn step(
        &self,
        state: &Self::State,
        op: &MultiRegisterOp,
        ret: Option<&Arc<[Value]>>,
    ) -> Option<Self::State> {
        let mut next = Cow::Borrowed(state);
        let mut returned = ret.map(|ret| ret.iter());
        for step in op.iter() {
            match step {
                RegisterStep::Write { key, value: Value::Nil } => drop(next.to_mut().remove(key)),
                RegisterStep::Write { key, value } => {
                    drop(next.to_mut().insert(Arc::clone(key), value.clone()))
                }
                RegisterStep::Swap { key, other } if key == other => {}
                RegisterStep::Swap { key, other } => {
                    let next = next.to_mut();
                    let (one, another) = (next.remove(key), next.remove(other));
                    next.extend(another.map(|value| (Arc::clone(key), value)));
                    next.extend(one.map(|value| (Arc::clone(other), value)));
                }
                RegisterStep::Read { key } => {
                    let Some(returned) = &mut returned else { continue };
                    if returned.next()? != next.get(key).unwrap_or(&Value::Nil) {
                        return None;
                    }
                }
            }
        }
        let is_complete = returned.is_none_or(|mut returned| returned.next().is_none());
        is_complete.then(|| next.into_owned())
    }

    fn partition<'a>(&self, op: &'a MultiRegisterOp) -> Option<Cow<'a, str>> {
        let group = self.groups.get(op.first()?.key())?;
        Some(Cow::Owned(group.to_string()))
    }

    fn describe(&self, op: &MultiRegisterOp, ret: Option<&Arc<[Value]>>) -> String {
        let mut returned = ret.map(|ret| ret.iter());
        let words = op.iter().map(|step| match step {
            RegisterStep::Write { key, value } => format!("write {key} {value}"),
            RegisterStep::Swap { key, other } => format!("swap {key} {other}"),
            RegisterStep::Read { key } => match returned.as_mut().and_then(Iterator::next) {
                Some(value) => format!("read {key} -> {value}"),
                None => format!("read {key}"),
            },
        });
        words.collect::<Vec<_>>().join(", ")
    }

    fn describe_state(&self, state: &Self::State) -> String {
        in_braces(state)
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}
