//! Checks one log key in near-linear time: indexes records by offset, matches each to its send, and orders all steps.
//!
//! ```text
//! send 7 -> offset 4     |--|
//! send 8 -> offset 2              |--|      reordered: a later send got a smaller offset
//! ```
//!
//! Records take effect in offset order, each as soon as its own send and all preceding sends have begun. A poll takes
//! effect after the last record that it returned. If a poll or acknowledgement completes before that point, no valid
//! order exists.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::consumers::FinalPoll;
use super::{KeyUse, LogHistory, PolledRecord};
use crate::ending::Ending;
use crate::hash::{HashMap, IndexMap};
use crate::history::OpId;
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::Violation;

/// The verdict for one log key.
pub(super) enum KeyVerdict {
    /// The key is valid. `order` is a legal execution order of its steps, each identified by its operation.
    Valid {
        order: Vec<OpId>,
        /// The number of acknowledged records after the last polled one.
        unseen: usize,
    },
    Invalid(Violation),
    /// Records cannot be matched to sends, because a value was sent repeatedly and the sends returned no offsets.
    Ambiguous(String),
    /// The check was stopped.
    Stopped,
}

/// The sends and polls on one log key.
pub(super) struct KeyLog<'k, 'h> {
    pub(super) history: &'h LogHistory,
    pub(super) key: &'k str,
    /// The sends and polls on this key, in invocation order.
    pub(super) uses: &'k [(OpId, KeyUse<'h>)],
    pub(super) final_polls: &'k [FinalPoll<'h>],
}

/// A log record, reconstructed from the offsets in acknowledgements and polls.
#[derive(Clone, Copy, Debug)]
pub(super) struct Record<'h> {
    pub(super) value: &'h Value,
    /// The first operation that reported this record.
    pub(super) shown_by: OpId,
    /// The first poll that returned the record.
    pub(super) polled_by: Option<OpId>,
    /// The send that added the record.
    pub(super) sent_by: Option<OpId>,
}

/// An anomaly in one key's log. Records are identified by offset.
#[derive(Clone, Copy, Debug)]
pub(super) enum LogAnomaly {
    /// Two operations report different values at the same offset.
    Conflict { offset: u64, one: OpId, other: OpId },
    /// A poll returned a value that was never sent, or whose sends all failed.
    Unsent { poll: OpId, offset: u64, failed: Option<OpId> },
    /// A value appears at more offsets than the number of times it was sent.
    Duplicated { one: u64, other: u64 },
    /// A record's send began only after `shown_by` had observed that record or a later one.
    Reordered { offset: u64, sent_by: OpId, later: u64, shown_by: OpId },
    /// The record at offset `missed` was skipped, within one poll or between two consecutive polls.
    Skipped { before: OpId, poll: OpId, from: u64, missed: u64, to: u64 },
    /// Records were returned out of offset order, within one poll or across two consecutive polls.
    WentBack { before: OpId, poll: OpId, from: u64, to: u64 },
    /// An operation observed offset `before`, and one of its later sends was assigned an `offset` that is not higher.
    SentBack { operation: OpId, before: u64, offset: u64 },
    /// An acknowledged record was never polled, although a consumer read the key from the start until `poll` came back
    /// empty.
    Unseen { offset: u64, poll: OpId },
    /// An acknowledged record was never polled, although a later record was.
    Lost { offset: u64, polled: u64 },
    /// Two committed transactions polled the same record, so it was processed twice.
    ProcessedTwice { offset: u64, one: OpId, other: OpId },
}

impl<'h> KeyLog<'_, 'h> {
    /// Checks this key's log and returns the verdict.
    pub(super) fn decide(&self) -> KeyVerdict {
        let mut records = match self.records() {
            Ok(records) => records,
            Err(anomaly) => return KeyVerdict::Invalid(self.explain(anomaly, &BTreeMap::new())),
        };
        match self.find_senders(&mut records) {
            Ok(None) => {}
            Ok(Some(value)) => return KeyVerdict::Ambiguous(value.to_string()),
            Err(anomaly) => return KeyVerdict::Invalid(self.explain(anomaly, &records)),
        }
        let anomaly =
            self.reordered(&records).or_else(|| self.wrong_position(&records)).or_else(|| lost(&records));
        let anomaly = anomaly.or_else(|| self.sent_back(&records)).or_else(|| self.unseen(&records));
        let anomaly = anomaly.or_else(|| self.processed_twice());
        if let Some(anomaly) = anomaly {
            return KeyVerdict::Invalid(self.explain(anomaly, &records));
        }
        let last = records.iter().rfind(|(_, record)| record.polled_by.is_some()).map(|(offset, _)| *offset);
        let behind = records.range((last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let unseen = behind.filter(|(_, record)| record.sent_by.is_some()).count();
        KeyVerdict::Valid { order: self.order(&records), unseen }
    }

    /// Iterates over the non-empty polls, yielding each operation's ID and records.
    fn polls(&self) -> impl Iterator<Item = (OpId, &'h [PolledRecord])> + '_ {
        self.uses.iter().filter_map(|(id, key_use)| match key_use {
            KeyUse::Poll { records, .. } if !records.is_empty() => Some((*id, *records)),
            _ => None,
        })
    }

    /// Reconstructs the records from acknowledgements and polls, keyed by offset.
    fn records(&self) -> Result<BTreeMap<u64, Record<'h>>, LogAnomaly> {
        let mut records: BTreeMap<u64, Record<'h>> = BTreeMap::new();
        let mut show = |offset: u64, value: &'h Value, id: OpId, is_poll: bool| {
            let new = Record { value, shown_by: id, polled_by: None, sent_by: None };
            let record = records.entry(offset).or_insert(new);
            if record.value != value {
                return Err(LogAnomaly::Conflict { offset, one: record.shown_by, other: id });
            }
            if is_poll {
                record.polled_by.get_or_insert(id);
            } else if let Some(before) = record.sent_by.replace(id) {
                return Err(LogAnomaly::Conflict { offset, one: before, other: id });
            }
            Ok(())
        };
        for (id, key_use) in self.uses {
            match key_use {
                KeyUse::Send { value, offset: Some(offset) } => show(*offset, value, *id, false)?,
                KeyUse::Send { .. } => {}
                KeyUse::Poll { records, .. } => {
                    records.iter().try_for_each(|(offset, value)| show(*offset, value, *id, true))?;
                }
            }
        }
        Ok(records)
    }

    /// Matches each polled record to its send. If a value's sender is ambiguous, returns that value.
    fn find_senders(&self, records: &mut BTreeMap<u64, Record<'h>>) -> Result<Option<&'h Value>, LogAnomaly> {
        // For each value, the sends that did not return an offset, and one that failed.
        let mut sends: IndexMap<&Value, (Vec<OpId>, Option<OpId>)> = IndexMap::default();
        for (id, key_use) in self.uses {
            let KeyUse::Send { value, offset: None } = key_use else { continue };
            let (open, failed) = sends.entry(value).or_default();
            if self.history.get(*id).ending == Ending::Fail {
                failed.get_or_insert(*id);
            } else {
                open.push(*id);
            }
        }
        // The offset of each value whose send is known, for messages.
        let mut known: HashMap<&Value, u64> = HashMap::default();
        known.extend(
            records.iter().filter(|(_, it)| it.sent_by.is_some()).map(|(offset, it)| (it.value, *offset)),
        );
        let mut found: HashMap<&Value, usize> = HashMap::default();
        for (offset, record) in records.iter_mut().filter(|(_, record)| record.sent_by.is_none()) {
            let (open, failed) =
                sends.get(record.value).map_or((&[][..], None), |(open, failed)| (open.as_slice(), *failed));
            let taken = found.entry(record.value).or_default();
            match open.get(*taken) {
                Some(send) => record.sent_by = Some(*send),
                None => {
                    return Err(match known.get(record.value) {
                        Some(one) => {
                            LogAnomaly::Duplicated { one: (*one).min(*offset), other: (*one).max(*offset) }
                        }
                        None => LogAnomaly::Unsent { poll: record.shown_by, offset: *offset, failed },
                    });
                }
            }
            *taken += 1;
            known.insert(record.value, *offset);
        }
        let is_ambiguous = |(value, (open, _)): (&&'h Value, &(Vec<OpId>, Option<OpId>))| {
            (open.len() > 1 && found.contains_key(*value)).then_some(*value)
        };
        Ok(sends.iter().find_map(is_ambiguous))
    }

    /// Finds a record whose send began only after that record, or a later one, had been observed.
    fn reordered(&self, records: &BTreeMap<u64, Record<'h>>) -> Option<LogAnomaly> {
        let returned = |id: OpId| self.history.get(id).returned;
        // For each record, the earliest poll that returned it.
        let mut polled: HashMap<u64, OpId> = HashMap::default();
        for (id, shown) in self.polls() {
            for (offset, _) in shown {
                let first = polled.entry(*offset).or_insert(id);
                if returned(id) < returned(*first) {
                    *first = id;
                }
            }
        }
        // The earliest completion that observed a record at this offset or a later one.
        let mut earliest: Option<(u64, OpId)> = None;
        for (offset, record) in records.iter().rev() {
            let mut show = |id: OpId| {
                if earliest.is_none_or(|(_, known)| returned(id) < returned(known)) {
                    earliest = Some((*offset, id));
                }
            };
            polled.get(offset).copied().into_iter().for_each(&mut show);
            let sent_by = record.sent_by.expect("every record has a send");
            if let Some((later, shown_by)) = earliest
                && returned(shown_by) < self.history.get(sent_by).invoked
            {
                return Some(LogAnomaly::Reordered { offset: *offset, sent_by, later, shown_by });
            }
            let mut show = |id: OpId| {
                if earliest.is_none_or(|(_, known)| returned(id) < returned(known)) {
                    earliest = Some((*offset, id));
                }
            };
            show(sent_by);
        }
        None
    }

    /// Finds a poll that skips records or moves backwards.
    fn wrong_position(&self, records: &BTreeMap<u64, Record<'h>>) -> Option<LogAnomaly> {
        for &(poll, key_use) in self.uses {
            let KeyUse::Poll { records: shown, after: mut last } = key_use else { continue };
            for (to, _) in shown {
                if let Some((from, before)) = last {
                    if from >= *to {
                        return Some(LogAnomaly::WentBack { before, poll, from, to: *to });
                    }
                    let between = (Bound::Excluded(from), Bound::Excluded(*to));
                    if let Some((missed, _)) = records.range(between).next() {
                        return Some(LogAnomaly::Skipped { before, poll, from, missed: *missed, to: *to });
                    }
                }
                last = Some((*to, poll));
            }
        }
        None
    }

    /// Finds a send whose offset is not higher than every offset observed earlier in the same operation.
    fn sent_back(&self, records: &BTreeMap<u64, Record<'h>>) -> Option<LogAnomaly> {
        let added = added_offsets(records);
        for steps in self.uses.chunk_by(|one, other| one.0 == other.0) {
            let mut largest = None;
            for &(operation, key_use) in steps {
                let offset = match key_use {
                    KeyUse::Poll { records, .. } => records.last().map(|(offset, _)| *offset),
                    KeyUse::Send { value, offset } => {
                        let offset = offset.or_else(|| added.get(&(operation, value)).copied());
                        if let Some((before, offset)) =
                            largest.zip(offset).filter(|(before, it)| before >= it)
                        {
                            return Some(LogAnomaly::SentBack { operation, before, offset });
                        }
                        offset
                    }
                };
                largest = largest.max(offset);
            }
        }
        None
    }

    /// Finds an acknowledged record that the final polls of a consumer did not reach.
    fn unseen(&self, records: &BTreeMap<u64, Record<'h>>) -> Option<LogAnomaly> {
        let (offset, record) = records.iter().find(|(_, record)| record.polled_by.is_none())?;
        let acknowledged = self.history.get(record.shown_by).returned;
        let is_final = |poll: &&FinalPoll<'_>| {
            poll.since > acknowledged && poll.keys.iter().any(|key| **key == *self.key)
        };
        self.final_polls
            .iter()
            .find(is_final)
            .map(|poll| LogAnomaly::Unseen { offset: *offset, poll: poll.id })
    }

    /// Finds a record that two committed transactions polled, if the model requires exactly-once processing.
    fn processed_twice(&self) -> Option<LogAnomaly> {
        let mut processed: HashMap<u64, OpId> = HashMap::default();
        if self.history.is_exactly_once {
            for (other, shown) in self.polls() {
                let operation = self.history.get(other);
                if operation.is_transaction && operation.ending == Ending::Ok {
                    for (offset, _) in shown.iter() {
                        match processed.insert(*offset, other) {
                            Some(one) if one != other => {
                                return Some(LogAnomaly::ProcessedTwice { offset: *offset, one, other });
                            }
                            _ => {}
                        }
                    }
                }
            }
        }
        None
    }

    /// Returns a legal execution order of the steps, each identified by its operation.
    fn order(&self, records: &BTreeMap<u64, Record<'h>>) -> Vec<OpId> {
        let invoked = |id: OpId| self.history.get(id).invoked;
        let mut steps = Vec::with_capacity(self.uses.len());
        // The time at which each record takes effect.
        let (mut times, mut latest) = (HashMap::default(), 0);
        for (offset, record) in records {
            let sent_by = record.sent_by.expect("every record has a send");
            latest = invoked(sent_by).max(latest);
            times.insert(*offset, latest);
            steps.push((latest, *offset, false, sent_by));
        }
        let added = added_offsets(records);
        // A poll is ordered after the last record observed by it or by an earlier step of the same operation.
        for operation in self.uses.chunk_by(|one, other| one.0 == other.0) {
            let mut largest = None;
            for &(id, key_use) in operation {
                match key_use {
                    KeyUse::Send { value, offset } => {
                        largest = largest.max(offset.or_else(|| added.get(&(id, value)).copied()));
                    }
                    KeyUse::Poll { records: [], .. } => {}
                    KeyUse::Poll { records: [.., (last, _)], .. } => {
                        let last = largest.map_or(*last, |largest| largest.max(*last));
                        largest = Some(last);
                        steps.push((invoked(id).max(times[&last]), last, true, id));
                    }
                }
            }
        }
        steps.sort_shared();
        steps.into_iter().map(|(.., id)| id).collect()
    }
}

/// Maps each record's `(sender, value)` pair to its offset.
fn added_offsets<'h>(records: &BTreeMap<u64, Record<'h>>) -> HashMap<(OpId, &'h Value), u64> {
    records.iter().filter_map(|(offset, it)| Some(((it.sent_by?, it.value), *offset))).collect()
}

/// Finds an acknowledged record that was never polled, although a later record was.
fn lost(records: &BTreeMap<u64, Record<'_>>) -> Option<LogAnomaly> {
    let (polled, _) = records.iter().rfind(|(_, record)| record.polled_by.is_some())?;
    let (offset, _) = records.range(..*polled).find(|(_, record)| record.polled_by.is_none())?;
    Some(LogAnomaly::Lost { offset: *offset, polled: *polled })
}
