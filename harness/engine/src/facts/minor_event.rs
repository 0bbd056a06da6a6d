//! Events on servers that only the plan generator needs. They are neither stored nor part of a run's digest.

/// An event that can be a step of an activity.
#[derive(Clone, Debug)]
pub struct MinorEvent {
    pub time_us: u64,
    /// The index of the server.
    pub server: usize,
    pub what: MinorEventKind,
}

/// Lines and values are recorded only if a fault of the plan waits for one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MinorEventKind {
    /// A program on the server has written a line that is not empty.
    Line,
    /// A maintenance task or a step of an operator's action has succeeded.
    OperatorDone,
    /// A message from another server has contained a written value or a unique argument.
    ValueReceived,
    /// A power loss has kept only the first part of a write.
    TornWrite,
}
