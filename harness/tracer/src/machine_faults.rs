//! Disk corruption and scheduling faults for a sandbox, and the activity that it reports.

/// Corruption of data that was already fsynced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FileCorruption {
    /// Flips one bit in a file.
    BitFlip,
    /// The most recently fsynced file loses this many of its latest writes, which are truncated or zeroed.
    LostWrites(u32),
    /// Deletes all files.
    Wipe,
}

/// A fault that stalls threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Stalls {
    /// The key that seeds the fault's random decisions.
    pub key: u64,
    /// The maximum stall duration, in nanoseconds.
    pub longest_ns: u64,
    /// Selects the syscalls at which threads stall.
    pub choice: StallChoice,
}

/// Selects the syscalls and clock reads at which a fault stalls threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StallChoice {
    /// Stalls one in N syscalls and clock reads, on average.
    Calls(u64),
    /// Stalls at one in N call sites, so that rarely executed code gets its share of stalls.
    Places(u64),
    /// Stalls two out of three socket writes, with no cooldown, to model per-message processing time.
    Messages,
}

/// A period during which a thread is delayed, described as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// Why the thread is delayed.
    pub kind: SpanKind,
    /// A human-readable description of the thread, the duration and the call site.
    pub words: String,
}

/// Why a thread is waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanKind {
    /// An injected fault stalled the thread.
    Stall,
    /// The thread hit one of the short stalls that occur in every run.
    BaselineStall,
    /// The thread is waiting for an fsync.
    Sync,
}

/// What has happened on a machine since its activity was last collected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineActivity {
    /// True if a [disk fault](crate::DiskConditions) affected a syscall.
    pub is_disk_fault_hit: bool,
    /// A description of the first error that a disk fault caused.
    pub disk_error: Option<String>,
    /// The stalls caused by faults. With full wait reporting enabled, this also includes all other stalls and fsyncs.
    pub spans: Vec<Span>,
    /// True if an fsync has started.
    pub has_begun_sync: bool,
    /// True if an fsync has started that is the first to follow a fault-induced stall.
    pub has_synced_after_stall: bool,
    /// True if an fsync was in flight when a program went idle.
    pub is_syncing: bool,
    /// True if a file on the simulated disk was renamed.
    pub has_renamed: bool,
}
