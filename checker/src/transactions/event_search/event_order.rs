//! An order of all events that keeps a changing set of edges.
//!
//! An edge against the order moves either the events that follow its end or those that lead to its start, whichever are
//! fewer (Haeupler and others, "Incremental Cycle Detection, Topological Ordering, and Strong Component Maintenance",
//! 2012). Removing an edge moves nothing, so the order remembers what earlier choices have achieved.

use std::collections::VecDeque;

use super::problem::{NONE, number, positions};

/// The index of what belongs to the search along the edges.
const FORWARD: usize = 0;
/// The index of what belongs to the search against the edges.
const BACKWARD: usize = 1;

/// A topological order of events.
pub(super) struct EventOrder {
    pub(super) events: Vec<u32>,
    positions: Vec<u32>,
    /// For both directions and each event, its neighbours with the labels of the edges. Known edges have [`NONE`].
    edges: [Vec<Vec<(u32, u32)>>; 2],
    /// For each event, the last search that reached it, plus its direction.
    marks: Vec<u64>,
    search: u64,
    /// The events that the last search reached in both directions.
    reached: [Vec<u32>; 2],
    /// For each event on a path, the event before it and the label of the edge.
    parents: Vec<(u32, u32)>,
    /// The number of events at the start of the order that have not moved since the caller set this.
    pub(super) unmoved: usize,
    /// The number of visited events and edges since the caller set this.
    pub(super) work: usize,
}

impl EventOrder {
    /// Begins with an order and the known edges, which it keeps.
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
        debug_assert!(self.position(from) < self.position(to), "the order keeps its edges");
        self.edges[FORWARD][from as usize].push((to, label));
        self.edges[BACKWARD][to as usize].push((from, label));
    }

    /// Adds an edge and moves events to keep it. Returns false, and changes nothing, if the edge would close a cycle.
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

    /// Returns true if an edge against the order would close a cycle.
    pub(super) fn closes_cycle(&mut self, from: u32, to: u32) -> bool {
        self.smaller_side(from, to).is_none()
    }

    /// Searches forward from `to` and backward from `from`, in turns, between their positions. Returns the direction that
    /// ends first; `None` if the two meet.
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

    /// Returns the labels on a path from one event to another, which must exist. The path has as few labels as possible,
    /// not counting those that are free.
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
