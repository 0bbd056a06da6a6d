//! Decides whether transactions on registers have a serial order, by excluding orders of their writes.
//!
//! Of two transactions that write the same key, either may come first. All readers of the first write then come before
//! the second one.
//!
//! ```text
//! T0: write x 1
//! T1: write x 2, read y -> 3
//! T2: read x -> 1, write y 3      T0 < T2, because T2 reads 1; T2 < T1, because T1 reads 3
//! ```
//!
//! Here T1 cannot come before T0. So T0 comes first, which may exclude orders of further pairs. Where both orders stay
//! possible, the search assumes the one in which the transactions began, and takes that back if it leads nowhere. If a
//! pair has no order left, the transactions have no serial order.

use super::graph::{DependencyGraph, label};
use super::history::TransactionHistory;
use super::key_changes::{KeyChanges, NIL, NOTHING};
use super::precedence::Precedence;
use super::serial_order_search::SerialOrder;
use super::write_index::WriteIndex;
use crate::hash::HashMap;
use crate::history::OpId;
use crate::sort::SharedSort;
use crate::verdict::StopSignal;

/// The largest number of transactions. Their order takes a bit for each pair.
const TRANSACTIONS_MAX: u32 = 16_384;
/// The largest number of pairs of writes of one key.
const PAIRS_MAX: usize = 4_000_000;

/// Searches for serial orders of the transactions of one history.
pub(super) struct WriteOrderSearch<'s> {
    history: &'s TransactionHistory,
    changes: KeyChanges,
    /// The order that sessions or real time demand.
    time: Precedence,
    steps_max: u64,
    stop: &'s StopSignal<'s>,
}

/// A write that a transaction leaves behind, and the transactions that read it.
struct Write {
    transaction: u32,
    readers: Vec<u32>,
}

/// Two writes whose order was assumed.
struct Assumption {
    first: u32,
    second: u32,
    /// The number of changes of the order before the assumption.
    changes: usize,
    /// The number of pairs that were open before the assumption.
    open: usize,
}

/// The orders that are left for some of the transactions.
struct LeftOrders {
    writes: Vec<Write>,
    /// Pairs of writes of one key. The first `open` ones have no order yet.
    pairs: Vec<(u32, u32)>,
    open: usize,
    order: Precedence,
}

impl<'s> WriteOrderSearch<'s> {
    /// Prepares a search. Only the edges of sessions and real time in the graph count, as far as `labels` has them. Returns
    /// `None` if values were written more than once, or if there are too many transactions.
    pub(super) fn new(
        history: &'s TransactionHistory,
        (writes, took_effect): (&WriteIndex, &[bool]),
        (graph, labels): (&DependencyGraph, u16),
        steps_max: u64,
        stop: &'s StopSignal<'s>,
    ) -> Option<Self> {
        if history.count() > TRANSACTIONS_MAX || writes.repeated().next().is_some() {
            return None;
        }
        let labels = labels & (label::SESSION | label::REAL_TIME) | label::FROM_HELPER;
        let time = Precedence::new(graph, history.count() as usize, labels)?;
        Some(Self { history, changes: KeyChanges::new(history, took_effect), time, steps_max, stop })
    }

    /// Searches for a serial order of these transactions. Reads of what others wrote count as unknown.
    pub(super) fn search(&self, transactions: &[OpId]) -> SerialOrder {
        let Some((mut left, mut is_possible)) = self.begin(transactions) else {
            return SerialOrder::Undecided { steps: 0 };
        };
        let (mut steps, mut assumptions) = (0, Vec::new());
        loop {
            is_possible = is_possible && left.exclude(&mut steps, self.stop);
            if self.stop.is_set() || steps > self.steps_max {
                return SerialOrder::Undecided { steps };
            }
            if !is_possible {
                let Some(Assumption { first, second, changes, open }) = assumptions.pop() else {
                    return SerialOrder::Impossible;
                };
                left.order.revert_to(changes);
                left.open = open;
                is_possible = left.place(second, first);
                continue;
            }
            let invoked = |write: u32| self.history.stored(left.writes[write as usize].transaction).invoked;
            steps += left.open as u64;
            let pairs = left.pairs[..left.open].iter().enumerate();
            let earliest = pairs.min_by_key(|(_, (one, other))| invoked(*one).max(invoked(*other)));
            let Some((at, (one, other))) = earliest.map(|(at, pair)| (at, *pair)) else {
                let mut order = transactions.to_vec();
                order.sort_shared_by_key(|id| std::cmp::Reverse(left.order.count_later(id.0)));
                return SerialOrder::Found(order);
            };
            let (first, second) = if invoked(one) <= invoked(other) { (one, other) } else { (other, one) };
            assumptions.push(Assumption { first, second, changes: left.order.changes(), open: left.open });
            left.close(at);
            is_possible = left.place(first, second);
        }
    }

    /// Returns all orders that keep each read behind the write that it observed, and whether there are any. Returns `None` if
    /// there are too many pairs of writes.
    fn begin(&self, transactions: &[OpId]) -> Option<(LeftOrders, bool)> {
        let mut writes: Vec<Write> = Vec::new();
        let mut write_of: HashMap<(u32, u32), u32> = HashMap::default();
        let mut writes_of_key: HashMap<u32, Vec<u32>> = HashMap::default();
        let mut pairs = Vec::new();
        for OpId(transaction) in transactions.iter().copied() {
            for change in self.changes.of(transaction).iter().filter(|change| change.writes != NOTHING) {
                let number = u32::try_from(writes.len()).expect("fewer than steps");
                let earlier = writes_of_key.entry(change.key).or_default();
                pairs.extend(earlier.iter().map(|write| (*write, number)));
                if pairs.len() > PAIRS_MAX {
                    return None;
                }
                earlier.push(number);
                write_of.insert((change.key, change.writes), number);
                writes.push(Write { transaction, readers: Vec::new() });
            }
        }
        let (mut order, mut is_possible) = (self.time.clone(), true);
        for OpId(reader) in transactions.iter().copied() {
            for change in self.changes.of(reader).iter().filter(|change| change.reads != NOTHING) {
                if change.reads == NIL {
                    let later = writes_of_key.get(&change.key).into_iter().flatten();
                    let mut later = later.map(|write| writes[*write as usize].transaction);
                    is_possible &= later.all(|writer| writer == reader || order.add(reader, writer));
                } else if let Some(write) = write_of.get(&(change.key, change.reads)) {
                    let write = &mut writes[*write as usize];
                    write.readers.push(reader);
                    is_possible &= order.add(write.transaction, reader);
                }
            }
        }
        Some((LeftOrders { writes, open: pairs.len(), pairs, order }, is_possible))
    }

    /// Returns as few of these transactions as a simple reduction finds that still have no serial order.
    pub(super) fn reduce(&self, mut transactions: Vec<OpId>) -> Vec<OpId> {
        let mut size = transactions.len().div_ceil(2);
        while size > 0 {
            let mut at = 0;
            while at < transactions.len() && !self.stop.is_set() {
                let end = transactions.len().min(at + size);
                let fewer = [&transactions[..at], &transactions[end..]].concat();
                match self.search(&fewer) {
                    SerialOrder::Impossible => transactions = fewer,
                    SerialOrder::Found(_) | SerialOrder::Undecided { .. } => at += size,
                }
            }
            size /= 2;
        }
        transactions
    }
}

impl LeftOrders {
    /// Returns true if the first write can come before the second one: no reader of the first stands behind the second.
    fn can_precede(&self, first: u32, second: u32) -> bool {
        let [first, second] = [first, second].map(|write| &self.writes[write as usize]);
        let is_behind = |id: u32| self.order.precedes(second.transaction, id);
        !is_behind(first.transaction)
            && !first.readers.iter().any(|reader| *reader != second.transaction && is_behind(*reader))
    }

    /// Puts a write and its readers before another write. Returns false if that is impossible.
    fn place(&mut self, first: u32, second: u32) -> bool {
        let [first, second] = [first, second].map(|write| &self.writes[write as usize]);
        let before = first.readers.iter().filter(|reader| **reader != second.transaction);
        self.order.add(first.transaction, second.transaction)
            && before.copied().all(|reader| self.order.add(reader, second.transaction))
    }

    /// Marks an open pair as ordered.
    fn close(&mut self, at: usize) {
        self.open -= 1;
        self.pairs.swap(at, self.open);
    }

    /// Orders all pairs for which one order is left, until nothing more follows. Returns false if some pair has none.
    fn exclude(&mut self, steps: &mut u64, stop: &StopSignal<'_>) -> bool {
        loop {
            let (before, mut at) = (self.open, 0);
            while at < self.open {
                let (one, other) = self.pairs[at];
                let (first, second) = match (self.can_precede(one, other), self.can_precede(other, one)) {
                    (true, true) => {
                        at += 1;
                        continue;
                    }
                    (true, false) => (one, other),
                    (false, true) => (other, one),
                    (false, false) => return false,
                };
                if !self.place(first, second) {
                    return false;
                }
                self.close(at);
            }
            *steps += before as u64;
            if self.open == before || stop.is_set_after(before) {
                return true;
            }
        }
    }
}
