//! Maintains a topological order of events as edges are added and removed.
//!
//! Adding a back edge moves either the successors of its target or the predecessors of its source, whichever set is
//! smaller (Haeupler et al., "Incremental Cycle Detection, Topological Ordering, and Strong Component Maintenance",
//! 2012). Removing an edge moves nothing, so progress from earlier decisions survives backtracking.

use std::collections::VecDeque;

use super::problem::{NONE, number, positions};

/// Index of the forward (successor) direction in per-direction arrays.
const FORWARD: usize = 0;
/// Index of the backward (predecessor) direction in per-direction arrays.
const BACKWARD: usize = 1;

/// A topological order of events.
pub(super) struct EventOrder {
    pub(super) events: Vec<u32>,
    positions: Vec<u32>,
    /// Forward and backward adjacency lists of `(neighbour, label)` pairs. Fixed edges have the label [`NONE`].
    edges: [Vec<Vec<(u32, u32)>>; 2],
    /// Each event's visit mark: the ID of the last traversal that reached it, plus the direction index.
    marks: Vec<u64>,
    search: u64,
    /// The events reached by the last traversal, per direction.
    reached: [Vec<u32>; 2],
    /// Parent pointers for path reconstruction: each event's predecessor and the edge's label.
    parents: Vec<(u32, u32)>,
    /// The length of the order's prefix that is unchanged since the caller last set this field.
    pub(super) unmoved: usize,
    /// The number of events and edges visited since the caller last reset this counter.
    pub(super) work: usize,
}

impl EventOrder {
    /// Creates the order from `events`, which must already respect the `known` edges.
    pub(super) fn new(events: Vec<u32>, known: &[(u32, u32)]) -> Self {
        let count = events.len();
        let mut order = Self {
            positions: positions(&events),
            events,
            edges: [vec![Vec::new(); count], vec![Vec::new(); count]],
            marks: vec![0; count],
            search: 0,
            reached: [Vec::new(), Vec::new()],
            parents: vec![(NONE, NONE); count],
            unmoved: 0,
            work: 0,
        };
        known.iter().for_each(|(from, to)| order.link(*from, *to, NONE));
        order
    }

    pub(super) fn position(&self, event: u32) -> u32 {
        self.positions[event as usize]
    }

    fn link(&mut self, from: u32, to: u32, label: u32) {
        debug_assert!(self.position(from) < self.position(to), "the order respects its edges");
        self.edges[FORWARD][from as usize].push((to, label));
        self.edges[BACKWARD][to as usize].push((from, label));
    }

    /// Adds an edge, reordering events as needed. Returns false and changes nothing if the edge would close a cycle.
    pub(super) fn add(&mut self, from: u32, to: u32, label: u32) -> bool {
        if self.position(from) > self.position(to) {
            let Some(side) = self.smaller_side(from, to) else { return false };
            let window = self.position(to) as usize..self.position(from) as usize + 1;
            let mark = self.search + side as u64;
            let is_early = |event: &u32| (self.marks[*event as usize] == mark) == (side == BACKWARD);
            let (mut moved, late): (Vec<u32>, Vec<u32>) =
                self.events[window.clone()].iter().copied().partition(is_early);
            moved.extend(late);
            (self.unmoved, self.work) = (self.unmoved.min(window.start), self.work + window.len());
            for (position, event) in window.zip(moved) {
                (self.events[position], self.positions[event as usize]) = (event, number(position));
            }
        }
        self.link(from, to, label);
        true
    }

    /// Removes the edge that was added last.
    pub(super) fn remove(&mut self, from: u32, to: u32) {
        let removed = self.edges[FORWARD][from as usize].pop().zip(self.edges[BACKWARD][to as usize].pop());
        debug_assert!(removed.is_some_and(|(one, other)| (other.0, one.0) == (from, to)));
    }

    /// Returns true if adding this back edge would close a cycle.
    pub(super) fn closes_cycle(&mut self, from: u32, to: u32) -> bool {
        self.smaller_side(from, to).is_none()
    }

    /// Alternates a forward search from `to` with a backward search from `from`, limited to the positions between them.
    /// Returns the direction that finishes first, or `None` if the searches meet.
    fn smaller_side(&mut self, from: u32, to: u32) -> Option<usize> {
        let window = self.position(to)..=self.position(from);
        self.search += 2;
        for (side, start) in [(FORWARD, to), (BACKWARD, from)] {
            self.reached[side].clear();
            self.reached[side].push(start);
            self.marks[start as usize] = self.search + side as u64;
        }
        let mut at = 0;
        loop {
            for side in [FORWARD, BACKWARD] {
                let Some(event) = self.reached[side].get(at) else { return Some(side) };
                let edges = &self.edges[side][*event as usize];
                self.work += 1 + edges.len();
                for (next, _) in
                    edges.iter().filter(|(next, _)| window.contains(&self.positions[*next as usize]))
                {
                    let mark = &mut self.marks[*next as usize];
                    if *mark < self.search {
                        *mark = self.search + side as u64;
                        self.reached[side].push(*next);
                    } else if *mark != self.search + side as u64 {
                        return None;
                    }
                }
            }
            at += 1;
        }
    }

    /// Returns the edge labels on a path from `from` to `to`, which must exist. The path minimizes the number of labels
    /// for which `is_free` is false.
    pub(super) fn path(&mut self, from: u32, to: u32, is_free: impl Fn(u32) -> bool) -> Vec<u32> {
        self.search += 2;
        let mut agenda = VecDeque::from([(from, (NONE, NONE))]);
        while self.marks[to as usize] != self.search {
            let (event, parent) = agenda.pop_front().expect("a path exists");
            if std::mem::replace(&mut self.marks[event as usize], self.search) == self.search {
                continue;
            }
            self.parents[event as usize] = parent;
            let edges = &self.edges[FORWARD][event as usize];
            self.work += 1 + edges.len();
            for (next, label) in edges.iter().copied() {
                if self.position(next) > self.position(to) || self.marks[next as usize] == self.search {
                    continue;
                }
                if label == NONE || is_free(label) {
                    agenda.push_front((next, (event, NONE)));
                } else {
                    agenda.push_back((next, (event, label)));
                }
            }
        }
        let (mut labels, mut event) = (Vec::new(), to);
        while event != from {
            let (parent, label) = self.parents[event as usize];
            labels.extend((label != NONE).then_some(label));
            event = parent;
        }
        labels
    }
}
