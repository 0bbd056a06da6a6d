//! Records which version each read in a committed transaction observed.
//!
//! Below read atomic, a transaction may observe two versions of the same key, and may miss its own writes. So unlike
//! `external_reads`, this module tracks each read individually.

use super::super::history::{StepEffect, TransactionHistory};
use super::super::key_filter::WrittenKeys;
use super::super::read_anomalies::{ObservedRead, ReadAnomalies};
use super::super::write_index::{ValueWriter, WriteIndex};
use crate::isolation::IsolationLevel;
use crate::verdict::StopSignal;

/// Sentinel for "no transaction" or "no step". As a version's writer, it denotes the key's initial state.
pub(super) const NONE: u32 = u32::MAX;

/// A read of a key, with the version that it observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VersionRead {
    pub(super) key: u32,
    /// The transaction that installed the version, or [`NONE`] for the initial state. For a list, the reader's own
    /// trailing appends are ignored.
    pub(super) writer: u32,
    /// The read's index in the history's global step array.
    pub(super) step: u32,
}

/// The versions observed by all reads, as needed to check one isolation level.
pub(super) struct Observations<'h> {
    pub(super) history: &'h TransactionHistory,
    pub(super) level: IsolationLevel,
    pub(super) stop: &'h StopSignal<'h>,
    pub(super) writes: WriteIndex,
    /// The keys that each transaction writes.
    pub(super) written: Vec<WrittenKeys>,
    /// For each transaction, whether it belongs in the commit order because it committed or a read observed its write.
    pub(super) took_effect: Vec<bool>,
    /// All reads, grouped by transaction and in step order.
    reads: Vec<VersionRead>,
    /// Each transaction's start offset in `reads`, followed by the end offset.
    first_reads: Vec<u32>,
    /// For each key, the `(reader, writer)` transactions of the most recent external read.
    latest_reads: Vec<(u32, u32)>,
    /// The anomalies found in individual reads.
    pub(super) anomalies: ReadAnomalies<'h>,
    /// True if several transactions wrote an observed value, so that the read's writer is ambiguous.
    pub(super) is_ambiguous: bool,
}

impl<'h> Observations<'h> {
    /// Creates an empty set of observations.
    pub(super) fn new(
        history: &'h TransactionHistory,
        level: IsolationLevel,
        writes: WriteIndex,
        stop: &'h StopSignal<'h>,
    ) -> Self {
        Self {
            history,
            level,
            stop,
            writes,
            written: (0..history.count()).map(|id| WrittenKeys::new(history, id)).collect(),
            took_effect: (0..history.count()).map(|id| history.is_committed(id)).collect(),
            reads: Vec::with_capacity(history.steps.len() / 2),
            first_reads: Vec::with_capacity(history.len() + 1),
            latest_reads: vec![(NONE, NONE); history.keys.len()],
            anomalies: ReadAnomalies::new(history),
            is_ambiguous: false,
        }
    }

    /// Returns a transaction's reads in step order.
    pub(super) fn reads(&self, id: u32) -> &[VersionRead] {
        let [first, end] = [id, id + 1].map(|id| self.first_reads[id as usize] as usize);
        &self.reads[first..end]
    }

    /// Returns the list elements or register value that `read` observed.
    pub(super) fn observed(&self, read: VersionRead) -> &'h [u32] {
        match self.history.effect(self.history.steps[read.step as usize]) {
            StepEffect::Read(observed) => observed,
            StepEffect::Write(_) | StepEffect::UnknownRead => unreachable!("the step observed a version"),
        }
    }

    /// Collects the reads of all transactions by calling `observe` on each committed one.
    pub(super) fn add_reads(&mut self, mut observe: impl FnMut(&mut Self, u32)) {
        for id in 0..self.history.count() {
            self.first_reads.push(u32::try_from(self.reads.len()).expect("fewer than steps"));
            if self.history.is_committed(id) && !self.stop.is_set_after(self.history.steps(id).len()) {
                observe(self, id);
            }
        }
        self.first_reads.push(u32::try_from(self.reads.len()).expect("fewer than steps"));
    }

    /// Returns true if the isolation level forbids dirty reads.
    pub(super) fn reads_are_committed(&self) -> bool {
        self.level != IsolationLevel::ReadUncommitted
    }

    /// Adds a read to the current transaction. `shows_own` is true if the read observed all of the transaction's
    /// earlier writes to the key. Records an anomaly if the read contradicts earlier steps in a way that the level
    /// forbids.
    pub(super) fn add_read(&mut self, read: ObservedRead<'h>, version: VersionRead, shows_own: bool) {
        let (id, writer) = (read.reader, version.writer);
        let is_repeated = writer == id || {
            let before = std::mem::replace(&mut self.latest_reads[read.key as usize], (id, writer));
            before.0 != id || before.1 == writer
        };
        if self.level.implies(IsolationLevel::ReadAtomic) {
            if !shows_own || !is_repeated {
                self.anomalies.internal(id, read.key, version.step as usize);
            }
        } else if !shows_own
            && [IsolationLevel::BiswasEneaReadCommitted, IsolationLevel::ReadYourWrites].contains(&self.level)
        {
            self.anomalies.missed(self.level, read, &[id], "without its own earlier write");
        }
        self.reads.push(version);
    }

    /// Records the version observed by every register read.
    pub(super) fn observe_registers(&mut self) {
        // For each key, the last transaction that wrote it and the last step in which it did.
        let mut own = vec![(NONE, NONE); self.history.keys.len()];
        self.add_reads(|observations, id| {
            for at in observations.history.step_range(id) {
                let step = observations.history.steps[at];
                let at = u32::try_from(at).expect("steps fit into 32 bits");
                match observations.history.effect(step) {
                    StepEffect::Write(_) => own[step.key as usize] = (id, at),
                    StepEffect::UnknownRead => {}
                    StepEffect::Read(observed) => {
                        let own = Some(own[step.key as usize]).filter(|(writer, _)| *writer == id);
                        let read = ObservedRead { reader: id, key: step.key, observed };
                        observations.observe_register(read, at, own.map(|(_, step)| step));
                    }
                }
            }
        });
    }

    /// Records the version that a register read observed. `own` is the reader's latest earlier write to the key, if
    /// any.
    fn observe_register(&mut self, read: ObservedRead<'h>, step: u32, own: Option<u32>) {
        let value = read.observed.first().copied();
        let shows_own = own.is_none_or(|own| Some(self.history.written_value(own)) == value);
        let writer =
            if own.is_some() && shows_own { Some(read.reader) } else { self.observed_writer(read, step) };
        if let Some(writer) = writer {
            let version = VersionRead { key: read.key, writer, step };
            self.add_read(read, version, shows_own);
        }
    }

    /// Returns the transaction whose write a register read observed. Returns `None` if the writer is unknown, or if the
    /// read is illegal at every level.
    fn observed_writer(&mut self, read: ObservedRead<'h>, step: u32) -> Option<u32> {
        let (id, key) = (read.reader, read.key);
        let Some(value) = read.observed.first().copied() else { return Some(NONE) };
        match self.writes.writer(key, value) {
            ValueWriter::Missing => self.anomalies.phantom(read, value),
            ValueWriter::Aborted(write) => {
                self.anomalies.aborted_read(read, value, self.writes.transaction(write));
            }
            ValueWriter::Several => self.is_ambiguous |= self.reads_are_committed(),
            ValueWriter::Step(write) if self.writes.transaction(write) == id && write > step => {
                self.anomalies.future_read(read, value, &self.writes);
            }
            ValueWriter::Step(write) => {
                let writer = self.writes.transaction(write);
                self.took_effect[writer as usize] |= self.reads_are_committed();
                if self.written[writer as usize].may_repeat
                    && writer != id
                    && let Some(later) =
                        self.history.write_steps_within(writer, key, write + 1..u32::MAX).next()
                {
                    self.anomalies.intermediate(read, writer, later);
                }
                return Some(writer);
            }
        }
        None
    }
}
