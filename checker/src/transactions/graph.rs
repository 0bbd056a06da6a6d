//! Dependency graphs in compressed sparse row format, sized for millions of nodes, with topological sorting.
//!
//! Transactions are numbered first, followed by helper nodes. A helper node represents "every transaction after this
//! point", which keeps the edge count linear: if a helper node points to T5 … T9, one edge from T0 to the helper
//! replaces five direct edges.

use std::ops::Range;

/// Edge labels. Each is a single bit, so labels can be combined into masks.
pub(super) mod label {
    /// Write dependency: the first transaction wrote a version, the second a later one.
    pub(crate) const WW: u16 = 1;
    /// Read dependency: the second transaction observed what the first wrote.
    pub(crate) const WR: u16 = 2;
    /// Anti-dependency: the second transaction overwrote what the first observed.
    pub(crate) const RW: u16 = 4;
    /// Session order: one process issued both transactions, in this order.
    pub(crate) const SESSION: u16 = 8;
    /// Real-time order: the first transaction finished before the second began.
    pub(crate) const REAL_TIME: u16 = 16;
    /// An edge out of a helper node. It inherits the meaning of the edge that led into the helper node.
    pub(crate) const FROM_HELPER: u16 = 32;
    /// A write dependency that holds only if the version order follows real-time order.
    pub(crate) const WW_IF_REAL_TIME: u16 = 64;
    /// An anti-dependency that holds only if the version order follows real-time order.
    pub(crate) const RW_IF_REAL_TIME: u16 = 128;
    /// A write dependency that holds only under snapshot isolation or stronger: the first transaction read the version
    /// that it overwrote, so no other write can come in between.
    pub(crate) const WW_IF_SNAPSHOTS: u16 = 256;
    /// Commit order edge: the first transaction must be visible to a read that observed the second.
    pub(crate) const FORCED: u16 = 512;
    /// Commit order edge: the second transaction's process had previously observed the first.
    pub(crate) const READ_BEFORE: u16 = 1024;
    /// The mask of all anti-dependency labels.
    pub(crate) const ANTI_DEPENDENCY: u16 = RW | RW_IF_REAL_TIME;
}

/// A list of labelled edges, from which a [`DependencyGraph`] is built.
#[derive(Debug, Default)]
pub(super) struct EdgeList {
    edges: Vec<(u32, u32, u16)>,
}

impl EdgeList {
    /// Adds an edge, ignoring self-loops.
    pub(super) fn push(&mut self, from: u32, to: u32, label: u16) {
        debug_assert!(label.is_power_of_two(), "an edge has one label");
        if from != to {
            self.edges.push((from, to, label));
        }
    }
}

/// A directed graph with labelled edges, in compressed sparse row format.
#[derive(Clone, Debug, Default)]
pub(super) struct DependencyGraph {
    offsets: Vec<u32>,
    targets: Vec<u32>,
    labels: Vec<u16>,
}

impl DependencyGraph {
    /// Builds a graph on the nodes `0..nodes`.
    pub(super) fn new(nodes: usize, edges: &EdgeList) -> Self {
        let mut offsets = vec![0u32; nodes + 1];
        for (from, ..) in &edges.edges {
            offsets[*from as usize + 1] += 1;
        }
        for node in 0..nodes {
            offsets[node + 1] =
                offsets[node + 1].checked_add(offsets[node]).expect("a few edges per step of a transaction");
        }
        let count = offsets[nodes] as usize;
        let (mut targets, mut labels) = (vec![0u32; count], vec![0u16; count]);
        let mut next = offsets.clone();
        for (from, to, label) in &edges.edges {
            let at = &mut next[*from as usize];
            (targets[*at as usize], labels[*at as usize]) = (*to, *label);
            *at += 1;
        }
        Self { offsets, targets, labels }
    }

    /// Returns the transposed graph, restricted to edges that leave `nodes` and match `mask`.
    pub(super) fn reversed(&self, nodes: &[u32], mask: u16) -> Self {
        // Each node's offset starts at the end of its row and is decremented as the row is filled.
        let mut offsets = vec![0u32; self.offsets.len()];
        for from in nodes {
            for (to, label) in self.edges(*from) {
                offsets[to as usize] += u32::from(label & mask != 0);
            }
        }
        let mut count = 0;
        for offset in &mut offsets {
            count += *offset;
            *offset = count;
        }
        let (mut targets, mut labels) = (vec![0u32; count as usize], vec![0u16; count as usize]);
        for from in nodes {
            for (to, label) in self.edges(*from).filter(|(_, label)| label & mask != 0) {
                let at = &mut offsets[to as usize];
                *at -= 1;
                (targets[*at as usize], labels[*at as usize]) = (*from, label);
            }
        }
        Self { offsets, targets, labels }
    }

    /// Returns the subgraph induced by `nodes`, renumbered from 0, with only the edges that match `mask`. `number` maps
    /// a node to its new index, or to `None` if it is excluded.
    pub(super) fn restricted(&self, nodes: &[u32], mask: u16, number: impl Fn(u32) -> Option<u32>) -> Self {
        let count_max = nodes.iter().map(|node| self.row(*node).len()).sum();
        let (mut targets, mut labels) = (Vec::with_capacity(count_max), Vec::with_capacity(count_max));
        let mut offsets = Vec::with_capacity(nodes.len() + 1);
        offsets.push(0);
        for from in nodes {
            for (to, label) in self.edges(*from).filter(|(_, label)| label & mask != 0) {
                if let Some(to) = number(to) {
                    targets.push(to);
                    labels.push(label);
                }
            }
            offsets.push(u32::try_from(targets.len()).expect("a part has no more edges than the whole"));
        }
        Self { offsets, targets, labels }
    }

    /// Returns true if every edge's label is in `mask`.
    pub(super) fn has_only(&self, mask: u16) -> bool {
        self.labels.iter().fold(0, |all, label| all | label) & !mask == 0
    }

    pub(super) fn nodes(&self) -> u32 {
        u32::try_from(self.offsets.len() - 1).expect("nodes are numbered in 32 bits")
    }

    fn row(&self, node: u32) -> Range<usize> {
        self.offsets[node as usize] as usize..self.offsets[node as usize + 1] as usize
    }

    /// Returns a node's successors.
    pub(super) fn targets(&self, node: u32) -> &[u32] {
        &self.targets[self.row(node)]
    }

    /// Returns the labels of a node's outgoing edges, parallel to [`Self::targets`].
    pub(super) fn labels(&self, node: u32) -> &[u16] {
        &self.labels[self.row(node)]
    }

    /// Iterates over a node's outgoing edges as `(target, label)` pairs.
    #[inline]
    pub(super) fn edges(&self, node: u32) -> impl Iterator<Item = (u32, u16)> + '_ {
        self.targets(node).iter().copied().zip(self.labels(node).iter().copied())
    }

    /// Returns each node's in-degree, counting only edges that match `mask`.
    pub(super) fn incoming(&self, mask: u16) -> Vec<u32> {
        let mut incoming = vec![0u32; self.nodes() as usize];
        for (target, label) in self.targets.iter().zip(&self.labels) {
            incoming[*target as usize] += u32::from(label & mask != 0);
        }
        incoming
    }

    /// Sorts the nodes topologically using only edges that match `mask` (Kahn 1962). Nodes on or reachable from a cycle
    /// are omitted.
    pub(super) fn topological_order(&self, mask: u16) -> Vec<u32> {
        let nodes = self.nodes();
        let mut incoming = self.incoming(mask);
        let mut order = Vec::with_capacity(nodes as usize);
        order.extend((0..nodes).filter(|node| incoming[*node as usize] == 0));
        let mut at = 0;
        while let Some(node) = order.get(at).copied() {
            at += 1;
            for (target, _) in self.edges(node).filter(|(_, label)| label & mask != 0) {
                let left = &mut incoming[target as usize];
                *left -= 1;
                if *left == 0 {
                    order.push(target);
                }
            }
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topological_order(nodes: u32, edges: &[(u32, u32)]) -> Vec<u32> {
        let mut list = EdgeList::default();
        edges.iter().for_each(|(from, to)| list.push(*from, *to, label::WW));
        DependencyGraph::new(nodes as usize, &list).topological_order(label::WW)
    }

    #[test]
    fn a_topological_order_puts_each_node_after_its_predecessors() {
        assert_eq!(topological_order(5, &[(3, 1), (1, 0), (3, 0), (0, 4)]), [2, 3, 1, 0, 4]);
    }

    #[test]
    fn a_topological_order_leaves_out_cycles_and_what_they_lead_to() {
        assert_eq!(topological_order(4, &[(0, 1), (1, 2), (2, 1), (2, 3)]), [0]);
    }
}
