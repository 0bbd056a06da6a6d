//! Encodes transactions as a [`Problem`]: events, reads, writes and ordering constraints.
//!
//! An indeterminate transaction is an ordinary event. It has no outgoing edges and its reads are unknown, so it can be
//! ordered last, which is equivalent to never executing. A list is encoded as a register that holds its last appender,
//! with writes ordered by the list's longest read.

use super::super::external_reads::ExternalReads;
use super::super::graph::label;
use super::super::history::{Datatype, StepEffect, TransactionHistory};
use super::super::temporal_order;
use super::super::write_index::{ValueWriter, WriteIndex};
use super::problem::{KeyRead, KeyWrite, NONE, ORIGIN, Problem, number};
use crate::hash::{HashMap, HashSet};
use crate::history::OpId;
use crate::isolation::{ConsistencyLevel, CycleScope};

/// Builds a `Problem` from a subset of a history's transactions.
pub(super) struct Encoding<'h> {
    history: &'h TransactionHistory,
    writes: &'h WriteIndex,
    /// The transactions to encode, in ascending order.
    kept: &'h [u32],
    /// For registers, how many times the `kept` transactions write each `(key, value)` pair.
    kept_writes: HashMap<(u32, u32), u32>,
    /// For lists, the longest read of each key among the `kept` transactions.
    longest: HashMap<u32, &'h [u32]>,
    problem: Problem,
    /// The transaction that each event belongs to.
    transactions: Vec<Option<OpId>>,
    /// The begin and commit events of each transaction and helper node.
    events: HashMap<u32, (u32, u32)>,
    /// Maps history key indices to problem key indices.
    keys: HashMap<u32, u32>,
    /// Maps each `(problem key, value)` pair to the index of its writes in [`Problem::sources`].
    sources: HashMap<(u32, u32), u32>,
}

impl<'h> Encoding<'h> {
    /// Encodes the `kept` transactions for `level`. Returns the problem and each event's transaction.
    pub(super) fn encode(
        history: &'h TransactionHistory,
        writes: &'h WriteIndex,
        level: ConsistencyLevel,
        kept: &'h [u32],
    ) -> (Problem, Vec<Option<OpId>>) {
        let mut encoding = Self {
            history,
            writes,
            kept,
            kept_writes: HashMap::default(),
            longest: HashMap::default(),
            problem: Problem::default(),
            transactions: Vec::new(),
            events: HashMap::default(),
            keys: HashMap::default(),
            sources: HashMap::default(),
        };
        assert_eq!(encoding.add_event(None), ORIGIN);
        let placed = encoding.survey();
        let (has_snapshots, mut reads) =
            (level == ConsistencyLevel::snapshot(level.scope()), ExternalReads::new(history));
        for id in &placed {
            encoding.add_transaction(*id, has_snapshots, &mut reads);
        }
        encoding.add_order_of_appends();
        encoding.add_order_of_time(&placed, level.scope());
        (encoding.problem, encoding.transactions)
    }

    /// Counts the writes and finds the longest lists. Returns the transactions that must be ordered: those that
    /// committed or whose writes were observed.
    fn survey(&mut self) -> Vec<u32> {
        let (history, mut observed) = (self.history, HashSet::default());
        for id in self.kept {
            for step in history.steps(*id) {
                match (history.effect(*step), history.datatype()) {
                    (StepEffect::Write(value), Datatype::Register) => {
                        *self.kept_writes.entry((step.key, value)).or_default() += 1;
                    }
                    (StepEffect::Read(_), _) if !history.is_committed(*id) => {}
                    (StepEffect::Read(read), Datatype::Register) => {
                        observed.extend(read.first().map(|value| (step.key, *value)));
                    }
                    (StepEffect::Read(read), Datatype::ListAppend) => {
                        let longest = self.longest.entry(step.key).or_default();
                        observed.extend(read.iter().skip(longest.len()).map(|element| (step.key, *element)));
                        *longest = if read.len() > longest.len() { read } else { longest };
                    }
                    _ => {}
                }
            }
        }
        let is_observed = |id: u32| {
            let mut steps = history.steps(id).iter();
            steps.any(|step| matches!(history.effect(*step), StepEffect::Write(value) if observed.contains(&(step.key, value))))
        };
        self.kept.iter().copied().filter(|id| history.is_committed(*id) || is_observed(*id)).collect()
    }

    fn add_event(&mut self, transaction: Option<u32>) -> u32 {
        self.problem.guesses.push(transaction.unwrap_or(0));
        self.transactions.push(transaction.map(OpId));
        number(self.transactions.len() - 1)
    }

    fn add_transaction(&mut self, id: u32, has_snapshots: bool, reads: &mut ExternalReads<'h>) {
        let (history, accesses) = (self.history, reads.find(id));
        let (begin, reads_before) = (self.add_event(Some(id)), self.problem.reads.len());
        if history.is_committed(id) {
            for access in accesses.iter() {
                if let Some(value) =
                    access.external.and_then(|observed| self.observed_value(access.key, observed))
                {
                    let key = self.key(access.key);
                    let sources = self.sources(key, value);
                    self.problem.reads.push(KeyRead { key, value, event: begin, sources });
                }
            }
        }
        // A read-only or write-only transaction can begin and commit in one event without loss of generality.
        let mut commit = begin;
        if has_snapshots && self.problem.reads.len() > reads_before && history.writes_any(id) {
            commit = self.add_event(Some(id));
            self.problem.edges.push((begin, commit));
        }
        self.events.insert(id, (begin, commit));
        for access in accesses {
            let Some(last) = access.writes.last() else { continue };
            let value = match history.datatype() {
                Datatype::Register => history.written_value(number(*last)),
                Datatype::ListAppend => id,
            };
            let key = self.key(access.key);
            self.add_write(KeyWrite { key, value, begin, commit });
        }
    }

    /// Encodes the value that a read observed. Returns `None` if a transaction outside `kept` may have written it.
    fn observed_value(&self, key: u32, observed: &'h [u32]) -> Option<u32> {
        match (self.history.datatype(), observed) {
            (Datatype::ListAppend, _) => Some(self.appenders(key, observed).next_back().unwrap_or(NONE)),
            (Datatype::Register, []) => Some(NONE),
            (Datatype::Register, [value, ..]) => {
                let is_initial = self.history.initial_state(key) == [*value];
                let kept = self.kept_writes.get(&(key, *value)).copied().unwrap_or(0) + u32::from(is_initial);
                (kept == self.writes.occurrences_max(key, *value)).then_some(*value)
            }
        }
    }

    /// Returns the transactions that appended the elements of `list`, skipping those excluded from the search.
    fn appenders(&self, key: u32, list: &'h [u32]) -> impl DoubleEndedIterator<Item = u32> + use<'h> {
        let (writes, kept) = (self.writes, self.kept);
        let appenders = list.iter().filter_map(move |element| match writes.writer(key, *element) {
            ValueWriter::Step(step) => Some(writes.transaction(step)),
            ValueWriter::Several | ValueWriter::Aborted(_) | ValueWriter::Missing => None,
        });
        appenders.filter(move |id| kept.binary_search(id).is_ok())
    }

    /// Returns a key's index in the problem. On first use, also adds the write of its initial value.
    fn key(&mut self, of_history: u32) -> u32 {
        let next = number(self.keys.len());
        let key = *self.keys.entry(of_history).or_insert(next);
        if key == next {
            self.problem.initial.push(number(self.problem.writes.len()));
            let value = self.history.initial_state(of_history).first().copied().unwrap_or(NONE);
            self.add_write(KeyWrite { key, value, begin: ORIGIN, commit: ORIGIN });
        }
        key
    }

    fn sources(&mut self, key: u32, value: u32) -> u32 {
        *self.sources.entry((key, value)).or_insert_with(|| {
            self.problem.sources.push(Vec::new());
            number(self.problem.sources.len() - 1)
        })
    }

    fn add_write(&mut self, write: KeyWrite) {
        let sources = self.sources(write.key, write.value);
        self.problem.sources[sources as usize].push(number(self.problem.writes.len()));
        self.problem.writes.push(write);
    }

    /// Orders each list's appends according to its longest read, followed by the unobserved appends.
    fn add_order_of_appends(&mut self) {
        let (mut edges, mut observed) = (Vec::new(), HashSet::default());
        let mut last = vec![ORIGIN; self.keys.len()];
        for (of_history, list) in &self.longest {
            let key = self.keys[of_history];
            for id in self.appenders(*of_history, list) {
                let (begin, commit) = self.events[&id];
                let before = std::mem::replace(&mut last[key as usize], commit);
                edges.extend((before != commit).then_some((before, begin)));
                observed.insert((key, commit));
            }
        }
        let unread =
            self.problem.writes.iter().filter(|write| !observed.contains(&(write.key, write.commit)));
        edges.extend(unread.map(|write| (last[write.key as usize], write.begin)));
        edges.retain(|(from, to)| *from != ORIGIN && *to != ORIGIN);
        // Sort so that the search does not depend on hash map iteration order.
        edges.sort_unstable();
        self.problem.edges.extend(edges);
    }

    /// Adds session or real-time edges, so that each transaction begins after its predecessors commit.
    fn add_order_of_time(&mut self, placed: &[u32], scope: CycleScope) {
        let (history, mut nodes) = (self.history, self.history.count());
        let mut add = |from: u32, to: u32, label: u16| {
            let [(_, commit), (begin, _)] = [from, to].map(|node| {
                self.events.get(&node).copied().unwrap_or_else(|| {
                    let helper = self.add_event(None);
                    *self.events.entry(node).or_insert((helper, helper))
                })
            });
            match (label, scope) {
                (label::SESSION, CycleScope::Dependencies) => self.problem.likely_edges.push((commit, begin)),
                _ => self.problem.edges.push((commit, begin)),
            }
        };
        temporal_order::find_edges(history, placed, scope == CycleScope::RealTimeOrder, &mut nodes, &mut add);
    }
}
