//! The options of a run: the simulator, and how much is recorded.
//!
//! Options do not affect what happens in a run of the built-in cluster: turmoil and the event loop produce identical
//! runs and digests. A user's system has a separate mode for each simulator.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A simulator, which executes the servers and clients of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Simulator {
    /// Turmoil, which hosts any software that is written for tokio.
    #[default]
    Turmoil,
    /// A much faster loop that runs only state machines: the built-in cluster and sans-IO nodes.
    EventLoop,
    /// Squall's hosts, each with a tokio runtime. They support every kind of fault. Only users' systems run on them,
    /// and do so by default.
    Tokio,
}

impl Simulator {
    /// The simulators that can run the built-in cluster. Both produce identical runs.
    pub const ALL: [Self; 2] = [Self::Turmoil, Self::EventLoop];

    /// Returns the name that selects the simulator on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Turmoil => "turmoil",
            Self::EventLoop => "event-loop",
            Self::Tokio => "tokio",
        }
    }
}

impl fmt::Display for Simulator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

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
