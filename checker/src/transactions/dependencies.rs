//! The output of dependency inference: the graph edges that cycle detection runs on.

use super::graph::EdgeList;
use super::history::TransactionHistory;
use super::read_anomalies::ReadAnomalies;
use super::write_index::WriteIndex;
use crate::history::OpId;

/// A history's inferred dependencies, and the anomalies found during inference.
#[derive(Debug)]
pub(super) struct Dependencies<'h> {
    /// For each transaction, whether it definitely took effect: it committed, or a read observed its write.
    pub(super) took_effect: Vec<bool>,
    /// The graph's node count. Transactions are numbered first, then helper nodes.
    pub(super) nodes: u32,
    pub(super) edges: EdgeList,
    /// The anomalies found in individual reads.
    pub(super) anomalies: ReadAnomalies<'h>,
    /// A human-readable reason why the version order is only partially known, if so.
    pub(super) unknown_order: Option<String>,
    /// The `(key, transaction)` of each write that took effect but has an unknown position in the version order.
    pub(super) unordered_writes: Vec<(u32, u32)>,
    /// The index of all writes, once the inference is done.
    pub(super) writes: Option<WriteIndex>,
}

impl<'h> Dependencies<'h> {
    /// Creates an empty dependency set for `history`.
    pub(super) fn new(history: &'h TransactionHistory) -> Self {
        let nodes = history.count();
        Self {
            took_effect: (0..nodes).map(|id| history.is_committed(id)).collect(),
            nodes,
            edges: EdgeList::default(),
            anomalies: ReadAnomalies::new(history),
            unknown_order: None,
            unordered_writes: Vec::new(),
            writes: None,
        }
    }

    /// Adds a helper node to the graph and returns its index.
    pub(super) fn add_helper(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Filters `nodes` down to the transactions that took effect, preserving order.
    pub(super) fn effective_transactions(&self, nodes: &[u32]) -> Vec<OpId> {
        let took_effect = |node: &&u32| self.took_effect.get(**node as usize) == Some(&true);
        nodes.iter().filter(took_effect).copied().map(OpId).collect()
    }
}
