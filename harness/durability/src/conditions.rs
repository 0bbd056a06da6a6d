//! The faults that are active on a disk.

/// The disk faults that are currently active.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DiskConditions {
    /// Extra latency added to every fsync, in nanoseconds.
    pub sync_delay_ns: u64,
    /// Which fsyncs fail with `EIO`. Their dirty pages are never written.
    pub failing_syncs: Option<FailingSyncs>,
    /// If true, every fsync reports success but makes nothing durable.
    pub syncs_lie: bool,
    /// The disk-full condition, if any. Syscalls that need more space fail with `ENOSPC`.
    pub fullness: Option<Fullness>,
    /// Which reads of files fail with `EIO`.
    pub failing_reads: Option<FailingReads>,
}

/// Which reads a fault causes to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FailingReads {
    /// The number that identifies the fault.
    pub fault: u32,
    /// The number of reads that still succeed.
    pub after: u32,
}

impl FailingReads {
    /// Counts a read, and returns true if it fails. `left` is where a disk keeps the part of the fault that is left.
    pub fn fails(self, left: &mut Option<Self>) -> bool {
        let after = left.filter(|left| left.fault == self.fault).unwrap_or(self).after;
        *left = Some(Self { after: after.saturating_sub(1), ..self });
        after == 0
    }
}

/// Which fsyncs a fault causes to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailingSyncs {
    /// Every fsync fails.
    All,
    /// Only the first fsync fails. The number identifies the fault.
    One(u64),
}

/// How much space a full disk has left, apart from space preallocated with `fallocate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fullness {
    /// No file can grow.
    NoByte,
    /// A file can still fill its last block, as on ext4, so short writes are possible.
    NoBlock,
}
