//! The minimum activity that a run needs.

use serde::{Deserialize, Serialize};

/// The minimum activity that a run needs. A run without violations that falls short is vacuous.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Minima {
    /// The minimum number of successful operations.
    pub ok: u64,
    /// The minimum percentage of successful operations.
    pub ok_percent: u64,
    /// The minimum percentage of completed operations that overlap another on the same key.
    pub concurrent_percent: u64,
    /// The minimum number of faults that had an effect.
    pub effective_faults: u64,
}
