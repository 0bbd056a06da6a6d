//! The one thing that a plan of programs can undo, to test whether it is the cause of a failure.
//!
//! An undoing has no effect before its time. Up to there, the run is the failing one.

use serde::{Deserialize, Serialize};

use crate::facts::Spared;
use crate::nemesis::{FaultId, Interpreter};

use super::limits::DURATION_MS_MAX;

/// A thing that does not happen in a run. Times count from the start of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Undoing {
    /// Power losses take less, on every server.
    Loss {
        /// The changes that survive.
        spared: Spared,
        /// The time of the first such power loss.
        from_ms: u64,
    },
    /// A thread does not stall.
    Stall {
        /// The index of its server.
        server: usize,
        /// The time at which the stall would begin.
        at_ms: u64,
        /// The time after which no thread of any server stalls, so that the same bug does not show again.
        last_ms: u64,
    },
    /// A fault does not begin. It stays in the plan, because its trigger may make programs halt at their rare calls.
    Fault {
        /// The id of the fault.
        id: FaultId,
    },
    /// A fault misses the moment of its trigger.
    Moment {
        /// The id of the fault.
        id: FaultId,
        /// The time from the trigger to its beginning.
        later_ms: u64,
    },
    /// The rest of the run is another one: no further fault begins, and all random decisions are new.
    Future {
        /// The time at which that begins, which lies in the chaos phase.
        from_ms: u64,
        /// The key of the new decisions.
        key: u64,
    },
}

impl Undoing {
    /// Returns the nemesis with the change of its faults, if this is one.
    pub(crate) fn applied_to(&self, nemesis: Interpreter) -> Interpreter {
        match *self {
            Self::Fault { id } => nemesis.without(id),
            Self::Moment { id, later_ms } => nemesis.postponing(id, later_ms.min(DURATION_MS_MAX)),
            Self::Loss { .. } | Self::Stall { .. } | Self::Future { .. } => nemesis,
        }
    }

    /// Returns the changes that a power loss spares at this time.
    pub fn spared(&self, now_ms: u64) -> Option<&Spared> {
        match self {
            Self::Loss { spared, from_ms } if now_ms >= *from_ms => Some(spared),
            _ => None,
        }
    }

    /// Returns true if the server with this index begins no stall at this time.
    pub fn skips_stalls(&self, index: usize, now_ms: u64) -> bool {
        let Self::Stall { server, at_ms, last_ms } = *self else { return false };
        (index, now_ms) == (server, at_ms) || now_ms > last_ms
    }
}
