//! Builds transaction histories, interning keys and values and deduplicating observed lists.

use std::sync::Arc;

use super::{
    Datatype, LONG, MicroOperation, NEVER, StoredStep, StoredTransaction, Transaction, TransactionHistory,
    TransactionHistoryError, UNKNOWN, WRITE,
};
use crate::hash::{HashMap, IndexSet};
use crate::history::{Completion, Malformed, ProcessId};
use crate::kv::InitialValues;
use crate::sort::SharedSort;
use crate::value::Value;
use crate::value_numbers::ValueNumbers;

/// The value read or written by a transaction step, as passed to the history builder.
#[derive(Clone, Copy, Debug)]
pub(in super::super) enum StepInput<'v> {
    /// The step appends or writes this value.
    Write(&'v Value),
    /// The step observed this value; `None` if it is unknown.
    Read(Option<&'v Value>),
}

/// A builder for [`TransactionHistory`].
#[derive(Debug)]
pub struct TransactionHistoryBuilder {
    history: TransactionHistory,
    /// The arena offset and length of each key's longest observed list.
    longest: Vec<(u32, u32)>,
    /// The value interner. Its values move into the history on `build`.
    values: ValueNumbers,
    /// True if some step writes a register's initial value back to that register.
    writes_initial_value: bool,
}

impl TransactionHistoryBuilder {
    pub(super) fn new(datatype: Datatype) -> Self {
        let history = TransactionHistory {
            datatype,
            initial: InitialValues::ABSENT,
            written_initial: HashMap::default(),
            has_times: true,
            transactions: Vec::new(),
            steps: Vec::new(),
            by_key: Vec::new(),
            arena: Vec::new(),
            keys: IndexSet::default(),
            values: Vec::new(),
        };
        Self { history, longest: Vec::new(), values: ValueNumbers::default(), writes_initial_value: false }
    }

    /// Sets the initial register values. Must be called before any transaction is added.
    #[must_use]
    pub fn with_initial(mut self, initial: InitialValues) -> Self {
        assert!(
            self.history.steps.is_empty(),
            "reads are compared with the initial values as they are added"
        );
        self.history.initial = initial;
        self
    }

    /// Adds a transaction. Transactions may be added in any order.
    ///
    /// # Errors
    /// [`TransactionHistoryError`] if the transaction returns before its invocation, is missing its return timestamp,
    /// has a step of the wrong datatype, or overflows a 32-bit index. The history is left unchanged.
    pub fn push(&mut self, transaction: &Transaction) -> Result<(), TransactionHistoryError> {
        for step in &transaction.micro_operations {
            let (expected, input) = match step {
                MicroOperation::Append { element, .. } => (Datatype::ListAppend, StepInput::Write(element)),
                MicroOperation::Write { value, .. } => (Datatype::Register, StepInput::Write(value)),
                MicroOperation::Read { value, .. } => {
                    (self.history.datatype, StepInput::Read(value.as_ref()))
                }
            };
            let added = match expected == self.history.datatype {
                true => self.push_step(step.key(), input),
                false => Err(self.wrong_step(step.to_string())),
            };
            if let Err(error) = added {
                self.drop_steps();
                return Err(error);
            }
        }
        let Transaction { process, invoked, returned, completion, .. } = transaction;
        Ok(self.end_transaction(*process, *invoked, *returned, *completion)?)
    }

    /// Returns the type of the objects that the transactions read and write.
    pub(in super::super) fn datatype(&self) -> Datatype {
        self.history.datatype
    }

    /// Reserves capacity for additional transactions and steps.
    #[cfg(feature = "formats")]
    pub(in super::super) fn reserve(&mut self, transactions: usize, steps: usize) {
        self.history.transactions.reserve(transactions);
        self.history.steps.reserve(steps);
    }

    /// Finishes a transaction consisting of the steps added since the previous call.
    pub(in super::super) fn end_transaction(
        &mut self,
        process: ProcessId,
        invoked: u64,
        returned: Option<u64>,
        completion: Completion<()>,
    ) -> Result<(), Malformed> {
        let place = self.history.transactions.len() as u64;
        let first_step = self.first_open_step();
        let returned = match (completion, returned) {
            (Completion::Info, _) => Ok(NEVER),
            (_, None) => Err(Malformed::NoReturn { place }),
            (_, Some(returned)) if returned < invoked => {
                Err(Malformed::Backwards { place, invoked, returned })
            }
            (_, Some(returned)) => Ok(returned),
        };
        let returned = returned.inspect_err(|_| self.drop_steps())?;
        if place >= u64::from(UNKNOWN) {
            return Err(Malformed::TooLarge { max: UNKNOWN as usize });
        }
        let end_step = u32::try_from(self.history.steps.len()).expect("steps are counted as they are added");
        let process = process.0;
        let stored = StoredTransaction { process, invoked, returned, first_step, end_step, completion };
        self.history.transactions.push(stored);
        Ok(())
    }

    /// Returns the index of the first step of the transaction under construction.
    fn first_open_step(&self) -> u32 {
        self.history.transactions.last().map_or(0, |last| last.end_step)
    }

    fn drop_steps(&mut self) {
        let first = self.first_open_step() as usize;
        self.history.steps.truncate(first);
    }

    /// Sorts the transactions by invocation time and returns the history.
    ///
    /// # Errors
    /// [`TransactionHistoryError`] if two transactions from the same process overlap. One may begin at the timestamp at
    /// which the other returned.
    pub fn build(mut self) -> Result<TransactionHistory, TransactionHistoryError> {
        let transactions = &mut self.history.transactions;
        let by_time = |stored: &StoredTransaction| (stored.invoked, stored.returned);
        if !transactions.is_sorted_by_key(by_time) {
            transactions.sort_shared_by_key(by_time);
        }
        let mut busy_until: HashMap<u64, u64> = HashMap::default();
        for (place, stored) in (0u64..).zip(transactions.iter()) {
            let busy = busy_until.entry(stored.process).or_default();
            if stored.invoked < *busy {
                return Err(Malformed::Overlap { place, process: ProcessId(stored.process) }.into());
            }
            *busy = if stored.returned == NEVER { stored.invoked } else { stored.returned };
        }
        self.history.values = std::mem::take(&mut self.values).into_values();
        self.sort_long_transactions();
        self.number_written_initial_values()?;
        Ok(self.history)
    }

    /// Finds the registers whose initial value is also written by a non-aborted transaction. Reads of that value may
    /// have observed the write, so they are given the value's interned ID.
    fn number_written_initial_values(&mut self) -> Result<(), TransactionHistoryError> {
        let history = &mut self.history;
        let valid = history.transactions.iter().filter(|stored| stored.completion != Completion::Fail);
        if self.writes_initial_value {
            for stored in valid {
                for step in &history.steps[stored.first_step as usize..stored.end_step as usize] {
                    if step.len == WRITE
                        && history.values[step.start as usize]
                            == *history.initial.get(&history.keys[step.key as usize])
                    {
                        history.written_initial.insert(step.key, step.start);
                    }
                }
            }
        }
        for step in history.steps.iter_mut().filter(|step| self.writes_initial_value && step.len == 0) {
            if let Some(value) = history.written_initial.get(&step.key) {
                (step.start, step.len) = (number(history.arena.len())?, 1);
                history.arena.push(*value);
            }
        }
        Ok(())
    }

    /// Builds the `by_key` index for transactions with more than `LONG` steps.
    fn sort_long_transactions(&mut self) {
        let TransactionHistory { transactions, steps, by_key, .. } = &mut self.history;
        let ranges = transactions.iter().map(|stored| stored.first_step as usize..stored.end_step as usize);
        for range in ranges.filter(|range| range.len() > LONG) {
            if by_key.is_empty() {
                by_key.extend((0u32..).take(steps.len()));
            }
            by_key[range].sort_shared_by_key(|at| steps[*at as usize].key);
        }
    }

    /// Adds a step to the current transaction, which [`Self::end_transaction`] finishes.
    pub(in super::super) fn push_step(
        &mut self,
        key: &str,
        input: StepInput<'_>,
    ) -> Result<(), TransactionHistoryError> {
        let is_wrong = match input {
            StepInput::Write(value) => *value == Value::Nil,
            StepInput::Read(value) => value.is_some_and(|value| value.as_list().is_none()),
        };
        match (input, self.history.datatype) {
            (StepInput::Write(value), Datatype::ListAppend) if is_wrong => {
                Err(self.wrong_step(format!("write {key} {value}")))
            }
            (StepInput::Read(Some(value)), Datatype::ListAppend) if is_wrong => {
                Err(self.wrong_step(format!("read {key} -> {value}")))
            }
            _ => self.intern_key(key).and_then(|key| self.push_step_on(key, input)),
        }
    }

    /// Adds a step on an already interned key. The step must match the history's datatype.
    pub(in super::super) fn push_step_on(
        &mut self,
        key: u32,
        input: StepInput<'_>,
    ) -> Result<(), TransactionHistoryError> {
        let is_initial = |value: &Value| value == self.history.initial.get(&self.history.keys[key as usize]);
        let step = match (input, self.history.datatype) {
            (StepInput::Read(None), _) => StoredStep { key, start: 0, len: UNKNOWN },
            (StepInput::Write(value), datatype) => {
                self.writes_initial_value |= datatype == Datatype::Register && is_initial(value);
                StoredStep { key, start: self.intern_value(value)?, len: WRITE }
            }
            (StepInput::Read(Some(value)), Datatype::ListAppend) => {
                self.list_read(key, value.as_list().expect("the step fits the datatype"))?
            }
            (StepInput::Read(Some(value)), Datatype::Register) if is_initial(value) => {
                StoredStep { key, start: 0, len: 0 }
            }
            (StepInput::Read(Some(value)), Datatype::Register) => {
                let (start, value) = (number(self.history.arena.len())?, self.intern_value(value)?);
                self.history.arena.push(value);
                StoredStep { key, start, len: 1 }
            }
        };
        number(self.history.steps.len())?;
        self.history.steps.push(step);
        Ok(())
    }

    fn wrong_step(&self, step: String) -> TransactionHistoryError {
        let expected = match self.history.datatype {
            Datatype::ListAppend => "lists, whose elements are not nil",
            Datatype::Register => "registers",
        };
        TransactionHistoryError::Step { place: self.history.transactions.len() as u64, step, expected }
    }

    /// Encodes a list read. If the list is a prefix of the key's longest list, the two share arena storage.
    fn list_read(&mut self, key: u32, elements: &[Value]) -> Result<StoredStep, TransactionHistoryError> {
        let start = self.history.arena.len();
        for element in elements {
            let element = self.intern_value(element)?;
            self.history.arena.push(element);
        }
        number(self.history.arena.len())?;
        let (start, len) = (number(start)?, number(elements.len())?);
        let longest = &mut self.longest[key as usize];
        let (known, new) = self.history.arena.split_at(start as usize);
        let known = &known[longest.0 as usize..(longest.0 + longest.1) as usize];
        if known.starts_with(new) {
            self.history.arena.truncate(start as usize);
            return Ok(StoredStep { key, start: longest.0, len });
        }
        if len > longest.1 {
            *longest = (start, len);
        }
        Ok(StoredStep { key, start, len })
    }

    /// Interns a key and returns its ID.
    pub(in super::super) fn intern_key(&mut self, key: &str) -> Result<u32, TransactionHistoryError> {
        if let Some(index) = self.history.keys.get_index_of(key) {
            return number(index);
        }
        self.longest.push((0, 0));
        number(self.history.keys.insert_full(Arc::from(key)).0)
    }

    #[inline]
    fn intern_value(&mut self, value: &Value) -> Result<u32, TransactionHistoryError> {
        number(self.values.values().len())?;
        Ok(self.values.number(value))
    }
}

/// Converts the index of a transaction or element to 32 bits. The largest numbers are reserved for [`WRITE`] and
/// [`UNKNOWN`].
fn number(index: usize) -> Result<u32, TransactionHistoryError> {
    u32::try_from(index).ok().filter(|number| *number < UNKNOWN).ok_or(TransactionHistoryError::TooLarge)
}
