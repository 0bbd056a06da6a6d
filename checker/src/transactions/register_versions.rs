//! Infers a partial version order for registers, and the resulting transaction dependencies.
//!
//! Values are unique, so each read identifies the write that it observed. The write order is only partially known: nil
//! comes first, and a read-modify-write immediately follows the version that it read. Versions linked this way form
//! chains.
//!
//! ```text
//! T0: read x -> nil, write x 1
//! T1: read x -> 1, write x 2      chain: nil, 1, 2
//! T2: write x 3                   chain: 3, which comes after the chain of nil
//! T3: write x 4                   chain: 4, before or after 3
//! ```
//!
//! Under real-time order, a chain also precedes every write that began after one of its members finished. Otherwise the
//! order between chains is unknown, and deciding whether a serial order exists is NP-complete (Papadimitriou, JACM
//! 1979).

use super::dependencies::Dependencies;
use super::external_reads::{ExternalReads, TransactionAccess};
use super::graph::label;
use super::history::{NEVER, StepEffect, TransactionHistory};
use super::read_anomalies::ObservedRead;
use super::write_index::{ValueWriter, WriteIndex};
use crate::verdict::StopSignal;

/// Sentinel for "no version" or "no transaction".
const NONE: u32 = u32::MAX;

/// A value that a register held between two transactions.
#[derive(Clone, Copy, Debug)]
struct Version {
    key: u32,
    /// The transaction that wrote the version; [`NONE`] for the initial nil.
    writer: u32,
    /// The version that `writer` read before writing this one, or [`NONE`].
    previous: u32,
    /// The first transaction that read this version and overwrote it, or [`NONE`].
    overwriter: u32,
    /// The version written by `overwriter`, or [`NONE`].
    next: u32,
    /// The earliest return time of any transaction that wrote or read this version.
    returned: u64,
    /// The first version in this version's read-modify-write chain.
    head: u32,
    /// The last version in this version's read-modify-write chain.
    tail: u32,
}

/// A committed read of a known version.
#[derive(Clone, Copy, Debug)]
struct VersionRead {
    reader: u32,
    version: u32,
    /// True if the reader also wrote the key.
    writes: bool,
}

/// The working state for inferring register version orders.
struct RegisterVersions<'h> {
    history: &'h TransactionHistory,
    stop: &'h StopSignal<'h>,
    writes: WriteIndex,
    /// All versions: first each key's initial version, indexed by key, then the written versions.
    versions: Vec<Version>,
    /// For each step, the version that it wrote, or [`NONE`].
    version_of_step: Vec<u32>,
    reads: Vec<VersionRead>,
    dependencies: Dependencies<'h>,
}

/// Infers the dependencies in a register history. The result is incomplete if the check was stopped.
pub(super) fn infer<'h>(history: &'h TransactionHistory, stop: &'h StopSignal<'h>) -> Dependencies<'h> {
    let mut versions = RegisterVersions {
        history,
        stop,
        writes: WriteIndex::new(history),
        versions: Vec::new(),
        version_of_step: vec![NONE; history.steps.len()],
        reads: Vec::new(),
        dependencies: Dependencies::new(history),
    };
    versions.find_versions();
    versions.find_reads();
    versions.find_chains();
    versions.add_anti_dependencies();
    versions.add_edges_after_initial_chains();
    if history.has_times() {
        versions.add_edges_of_real_time();
    }
    Dependencies { writes: Some(versions.writes), ..versions.dependencies }
}

impl RegisterVersions<'_> {
    fn add_version(&mut self, key: u32, writer: u32) -> u32 {
        let version = u32::try_from(self.versions.len()).expect("keys and steps fit into 32 bits");
        let returned = if writer == NONE { NEVER } else { self.history.stored(writer).returned };
        let (previous, overwriter, next, head, tail) = (NONE, NONE, NONE, version, version);
        self.versions.push(Version { key, writer, previous, overwriter, next, returned, head, tail });
        version
    }

    fn find_versions(&mut self) {
        let history = self.history;
        for key in 0..u32::try_from(history.keys.len()).expect("keys are numbered in 32 bits") {
            self.add_version(key, NONE);
        }
        if let Some((key, value)) = self.writes.repeated().min() {
            let again = if history.initial_state(key) == [value] {
                "after it began with that value"
            } else {
                "more than once"
            };
            let (key, value) = (history.key(key), history.value(value));
            self.dependencies.unknown_order = Some(format!(
                "{value} was written to {key} {again}, so a read of it does not identify its writer"
            ));
        }
        for (at, step) in (0u32..).zip(&history.steps) {
            let StepEffect::Write(value) = history.effect(*step) else { continue };
            let id = self.writes.transaction(at);
            let is_last = history.write_steps_within(id, step.key, at + 1..u32::MAX).next().is_none();
            if is_last && self.writes.writer(step.key, value) == ValueWriter::Step(at) {
                self.version_of_step[at as usize] = self.add_version(step.key, id);
            }
        }
    }

    fn find_reads(&mut self) {
        let mut external_reads = ExternalReads::new(self.history);
        for id in self.history.committed() {
            if self.stop.is_set_after(self.history.steps(id).len()) {
                return;
            }
            for access in external_reads.find(id) {
                if let Some(at) = access.contradiction {
                    self.dependencies.anomalies.internal(id, access.key, at);
                } else if let Some(observed) = access.external
                    && let Some(version) =
                        self.observed_version(ObservedRead { reader: id, key: access.key, observed })
                {
                    self.add_read(id, access, version);
                }
            }
        }
    }

    /// Returns the version that a read observed. Returns `None` if the writer is ambiguous, or after recording an
    /// anomaly.
    fn observed_version(&mut self, read: ObservedRead<'_>) -> Option<u32> {
        let Some(value) = read.observed.first() else { return Some(read.key) };
        let anomalies = &mut self.dependencies.anomalies;
        match self.writes.writer(read.key, *value) {
            ValueWriter::Missing => anomalies.phantom(read, *value),
            ValueWriter::Aborted(step) => {
                anomalies.aborted_read(read, *value, self.writes.transaction(step));
            }
            ValueWriter::Several => {}
            ValueWriter::Step(step) => {
                let writer = self.writes.transaction(step);
                self.dependencies.took_effect[writer as usize] = true;
                if writer == read.reader {
                    anomalies.future_read(read, *value, &self.writes);
                } else if let Some(later) =
                    self.history.write_steps_within(writer, read.key, step + 1..u32::MAX).next()
                {
                    anomalies.intermediate(read, writer, later);
                } else {
                    return Some(self.version_of_step[step as usize]);
                }
            }
        }
        None
    }

    fn add_read(&mut self, reader: u32, access: &TransactionAccess<'_>, version: u32) {
        self.reads.push(VersionRead { reader, version, writes: !access.writes.is_empty() });
        let edges = &mut self.dependencies.edges;
        let observed = &mut self.versions[version as usize];
        observed.returned = observed.returned.min(self.history.stored(reader).returned);
        if observed.writer != NONE {
            edges.push(observed.writer, reader, label::WR);
        }
        let Some(last) = access.writes.last() else { return };
        let next = self.version_of_step[*last];
        if next != NONE {
            self.versions[next as usize].previous = version;
        }
        let observed = &mut self.versions[version as usize];
        if observed.overwriter == NONE {
            (observed.overwriter, observed.next) = (reader, next);
        } else {
            // Two transactions overwrote the same version, and only one of them can immediately follow it.
            edges.push(observed.overwriter, reader, label::WW_IF_SNAPSHOTS);
        }
    }

    /// Computes the head and tail of each read-modify-write chain.
    fn find_chains(&mut self) {
        for head in 0..u32::try_from(self.versions.len()).expect("versions fit into 32 bits") {
            if !self.is_head(head) {
                continue;
            }
            let mut chain = vec![head];
            let mut tail = head;
            while self.versions[tail as usize].next != NONE {
                tail = self.versions[tail as usize].next;
                chain.push(tail);
            }
            for version in chain {
                (self.versions[version as usize].head, self.versions[version as usize].tail) = (head, tail);
            }
        }
    }

    /// Returns true if `version` starts a read-modify-write chain: its writer either did not read the key, or was not
    /// the first to overwrite the version that it read.
    fn is_head(&self, version: u32) -> bool {
        let previous = self.versions[version as usize].previous;
        previous == NONE || self.versions[previous as usize].next != version
    }

    /// Adds an edge from each reader of a version to the transaction that overwrote the version.
    fn add_anti_dependencies(&mut self) {
        for VersionRead { reader, version, .. } in &self.reads {
            let overwriter = self.versions[*version as usize].overwriter;
            if overwriter != NONE {
                self.dependencies.edges.push(*reader, overwriter, label::RW);
            }
        }
    }

    /// Orders each key's initial version chain before all other writes to that key, using one helper node per key.
    fn add_edges_after_initial_chains(&mut self) {
        let keys = self.history.keys.len();
        let mut is_initial = vec![false; self.versions.len()];
        let mut helpers = Vec::with_capacity(keys);
        for key in 0..keys {
            let mut version = key;
            let last_writer = loop {
                is_initial[version] = true;
                let Version { overwriter, next, writer, .. } = self.versions[version];
                if next == NONE {
                    break if overwriter == NONE { writer } else { overwriter };
                }
                version = next as usize;
            };
            let helper = self.dependencies.add_helper();
            helpers.push(helper);
            if last_writer != NONE {
                self.dependencies.edges.push(last_writer, helper, label::WW_IF_SNAPSHOTS);
            }
        }
        for VersionRead { reader, version, writes } in &self.reads {
            let observed = &self.versions[*version as usize];
            if is_initial[*version as usize] && observed.overwriter == NONE && !writes {
                self.dependencies.edges.push(*reader, helpers[observed.key as usize], label::RW);
            }
        }
        let mut initial_writers: Vec<(u32, u32)> = Vec::new();
        for (version, _) in self.versions.iter().zip(&is_initial).filter(|(_, is_initial)| **is_initial) {
            let writers = [version.writer, version.overwriter].into_iter().filter(|id| *id != NONE);
            initial_writers.extend(writers.map(|id| (id, version.key)));
        }
        initial_writers.sort_unstable();
        for (at, step) in (0u32..).zip(&self.history.steps) {
            let id = self.writes.transaction(at);
            let writes = matches!(self.history.effect(*step), StepEffect::Write(_));
            if writes
                && self.dependencies.took_effect[id as usize]
                && initial_writers.binary_search(&(id, step.key)).is_err()
            {
                self.dependencies.edges.push(helpers[step.key as usize], id, label::FROM_HELPER);
            }
        }
    }

    /// Adds the edges implied by real-time order: from each version chain to every write to its key that began after a
    /// member of the chain finished.
    fn add_edges_of_real_time(&mut self) {
        let helper_of_tail = self.add_timelines();
        for (tail, helper) in helper_of_tail.iter().enumerate().filter(|(_, helper)| **helper != NONE) {
            let Version { writer, overwriter, .. } = self.versions[tail];
            let last = if overwriter == NONE { writer } else { overwriter };
            if last != NONE {
                self.dependencies.edges.push(last, *helper, label::WW_IF_REAL_TIME);
            }
        }
        for VersionRead { reader, version, writes } in &self.reads {
            let helper = helper_of_tail[*version as usize];
            if helper != NONE && !writes {
                self.dependencies.edges.push(*reader, helper, label::RW_IF_REAL_TIME);
            }
        }
    }

    /// Adds a timeline of helper nodes for each key, with one node per version chain in order of earliest return, and
    /// edges to the writes that began later. Returns the helper node for each chain's last version, and [`NONE`] for
    /// other versions.
    fn add_timelines(&mut self) -> Vec<u32> {
        let earliest = self.earliest_returns();
        // `ends` lists the chains by key and earliest return. `begins` lists their first writers by key and invocation.
        let mut ends: Vec<(u32, u64, u32)> = Vec::new();
        let mut begins: Vec<(u32, u64, u32)> = Vec::new();
        for (number, version) in (0u32..).zip(&self.versions) {
            let end = earliest[number as usize];
            // If a member of a chain finished before the first writer began, the chain is a cycle already.
            let head = self.versions[version.head as usize].writer;
            let is_possible = head == NONE || end >= self.history.stored(head).invoked;
            if version.tail == number && end != NEVER && is_possible {
                ends.push((version.key, end, number));
            }
            let took_effect =
                version.writer != NONE && self.dependencies.took_effect[version.writer as usize];
            if took_effect && version.head == number {
                begins.push((version.key, self.history.stored(version.writer).invoked, version.writer));
            }
        }
        ends.sort_unstable();
        begins.sort_unstable();
        let mut helper_of_tail = vec![NONE; self.versions.len()];
        let (mut ends, mut latest) = (ends.into_iter().peekable(), (NONE, NONE));
        for (key, invoked, writer) in begins {
            while let Some((end_key, _, tail)) =
                ends.next_if(|(end_key, end, _)| (*end_key, *end) < (key, invoked))
            {
                let helper = self.dependencies.add_helper();
                helper_of_tail[tail as usize] = helper;
                if latest.0 == end_key {
                    self.dependencies.edges.push(latest.1, helper, label::FROM_HELPER);
                }
                latest = (end_key, helper);
            }
            if latest.0 == key {
                self.dependencies.edges.push(latest.1, writer, label::FROM_HELPER);
            }
        }
        helper_of_tail
    }

    /// Returns the earliest return time in each version chain, indexed by the chain's last version.
    fn earliest_returns(&self) -> Vec<u64> {
        let mut earliest = vec![NEVER; self.versions.len()];
        for version in &self.versions {
            let chain = &mut earliest[version.tail as usize];
            *chain = (*chain).min(version.returned);
        }
        earliest
    }
}
