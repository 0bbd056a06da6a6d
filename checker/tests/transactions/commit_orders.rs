//! Compares the isolation levels defined by a commit order with their definitions, by trying every transaction order
//! and validating each read against it. Written values are unique.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::transactions::{
    Datatype, IsolationLevel, LevelStatus, MicroOperation, Transaction, verify,
};
use squall_checker::{Bounds, Completion, OpId, Value, Verdict};

use super::brute_force::PrintedCase;
use super::random_history::{history, random_transactions};
use super::verified::check_verified;
use crate::common::{Random, all_cases, cases};

/// The index of a transaction in the history.
type TransactionIndex = usize;

/// The isolation levels that are defined by a commit order.
const COMMIT_LEVELS: [IsolationLevel; 10] = [
    IsolationLevel::ReadUncommitted,
    IsolationLevel::ReadCommitted,
    IsolationLevel::MonotonicReads,
    IsolationLevel::MonotonicWrites,
    IsolationLevel::ReadYourWrites,
    IsolationLevel::WritesFollowReads,
    IsolationLevel::BiswasEneaReadCommitted,
    IsolationLevel::ReadAtomic,
    IsolationLevel::BiswasEneaReadAtomic,
    IsolationLevel::Causal,
];

/// Returns the key-value pairs that a transaction writes, in order.
fn writes(transaction: &Transaction) -> impl Iterator<Item = (&str, &Value)> {
    transaction.micro_operations.iter().filter_map(|step| match step {
        MicroOperation::Append { key, element: value } | MicroOperation::Write { key, value } => {
            Some((key.as_ref(), value))
        }
        MicroOperation::Read { .. } => None,
    })
}

/// Returns a list's elements or a register's single value. Returns an empty vector for nil.
fn items(value: &Value) -> Vec<Value> {
    match value {
        Value::List(items) => items.to_vec(),
        Value::Nil => Vec::new(),
        other => vec![other.clone()],
    }
}

fn is_committed(transaction: &Transaction) -> bool {
    transaction.completion == Completion::Ok(())
}

/// A read, resolved against a candidate transaction order.
struct OrderedRead<'a> {
    /// The 0-based position of the reading transaction.
    place: usize,
    key: &'a str,
    /// The 1-based position of the transaction that wrote the observed version, or 0 for the initial state.
    version: usize,
    /// Like `version`, but taking the reader's own writes into account.
    last: usize,
    /// True if the read observed all of its transaction's earlier writes to the key.
    shows_own: bool,
    /// True if the read observed the reader's own write to a register.
    is_own: bool,
}

/// A brute-force checker that evaluates one isolation level's definition on every order of a history.
struct Definition<'a> {
    datatype: Datatype,
    level: IsolationLevel,
    all: &'a [Transaction],
}

impl Definition<'_> {
    /// Returns a key's initial state, followed by its state after each transaction in `order`.
    fn versions(&self, order: &[TransactionIndex], key: &str) -> Vec<Vec<Value>> {
        let mut versions = vec![Vec::new()];
        for index in order {
            let mut state = versions.last().unwrap().clone();
            for (_, value) in writes(&self.all[*index]).filter(|(written, _)| *written == key) {
                if self.datatype == Datatype::Register {
                    state.clear();
                }
                state.push(value.clone());
            }
            versions.push(state);
        }
        versions
    }

    /// Returns true if the transaction at the given position could read this value after writing `own` to the key.
    fn allows(
        &self,
        order: &[TransactionIndex],
        place: usize,
        key: &str,
        value: &Value,
        own: &[Value],
    ) -> bool {
        let observed = items(value);
        if self.level == IsolationLevel::ReadUncommitted {
            return self.allows_uncommitted(order, place, key, &observed, own);
        }
        let versions = self.versions(order, key);
        if versions[..=place].contains(&observed) {
            return true;
        }
        match self.datatype {
            Datatype::Register => own.iter().any(|own| observed == [own.clone()]),
            Datatype::ListAppend => {
                let before = &versions[place];
                (1..=own.len()).any(|count| observed == [before, &own[..count]].concat())
            }
        }
    }

    /// Returns true if the read observed only written values, with committed elements in commit order.
    fn allows_uncommitted(
        &self,
        order: &[TransactionIndex],
        place: usize,
        key: &str,
        observed: &[Value],
        own: &[Value],
    ) -> bool {
        let written = |value: &Value, all: &[&Transaction]| {
            all.iter().any(|transaction| writes(transaction).any(|written| written == (key, value)))
        };
        let (all, ordered) =
            (self.all.iter().collect::<Vec<_>>(), order.iter().map(|index| &self.all[*index]));
        let ordered: Vec<&Transaction> = ordered.collect();
        let reader = &self.all[order[place]];
        let is_possible =
            |value: &Value| written(value, &all) && (!written(value, &[reader]) || own.contains(value));
        let unique: BTreeSet<&Value> = observed.iter().collect();
        let committed = observed.iter().filter(|value| written(value, &ordered));
        let last = self.versions(order, key).pop().unwrap();
        observed.iter().all(is_possible)
            && unique.len() == observed.len()
            && (self.datatype == Datatype::Register
                || last.starts_with(&committed.cloned().collect::<Vec<_>>()))
    }

    /// Resolves every read against an order. Returns `None` if any read is impossible in that order.
    fn reads(&self, order: &[TransactionIndex]) -> Option<Vec<OrderedRead<'_>>> {
        let mut reads = Vec::new();
        for (place, index) in order.iter().enumerate() {
            let transaction = &self.all[*index];
            let mut own = BTreeMap::<&str, Vec<Value>>::new();
            if is_committed(transaction) {
                for step in transaction.micro_operations.iter() {
                    let own = own.entry(step.key()).or_default();
                    match step {
                        MicroOperation::Append { element: value, .. }
                        | MicroOperation::Write { value, .. } => {
                            own.push(value.clone());
                        }
                        MicroOperation::Read { value: None, .. } => {}
                        MicroOperation::Read { key, value: Some(value) } => {
                            self.allows(order, place, key, value, own).then_some(())?;
                            let observed = items(value);
                            let place_of = |value: &Value| {
                                order.iter().position(|index| {
                                    writes(&self.all[*index]).any(|written| written == (key.as_ref(), value))
                                })
                            };
                            let shown = match self.datatype {
                                Datatype::ListAppend => own.as_slice(),
                                Datatype::Register => &own[own.len().saturating_sub(1)..],
                            };
                            let last = observed.last().and_then(place_of).map(|place| place + 1);
                            let others = observed.iter().rev().find(|value| !own.contains(value));
                            reads.push(OrderedRead {
                                place,
                                key,
                                version: others.and_then(place_of).map_or(0, |place| place + 1),
                                last: last.unwrap_or(0),
                                shows_own: own.is_empty() || observed.ends_with(shown),
                                is_own: observed.len() == 1 && own.contains(&observed[0]),
                            });
                        }
                    }
                }
            }
        }
        Some(reads)
    }

    /// Returns true if an order explains every read, and each read observes all writes that the level requires.
    fn is_commit_order(&self, order: &[TransactionIndex]) -> bool {
        let Some(reads) = self.reads(order) else { return false };
        let has = |level: IsolationLevel| self.level.implies(level);
        let all = |place: usize| &self.all[order[place]];
        let writes_key = |place: usize, key: &str| writes(all(place)).any(|(written, _)| written == key);
        // Session order: the same process issued the first transaction before the second, and the first committed.
        let precedes = |first: usize, second: usize| {
            order[first] < order[second]
                && all(first).process == all(second).process
                && is_committed(all(first))
        };
        let places = || 0..order.len();
        let pairs = || places().flat_map(|first| places().map(move |second| (first, second)));
        let has_writes = |place: usize| writes(all(place)).next().is_some();
        let observes = |reader: usize, writer: usize| {
            reads.iter().any(|read| read.place == reader && read.version == writer + 1)
        };
        // Causal order: reachability through session and write-read edges.
        let mut leads: BTreeSet<(usize, usize)> = pairs()
            .filter(|(first, second)| precedes(*first, *second) || observes(*second, *first))
            .collect();
        for via in places() {
            let through = pairs()
                .filter(|(first, second)| leads.contains(&(*first, via)) && leads.contains(&(via, *second)));
            leads.extend(through.collect::<Vec<_>>());
        }
        let keeps_order =
            pairs().filter(|(first, second)| precedes(*first, *second)).all(|(first, second)| {
                let writes_both = has_writes(first) && has_writes(second);
                let same_key = writes(all(first)).any(|(key, _)| writes_key(second, key));
                let is_kept = has(IsolationLevel::BiswasEneaReadCommitted)
                    || (has(IsolationLevel::MonotonicWrites) && writes_both)
                    || (has(IsolationLevel::ReadYourWrites) && same_key);
                let observed = reads.iter().filter(|read| read.place == first).map(|read| read.version);
                let is_behind = observed.max().unwrap_or(0) < second + 1;
                (first < second || !is_kept)
                    && (is_behind || !has(IsolationLevel::WritesFollowReads) || !has_writes(second))
            });
        let misses = |at: usize, read: &OrderedRead<'_>| {
            let earlier = &reads[..at];
            let of_process = reads.iter().enumerate().filter(|(other, earlier)| {
                precedes(earlier.place, read.place) || (earlier.place == read.place && *other < at)
            });
            let mut of_key = of_process.filter(|(_, earlier)| earlier.key == read.key);
            let misses = |writer: usize| {
                writer != read.place && writes_key(writer, read.key) && read.last < writer + 1
            };
            let is_atomic = has(IsolationLevel::ReadAtomic);
            let is_unrepeated = |other: &OrderedRead<'_>| {
                other.place == read.place && other.key == read.key && other.version != read.version
            };
            (has(IsolationLevel::MonotonicReads) && of_key.any(|(_, earlier)| earlier.last > read.last))
                || ((has(IsolationLevel::ReadYourWrites)
                    || has(IsolationLevel::BiswasEneaReadCommitted)
                    || is_atomic)
                    && !read.shows_own)
                || (has(IsolationLevel::ReadYourWrites)
                    && places().any(|writer| precedes(writer, read.place) && misses(writer)))
                || (has(IsolationLevel::BiswasEneaReadCommitted)
                    && earlier.iter().any(|other| {
                        other.place == read.place && other.version > 0 && misses(other.version - 1)
                    }))
                || (is_atomic
                    && !read.is_own
                    && reads.iter().any(|other| !other.is_own && is_unrepeated(other)))
                || (is_atomic && places().any(|writer| observes(read.place, writer) && misses(writer)))
                || (has(IsolationLevel::Causal)
                    && places().any(|writer| leads.contains(&(writer, read.place)) && misses(writer)))
        };
        keeps_order && !reads.iter().enumerate().any(|(at, read)| misses(at, read))
    }

    /// Returns true if `order` can be extended to a valid commit order. Tries every extension.
    fn extend(&self, order: &mut Vec<TransactionIndex>) -> bool {
        let is_committed = |index: &usize| is_committed(&self.all[*index]);
        let is_left =
            |index: &usize| !order.contains(index) && self.all[*index].completion != Completion::Fail;
        let left: Vec<usize> = (0..self.all.len()).filter(is_left).collect();
        if !left.iter().any(is_committed) && self.is_commit_order(order) {
            return true;
        }
        left.into_iter().any(|index| {
            order.push(index);
            let found = self.extend(order);
            order.pop();
            found
        })
    }
}

/// Returns true if a history satisfies a level defined by a commit order. Tries all orders.
pub(crate) fn has_commit_order(datatype: Datatype, all: &[Transaction], level: IsolationLevel) -> bool {
    Definition { datatype, level, all }.extend(&mut Vec::new())
}

#[test]
#[ignore = "slow: .ci/run"]
fn levels_below_snapshots_agree_with_their_definitions() {
    let mut counts = BTreeMap::<(bool, IsolationLevel, bool), u64>::new();
    for number in all_cases(20_000) {
        let mut random = Random(number ^ 0x3ea4);
        let datatype = if random.one_in(2) { Datatype::Register } else { Datatype::ListAppend };
        let history = history(datatype, &random_transactions(&mut random, datatype, 5, false));
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        let other = check_verified(&history, IsolationLevel::StrictSerializable);
        for level in COMMIT_LEVELS {
            let holds = has_commit_order(datatype, &all, level);
            let checked = check_verified(&history, level);
            let expected = if holds { LevelStatus::Holds } else { LevelStatus::Violated };
            assert_eq!(checked.levels.status(level), expected, "{level}: {checked:#?}");
            let of_other = other.levels.status(level);
            assert!(of_other == LevelStatus::Unknown || of_other == expected, "{level}: {other:#?}");
            let is_vacuous = !all.iter().any(|one| one.completion == Completion::Ok(()));
            let verdict = if holds { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(checked.outcome.verdict, if is_vacuous { Verdict::Vacuous } else { verdict });
            *counts.entry((datatype == Datatype::ListAppend, level, holds)).or_default() += 1;
        }
    }
    println!("{counts:?}");
    // The simulated store invents no values, so every history of registers is read uncommitted.
    assert_eq!(counts.len(), 4 * COMMIT_LEVELS.len() - 1);
    assert!(counts.values().all(|count| *count > 100), "both results are common: {counts:?}");
}

#[test]
fn the_verifier_accepts_exactly_the_commit_orders() {
    let mut counts = BTreeMap::<(IsolationLevel, bool), u64>::new();
    for number in cases(20_000) {
        let mut random = Random(number ^ 0x0c0_44e7);
        let datatype = if random.one_in(2) { Datatype::Register } else { Datatype::ListAppend };
        let history = history(datatype, &random_transactions(&mut random, datatype, 5, false));
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        let has_place = |index: &usize| match all[*index].completion {
            Completion::Ok(()) => true,
            Completion::Fail => false,
            Completion::Info => number % 2 == 0,
        };
        for _ in 0..4 {
            let mut order: Vec<TransactionIndex> = (0..all.len()).filter(has_place).collect();
            for _ in 0..random.below(3) {
                let (at, other) = (random.pick(all.len()), random.pick(all.len()));
                if at.max(other) < order.len() {
                    order.swap(at, other);
                }
            }
            let ids: Vec<OpId> = order.iter().map(|index| OpId(u32::try_from(*index).unwrap())).collect();
            for level in COMMIT_LEVELS {
                let expected = Definition { datatype, level, all: &all }.is_commit_order(&order);
                let answer = verify::commit_order(&history, level, &ids, &Bounds::default());
                assert_eq!(answer.is_ok(), expected, "{level}: {order:?}: {answer:?}");
                *counts.entry((level, expected)).or_default() += 1;
            }
        }
    }
    println!("{counts:?}");
    assert_eq!(counts.len(), 2 * COMMIT_LEVELS.len());
}
