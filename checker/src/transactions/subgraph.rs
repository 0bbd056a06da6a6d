//! Parts of a dependency graph, and its strongly connected components, which hold all cycles.

use super::graph::{DependencyGraph, EdgeList};
use crate::sort::SharedSort;

/// The number of a node that the search for components has not reached.
const UNREACHED: u32 = u32::MAX;
/// The number of a node whose component is complete. It is greater than the numbers of all other reached nodes.
const COMPLETE: u32 = u32::MAX - 1;

/// A part of a dependency graph, with its nodes numbered from 0.
#[derive(Debug)]
pub(super) struct Subgraph {
    pub(super) graph: DependencyGraph,
    /// For each node, its number in the whole graph, in ascending order.
    pub(super) original: Vec<u32>,
}

impl Subgraph {
    /// Wraps a whole graph, so that every node keeps its number.
    pub(super) fn whole(graph: DependencyGraph) -> Self {
        let original = (0..graph.nodes()).collect();
        Self { graph, original }
    }

    /// Returns one subgraph for each of several disjoint sets of nodes, which are in ascending order. It has the edges
    /// between these nodes whose labels are in the mask.
    pub(super) fn split(&self, parts: &[Vec<u32>], mask: u16) -> Vec<Self> {
        // For each node, its part and its number in that part. The part of other nodes does not exist.
        let mut places = vec![(u32::MAX, 0); self.graph.nodes() as usize];
        for (part, nodes) in (0u32..).zip(parts) {
            for (number, node) in (0u32..).zip(nodes) {
                places[*node as usize] = (part, number);
            }
        }
        let subgraph = |nodes: &Vec<u32>| {
            let mut edges = EdgeList::default();
            for from in nodes {
                let (part, from_number) = places[*from as usize];
                for (to, label) in self.graph.edges(*from).filter(|(_, label)| label & mask != 0) {
                    let (to_part, to_number) = places[to as usize];
                    if to_part == part {
                        edges.push(from_number, to_number, label);
                    }
                }
            }
            Self {
                graph: DependencyGraph::new(nodes.len(), &edges),
                original: nodes.iter().map(|node| self.original[*node as usize]).collect(),
            }
        };
        parts.iter().map(subgraph).collect()
    }

    /// Returns the strongly connected components of more than one node, over the edges whose labels are in the mask, in
    /// the order of their first nodes. Every cycle lies in one of them.
    ///
    /// The algorithm is Tarjan's (1972), without recursion: paths may have millions of nodes.
    pub(super) fn components(&self, mask: u16) -> Vec<Self> {
        let edges = |node: u32| self.graph.edges(node).filter(move |(_, label)| label & mask != 0);
        // For each node, the lowest number of a node on the path that it is known to lead to.
        let mut lowest = vec![UNREACHED; self.graph.nodes() as usize];
        // The path from the first node to the current one, each with its number and its edges that are left.
        let mut path = Vec::new();
        // The reached nodes whose components are not complete, in the order of their numbers.
        let mut open: Vec<u32> = Vec::new();
        let (mut reached, mut components) = (0, Vec::new());
        for start in 0..self.graph.nodes() {
            let mut next = Some(start).filter(|start| lowest[*start as usize] == UNREACHED);
            loop {
                if let Some(node) = next.take() {
                    lowest[node as usize] = reached;
                    path.push((node, reached, edges(node)));
                    open.push(node);
                    reached += 1;
                }
                let Some((node, number, edges)) = path.last_mut() else { break };
                let (node, number) = (*node as usize, *number);
                if let Some((to, _)) = edges.next() {
                    match lowest[to as usize] {
                        UNREACHED => next = Some(to),
                        other => lowest[node] = lowest[node].min(other),
                    }
                    continue;
                }
                path.pop();
                if lowest[node] == number {
                    let first = open.iter().rposition(|open| *open as usize == node).expect("it is open");
                    if open.len() - first > 1 {
                        let mut component = open[first..].to_vec();
                        component.sort_unstable();
                        components.push(component);
                    }
                    open.drain(first..).for_each(|node| lowest[node as usize] = COMPLETE);
                }
                if let Some((before, ..)) = path.last() {
                    lowest[*before as usize] = lowest[*before as usize].min(lowest[node]);
                }
            }
        }
        components.sort_shared();
        self.split(&components, mask)
    }
}

#[cfg(test)]
mod tests {
    use super::super::graph::label;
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
