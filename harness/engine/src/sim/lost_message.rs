//! Individual messages that a plan drops. Randomness is keyed, so dropping one does not affect other deliveries.

use serde::{Deserialize, Serialize};

/// A message to drop, identified by the same fields that key its random decisions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LostMessage {
    /// The time at which the message is sent, in milliseconds from the start of the run.
    pub at_ms: u64,
    /// The kind of the message, such as `accept`.
    pub kind: String,
    /// The name of the sender, such as `n2` or `c0`.
    pub from: String,
    /// The name of the receiver.
    pub to: String,
    /// The number of earlier messages with the same time, kind, sender and receiver.
    #[serde(default)]
    pub earlier: u64,
}

impl LostMessage {
    /// The maximum number of individually dropped messages in a plan.
    pub const COUNT_MAX: u64 = 1_000;
}
