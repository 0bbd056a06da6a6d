//! Preprocessing that adds the edges implied in every solution, before the search makes any decision.
//!
//! ```text
//! W: write x 1
//! X: write x 2
//! R: read x -> 1      X cannot come between W and R: X < R implies X < W, and W < X implies R < X
//! ```
//!
//! New edges can imply more edges, so the rules are applied in rounds (Tan et al., "Cobra", OSDI 2020). This is only an
//! optimization: the search finds whatever the rules miss.

use super::budget::Budget;
use super::guesses::guessed_order;
use super::problem::{KeyRead, KeyWrite, ORIGIN, Problem, Rows, number};
use super::reachability::Reachability;

/// The maximum number of edge inference rounds.
const ROUNDS_MAX: usize = 32;
/// How many earlier and later writes to the same key each read or write is compared with.
const NEIGHBOURS_MAX: usize = 256;
/// The maximum number of edges that one rule adds per read or write in one round.
const ADDED_MAX: usize = 16;
/// The maximum number of candidate source writes examined for one read.
const SOURCES_MAX: usize = 256;

/// Adds the implied edges and returns a topological order. Returns `None` if the problem has no solution.
pub(super) fn add(problem: &mut Problem, budget: &mut Budget<'_>) -> Option<Vec<u32>> {
    let mut order = guessed_order(problem)?;
    for _ in 0..ROUNDS_MAX {
        if budget.is_spent() {
            break;
        }
        let known = Reachability::new(problem, &order, budget);
        let by_event = Rows::new(order.len(), problem.writes.iter().map(|write| write.commit).zip(0..));
        let in_order = order[1..].iter().flat_map(|event| by_event.row(*event));
        let keyed = in_order.map(|write| (problem.write(*write).key, *write));
        let by_key = Rows::new(problem.initial.len(), keyed);
        let edges = problem.edges.len();
        Round { problem, known, by_key, budget, added: Vec::new() }.run()?;
        if problem.edges.len() == edges {
            break;
        }
        order = guessed_order(problem)?;
    }
    Some(order)
}

/// One round of applying all edge inference rules.
struct Round<'r, 'b> {
    problem: &'r mut Problem,
    known: Reachability,
    /// Each key's writes in commit order, excluding the initial write.
    by_key: Rows,
    budget: &'r mut Budget<'b>,
    /// The opposite endpoints of the edges that the current rule has added.
    added: Vec<u32>,
}

impl Round<'_, '_> {
    /// Applies all rules once. Returns `None` if some read has no possible source write left.
    fn run(&mut self) -> Option<()> {
        for index in 0..self.problem.reads.len() {
            if self.budget.is_spent() {
                return Some(());
            }
            self.narrow_sources(index);
            let read = self.problem.reads[index];
            self.problem.sources(read).next()?;
            if let Some(source) = self.problem.only_source(read) {
                if source.commit != ORIGIN && !self.known.precedes(source.commit, read.event) {
                    self.problem.edges.push((source.commit, read.event));
                }
                self.put_writes_before(read, source)?;
                self.put_writes_after(read, source);
            }
        }
        let may_overlap = self.problem.writes.iter().any(|write| write.begin != write.commit);
        if may_overlap {
            for index in 0..self.problem.writes.len() {
                let write = self.problem.writes[index];
                if write.begin != ORIGIN && !self.budget.is_spent() {
                    self.separate(write);
                }
            }
        }
        Some(())
    }

    /// Returns the number of writes to `key` that commit at or before `event`.
    fn writes_until(&self, key: u32, event: u32) -> usize {
        let position = |write: &u32| self.known.position(self.problem.write(*write).commit);
        self.by_key.row(key).partition_point(|write| position(write) <= self.known.position(event))
    }

    /// Iterates over nearby writes to `key` that commit at or before `event`, nearest first.
    fn earlier_writes(&self, key: u32, event: u32) -> impl Iterator<Item = KeyWrite> + '_ {
        let writes = self.by_key.row(key)[..self.writes_until(key, event)].iter().rev().take(NEIGHBOURS_MAX);
        let writes = writes.map(|write| self.problem.write(*write));
        writes.take_while(move |write| self.known.covers(write.commit, event))
    }

    /// Iterates over nearby writes to `key` that commit after `event`, nearest first.
    fn later_writes(&self, key: u32, event: u32) -> impl Iterator<Item = KeyWrite> + '_ {
        let writes = self.by_key.row(key)[self.writes_until(key, event)..].iter().take(NEIGHBOURS_MAX);
        let writes = writes.map(|write| self.problem.write(*write));
        writes.take_while(move |write| self.known.covers(event, write.commit))
    }

    /// Charges the budget for comparing one read or write with its neighbouring writes to `key`.
    fn spend_on(&mut self, key: u32) {
        self.budget.spend(1 + self.by_key.row(key).len().min(NEIGHBOURS_MAX));
    }

    /// Discards a read's candidate source writes that come after the read or are overwritten before it.
    fn narrow_sources(&mut self, index: usize) {
        let read = self.problem.reads[index];
        let count = self.problem.sources[read.sources as usize].len();
        if !(2..=SOURCES_MAX).contains(&count) {
            return;
        }
        let (known, mut latest) = (&self.known, Vec::new());
        for write in self.earlier_writes(read.key, read.event) {
            let is_hidden = |latest: &[u32]| latest.iter().any(|later| known.precedes(write.commit, *later));
            if latest.len() < ADDED_MAX && known.precedes(write.commit, read.event) && !is_hidden(&latest) {
                latest.push(write.commit);
            }
        }
        let is_possible = |source: &u32| {
            let KeyWrite { begin, commit, .. } = self.problem.write(*source);
            !known.precedes(read.event, commit)
                && !latest.iter().any(|later| known.precedes(begin, *later) && *later != commit)
        };
        let left: Vec<u32> = self.problem.sources(read).filter(is_possible).collect();
        self.spend_on(read.key);
        self.budget.spend(count * (1 + latest.len()));
        if left.len() < count {
            self.problem.reads[index].sources = number(self.problem.sources.len());
            self.problem.sources.push(left);
        }
    }

    /// Orders the writes that precede `read` before its `source` write. Returns `None` if such a write would have to
    /// precede the initial value.
    fn put_writes_before(&mut self, read: KeyRead, source: KeyWrite) -> Option<()> {
        let (known, mut added) = (&self.known, std::mem::take(&mut self.added));
        for write in self.earlier_writes(read.key, read.event) {
            if added.len() < ADDED_MAX
                && write.commit != source.commit
                && !known.precedes(write.commit, source.begin)
                && known.precedes(write.commit, read.event)
                && !added.iter().any(|later| known.precedes(write.commit, *later))
            {
                added.push(write.commit);
            }
        }
        if source.begin == ORIGIN && !added.is_empty() {
            return None;
        }
        self.problem.edges.extend(added.drain(..).map(|commit| (commit, source.begin)));
        self.added = added;
        self.spend_on(read.key);
        Some(())
    }

    /// Orders `read` before the writes that follow its `source` write.
    fn put_writes_after(&mut self, read: KeyRead, source: KeyWrite) {
        let (known, mut added) = (&self.known, std::mem::take(&mut self.added));
        for write in self.later_writes(read.key, source.commit) {
            if added.len() < ADDED_MAX
                && write.begin != read.event
                && !known.precedes(read.event, write.commit)
                && known.precedes(source.begin, write.commit)
                && !added.iter().any(|earlier| known.precedes(*earlier, write.commit))
            {
                added.push(write.commit);
            }
        }
        self.problem.edges.extend(added.drain(..).map(|commit| (read.event, commit)));
        self.added = added;
        self.spend_on(read.key);
    }

    /// Enforces that writes to a key never overlap: any write that commits after `first` begins must begin after
    /// `first` commits.
    fn separate(&mut self, first: KeyWrite) {
        let (known, mut added) = (&self.known, std::mem::take(&mut self.added));
        for write in self.later_writes(first.key, first.begin) {
            if added.len() < ADDED_MAX
                && write.begin != first.begin
                && known.precedes(first.begin, write.commit)
                && !known.precedes(first.commit, write.begin)
                && !added.iter().any(|earlier| known.precedes(*earlier, write.begin))
            {
                added.push(write.begin);
            }
        }
        self.problem.edges.extend(added.drain(..).map(|begin| (first.commit, begin)));
        self.added = added;
        self.spend_on(first.key);
    }
}
