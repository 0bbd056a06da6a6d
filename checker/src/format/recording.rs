//! A recorded history after reading: its operations, before a model interprets them, and their places in the source.
//!
//! Operations have their ids in the order of their invocations, and every model keeps these ids. The compact TSV has
//! only key-value operations, so its rows are stored as such.

use std::borrow::Cow;
use std::sync::Arc;

use super::catalog::Format;
use super::compact::rows::Rows;
use super::doubt::{Doubt, MapPairs};
use super::error::FormatError;
use super::kept_record::KeptRecord;
use super::key_value;
use super::operation_table::OperationTable;
use super::outcomes::{OutcomeCount, WriteResults};
use super::raw::{InvalidOperation, RawOperation, RecordedSpec, TRANSACTION};
use super::session_table::SessionTable;
use super::source::Source;
use crate::hash::HashMap;
use crate::history::{History, OpId, Operation, op_id};
use crate::kv::{InitialValues, KvOp, KvRet, KvSpec};

/// The beginning of the object in JSON Lines that gives the initial values.
pub(crate) const INITIAL_OBJECT: &str = "{\"initial\":";

/// A recorded history. It borrows the text, for later errors and for the rows of a table.
#[derive(Clone, Debug)]
pub struct Recording<'a> {
    pub(crate) source: Source<'a>,
    format: Format,
    content: Content<'a>,
    fault_events: usize,
    pub(crate) values: RecordedValues,
    pub(crate) remarks: Remarks,
}

/// The form of the inputs and outputs of recorded operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordedValues {
    /// The reader has converted them to numbers, texts and lists.
    Parsed,
    /// Each is a text that holds a JSON document as it was recorded. An output is nil if none was recorded.
    Documents,
}

/// A reader's omissions, assumptions and observations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Remarks {
    /// The unknown functions whose records have an expected value.
    pub(crate) expecting: Vec<Arc<str>>,
    pub(crate) log_messages: usize,
    pub(crate) lacks_invocations: bool,
    /// True if `--map` says that the lines of such a history are in the order in which operations began.
    pub(crate) lines_are_beginnings: bool,
    pub(crate) lacks_times: bool,
    /// True if an operation is known to have observed the state, however errors and flags are read.
    pub(crate) has_certain_result: bool,
    pub(crate) unused_fields: Vec<String>,
    pub(crate) assumptions: Vec<String>,
    /// The error for a level that needs the client of each operation, if the history does not say it.
    pub(crate) lacks_sessions: Option<FormatError>,
    /// The byte offset of each reply for another key than that of its request, in ascending order, with a sentence about it.
    pub(crate) other_keys: Vec<(usize, String)>,
    /// All fields of each record by its byte offset, if the history was read for a model program.
    pub(crate) kept_records: HashMap<usize, KeptRecord>,
    /// The number of invocations without a completion.
    pub(crate) uncompleted: usize,
    pub(crate) outcomes: Vec<OutcomeCount>,
    pub(crate) write_results: WriteResults,
    /// The `--map` with which the file was read.
    pub(crate) given: MapPairs,
    /// What the file leaves open.
    pub(crate) doubts: Vec<Doubt>,
}

#[derive(Clone, Debug)]
enum Content<'a> {
    Table(Arc<OperationTable>),
    Rows(Arc<Rows<'a>>),
    Sessions(Arc<SessionTable>),
}

impl<'a> Recording<'a> {
    /// Builds a recording from operations in the order of their invocations.
    pub(crate) fn from_operations(
        source: Source<'a>,
        format: Format,
        operations: Vec<RawOperation>,
        fault_events: usize,
    ) -> Self {
        Self::from_table(source, format, operations.into_iter().collect(), fault_events)
    }

    /// Builds a recording from a table of operations.
    pub(crate) fn from_table(
        source: Source<'a>,
        format: Format,
        operations: OperationTable,
        fault_events: usize,
    ) -> Self {
        Self {
            source,
            format,
            content: Content::Table(Arc::new(operations)),
            fault_events,
            values: RecordedValues::Parsed,
            remarks: Remarks::default(),
        }
    }

    /// Builds a recording from the rows of a table.
    pub(crate) fn from_rows(source: Source<'a>, rows: Rows<'a>) -> Self {
        let content = Content::Rows(Arc::new(rows));
        Self { content, ..Self::from_operations(source, Format::COMPACT_TSV, Vec::new(), 0) }
    }

    /// Builds a recording from transactions that have no times.
    pub(crate) fn from_sessions(source: Source<'a>, format: Format, sessions: SessionTable) -> Self {
        let (content, remarks) =
            (Content::Sessions(Arc::new(sessions)), Remarks { lacks_times: true, ..Remarks::default() });
        Self { content, remarks, ..Self::from_operations(source, format, Vec::new(), 0) }
    }

    /// Returns the name of the recorded history, as in errors.
    pub fn name(&self) -> &'a str {
        self.source.name
    }

    /// Returns the format in which the history was recorded.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns the number of events that are no operations, such as those of the process `nemesis`. They are left
    /// out.
    pub fn fault_events(&self) -> usize {
        self.fault_events
    }

    /// Returns the names of the fields with a content that no part of an operation was taken from.
    pub fn unused_fields(&self) -> &[String] {
        &self.remarks.unused_fields
    }

    /// Returns what the reader has assumed about the file, as sentences. [`Self::lacks_invocations`] and [`Self::lacks_times`]
    /// say more.
    pub fn assumptions(&self) -> &[String] {
        &self.remarks.assumptions
    }

    /// Returns each error, status or flag with which operations ended otherwise than well, with its count and its meaning. The
    /// most frequent come first.
    pub fn outcomes(&self) -> &[OutcomeCount] {
        &self.remarks.outcomes
    }

    /// Returns what the file leaves open, as sentences. [`judge`](crate::judge) gives a verdict only if it is the same under each
    /// answer.
    pub fn open_questions(&self) -> impl Iterator<Item = &str> {
        self.remarks.doubts.iter().filter(|doubt| !doubt.only_excuses()).map(|doubt| doubt.question.as_str())
    }

    /// Returns the number of log messages between the operations of a text log. They are left out.
    pub fn log_messages(&self) -> usize {
        self.remarks.log_messages
    }

    /// Returns true if the history has completions but no invocations. Each operation may then have begun as soon as its
    /// process had completed the one before.
    pub fn lacks_invocations(&self) -> bool {
        self.remarks.lacks_invocations
    }

    /// Returns true if no invocation is recorded, and each operation is taken to have ended at its line.
    #[doc(hidden)]
    pub fn ends_at_lines(&self) -> bool {
        self.remarks.lacks_invocations && !self.remarks.lines_are_beginnings
    }

    /// Returns true if the format has no times, so that operations of different processes have no order.
    pub fn lacks_times(&self) -> bool {
        self.remarks.lacks_times
    }

    /// Returns the values that registers held before the first operation, if the first line of the history gives them: a comment
    /// such as `# initial: 0` (in EDN `; initial: 0`), or in JSON Lines the object `{"initial":{"x":0}}`.
    pub fn initial(&self) -> Option<InitialValues> {
        let line = self.source.text.lines().next()?.trim();
        let value = match line.strip_prefix(INITIAL_OBJECT) {
            Some(rest) => rest.strip_suffix('}')?,
            None => line.strip_prefix(['#', ';'])?.trim_start().strip_prefix("initial:")?,
        };
        InitialValues::from_json(value).ok()
    }

    /// Returns the number of recorded operations.
    pub fn len(&self) -> usize {
        match &self.content {
            Content::Table(operations) => operations.len(),
            Content::Rows(rows) => rows.len(),
            Content::Sessions(sessions) => sessions.transactions.len(),
        }
    }

    /// Returns true if no operation was recorded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns an operation as it was recorded.
    ///
    /// # Panics
    /// Panics if the id belongs to a longer history.
    pub fn operation(&self, id: OpId) -> Cow<'_, RawOperation> {
        match &self.content {
            Content::Table(operations) => Cow::Owned(operations.get(id.index())),
            Content::Sessions(sessions) => Cow::Owned(sessions.operation(id.index())),
            Content::Rows(rows) => {
                let has_keys = rows.keys().len() > 1;
                Cow::Owned(key_value::to_raw(&rows.operation(id), rows.line(id), has_keys))
            }
        }
    }

    /// Iterates over all operations, in the order of their invocations.
    pub fn operations(&self) -> impl ExactSizeIterator<Item = Cow<'_, RawOperation>> + '_ {
        (0..self.len()).map(|index| self.operation(op_id(index)))
    }

    /// Iterates over the stamps of each operation's invocation and completion, in the order of the invocations. In a
    /// list of events, an indeterminate operation may have the stamp of its completion too.
    pub fn stamps(&self) -> impl ExactSizeIterator<Item = (u64, Option<u64>)> + '_ {
        (0..self.len()).map(|index| match &self.content {
            Content::Table(operations) => operations.stamps(index),
            Content::Rows(rows) => rows.stamps(index),
            Content::Sessions(sessions) => {
                let transaction = &sessions.transactions[index];
                (transaction.invoked, Some(transaction.completed))
            }
        })
    }

    /// Returns the stamps of all invocations and completions in ascending order, each with the index of its operation. A missing
    /// completion has the largest stamp. This is the least work that any check must do, so benchmarks compare checks with it.
    pub fn sorted_stamps(&self) -> Vec<(u64, u32)> {
        let mut events = Vec::with_capacity(self.len() * 2);
        for ((invoked, returned), index) in self.stamps().zip(0..) {
            events.extend([(invoked, index), (returned.unwrap_or(u64::MAX), index)]);
        }
        events.sort_unstable();
        events
    }

    /// Returns the line of an operation's invocation.
    ///
    /// # Panics
    /// Panics if the id belongs to a longer history.
    pub fn line(&self, id: OpId) -> u64 {
        match &self.content {
            Content::Table(_) | Content::Sessions(_) => self.operation(id).invocation.line(),
            Content::Rows(rows) => rows.line(id),
        }
    }

    /// Returns true if there are events and every one has a time.
    pub fn is_timed(&self) -> bool {
        let timed = |raw: &RawOperation| {
            raw.invocation.time.is_some() && raw.completion.is_none_or(|place| place.time.is_some())
        };
        !self.is_empty() && self.table().is_some_and(|table| table.iter().all(|raw| timed(&raw)))
    }

    /// Changes some operations. `change` returns true for those that it has changed.
    pub(crate) fn change_operations(&mut self, change: &mut dyn FnMut(&mut RawOperation) -> bool) {
        let Content::Table(table) = &mut self.content else { return };
        let table = Arc::make_mut(table);
        for index in 0..table.len() {
            let mut raw = table.get(index);
            if change(&mut raw) {
                table.set(index, raw);
            }
        }
    }

    /// Returns the operations, unless they are the rows of the compact format or transactions by session.
    pub(crate) fn table(&self) -> Option<&Arc<OperationTable>> {
        match &self.content {
            Content::Table(operations) => Some(operations),
            Content::Rows(_) | Content::Sessions(_) => None,
        }
    }

    /// Returns the transactions of a format that records them by session. `None` for any other.
    pub(crate) fn sessions(&self) -> Option<&SessionTable> {
        match &self.content {
            Content::Sessions(sessions) => Some(sessions),
            Content::Table(_) | Content::Rows(_) => None,
        }
    }

    /// Returns the rows of the compact format. `None` for any other.
    pub(crate) fn rows(&self) -> Option<&Arc<Rows<'a>>> {
        match &self.content {
            Content::Rows(rows) => Some(rows),
            Content::Table(_) | Content::Sessions(_) => None,
        }
    }

    /// Converts the recorded operations to those of a specification.
    ///
    /// # Errors
    /// Returns an error for the first operation that the specification does not have.
    pub fn typed<S: RecordedSpec>(&self) -> Result<History<S::Op, S::Ret>, FormatError> {
        let mut typed = Vec::with_capacity(self.len());
        for (index, raw) in self.operations().enumerate() {
            let (op, completion) = S::read(&raw).map_err(|invalid| self.invalid(op_id(index), &invalid))?;
            let (process, invoked, returned) = (raw.process, raw.invoked, raw.completed);
            typed.push((raw.invocation.line(), Operation { process, op, invoked, returned, completion }));
        }
        History::from_intervals(typed).map_err(|malformed| self.source.malformed(&malformed))
    }

    /// Converts the recorded operations to those of a key-value store.
    ///
    /// # Errors
    /// Returns an error for the first operation that a key-value store does not have.
    pub fn key_value(&self) -> Result<Arc<History<KvOp, KvRet>>, FormatError> {
        let operations = match &self.content {
            Content::Rows(rows) => return Ok(Arc::new(rows.history())),
            Content::Sessions(_) => return self.typed::<KvSpec>().map(Arc::new),
            Content::Table(operations) => operations,
        };
        let is_transaction =
            |index: usize| *operations.function_names()[operations.function(index)] == *TRANSACTION;
        let differs = |index: &usize| operations.key(*index).is_some() != operations.key(0).is_some();
        let other = (0..operations.len()).filter(differs).find(|index| !is_transaction(*index));
        if let Some(other) = other.filter(|_| !is_transaction(0)) {
            let message = "some operations have a key and others do not; give a key to all or to none";
            return Err(self.invalid(op_id(other), &InvalidOperation::invocation(message)));
        }
        self.typed::<KvSpec>().map(Arc::new)
    }

    /// Converts a single operation to that of a key-value store. `None` if such a store does not have it.
    pub(crate) fn key_value_operation(&self, id: OpId) -> Option<Operation<KvOp, KvRet>> {
        let raw = match &self.content {
            Content::Rows(rows) => return Some(rows.operation(id)),
            Content::Table(_) | Content::Sessions(_) => self.operation(id),
        };
        let (op, completion) = KvSpec::read(&raw).ok()?;
        let (process, invoked, returned) = (raw.process, raw.invoked, raw.completed);
        Some(Operation { process, op, invoked, returned, completion })
    }

    /// Returns the error for an operation that a specification cannot read.
    pub(crate) fn invalid(&self, id: OpId, invalid: &InvalidOperation) -> FormatError {
        let operation = self.operation(id);
        let place = operation.completion.filter(|_| invalid.in_completion).unwrap_or(operation.invocation);
        let offset = match &self.content {
            Content::Table(_) | Content::Sessions(_) => place.offset,
            Content::Rows(_) => self.source.line_offset(place.line()),
        };
        self.source.error(offset, invalid.message.as_str())
    }
}
