//! Collects an isolation level's visibility constraints and turns them into commit order edges.
//!
//! If a transaction must be visible to a read, the read observes either that transaction's write to the key or a later
//! write. So if the read observed a different writer, that writer must come later in the commit order.

use super::super::graph::{EdgeList, label};
use super::list_order::ListOrder;
use super::observations::{NONE, Observations, VersionRead};

/// The maximum number of unsatisfiable visibility constraints kept for explaining a violation.
const MISSED_MAX: usize = 8;

/// A visibility constraint: a read must observe a given transaction's write to its key, or a later write.
#[derive(Clone, Copy, Debug)]
pub(super) struct VisibilityConstraint {
    pub(super) reader: u32,
    pub(super) read: VersionRead,
    /// The transaction that must be visible to the read.
    pub(super) seen: u32,
}

/// Accumulates the visibility and ordering constraints of an isolation level.
pub(super) struct Constraints<'a, 'h> {
    pub(super) observations: &'a Observations<'h>,
    lists: Option<&'a ListOrder<'h>>,
    edges: &'a mut EdgeList,
    /// The graph's node count. Transactions are numbered first, then helper nodes.
    nodes: &'a mut u32,
    /// The constraints that order two transactions. Each adds an edge from `seen` to the observed writer.
    pub(super) ordering: Vec<VisibilityConstraint>,
    /// The first few constraints that no commit order can satisfy.
    pub(super) missed: Vec<VisibilityConstraint>,
}

impl<'a, 'h> Constraints<'a, 'h> {
    pub(super) fn new(
        observations: &'a Observations<'h>,
        lists: Option<&'a ListOrder<'h>>,
        (edges, nodes): (&'a mut EdgeList, &'a mut u32),
    ) -> Self {
        Self { observations, lists, edges, nodes, ordering: Vec::new(), missed: Vec::new() }
    }

    /// Requires transaction `seen`'s write to the key to be visible to `read`. Does nothing if `seen` is `NONE`.
    pub(super) fn add(&mut self, reader: u32, read: VersionRead, seen: u32) {
        if seen == NONE || seen == read.writer {
            return;
        }
        let history = self.observations.history;
        if let Some(lists) = self.lists {
            let last = history.write_steps(seen, read.key).next_back();
            if last.is_some_and(|append| !lists.holds(self.observations.observed(read), append)) {
                self.miss(reader, read, seen);
            }
        } else if read.writer == NONE {
            self.miss(reader, read, seen);
        } else {
            self.edges.push(seen, read.writer, label::FORCED);
            self.ordering.push(VisibilityConstraint { reader, read, seen });
        }
    }

    /// Requires `read` to observe a version at least as recent as the one that `earlier` observed.
    pub(super) fn add_repeated(&mut self, reader: u32, read: VersionRead, earlier: VersionRead) {
        let Some(lists) = self.lists else { return self.add(reader, read, earlier.writer) };
        let length = |read: VersionRead| self.observations.observed(read).len();
        let last_writer = |read: VersionRead| lists.last_writer(self.observations, read.key, length(read));
        let seen = last_writer(earlier);
        if length(earlier) > length(read) && last_writer(read) != seen {
            self.miss(reader, read, seen);
        }
    }

    /// Records that `read` missed a write by `seen` that had to be visible.
    pub(super) fn miss(&mut self, reader: u32, read: VersionRead, seen: u32) {
        if self.missed.len() < MISSED_MAX && seen != NONE {
            self.missed.push(VisibilityConstraint { reader, read, seen });
        }
    }

    /// Adds a session order edge from `before` to `after`.
    pub(super) fn keep_order(&mut self, before: u32, after: u32) {
        self.edges.push(before, after, label::SESSION);
    }

    /// Adds an edge from one transaction to another.
    pub(super) fn add_edge(&mut self, from: u32, to: u32, label: u16) {
        self.edges.push(from, to, label);
    }

    /// Adds a helper node to the graph and returns its index.
    pub(super) fn add_helper(&mut self) -> u32 {
        *self.nodes += 1;
        *self.nodes - 1
    }

    /// Orders the `observed` transaction before a helper node, and thus before all of the helper's successors.
    pub(super) fn enter_helper(&mut self, observed: u32, helper: u32) {
        self.edges.push(observed, helper, label::READ_BEFORE);
    }

    /// Adds an edge from a helper node to a transaction or another helper node.
    pub(super) fn leave_helper(&mut self, helper: u32, after: u32) {
        self.edges.push(helper, after, label::FROM_HELPER);
    }
}
