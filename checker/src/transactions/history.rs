//! A history of transactions in a compact form: the steps of every transaction, and what its reads observed.
//!
//! Keys and values are interned. Lists that reads observed lie in one arena, and a prefix of the longest list of a key
//! takes no space of its own, so that a million transactions fit into a few hundred megabytes. A history is well-formed
//! by construction, as [`History`](crate::History) is. Nothing in this file judges it.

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
    /// Registers that writes overwrite. A register is nil at first, unless the builder was given another value.
    Register,
}

/// One step of a transaction: an append, a write or a read of one key. Elle calls it a micro-operation.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// Makes an append of `element` to the list `key`.
    pub fn append(key: impl Into<Arc<str>>, element: impl Into<Value>) -> Self {
        Self::Append { key: key.into(), element: element.into() }
    }

    /// Makes a write of `value` to the register `key`.
    pub fn write(key: impl Into<Arc<str>>, value: impl Into<Value>) -> Self {
        Self::Write { key: key.into(), value: value.into() }
    }

    /// Makes a read of `key` that observed `value`.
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

/// A transaction with its steps and its interval from invocation to return. Intervals are closed: a transaction that
/// begins at the stamp at which another one returned is concurrent with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The process that issued the transaction.
    pub process: ProcessId,
    /// The steps, in the order in which the transaction took them.
    pub micro_operations: Vec<MicroOperation>,
    /// The stamp of the invocation in the history's total order of events (not a time).
    pub invoked: u64,
    /// The stamp of the return; `None` for [`Completion::Info`].
    pub returned: Option<u64>,
    /// The outcome: committed ([`Completion::Ok`]), aborted ([`Completion::Fail`]) or indeterminate.
    pub completion: Completion<()>,
}

/// The reason why transactions do not form a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionHistoryError {
    /// The interval of a transaction is wrong.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// A step does not belong to the history's datatype.
    #[error(
        "transaction at {place}: `{step}` is no operation on {expected}; all transactions of a history must use either registers or lists"
    )]
    Step {
        /// The number of the transaction, from 0, in the order in which transactions were added.
        place: u64,
        /// The step, in words.
        step: String,
        /// The objects of the history's datatype, in words.
        expected: &'static str,
    },
    /// The history has more keys, values, steps or elements than 32 bits can number.
    #[error("more than {} keys, values, steps or elements of lists; split the history", u32::MAX - 2)]
    TooLarge,
}

/// A transaction as the history stores it. Its steps lie among those of the whole history.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredTransaction {
    pub(super) process: u64,
    pub(super) invoked: u64,
    /// The stamp of the return; [`NEVER`] for an indeterminate transaction.
    pub(super) returned: u64,
    first_step: u32,
    end_step: u32,
    completion: Completion<()>,
}

/// The number of steps above which a transaction is long: its steps on one key are looked up, not searched for.
const LONG: usize = 32;

/// The stamp of a return that did not happen.
pub(super) const NEVER: u64 = u64::MAX;

/// The value of [`StoredStep::len`] in a step that writes. The written value is in `start`.
const WRITE: u32 = u32::MAX;
/// The value of [`StoredStep::len`] in a read that observed an unknown value.
const UNKNOWN: u32 = u32::MAX - 1;

/// A step in 12 bytes. [`TransactionHistory::effect`] decodes it.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredStep {
    pub(super) key: u32,
    start: u32,
    len: u32,
}

/// The effect of a step on its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepEffect<'h> {
    /// The step appends or writes this value.
    Write(u32),
    /// The step observed the elements of a list, or the value of a register (no value if it was the initial one, and
    /// no transaction writes that).
    Read(&'h [u32]),
    /// The step read an unknown value.
    UnknownRead,
}

/// A well-formed history of transactions in the order of their invocations. [`OpId`] is the index in this order.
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
    /// The values of registers before the first transaction. Lists are empty.
    initial: InitialValues,
    /// For each register to which a transaction writes its initial value, the number of that value. Reads observe it as
    /// they observe any written value.
    written_initial: HashMap<u32, u32>,
    /// False if the stamps say no more than the order of each process.
    has_times: bool,
    transactions: Vec<StoredTransaction>,
    /// The steps of all transactions, one transaction after the other.
    pub(super) steps: Vec<StoredStep>,
    /// The positions of all steps. Those of a long transaction are sorted by key. Empty if no transaction is long.
    by_key: Vec<u32>,
    /// The lists and values that reads observed, as numbers of values.
    arena: Vec<u32>,
    pub(super) keys: IndexSet<Arc<str>>,
    /// The different values, by their numbers.
    pub(super) values: Vec<Value>,
}

impl TransactionHistory {
    /// Returns a builder for a history of this datatype.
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

    /// Returns the transaction with an id.
    ///
    /// # Panics
    /// If the id belongs to another history.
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

    /// Returns all transactions with their ids, in the order of their invocations.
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

    /// Returns what a read of a key observed as a [`Value`].
    pub(super) fn observed_value(&self, key: u32, observed: &[u32]) -> Value {
        match (self.datatype, observed) {
            (Datatype::ListAppend, _) => {
                Value::List(observed.iter().map(|element| self.value(*element).clone()).collect())
            }
            (Datatype::Register, []) => self.initial.get(self.key(key)).clone(),
            (Datatype::Register, [value, ..]) => self.value(*value).clone(),
        }
    }

    /// Returns what a read observes of a key before the first transaction.
    pub(super) fn initial_state(&self, key: u32) -> &[u32] {
        self.written_initial.get(&key).map_or(&[], std::slice::from_ref)
    }

    /// Returns true if the stamps of different processes can be compared.
    pub(super) fn has_times(&self) -> bool {
        self.has_times
    }

    /// Marks the stamps as made up, so that no check says anything about real time.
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

    /// Returns the positions of a transaction's steps among those of the whole history.
    pub(super) fn step_range(&self, transaction: u32) -> Range<usize> {
        let stored = self.stored(transaction);
        stored.first_step as usize..stored.end_step as usize
    }

    /// Returns the positions at which a transaction accesses a key, as far as they are in a range, in order.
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

    /// Returns the effect of a step on its key.
    pub(super) fn effect(&self, step: StoredStep) -> StepEffect<'_> {
        match step.len {
            WRITE => StepEffect::Write(step.start),
            UNKNOWN => StepEffect::UnknownRead,
            len => StepEffect::Read(&self.arena[step.start as usize..step.start as usize + len as usize]),
        }
    }
}
