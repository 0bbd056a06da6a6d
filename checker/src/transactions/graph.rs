//! Dependency graphs of millions of nodes, in compressed sparse rows, and their topological order.
//!
//! The nodes are the transactions, then helper nodes. A helper node stands for "every transaction after this point",
//! which keeps the number of edges linear: an edge from T0 into a helper node and its edges to T5 … T9 replace five
//! edges.

use std::ops::Range;

/// The labels of edges, one bit each, so that a mask selects several.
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
    /// An edge out of a helper node. It continues the edge that leads into the helper node, and has the same meaning.
    pub(crate) const FROM_HELPER: u16 = 32;
    /// A write dependency that holds only if the version order follows real-time order.
    pub(crate) const WW_IF_REAL_TIME: u16 = 64;
    /// An anti-dependency that holds only if the version order follows real-time order.
    pub(crate) const RW_IF_REAL_TIME: u16 = 128;
    /// A write dependency that holds only under snapshot isolation and stronger levels: the first transaction read the
    /// version that it overwrote, so that no other write can stand between the two.
    pub(crate) const WW_IF_SNAPSHOTS: u16 = 256;
    /// An edge of a commit order: a read must not miss the first transaction, and observed the second.
    pub(crate) const FORCED: u16 = 512;
    /// An edge of a commit order: the process of the second transaction had observed the first.
    pub(crate) const READ_BEFORE: u16 = 1024;
    /// The labels of all anti-dependencies.
    pub(crate) const ANTI_DEPENDENCY: u16 = RW | RW_IF_REAL_TIME;
}

/// A list of labelled edges, from which a [`DependencyGraph`] is built.
#[derive(Debug, Default)]
pub(super) struct EdgeList {
    edges: Vec<(u32, u32, u16)>,
}

impl EdgeList {
    /// Adds an edge, unless it leads from a node to itself.
    pub(super) fn push(&mut self, from: u32, to: u32, label: u16) {
        debug_assert!(label.is_power_of_two(), "an edge has one label");
        if from != to {
            self.edges.push((from, to, label));
        }
    }
}

/// A directed graph with labelled edges, in compressed sparse rows.
#[derive(Clone, Debug, Default)]
pub(super) struct DependencyGraph {
    offsets: Vec<u32>,
    targets: Vec<u32>,
    labels: Vec<u16>,
}

impl DependencyGraph {
    /// Builds a graph of nodes that are numbered from 0.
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

    /// Returns the graph of the edges that leave some nodes and whose labels are in the mask, each in the opposite direction.
    pub(super) fn reversed(&self, nodes: &[u32], mask: u16) -> Self {
        // The offset of a node begins at the end of its row, and moves to the start as the row is filled.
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

    /// Returns the graph of some nodes, numbered from 0, with the edges between them whose labels are in the mask. `number` returns
    /// the new number of a node, or `None` if it is not among them.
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

    /// Returns true if the labels of all edges are in the mask.
    pub(super) fn has_only(&self, mask: u16) -> bool {
        self.labels.iter().fold(0, |all, label| all | label) & !mask == 0
    }

    pub(super) fn nodes(&self) -> u32 {
        u32::try_from(self.offsets.len() - 1).expect("nodes are numbered in 32 bits")
    }

    fn row(&self, node: u32) -> Range<usize> {
        self.offsets[node as usize] as usize..self.offsets[node as usize + 1] as usize
    }

    /// Returns the nodes to which the edges of a node lead.
    pub(super) fn targets(&self, node: u32) -> &[u32] {
        &self.targets[self.row(node)]
    }

    /// Returns the labels of the edges of a node, in the order of [`Self::targets`].
    pub(super) fn labels(&self, node: u32) -> &[u16] {
        &self.labels[self.row(node)]
    }

    /// Returns the edges of a node, each as its target and its label.
    #[inline]
    pub(super) fn edges(&self, node: u32) -> impl Iterator<Item = (u32, u16)> + '_ {
        self.targets(node).iter().copied().zip(self.labels(node).iter().copied())
    }

    /// Returns for each node the number of edges that lead to it and whose labels are in the mask.
    pub(super) fn incoming(&self, mask: u16) -> Vec<u32> {
        let mut incoming = vec![0u32; self.nodes() as usize];
        for (target, label) in self.targets.iter().zip(&self.labels) {
            incoming[*target as usize] += u32::from(label & mask != 0);
        }
        incoming
    }

    /// Returns a topological order of the nodes, over the edges whose labels are in the mask (Kahn 1962). Nodes on
    /// cycles, and nodes that a cycle leads to, are missing.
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
    fn a_topological_order_puts_each_node_behind_its_predecessors() {
        assert_eq!(topological_order(5, &[(3, 1), (1, 0), (3, 0), (0, 4)]), [2, 3, 1, 0, 4]);
    }

    #[test]
    fn a_topological_order_leaves_out_cycles_and_what_they_lead_to() {
        assert_eq!(topological_order(4, &[(0, 1), (1, 2), (2, 1), (2, 3)]), [0]);
    }
}
