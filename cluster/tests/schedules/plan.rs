//! Schedule parameters and result statistics.

use squall_cluster::bugs::Bugs;
use squall_cluster::paxos::ReadPath;

use crate::sizes::Sizes;

/// The parameters of a schedule.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) replicas: u32,
    pub(crate) clients: u32,
    /// The number of clients that only read.
    pub(crate) readers: u32,
    pub(crate) bugs: Bugs,
    pub(crate) wipes: bool,
    pub(crate) isolates_one_server: bool,
    /// True for a schedule without faults on a fast network.
    pub(crate) calm: bool,
    /// Whether to measure message, disk and log sizes, which slows the run down.
    pub(crate) measures_sizes: bool,
    /// Whether monitors check the events. Otherwise only the client-side checks run.
    pub(crate) monitored: bool,
    pub(crate) page_entries: usize,
    pub(crate) page_bytes: usize,
    /// The number of slots after which a replica takes a snapshot.
    pub(crate) compaction_slots: u64,
    pub(crate) reads: ReadPath,
    /// The maximum clock drift of a server, in parts per million.
    pub(crate) clock_error_ppm: u64,
    /// True if clocks can be set back.
    pub(crate) clock_steps: bool,
    /// The number of slots preloaded on every disk as accepted in ballot 1.1.
    pub(crate) old_slots: u64,
    pub(crate) chaos_ms: u64,
}

impl Plan {
    pub(crate) fn new(replicas: u32) -> Self {
        Self {
            replicas,
            clients: 5,
            readers: 0,
            bugs: Bugs::NONE,
            wipes: false,
            isolates_one_server: false,
            calm: false,
            measures_sizes: false,
            monitored: true,
            page_entries: 256,
            page_bytes: 40_000,
            compaction_slots: 1_000,
            reads: ReadPath::Log,
            clock_error_ppm: 0,
            clock_steps: false,
            old_slots: 0,
            chaos_ms: 2_500,
        }
    }
}

/// Statistics from a schedule that passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stats {
    pub(crate) steps: u64,
    pub(crate) answered: u64,
    pub(crate) indeterminate: u64,
    pub(crate) crashes: u64,
    pub(crate) leaders: u64,
    pub(crate) snapshots: u64,
    pub(crate) installed: u64,
    pub(crate) sizes: Sizes,
    pub(crate) digest: u64,
}

impl Stats {
    pub(crate) fn add(&mut self, other: &Self) {
        self.steps += other.steps;
        self.answered += other.answered;
        self.indeterminate += other.indeterminate;
        self.crashes += other.crashes;
        self.leaders += other.leaders;
        self.snapshots += other.snapshots;
        self.installed += other.installed;
        self.digest ^= other.digest;
    }
}

impl Stats {
    pub(crate) fn count(&mut self, kind: &str) {
        self.leaders += u64::from(kind == "leader-elected");
        self.snapshots += u64::from(kind == "snapshot-written");
        self.installed += u64::from(kind == "snapshot-installed");
    }
}
