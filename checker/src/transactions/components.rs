//! Finds the strongly connected components of a dependency graph by implementing petgraph's traits for it.
//!
//! This uses Kosaraju's algorithm. Tarjan's algorithm needs no reversed graph, but petgraph implements it recursively
//! and a path may have millions of nodes. Most nodes are far from any cycle, so they are filtered out first.

use std::collections::VecDeque;
use std::iter::{Copied, Zip};
use std::mem;
use std::slice::Iter;

use petgraph::Direction;
use petgraph::algo::kosaraju_scc;
use petgraph::visit::{
    GraphBase, IntoNeighbors, IntoNeighborsDirected, IntoNodeIdentifiers, VisitMap, Visitable,
};

use super::graph::DependencyGraph;
use crate::sort::SharedSort;

/// Returns the strongly connected components with more than one node, using only edges that match `mask`. Each
/// component's nodes are sorted, and components are ordered by their first node.
pub(super) fn strongly_connected(graph: &DependencyGraph, mask: u16) -> Vec<Vec<u32>> {
    let is_left_out = far_from_cycles(graph, mask);
    let nodes: Vec<u32> = (0..graph.nodes()).filter(|node| !is_left_out[*node as usize]).collect();
    if nodes.is_empty() {
        return Vec::new();
    }
    let reversed = graph.reversed(&nodes, mask);
    let mut components = kosaraju_scc(&MaskedGraph {
        forward: graph,
        reversed: &reversed,
        mask,
        nodes: &nodes,
        is_left_out: &is_left_out,
    });
    components.retain(|nodes| nodes.len() > 1);
    for nodes in &mut components {
        nodes.sort_unstable();
    }
    components.sort_shared_by_key(|nodes| nodes[0]);
    components
}

/// Marks nodes that are definitely not on a cycle. Unmarked nodes may or may not be on one.
///
/// The nodes are sorted topologically. When a cycle blocks progress, the first remaining node is emitted anyway, and
/// its remaining incoming edges become back edges. Every node on a cycle lies between the endpoints of a back edge.
fn far_from_cycles(graph: &DependencyGraph, mask: u16) -> Vec<bool> {
    // Each node's in-degree from nodes not yet emitted; 0 once the node itself is emitted.
    let mut waiting = graph.incoming(mask);
    let mut ready: VecDeque<u32> = (0..graph.nodes()).filter(|node| waiting[*node as usize] == 0).collect();
    let mut is_far = vec![false; waiting.len()];
    // The number of back edges that span the current position.
    let mut backward = 0;
    for first in 0..=graph.nodes() {
        while let Some(node) = ready.pop_front() {
            is_far[node as usize] = backward == 0;
            for (target, _) in graph.edges(node).filter(|(_, label)| label & mask != 0) {
                match &mut waiting[target as usize] {
                    0 => backward -= 1,
                    left => {
                        *left -= 1;
                        if *left == 0 {
                            ready.push_back(target);
                        }
                    }
                }
            }
        }
        if let Some(left) = waiting.get_mut(first as usize).filter(|left| **left > 0) {
            backward += mem::take(left);
            ready.push_back(first);
        }
    }
    assert_eq!(backward, 0, "every node has its place");
    is_far
}

/// A view of a graph restricted to a node subset and an edge label mask, traversable in both directions.
struct MaskedGraph<'g> {
    forward: &'g DependencyGraph,
    reversed: &'g DependencyGraph,
    mask: u16,
    nodes: &'g [u32],
    /// For each node in the full graph, whether it is excluded from `nodes`. Excluded nodes start out as visited, so
    /// traversals skip them.
    is_left_out: &'g [bool],
}

/// An iterator over a node's successors along edges that match a label mask.
struct Neighbors<'g> {
    edges: Zip<Copied<Iter<'g, u32>>, Copied<Iter<'g, u16>>>,
    mask: u16,
}

impl Iterator for Neighbors<'_> {
    type Item = u32;

    fn next(&mut self) -> Option<u32> {
        self.edges.find(|(_, label)| label & self.mask != 0).map(|(target, _)| target)
    }
}

/// For each node, true if a traversal has visited it.
struct VisitedNodes(Vec<bool>);

impl VisitMap<u32> for VisitedNodes {
    fn visit(&mut self, node: u32) -> bool {
        !mem::replace(&mut self.0[node as usize], true)
    }

    fn is_visited(&self, node: &u32) -> bool {
        self.0[*node as usize]
    }

    fn unvisit(&mut self, node: u32) -> bool {
        mem::take(&mut self.0[node as usize])
    }
}

impl GraphBase for MaskedGraph<'_> {
    type EdgeId = (u32, u32);
    type NodeId = u32;
}

impl<'g> IntoNodeIdentifiers for &MaskedGraph<'g> {
    type NodeIdentifiers = Copied<Iter<'g, u32>>;

    fn node_identifiers(self) -> Self::NodeIdentifiers {
        self.nodes.iter().copied()
    }
}

impl<'g> IntoNeighbors for &MaskedGraph<'g> {
    type Neighbors = Neighbors<'g>;

    fn neighbors(self, node: u32) -> Neighbors<'g> {
        self.neighbors_directed(node, Direction::Outgoing)
    }
}

impl<'g> IntoNeighborsDirected for &MaskedGraph<'g> {
    type NeighborsDirected = Neighbors<'g>;

    #[inline]
    fn neighbors_directed(self, node: u32, direction: Direction) -> Neighbors<'g> {
        let graph = match direction {
            Direction::Outgoing => self.forward,
            Direction::Incoming => self.reversed,
        };
        let edges = graph.targets(node).iter().copied().zip(graph.labels(node).iter().copied());
        Neighbors { edges, mask: self.mask }
    }
}

impl Visitable for MaskedGraph<'_> {
    type Map = VisitedNodes;

    fn reset_map(&self, visited: &mut VisitedNodes) {
        visited.0.copy_from_slice(self.is_left_out);
    }

    fn visit_map(&self) -> VisitedNodes {
        #[cfg(test)]
        tests::TRAVERSALS.set(tests::TRAVERSALS.get() + 1);
        VisitedNodes(self.is_left_out.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::super::graph::{EdgeList, label};
    use super::super::{Datatype, IsolationLevel, MicroOperation, Transaction, TransactionHistory, check};
    use super::*;
    use crate::{Bounds, Completion, ProcessId, Value};

    thread_local! {
        /// Counts the visit maps that petgraph's traversals have requested.
        pub(super) static TRAVERSALS: Cell<usize> = const { Cell::new(0) };
    }

    #[test]
    fn cycles_of_transactions_are_found_through_petgraph() {
        let mut history = TransactionHistory::builder(Datatype::ListAppend);
        for (process, read, written) in [(0, "x", "y"), (1, "y", "x")] {
            let micro_operations =
                vec![MicroOperation::read(read, Value::list([1])), MicroOperation::append(written, 1)];
            let (process, completion) = (ProcessId(process), Completion::Ok(()));
            let transaction =
                Transaction { process, micro_operations, invoked: 0, returned: Some(9), completion };
            history.push(&transaction).unwrap();
        }
        let history = history.build().unwrap();
        // The first level is checked with a commit order, the second with the full dependency graph.
        for level in [IsolationLevel::ReadCommitted, IsolationLevel::StrictSerializable] {
            TRAVERSALS.set(0);
            let violations = check(&history, level, &Bounds::default()).outcome.violations;
            assert_eq!((violations[0].kind.as_str(), violations[0].edges.len()), ("G1c", 2));
            assert!(TRAVERSALS.get() > 0, "the cycle at {level} was found without petgraph");
        }
    }

    #[test]
    fn the_nodes_between_two_cycles_are_left_out() {
        let mut edges = EdgeList::default();
        for (from, to) in (0..7).map(|node| (node, node + 1)).chain([(2, 1), (6, 5)]) {
            edges.push(from, to, label::WW);
        }
        let is_far = far_from_cycles(&DependencyGraph::new(8, &edges), label::WW);
        assert_eq!(is_far, [true, false, false, true, true, false, false, true]);
    }

    #[test]
    fn components_are_the_nodes_that_reach_each_other_in_all_small_graphs() {
        const NODES: u32 = 4;
        let pairs: Vec<(u32, u32)> =
            (0..NODES * NODES).map(|at| (at / NODES, at % NODES)).filter(|(from, to)| from != to).collect();
        for chosen in 0..1_u32 << pairs.len() {
            let mut edges = EdgeList::default();
            // For each node, one bit for each node that it reaches.
            let mut reached: Vec<u32> = (0..NODES).map(|node| 1 << node).collect();
            for (at, (from, to)) in pairs.iter().enumerate() {
                let is_chosen = chosen >> at & 1 == 1;
                edges.push(*from, *to, if is_chosen { label::WW } else { label::RW });
                reached[*from as usize] |= u32::from(is_chosen) << to;
            }
            for via in 0..NODES as usize {
                let further = reached[via];
                reached.iter_mut().filter(|bits| **bits >> via & 1 == 1).for_each(|bits| *bits |= further);
            }
            let component = |node: u32| -> Vec<u32> {
                (0..NODES).filter(|other| reached[*other as usize] == reached[node as usize]).collect()
            };
            let expected: Vec<Vec<u32>> = (0..NODES)
                .filter(|node| component(*node)[0] == *node)
                .map(component)
                .filter(|nodes| nodes.len() > 1)
                .collect();
            let graph = DependencyGraph::new(NODES as usize, &edges);
            assert_eq!(strongly_connected(&graph, label::WW), expected, "{chosen:b}");
        }
    }
}
