//! The events of a run, as the page and the exports show them.

use serde::{Deserialize, Serialize};

/// An event in a run's timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEvent {
    /// The event's index in the timeline.
    pub id: usize,
    /// The time of the event, in microseconds.
    pub at_us: u64,
    /// The type of the event.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// The server or client on which the event occurred, such as `n2` or `client 0`. Empty for a fault.
    pub node: String,
    /// The receiver of a sent message, or the sender of a received one.
    pub peer: Option<String>,
    /// The kind of the message or step, such as `accept` or `crash`.
    pub kind: String,
    /// A human-readable description that starts with the node name.
    pub text: String,
    /// The content of a sent message, or a fault in plan syntax.
    pub content: String,
    /// The ids of the operations that the event involves.
    pub operations: Vec<usize>,
    /// The scheduled delivery times of a sent message, in microseconds. Empty if it was dropped immediately.
    pub arrivals: Vec<u64>,
    /// For a received or dropped message, the id of the corresponding send event.
    pub sent_by: Option<usize>,
    /// The ids of the faults that dropped, delayed, duplicated or corrupted the message.
    pub faults: Vec<u32>,
    /// The name of the server state field that the event changes, and its new value.
    pub shows: Option<(String, String)>,
}

/// The type of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventType {
    /// A fault begins.
    Fault,
    /// A client invokes an operation.
    Invoke,
    /// An operation completes, from the client's point of view.
    Complete,
    /// A node sends a message.
    Send,
    /// A message arrives.
    Receive,
    /// A fault drops an in-flight message.
    Drop,
    /// A local event on a server, such as a protocol step or a crash.
    #[default]
    Step,
    /// A server violates an invariant.
    Breach,
}

/// A change of the role that a lane shows.
#[derive(Clone, Debug, Serialize)]
pub struct RoleMark {
    /// The simulated time, in microseconds.
    pub at_us: u64,
    /// The name of the server.
    pub node: String,
    /// The event kind of the role, or `role-unknown`.
    pub kind: &'static str,
    /// A sentence that starts with the node's name.
    pub text: String,
    /// The lane's label from now on, such as `leader, term 3 (from its log)`.
    pub label: String,
    /// True if a Rust system has reported the change, so that the trace describes it already.
    #[serde(skip)]
    pub is_traced: bool,
}
