//! Calls of an application's functions, and their results.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use squall_checker::Spec;

/// A script step: a function, and those of its arguments that are not unique values.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApplicationStep {
    pub(super) f: Arc<str>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) args: BTreeMap<String, Json>,
}

/// A call of a declared function.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ApplicationOp {
    /// The function's name, which is empty for a probe that calls nothing.
    pub function: Arc<str>,
    pub args: BTreeMap<String, Json>,
    /// The operation that should have supplied an argument, but has not succeeded yet. The call is then skipped.
    pub missing_source: Option<String>,
    /// True for a call before or after the faults, which gets a long timeout.
    pub is_probe: bool,
    /// The arguments that a retry of this operation keeps.
    pub(super) fixed: BTreeMap<String, Json>,
    /// The pause before a retry, in milliseconds.
    pub(super) delay_ms: u64,
    /// For a final check, the time in milliseconds that it may still take to hold after this attempt.
    pub(super) remaining_ms: u64,
}

/// The result of a call that ran to its end or to a failed assertion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ApplicationRet {
    Value(Json),
    /// An assertion failed, with this description.
    Violation(String),
}

/// A specification that accepts everything, because the client program has the rules.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ApplicationSpec;

impl Spec for ApplicationSpec {
    type Op = ApplicationOp;
    type Ret = ApplicationRet;
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), _: &ApplicationOp, _: Option<&ApplicationRet>) -> Option<()> {
        Some(())
    }
}
