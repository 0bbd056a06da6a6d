//! A parsed history: its uninterpreted operations and their source locations.
//!
//! Operation ids are assigned in invocation order, and every model preserves them. Compact TSV contains only key-value
//! operations, so its rows use specialized storage.

use std::borrow::Cow;
use std::sync::Arc;

use super::ambiguity::{Ambiguity, MapPairs};
use super::catalog::Format;
use super::clock::{RecordedClock, StampScale};
use super::compact::rows::Rows;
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

/// The prefix of the JSON Lines object that specifies initial values.
pub(crate) const INITIAL_OBJECT: &str = "{\"initial\":";

/// A recorded history. Borrows the source text for error reporting and for table rows.
#[derive(Clone, Debug)]
pub struct Recording<'a> {
    pub(crate) source: Source<'a>,
    format: Format,
    content: Content<'a>,
    fault_events: usize,
    pub(crate) values: RecordedValues,
    pub(crate) notes: Notes,
}

/// How the inputs and outputs of recorded operations are represented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordedValues {
    /// Values are parsed into numbers, strings and lists.
    Parsed,
    /// Each value is a string containing the raw JSON document. An output is nil if none was recorded.
    Documents,
}

/// Notes on what a reader skipped, assumed and observed in a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notes {
    pub(crate) log_messages: usize,
    pub(crate) lacks_invocations: bool,
    /// True if `--map` specifies that a history without invocations lists operations in start order.
    pub(crate) lines_are_beginnings: bool,
    pub(crate) lacks_times: bool,
    /// How the recorded times are stored, if the format has any.
    pub(crate) clock: Option<RecordedClock>,
    /// True if the events are in EDN, or have Jepsen's fields `index` and `time`, as Squall's own do.
    pub(crate) has_jepsen_events: bool,
    /// True if some operation observed the state regardless of how errors and flags are interpreted.
    pub(crate) has_certain_result: bool,
    pub(crate) unused_fields: Vec<String>,
    pub(crate) assumptions: Vec<String>,
    /// The error to report if a consistency level needs client ids. `None` if the history records clients.
    pub(crate) lacks_sessions: Option<FormatError>,
    /// The replies whose key differs from the requested key, as `(byte offset, description)` sorted by offset.
    pub(crate) other_keys: Vec<(usize, String)>,
    /// The raw fields of each record, keyed by byte offset. Populated only for model programs.
    pub(crate) kept_records: HashMap<usize, KeptRecord>,
    /// The number of invocations without a completion.
    pub(crate) uncompleted: usize,
    pub(crate) outcomes: Vec<OutcomeCount>,
    pub(crate) write_results: WriteResults,
    /// The `--map` entries that the file was read with.
    pub(crate) given: MapPairs,
    /// The ambiguities found in the file.
    pub(crate) ambiguities: Vec<Ambiguity>,
}

#[derive(Clone, Debug)]
enum Content<'a> {
    Table(Arc<OperationTable>),
    Rows(Arc<Rows<'a>>),
    Sessions(Arc<SessionTable>),
}

impl<'a> Recording<'a> {
    /// Builds a recording from operations in invocation order.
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
            notes: Notes::default(),
        }
    }

    /// Builds a recording from the rows of a table.
    pub(crate) fn from_rows(source: Source<'a>, rows: Rows<'a>) -> Self {
        let content = Content::Rows(Arc::new(rows));
        let clock = RecordedClock { scale: StampScale::IDENTITY, is_in_stamps: true, unit_ns: None };
        let notes = Notes { clock: Some(clock), ..Notes::default() };
        Self { content, notes, ..Self::from_operations(source, Format::COMPACT_TSV, Vec::new(), 0) }
    }

    /// Builds a recording from transactions that have no timestamps.
    pub(crate) fn from_sessions(source: Source<'a>, format: Format, sessions: SessionTable) -> Self {
        let (content, notes) =
            (Content::Sessions(Arc::new(sessions)), Notes { lacks_times: true, ..Notes::default() });
        Self { content, notes, ..Self::from_operations(source, format, Vec::new(), 0) }
    }

    /// Returns the history's name, as shown in error messages.
    pub fn name(&self) -> &'a str {
        self.source.name
    }

    /// Returns the format in which the history was recorded.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns the number of events skipped because they are not operations, such as `nemesis` events.
    pub fn fault_events(&self) -> usize {
        self.fault_events
    }

    /// Returns the names of fields whose values were not used.
    pub fn unused_fields(&self) -> &[String] {
        &self.notes.unused_fields
    }

    /// Returns the reader's assumptions about the file, as text. See also [`Self::lacks_invocations`] and
    /// [`Self::lacks_times`].
    pub fn assumptions(&self) -> &[String] {
        &self.notes.assumptions
    }

    /// Adds assumptions that the caller made about the file.
    pub fn add_assumptions(&mut self, assumptions: impl IntoIterator<Item = String>) {
        self.notes.assumptions.extend(assumptions);
    }

    /// Returns each error, status or flag of operations that did not complete normally, with its count and
    /// interpretation, most frequent first.
    pub fn outcomes(&self) -> &[OutcomeCount] {
        &self.notes.outcomes
    }

    /// Describes the file's ambiguities. [`judge`](crate::judge) returns a verdict only if it is the same under every
    /// interpretation.
    pub fn open_questions(&self) -> impl Iterator<Item = &str> {
        self.notes
            .ambiguities
            .iter()
            .filter(|ambiguity| !ambiguity.matters_only_if_invalid())
            .map(|ambiguity| ambiguity.question.as_str())
    }

    /// Returns the number of log messages skipped between the operations of a text log.
    pub fn log_messages(&self) -> usize {
        self.notes.log_messages
    }

    /// Returns true if the history has completions but no invocations. Each operation may then have started as early as
    /// its process's previous completion.
    pub fn lacks_invocations(&self) -> bool {
        self.notes.lacks_invocations
    }

    /// Returns true if there are no invocations and each line is assumed to mark an operation's completion.
    pub fn ends_at_lines(&self) -> bool {
        self.notes.lacks_invocations && !self.notes.lines_are_beginnings
    }

    /// Returns true if the format has no timestamps, so operations from different processes are unordered.
    pub fn lacks_times(&self) -> bool {
        self.notes.lacks_times
    }

    /// Returns the initial register values, if the history's first line specifies them: either a comment such as
    /// `# initial: 0` (`; initial: 0` in EDN), or the JSON Lines object `{"initial":{"x":0}}`.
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
    /// Panics if `id` is out of bounds.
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

    /// Iterates over all operations in invocation order.
    pub fn operations(&self) -> impl ExactSizeIterator<Item = Cow<'_, RawOperation>> + '_ {
        (0..self.len()).map(|index| self.operation(op_id(index)))
    }

    /// Iterates over each operation's invocation and completion timestamps, in invocation order. In event-based
    /// formats, an indeterminate operation may also have a completion timestamp.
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

    /// Returns all invocation and completion timestamps in ascending order, each with its operation's index. A missing
    /// completion sorts last. Every check must do at least this much work, so benchmarks use it as a baseline.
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
    /// Panics if `id` is out of bounds.
    pub fn line(&self, id: OpId) -> u64 {
        match &self.content {
            Content::Table(_) | Content::Sessions(_) => self.operation(id).invocation.line(),
            Content::Rows(rows) => rows.line(id),
        }
    }

    /// Returns true if the history is non-empty and every event has a recorded time.
    pub fn is_timed(&self) -> bool {
        !self.is_empty() && self.operations().all(|raw| self.times(&raw).is_some())
    }

    /// Returns the recorded times of an operation's invocation and completion, in billionths of the
    /// [time unit](Self::time_unit_ns). Returns `None` if one of its events has no time.
    pub fn times(&self, operation: &RawOperation) -> Option<(u128, Option<u128>)> {
        self.notes.clock?.times(operation)
    }

    /// Returns the unit of the recorded times in nanoseconds, if the file names it.
    pub fn time_unit_ns(&self) -> Option<u32> {
        self.notes.clock?.unit_ns
    }

    /// Returns the unit that is usual in files of this kind, in nanoseconds. Jepsen and Squall count nanoseconds.
    pub fn usual_time_unit_ns(&self) -> Option<u32> {
        self.notes.has_jepsen_events.then_some(1)
    }

    /// Applies `change` to every operation. `change` must return true if it modified the operation.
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

    /// Returns a recording of other operations from the same file.
    pub(crate) fn with_operations(&self, operations: impl IntoIterator<Item = RawOperation>) -> Self {
        Self::from_table(self.source, self.format, operations.into_iter().collect(), 0)
    }

    /// Copies the rows of compact TSV to an operation table, so that they can be changed. Other formats stay as they are.
    pub(crate) fn expand_rows(&mut self) {
        let Content::Rows(rows) = &self.content else { return };
        let located = |(index, raw): (usize, Cow<'_, RawOperation>)| {
            let mut raw = raw.into_owned();
            raw.invocation.offset = rows.line_offset(op_id(index));
            raw.completion = raw.completion.and(Some(raw.invocation));
            raw
        };
        let table: OperationTable = self.operations().enumerate().map(located).collect();
        self.content = Content::Table(Arc::new(table));
    }

    /// Returns the operation table, or `None` for compact TSV and session-based formats.
    pub(crate) fn table(&self) -> Option<&Arc<OperationTable>> {
        match &self.content {
            Content::Table(operations) => Some(operations),
            Content::Rows(_) | Content::Sessions(_) => None,
        }
    }

    /// Returns the transactions if the format records them by session.
    pub(crate) fn sessions(&self) -> Option<&SessionTable> {
        match &self.content {
            Content::Sessions(sessions) => Some(sessions),
            Content::Table(_) | Content::Rows(_) => None,
        }
    }

    /// Returns the rows if the format is compact TSV.
    pub(crate) fn rows(&self) -> Option<&Arc<Rows<'a>>> {
        match &self.content {
            Content::Rows(rows) => Some(rows),
            Content::Table(_) | Content::Sessions(_) => None,
        }
    }

    /// Converts the recording to a typed history for the specification `S`.
    ///
    /// # Errors
    /// Returns an error for the first operation that the specification does not support.
    pub fn typed<S: RecordedSpec>(&self) -> Result<History<S::Op, S::Ret>, FormatError> {
        let mut typed = Vec::with_capacity(self.len());
        for (index, raw) in self.operations().enumerate() {
            let (op, completion) = S::read(&raw).map_err(|invalid| self.invalid(op_id(index), &invalid))?;
            let (process, invoked, returned) = (raw.process, raw.invoked, raw.completed);
            typed.push(Operation { process, op, invoked, returned, completion });
        }
        History::validated(typed, &|index| self.line(op_id(index)))
            .map_err(|malformed| self.source.malformed(&malformed))
    }

    /// Converts the recording to a key-value history.
    ///
    /// # Errors
    /// Returns an error for the first operation that is not a key-value operation.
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
        if let Some(other) = other
            && !is_transaction(0)
        {
            let message = "some operations have a key and others do not; give a key to all or to none";
            return Err(self.invalid(op_id(other), &InvalidOperation::invocation(message)));
        }
        self.typed::<KvSpec>().map(Arc::new)
    }

    /// Converts a single operation to a key-value operation, or returns `None` if it is not one.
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
