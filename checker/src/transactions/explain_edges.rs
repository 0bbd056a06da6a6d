//! Explains why one transaction must precede another, citing the transactions that prove it.
//!
//! Each explanation is rederived from the history rather than taken from the inference. It involves only the two
//! transactions, one key and at most one other read, so a user can verify it by hand.

use super::explain_register_edges;
use super::external_reads::ExternalReads;
use super::graph::label;
use super::history::{Datatype, StepEffect, TransactionHistory};
use super::read_anomalies::describe_read;
use super::shortest_cycle::TransactionEdge;
use super::write_index::{ValueWriter, WriteIndex};
use crate::hash::{HashMap, HashSet};
use crate::history::OpId;
use crate::phrases::edge;
use crate::verdict::{Edge, EdgeKind, StopSignal};

/// The values of one key that a committed transaction observed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExternalRead<'h> {
    pub(super) reader: u32,
    /// The state of the key before the reader's own writes.
    pub(super) external: &'h [u32],
    /// The longest list that the reader observed, including its own appends.
    pub(super) observed: &'h [u32],
}

/// The explanation of an edge, and the supporting transactions other than its two endpoints.
pub(super) type EdgeReason = (String, Vec<u32>);

/// Builds explanations for dependency edges between transactions.
pub(super) struct EdgeExplainer<'h> {
    pub(super) history: &'h TransactionHistory,
    /// The reads of each key accessed by the transactions being explained, sorted by reader.
    reads: HashMap<u32, Vec<ExternalRead<'h>>>,
    writes: WriteIndex,
    stop: &'h StopSignal<'h>,
}

impl<'h> EdgeExplainer<'h> {
    /// Creates an explainer that indexes the reads of every key accessed by `transactions`.
    pub(super) fn new(
        history: &'h TransactionHistory,
        transactions: &[u32],
        stop: &'h StopSignal<'h>,
    ) -> Self {
        let keys = transactions.iter().flat_map(|id| history.steps(*id)).map(|step| step.key);
        let mut reads: HashMap<u32, Vec<ExternalRead<'h>>> = keys.map(|key| (key, Vec::new())).collect();
        let mut external_reads = ExternalReads::new(history);
        let readers = if reads.is_empty() { 0 } else { history.count() };
        for reader in history.committed().take_while(|id| *id < readers) {
            for access in external_reads.find(reader) {
                if access.contradiction.is_none()
                    && let (Some(external), Some(observed)) = (access.external, access.observed)
                    && let Some(reads) = reads.get_mut(&access.key)
                {
                    reads.push(ExternalRead { reader, external, observed });
                }
            }
        }
        let writes = WriteIndex::new(history);
        if history.datatype() == Datatype::ListAppend {
            reads.values_mut().for_each(retain_prefixes);
            for (key, _) in writes.repeated() {
                reads.remove(&key);
            }
        }
        Self { history, reads, writes, stop }
    }

    /// Returns true if `values` contains `value`, or if the check was stopped.
    pub(super) fn contains(&self, values: &[u32], value: u32) -> bool {
        self.stop.is_set_after(1 + values.len()) || values.contains(&value)
    }

    /// Returns all reads of a key.
    pub(super) fn reads(&self, key: u32) -> &[ExternalRead<'h>] {
        self.reads.get(&key).map_or(&[], Vec::as_slice)
    }

    /// Returns transaction `id`'s read of `key`, if any.
    pub(super) fn read(&self, id: u32, key: u32) -> Option<ExternalRead<'h>> {
        let reads = self.reads(key);
        reads.binary_search_by_key(&id, |read| read.reader).ok().map(|at| reads[at])
    }

    /// Returns the transaction that wrote `value` to `key`, if it is unique and did not abort.
    pub(super) fn writer(&self, key: u32, value: u32) -> Option<u32> {
        match self.writes.writer(key, value) {
            ValueWriter::Step(step) => Some(self.writes.transaction(step)),
            ValueWriter::Several | ValueWriter::Aborted(_) | ValueWriter::Missing => None,
        }
    }

    /// Returns the values that a transaction writes to a key, in order.
    pub(super) fn written(&self, id: u32, key: u32) -> Vec<u32> {
        self.history.write_steps(id, key).map(|step| self.history.written_value(step)).collect()
    }

    /// Returns the keys that a transaction reads or writes, in order of first access.
    pub(super) fn keys(&self, id: u32) -> Vec<u32> {
        let mut seen = HashSet::default();
        self.history.steps(id).iter().map(|step| step.key).filter(|key| seen.insert(*key)).collect()
    }

    /// Converts a dependency graph edge into a violation edge, citing the reads and writes that prove it. Returns
    /// `None` if the check was stopped.
    pub(super) fn explain(&self, transaction_edge: TransactionEdge) -> Option<Edge> {
        let TransactionEdge { from, to, label } = transaction_edge;
        let kind = match label {
            label::WW | label::WW_IF_REAL_TIME | label::WW_IF_SNAPSHOTS => EdgeKind::WriteWrite,
            label::WR => EdgeKind::WriteRead,
            label::RW | label::RW_IF_REAL_TIME => EdgeKind::ReadWrite,
            label::SESSION => EdgeKind::Process,
            label::REAL_TIME => EdgeKind::RealTime,
            _ => unreachable!("an edge between transactions has one of these labels"),
        };
        let by_key =
            |reason: &dyn Fn(u32) -> Option<EdgeReason>| self.keys(from).into_iter().find_map(reason);
        let found = match (kind, self.history.datatype()) {
            (EdgeKind::Process, _) => {
                let process = self.history.stored(from).process;
                Some((format!("process {process} had finished T{from} when it issued T{to}"), Vec::new()))
            }
            (EdgeKind::RealTime, _) => Some((format!("T{from} finished before T{to} began"), Vec::new())),
            (EdgeKind::WriteRead, _) => by_key(&|key| self.read_dependency(key, from, to)),
            (_, Datatype::ListAppend) if label != label::WW => {
                by_key(&|key| self.missed_append(key, transaction_edge))
            }
            (_, Datatype::ListAppend) => self.order_of_appends(from, to),
            (_, Datatype::Register) => explain_register_edges::reason(self, transaction_edge),
        };
        if self.stop.is_set() {
            return None;
        }
        let Some((reason, evidence)) = found else { panic!("no reason for {transaction_edge:?}") };
        Some(edge(OpId(from), OpId(to), kind, reason, evidence.into_iter().map(OpId).collect()))
    }

    /// Explains a read dependency: `to` observed a value that `from` wrote.
    fn read_dependency(&self, key: u32, from: u32, to: u32) -> Option<EdgeReason> {
        let read = self.read(to, key)?;
        let value = *read.external.last()?;
        self.written(from, key).contains(&value).then_some(())?;
        let verb = match self.history.datatype() {
            Datatype::ListAppend => "appended",
            Datatype::Register => "wrote",
        };
        let (value, name) = (self.history.value(value), self.history.key(key));
        let read = describe_read(self.history, key, read.observed);
        Some((format!("T{from} {verb} {value} to {name}, and T{to} {read}"), Vec::new()))
    }

    /// Explains a list anti-dependency: `from` read a list without an element that `to` appended. Under snapshot
    /// isolation, this is also a write dependency if `from` appended to that list.
    fn missed_append(&self, key: u32, edge: TransactionEdge) -> Option<EdgeReason> {
        let TransactionEdge { from, to, label } = edge;
        let read = self.read(from, key)?;
        let missing =
            *self.written(to, key).iter().find(|element| !self.contains(read.external, **element))?;
        let missing = self.history.value(missing);
        let reason = if label == label::RW {
            let read = describe_read(self.history, key, read.observed);
            format!("T{from} {read}, without the {missing} that T{to} appended")
        } else {
            let own = self.history.value(*self.written(from, key).first()?);
            let read = describe_read(self.history, key, read.external);
            format!(
                "T{from} {read} and appended {own} to exactly that list, without the {missing} that \
                 T{to} appended"
            )
        };
        Some(self.with_proof_of_effect(to, reason, Vec::new()))
    }

    /// Explains a list write dependency: some read contains an element appended by `from`, while an element appended by
    /// `to` comes later or is absent.
    fn order_of_appends(&self, from: u32, to: u32) -> Option<EdgeReason> {
        let (mut both, mut one): (Option<(usize, EdgeReason)>, Option<EdgeReason>) = (None, None);
        for key in self.keys(from) {
            let (own, others) = (self.written(from, key), self.written(to, key));
            for ExternalRead { reader, observed, .. } in self.reads(key) {
                let Some(first) = observed.iter().position(|element| self.contains(&own, *element)) else {
                    continue;
                };
                let name = self.history.key(key);
                let read = || describe_read(self.history, key, observed);
                let value = |value: u32| self.history.value(value);
                if let Some(behind) =
                    observed[first..].iter().position(|element| self.contains(&others, *element))
                {
                    if both.as_ref().is_none_or(|(len, _)| observed.len() < *len) {
                        let behind = first + behind;
                        let before =
                            observed[..behind].iter().rev().find(|element| self.contains(&own, **element));
                        let own = value(*before.unwrap_or(&observed[first]));
                        let (other, read) = (value(observed[behind]), read());
                        let reason = format!(
                            "T{from} appended {own} to {name} and T{to} {other}, and T{reader} {read}"
                        );
                        both = Some((observed.len(), (reason, vec![*reader])));
                    }
                } else if let Some(missing) =
                    others.iter().rev().find(|other| !self.contains(observed, **other))
                    && one.is_none()
                {
                    let (own, other, read) = (value(observed[first]), value(*missing), read());
                    let reason = format!(
                        "T{reader} {read}, with the {own} of T{from} but without the {other} that T{to} appended"
                    );
                    one = Some((reason, vec![*reader]));
                }
            }
        }
        let one = || one.map(|(reason, evidence)| self.with_proof_of_effect(to, reason, evidence));
        both.map(|(_, reason)| reason).or_else(one)
    }

    /// If transaction `id` is indeterminate, extends the explanation with the read which proves that it took effect.
    pub(super) fn with_proof_of_effect(&self, id: u32, reason: String, mut evidence: Vec<u32>) -> EdgeReason {
        if self.history.is_committed(id) {
            return (reason, evidence);
        }
        for step in self.history.steps(id) {
            let StepEffect::Write(value) = self.history.effect(*step) else { continue };
            // If several transactions wrote the value, a read of it proves nothing about this one.
            if self.writer(step.key, value) != Some(id) {
                continue;
            }
            if let Some(read) = self.reads(step.key).iter().find(|read| self.contains(read.observed, value)) {
                evidence.push(read.reader);
                let reason = format!(
                    "{reason} (it took effect: T{} {}, with its {})",
                    read.reader,
                    describe_read(self.history, step.key, read.observed),
                    self.history.value(value)
                );
                return (reason, evidence);
            }
        }
        unreachable!("an indeterminate transaction has edges only if a read observed it")
    }
}

/// Drops reads that are not a prefix of the longest read, or all reads if the longest contains a duplicate. Dependency
/// inference ignores the same reads.
fn retain_prefixes(reads: &mut Vec<ExternalRead<'_>>) {
    let longest =
        reads.iter().rev().max_by_key(|read| read.observed.len()).map_or(&[][..], |read| read.observed);
    let mut elements = longest.to_vec();
    elements.sort_unstable();
    let unique = !elements.windows(2).any(|pair| pair[0] == pair[1]);
    reads.retain(|read| unique && longest.starts_with(read.observed));
}
