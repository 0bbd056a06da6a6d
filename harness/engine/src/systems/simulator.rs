//! The simulators that a user can select.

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
