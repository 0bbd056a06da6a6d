//! The Kafka-style log model: producers send records to keys, and consumers poll them in offset order.
//!
//! ```text
//! send x 7 -> offset 0      send x 8 -> offset 1      poll -> x: [0 7], [1 8]
//! ```
//!
//! A key corresponds to a topic partition. Records are immutable, each send appends one, and offsets may have gaps. A
//! consumer resumes after the last record that it polled, unless the key was unassigned in between. A record is lost if
//! no consumer polls it although a later record is polled. Transactions must not poll each other's records (`cycles`).
//! `key_log` checks a key in near-linear time, and `verify` independently confirms the result.
//!
//! The `exactly-once-log` model also requires each record to be processed only once. A transaction commits its consumer
//! group's position atomically with its sends, so no two committed transactions may poll the same record.

mod consumers;
mod cycles;
mod explain;
mod key_log;
mod object;
#[cfg(feature = "formats")]
pub(crate) mod recorded;
#[cfg(feature = "formats")]
mod verify;

use std::fmt::Write as _;
use std::sync::Arc;

use crate::certificate::{Certificate, Proof, Reduction};
use crate::ending::Ending;
use crate::hash::IndexMap;
use crate::history::{OpId, ProcessId, op_id};
use crate::value::Value;
use crate::verdict::{Bounds, CheckKind, CheckOutcome, PartitionOutcome, StopSignal, Verdict};

use consumers::Position;
use key_log::{KeyLog, KeyVerdict};
pub use object::{Log, LogAction, LogOp, LogRet};

/// The name of the check.
const NAME: &str = CheckKind::Log.name();

/// A record that a poll returned: its offset and its value.
type PolledRecord = (u64, Value);

/// One step of a log operation.
#[derive(Clone, Debug)]
enum LogStep {
    /// Appends a record to a key's log.
    Send {
        key: Arc<str>,
        value: Value,
        /// The offset of the record, if the send returned it.
        offset: Option<u64>,
    },
    /// Fetches the next records from the keys assigned to the consumer.
    Poll { records: Vec<(Arc<str>, Vec<PolledRecord>)> },
    /// Replaces the consumer's assignment with the given keys.
    Assign {
        keys: Vec<Arc<str>>,
        /// True if the consumer goes back to the first record of each key.
        rewinds: bool,
    },
    /// Lets the system assign keys to the consumer and revoke them at any time.
    Subscribe,
}

/// A client operation: a single step, or a transaction of several steps.
#[derive(Clone, Debug)]
struct LogOperation {
    process: ProcessId,
    invoked: u64,
    /// The return timestamp, or [`u64::MAX`] if the operation is indeterminate.
    returned: u64,
    ending: Ending,
    /// True if the operation is a transaction, which also commits the offsets that it polled.
    is_transaction: bool,
    steps: Vec<LogStep>,
}

/// A history of operations on logs.
#[derive(Debug)]
struct LogHistory {
    operations: Vec<LogOperation>,
    /// True if no two committed transactions may poll the same record.
    is_exactly_once: bool,
    /// The number of completed operations with a poll whose result the file lacks. They count as indeterminate.
    unrecorded_polls: usize,
}

/// A send or poll, restricted to a single key.
#[derive(Clone, Copy, Debug)]
enum KeyUse<'h> {
    Send {
        value: &'h Value,
        offset: Option<u64>,
    },
    Poll {
        records: &'h [PolledRecord],
        /// The consumer position from which this poll must resume, if known.
        after: Option<Position>,
    },
}

/// The sends and polls on each key, in invocation order.
type UsesByKey<'h> = IndexMap<&'h str, Vec<(OpId, KeyUse<'h>)>>;

impl LogHistory {
    fn get(&self, id: OpId) -> &LogOperation {
        &self.operations[id.index()]
    }

    fn iter(&self) -> impl Iterator<Item = (OpId, &LogOperation)> {
        self.operations.iter().enumerate().map(|(index, operation)| (op_id(index), operation))
    }

    /// Checks each key, and looks for transactions that poll each other's records.
    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let (stop, keys) = (StopSignal::new(bounds), self.by_key());
        let (mut cycle, final_polls) = (cycles::find(self, &keys), self.final_polls());
        let (mut violations, mut partitions, mut unseen) = (Vec::new(), Vec::new(), 0);
        let mut reason = None;
        for (key, uses) in keys {
            let operations = uses.len();
            let log = KeyLog { history: self, key, uses: &uses, final_polls: &final_polls };
            let decided = match cycle.take_if(|cycle| cycle.key.as_deref() == Some(key)) {
                Some(cycle) => KeyVerdict::Invalid(cycle),
                None if stop.is_set_after(operations) => KeyVerdict::Stopped,
                None => log.decide(),
            };
            let (verdict, proof) = match decided {
                KeyVerdict::Valid { order, unseen: missing } => {
                    unseen += missing;
                    let is_vacuous = order.is_empty();
                    let verdict = if is_vacuous { Verdict::Vacuous } else { Verdict::Valid };
                    (verdict, Some(Proof::Order(order)))
                }
                KeyVerdict::Invalid(found) => {
                    let kept = found.operations.clone();
                    violations.push(found);
                    (Verdict::Invalid, Some(Proof::Reductions(vec![Reduction::Blind { kept }])))
                }
                KeyVerdict::Ambiguous(value) => {
                    let cause = format!(
                        "{value} was sent to {key} more than once, and it is not known which send added which record"
                    );
                    reason.get_or_insert(cause);
                    (Verdict::Unknown, None)
                }
                KeyVerdict::Stopped => {
                    reason.get_or_insert("a time or memory limit was reached".to_owned());
                    (Verdict::Unknown, None)
                }
            };
            let certificate = if bounds.certificates { proof } else { None };
            let certificate = certificate.map(|proof| Certificate { partition: key.to_owned(), proof });
            partitions.push(PartitionOutcome { key: key.to_owned(), operations, verdict, certificate });
        }
        // A key that nothing was sent to or polled from does not make the other keys vacuous.
        let rank = |verdict: &Verdict| (*verdict != Verdict::Vacuous, *verdict);
        let verdicts = partitions.iter().map(|partition| partition.verdict);
        let verdict = verdicts.max_by_key(rank).unwrap_or(Verdict::Vacuous);
        if verdict == Verdict::Vacuous {
            reason = Some("no record was acknowledged or polled: nothing to check".to_owned());
        }
        if verdict == Verdict::Valid && unseen > 0 {
            let records = if unseen == 1 { "acknowledged record was" } else { "acknowledged records were" };
            reason = Some(format!("{unseen} {records} not polled: no consumer got that far"));
        }
        CheckOutcome { check: NAME.to_owned(), verdict, violations, reason, partitions }
    }

    /// Describes the steps of an operation.
    fn describe(&self, id: OpId) -> String {
        let steps: Vec<String> = self.get(id).steps.iter().map(describe).collect();
        steps.join(", ")
    }
}

/// Describes a step, for example `send x 7 -> offset 0` or `poll -> x: [0 7], [1 8]`.
fn describe(step: &LogStep) -> String {
    match step {
        LogStep::Send { key, value, offset: Some(offset) } => {
            format!("send {key} {value} -> offset {offset}")
        }
        LogStep::Send { key, value, offset: None } => format!("send {key} {value}"),
        LogStep::Poll { records } => {
            let mut words = "poll".to_owned();
            for (index, (key, records)) in records.iter().enumerate() {
                let records: Vec<String> =
                    records.iter().map(|(offset, value)| format!("[{offset} {value}]")).collect();
                let arrow = if index == 0 { " -> " } else { "; " };
                write!(words, "{arrow}{key}: {}", records.join(", "))
                    .expect("writing to a string does not fail");
            }
            words
        }
        LogStep::Assign { .. } => "assign".to_owned(),
        LogStep::Subscribe => "subscribe".to_owned(),
    }
}
