//! The dependencies that the inference found: the edges of the graph, before any cycle is searched for.

use super::graph::EdgeList;
use super::history::TransactionHistory;
use super::read_anomalies::ReadAnomalies;
use super::write_index::WriteIndex;
use crate::history::OpId;

/// The inferred dependencies of a history, with the anomalies found on the way.
#[derive(Debug)]
pub(super) struct Dependencies<'h> {
    /// For each transaction, true if it certainly took effect: it committed, or a read observed its write.
    pub(super) took_effect: Vec<bool>,
    /// The number of nodes of the graph: transactions first, then helper nodes.
    pub(super) nodes: u32,
    pub(super) edges: EdgeList,
    /// The anomalies that single reads prove.
    pub(super) anomalies: ReadAnomalies<'h>,
    /// The reason why the order of some versions is unknown, in words.
    pub(super) unknown_order: Option<String>,
    /// The key and the transaction of each write that took effect, but whose place in the version order is open.
    pub(super) unordered_writes: Vec<(u32, u32)>,
    /// The index of all writes, once the inference is done.
    pub(super) writes: Option<WriteIndex>,
}

impl<'h> Dependencies<'h> {
    /// Returns the dependencies of a history whose reads were not examined yet: none.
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

    /// Adds a helper node and returns its number.
    pub(super) fn add_helper(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Returns the transactions among these nodes that took effect, in the same order.
    pub(super) fn effective_transactions(&self, nodes: &[u32]) -> Vec<OpId> {
        let took_effect = |node: &&u32| self.took_effect.get(**node as usize) == Some(&true);
        nodes.iter().filter(took_effect).copied().map(OpId).collect()
    }
}
