//! Turns transactions into a [`Problem`].
//!
//! An indeterminate transaction is an event like any other. No edge leaves it and its reads are unknown, so it can stand
//! last, which is the same as never. A list is a register whose value is the last transaction that appended to it, and whose
//! writes have the order of its longest read.

use super::super::external_reads::ExternalReads;
use super::super::graph::label;
use super::super::history::{Datatype, StepEffect, TransactionHistory};
use super::super::temporal_order;
use super::super::write_index::{ValueWriter, WriteIndex};
use super::problem::{KeyRead, KeyWrite, NONE, ORIGIN, Problem, number};
use crate::hash::{HashMap, HashSet};
use crate::history::OpId;
use crate::isolation::{ConsistencyLevel, CycleScope};

/// A problem that is being built from some transactions of a history.
pub(super) struct Encoding<'h> {
    history: &'h TransactionHistory,
    writes: &'h WriteIndex,
    /// The transactions that count, in ascending order.
    kept: &'h [u32],
    /// For registers, the number of times that these transactions write each value to each key.
    kept_writes: HashMap<(u32, u32), u32>,
    /// For lists, the longest one of each key that these transactions observed.
    longest: HashMap<u32, &'h [u32]>,
    problem: Problem,
    /// For each event, its transaction.
    transactions: Vec<Option<OpId>>,
    /// For each transaction and helper node, the events in which it begins and commits.
    events: HashMap<u32, (u32, u32)>,
    /// For each key of the history, its number in the problem.
    keys: HashMap<u32, u32>,
    /// For each key of the problem and value, the index of its writes in [`Problem::sources`].
    sources: HashMap<(u32, u32), u32>,
}

impl<'h> Encoding<'h> {
    /// Returns the problem of the transactions in `kept` at a level, and the transaction of each event.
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

    /// Counts the writes and finds the longest lists. Returns the transactions that need a place in the order: the
    /// committed ones, and those that wrote something which was read.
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
        for access in accesses.iter().filter(|_| history.is_committed(id)) {
            if let Some(value) =
                access.external.and_then(|observed| self.observed_value(access.key, observed))
            {
                let key = self.key(access.key);
                let sources = self.sources(key, value);
                self.problem.reads.push(KeyRead { key, value, event: begin, sources });
            }
        }
        // A transaction that only reads or only writes loses nothing if it commits at once.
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

    /// Returns the value in the problem that a read observed. `None` if a transaction that is not kept may have written it.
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

    /// Returns the kept transactions that appended the elements of a list.
    fn appenders(&self, key: u32, list: &'h [u32]) -> impl DoubleEndedIterator<Item = u32> + use<'h> {
        let (writes, kept) = (self.writes, self.kept);
        let appenders = list.iter().filter_map(move |element| match writes.writer(key, *element) {
            ValueWriter::Step(step) => Some(writes.transaction(step)),
            ValueWriter::Several | ValueWriter::Aborted(_) | ValueWriter::Missing => None,
        });
        appenders.filter(move |id| kept.binary_search(id).is_ok())
    }

    /// Returns the number of a key in the problem. A new key gets the write of its initial value.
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

    /// Orders the appends to each list as its longest read shows them, and puts those that it lacks behind them.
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
        // The order of a hash map must not decide the course of the search.
        edges.sort_unstable();
        self.problem.edges.extend(edges);
    }

    /// Lets transactions begin after those have committed that their process, or real time, puts before them.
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
