//! Subgraphs of a dependency graph, including its strongly connected components, which contain all cycles.

use super::components::strongly_connected;
use super::graph::DependencyGraph;

/// A subgraph of a dependency graph, with its nodes renumbered from 0.
#[derive(Clone, Debug)]
pub(super) struct Subgraph {
    pub(super) graph: DependencyGraph,
    /// Each node's index in the full graph, in ascending order.
    pub(super) original: Vec<u32>,
    /// True if the subgraph is known to be strongly connected.
    is_component: bool,
}

impl Subgraph {
    /// Wraps a whole graph without renumbering its nodes.
    pub(super) fn whole(graph: DependencyGraph) -> Self {
        let original = (0..graph.nodes()).collect();
        Self { graph, original, is_component: false }
    }

    /// Returns the subgraph induced by each of `parts`, keeping only edges that match `mask`. The parts must be
    /// disjoint and sorted.
    pub(super) fn split(&self, parts: &[Vec<u32>], mask: u16) -> Vec<Self> {
        // Each node's part and its index within that part. Nodes in no part get `u32::MAX`.
        let mut places = vec![(u32::MAX, 0); self.graph.nodes() as usize];
        for (part, nodes) in (0u32..).zip(parts) {
            for (number, node) in (0u32..).zip(nodes) {
                places[*node as usize] = (part, number);
            }
        }
        let mut subgraphs = Vec::with_capacity(parts.len());
        for (part, nodes) in (0u32..).zip(parts) {
            let number = |node: u32| {
                let (part_of_node, number) = places[node as usize];
                (part_of_node == part).then_some(number)
            };
            subgraphs.push(Self {
                graph: self.graph.restricted(nodes, mask, number),
                original: nodes.iter().map(|node| self.original[*node as usize]).collect(),
                is_component: false,
            });
        }
        subgraphs
    }

    /// Returns the strongly connected components with more than one node, using only edges that match `mask`. They are
    /// ordered by their first node, and together contain every cycle.
    pub(super) fn components(&self, mask: u16) -> Vec<Self> {
        if self.is_component && self.graph.has_only(mask) {
            return vec![self.clone()];
        }
        let mut components = self.split(&strongly_connected(&self.graph, mask), mask);
        for component in &mut components {
            component.is_component = true;
        }
        components
    }
}

#[cfg(test)]
mod tests {
    use super::super::graph::{EdgeList, label};
    use super::*;

    fn components(nodes: u32, edges: &[(u32, u32)], mask: u16) -> Vec<Subgraph> {
        let mut list = EdgeList::default();
        edges.iter().for_each(|(from, to)| list.push(*from, *to, label::WW));
        Subgraph::whole(DependencyGraph::new(nodes as usize, &list)).components(mask)
    }

    #[test]
    fn components_of_long_cycles_are_found_without_recursion() {
        let mut edges = vec![(2, 3), (3, 2), (3, 5)];
        let last = 300_000;
        edges.extend((5..last).map(|node| (node, node + 1)));
        edges.push((last, 6));
        let found = components(last + 1, &edges, label::WW);
        assert_eq!(found.len(), 2);
        assert_eq!(found[0].original, [2, 3]);
        assert_eq!((found[1].original[0], found[1].original.len()), (6, last as usize - 5));
        assert!(components(last + 1, &edges, label::WR).is_empty(), "no edge has a label of this mask");
    }

    #[test]
    fn many_components_are_found_in_linear_time() {
        let pairs = 100_000;
        let pair = |at: u32| {
            // Every second component has an edge to the next one, and some have an edge to an earlier one.
            let next = if at % 4 == 3 { at - 2 } else { at + 1 };
            let leads = (at.is_multiple_of(2) || at % 4 == 3).then_some((2 * at, 2 * next));
            [(2 * at, 2 * at + 1), (2 * at + 1, 2 * at)].into_iter().chain(leads)
        };
        let edges: Vec<(u32, u32)> = (0..pairs).flat_map(pair).collect();
        let found = components(2 * pairs + 1, &edges, label::WW);
        assert_eq!(found.len(), pairs as usize);
        for (component, at) in found.iter().zip(0..) {
            assert_eq!(component.original, [2 * at, 2 * at + 1]);
            assert_eq!(
                (component.graph.targets(0), component.graph.targets(1)),
                ([1].as_slice(), [0].as_slice())
            );
        }
    }
}
