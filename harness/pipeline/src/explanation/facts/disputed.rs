//! Finds the write that a violation is about, using only the history.
//!
//! Written values are unique. The first operation that mentions a value therefore writes it, and every successful
//! operation that mentions it later has observed it. This holds for any workload.

use std::collections::BTreeMap;

use serde_json::Value;
use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_engine::facts::traceable;

use super::failure::{MissedWrite, named_operations};
use super::{Ending, RecordedOperation, RecordedRun};

/// The way in which a later response contradicts a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anomaly {
    Missing(Fate),
    Duplicated,
    /// The write took effect, although it was reported as failed.
    Rejected,
    /// A list has the write after one that began later.
    Overtaken,
}

/// The fate of a write that one response missed, according to later reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// A later read has it, so only the response was stale.
    Survived,
    /// Other servers have it, but the last read from the same server still lacks it.
    Diverged,
    /// The same in an eventually consistent system, which may acknowledge a write before it replicates it.
    Unconverged,
    /// No later read has it, and no newer write explains that.
    Lost,
    /// It was overwritten before another read could tell.
    Unknown,
}

/// A write, and the responses that disagree about it.
pub(crate) struct Disputed<'a> {
    pub(crate) value: u32,
    pub(crate) write: &'a RecordedOperation,
    /// The operation from which a client learned the write's outcome: the write itself, or a read that returned its value.
    pub(crate) witness: &'a RecordedOperation,
    /// The operation whose response contradicts the witness.
    pub(crate) reader: &'a RecordedOperation,
    /// The last operation before `reader` that observed the value exactly once.
    pub(crate) last_seen: Option<&'a RecordedOperation>,
    pub(crate) anomaly: Anomaly,
    /// The values of all acknowledged writes, which show whether this system's values can be traced.
    pub(crate) acknowledged: Vec<u32>,
    pub(crate) key: Option<String>,
}

/// A history, with the writer of each value.
struct Values<'a> {
    run: &'a RecordedRun<'a>,
    writers: BTreeMap<u32, &'a RecordedOperation>,
}

impl<'a> Disputed<'a> {
    pub(crate) fn find(run: &'a RecordedRun<'a>, violation: &Violation) -> Option<Self> {
        let values = Values::new(run);
        let named: Vec<_> =
            named_operations(run, violation).into_iter().map(|id| &run.operations[id]).collect();
        let (value, witness, reader, anomaly) = if let Some((value, reader, anomaly)) =
            values.unexpected(violation, &named).or_else(|| values.overtaken(violation, &named))
        {
            (value, values.writers[&value], reader, anomaly)
        } else {
            let (value, witness, reader) = values.missing(violation, &named)?;
            let fate = if violation.is_from(CheckKind::Convergence) {
                Fate::Unconverged
            } else {
                values.fate(value, reader)
            };
            (value, witness, reader, Anomaly::Missing(fate))
        };
        let write = values.writers[&value];
        let is_before =
            |one: &&RecordedOperation| one.ended_us.is_some_and(|ended_us| ended_us <= reader.invoked_us);
        let witness = if write.success.is_some() && is_before(&write) { write } else { witness };
        let last_seen = run.operations.iter().filter(is_before).rfind(|one| values.copies(one, value) == 1);
        let last_seen = if anomaly == Anomaly::Overtaken { None } else { last_seen };
        let acknowledged = values
            .writers
            .iter()
            .filter(|(_, write)| write.success.is_some())
            .map(|(value, _)| *value)
            .collect();
        Some(Self { value, write, witness, reader, last_seen, anomaly, acknowledged, key: values.key(value) })
    }

    pub(crate) fn is_own_witness(&self) -> bool {
        std::ptr::eq(self.write, self.witness)
    }
}

impl<'a> Values<'a> {
    fn new(run: &'a RecordedRun<'a>) -> Self {
        let mut writers = BTreeMap::new();
        for operation in &run.operations {
            for value in traceable_values(&run.outcome.lines[operation.invocation].value) {
                let writer = writers.entry(value).or_insert(operation);
                // After the faults, a write that has certainly failed is retried with the same value.
                if writer.ending == Ending::Failed && writer.call == operation.call {
                    *writer = operation;
                }
            }
        }
        Self { run, writers }
    }

    /// Returns the written values that a successful operation mentions, including its own.
    fn mentioned(&self, operation: &RecordedOperation) -> Vec<u32> {
        let Some(success) = operation.success else { return Vec::new() };
        let mut values = traceable_values(&self.run.outcome.lines[success].value);
        for own in traceable_values(&self.run.outcome.lines[operation.invocation].value) {
            if !values.contains(&own) {
                values.push(own);
            }
        }
        values.retain(|value| self.writers.contains_key(value));
        values
    }

    /// Counts how often an operation observed another operation's value.
    fn copies(&self, operation: &RecordedOperation, value: u32) -> usize {
        if std::ptr::eq(self.writers[&value], operation) {
            return 0;
        }
        let count = |values: Vec<u32>| values.into_iter().filter(|own| *own == value).count();
        // A transaction may read one key several times.
        let reads = self.run.reads(operation).into_iter().map(|(_, result)| count(traceable_values(result)));
        reads.max().unwrap_or_else(|| count(self.mentioned(operation)))
    }

    fn key(&self, value: u32) -> Option<String> {
        let write = self.writers[&value];
        let part = self.run.writes(write).into_iter().find(|(_, own)| traceable_values(own).contains(&value));
        part.map(|(key, _)| key).or_else(|| self.run.outcome.lines[write.invocation].key.clone())
    }

    /// Finds a value that an operation observed twice, or whose write had failed.
    fn unexpected(
        &self,
        violation: &Violation,
        named: &[&'a RecordedOperation],
    ) -> Option<(u32, &'a RecordedOperation, Anomaly)> {
        named.iter().rev().find_map(|reader| {
            self.mentioned(reader).into_iter().find_map(|value| {
                let write = self.writers[&value];
                let anomaly = if violation.is_duplicate() {
                    (self.copies(reader, value) > 1).then_some(Anomaly::Duplicated)
                } else {
                    (write.success.is_none() && write.ending != Ending::Unknown).then_some(Anomaly::Rejected)
                };
                Some((value, *reader, anomaly?))
            })
        })
    }

    /// Finds an acknowledged value that a read shows after the value of a later write.
    fn overtaken(
        &self,
        violation: &Violation,
        named: &[&'a RecordedOperation],
    ) -> Option<(u32, &'a RecordedOperation, Anomaly)> {
        let MissedWrite { write, reader: later } = MissedWrite::from_violation(violation)?;
        let (write, later) = (self.run.operations.get(write)?, self.run.operations.get(later)?);
        named.iter().find_map(|reader| {
            self.run.reads(reader).into_iter().find_map(|(_, list)| {
                let is_from = |value: &u32, operation| {
                    self.writers.get(value).is_some_and(|own| std::ptr::eq(*own, operation))
                };
                let mut rest = traceable_values(list).into_iter().skip_while(|value| !is_from(value, later));
                Some((rest.find(|value| is_from(value, write))?, *reader, Anomaly::Overtaken))
            })
        })
    }

    /// Finds a value, an operation that wrote or observed it, and a later operation that lacks it.
    fn missing(
        &self,
        violation: &Violation,
        named: &[&'a RecordedOperation],
    ) -> Option<(u32, &'a RecordedOperation, &'a RecordedOperation)> {
        let lacking = |witness: &'a RecordedOperation, reader: &'a RecordedOperation| {
            let (keys, present) = (self.run.reads(reader), self.mentioned(reader));
            let is_read = |value| {
                keys.is_empty() || self.key(value).is_none_or(|own| keys.iter().any(|(key, _)| *key == own))
            };
            let mut absent = self.mentioned(witness);
            absent.retain(|value| !present.contains(value) && is_read(*value));
            // A compare-and-set also mentions the value that it replaces.
            let value = absent.into_iter().min_by_key(|value| !std::ptr::eq(self.writers[value], witness))?;
            Some((value, witness, reader))
        };
        if let Some(MissedWrite { write, reader }) = MissedWrite::from_violation(violation) {
            let (write, next) = (self.run.operations.get(write)?, self.run.operations.get(reader)?);
            // If a later write overtook this one, then it is a third operation that observed that.
            let mut readers =
                [next].into_iter().chain(named.iter().rev().copied()).filter(|one| self.run.observes(one));
            return readers
                .find_map(|reader| lacking(write, reader).filter(|_| write.ended_us <= reader.ended_us));
        }
        let kinds = [
            ViolationKind::Lost,
            ViolationKind::Stale,
            ViolationKind::Forked,
            ViolationKind::LostUpdate,
            ViolationKind::FalseMismatch,
        ];
        let (reader, earlier) =
            named.split_last().filter(|_| kinds.into_iter().any(|kind| violation.is(kind)))?;
        let mut earlier = earlier.iter().rev().filter(|one| one.ended_us <= Some(reader.invoked_us));
        earlier.find_map(|witness| lacking(witness, reader)).filter(|_| self.run.observes(reader))
    }

    fn fate(&self, value: u32, reader: &RecordedOperation) -> Fate {
        let (write, key) = (self.writers[&value], self.key(value));
        let server = |one: &RecordedOperation| one.answer.as_ref().map(|answer| answer.server.clone());
        let is_deleted = self.run.outcome.lines.iter().any(|line| line.f == "delete" && line.key == key);
        let result = |one| self.run.reads(one).into_iter().rfind(|(own, _)| Some(own) == key.as_ref());
        // A different value shows that the write is gone only if it is the outdated one that the reader saw.
        let lacks = |one| match result(one) {
            Some((_, Value::Null | Value::Array(_))) => !is_deleted && self.copies(one, value) == 0,
            other => other == result(reader),
        };
        let later = self.run.operations.iter().filter(|one| one.invoked_us >= reader.invoked_us);
        let mut reads = later.clone().filter(|one| result(one).is_some());
        let last_there = reads.clone().rfind(|one| server(one) == server(reader));
        match later.clone().rfind(|one| self.copies(one, value) > 0) {
            Some(seen)
                if server(seen) != server(reader)
                    && last_there.is_some_and(|last| lacks(last) && self.run.is_after_faults(last)) =>
            {
                Fate::Diverged
            }
            Some(_) => Fate::Survived,
            None if self.is_seen_elsewhere_at_the_end(value, reader) => Fate::Diverged,
            None if reads.next_back().is_some_and(lacks) || key.is_none() && write.success.is_some() => {
                Fate::Lost
            }
            None => Fate::Unknown,
        }
    }

    /// Returns true if another server returned the value after all faults had ended. The final reads are sequential, so
    /// the one that misses the value may be the last.
    fn is_seen_elsewhere_at_the_end(&self, value: u32, reader: &RecordedOperation) -> bool {
        let mut last = self.run.operations.iter().filter(|one| self.run.is_after_faults(one));
        last.any(|one| one.asked.last() != reader.asked.last() && self.copies(one, value) > 0)
    }
}

/// Returns the operation that wrote each traceable value.
pub(crate) fn writers<'a>(run: &'a RecordedRun<'a>) -> BTreeMap<u32, &'a RecordedOperation> {
    Values::new(run).writers
}

/// Returns the traceable values in an argument or a result.
pub(crate) fn traceable_values(json: &Value) -> Vec<u32> {
    match json {
        Value::Array(items) => items.iter().flat_map(traceable_values).collect(),
        Value::Object(fields) => fields.values().flat_map(traceable_values).collect(),
        _ => {
            let number = json.as_u64().and_then(|number| u32::try_from(number).ok());
            number.filter(|number| traceable::VALUES.contains(number)).into_iter().collect()
        }
    }
}
