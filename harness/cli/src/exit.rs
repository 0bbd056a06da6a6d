//! The exit codes of the command.

use std::process::ExitCode;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;

/// An exit code. Scripts depend on the numbers, so they never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[repr(u8)]
pub enum Exit {
    /// No violation was found.
    #[default]
    Valid = 0,
    /// A violation was found.
    Invalid = 1,
    /// The command line is wrong, or a file cannot be read or written.
    Usage = 2,
    /// The checker reached a limit before it could decide.
    Unknown = 3,
    /// The run had too little activity for a meaningful verdict.
    Vacuous = 4,
    /// Two runs of the same plan with the same build produced different digests.
    NotDeterministic = 5,
    /// A replay with a different build did not match the stored digest or verdict.
    OtherBuild = 6,
    /// Squall itself failed.
    Internal = 70,
    /// SIGINT ended a soak early.
    Interrupted = 130,
    /// SIGTERM ended a soak early.
    Terminated = 143,
}

impl From<Verdict> for Exit {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Valid => Self::Valid,
            Verdict::Invalid => Self::Invalid,
            Verdict::Unknown => Self::Unknown,
            Verdict::Vacuous => Self::Vacuous,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}
