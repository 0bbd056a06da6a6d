//! Limits on the sizes and durations in a plan, and the error type for invalid plans.

use std::time::Duration;

use crate::nemesis;

use super::spec::SCHEMA_LATEST;

/// Limits on a run's configuration. Larger runs would not fit on one machine.
pub mod limits {
    use crate::systems::{MAELSTROM, PAXOS, SERVERS};

    /// The maximum number of servers in a run.
    pub const NODES_MAX: u32 = PAXOS.nodes_max;
    /// The maximum number of machines in a cluster of real servers.
    pub const MACHINES_MAX: u32 = SERVERS.nodes_max;
    /// The maximum number of clients in a run.
    pub const CLIENTS_MAX: u32 = PAXOS.clients_max;
    /// The maximum number of programs that speak Maelstrom's protocol in a run.
    pub const PROGRAMS_MAX: u32 = MAELSTROM.nodes_max;
    /// The maximum number of clients in a Maelstrom run.
    pub const PROGRAM_CLIENTS_MAX: u32 = MAELSTROM.clients_max;
    /// The maximum number of keys that the operations of a run use at a time.
    pub const KEYS_MAX: u32 = 10_000;
    /// The maximum duration of the chaos phase, in simulated milliseconds.
    pub const DURATION_MS_MAX: u64 = 600_000;
    /// The maximum number of log slots between two snapshots of a replica.
    pub const COMPACTION_SLOTS_MAX: u64 = 50_000;
    /// The highest configurable number of log entries per message between replicas.
    pub const BATCH_ENTRIES_MAX: u64 = 10_000;
    /// The highest configurable number of in-flight proposals per leader.
    pub const IN_FLIGHT_MAX: u64 = 10_000;
    /// The upper limit for the recovery timeout, in simulated milliseconds.
    pub const RECOVERY_MS_MAX: u64 = 600_000;
    /// The upper limit for all other timeouts and latencies, in simulated milliseconds.
    pub const WAIT_MS_MAX: u64 = 60_000;
    /// The maximum number of operations in a run.
    pub const OPERATIONS_MAX: u64 = 200_000;
}

/// Converts a duration to simulated milliseconds, rounding up.
pub fn whole_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// The reason why a plan cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPlan {
    /// This build does not support the plan's schema version.
    #[error(
        "the plan's schema is {found}; this build reads schema 1 to {SCHEMA_LATEST}: use a newer Squall, or generate the plan again from its seed"
    )]
    Schema {
        /// The plan's schema version.
        found: u32,
    },
    /// A size or duration is out of range.
    #[error("{name} is {value}; it must be between {min} and {max}")]
    OutOfBounds {
        /// The name of the out-of-range setting.
        name: &'static str,
        /// The invalid value in the plan.
        value: u64,
        /// The smallest valid value.
        min: u64,
        /// The largest valid value.
        max: u64,
    },
    /// Two parts of the plan contradict each other.
    #[error("{0}")]
    Contradiction(String),
    /// A fault of the plan cannot run on its cluster.
    #[error("the plan's faults: {0}")]
    Faults(#[from] nemesis::PlanError),
}

/// Checks that plan settings are in range. Each tuple is `(field name, value, min, max)`.
pub(super) fn check_bounds(numbers: &[(&'static str, u64, u64, u64)]) -> Result<(), InvalidPlan> {
    let wrong = numbers.iter().find(|(_, value, min, max)| value < min || value > max);
    wrong.map_or(Ok(()), |&(name, value, min, max)| Err(InvalidPlan::OutOfBounds { name, value, min, max }))
}
