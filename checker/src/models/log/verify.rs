//! Verifies verdicts on logs, with code that the check does not use.
//!
//! The proof of a valid key is an order of its steps, which is executed on a log. The proof of an invalid one is a few
//! operations that contradict each other, or contradict all operations together, by the definition of a log.

use super::{KeyUse, LogHistory, LogOperation, LogStep, PolledRecord};
use crate::certificate::{Proof, Reduction};
use crate::format::Ending;
use crate::hash::{HashMap, HashSet};
use crate::history::{OpId, ProcessId};
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, StopSignal, Verdict};
use crate::verify::{NotProven, follows_from_parts};

type Uses<'h> = [(OpId, KeyUse<'h>)];

/// Verifies that every verdict of an outcome is proven.
pub(super) fn outcome(
    history: &LogHistory,
    outcome: &CheckOutcome,
    bounds: &Bounds<'_>,
) -> Result<(), NotProven> {
    follows_from_parts(outcome)?;
    let stop = StopSignal::new(bounds);
    let (mut keys, positions_lost) = (history.by_key(), positions_lost(history));
    for judged in &outcome.partitions {
        let unsupported =
            || NotProven::Unsupported { partition: judged.key.clone(), verdict: Some(judged.verdict) };
        let uses = keys.swap_remove(judged.key.as_str()).ok_or_else(unsupported)?;
        if stop.is_set_after(uses.len()) {
            return Err(NotProven::Stopped);
        }
        let proof = judged.certificate.as_ref().map(|certificate| &certificate.proof);
        let is_proven = match (judged.verdict, proof) {
            (Verdict::Unknown, _) => true,
            (_, None) => {
                return Err(NotProven::NoCertificates("a bound was reached before the proof was found"));
            }
            (Verdict::Valid | Verdict::Vacuous, Some(Proof::Order(order))) => {
                replay(history, &uses, &positions_lost, order)
            }
            (Verdict::Invalid, Some(Proof::Reductions(reductions))) => match reductions.as_slice() {
                [Reduction::Blind { kept }] => contradicts(history, &uses, &positions_lost, kept),
                _ => false,
            },
            _ => false,
        };
        if !is_proven {
            return Err(unsupported());
        }
    }
    match keys.into_keys().next().filter(|_| outcome.verdict < Verdict::Unknown) {
        None => Ok(()),
        Some(key) => Err(NotProven::Unsupported { partition: key.to_owned(), verdict: None }),
    }
}

/// Executes the steps of a key in an order. Returns true if a log allows it, and if no step is missing.
fn replay(history: &LogHistory, uses: &Uses<'_>, positions_lost: &[Option<u32>], order: &[OpId]) -> bool {
    let mut steps: HashMap<OpId, Vec<KeyUse<'_>>> = HashMap::default();
    let is_visible = |key_use: &KeyUse<'_>| !matches!(key_use, KeyUse::Poll { records: [] });
    for (id, key_use) in uses.iter().rev().filter(|(_, key_use)| is_visible(key_use)) {
        steps.entry(*id).or_default().push(*key_use);
    }
    // A send without an offset added the record that no acknowledged send added.
    let acknowledged = uses.iter().filter_map(|(_, key_use)| match key_use {
        KeyUse::Send { offset, .. } => *offset,
        KeyUse::Poll { .. } => None,
    });
    let acknowledged: HashSet<u64> = acknowledged.collect();
    let others = polled_records(uses).filter(|(offset, _)| !acknowledged.contains(offset));
    let polled: HashMap<&Value, u64> = others.map(|(offset, value)| (value, offset)).collect();
    // The offsets and values of the log, and the index after each consumer's last record.
    let (mut log, mut latest_invocation): (Vec<(u64, &Value)>, u64) = (Vec::new(), 0);
    let mut seen: HashSet<u64> = HashSet::default();
    let mut positions: HashMap<ProcessId, (usize, Option<u32>)> = HashMap::default();
    for id in order {
        // A forged order may name any number.
        let Some(step) = steps.get_mut(id).and_then(Vec::pop) else { return false };
        let operation = history.get(*id);
        latest_invocation = latest_invocation.max(operation.invoked);
        if operation.returned < latest_invocation || operation.ending == Ending::Fail {
            return false;
        }
        match step {
            KeyUse::Send { value, offset } => {
                let Some(offset) = offset.or_else(|| polled.get(value).copied()) else { return false };
                if log.last().is_some_and(|(last, _)| *last >= offset) {
                    return false;
                }
                log.push((offset, value));
            }
            KeyUse::Poll { records } => {
                let Ok(start) = log.binary_search_by_key(&records[0].0, |(offset, _)| *offset) else {
                    return false;
                };
                let lost = positions_lost[id.index()];
                let position = positions.get(&operation.process).copied();
                let continues = position.filter(|(_, before)| lost.is_some() && lost == *before);
                let shown = log[start..].iter().map(|(offset, value)| (*offset, *value));
                let matches = records.len() <= log.len() - start
                    && shown.zip(records).all(|(one, (offset, value))| one == (*offset, value));
                if !matches || continues.is_some_and(|(next, _)| next != start) {
                    return false;
                }
                seen.extend(records.iter().map(|(offset, _)| *offset));
                positions.insert(operation.process, (start + records.len(), lost));
            }
        }
    }
    let is_left = |(id, left): (&OpId, &Vec<KeyUse<'_>>)| {
        let must_be_there = |key_use: &KeyUse<'_>| match key_use {
            KeyUse::Send { offset, .. } => offset.is_some(),
            KeyUse::Poll { .. } => true,
        };
        history.get(*id).ending == Ending::Ok && left.iter().any(must_be_there)
    };
    let last = seen.iter().max();
    let is_lost = |(offset, _): &(u64, &Value)| Some(offset) < last && !seen.contains(offset);
    !steps.iter().any(is_left) && !log.iter().any(is_lost) && !is_processed_twice(history, uses, |_| true)
}

/// Returns true if a record was polled by two committed transactions among some operations, although that is forbidden.
fn is_processed_twice(history: &LogHistory, uses: &Uses<'_>, is_wanted: impl Fn(OpId) -> bool) -> bool {
    let commits = |id: OpId| history.get(id).is_transaction && history.get(id).ending == Ending::Ok;
    let polled = sights(uses, |id| is_wanted(id) && commits(id)).into_iter().filter(|(.., is_poll)| *is_poll);
    let mut polled: Vec<(u64, OpId)> = polled.map(|(offset, _, id, _)| (offset, id)).collect();
    polled.sort_shared();
    polled.dedup();
    history.is_exactly_once && polled.windows(2).any(|pair| pair[0].0 == pair[1].0)
}

/// Returns for each operation the number of times that its consumer lost its position before, or `None` if the system may assign
/// keys to it at any time.
fn positions_lost(history: &LogHistory) -> Vec<Option<u32>> {
    let mut consumers: HashMap<ProcessId, (u32, bool)> = HashMap::default();
    let count = |operation: &LogOperation| {
        let (lost, is_subscribed) = consumers.entry(operation.process).or_default();
        let mut may_have_moved = false;
        for step in &operation.steps {
            match step {
                LogStep::Assign | LogStep::Subscribe if operation.ending == Ending::Fail => {}
                LogStep::Assign => (*lost, *is_subscribed) = (*lost + 1, false),
                LogStep::Subscribe => *is_subscribed = true,
                LogStep::Poll { .. } => may_have_moved = operation.ending != Ending::Ok,
                LogStep::Send { .. } => {}
            }
        }
        let before = (!*is_subscribed).then_some(*lost);
        *lost += u32::from(may_have_moved || *is_subscribed);
        before
    };
    history.operations.iter().map(count).collect()
}

fn polled_records<'h>(uses: &Uses<'h>) -> impl Iterator<Item = (u64, &'h Value)> {
    uses.iter()
        .flat_map(|(_, key_use)| match key_use {
            KeyUse::Poll { records } => *records,
            KeyUse::Send { .. } => &[][..],
        })
        .map(|(offset, value)| (*offset, value))
}

/// An offset with its value, the operation that shows them, and whether that is a poll.
type Sight<'h> = (u64, &'h Value, OpId, bool);

/// Returns the offsets that some operations show.
fn sights<'h>(uses: &Uses<'h>, is_wanted: impl Fn(OpId) -> bool) -> Vec<Sight<'h>> {
    let mut sights = Vec::new();
    for (id, key_use) in uses.iter().filter(|(id, _)| is_wanted(*id)) {
        match key_use {
            KeyUse::Send { value, offset: Some(offset) } => sights.push((*offset, *value, *id, false)),
            KeyUse::Send { .. } => {}
            KeyUse::Poll { records } => {
                sights.extend(records.iter().map(|(offset, value)| (*offset, value, *id, true)));
            }
        }
    }
    sights
}

/// The sends of a key that did not fail.
struct Sends<'h> {
    /// The send that got each offset.
    acknowledged: HashMap<(u64, &'h Value), Vec<OpId>>,
    /// The sends of each value that got no offset.
    others: HashMap<&'h Value, Vec<OpId>>,
    /// The number of sends of each value.
    counts: HashMap<&'h Value, usize>,
}

impl<'h> Sends<'h> {
    fn new(history: &LogHistory, uses: &Uses<'h>) -> Self {
        let mut sends =
            Self { acknowledged: HashMap::default(), others: HashMap::default(), counts: HashMap::default() };
        for (id, key_use) in uses.iter().filter(|(id, _)| history.get(*id).ending != Ending::Fail) {
            let KeyUse::Send { value, offset } = *key_use else { continue };
            match offset {
                Some(offset) => sends.acknowledged.entry((offset, value)).or_default().push(*id),
                None => sends.others.entry(value).or_default().push(*id),
            }
            *sends.counts.entry(value).or_default() += 1;
        }
        sends
    }

    /// Returns the sends that may have added a record: the one that got its offset, or else those that got none.
    fn of(&self, offset: u64, value: &'h Value) -> &[OpId] {
        let acknowledged = self.acknowledged.get(&(offset, value));
        acknowledged.or_else(|| self.others.get(value)).map_or(&[], Vec::as_slice)
    }
}

/// Returns true if some operations on a key contradict the definition of a log.
fn contradicts(history: &LogHistory, uses: &Uses<'_>, positions_lost: &[Option<u32>], kept: &[OpId]) -> bool {
    let sends = Sends::new(history, uses);
    let mut few = sights(uses, |id| kept.contains(&id));
    few.sort_shared_by_key(|(offset, ..)| *offset);
    // A value cannot be at more offsets than it was sent.
    let mut all: Vec<(&Value, u64)> =
        sights(uses, |_| true).into_iter().map(|(offset, value, ..)| (value, offset)).collect();
    all.sort_shared();
    all.dedup();
    let mut offsets: HashMap<&Value, usize> = HashMap::default();
    all.iter().for_each(|(value, _)| *offsets.entry(value).or_default() += 1);
    let is_double = |value: &Value| offsets.get(value) > sends.counts.get(value);
    // Two values cannot be at one offset, nor can two sends get the same one.
    let has_conflict = few.windows(2).any(|pair| pair[0].0 == pair[1].0 && pair[0].1 != pair[1].1)
        || few.iter().any(|(offset, value, ..)| {
            sends.acknowledged.get(&(*offset, *value)).is_some_and(|senders| senders.len() > 1)
        });
    // The earliest stamp at which a record with this offset or a larger one was there.
    let mut there_since = u64::MAX;
    let is_impossible = |(offset, value, id, is_poll): &Sight<'_>| {
        let senders = sends.of(*offset, value);
        if *is_poll {
            there_since = there_since.min(history.get(*id).returned);
        }
        let began = senders.iter().map(|id| history.get(*id).invoked).min();
        let is_too_late = began.is_some_and(|began| began > there_since);
        if let [sender] = senders {
            there_since = there_since.min(history.get(*sender).returned);
        }
        is_too_late || (*is_poll && senders.is_empty()) || is_double(value)
    };
    has_conflict
        || few.iter().rev().any(is_impossible)
        || is_lost(uses, &few)
        || has_wrong_position(history, uses, positions_lost, (kept, &few))
        || is_processed_twice(history, uses, |id| kept.contains(&id))
}

/// Returns true if one of the records was never polled, but a later one was.
fn is_lost(uses: &Uses<'_>, few: &[Sight<'_>]) -> bool {
    let last = few.iter().filter(|(.., is_poll)| *is_poll).map(|(offset, ..)| *offset).max();
    let polled: HashSet<u64> = polled_records(uses).map(|(offset, _)| offset).collect();
    few.iter().any(|(offset, ..)| Some(*offset) < last && !polled.contains(offset))
}

/// Returns true if one of the polls does not continue where its consumer was, or leaves out one of the records.
fn has_wrong_position(
    history: &LogHistory,
    uses: &Uses<'_>,
    positions_lost: &[Option<u32>],
    (kept, few): (&[OpId], &[Sight<'_>]),
) -> bool {
    // The records are sorted by their offsets.
    let is_wrong = |from: u64, to: u64| {
        let next = few.partition_point(|(offset, ..)| *offset <= from);
        from >= to || few.get(next).is_some_and(|(offset, ..)| *offset < to)
    };
    let polls: Vec<(OpId, &[PolledRecord])> = uses
        .iter()
        .filter_map(|(id, key_use)| match key_use {
            KeyUse::Poll { records } if !records.is_empty() => Some((*id, *records)),
            _ => None,
        })
        .collect();
    polls.iter().enumerate().filter(|(_, (id, _))| kept.contains(id)).any(|(at, (id, records))| {
        let process = history.get(*id).process;
        let before = polls[..at].iter().rev().find(|(other, _)| history.get(*other).process == process);
        let lost = positions_lost[id.index()];
        let continues = |other: OpId| lost.is_some() && lost == positions_lost[other.index()];
        let before = before.filter(|(other, _)| kept.contains(other) && continues(*other));
        let end = before.and_then(|(_, records)| records.last()).map(|(offset, _)| *offset);
        let offsets: Vec<u64> = end.into_iter().chain(records.iter().map(|(offset, _)| *offset)).collect();
        offsets.windows(2).any(|pair| is_wrong(pair[0], pair[1]))
    })
}
