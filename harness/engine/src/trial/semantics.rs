//! The behavior of the simulation that each schema of plans was made for. `harness/engine/PLANS.md` lists the differences.
//!
//! Only this module compares schema versions. Other code asks for the behavior that it implements.

use super::spec::SCHEMA_LATEST;

/// The parts of the simulation that have changed between schemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Semantics {
    /// The schema, which is at least 2, because schema 1 differs only in its fields.
    pub(super) schema: u32,
    /// True if clocks start up to 10 s apart.
    pub has_skewed_clocks: bool,
    /// True if the clients of servers start only once a write has succeeded.
    pub probes_with_writes: bool,
    /// True if each disk error draws one of several variants.
    pub varies_disk_errors: bool,
    /// True if Rust hosts use fixed orders, have no spurious wakeups, and repeat the errors of TCP.
    pub has_simple_hosts: bool,
    /// True if messages are ordered only within a connection, and TCP has the timers of Linux.
    pub has_linux_network: bool,
    /// True if disks write unsynced data back in the background.
    pub writes_back: bool,
    /// True if servers get a fixed limit on open files, instead of Squall's own.
    pub fixes_file_limit: bool,
    /// True if the fsyncs, handshakes and buffers of Rust hosts are those of current kernels.
    pub has_current_hosts: bool,
    /// True if every node runs and is read at the end of a run.
    pub ends_with_every_node: bool,
    /// True if a corrupt disk or a replacement exempts only its own server from the last checks, instead of all.
    pub excuses_single_servers: bool,
    /// True if a write must succeed in a long interval without faults, even while reads do.
    pub requires_writes: bool,
    /// True if a replica's digest is also taken before the workload.
    pub has_first_digest: bool,
    /// True if a graceful restart runs the `pre_stop` hooks and precedes the recovery, and a restarted worker repeats
    /// its readiness check.
    pub completes_restarts: bool,
    /// True if a closed socket answers data with a reset at once, instead of one write later.
    pub resets_closed_sockets: bool,
    /// True if a file's pages and size may reach the disk in either order, and an fsync of an unchanged file commits
    /// nothing.
    pub reorders_disk_writes: bool,
    /// True if a transfer with `O_DIRECT` must be aligned on Rust hosts too.
    pub checks_direct_io: bool,
    /// True if a server that keeps running after a disk error is not power-cycled when the fault ends.
    pub outlives_disk_errors: bool,
    /// True if operations that the clients had no time for, and generated faults that missed, make no run vacuous.
    pub counts_issued_operations: bool,
    /// True if only a fault excuses the failure of a project's test, and every test must pass after the faults.
    pub judges_tests_strictly: bool,
    /// True if servers and their clients do not see Squall's results directory.
    pub hides_results: bool,
    /// True if a burst of messages is a sign of a storm even if they all differ, and if a storm ends a run whose history
    /// has a violation.
    pub notices_all_storms: bool,
    /// True if the writes of a container's first boot are durable, unless the cluster file asks for boot faults.
    pub has_durable_first_boots: bool,
    /// True if containers follow Docker in their volumes, marker files, owners, hooks and optional dependencies.
    pub has_current_containers: bool,
}

impl Semantics {
    pub(super) fn of_schema(schema: u32) -> Self {
        let schema = schema.clamp(2, SCHEMA_LATEST);
        Self {
            schema,
            has_skewed_clocks: schema < 3,
            probes_with_writes: schema >= 3,
            varies_disk_errors: schema >= 3,
            has_simple_hosts: schema < 3,
            has_linux_network: schema >= 4,
            writes_back: schema >= 4,
            fixes_file_limit: schema >= 4,
            has_current_hosts: schema >= 4,
            ends_with_every_node: schema >= 4,
            excuses_single_servers: schema >= 5,
            requires_writes: schema >= 5,
            has_first_digest: schema >= 5,
            completes_restarts: schema >= 5,
            resets_closed_sockets: schema >= 5,
            reorders_disk_writes: schema >= 5,
            checks_direct_io: schema >= 5,
            outlives_disk_errors: schema >= 5,
            counts_issued_operations: schema >= 5,
            judges_tests_strictly: schema >= 6,
            hides_results: schema >= 6,
            notices_all_storms: schema >= 6,
            has_durable_first_boots: schema >= 6,
            has_current_containers: schema >= 6,
        }
    }
}

impl Default for Semantics {
    fn default() -> Self {
        Self::of_schema(SCHEMA_LATEST)
    }
}
