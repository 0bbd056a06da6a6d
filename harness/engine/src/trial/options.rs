//! The options of a run: the simulator, and how much is recorded.
//!
//! Options do not change what happens in a run of the built-in cluster: turmoil and the event loop give the same run, to
//! the last event of the digest. A user's own system has a mode of its own under each simulator.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A simulator, which executes the servers and clients of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Simulator {
    /// Turmoil, which hosts any software that is written for tokio.
    #[default]
    Turmoil,
    /// A loop that executes only state machines, many times faster: the built-in cluster and users' sans-IO nodes.
    EventLoop,
    /// Squall's own hosts, each with a tokio runtime. They support every kind of fault. They run only users' own systems,
    /// and are the default for them.
    Tokio,
}

impl Simulator {
    /// The simulators that run the built-in cluster. Both give the same runs.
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

/// Options that change the speed and the records of a run, but not what happens in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunOptions {
    /// The simulator that executes the run.
    pub simulator: Simulator,
    /// True if the run records every message and event in a trace.
    pub trace: bool,
    /// True if the run ends as soon as an invariant of the system is broken. The run is faster, but it does not
    /// show the consequences for clients.
    pub until_breach: bool,
    /// True if the run ends with the schedule of its plan.
    pub until_end_of_schedule: bool,
}

impl RunOptions {
    /// Returns the same options, with a record of every message and event.
    #[must_use]
    pub fn traced(self) -> Self {
        Self { trace: true, ..self }
    }
}
