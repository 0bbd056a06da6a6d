//! Searches strongly connected components for a short cycle, to keep counterexamples readable.
//!
//! A breadth-first search finds the shortest cycle through one transaction. Searches start from the transactions whose
//! edges reach furthest back in time, and stop after [`EDGES_MAX`] edges, so the result may not be globally shortest.

use std::collections::VecDeque;

use super::graph::{DependencyGraph, EdgeList, label};
use super::subgraph::Subgraph;
use crate::sort::SharedSort;
use crate::verdict::StopSignal;

/// No new cycle search starts in a component once this many edges have been visited. The first search is unbounded.
const EDGES_MAX: usize = 20_000_000;

/// An edge between two transactions, with any intermediate helper nodes collapsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TransactionEdge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) label: u16,
}

/// A constraint on the anti-dependency edges in a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CycleShape {
    /// Any cycle is accepted.
    Any,
    /// The first edge of the cycle is its only anti-dependency.
    OneAntiDependency,
    /// No two adjacent edges of the cycle are anti-dependencies.
    NonadjacentAntiDependencies,
}

impl CycleShape {
    /// Advances this shape's two-state automaton across an edge with `label`. Returns the new flag, or `None` if the
    /// shape forbids the edge. The flag's meaning depends on the shape.
    fn step(self, flag: u32, label: u16) -> Option<u32> {
        if label == label::FROM_HELPER {
            return Some(flag);
        }
        let anti_dependency = label & label::ANTI_DEPENDENCY != 0;
        match self {
            Self::Any => Some(0),
            Self::OneAntiDependency => (anti_dependency == (flag == 0)).then_some(1),
            Self::NonadjacentAntiDependencies => {
                (!anti_dependency || flag == 0).then_some(u32::from(anti_dependency))
            }
        }
    }
}

/// The distance of a state that the search has not reached.
const UNREACHED: u32 = u32::MAX;

/// Breadth-first cycle search within one component. A search state is a node plus a flag, encoded as `2 * node + flag`.
struct CycleSearch<'p> {
    component: &'p Subgraph,
    transactions: u32,
    shape: CycleShape,
    stop: &'p StopSignal<'p>,
    /// Each search state's distance from the start, counted in transactions.
    distances: Vec<u32>,
    /// Each search state's predecessor and the label of the connecting edge.
    parents: Vec<(u32, u16)>,
    reached: Vec<u32>,
    edges_seen: usize,
}

/// Returns the shortest cycle of the given shape that is found before the search limit is hit or the check is stopped.
pub(super) fn shortest_cycle(
    components: &[Subgraph],
    transactions: u32,
    shape: CycleShape,
    stop: &StopSignal<'_>,
) -> Option<Vec<TransactionEdge>> {
    let mut best: Option<Vec<TransactionEdge>> = None;
    for component in components {
        let states = 2 * component.graph.nodes() as usize;
        let mut search = CycleSearch {
            component,
            transactions,
            shape,
            stop,
            distances: vec![UNREACHED; states],
            parents: vec![(0, 0); states],
            reached: Vec::new(),
            edges_seen: 0,
        };
        for start in search.starts() {
            let shorter_than =
                best.as_ref().map_or(UNREACHED, |best| u32::try_from(best.len()).unwrap_or(UNREACHED));
            let exhausted = search.edges_seen >= EDGES_MAX;
            if exhausted || shorter_than <= 2 || stop.is_set() {
                break;
            }
            best = search.cycle_through(start, shorter_than).or(best);
        }
    }
    best
}

impl CycleSearch<'_> {
    fn is_transaction(&self, node: u32) -> bool {
        self.component.original[node as usize] < self.transactions
    }

    /// Returns the start nodes for the cycle search. Transactions whose edges reach furthest back in time come first:
    /// their cycles must return across everything in between, and so are likely to be short.
    fn starts(&self) -> Vec<u32> {
        let graph = &self.component.graph;
        let original = |node: u32| self.component.original[node as usize];
        let target = |to: u32| {
            if self.is_transaction(to) {
                Some(original(to))
            } else {
                graph.targets(to).iter().map(|to| original(*to)).min()
            }
        };
        let way_back = |node: u32| {
            let is_start = |label: u16| match self.shape {
                CycleShape::OneAntiDependency => label & label::ANTI_DEPENDENCY != 0,
                CycleShape::Any | CycleShape::NonadjacentAntiDependencies => label != label::REAL_TIME,
            };
            let edges = graph.edges(node).filter(|(_, label)| is_start(*label));
            let targets = edges.filter_map(|(to, _)| target(to));
            targets.map(|to| i64::from(original(node)) - i64::from(to)).max()
        };
        let on_cycles = (self.shape == CycleShape::NonadjacentAntiDependencies).then(|| {
            let mut on_cycles = vec![false; graph.nodes() as usize];
            for part in nonadjacent_cycles(self.component) {
                for state in part.original.iter().filter(|state| **state % 2 == 0) {
                    on_cycles[*state as usize / 2] = true;
                }
            }
            on_cycles
        });
        let is_candidate = |node: &u32| {
            self.is_transaction(*node) && on_cycles.as_ref().is_none_or(|on_cycles| on_cycles[*node as usize])
        };
        let mut starts: Vec<(i64, u32)> = (0..graph.nodes())
            .filter(is_candidate)
            .filter_map(|node| Some((way_back(node)?, node)))
            .collect();
        starts.sort_shared_by_key(|(way_back, node)| (-way_back, *node));
        starts.into_iter().map(|(_, node)| node).collect()
    }

    /// Returns the shortest cycle through transaction `start`, provided that it has fewer than `shorter_than` edges.
    fn cycle_through(&mut self, start: u32, shorter_than: u32) -> Option<Vec<TransactionEdge>> {
        for state in self.reached.drain(..) {
            self.distances[state as usize] = UNREACHED;
        }
        // The flag that a complete cycle must have on returning to its start.
        let final_flag = u32::from(self.shape == CycleShape::OneAntiDependency);
        let mut agenda = VecDeque::from([2 * start]);
        self.distances[2 * start as usize] = 0;
        self.reached.push(2 * start);
        while let Some(state) = agenda.pop_front() {
            let (node, flag, distance) = (state / 2, state % 2, self.distances[state as usize]);
            if distance + 1 >= shorter_than
                || self.stop.is_set_after(self.component.graph.targets(node).len())
            {
                return None;
            }
            for (to, label) in self.component.graph.edges(node) {
                self.edges_seen += 1;
                let Some(flag) = self.shape.step(flag, label) else { continue };
                if to == start && flag == final_flag {
                    return Some(self.edges_to(state, start, label));
                }
                // A step into a helper node adds nothing to the length of the cycle.
                let into_helper = !self.is_transaction(to);
                let (next, next_distance) = (2 * to + flag, distance + u32::from(!into_helper));
                if self.distances[next as usize] <= next_distance {
                    continue;
                }
                if self.distances[next as usize] == UNREACHED {
                    self.reached.push(next);
                }
                (self.distances[next as usize], self.parents[next as usize]) =
                    (next_distance, (state, label));
                if into_helper {
                    agenda.push_front(next);
                } else {
                    agenda.push_back(next);
                }
            }
        }
        None
    }

    /// Reconstructs the cycle from `start` to the state `last`, closed by an edge with `label`.
    fn edges_to(&self, last: u32, start: u32, label: u16) -> Vec<TransactionEdge> {
        let mut path = vec![(start, label)];
        let mut state = last;
        while state != 2 * start {
            let (parent, label) = self.parents[state as usize];
            path.push((state / 2, label));
            state = parent;
        }
        path.reverse();
        let original = |node: u32| self.component.original[node as usize];
        let mut edges = Vec::new();
        let (mut from, mut label) = (start, label::FROM_HELPER);
        for (node, next_label) in path {
            // A path through helper nodes takes the label of its first edge.
            if next_label != label::FROM_HELPER {
                label = next_label;
            }
            if self.is_transaction(node) {
                edges.push(TransactionEdge { from: original(from), to: original(node), label });
                from = node;
            }
        }
        without_repetition(edges, self.shape)
    }
}

/// Reduces a closed walk to a simple cycle. A walk that visits a transaction twice splits into two closed walks, one of
/// which still matches `shape`.
fn without_repetition(mut edges: Vec<TransactionEdge>, shape: CycleShape) -> Vec<TransactionEdge> {
    let has_shape = |edges: &[TransactionEdge]| match shape {
        CycleShape::Any | CycleShape::OneAntiDependency => true,
        CycleShape::NonadjacentAntiDependencies => {
            let is_anti = |edge: &TransactionEdge| edge.label & label::ANTI_DEPENDENCY != 0;
            let next = edges.iter().cycle().skip(1);
            !edges.iter().zip(next).any(|(edge, next)| is_anti(edge) && is_anti(next)) && edges.len() > 1
        }
    };
    loop {
        let mut visits: Vec<(u32, usize)> = edges.iter().map(|edge| edge.from).zip(0..).collect();
        visits.sort_shared();
        let again =
            visits.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| (pair[0].1, pair[1].1));
        let Some((first, second)) = again.min() else { return edges };
        let inner = edges[first..second].to_vec();
        let outer = [&edges[..first], &edges[second..]].concat();
        edges = if has_shape(&inner) { inner } else { outer };
        assert!(has_shape(&edges), "one of the two closed walks has the shape");
    }
}

/// Returns the strongly connected components formed by cycles with no two adjacent anti-dependencies. Node `n` is split
/// into `2n` and `2n + 1`, where the latter is reached through an anti-dependency.
pub(super) fn nonadjacent_cycles(component: &Subgraph) -> Vec<Subgraph> {
    let mut edges = EdgeList::default();
    for from in 0..component.graph.nodes() {
        for (to, label) in component.graph.edges(from) {
            if label & label::ANTI_DEPENDENCY != 0 {
                edges.push(2 * from, 2 * to + 1, label);
            } else {
                let after_anti_dependency = u32::from(label == label::FROM_HELPER);
                edges.push(2 * from, 2 * to, label);
                edges.push(2 * from + 1, 2 * to + after_anti_dependency, label);
            }
        }
    }
    let doubled = DependencyGraph::new(2 * component.graph.nodes() as usize, &edges);
    Subgraph::whole(doubled).components(u16::MAX)
}
