//! History metadata that does not affect the verdict: faults, and the node of each operation.
//!
//! It is read in a second pass, and only for reports, so it adds no cost to checking.

use std::collections::BTreeMap;

use super::functions::is_nemesis;
use super::raw::{RawOperation, Time};

/// An event recorded by the `nemesis` process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultEvent {
    /// The name of the event, such as `start-partition`.
    pub name: String,
    /// The value of the event as it was recorded; empty if there is none.
    pub value: String,
    /// The time of the event, if it was recorded.
    pub time: Option<Time>,
    /// The event's 1-based line number.
    pub line: u64,
}

/// The faults in a recorded history, and the node that handled each operation.
#[derive(Clone, Debug, Default)]
pub struct Surroundings {
    /// The fault events, in recorded order.
    pub faults: Vec<FaultEvent>,
    /// The node of each event that specifies one, keyed by the event's byte offset.
    nodes: BTreeMap<usize, String>,
}

impl Surroundings {
    /// Returns the node that responded to an operation, falling back to the node it was sent to.
    pub fn node(&self, operation: &RawOperation) -> Option<&str> {
        let mut places = operation.completion.into_iter().chain([operation.invocation]);
        places.find_map(|place| self.nodes.get(&place.offset)).map(String::as_str)
    }

    /// Records the fault or node of the event at `line` and `offset`. `field` looks up a field's text by name.
    pub(crate) fn add(&mut self, line: u64, offset: usize, field: &dyn Fn(&'static str) -> Option<String>) {
        if !field("process").is_some_and(|name| is_nemesis(&name)) {
            return self.nodes.extend(field("node").map(|node| (offset, node)));
        }
        self.faults.push(FaultEvent {
            name: field("f").unwrap_or_else(|| "fault".into()),
            value: field("value").or_else(|| field("node")).unwrap_or_default(),
            time: field("time").and_then(|ns| ns.parse().ok()).map(Time::from_ns),
            line,
        });
    }
}
