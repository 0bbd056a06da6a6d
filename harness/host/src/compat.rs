//! The stable type for a disk's faults, and its conversion.

use squall_durability::{DiskConditions, FailingSyncs, Fullness};

use crate::hosts::Hosts;

/// The faults that are currently active on a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// The latency added to each fsync, in milliseconds.
    pub sync_delay_ms: u64,
    /// Every fsync fails.
    pub syncs_fail: bool,
    /// Every fsync reports success without persisting anything.
    pub syncs_lie: bool,
    /// True if every write fails because the disk is full.
    pub is_full: bool,
}

impl Hosts {
    /// Sets the active faults on a host's disk.
    pub fn set_disk_faults(&mut self, host: usize, faults: DiskFaults) {
        #[allow(
            clippy::allow_attributes,
            clippy::needless_update,
            reason = "a new condition needs no change here"
        )]
        let conditions = DiskConditions {
            sync_delay_ns: faults.sync_delay_ms.saturating_mul(1_000_000),
            failing_syncs: faults.syncs_fail.then_some(FailingSyncs::All),
            syncs_lie: faults.syncs_lie,
            fullness: faults.is_full.then_some(Fullness::NoByte),
            ..DiskConditions::default()
        };
        self.set_disk_conditions(host, conditions);
    }
}
