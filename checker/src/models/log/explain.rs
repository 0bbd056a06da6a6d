//! Builds violation messages for log anomalies.

use std::collections::BTreeMap;

use super::key_log::{KeyLog, LogAnomaly, Record};
use super::{LogOperation, LogStep, NAME, PolledRecord, describe};
use crate::history::OpId;
use crate::models::refutation::Explanation;
use crate::phrases::brief;
use crate::value::Value;
use crate::verdict::{Violation, ViolationKind};

impl KeyLog<'_, '_> {
    /// Describes the steps of an operation on this key, for example `send x 7 -> offset 0 by process 2`.
    fn by(&self, id: OpId) -> String {
        let LogOperation { process, steps, .. } = self.history.get(id);
        let on_key = |step: &LogStep| match step {
            LogStep::Send { key, .. } if **key == *self.key => Some(describe(step)),
            LogStep::Poll { records } => {
                let records: Vec<_> = records.iter().filter(|(key, _)| **key == *self.key).cloned().collect();
                (!records.is_empty()).then(|| describe(&LogStep::Poll { records }))
            }
            _ => None,
        };
        let steps: Vec<String> = steps.iter().filter_map(on_key).collect();
        format!("{} by process {process}", brief(&steps.join(", ")))
    }

    /// Formats the value that an operation sent or polled at offset `at`.
    fn shown(&self, id: OpId, at: u64) -> String {
        let polled = |records: &[PolledRecord]| {
            records.iter().find(|(offset, _)| *offset == at).map(|(_, value)| value.clone())
        };
        let value = self.history.get(id).steps.iter().find_map(|step| match step {
            LogStep::Send { key, value, offset } if **key == *self.key && *offset == Some(at) => {
                Some(value.clone())
            }
            LogStep::Poll { records } => {
                records.iter().filter(|(key, _)| **key == *self.key).find_map(|(_, records)| polled(records))
            }
            _ => None,
        });
        brief(&value.unwrap_or(Value::Nil).to_string())
    }

    /// Converts a log anomaly into a violation.
    pub(super) fn explain(&self, anomaly: LogAnomaly, records: &BTreeMap<u64, Record<'_>>) -> Violation {
        let (kind, message, operations) =
            self.content_anomaly(anomaly, records).unwrap_or_else(|| self.order_anomaly(anomaly, records));
        let wrong = Some(wrong_operation(anomaly, records));
        Explanation::from_steps(kind, message, Vec::new()).violation(NAME, Some(self.key), wrong, operations)
    }

    /// Returns the kind, message and witness operations for an anomaly in the log's contents.
    fn content_anomaly(
        &self,
        anomaly: LogAnomaly,
        records: &BTreeMap<u64, Record<'_>>,
    ) -> Option<AnomalyDescription> {
        let key = self.key;
        Some(match anomaly {
            LogAnomaly::Conflict { offset, one, other } => {
                let (first, second) = (self.shown(one, offset), self.shown(other, offset));
                let (by_one, by_other) = (self.by(one), self.by(other));
                let message = if first == second {
                    format!("{by_one} and {by_other} got the same offset {offset}")
                } else {
                    format!(
                        "offset {offset} of {key} holds {first} for {by_one}, but {second} for {by_other}"
                    )
                };
                (ViolationKind::Forked, message, vec![one, other])
            }
            LogAnomaly::Unsent { poll, offset, failed } => {
                let shows = format!("{} shows {}", self.by(poll), self.shown(poll, offset));
                let message = match failed {
                    None => format!("{shows}, which no operation sent to {key}"),
                    Some(failed) => format!("{shows} although {} had failed", self.by(failed)),
                };
                (ViolationKind::Phantom, message, failed.into_iter().chain([poll]).collect())
            }
            LogAnomaly::Duplicated { one, other } => {
                let message = format!(
                    "{key} has {} twice, at offset {one} and at offset {other}, though it was sent at most once",
                    value_at(records, one)
                );
                (ViolationKind::Duplicated, message, vec![records[&one].shown_by, records[&other].shown_by])
            }
            LogAnomaly::Lost { offset, polled } => {
                let sent = records[&offset].shown_by;
                let poll = records[&polled].polled_by.unwrap_or(records[&polled].shown_by);
                let message = format!(
                    "no poll returned {} although {} was acknowledged, and {} shows a later record",
                    value_at(records, offset),
                    self.by(sent),
                    self.by(poll)
                );
                (ViolationKind::Lost, message, vec![sent, poll])
            }
            LogAnomaly::ProcessedTwice { offset, one, other } => {
                let message = format!(
                    "{} of {key} was processed twice, in two committed transactions: {} and {}",
                    value_at(records, offset),
                    self.by(one),
                    self.by(other)
                );
                (ViolationKind::ProcessedTwice, message, vec![one, other])
            }
            LogAnomaly::Unseen { offset, poll } => {
                let (sent, consumer) = (records[&offset].shown_by, self.history.get(poll).process);
                let message = format!(
                    "no poll returned {} although {} was acknowledged, and process {consumer} then polled {key} from its beginning to its end",
                    value_at(records, offset),
                    self.by(sent)
                );
                (ViolationKind::Unseen, message, vec![sent, poll])
            }
            LogAnomaly::Reordered { .. }
            | LogAnomaly::Skipped { .. }
            | LogAnomaly::WentBack { .. }
            | LogAnomaly::SentBack { .. } => return None,
        })
    }

    /// Returns the kind, message and witness operations for an anomaly in the order of sends or polls.
    fn order_anomaly(&self, anomaly: LogAnomaly, records: &BTreeMap<u64, Record<'_>>) -> AnomalyDescription {
        match anomaly {
            LogAnomaly::Reordered { offset, sent_by, later, shown_by } => {
                let (sent, shown) = (self.by(sent_by), self.by(shown_by));
                let message = if later == offset {
                    format!("{shown} shows {} although {sent} began only after it", value_at(records, offset))
                } else {
                    format!(
                        "{sent} added offset {offset} although {shown} had shown offset {later} before it began"
                    )
                };
                (
                    ViolationKind::Reordered,
                    message,
                    vec![sent_by, shown_by, records[&offset].shown_by, records[&later].shown_by],
                )
            }
            LogAnomaly::Skipped { before, poll, from, missed, to } => {
                let skips =
                    format!("{} skips {} at offset {missed}", self.by(poll), value_at(records, missed));
                let message = if before == poll {
                    skips
                } else {
                    format!(
                        "{skips}: the consumer's previous poll ended at offset {from}, and this one \
                         begins at {to}"
                    )
                };
                (ViolationKind::Skipped, message, vec![before, poll, records[&missed].shown_by])
            }
            LogAnomaly::WentBack { before, poll, from, to } => {
                let words = self.by(poll);
                let message = if before == poll {
                    format!("{words} shows offset {to} after offset {from}")
                } else {
                    format!(
                        "{words} goes back to offset {to}: the consumer's previous poll ended at offset {from}"
                    )
                };
                (ViolationKind::WentBack, message, vec![before, poll])
            }
            LogAnomaly::SentBack { operation, before, offset } => {
                let message = format!(
                    "{} added {} at offset {offset} although one of its earlier steps had reached \
                     offset {before}",
                    self.by(operation),
                    value_at(records, offset)
                );
                (
                    ViolationKind::Reordered,
                    message,
                    vec![operation, records[&before].shown_by, records[&offset].shown_by],
                )
            }
            LogAnomaly::Conflict { .. }
            | LogAnomaly::Unseen { .. }
            | LogAnomaly::Unsent { .. }
            | LogAnomaly::Duplicated { .. }
            | LogAnomaly::Lost { .. }
            | LogAnomaly::ProcessedTwice { .. } => unreachable!("not an ordering anomaly"),
        }
    }
}

/// An anomaly's kind, message and witness operations.
type AnomalyDescription = (ViolationKind, String, Vec<OpId>);

/// Returns the send or poll whose result is impossible.
fn wrong_operation(anomaly: LogAnomaly, records: &BTreeMap<u64, Record<'_>>) -> OpId {
    match anomaly {
        LogAnomaly::Conflict { other, .. } | LogAnomaly::ProcessedTwice { other, .. } => other,
        LogAnomaly::Unsent { poll, .. }
        | LogAnomaly::Unseen { poll, .. }
        | LogAnomaly::Skipped { poll, .. }
        | LogAnomaly::WentBack { poll, .. } => poll,
        // The poll that shows a later record than the lost one may have started after it, so the acknowledgement is wrong.
        LogAnomaly::Duplicated { other: offset, .. } | LogAnomaly::Lost { offset, .. } => {
            records[&offset].shown_by
        }
        LogAnomaly::Reordered { offset, later, shown_by, .. } if later == offset => shown_by,
        LogAnomaly::Reordered { sent_by: operation, .. } | LogAnomaly::SentBack { operation, .. } => {
            operation
        }
    }
}

fn value_at(records: &BTreeMap<u64, Record<'_>>, offset: u64) -> String {
    brief(&records[&offset].value.to_string())
}
