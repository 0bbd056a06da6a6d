//! The rows of a table of key-value operations. Values are borrowed from the source text.
//!
//! A row takes 40 bytes, so a million operations can be checked without copying their values. Rows are well-formed and
//! sorted by invocation, as in a [`History`]. Full operations are built only for keys that need a search or an
//! explanation.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use crate::format::source::Source;
use crate::history::{Completion, History, OpId, Operation, ProcessId, op_id};
use crate::kv::access::{KeyAccess, KeyOperations, ValueRef};
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::sort::SharedSort;
use crate::value::Value;

/// The kind of operation in a row, written as a single letter in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowKind {
    /// Reads a list.
    Get,
    /// Overwrites a list.
    Put,
    /// Appends to a list.
    Append,
    /// Reads a register.
    Read,
    /// Writes a register.
    Write,
    /// Compares and sets a register.
    Cas,
}

impl RowKind {
    const ALL: [Self; 6] = [Self::Get, Self::Put, Self::Append, Self::Read, Self::Write, Self::Cas];

    pub(crate) fn from_letter(letter: u8) -> Option<Self> {
        match letter {
            b'g' => Some(Self::Get),
            b'p' => Some(Self::Put),
            b'a' => Some(Self::Append),
            b'r' => Some(Self::Read),
            b'w' => Some(Self::Write),
            b'c' => Some(Self::Cas),
            _ => None,
        }
    }

    pub(crate) fn is_list(self) -> bool {
        matches!(self, Self::Get | Self::Put | Self::Append)
    }

    fn is_read(self) -> bool {
        matches!(self, Self::Get | Self::Read)
    }

    /// Returns the name of the operation in recorded histories.
    fn function(self) -> &'static str {
        match self {
            Self::Get | Self::Read => "read",
            Self::Put | Self::Write => "write",
            Self::Append => "append",
            Self::Cas => "cas",
        }
    }
}

/// A row's key index and operation kind, encoded in four bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target(u32);

impl Target {
    /// The maximum number of keys in a table.
    pub(crate) const KEYS_MAX: usize = 1 << 29;

    pub(crate) fn new(key: u32, kind: RowKind) -> Self {
        debug_assert!((key as usize) < Self::KEYS_MAX, "the number of keys is bounded");
        Self(key << 3 | kind as u32)
    }

    pub(crate) fn key(self) -> u32 {
        self.0 >> 3
    }

    fn kind(self) -> RowKind {
        RowKind::ALL[(self.0 & 7) as usize]
    }

    pub(crate) fn with_key(self, key: u32) -> Self {
        Self::new(key, self.kind())
    }
}

/// The sentinel return timestamp of an indeterminate operation.
pub(crate) const NEVER: u64 = u64::MAX;

/// An operation's invocation and return timestamps. The return may be [`NEVER`].
pub(crate) type Stamps = (u64, u64);

/// One operation in a table, without its timestamps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    /// The byte offset of the value in the text.
    pub(crate) value: usize,
    pub(crate) length: u32,
    /// The 1-based line number, saturating at `u32::MAX`.
    pub(crate) line: u32,
    /// The index of the process in [`Rows::processes`].
    pub(crate) process: u32,
    pub(crate) target: Target,
}

/// All rows of a table, in invocation order and indexed by [`OpId`].
#[derive(Clone, Debug)]
pub(crate) struct Rows<'a> {
    pub(crate) source: Source<'a>,
    /// The invocation and return timestamps of each row.
    pub(crate) stamps: Vec<Stamps>,
    pub(crate) rows: Vec<Row>,
    /// The keys, in order of first use.
    pub(crate) keys: Vec<&'a str>,
    pub(crate) processes: Vec<u64>,
    pub(crate) summary: Summary,
}

/// Summary statistics over all rows of a table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    /// The first row of each kind.
    first: [Option<OpId>; RowKind::ALL.len()],
    /// The number of completed operations.
    completed: usize,
    /// The number of reads, completed or not.
    reads: usize,
    /// True if a put writes an empty value.
    puts_empty: bool,
}

impl Summary {
    /// Updates the summary with the next row.
    pub(crate) fn add(&mut self, index: usize, returned: u64, row: &Row) {
        let kind = row.target.kind();
        self.first[kind as usize].get_or_insert_with(|| op_id(index));
        self.completed += usize::from(returned != NEVER);
        self.reads += usize::from(kind.is_read());
        self.puts_empty |= kind == RowKind::Put && row.length == 0;
    }
}

impl<'a> Rows<'a> {
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn line(&self, id: OpId) -> u64 {
        u64::from(self.rows[id.index()].line)
    }

    /// Returns the byte offset at which an operation's line begins.
    pub(crate) fn line_offset(&self, id: OpId) -> usize {
        self.source.text[..self.rows[id.index()].value].rfind(['\n', '\r']).map_or(0, |end| end + 1)
    }

    /// Returns an operation's invocation and return timestamps.
    pub(crate) fn stamps(&self, index: usize) -> (u64, Option<u64>) {
        let (invoked, returned) = self.stamps[index];
        (invoked, (returned != NEVER).then_some(returned))
    }

    pub(crate) fn keys(&self) -> &[&'a str] {
        &self.keys
    }

    /// Returns each operation name in the table, with the id of the first operation that uses it.
    pub(crate) fn functions(&self) -> impl Iterator<Item = (&'static str, OpId)> {
        let first = RowKind::ALL.iter().zip(self.summary.first);
        let mut first: Vec<_> = first.filter_map(|(kind, id)| Some((kind.function(), id?))).collect();
        first.sort_shared();
        first.dedup_by_key(|(function, _)| *function);
        first.into_iter()
    }

    /// Returns the number of completed operations.
    pub(crate) fn completed(&self) -> usize {
        self.summary.completed
    }

    /// Returns the specification for the table; see [`crate::models::kv::recorded::spec_of`]. Only a put can write an
    /// empty string, because an empty register value is nil.
    pub(crate) fn spec(&self) -> KvSpec {
        let appends = self.summary.first[RowKind::Append as usize].is_some();
        KvSpec { empty_is_absent: appends || !self.summary.puts_empty, ..KvSpec::default() }
    }

    /// Groups the rows by key.
    pub(crate) fn by_key(&self) -> RowsByKey<'_, 'a> {
        if self.keys.len() == 1 {
            return RowsByKey { rows: self, ids: Vec::new(), ends: vec![op_id(self.rows.len()).0] };
        }
        let mut ends = vec![0u32; self.keys.len()];
        for row in &self.rows {
            ends[row.target.key() as usize] += 1;
        }
        let mut sum = 0;
        for end in &mut ends {
            sum += std::mem::replace(end, sum);
        }
        let mut ids = vec![OpId(0); self.rows.len()];
        for (index, row) in self.rows.iter().enumerate() {
            let end = &mut ends[row.target.key() as usize];
            ids[*end as usize] = op_id(index);
            *end += 1;
        }
        RowsByKey { rows: self, ids, ends }
    }

    pub(crate) fn is_ok(&self, id: OpId) -> bool {
        self.stamps[id.index()].1 != NEVER
    }

    /// Builds the operation for the row at `index`.
    fn build(&self, index: usize, key: Arc<str>) -> Operation<KvOp, KvRet> {
        let row = &self.rows[index];
        let value = value_of(self.source.text, row);
        let mut ret = KvRet::Done;
        let op = match row.target.kind() {
            RowKind::Get => {
                ret = KvRet::Value(if value.is_empty() { Value::Nil } else { value.into() });
                KvOp::Get { key }
            }
            RowKind::Put => KvOp::Put { key, value: value.into() },
            RowKind::Append => KvOp::Append { key, value: value.into() },
            RowKind::Read => {
                ret = KvRet::Value(scalar(value));
                KvOp::Get { key }
            }
            RowKind::Write => KvOp::Put { key, value: scalar(value) },
            RowKind::Cas => {
                let (expected, new) = value.split_once(':').expect("the reader checked it");
                KvOp::Cas { key, expected: scalar(expected), new: scalar(new) }
            }
        };
        let (invoked, returned) = self.stamps(index);
        let completion = if returned.is_some() { Completion::Ok(ret) } else { Completion::Info };
        let process = ProcessId(self.processes[row.process as usize]);
        Operation { process, op, invoked, returned, completion }
    }

    /// Builds the operation with the given id.
    pub(crate) fn operation(&self, id: OpId) -> Operation<KvOp, KvRet> {
        let key = self.rows[id.index()].target.key();
        self.build(id.index(), self.keys[key as usize].into())
    }

    /// Builds a history from all rows.
    pub(crate) fn history(&self) -> History<KvOp, KvRet> {
        let keys: Vec<Arc<str>> = self.keys.iter().map(|key| Arc::from(*key)).collect();
        let key = |row: &Row| Arc::clone(&keys[row.target.key() as usize]);
        let rows = self.rows.iter().enumerate();
        let placed = rows.map(|(index, row)| (u64::from(row.line), self.build(index, key(row)))).collect();
        History::from_intervals(placed).expect("rows are well-formed")
    }
}

fn value_of<'a>(text: &'a str, row: &Row) -> &'a str {
    &text[row.value..row.value + row.length as usize]
}

/// Parses a register value as nil, a number or a string. Non-canonical numbers such as `007` stay strings.
pub(crate) fn scalar(text: &str) -> Value {
    match text.parse::<i64>() {
        _ if text.is_empty() => Value::Nil,
        Ok(number) if number.to_string() == text => Value::Int(number),
        _ => text.into(),
    }
}

/// The rows of a table, grouped by key.
#[derive(Debug)]
pub(crate) struct RowsByKey<'r, 'a> {
    rows: &'r Rows<'a>,
    /// Row ids grouped by key, in invocation order within each key. Empty if there is only one key.
    ids: Vec<OpId>,
    /// The end of each key's rows in `ids`.
    ends: Vec<u32>,
}

impl RowsByKey<'_, '_> {
    fn has_single_key(&self) -> bool {
        self.ends.len() == 1
    }

    /// Returns the range of a key's rows in `ids`.
    fn range(&self, key: usize) -> Range<usize> {
        let start = key.checked_sub(1).map_or(0, |before| self.ends[before]);
        start as usize..self.ends[key] as usize
    }

    /// Returns the number of operations on a key.
    pub(crate) fn count(&self, key: usize) -> usize {
        self.range(key).len()
    }

    /// Returns the id of the `index`-th operation on a key.
    pub(crate) fn id(&self, key: usize, index: u32) -> OpId {
        if self.has_single_key() { OpId(index) } else { self.ids[self.range(key)][index as usize] }
    }

    /// Returns the rows of a key.
    pub(crate) fn rows(&self, key: usize) -> KeyRows<'_> {
        let Rows { source, stamps, rows, summary, .. } = self.rows;
        if self.has_single_key() {
            let (stamps, rows) = (Cow::Borrowed(stamps.as_slice()), Cow::Borrowed(rows.as_slice()));
            return KeyRows { text: source.text, stamps, rows, reads: summary.reads };
        }
        let ids = &self.ids[self.range(key)];
        let stamps = ids.iter().map(|id| stamps[id.index()]).collect();
        let rows: Vec<Row> = ids.iter().map(|id| rows[id.index()]).collect();
        let reads = rows.iter().filter(|row| row.target.kind().is_read()).count();
        let rows = KeyRows { text: source.text, stamps: Cow::Owned(stamps), rows: Cow::Owned(rows), reads };
        rows.prefetch();
        rows
    }

    /// Builds a key's operations at the given indices.
    pub(crate) fn operations(&self, key: usize, indices: &[u32]) -> Vec<Operation<KvOp, KvRet>> {
        if indices.is_empty() {
            return Vec::new();
        }
        let name: Arc<str> = self.rows.keys[key].into();
        let build = |id: OpId| self.rows.build(id.index(), Arc::clone(&name));
        indices.iter().map(|index| build(self.id(key, *index))).collect()
    }
}

/// The rows of one key.
#[derive(Clone, Debug)]
pub(crate) struct KeyRows<'a> {
    text: &'a str,
    stamps: Cow<'a, [Stamps]>,
    rows: Cow<'a, [Row]>,
    /// The number of reads, completed or not.
    reads: usize,
}

impl<'a> KeyRows<'a> {
    /// Returns true if no operation completed.
    pub(crate) fn is_vacuous(&self) -> bool {
        self.stamps.iter().all(|(_, returned)| *returned == NEVER)
    }

    /// Prefetches the start and end of each value into the CPU cache. A key's values are scattered through the source,
    /// so loading them in one batch is much faster than loading them on demand.
    fn prefetch(&self) {
        let bytes = self.text.as_bytes();
        let load = |at: usize| bytes.get(at).copied().unwrap_or(0);
        let both = |row: &Row| load(row.value) ^ load(row.value + row.length as usize);
        std::hint::black_box(self.rows.iter().fold(0, |seen, row| seen ^ both(row)));
    }
}

impl<'a> KeyOperations<'a> for KeyRows<'a> {
    fn count(&self) -> usize {
        self.rows.len()
    }

    fn reads_and_writes_max(&self) -> (usize, usize) {
        (self.reads, self.rows.len() - self.reads)
    }

    fn interval(&self, index: usize) -> (u64, u64) {
        self.stamps[index]
    }

    fn intervals(&self) -> Cow<'_, [(u64, u64)]> {
        Cow::Borrowed(&self.stamps)
    }

    /// Returns the read or write in row `index`. Numbers are treated as strings, which is safe because two numbers are
    /// equal if and only if their strings are.
    #[inline]
    fn access(&self, index: usize) -> KeyAccess<'a> {
        let row = &self.rows[index];
        // Slicing bytes is faster than slicing the text, which checks character boundaries.
        let value = &self.text.as_bytes()[row.value..row.value + row.length as usize];
        let some = |text: &'a [u8]| if text.is_empty() { ValueRef::Nil } else { ValueRef::Text(text) };
        match row.target.kind() {
            RowKind::Get | RowKind::Read if self.stamps[index].1 == NEVER => KeyAccess::UnknownRead,
            RowKind::Get | RowKind::Read => KeyAccess::Read(some(value)),
            RowKind::Put => KeyAccess::Put(ValueRef::Text(value)),
            RowKind::Append => KeyAccess::Append(ValueRef::Text(value)),
            RowKind::Write => KeyAccess::Put(some(value)),
            RowKind::Cas => {
                let (expected, new) =
                    value_of(self.text, row).split_once(':').expect("the reader checked it");
                KeyAccess::Swap { expected: some(expected.as_bytes()), new: some(new.as_bytes()) }
            }
        }
    }

    fn first_append(&self) -> Option<ValueRef<'a>> {
        // A key is either a register or a list.
        if self.rows.first().is_none_or(|row| !row.target.kind().is_list()) {
            return None;
        }
        let first = self.rows.iter().find(|row| row.target.kind() == RowKind::Append)?;
        Some(ValueRef::Text(value_of(self.text, first).as_bytes()))
    }
}
