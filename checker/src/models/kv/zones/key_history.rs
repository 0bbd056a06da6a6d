//! Indexes the reads and writes of one key, and maps every value to its writer.
//!
//! Indexing takes linear time: each written register value, list element or string token is hashed once. The order of
//! operations is not considered here.

use std::borrow::Cow;

use super::NONE;
use super::prefix::KeyPrefix;
use super::writer_table::{WriterCache, WriterTable};
use crate::kv::KvSpec;
use crate::kv::access::{KeyAccess, KeyOperations, ValueRef};
use crate::models::kv::tokenizer::Tokenizer;
use crate::models::narrow;

/// The maximum number of distinct token lengths. Beyond this, trying every length for every token is too slow.
const TOKEN_LENGTHS_MAX: usize = 32;

/// How a write modifies the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteKind {
    /// Replaces the value unconditionally.
    Put,
    /// The operation appends an element to the value.
    Append,
    /// Replaces the value only if it equals the entry at this index in [`KeyHistory::expected`].
    Cas(u32),
}

/// An operation that writes if it takes effect.
#[derive(Clone, Copy)]
pub(super) struct KeyWrite<'h> {
    pub(super) operation: u32,
    pub(super) kind: WriteKind,
    /// The value of a register, or one element of a list.
    pub(super) value: ValueRef<'h>,
    /// True if the value is a number, as opposed to a list of one element.
    pub(super) is_number: bool,
    /// True if another operation writes the same value.
    pub(super) is_repeated: bool,
}

/// A value that an operation returned, or that a compare-and-set expected.
#[derive(Clone, Copy)]
pub(super) struct ObservedValue<'h> {
    pub(super) operation: u32,
    /// For a register, the first write of this value, or [`NONE`].
    pub(super) writer: u32,
    pub(super) value: ValueRef<'h>,
}

/// The type of a key's values.
pub(super) enum ValueType {
    Register,
    List,
    /// A string of concatenated tokens.
    Text(Tokenizer),
}

/// One key's operations, indexed for the zone algorithm.
pub(super) struct KeyHistory<'h> {
    pub(super) spec: &'h KvSpec,
    /// Each operation's invocation and completion time. The latter is [`u64::MAX`] if the operation did not complete.
    pub(super) intervals: Cow<'h, [(u64, u64)]>,
    pub(super) value_type: ValueType,
    /// The values returned by completed operations, in invocation order.
    pub(super) reads: Vec<ObservedValue<'h>>,
    /// The key's writes, in invocation order.
    pub(super) writes: Vec<KeyWrite<'h>>,
    pub(super) puts: usize,
    /// The expected values of compare-and-sets.
    pub(super) expected: Vec<ObservedValue<'h>>,
    /// Maps values to their writers. Empty for a register, whose reads are resolved to writers up front.
    pub(super) writers: WriterTable,
    /// The expected values of compare-and-sets that failed without returning a value, in invocation order.
    pub(super) silent_mismatches: Vec<ObservedValue<'h>>,
}

impl<'h> KeyHistory<'h> {
    /// Indexes a key's operations. Returns `None` if the zone algorithm does not support them.
    pub(super) fn read<'e: 'h, E: KeyOperations<'e> + ?Sized>(
        spec: &'h KvSpec,
        operations: &'h E,
    ) -> Option<Self> {
        let (count, (reads, writes)) = (operations.count(), operations.reads_and_writes_max());
        let value_type = match operations.first_append() {
            None => ValueType::Register,
            Some(ValueRef::Text(token)) => ValueType::Text(Tokenizer::new(token)),
            Some(_) => ValueType::List,
        };
        // The initial elements of a list have no writer.
        if !matches!(value_type, ValueType::Register) && !spec.initial.is_absent() {
            return None;
        }
        let mut key = Self {
            spec,
            intervals: operations.intervals(),
            value_type,
            reads: Vec::with_capacity(reads),
            writes: Vec::with_capacity(writes),
            puts: 0,
            expected: Vec::new(),
            writers: WriterTable::with_capacity(writes),
            silent_mismatches: Vec::new(),
        };
        for index in 0..count {
            let operation = u32::try_from(index).ok().filter(|index| *index < NONE / 4)?;
            key.add(operation, operations.access(index))?;
        }
        key.writers.insert_all(&mut key.writes);
        key.value_type = match key.value_type {
            ValueType::Register => {
                key.find_writers();
                ValueType::Register
            }
            ValueType::List => ValueType::List,
            ValueType::Text(tokenizer) => {
                let tokens = key.writes.iter().filter_map(|write| match write.value {
                    ValueRef::Text(token) => Some(token),
                    _ => None,
                });
                let tokenizer = tokenizer.finish(tokens)?;
                if tokenizer.lengths() > TOKEN_LENGTHS_MAX {
                    return None;
                }
                ValueType::Text(tokenizer)
            }
        };
        Some(key)
    }

    pub(super) fn is_register(&self) -> bool {
        matches!(self.value_type, ValueType::Register)
    }

    /// Adds an operation. Returns `None` if the zone algorithm does not support it.
    fn add(&mut self, operation: u32, access: KeyAccess<'h>) -> Option<()> {
        match access {
            KeyAccess::Failed | KeyAccess::UnknownRead => {}
            KeyAccess::Read(value) => self.reads.push(ObservedValue { operation, writer: NONE, value }),
            KeyAccess::Put(value) => self.add_write(operation, WriteKind::Put, value)?,
            KeyAccess::Append(value) => self.add_write(operation, WriteKind::Append, value)?,
            KeyAccess::Swap { expected, new } => {
                let index = narrow(self.expected.len());
                let value = expected.normalized(self.spec);
                self.expected.push(ObservedValue { operation, writer: NONE, value });
                self.add_write(operation, WriteKind::Cas(index), new)?;
            }
            KeyAccess::Mismatch { expected, seen } => {
                // A mismatch reads the value. If it saw the expected value, it is illegal in every state.
                if !self.is_register() || seen.normalized(self.spec) == expected.normalized(self.spec) {
                    return None;
                }
                self.reads.push(ObservedValue { operation, writer: NONE, value: seen });
            }
            KeyAccess::SilentMismatch(expected) if self.is_register() => {
                let value = expected.normalized(self.spec);
                self.silent_mismatches.push(ObservedValue { operation, writer: NONE, value });
            }
            KeyAccess::SilentMismatch(_) | KeyAccess::Unsupported => return None,
        }
        Some(())
    }

    fn add_write(&mut self, operation: u32, kind: WriteKind, value: ValueRef<'h>) -> Option<()> {
        let (value, is_number) = match (&mut self.value_type, value) {
            (ValueType::Register, _) => (value.normalized(self.spec), false),
            (ValueType::List, ValueRef::Int(_)) => (value, true),
            (ValueType::List, ValueRef::Nil | ValueRef::List(_)) if kind == WriteKind::Append => {
                (value, false)
            }
            (ValueType::List, ValueRef::List([element])) if kind == WriteKind::Put => {
                (ValueRef::new(element), false)
            }
            (ValueType::Text(tokenizer), ValueRef::Text(text)) if !text.is_empty() => {
                tokenizer.add(text);
                (value, false)
            }
            _ => return None,
        };
        if !self.is_register() && matches!(kind, WriteKind::Cas(_)) {
            return None;
        }
        self.writers.add(value);
        self.puts += usize::from(kind == WriteKind::Put);
        self.writes.push(KeyWrite { operation, kind, value, is_number, is_repeated: false });
        Some(())
    }

    /// Resolves every observed register value to its writer. The result is shared by all history prefixes.
    fn find_writers(&mut self) {
        let writers = std::mem::take(&mut self.writers);
        // Only read values are still in their recorded, unnormalized form.
        for (values, is_recorded) in
            [(&mut self.reads, true), (&mut self.expected, false), (&mut self.silent_mismatches, false)]
        {
            let mut cache = WriterCache::new(&self.writes);
            for observed in values {
                let value = if is_recorded { observed.value.normalized(self.spec) } else { observed.value };
                observed.writer = cache.get(&writers, value, &self.writes).unwrap_or(NONE);
            }
        }
    }

    /// Returns the index of the first write of `value`.
    pub(super) fn writer(&self, value: ValueRef<'_>) -> Option<u32> {
        self.writers.get(value, &self.writes)
    }

    /// Returns the history prefix up to time `end`. Operations still in flight at that time become indeterminate.
    pub(super) fn until(&self, end: u64) -> KeyPrefix<'_, 'h> {
        let has_begun = |operation: u32| end == u64::MAX || self.intervals[operation as usize].0 <= end;
        KeyPrefix {
            key: self,
            end,
            intervals: &self.intervals,
            reads: self.reads.partition_point(|read| has_begun(read.operation)),
            writes: self.writes.partition_point(|write| has_begun(write.operation)),
        }
    }
}
