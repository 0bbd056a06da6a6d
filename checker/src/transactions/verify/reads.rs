//! Verifies single-read anomalies against the steps of the transactions that a violation cites.

use super::super::history::{Datatype, StepEffect, TransactionHistory};
use crate::hash::{HashMap, HashSet};
use crate::isolation::{Anomaly, IsolationLevel};
use crate::verdict::Violation;

/// The anomalies that both list and register reads can prove.
const OF_ALL_READS: [Anomaly; 5] = [
    Anomaly::PhantomElement,
    Anomaly::AbortedRead,
    Anomaly::IntermediateRead,
    Anomaly::FutureRead,
    Anomaly::Internal,
];
/// The anomalies that only list reads can prove, because a list also reveals its earlier versions.
const OF_LISTS: [Anomaly; 4] =
    [Anomaly::DuplicateElements, Anomaly::DirtyUpdate, Anomaly::IncompatibleOrder, Anomaly::RewrittenList];

/// Returns the anomaly that a violation claims, if the cited transactions prove it.
pub(super) fn anomaly(
    history: &TransactionHistory,
    level: IsolationLevel,
    violation: &Violation,
) -> Option<Anomaly> {
    let key = u32::try_from(history.keys.get_index_of(violation.key.as_deref()?)?).ok()?;
    let ids: Vec<u32> = violation.operations.iter().map(|id| id.0).collect();
    if ids.iter().any(|id| *id >= history.count()) {
        return None;
    }
    let mut valid_writes: HashMap<u32, usize> =
        history.initial_state(key).iter().map(|value| (*value, 1)).collect();
    for id in 0..history.count() {
        for value in history.writes(id, key) {
            *valid_writes.entry(value).or_default() +=
                usize::from(level == IsolationLevel::ReadUncommitted || !history.is_aborted(id));
        }
    }
    let claim = ReadClaim { history, key, ids, valid_writes };
    let of_lists = OF_LISTS.into_iter().filter(|_| history.datatype() == Datatype::ListAppend);
    let anomaly =
        OF_ALL_READS.into_iter().chain(of_lists).find(|anomaly| violation.kind == anomaly.name())?;
    claim.proves(anomaly).then_some(anomaly)
}

/// A claim under verification: that the given transactions' reads of one key exhibit an anomaly.
struct ReadClaim<'h> {
    history: &'h TransactionHistory,
    key: u32,
    ids: Vec<u32>,
    /// The number of non-aborted writes of each value to the key. An initial value counts as one write. Under read
    /// uncommitted, aborted writes count too.
    valid_writes: HashMap<u32, usize>,
}

impl<'h> ReadClaim<'h> {
    fn proves(&self, anomaly: Anomaly) -> bool {
        let mut reads = self.reads();
        match anomaly {
            Anomaly::DuplicateElements => reads.any(|observed| {
                let mut sorted = observed.to_vec();
                sorted.sort_unstable();
                let mut elements = sorted.chunk_by(|one, other| one == other);
                elements.any(|same| same.len() > self.valid_writes(same[0]).max(1))
            }),
            Anomaly::PhantomElement => {
                reads.any(|observed| observed.iter().any(|value| !self.valid_writes.contains_key(value)))
            }
            Anomaly::AbortedRead => {
                reads.any(|observed| observed.iter().any(|value| self.is_aborted(*value)))
                    || self
                        .ids
                        .iter()
                        .any(|id| self.reads_future(*id, |value| !self.is_by_no_other(*id, value)))
            }
            Anomaly::DirtyUpdate => reads.any(|observed| {
                let first = observed.iter().position(|value| self.is_aborted(*value));
                first.is_some_and(|first| observed[first..].iter().any(|value| self.valid_writes(*value) > 0))
            }),
            Anomaly::IntermediateRead => self.ids.iter().any(|id| self.is_intermediate(*id)),
            Anomaly::Internal => self.ids.iter().any(|id| self.contradicts_itself(*id)),
            Anomaly::IncompatibleOrder => {
                self.has_incompatible_lists() || self.has_reordered_appends(|_| true)
            }
            Anomaly::FutureRead => {
                self.ids.iter().any(|id| self.reads_future(*id, |value| self.is_by_no_other(*id, value)))
            }
            Anomaly::RewrittenList => self.has_rewritten_list(),
            _ => false,
        }
    }

    /// Iterates over the cited transactions' read results for the key.
    fn reads(&self) -> impl Iterator<Item = &'h [u32]> + '_ {
        self.ids.iter().flat_map(|id| self.history.reads(*id, self.key))
    }

    /// Iterates over the cited transactions that did not abort.
    fn valid_ids(&self) -> impl Iterator<Item = u32> + '_ {
        self.ids.iter().copied().filter(|id| !self.history.is_aborted(*id))
    }

    /// Returns how many times committed and indeterminate transactions wrote `value` to the key.
    fn valid_writes(&self, value: u32) -> usize {
        self.valid_writes.get(&value).copied().unwrap_or(0)
    }

    fn is_aborted(&self, value: u32) -> bool {
        self.valid_writes.get(&value) == Some(&0)
    }

    /// Returns true if a transaction observed a version that its writer overwrote later.
    fn is_intermediate(&self, id: u32) -> bool {
        let own = self.history.writes(id, self.key);
        self.history.reads(id, self.key).any(|observed| {
            let Some(last) = observed.iter().rev().find(|value| !own.contains(value)) else { return false };
            let seen: HashSet<&u32> = observed.iter().collect();
            self.valid_ids().filter(|writer| *writer != id).any(|writer| {
                let written = self.history.writes(writer, self.key);
                let at = written.iter().position(|value| value == last && self.valid_writes(*value) == 1);
                at.is_some_and(|at| written[at + 1..].iter().any(|later| !seen.contains(later)))
            })
        })
    }

    /// Returns true if a transaction's reads are inconsistent with its own writes.
    fn contradicts_itself(&self, id: u32) -> bool {
        if !self.history.is_committed(id) {
            return false;
        }
        let own: HashSet<u32> = self.history.writes(id, self.key).into_iter().collect();
        let is_unique = |value: &u32| self.valid_writes(*value) == 1;
        // A transaction cannot read its own value before writing it.
        let external = self.history.external_state(id, self.key);
        let mut observed = external.iter().flatten();
        if observed.any(|value| own.contains(value) && is_unique(value)) {
            return true;
        }
        let (mut known, mut state) = (external.is_some(), external.unwrap_or_default());
        for effect in self.history.effects(id, self.key) {
            match effect {
                StepEffect::Write(value) => {
                    if self.history.datatype() == Datatype::Register {
                        state.clear();
                        known = true;
                    }
                    state.push(value);
                }
                StepEffect::Read(observed) if known && observed != state.as_slice() => return true,
                StepEffect::Read(observed) if !known && !observed.ends_with(&state) => return true,
                StepEffect::Read(_) | StepEffect::UnknownRead => {}
            }
        }
        false
    }

    /// Returns true if neither of two observed lists is a prefix of the other.
    fn has_incompatible_lists(&self) -> bool {
        let longest = self.reads().max_by_key(|observed| observed.len()).unwrap_or_default();
        self.reads().any(|observed| !longest.starts_with(observed))
    }

    /// Returns true if a read contains a transaction's later append without its earlier append before it. `counts` selects the
    /// transactions.
    fn has_reordered_appends(&self, counts: impl Fn(u32) -> bool) -> bool {
        let written: Vec<Vec<u32>> =
            self.valid_ids().filter(|id| counts(*id)).map(|id| self.history.writes(id, self.key)).collect();
        self.reads().any(|observed| {
            let positions: HashMap<u32, usize> =
                observed.iter().enumerate().rev().map(|(at, value)| (*value, at)).collect();
            let position = |value: u32| positions.get(&value).copied().unwrap_or(usize::MAX);
            // An element that was appended twice may come from either append.
            let mut pairs = written.iter().flat_map(|written| written.array_windows());
            pairs
                .any(|&[earlier, later]| position(later) < position(earlier) && self.valid_writes(later) == 1)
        })
    }

    /// Returns true if a transaction read a value, accepted by `fits`, that it only wrote afterwards and that no other
    /// non-aborted transaction wrote.
    fn reads_future(&self, id: u32, fits: impl Fn(u32) -> bool) -> bool {
        let mut own = HashSet::default();
        let written: HashSet<u32> = self.history.writes(id, self.key).into_iter().collect();
        self.history.is_committed(id)
            && self.history.effects(id, self.key).any(|effect| match effect {
                StepEffect::Write(value) => {
                    own.insert(value);
                    false
                }
                StepEffect::Read(observed) => observed.iter().any(|value| {
                    let is_later = written.contains(value) && !own.contains(value);
                    is_later && self.valid_writes(*value) == 1 && fits(*value)
                }),
                StepEffect::UnknownRead => false,
            })
    }

    /// Returns true if no transaction other than `id`, even an aborted one, wrote `value` to the key.
    fn is_by_no_other(&self, id: u32, value: u32) -> bool {
        let mut others = (0..self.history.count()).filter(|other| *other != id);
        !others.any(|other| self.history.writes(other, self.key).contains(&value))
    }

    /// Returns true if committed elements are ordered inconsistently, either between two reads or within one
    /// transaction's appends. Indeterminate appends are ignored, because they may have been rolled back.
    fn has_rewritten_list(&self) -> bool {
        let committed: HashSet<u32> = self
            .history
            .committed()
            .flat_map(|id| self.history.writes(id, self.key))
            .filter(|value| self.valid_writes(*value) == 1)
            .collect();
        let lists =
            self.reads().map(|observed| observed.iter().copied().filter(|value| committed.contains(value)));
        let lists: Vec<Vec<u32>> = lists.map(Iterator::collect).collect();
        let longest = lists.iter().max_by_key(|list| list.len()).map_or(&[][..], Vec::as_slice);
        lists.iter().any(|list| !longest.starts_with(list))
            || self.has_reordered_appends(|id| self.history.is_committed(id))
    }
}
