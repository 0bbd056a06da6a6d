//! The options of a run: the simulator, and how much is recorded.
//!
//! Options do not affect what happens in a run of the built-in cluster: turmoil and the event loop produce identical
//! runs and digests. A user's system has a separate mode for each simulator.

pub use crate::systems::Simulator;

/// Options that affect a run's speed and what it records, but not what happens in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunOptions {
    /// The simulator that executes the run.
    pub simulator: Simulator,
    /// True if the run records every message and event in a trace.
    pub trace: bool,
    /// True if the run ends as soon as an invariant of the system is broken. The run is faster, but it does not
    /// show the consequences for clients.
    pub until_breach: bool,
    /// True if the run stops at the end of its plan's explicit schedule.
    pub until_end_of_schedule: bool,
}

impl RunOptions {
    /// Returns these options with tracing of every message and event enabled.
    #[must_use]
    pub fn traced(self) -> Self {
        Self { trace: true, ..self }
    }
}
