//! Verifies log verdicts independently of the code that produced them.
//!
//! A valid key's proof is an order of its steps, which is replayed on a log. An invalid key's proof is a small set of
//! operations that violate the log semantics, either alone or in the context of the full history.

use super::consumers::FinalPoll;
use super::{KeyUse, LogHistory, UsesByKey};
use crate::certificate::{Proof, Reduction};
use crate::ending::Ending;
use crate::hash::{HashMap, HashSet, IndexMap};
use crate::history::OpId;
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, StopSignal, Verdict};
use crate::verify::{NotProven, follows_from_parts};

type Uses<'h> = [(OpId, KeyUse<'h>)];

/// Verifies the proof of every verdict in `outcome`.
pub(super) fn outcome(
    history: &LogHistory,
    outcome: &CheckOutcome,
    bounds: &Bounds<'_>,
) -> Result<(), NotProven> {
    follows_from_parts(outcome)?;
    let stop = StopSignal::new(bounds);
    let (all, finals) = (history.by_key(), history.final_polls());
    if outcome.verdict < Verdict::Unknown && has_cycle(history, &all, |_| true) {
        return Err(NotProven::Whole(outcome.verdict));
    }
    let mut keys: IndexMap<&str, &Uses<'_>> = all.iter().map(|(key, uses)| (*key, uses.as_slice())).collect();
    for judged in &outcome.partitions {
        let unsupported =
            || NotProven::Unsupported { partition: judged.key.clone(), verdict: Some(judged.verdict) };
        let uses = keys.swap_remove(judged.key.as_str()).ok_or_else(unsupported)?;
        if stop.is_set_after(uses.len()) {
            return Err(NotProven::Stopped);
        }
        let proof = judged.certificate.as_ref().map(|certificate| &certificate.proof);
        let is_unseen = |is_wanted: &dyn Fn(OpId) -> bool| {
            is_unseen(history, &finals, &judged.key, uses, &observations(uses, is_wanted))
        };
        let is_proven = match (judged.verdict, proof) {
            (Verdict::Unknown, _) => true,
            (_, None) => {
                return Err(NotProven::NoCertificates("a limit was reached before the proof was found"));
            }
            (Verdict::Valid | Verdict::Vacuous, Some(Proof::Order(order))) => {
                replay(history, uses, order) && !is_unseen(&|_| true)
            }
            (Verdict::Invalid, Some(Proof::Reductions(reductions))) => match reductions.as_slice() {
                [Reduction::Blind { kept }] => {
                    let is_kept = |id: OpId| kept.contains(&id);
                    contradicts(history, uses, kept)
                        || is_unseen(&is_kept)
                        || has_cycle(history, &all, is_kept)
                }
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

/// Replays a key's steps in `order`. Returns true if the order is legal and complete.
fn replay(history: &LogHistory, uses: &Uses<'_>, order: &[OpId]) -> bool {
    let mut steps: HashMap<OpId, Vec<KeyUse<'_>>> = HashMap::default();
    let is_visible = |key_use: &KeyUse<'_>| !matches!(key_use, KeyUse::Poll { records: [], .. });
    // A send without an offset added the record that no acknowledged send added.
    let acknowledged = uses.iter().filter_map(|(_, key_use)| match key_use {
        KeyUse::Send { offset, .. } => *offset,
        KeyUse::Poll { .. } => None,
    });
    let acknowledged: HashSet<u64> = acknowledged.collect();
    let others = polled_records(uses).filter(|(offset, _)| !acknowledged.contains(offset));
    let polled: HashMap<&Value, u64> = others.map(|(offset, value)| (value, offset)).collect();
    for (id, key_use) in uses.iter().rev().filter(|(_, key_use)| is_visible(key_use)) {
        // A send without an offset has no place in the order if it failed, or if no poll shows its record.
        let is_absent = matches!(key_use, KeyUse::Send { value, offset: None }
            if history.get(*id).ending == Ending::Fail || !polled.contains_key(value));
        steps.entry(*id).or_default().extend((!is_absent).then_some(*key_use));
    }
    // The offsets and values of the log.
    let (mut log, mut latest_invocation): (Vec<(u64, &Value)>, u64) = (Vec::new(), 0);
    let mut seen: HashSet<u64> = HashSet::default();
    for id in order {
        // A forged order may contain arbitrary IDs.
        let Some(step) = steps.get_mut(id).and_then(Vec::pop) else { return false };
        let operation = history.get(*id);
        latest_invocation = latest_invocation.max(operation.invoked);
        if operation.returned < latest_invocation {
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
            KeyUse::Poll { records, after } => {
                let Ok(start) = log.binary_search_by_key(&records[0].0, |(offset, _)| *offset) else {
                    return false;
                };
                let previous = start.checked_sub(1).map(|before| log[before].0);
                let shown = log[start..].iter().map(|(offset, value)| (*offset, *value));
                let matches = records.len() <= log.len() - start
                    && shown.zip(records).all(|(one, (offset, value))| one == (*offset, value));
                if !matches || after.is_some_and(|(offset, _)| Some(offset) != previous) {
                    return false;
                }
                seen.extend(records.iter().map(|(offset, _)| *offset));
            }
        }
    }
    let is_left = |left: &Vec<KeyUse<'_>>| {
        let must_be_there = |key_use: &KeyUse<'_>| match key_use {
            KeyUse::Send { offset, .. } => offset.is_some(),
            KeyUse::Poll { .. } => true,
        };
        left.iter().any(must_be_there)
    };
    let last = seen.iter().max();
    let is_lost = |(offset, _): &(u64, &Value)| Some(offset) < last && !seen.contains(offset);
    !steps.values().any(is_left) && !log.iter().any(is_lost) && !is_processed_twice(history, uses, |_| true)
}

/// Returns true if two committed transactions selected by `is_wanted` polled the same record in exactly-once mode.
fn is_processed_twice(history: &LogHistory, uses: &Uses<'_>, is_wanted: impl Fn(OpId) -> bool) -> bool {
    let commits = |id: OpId| history.get(id).is_transaction && history.get(id).ending == Ending::Ok;
    let polled =
        observations(uses, |id| is_wanted(id) && commits(id)).into_iter().filter(|(.., is_poll)| *is_poll);
    let mut polled: Vec<(u64, OpId)> = polled.map(|(offset, _, id, _)| (offset, id)).collect();
    polled.sort_shared();
    polled.dedup();
    history.is_exactly_once && polled.windows(2).any(|pair| pair[0].0 == pair[1].0)
}

fn polled_records<'h>(uses: &Uses<'h>) -> impl Iterator<Item = (u64, &'h Value)> {
    uses.iter()
        .flat_map(|(_, key_use)| match key_use {
            KeyUse::Poll { records, .. } => *records,
            KeyUse::Send { .. } => &[][..],
        })
        .map(|(offset, value)| (*offset, value))
}

/// An observation of a record: `(offset, value, observing operation, is_poll)`.
type Observation<'h> = (u64, &'h Value, OpId, bool);

/// Returns the records observed by the operations that `is_wanted` selects.
fn observations<'h>(uses: &Uses<'h>, is_wanted: impl Fn(OpId) -> bool) -> Vec<Observation<'h>> {
    let mut observations = Vec::new();
    for (id, key_use) in uses.iter().filter(|(id, _)| is_wanted(*id)) {
        match key_use {
            KeyUse::Send { value, offset: Some(offset) } => observations.push((*offset, *value, *id, false)),
            KeyUse::Send { .. } => {}
            KeyUse::Poll { records, .. } => {
                observations.extend(records.iter().map(|(offset, value)| (*offset, value, *id, true)));
            }
        }
    }
    observations
}

/// An index of the sends on one key, excluding failed sends.
struct Sends<'h> {
    /// The acknowledged sends, keyed by offset and value.
    acknowledged: HashMap<(u64, &'h Value), Vec<OpId>>,
    /// The sends that returned no offset, keyed by value.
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

    /// Returns a record's possible senders: the send that returned its offset, or else sends that returned no offset.
    fn of(&self, offset: u64, value: &'h Value) -> &[OpId] {
        let acknowledged = self.acknowledged.get(&(offset, value));
        acknowledged.or_else(|| self.others.get(value)).map_or(&[], Vec::as_slice)
    }
}

/// Returns true if the operations in `kept` prove that the key violates the log semantics.
fn contradicts(history: &LogHistory, uses: &Uses<'_>, kept: &[OpId]) -> bool {
    let sends = Sends::new(history, uses);
    let mut few = observations(uses, |id| kept.contains(&id));
    few.sort_shared_by_key(|(offset, ..)| *offset);
    // A value cannot be at more offsets than it was sent.
    let mut all: Vec<(&Value, u64)> =
        observations(uses, |_| true).into_iter().map(|(offset, value, ..)| (value, offset)).collect();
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
    // The earliest time by which a record at this offset or a higher one is known to exist.
    let mut there_since = u64::MAX;
    let is_impossible = |(offset, value, id, is_poll): &Observation<'_>| {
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
        || has_wrong_position(uses, kept, &few)
        || sends_back(uses, &sends, kept, &few)
        || is_processed_twice(history, uses, |id| kept.contains(&id))
}

/// Returns true if a record in `few` was never polled although a record at a later offset was.
fn is_lost(uses: &Uses<'_>, few: &[Observation<'_>]) -> bool {
    let last = few.iter().filter(|(.., is_poll)| *is_poll).map(|(offset, ..)| *offset).max();
    let polled: HashSet<u64> = polled_records(uses).map(|(offset, _)| offset).collect();
    few.iter().any(|(offset, ..)| Some(*offset) < last && !polled.contains(offset))
}

/// Returns true if a poll in `kept` moves backwards from its consumer's position or skips one of the records.
fn has_wrong_position(uses: &Uses<'_>, kept: &[OpId], few: &[Observation<'_>]) -> bool {
    // The records are sorted by their offsets.
    let is_wrong = |from: u64, to: u64| {
        let next = few.partition_point(|(offset, ..)| *offset <= from);
        from >= to || few.get(next).is_some_and(|(offset, ..)| *offset < to)
    };
    uses.iter().filter(|(id, _)| kept.contains(id)).any(|(_, key_use)| {
        let KeyUse::Poll { records, after } = key_use else { return false };
        let end = after.filter(|(_, before)| kept.contains(before)).map(|(offset, _)| offset);
        let offsets: Vec<u64> = end.into_iter().chain(records.iter().map(|(offset, _)| *offset)).collect();
        offsets.windows(2).any(|pair| is_wrong(pair[0], pair[1]))
    })
}

/// Returns true if an operation in `kept` sent a record at or below an offset that one of its earlier steps observed.
fn sends_back(uses: &Uses<'_>, sends: &Sends<'_>, kept: &[OpId], few: &[Observation<'_>]) -> bool {
    let offsets = |(id, key_use): &(OpId, KeyUse<'_>)| -> Vec<u64> {
        match key_use {
            KeyUse::Poll { records, .. } => records.iter().map(|(offset, _)| *offset).collect(),
            KeyUse::Send { offset: Some(offset), .. } => vec![*offset],
            KeyUse::Send { value, offset: None } => {
                let is_own = |(offset, shown, ..): &&Observation<'_>| {
                    shown == value && !sends.acknowledged.contains_key(&(*offset, *shown))
                };
                let is_only = sends.others.get(value).is_some_and(|senders| *senders == [*id]);
                few.iter().filter(is_own).filter(|_| is_only).map(|(offset, ..)| *offset).collect()
            }
        }
    };
    let steps: Vec<_> =
        uses.iter().filter(|(id, _)| kept.contains(id)).map(|step| (step, offsets(step))).collect();
    steps.iter().enumerate().any(|(at, ((id, key_use), added))| {
        let earlier = steps[..at].iter().filter(|((other, _), _)| other == id).flat_map(|(_, shown)| shown);
        matches!(key_use, KeyUse::Send { .. }) && !added.is_empty() && earlier.max() >= added.iter().min()
    })
}

/// Returns true if a record was never polled although it was acknowledged before the final polls of a consumer began.
fn is_unseen(
    history: &LogHistory,
    finals: &[FinalPoll<'_>],
    key: &str,
    uses: &Uses<'_>,
    few: &[Observation<'_>],
) -> bool {
    let finals = finals.iter().filter(|poll| poll.keys.iter().any(|held| **held == *key));
    let Some(since) = finals.map(|poll| poll.since).max() else { return false };
    let polled: HashSet<u64> = polled_records(uses).map(|(offset, _)| offset).collect();
    few.iter().any(|(offset, _, id, _)| history.get(*id).returned < since && !polled.contains(offset))
}

/// Returns true if the selected transactions form a cycle in which each polled a record sent by another.
fn has_cycle(history: &LogHistory, keys: &UsesByKey<'_>, is_wanted: impl Fn(OpId) -> bool) -> bool {
    let counts =
        |id: OpId| is_wanted(id) && history.get(id).is_transaction && history.get(id).ending != Ending::Fail;
    // For each transaction, the number of records that it waits for, and the transactions that wait for its records.
    let mut waits = vec![(0_usize, Vec::new()); history.operations.len()];
    for uses in keys.values() {
        let sends = Sends::new(history, uses);
        for (offset, value, reader, _) in
            observations(uses, counts).into_iter().filter(|(.., is_poll)| *is_poll)
        {
            if let ([sender], Some(1)) = (sends.of(offset, value), sends.counts.get(value))
                && counts(*sender)
            {
                waits[reader.index()].0 += 1;
                waits[sender.index()].1.push(reader.index());
            }
        }
    }
    let mut ready: Vec<usize> = (0..waits.len()).filter(|index| waits[*index].0 == 0).collect();
    while let Some(committed) = ready.pop() {
        for reader in std::mem::take(&mut waits[committed].1) {
            waits[reader].0 -= 1;
            ready.extend((waits[reader].0 == 0).then_some(reader));
        }
    }
    waits.iter().any(|(records, _)| *records > 0)
}
