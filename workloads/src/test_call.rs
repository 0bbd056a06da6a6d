//! The record of one call of a project's test: how it ended, and whether a failure would have counted.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The reason why a test's failure proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Excuse {
    ErrorStatus,
    BrokenConnection,
    Unanswered,
    /// The traffic is not plain HTTP/1, so it may have held an error.
    Unreadable,
    /// Whatever the test has waited for may have been delayed by a fault.
    Slept,
    /// The runner of a whole suite may have a timeout of its own.
    Slow,
    NoRequest,
    /// The test shares its data with one that may not have cleaned up.
    Leftovers,
}

impl fmt::Display for Excuse {
    /// Formats a phrase that can follow "failed". Histories contain it, so digests depend on it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ErrorStatus => "after an error status",
            Self::BrokenConnection => "after a broken connection",
            Self::Unanswered => "after a request without a response",
            Self::Unreadable => "after traffic other than plain HTTP/1",
            Self::Slept => "after it had slept",
            Self::Slow => "after a long delay",
            Self::NoRequest => "before its first request",
            Self::Leftovers => "after an interrupted test",
        })
    }
}

/// A response with the status 408, 429 or 5xx.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ErrorResponse {
    /// The position of its request among the test's HTTP requests.
    pub request: u32,
    pub status: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TestOutcome {
    Passed,
    Skipped,
    /// The test has failed, in these words.
    Failed(String),
    /// A whole suite has exited with code 0, but it may have skipped its tests.
    PerhapsSkipped,
    /// The call has ended without a result, for this reason.
    Unfinished(String),
}

#[derive(Clone, Debug)]
pub struct TestCall {
    pub test: Arc<str>,
    pub outcome: TestOutcome,
    /// Why a failure did not count, or would not have counted.
    pub excuse: Option<Excuse>,
    /// True if the data of an interrupted test could explain a failure.
    pub may_have_met_leftovers: bool,
    /// True if the call is one of those that must pass at the end of the run.
    pub is_required: bool,
    /// The method of its first request in plain HTTP. Without one, Squall cannot see what a fault has done to the test.
    pub first_method: Option<String>,
    /// The simulated times of its start and of its last request, in milliseconds.
    pub began_ms: u64,
    pub last_request_ms: Option<u64>,
    pub duration_ms: u64,
    pub error_responses: Vec<ErrorResponse>,
}
