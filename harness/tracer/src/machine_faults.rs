//! The faults of a sandbox's disk and CPU, and the record of what programs have done there.

/// The faults of a disk that last for a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DiskConditions {
    /// The extra time of each sync, in nanoseconds.
    pub sync_delay_ns: u64,
    /// The syncs of files that fail with `EIO`. Their pages are never written.
    pub failing_syncs: Option<FailingSyncs>,
    /// Every sync reports success and keeps nothing.
    pub syncs_lie: bool,
    /// The way in which the disk is full, if it is. A call that needs more room fails with `ENOSPC`.
    pub fullness: Option<Fullness>,
}

/// The syncs that a fault lets fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailingSyncs {
    /// Every one.
    All,
    /// Only the first one. The number tells one fault from the next.
    One(u64),
}

/// The room that a full disk still has, besides that which `fallocate` has reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fullness {
    /// No file can grow.
    NoByte,
    /// A file can fill its last block, as on ext4. So a write may be short.
    NoBlock,
}

/// Damage to the synced data of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FileDamage {
    /// One bit of a file flips.
    BitFlip,
    /// The file that was synced last loses this number of its last writes. They are cut off, or become zeros.
    LostWrites(u32),
    /// All files are gone.
    Wipe,
}

/// A fault that stalls threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Stalls {
    /// The key of the random decisions.
    pub key: u64,
    /// The longest stall, in nanoseconds.
    pub longest_ns: u64,
    /// The calls at which threads stall.
    pub choice: StallChoice,
}

/// The calls and readings of clocks at which a fault stalls threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StallChoice {
    /// One in so many, on average.
    Calls(u64),
    /// Those at one in so many places in the code. A place that is seldom reached then has its share.
    Places(u64),
    /// Two of three writes to a socket, without a rest in between, as if the program thought about each message.
    Messages,
}

/// A time for which a thread waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The reason why it waits.
    pub kind: SpanKind,
    /// The thread, the length and the place.
    pub words: String,
}

/// The reason why a thread waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanKind {
    /// A fault stalls it.
    Stall,
    /// It has one of the short stalls of every run.
    UsualStall,
    /// It syncs a file.
    Sync,
}

/// The events on a machine since they were taken last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineActivity {
    /// True if the [conditions](DiskConditions) of the disk have changed a call.
    pub is_disk_disturbed: bool,
    /// The first error that they have caused, in words.
    pub disk_error: Option<String>,
    /// The stalls that a fault has caused. Programs that describe their spans add all other stalls, and their syncs.
    pub spans: Vec<Span>,
    /// True if a sync has begun.
    pub has_begun_sync: bool,
    /// True if it is the first that follows a stall which a fault has caused.
    pub has_synced_after_stall: bool,
    /// True if a sync was in flight when a program came to rest.
    pub is_syncing: bool,
    /// True if a file of the disk was renamed.
    pub has_renamed: bool,
}
