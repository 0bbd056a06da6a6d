//! Summarizes each transaction's effect on each register: the value that it first read and the value that it last
//! wrote.

use super::external_reads::ExternalReads;
use super::history::TransactionHistory;

/// Sentinel value ID for a nil register.
pub(super) const NIL: u32 = u32::MAX;
/// Sentinel value ID meaning that the transaction did not read, or did not write, the key.
pub(super) const NOTHING: u32 = u32::MAX - 1;

/// A transaction's external read of one key and its final write to that key.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyChange {
    pub(super) key: u32,
    pub(super) reads: u32,
    pub(super) writes: u32,
}

/// The per-key reads and writes of all transactions that took effect.
#[derive(Debug)]
pub(super) struct KeyChanges {
    changes: Vec<KeyChange>,
    /// Each transaction's start offset in `changes`, followed by the end offset.
    first: Vec<u32>,
}

impl KeyChanges {
    pub(super) fn new(history: &TransactionHistory, took_effect: &[bool]) -> Self {
        let (mut changes, mut first) = (Vec::new(), vec![0]);
        let mut external_reads = ExternalReads::new(history);
        for id in 0..history.count() {
            if took_effect[id as usize] {
                for access in external_reads.find(id) {
                    let observed = if history.is_committed(id) { access.external } else { None };
                    let reads = observed.map_or(NOTHING, |observed| observed.first().copied().unwrap_or(NIL));
                    let last = history.write_steps(id, access.key).next_back();
                    let writes = last.map_or(NOTHING, |step| history.written_value(step));
                    changes.push(KeyChange { key: access.key, reads, writes });
                }
            }
            first.push(u32::try_from(changes.len()).expect("fewer than steps"));
        }
        Self { changes, first }
    }

    /// Returns a transaction's per-key reads and writes.
    pub(super) fn of(&self, id: u32) -> &[KeyChange] {
        let [first, end] = [id, id + 1].map(|id| self.first[id as usize] as usize);
        &self.changes[first..end]
    }
}
