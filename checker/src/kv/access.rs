//! A borrowed view of one key's operations, used by the near-linear-time checker.
//!
//! Typed operations and table rows both implement [`KeyOperations`], which avoids converting between them. This module
//! is not concerned with operation order.

use std::borrow::Cow;

use crate::history::{Completion, Operation};
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::value::Value;

type KvOperation = Operation<KvOp, KvRet>;

/// A borrowed [`Value`], or the borrowed bytes of a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ValueRef<'h> {
    Nil,
    Int(i64),
    /// A boolean or a fractional number.
    Literal(&'h str),
    /// The bytes of a string, which are valid UTF-8.
    Text(&'h [u8]),
    List(&'h [Value]),
}

impl<'h> ValueRef<'h> {
    pub(crate) fn new(value: &'h Value) -> Self {
        match value {
            Value::Nil => Self::Nil,
            Value::Int(number) => Self::Int(*number),
            Value::Literal(literal) => Self::Literal(literal),
            Value::Text(text) => Self::Text(text.as_bytes()),
            Value::List(items) => Self::List(items),
        }
    }

    /// Returns true for nil, the empty string and the empty list.
    pub(crate) fn is_empty(self) -> bool {
        matches!(self, Self::Nil | Self::Text([]) | Self::List([]))
    }

    /// Returns true if `spec` treats this value as an absent key.
    pub(crate) fn is_absent(self, spec: &KvSpec) -> bool {
        if spec.empty_is_absent { self.is_empty() } else { self == Self::Nil }
    }

    /// Swaps nil with the initial value of a single-key specification, so that nil always denotes the initial state.
    /// All absent values count as nil. The function is its own inverse.
    #[inline]
    pub(crate) fn normalized(self, spec: &'h KvSpec) -> Self {
        let value = if self.is_absent(spec) { Self::Nil } else { self };
        if matches!(spec.initial.common, Value::Nil) { value } else { value.exchanged(spec) }
    }

    #[cold]
    fn exchanged(self, spec: &'h KvSpec) -> Self {
        match Self::new(&spec.initial.common) {
            initial if initial.is_absent(spec) => self,
            initial if initial == self => Self::Nil,
            initial if self == Self::Nil => initial,
            _ => self,
        }
    }

    pub(crate) fn to_value(self) -> Value {
        match self {
            Self::Nil => Value::Nil,
            Self::Int(number) => Value::Int(number),
            Self::Literal(literal) => Value::Literal(literal.into()),
            Self::Text(text) => str::from_utf8(text).expect("the bytes come from a string").into(),
            Self::List(items) => Value::List(items.into()),
        }
    }
}

/// How one operation changed its key, and which value it observed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyAccess<'h> {
    /// A failed operation. It had no effect.
    Failed,
    /// A read that never returned, so its result is unknown.
    UnknownRead,
    /// A completed read of this value.
    Read(ValueRef<'h>),
    /// A write of this value.
    Put(ValueRef<'h>),
    /// An append of this element.
    Append(ValueRef<'h>),
    /// A compare-and-set that succeeded, or an indeterminate one that may have succeeded.
    Swap { expected: ValueRef<'h>, new: ValueRef<'h> },
    /// A compare-and-set that failed and returned the value it saw.
    Mismatch { expected: ValueRef<'h>, seen: ValueRef<'h> },
    /// A compare-and-set that failed and returned no value. It proves only that the expected value was not there.
    SilentMismatch(ValueRef<'h>),
    /// An operation that the zone-based check cannot handle: a delete, or one with the wrong kind of return value.
    Unsupported,
}

/// The operations on one key, in invocation order. Indices must be less than `count()`.
pub(crate) trait KeyOperations<'h> {
    fn count(&self) -> usize;

    /// Returns upper bounds for the numbers of reads and writes.
    fn reads_and_writes_max(&self) -> (usize, usize) {
        (self.count(), self.count())
    }

    /// Returns an operation's invocation and completion timestamps. The latter is [`u64::MAX`] if the operation failed
    /// or is indeterminate.
    fn interval(&self, index: usize) -> (u64, u64);

    /// Returns the intervals of all operations.
    fn intervals(&self) -> Cow<'_, [(u64, u64)]> {
        Cow::Owned((0..self.count()).map(|index| self.interval(index)).collect())
    }

    /// Returns what the operation at `index` read or wrote.
    fn access(&self, index: usize) -> KeyAccess<'h>;

    /// Returns the element added by the first append, if any.
    fn first_append(&self) -> Option<ValueRef<'h>> {
        (0..self.count()).find_map(|index| match self.access(index) {
            KeyAccess::Append(element) => Some(element),
            _ => None,
        })
    }
}

impl<'h> KeyOperations<'h> for [&'h KvOperation] {
    fn count(&self) -> usize {
        self.len()
    }

    fn interval(&self, index: usize) -> (u64, u64) {
        let operation = self[index];
        (operation.invoked, operation.ret().and(operation.returned).unwrap_or(u64::MAX))
    }

    fn access(&self, index: usize) -> KeyAccess<'h> {
        let operation = self[index];
        match operation.ret().and(operation.returned) {
            // This timestamp is reserved for indeterminate operations.
            Some(u64::MAX) => KeyAccess::Unsupported,
            _ => access(operation),
        }
    }
}

fn access(operation: &KvOperation) -> KeyAccess<'_> {
    if operation.completion == Completion::Fail {
        return KeyAccess::Failed;
    }
    match (&operation.op, operation.ret()) {
        (KvOp::Get { .. }, None) => KeyAccess::UnknownRead,
        (KvOp::Get { .. }, Some(KvRet::Value(value))) => KeyAccess::Read(ValueRef::new(value)),
        (KvOp::Put { value, .. }, None | Some(KvRet::Done)) => KeyAccess::Put(ValueRef::new(value)),
        (KvOp::Append { value, .. }, None | Some(KvRet::Done)) => KeyAccess::Append(ValueRef::new(value)),
        (KvOp::Cas { expected, .. }, Some(KvRet::Mismatch(Some(seen)))) => {
            KeyAccess::Mismatch { expected: ValueRef::new(expected), seen: ValueRef::new(seen) }
        }
        (KvOp::Cas { expected, .. }, Some(KvRet::Mismatch(None))) => {
            KeyAccess::SilentMismatch(ValueRef::new(expected))
        }
        (KvOp::Cas { expected, new, .. }, None | Some(KvRet::Done)) => {
            KeyAccess::Swap { expected: ValueRef::new(expected), new: ValueRef::new(new) }
        }
        _ => KeyAccess::Unsupported,
    }
}
