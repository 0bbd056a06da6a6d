//! The least activity with which a run counts, and the released types of plans.

use serde::{Deserialize, Serialize};

pub use crate::compat::plan::{Plan, PlanSettings, SCHEMA};

/// The least activity with which a run counts. A valid run with less is vacuous.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Minima {
    /// The least number of successful operations.
    pub ok: u64,
    /// The least share of successful operations, in percent.
    pub ok_percent: u64,
    /// The least share of completed operations that overlap another one on the same key, in percent.
    pub concurrent_percent: u64,
    /// The least number of faults that had an effect.
    pub effective_faults: u64,
}
