//! A backtracking search for a serial order of register transactions, whose version order is only partially known.
//!
//! The search is fast when most orders are valid: when a few values are written many times, or when a long history is
//! nearly in order already. [`super::event_search`] handles the cases that it leaves undecided.
//!
//! Transactions are appended to the order one at a time. A transaction is eligible when:
//! - all its predecessors in the graph are placed;
//! - its reads match the current state;
//! - no other transaction still has to read a value that it overwrites, unless that value is written more than once.
//!
//! A transaction that is read-only, or that reads every key it writes, is placed as soon as it is eligible; this never
//! excludes a solution. The search therefore branches only on blind writes, and first tries the one whose last reader
//! began earliest. It is iterative and has a step limit.

use std::collections::BTreeSet;
use std::mem;

use super::event_search::Answer;
use super::graph::DependencyGraph;
use super::history::{StepEffect, TransactionHistory};
use super::key_changes::{KeyChange, KeyChanges, NIL, NOTHING};
use super::write_index::{ValueWriter, WriteIndex};
use crate::hash::HashMap;
use crate::history::OpId;
use crate::verdict::StopSignal;

/// An undo log entry for backtracking.
#[derive(Debug)]
enum Revert {
    /// Restores a key's previous value.
    Value(u32, u32),
    /// Increments the number of pending readers of a `(key, value)` pair.
    Reader(u32, u32),
    /// Increments the node's in-degree.
    Edge(u32),
    /// Removes a transaction from the ready set.
    Ready(u32),
    /// Removes the last transaction from the order.
    Placed(u32),
}

/// A choice point at which several transactions could go next.
struct Branch {
    untried: Vec<u32>,
    /// The undo log length to backtrack to before trying another transaction.
    log_length: usize,
}

/// The state of the serial order search.
struct SerialOrderSearch<'s> {
    stop: &'s StopSignal<'s>,
    graph: &'s DependencyGraph,
    changes: KeyChanges,
    took_effect: &'s [bool],
    /// For each `(key, value)` pair, the number of readers not yet ordered and the latest invocation time of any
    /// reader.
    readers: HashMap<(u32, u32), (u32, u64)>,
    /// The `(key, value)` pairs that were written more than once.
    repeated: BTreeSet<(u32, u32)>,
    /// The current value of each key.
    state: Vec<u32>,
    /// Each node's in-degree, counting only predecessors that are not yet ordered.
    incoming: Vec<u32>,
    /// The transactions whose predecessors have all been ordered.
    ready: BTreeSet<u32>,
    order: Vec<u32>,
    log: Vec<Revert>,
}

/// Searches for a serial order of the transactions that took effect, respecting the graph's edges.
pub(super) fn search(
    history: &TransactionHistory,
    writes: &WriteIndex,
    took_effect: &[bool],
    graph: &DependencyGraph,
    steps_max: u64,
    stop: &StopSignal<'_>,
) -> Answer<OpId> {
    let mut search = SerialOrderSearch::new(history, writes, took_effect, graph, stop);
    let count = took_effect.iter().filter(|took_effect| **took_effect).count();
    let (mut steps, mut branches) = (0u64, Vec::new());
    loop {
        steps += 1 + search.place_forced();
        if search.order.len() == count {
            return Answer::Found(search.order.into_iter().map(OpId).collect());
        }
        let mut candidates = search.candidates(history);
        steps += 1 + search.ready.len() as u64;
        if stop.is_set() {
            return Answer::Undecided;
        }
        while candidates.is_empty() {
            let Some(Branch { untried, log_length }) = branches.pop() else {
                return if has_hidden_writes(history, writes, took_effect) {
                    Answer::Undecided
                } else {
                    Answer::Impossible
                };
            };
            search.revert_to(log_length);
            candidates = untried;
        }
        let next = candidates.pop().expect("not empty");
        branches.push(Branch { untried: candidates, log_length: search.log.len() });
        search.place(next);
        if steps > steps_max {
            return Answer::Undecided;
        }
    }
}

impl<'s> SerialOrderSearch<'s> {
    fn new(
        history: &TransactionHistory,
        writes: &WriteIndex,
        took_effect: &'s [bool],
        graph: &'s DependencyGraph,
        stop: &'s StopSignal<'s>,
    ) -> Self {
        let mut search = Self {
            stop,
            graph,
            changes: KeyChanges::new(history, took_effect),
            took_effect,
            readers: HashMap::default(),
            repeated: writes.repeated().collect(),
            state: (0..)
                .take(history.keys.len())
                .map(|key| history.initial_state(key).first().copied().unwrap_or(NIL))
                .collect(),
            incoming: vec![0; graph.nodes() as usize],
            ready: BTreeSet::new(),
            order: Vec::new(),
            log: Vec::new(),
        };
        for id in 0..history.count() {
            for change in search.changes.of(id).iter().filter(|change| change.reads != NOTHING) {
                let readers = search.readers.entry((change.key, change.reads)).or_default();
                *readers = (readers.0 + 1, readers.1.max(history.stored(id).invoked));
            }
        }
        for node in 0..graph.nodes() {
            for target in graph.targets(node) {
                search.incoming[*target as usize] += 1;
            }
        }
        let free: Vec<u32> = (0..graph.nodes()).filter(|node| search.incoming[*node as usize] == 0).collect();
        search.release(free);
        search.log.clear();
        search
    }

    /// Adds transactions with no remaining predecessors to the ready set, propagating through helper nodes.
    fn release(&mut self, mut nodes: Vec<u32>) {
        while let Some(node) = nodes.pop() {
            if let Some(took_effect) = self.took_effect.get(node as usize) {
                if *took_effect {
                    self.ready.insert(node);
                    self.log.push(Revert::Ready(node));
                }
                continue;
            }
            self.remove_edges(node, &mut nodes);
        }
    }

    /// Removes a node's outgoing edges, and pushes successors whose in-degree drops to zero onto `free`.
    fn remove_edges(&mut self, node: u32, free: &mut Vec<u32>) {
        for target in self.graph.targets(node) {
            let incoming = &mut self.incoming[*target as usize];
            *incoming -= 1;
            self.log.push(Revert::Edge(*target));
            if *incoming == 0 {
                free.push(*target);
            }
        }
    }

    /// Returns true if a transaction's reads match the current state and it overwrites no value that others still need.
    fn is_possible(&self, id: u32) -> bool {
        self.stop.is_set_after(1 + self.changes.of(id).len());
        self.changes.of(id).iter().all(|change| {
            let current = self.state[change.key as usize];
            let reads = change.reads != NOTHING;
            if reads && change.reads != current {
                return false;
            }
            if change.writes == NOTHING || self.repeated.contains(&(change.key, current)) {
                return true;
            }
            let waiting = self.readers.get(&(change.key, current)).map_or(0, |(waiting, _)| *waiting);
            waiting == u32::from(reads)
        })
    }

    /// Returns true if a transaction has no blind writes, so that scheduling it immediately cannot exclude a solution.
    fn is_forced(&self, id: u32) -> bool {
        self.changes.of(id).iter().all(|change| {
            let unique = !self.repeated.contains(&(change.key, change.reads));
            change.writes == NOTHING || (change.reads != NOTHING && unique)
        })
    }

    /// Appends every transaction that can be ordered without branching. Returns the number of transactions examined.
    fn place_forced(&mut self) -> u64 {
        let mut examined = 0;
        loop {
            examined += self.ready.len() as u64;
            let forced = self.ready.iter().copied().find(|id| self.is_possible(*id) && self.is_forced(*id));
            match forced {
                Some(id) if !self.stop.is_set() => self.place(id),
                _ => return examined,
            }
        }
    }

    /// Returns the transactions that can go next, with the most promising last.
    fn candidates(&self, history: &TransactionHistory) -> Vec<u32> {
        let last_reader = |id: u32| {
            let written = self.changes.of(id).iter().filter(|change| change.writes != NOTHING);
            let readers = written.filter_map(|change| self.readers.get(&(change.key, change.writes)));
            readers.map(|(_, invoked)| *invoked).fold(history.stored(id).invoked, u64::max)
        };
        let possible = self.ready.iter().copied().filter(|id| self.is_possible(*id));
        let mut candidates: Vec<(u64, u32)> = possible.map(|id| (last_reader(id), id)).collect();
        candidates.sort_unstable();
        candidates.into_iter().rev().map(|(_, id)| id).collect()
    }

    /// Appends a transaction to the order.
    fn place(&mut self, id: u32) {
        self.ready.remove(&id);
        self.order.push(id);
        self.log.push(Revert::Placed(id));
        for KeyChange { key, reads, writes } in self.changes.of(id).iter().copied() {
            if reads != NOTHING {
                self.readers.entry((key, reads)).or_default().0 -= 1;
                self.log.push(Revert::Reader(key, reads));
            }
            if writes != NOTHING {
                let old = mem::replace(&mut self.state[key as usize], writes);
                self.log.push(Revert::Value(key, old));
            }
        }
        let mut free = Vec::new();
        self.remove_edges(id, &mut free);
        self.release(free);
    }

    /// Undoes changes until the undo log has `log_length` entries.
    fn revert_to(&mut self, log_length: usize) {
        while self.log.len() > log_length {
            match self.log.pop().expect("the log is longer") {
                Revert::Value(key, old) => self.state[key as usize] = old,
                Revert::Reader(key, value) => self.readers.entry((key, value)).or_default().0 += 1,
                Revert::Edge(node) => self.incoming[node as usize] += 1,
                Revert::Ready(id) => {
                    self.ready.remove(&id);
                }
                Revert::Placed(id) => {
                    assert_eq!(self.order.pop(), Some(id), "changes are reverted in reverse order");
                    self.ready.insert(id);
                }
            }
        }
    }
}

/// Returns true if some indeterminate transaction may or may not have been observed, because others wrote the same
/// value. In that case a failed search proves nothing.
fn has_hidden_writes(history: &TransactionHistory, writes: &WriteIndex, took_effect: &[bool]) -> bool {
    let is_open = |id: &u32| !took_effect[*id as usize] && !history.is_aborted(*id);
    let mut steps = (0..history.count()).filter(is_open).flat_map(|id| history.steps(id));
    steps.any(|step| match history.effect(*step) {
        StepEffect::Write(value) => writes.writer(step.key, value) == ValueWriter::Several,
        StepEffect::Read(_) | StepEffect::UnknownRead => false,
    })
}
