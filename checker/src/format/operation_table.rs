//! Columnar storage for recorded operations: about 50 bytes each, compared with 176 for a [`RawOperation`].
//!
//! Names and keys are interned, small numbers take four bytes, and unused columns take no memory.

use std::sync::Arc;

use super::raw::{Ending, EventPlace, FailureDetails, RawOperation, Time};
use crate::hash::{HashMap, IndexSet};
use crate::history::{OpId, ProcessId, op_id};
use crate::kv::access::ValueRef;
use crate::number_column::Numbers;
use crate::value::Value;

/// Columns for the logical timestamps, source locations and times of all invocations or all completions.
#[derive(Clone, Debug, Default)]
struct EventColumns {
    /// Each event's logical timestamp, encoded as `(stamp + 1) XOR line`. This is usually zero in a file with one event
    /// per line.
    stamps: Numbers,
    /// The line number, or zero if there is no event.
    lines: Numbers,
    offsets: Numbers,
    /// The time in nanoseconds plus one, or zero if no time was recorded.
    times: Numbers,
}

impl EventColumns {
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the event stays in registers")]
    fn set(&mut self, index: usize, event: Option<(u64, EventPlace)>) {
        let (stamp, line, offset, time) = match event {
            Some((stamp, place)) => (
                stamp.wrapping_add(1) ^ place.line(),
                place.line(),
                place.offset,
                place.time.map_or(0, |time| time.ns() + 1),
            ),
            None => (0, 0, 0, 0),
        };
        self.stamps.set(index, stamp);
        self.lines.set(index, line);
        self.offsets.set(index, offset as u64);
        self.times.set(index, time);
    }

    #[inline]
    fn stamp(&self, index: usize) -> Option<u64> {
        let line = self.lines.get(index);
        (line != 0).then(|| (self.stamps.get(index) ^ line).wrapping_sub(1))
    }

    fn place(&self, index: usize) -> Option<EventPlace> {
        let (line, time) = (self.lines.get(index), self.times.get(index).checked_sub(1));
        (line != 0).then(|| EventPlace::new(line, self.offsets.get_index(index), time.map(Time::from_ns)))
    }
}

/// Tags for encoded values. The low two bits hold the tag, and the remaining bits hold the payload.
mod code {
    pub(super) const NIL: u64 = 0;
    pub(super) const UNSUPPORTED: u64 = 1;
    /// The payload is a non-negative integer.
    pub(super) const NUMBER: u64 = 2;
    /// The payload is an index into the value list.
    pub(super) const LISTED: u64 = 3;
}

const ENDINGS: [Ending; 3] = [Ending::Ok, Ending::Fail, Ending::Info];

/// Recorded operations, stored by column in invocation order.
#[derive(Clone, Debug, Default)]
pub(crate) struct OperationTable {
    len: usize,
    pub(crate) processes: Numbers,
    /// Each operation's name and outcome, encoded as the name index times four plus the index into `ENDINGS`.
    kinds: Numbers,
    /// The key index plus one, or zero if there is no key.
    keys: Numbers,
    inputs: Numbers,
    outputs: Numbers,
    /// The failure details index plus one, or zero if there are no details.
    failures: Numbers,
    invocations: EventColumns,
    completions: EventColumns,
    function_names: IndexSet<Arc<str>>,
    key_names: IndexSet<Arc<str>>,
    /// The index of each key of fewer than eight bytes, by [`packed`] name. A lookup here follows no pointer.
    short_keys: HashMap<u64, usize>,
    values: Vec<Value>,
    /// The codes of pairs of small integers, such as the operands of a compare-and-set, which are listed only once.
    pairs: HashMap<(i64, i64), u64>,
    /// The codes of false and true, which are listed only once.
    flags: [Option<u64>; 2],
    details: Vec<FailureDetails>,
}

/// Returns the index of an ending in `ENDINGS`.
fn ending_code(ending: Ending) -> u64 {
    match ending {
        Ending::Ok => 0,
        Ending::Fail => 1,
        Ending::Info => 2,
    }
}

/// Packs a name of fewer than eight bytes into a number.
#[inline]
fn packed(name: &str) -> Option<u64> {
    (name.len() < 8).then(|| name.bytes().fold(1, |packed, byte| packed << 8 | u64::from(byte)))
}

/// An invocation whose names are already interned.
pub(crate) struct Invocation {
    pub(crate) process: u64,
    /// The result of [`OperationTable::intern_function`].
    pub(crate) function: usize,
    /// The result of [`OperationTable::intern_key`].
    pub(crate) key: Option<usize>,
    pub(crate) input: Option<Value>,
    pub(crate) stamp: u64,
    pub(crate) place: EventPlace,
}

impl OperationTable {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns the index of a function name, inserting it if it is new.
    #[inline]
    pub(crate) fn intern_function(&mut self, name: &Arc<str>) -> usize {
        /// The number of names that are compared by address before the name is hashed.
        const FEW: usize = 8;
        let names = &mut self.function_names;
        let known = names.iter().take(FEW).position(|known| Arc::ptr_eq(known, name));
        known.or_else(|| names.get_index_of(name)).unwrap_or_else(|| names.insert_full(Arc::clone(name)).0)
    }

    /// Returns the index of a key, inserting it if it is new.
    #[inline]
    pub(crate) fn intern_key(&mut self, name: &str) -> usize {
        let names = &mut self.key_names;
        let mut intern = || names.get_index_of(name).unwrap_or_else(|| names.insert_full(name.into()).0);
        match packed(name) {
            Some(packed) => *self.short_keys.entry(packed).or_insert_with(intern),
            None => intern(),
        }
    }

    /// Appends an operation and returns its index. It is indeterminate until [`Self::complete`] is called.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the invocation stays in registers")]
    pub(crate) fn invoke(&mut self, invocation: Invocation) -> usize {
        self.len += 1;
        self.set_invocation(self.len - 1, invocation);
        self.len - 1
    }

    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the invocation stays in registers")]
    fn set_invocation(&mut self, index: usize, invocation: Invocation) {
        let Invocation { process, function, key, input, stamp, place } = invocation;
        self.processes.set(index, process);
        self.kinds.set(index, (function as u64) << 2 | ending_code(Ending::Info));
        self.keys.set(index, key.map_or(0, |key| key as u64 + 1));
        let input = self.encode(input);
        self.inputs.set(index, input);
        self.invocations.set(index, Some((stamp, place)));
    }

    /// Stores how the operation at `index` ended. `event` is the completion's timestamp and place, if it was recorded.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the completion stays in registers")]
    pub(crate) fn complete(
        &mut self,
        index: usize,
        (ending, output): (Ending, Option<Value>),
        failure: Option<Box<FailureDetails>>,
        event: Option<(u64, EventPlace)>,
    ) {
        assert!(index < self.len, "operation {index} of {} was not invoked", self.len);
        self.kinds.set(index, self.kinds.get(index) & !3 | ending_code(ending));
        let output = match output {
            Some(Value::Text(_) | Value::List(_))
                if output.as_ref().map(ValueRef::new) == self.input(index) =>
            {
                self.inputs.get(index)
            }
            _ => self.encode(output),
        };
        self.outputs.set(index, output);
        // Most failures in a history are identical, so consecutive ones share their details.
        let has_failure = failure.is_some();
        if let Some(failure) = failure.filter(|failure| self.details.last() != Some(failure)) {
            self.details.push(*failure);
        }
        self.failures.set(index, if has_failure { self.details.len() as u64 } else { 0 });
        self.completions.set(index, event);
    }

    /// Replaces the operation at `index`.
    pub(crate) fn set(&mut self, index: usize, raw: RawOperation) {
        assert!(index < self.len && raw.completed.is_some() == raw.completion.is_some(), "{index}: {raw}");
        let invocation = Invocation {
            process: raw.process.0,
            function: self.intern_function(&raw.function),
            key: raw.key.map(|key| self.key_names.insert_full(key).0),
            input: raw.input,
            stamp: raw.invoked,
            place: raw.invocation,
        };
        self.set_invocation(index, invocation);
        self.complete(index, (raw.ending, raw.output), raw.failure, raw.completed.zip(raw.completion));
    }

    /// Replaces each timestamp by `change(index, side, timestamp)`. Side 0 is the invocation, and 1 the completion.
    pub(crate) fn map_stamps(&mut self, change: impl Fn(usize, usize, u64) -> u64) {
        for (side, events) in [&mut self.invocations, &mut self.completions].into_iter().enumerate() {
            for index in 0..self.len {
                let Some(old) = events.stamp(index) else { continue };
                events.stamps.set(index, change(index, side, old).wrapping_add(1) ^ events.lines.get(index));
            }
        }
    }

    /// Sorts the operations as `History` does, where an indeterminate operation never returns.
    pub(crate) fn sort(&mut self) {
        let key = |index: usize| {
            let (invoked, returned) = self.stamps(index);
            (invoked, returned.filter(|_| self.ending(index) != Ending::Info).unwrap_or(u64::MAX), index)
        };
        if !(0..self.len).map(key).is_sorted() {
            let mut order: Vec<_> = (0..self.len).map(key).collect();
            order.sort_unstable();
            let order: Vec<usize> = order.into_iter().map(|(.., index)| index).collect();
            let Self { processes, kinds, keys, inputs, outputs, failures, invocations, completions, .. } =
                self;
            let events = [invocations, completions]
                .map(|it| [&mut it.stamps, &mut it.lines, &mut it.offsets, &mut it.times]);
            let columns = [processes, kinds, keys, inputs, outputs, failures]
                .into_iter()
                .chain(events.into_iter().flatten());
            columns.for_each(|column| column.reorder(&order));
            self.renumber_keys();
        }
    }

    /// Numbers the keys in order of first use, which is the order of a verdict's partitions.
    fn renumber_keys(&mut self) {
        let names = std::mem::take(&mut self.key_names);
        self.short_keys.clear();
        let mut numbers = vec![None; names.len()];
        for index in 0..self.len {
            let Some(key) = self.key(index) else { continue };
            let number =
                numbers[key].get_or_insert_with(|| self.key_names.insert_full(Arc::clone(&names[key])).0);
            self.keys.set(index, *number as u64 + 1);
        }
    }

    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the value stays in registers")]
    fn encode(&mut self, value: Option<Value>) -> u64 {
        match value {
            None => code::UNSUPPORTED,
            Some(Value::Nil) => code::NIL,
            Some(Value::Int(number)) if (0..1 << 62).contains(&number) => {
                number.cast_unsigned() << 2 | code::NUMBER
            }
            Some(value) => self.list(value),
        }
    }

    /// Returns the code of a value in the value list, which it joins unless it is common and already there.
    fn list(&mut self, value: Value) -> u64 {
        let new = (self.values.len() as u64) << 2 | code::LISTED;
        let code = match (&value, value.as_list()) {
            (Value::Literal(word), _) if matches!(&**word, "false" | "true") => {
                *self.flags[usize::from(&**word == "true")].get_or_insert(new)
            }
            (_, Some(&[Value::Int(old @ 0..64), Value::Int(next @ 0..64)])) => {
                *self.pairs.entry((old, next)).or_insert(new)
            }
            _ => new,
        };
        if code == new {
            self.values.push(value);
        }
        code
    }

    #[inline]
    fn listed(&self, code: u64) -> Option<&Value> {
        self.values.get(usize::try_from(code >> 2).ok().filter(|_| code & 3 == code::LISTED)?)
    }

    #[inline]
    fn decode(&self, code: u64) -> Option<ValueRef<'_>> {
        match code & 3 {
            code::NIL => Some(ValueRef::Nil),
            code::NUMBER => Some(ValueRef::Int((code >> 2).cast_signed())),
            _ => self.listed(code).map(ValueRef::new),
        }
    }

    #[inline]
    fn value(&self, code: u64) -> Option<Value> {
        match code & 3 {
            code::NIL => Some(Value::Nil),
            code::NUMBER => Some(Value::Int((code >> 2).cast_signed())),
            _ => self.listed(code).cloned(),
        }
    }

    /// Like [`Self::input`], but returns a value that shares its memory with the table.
    #[inline]
    pub(crate) fn input_value(&self, index: usize) -> Option<Value> {
        self.value(self.inputs.get(index))
    }

    /// Like [`Self::output`], but returns a value that shares its memory with the table.
    #[inline]
    pub(crate) fn output_value(&self, index: usize) -> Option<Value> {
        self.value(self.outputs.get(index))
    }

    /// Returns the operation at `index`.
    ///
    /// # Panics
    /// Panics if there is no operation at `index`.
    pub(crate) fn get(&self, index: usize) -> RawOperation {
        let (invoked, completed) = self.stamps(index);
        RawOperation {
            process: ProcessId(self.processes.get(index)),
            function: Arc::clone(&self.function_names[self.function(index)]),
            key: self.key(index).map(|key| Arc::clone(&self.key_names[key])),
            input: self.input_value(index),
            ending: self.ending(index),
            output: self.output_value(index),
            failure: self.failure(index).cloned().map(Box::new),
            invoked,
            completed,
            invocation: self.invocations.place(index).expect("the operation exists"),
            completion: self.completions.place(index),
        }
    }

    /// Iterates over all operations.
    pub(crate) fn iter(&self) -> impl Iterator<Item = RawOperation> {
        (0..self.len).map(|index| self.get(index))
    }

    /// Returns the names of all functions. [`Self::function`] is an index into them.
    pub(crate) fn function_names(&self) -> &IndexSet<Arc<str>> {
        &self.function_names
    }

    /// Returns the names of all keys. [`Self::key`] is an index into them.
    pub(crate) fn key_names(&self) -> &IndexSet<Arc<str>> {
        &self.key_names
    }

    /// Returns each function name with the first operation that uses it.
    pub(crate) fn first_uses(&self) -> Vec<(&str, OpId)> {
        let mut is_new = vec![true; self.function_names.len()];
        let firsts = (0..self.len).filter(|index| std::mem::take(&mut is_new[self.function(*index)]));
        let named = firsts.map(|index| (&*self.function_names[self.function(index)], op_id(index)));
        named.take(self.function_names.len()).collect()
    }

    #[inline]
    pub(crate) fn function(&self, index: usize) -> usize {
        self.kinds.get_index(index) / 4
    }

    #[inline]
    pub(crate) fn ending(&self, index: usize) -> Ending {
        ENDINGS[self.kinds.get_index(index) % 4]
    }

    #[inline]
    pub(crate) fn key(&self, index: usize) -> Option<usize> {
        self.keys.get_index(index).checked_sub(1)
    }

    #[inline]
    pub(crate) fn input(&self, index: usize) -> Option<ValueRef<'_>> {
        self.decode(self.inputs.get(index))
    }

    #[inline]
    pub(crate) fn output(&self, index: usize) -> Option<ValueRef<'_>> {
        self.decode(self.outputs.get(index))
    }

    #[inline]
    pub(crate) fn failure(&self, index: usize) -> Option<&FailureDetails> {
        self.failures.get_index(index).checked_sub(1).map(|at| &self.details[at])
    }

    /// Returns an operation's invocation and completion timestamps.
    #[inline]
    pub(crate) fn stamps(&self, index: usize) -> (u64, Option<u64>) {
        (self.invocations.stamp(index).expect("the operation exists"), self.completions.stamp(index))
    }

    /// Returns an operation's duration, if both its invocation and its completion have a recorded time.
    pub(crate) fn duration(&self, index: usize) -> Option<u64> {
        let (begin, end) = (self.invocations.times.get(index), self.completions.times.get(index));
        if begin == 0 { None } else { end.checked_sub(begin) }
    }
}

impl FromIterator<RawOperation> for OperationTable {
    fn from_iter<I: IntoIterator<Item = RawOperation>>(operations: I) -> Self {
        let mut table = Self::default();
        for raw in operations {
            table.len += 1;
            table.set(table.len - 1, raw);
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::number_column::BLOCK;

    #[test]
    fn operations_come_back_as_they_were_set() {
        let numbers = [0, 1, u64::from(u32::MAX), 1 << 32, u64::MAX];
        let values = [None, Some(Value::Nil), Some("a".into()), Some(Value::list([1, 2]))].into_iter();
        let values: Vec<_> = values
            .chain([0, -1, 1 << 30, (1 << 62) - 1, 1 << 62, i64::MIN].map(|it| Some(it.into())))
            .chain([false, true].map(|it| Some(Value::boolean(it))))
            .collect();
        let operation = |at: usize| {
            let number = numbers[at % 5];
            let place =
                EventPlace::new(at as u64 + 1, at << 20, at.is_multiple_of(3).then(|| Time::from_ns(number)));
            let failure = FailureDetails { mismatch: at % 16 < 8, ..FailureDetails::default() };
            RawOperation {
                process: ProcessId(number),
                function: format!("f{}", at % 7).into(),
                key: (at > BLOCK).then(|| format!("k{}", at % 9).into()),
                input: values[at % 12].clone(),
                ending: ENDINGS[at % 3],
                output: values[at / 12 % 12].clone(),
                failure: at.is_multiple_of(4).then(|| Box::new(failure)),
                invoked: number,
                completed: at.is_multiple_of(2).then_some(number),
                invocation: place,
                completion: at.is_multiple_of(2).then_some(place),
            }
        };
        let operations: Vec<RawOperation> = (0..3 * BLOCK).map(operation).collect();
        let table: OperationTable = operations.iter().cloned().collect();
        assert_eq!(table.iter().collect::<Vec<_>>(), operations);
    }
}
