//! Tracks consumer positions to determine where each poll must resume.
//!
//! ```text
//! poll -> x: [0 7]      assign x y      poll -> x: [0 7]       illegal: the consumer keeps x, and its position in x
//! poll -> x: [0 7]      assign y        assign x      poll -> x: [0 7]
//! ```
//!
//! If a transaction polls records and then aborts, the consumer reverts to its previous positions. A consumer may
//! resume anywhere after a poll with an unknown result, and at any time while it has a subscription.

use std::sync::Arc;

use super::{KeyUse, LogHistory, LogOperation, LogStep, UsesByKey};
use crate::ending::Ending;
use crate::hash::{HashMap, IndexMap};
use crate::history::{OpId, ProcessId};

/// The offset of the last record that a consumer polled from a key, and the ID of that poll.
pub(super) type Position = (u64, OpId);

/// The final, empty poll of a consumer that read its keys from the beginning. Jepsen and Maelstrom end their tests with
/// such consumers, which poll until they have seen every acknowledged record or time out.
pub(super) struct FinalPoll<'h> {
    pub(super) id: OpId,
    pub(super) keys: &'h [Arc<str>],
    /// The time at which the consumer rewound to the beginning.
    pub(super) since: u64,
}

#[derive(Default)]
struct Consumer<'h> {
    positions: HashMap<&'h str, Position>,
    is_subscribed: bool,
}

impl LogHistory {
    /// Groups sends and polls by key, in invocation order.
    pub(super) fn by_key(&self) -> UsesByKey<'_> {
        let mut keys = UsesByKey::default();
        let mut consumers: HashMap<ProcessId, Consumer<'_>> = HashMap::default();
        for (id, operation) in self.iter() {
            consumers.entry(operation.process).or_default().execute(id, operation, &mut keys);
        }
        keys
    }

    /// Returns the final polls of all consumers.
    pub(super) fn final_polls(&self) -> Vec<FinalPoll<'_>> {
        let (mut rewound, mut polls) = (HashMap::default(), IndexMap::default());
        for (id, LogOperation { process, invoked, ending, steps, .. }) in self.iter() {
            match (steps.as_slice(), ending) {
                ([LogStep::Assign { keys, rewinds: true }], Ending::Ok) => {
                    rewound.insert(process, (keys, *invoked));
                }
                ([LogStep::Assign { .. } | LogStep::Subscribe], _) => drop(rewound.remove(process)),
                ([LogStep::Poll { records }], Ending::Ok) => {
                    let has_ended = records.iter().all(|(_, records)| records.is_empty());
                    let assignment = if has_ended { rewound.get(process) } else { None };
                    polls.insert(process, assignment.map(|&(keys, since)| FinalPoll { id, keys, since }));
                }
                _ => {}
            }
        }
        polls.into_values().flatten().collect()
    }
}

impl<'h> Consumer<'h> {
    /// Applies an operation to this consumer's state, and records its sends and polls in `keys`.
    fn execute(&mut self, id: OpId, operation: &'h LogOperation, keys: &mut UsesByKey<'h>) {
        let (mut moved, mut polls) = (HashMap::default(), false);
        for step in &operation.steps {
            match step {
                LogStep::Send { key, value, offset } => {
                    keys.entry(key).or_default().push((id, KeyUse::Send { value, offset: *offset }));
                }
                LogStep::Poll { records } => {
                    polls = true;
                    for (key, records) in records {
                        let after = moved.get(&**key).or(self.positions.get(&**key)).copied();
                        keys.entry(key).or_default().push((id, KeyUse::Poll { records, after }));
                        moved.extend(records.last().map(|(offset, _)| (&**key, (*offset, id))));
                    }
                }
                LogStep::Assign { .. } | LogStep::Subscribe if operation.ending == Ending::Fail => {}
                LogStep::Assign { keys, rewinds } => {
                    self.positions.retain(|held, _| !rewinds && keys.iter().any(|key| **key == **held));
                    self.is_subscribed = false;
                }
                LogStep::Subscribe => self.is_subscribed = true,
            }
        }
        match operation.ending {
            _ if self.is_subscribed => self.positions.clear(),
            Ending::Ok => self.positions.extend(moved),
            Ending::Fail if !moved.is_empty() => {}
            Ending::Fail | Ending::Info if polls => self.positions.clear(),
            Ending::Fail | Ending::Info => {}
        }
    }
}
