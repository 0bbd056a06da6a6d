//! The reasons for which a run ends before its last phase.

use crate::facts::Finding;

/// Why a run has stopped early. Its history so far is still checked.
#[derive(Debug)]
pub(super) enum Stop {
    /// A check has failed, a node has panicked, or the run cannot go on.
    Findings(Vec<Finding>),
    /// The plan's explicit schedule is over, and the options ask for nothing more.
    EndOfSchedule,
    /// The chaos phase is over, and a calibration run needs nothing more.
    EndOfChaos,
    /// A node has escaped the simulation. The libc shim holds the details.
    Escape,
    /// An invariant is broken, and the options ask to stop there. The run holds the findings.
    Breach,
    /// A link has exceeded its limit on messages too often. The sentence says so.
    MessageLimit(String),
    /// The history so far has a violation, and a message storm makes further steps expensive.
    ViolationInStorm,
    /// The run has diverged from its snapshot, and its caller starts it over.
    StartOver,
}

impl From<Finding> for Stop {
    fn from(finding: Finding) -> Self {
        Self::Findings(vec![finding])
    }
}
