//! A compact transaction history that stores each transaction's steps and read results.
//!
//! Keys and values are interned. Observed lists share one arena, and a prefix of a key's longest list takes no extra
//! space, so a million transactions fit in a few hundred megabytes. Like [`History`](crate::History), the history is
//! well-formed by construction. This module performs no consistency checks.

mod builder;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use crate::hash::{HashMap, IndexSet};
use crate::history::{Completion, Malformed, OpId, ProcessId, op_id};
use crate::kv::InitialValues;
use crate::value::Value;

#[cfg(feature = "formats")]
pub(super) use builder::StepInput;
pub use builder::TransactionHistoryBuilder;

/// The type of the objects that transactions read and write. A history has one datatype for all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Datatype {
    /// Lists that grow by appends. An absent list is empty.
    ListAppend,
    /// Read-write registers. A register is initially nil, unless the builder specifies another value.
    Register,
}

/// One step of a transaction: an append, a write or a read of one key. Elle calls it a micro-operation.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum MicroOperation {
    /// Adds an element to the end of a list.
    Append {
        /// The key of the list.
        key: Arc<str>,
        /// The element to add.
        element: Value,
    },
    /// Overwrites a register.
    Write {
        /// The key of the register.
        key: Arc<str>,
        /// The new value of the register.
        value: Value,
    },
    /// Reads a list or a register.
    Read {
        /// The key that is read.
        key: Arc<str>,
        /// The observed value; `None` if it is unknown, as in a transaction that did not commit.
        value: Option<Value>,
    },
}

impl MicroOperation {
    /// Creates an append of `element` to the list `key`.
    pub fn append(key: impl Into<Arc<str>>, element: impl Into<Value>) -> Self {
        Self::Append { key: key.into(), element: element.into() }
    }

    /// Creates a write of `value` to the register `key`.
    pub fn write(key: impl Into<Arc<str>>, value: impl Into<Value>) -> Self {
        Self::Write { key: key.into(), value: value.into() }
    }

    /// Creates a read of `key` that observed `value`.
    pub fn read(key: impl Into<Arc<str>>, value: impl Into<Value>) -> Self {
        Self::Read { key: key.into(), value: Some(value.into()) }
    }

    /// Returns the key that the step reads or writes.
    pub fn key(&self) -> &Arc<str> {
        match self {
            Self::Append { key, .. } | Self::Write { key, .. } | Self::Read { key, .. } => key,
        }
    }
}

impl fmt::Display for MicroOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append { key, element } => write!(f, "append {key} {element}"),
            Self::Write { key, value } => write!(f, "write {key} {value}"),
            Self::Read { key, value: Some(value) } => write!(f, "read {key} -> {value}"),
            Self::Read { key, value: None } => write!(f, "read {key}"),
        }
    }
}

/// A transaction's steps and its interval from invocation to return. Intervals are closed, so two transactions are
/// concurrent if one begins at the timestamp at which the other returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The process that issued the transaction.
    pub process: ProcessId,
    /// The transaction's steps, in execution order.
    pub micro_operations: Vec<MicroOperation>,
    /// The invocation's logical timestamp: its position in the history's total order of events.
    pub invoked: u64,
    /// The return's logical timestamp; `None` for [`Completion::Info`].
    pub returned: Option<u64>,
    /// The outcome: committed ([`Completion::Ok`]), aborted ([`Completion::Fail`]) or indeterminate.
    pub completion: Completion<()>,
}

/// An error from building a transaction history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionHistoryError {
    /// A transaction has an invalid time interval.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// A step does not match the history's datatype.
    #[error(
        "transaction at {place}: `{step}` is not an operation on {expected}; all transactions in a \
         history must use either registers or lists"
    )]
    Step {
        /// The zero-based index of the transaction, in insertion order.
        place: u64,
        /// A description of the offending step.
        step: String,
        /// A description of the history's datatype, such as "registers".
        expected: &'static str,
    },
    /// The number of keys, values, steps or list elements does not fit in 32 bits.
    #[error("more than {} keys, values, steps or list elements; split the history", u32::MAX - 2)]
    TooLarge,
}

/// The internal representation of a transaction. Its steps are a range in the history's global step array.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredTransaction {
    pub(super) process: u64,
    pub(super) invoked: u64,
    /// The return timestamp; [`NEVER`] for an indeterminate transaction.
    pub(super) returned: u64,
    first_step: u32,
    end_step: u32,
    completion: Completion<()>,
}

/// Transactions with more steps than this are indexed by key, to avoid a linear scan on each lookup.
const LONG: usize = 32;

/// Sentinel timestamp for a transaction that never returned.
pub(super) const NEVER: u64 = u64::MAX;

/// Sentinel [`StoredStep::len`] for a write step. The written value is stored in `start`.
const WRITE: u32 = u32::MAX;
/// Sentinel [`StoredStep::len`] for a read with an unknown result.
const UNKNOWN: u32 = u32::MAX - 1;

/// A transaction step encoded in 12 bytes. [`TransactionHistory::effect`] decodes it.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredStep {
    pub(super) key: u32,
    start: u32,
    len: u32,
}

impl StoredStep {
    #[inline]
    pub(super) fn is_write(self) -> bool {
        self.len == WRITE
    }
}

/// What a transaction step reads from or writes to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepEffect<'h> {
    /// The step appends or writes this value.
    Write(u32),
    /// The step read these list elements or this register value. For a register, an empty slice denotes an initial
    /// value that no transaction writes.
    Read(&'h [u32]),
    /// The step read an unknown value.
    UnknownRead,
}

/// A well-formed transaction history, sorted by invocation time. An [`OpId`] is an index into this order.
///
/// ```
/// use squall_checker::transactions::{Datatype, MicroOperation, Transaction, TransactionHistory};
/// use squall_checker::{Completion, ProcessId};
/// let mut builder = TransactionHistory::builder(Datatype::ListAppend);
/// builder.push(&Transaction {
///     process: ProcessId(0),
///     micro_operations: vec![MicroOperation::append("x", 1)],
///     invoked: 0,
///     returned: Some(1),
///     completion: Completion::Ok(()),
/// })?;
/// assert_eq!(builder.build()?.len(), 1);
/// # Ok::<(), squall_checker::transactions::TransactionHistoryError>(())
/// ```
#[derive(Clone, Debug)]
pub struct TransactionHistory {
    datatype: Datatype,
    /// The initial register values. Lists always start empty.
    initial: InitialValues,
    /// The interned initial value of each register to which some transaction also writes that value. Reads treat it
    /// like any other written value.
    written_initial: HashMap<u32, u32>,
    /// False if the timestamps only reflect per-process order rather than real time.
    has_times: bool,
    transactions: Vec<StoredTransaction>,
    /// The steps of all transactions, stored contiguously per transaction.
    pub(super) steps: Vec<StoredStep>,
    /// Indices into `steps`, sorted by key within each transaction longer than `LONG`. Empty if there are none that
    /// long.
    by_key: Vec<u32>,
    /// Storage for read results, as interned value IDs.
    arena: Vec<u32>,
    pub(super) keys: IndexSet<Arc<str>>,
    /// The distinct values, indexed by interned ID.
    pub(super) values: Vec<Value>,
}

impl TransactionHistory {
    /// Returns a builder for a history whose keys are of type `datatype`.
    pub fn builder(datatype: Datatype) -> TransactionHistoryBuilder {
        TransactionHistoryBuilder::new(datatype)
    }

    /// Returns the type of the objects that the transactions read and write.
    pub fn datatype(&self) -> Datatype {
        self.datatype
    }

    /// Returns the number of transactions.
    pub fn len(&self) -> usize {
        self.transactions.len()
    }

    /// Returns true if the history has no transactions.
    pub fn is_empty(&self) -> bool {
        self.transactions.is_empty()
    }

    /// Returns the transaction with the given ID.
    ///
    /// # Panics
    /// Panics if the ID belongs to another history.
    pub fn get(&self, id: OpId) -> Transaction {
        let stored = self.stored(id.0);
        Transaction {
            process: ProcessId(stored.process),
            micro_operations: self.steps(id.0).iter().map(|step| self.micro_operation(*step)).collect(),
            invoked: stored.invoked,
            returned: (stored.returned != NEVER).then_some(stored.returned),
            completion: stored.completion,
        }
    }

    /// Iterates over all transactions and their IDs, in invocation order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (OpId, Transaction)> + '_ {
        (0..self.len()).map(|index| (op_id(index), self.get(op_id(index))))
    }

    pub(super) fn micro_operation(&self, step: StoredStep) -> MicroOperation {
        let key = Arc::clone(self.key(step.key));
        match (self.effect(step), self.datatype) {
            (StepEffect::Write(element), Datatype::ListAppend) => {
                MicroOperation::Append { key, element: self.value(element).clone() }
            }
            (StepEffect::Write(value), Datatype::Register) => {
                MicroOperation::Write { key, value: self.value(value).clone() }
            }
            (StepEffect::Read(observed), _) => {
                MicroOperation::Read { key, value: Some(self.observed_value(step.key, observed)) }
            }
            (StepEffect::UnknownRead, _) => MicroOperation::Read { key, value: None },
        }
    }

    /// Converts an interned read result back to a [`Value`].
    pub(super) fn observed_value(&self, key: u32, observed: &[u32]) -> Value {
        match (self.datatype, observed) {
            (Datatype::ListAppend, _) => {
                Value::List(observed.iter().map(|element| self.value(*element).clone()).collect())
            }
            (Datatype::Register, []) => self.initial.get(self.key(key)).clone(),
            (Datatype::Register, [value, ..]) => self.value(*value).clone(),
        }
    }

    /// Returns the result of reading `key` before any transaction has run.
    pub(super) fn initial_state(&self, key: u32) -> &[u32] {
        self.written_initial.get(&key).map_or(&[], std::slice::from_ref)
    }

    /// Returns true if timestamps are comparable across processes.
    pub(super) fn has_times(&self) -> bool {
        self.has_times
    }

    /// Marks the timestamps as synthetic, so that checks make no claims about real-time order.
    pub(super) fn forget_times(&mut self) {
        self.has_times = false;
    }

    /// Returns the number of transactions as a `u32`, the type of their indices.
    pub(super) fn count(&self) -> u32 {
        op_id(self.transactions.len()).0
    }

    pub(super) fn key(&self, key: u32) -> &Arc<str> {
        &self.keys[key as usize]
    }

    pub(super) fn value(&self, value: u32) -> &Value {
        &self.values[value as usize]
    }

    pub(super) fn stored(&self, transaction: u32) -> &StoredTransaction {
        &self.transactions[transaction as usize]
    }

    #[cfg(feature = "formats")]
    pub(super) fn completion(&self, transaction: u32) -> Completion<()> {
        self.stored(transaction).completion
    }

    pub(super) fn is_committed(&self, transaction: u32) -> bool {
        self.stored(transaction).completion == Completion::Ok(())
    }

    pub(super) fn is_aborted(&self, transaction: u32) -> bool {
        self.stored(transaction).completion == Completion::Fail
    }

    /// Returns the indices of the committed transactions.
    pub(super) fn committed(&self) -> impl Iterator<Item = u32> + '_ {
        (0..self.count()).filter(|id| self.is_committed(*id))
    }

    pub(super) fn steps(&self, transaction: u32) -> &[StoredStep] {
        &self.steps[self.step_range(transaction)]
    }

    /// Returns the range of a transaction's steps in the global step array.
    pub(super) fn step_range(&self, transaction: u32) -> Range<usize> {
        let stored = self.stored(transaction);
        stored.first_step as usize..stored.end_step as usize
    }

    /// Iterates in order over the indices of a transaction's steps on `key`, restricted to the given range.
    #[inline]
    pub(super) fn steps_on(
        &self,
        transaction: u32,
        key: u32,
        within: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = usize> + '_ {
        let mut range = self.step_range(transaction);
        if range.len() > LONG {
            let sorted = &self.by_key[range.clone()];
            let place = |step: usize| {
                range.start
                    + sorted.partition_point(|at| (self.steps[*at as usize].key, *at as usize) < (key, step))
            };
            range = place(within.start)..place(within.end);
        }
        let position = |at: usize| self.by_key.get(at).map_or(at, |step| *step as usize);
        range.map(position).filter(move |at| self.steps[*at].key == key && within.contains(at))
    }

    /// Returns what `step` read or wrote.
    pub(super) fn effect(&self, step: StoredStep) -> StepEffect<'_> {
        match step.len {
            WRITE => StepEffect::Write(step.start),
            UNKNOWN => StepEffect::UnknownRead,
            len => StepEffect::Read(&self.arena[step.start as usize..step.start as usize + len as usize]),
        }
    }
}
