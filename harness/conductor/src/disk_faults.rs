//! The faults of a sealed machine's disk, and the record of what programs have done there.

/// The faults of a disk that last for a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskConditions {
    /// The extra time of each sync, in nanoseconds.
    pub sync_delay_ns: u64,
    /// Every sync of a file fails with `EIO`, and its pages are never written.
    pub syncs_fail: bool,
    /// Every sync reports success and keeps nothing.
    pub syncs_lie: bool,
    /// Every call that creates a file or makes one longer fails with `ENOSPC`.
    pub is_full: bool,
}

/// Damage to the synced data of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileDamage {
    /// One bit of a file flips.
    BitFlip,
    /// The file that was synced last loses this number of its last writes. They are cut off, or become zeros.
    LostWrites(u32),
    /// All files are gone.
    Wipe,
}

/// The events on a disk since they were taken last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskActivity {
    /// The number of calls that the [conditions](DiskConditions) have changed.
    pub changed_calls: u64,
    /// The first error that the conditions have caused, in words.
    pub error: Option<String>,
}
