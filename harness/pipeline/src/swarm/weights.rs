//! The table of all weights: how many seeds enable each ingredient, and how often each alternative is chosen.
//!
//! Each weight names a decision site. The name is hashed with the seed, so renaming a site changes the plans.

use squall_engine::nemesis::DiskLoss;

use super::choices::{Menu, Weight, menu, percent};
use super::outages::{Spacing, Victim};
use super::triggers::Event;

/// Rust systems and Maelstrom programs keep the engine's sparse plans in the other seeds. Those have triggers within a
/// node's step, and leave more operations undisturbed.
pub(super) const WITHOUT_MACHINES: Weight = percent(50, "swarm.dense");

// Outages make a server unavailable for long enough that another one takes over.

/// Most protocol bugs need several leader changes in a row.
pub(super) const OUTAGES: Weight = percent(88, "swarm.outages");
/// Used instead if an outage stops the service, or would keep the operator's jobs from finishing.
pub(super) const COSTLY_OUTAGES: Weight = percent(30, "swarm.outages");
/// An isolated or paused leader keeps its memory and can act on it. A crashed one tests what it has stored.
pub(super) const OUTAGE_KINDS: Menu<&str> = menu(
    "swarm.outage-kinds",
    &[
        (30, "isolate"),
        (20, "crash"),
        (8, "pause"),
        (6, "mute"),
        (6, "deaf"),
        (6, "bridge"),
        (9, "slow-sync"),
        (18, "slow-direction"),
        (4, "majority-minority"),
        (2, "ring"),
        (2, "flapping"),
        (2, "crash-loop"),
        (1, "rolling-restart"),
        (1, "swizzle"),
        (1, "leader-alone"),
        (1, "halves"),
        (1, "random-halves"),
    ],
);
/// The kinds for a long outage or a backlog. Others would let the server hear from its peers now and then.
pub(super) const LASTING_OUTAGE_KINDS: Menu<&str> =
    menu("swarm.lasting-kinds", &[(5, "isolate"), (3, "crash"), (1, "pause"), (2, "slow-sync")]);
/// If the workload has leases, servers keep their memory through long outages that are well apart. They return with
/// timers that have expired, while holders have kept renewing elsewhere.
pub(super) const LEASE_OUTAGES: Weight = percent(60, "swarm.lease-outages");
pub(super) const LEASE_OUTAGE_KINDS: Menu<&str> =
    menu("swarm.outage-kinds", &[(3, "slow-sync"), (1, "pause"), (1, "isolate")]);
/// Only the loss of a leader causes an election.
pub(super) const VICTIMS: Menu<Victim> = menu(
    "swarm.victims",
    &[
        (16, Victim::Leader),
        (3, Victim::Next),
        (3, Victim::AllFollowers),
        (1, Victim::Any),
        (1, Victim::Follower),
        (1, Victim::Same),
    ],
);
/// The servers crash in turn, so that each majority depends on what a server has only just recovered.
pub(super) const ROTATION: Weight = percent(5, "swarm.rotation");
/// Used instead if the seed has a backlog or waits for crash points.
pub(super) const RECOVERY_ROTATION: Weight = percent(65, "swarm.rotation");
/// A server that has time to catch up no longer differs from the others.
pub(super) const SPACINGS: Menu<Spacing> = menu(
    "swarm.spacings",
    &[(4, Spacing::Adjacent), (2, Spacing::Overlapping), (3, Spacing::Close), (1, Spacing::Apart)],
);
/// One outage lasts 10 to 20 s, which outlasts most session timeouts and leases.
pub(super) const LONG_OUTAGE: Weight = percent(10, "swarm.long");
/// Used instead for an application, whose timeouts are not measured and are seldom short.
pub(super) const APPLICATION_LONG_OUTAGE: Weight = percent(25, "swarm.long");
/// One outage lasts for minutes. Even idle servers cost CPU time, so few seeds can afford this.
pub(super) const VERY_LONG_OUTAGE: Weight = percent(1, "swarm.very-long");
/// Durations ignore a slow failover. Servers often notice a crash much sooner than the partition that was measured.
pub(super) const QUICK_PACE: Weight = percent(50, "swarm.quick");

// Events start faults in windows that are too narrow to hit by chance.

/// The events that faults wait for. Protocol bugs cluster around elections, and storage bugs around crash points.
pub(super) const EVENTS: Menu<Event> = menu(
    "swarm.events",
    &[
        (12, Event::Election),
        (11, Event::Reply),
        (7, Event::CrashPoint),
        (4, Event::AnyTime),
        (3, Event::Sync),
        (3, Event::ReplyDuringSync),
        (1, Event::Rename),
    ],
);
/// Instead of these events, a service of an application fails while it is working on an operation.
pub(super) const UNFINISHED_WORK: Weight = percent(45, "swarm.unfinished-work");
/// Instead of these events, busy servers crash after stalls, when a checkpoint may hold half of an update.
pub(super) const STALL_CRASHES: Weight = percent(3, "swarm.stall-crashes");
/// Used instead if the servers were seen writing checkpoints.
pub(super) const CHECKPOINT_STALL_CRASHES: Weight = percent(20, "swarm.stall-crashes");
/// Outages may start at events, so that a new leader has no time to finish its work.
pub(super) const TRIGGERED_OUTAGES: Weight = percent(65, "swarm.triggered-outages");
/// Brief faults start at events. The other seeds show the bugs that a missing fsync would mask.
pub(super) const INTERRUPTIONS: Weight = percent(60, "swarm.interruptions");
/// The last five kinds are selected only by name or by a claim to survive them, so they deserve many seeds.
pub(super) const INTERRUPTION_KINDS: Menu<&str> = menu(
    "swarm.interruption-kinds",
    &[
        (20, "crash"),
        (10, "crash-all"),
        (10, "failed-sync"),
        (4, "disk-full"),
        (1, "lose-unsynced"),
        (1, "torn-write"),
        (10, "bit-flip"),
        (10, "truncate"),
        (10, "wipe"),
        (10, "lying-sync"),
        (10, "read-error"),
    ],
);
/// All crashes of a seed have the same kind of data loss, so that a server that never calls fsync still passes some seeds.
pub(super) const LOSSES: Menu<DiskLoss> =
    menu("swarm.losses", &[(9, DiskLoss::Nothing), (9, DiskLoss::Unsynced), (2, DiskLoss::Torn)]);

// The environment lasts for most of a run.

/// Slow messages and fsyncs widen the windows of races.
pub(super) const NETWORK_LATENCY: Weight = percent(40, "swarm.network-latency");
pub(super) const SYNC_LATENCY: Weight = percent(40, "swarm.sync-latency");
/// Two servers hear from each other too late, and so compete for the votes of the others.
pub(super) const SLOW_LINK: Weight = percent(25, "swarm.slow-link");
/// TCP loses data only if its connection ends, and most servers then take a path that partitions alone never reach.
pub(super) const RESETTING_PARTITIONS: Weight = percent(90, "swarm.resetting-partitions");
/// Single messages arrive long after newer ones, or after the next election.
pub(super) const HOLDS: Weight = percent(25, "swarm.holds");
/// Datagrams arrive twice. This costs nothing where servers use only TCP.
pub(super) const DUPLICATES: Weight = percent(25, "swarm.duplicates");
/// Stalls reorder a server's threads.
pub(super) const STALLS: Weight = percent(5, "swarm.stalls");
/// In a seed with stalls, they can occur at any system call. Such seeds need a boot of their own.
pub(super) const STALLS_ANYWHERE: Weight = percent(25, "swarm.stalls-anywhere");
/// Stalls at function entries reach races without a system call. They have found no public bug that the other stalls
/// miss, so they need a selection that lists `slow`.
pub(super) const STALLS_AT_FUNCTIONS: Weight = percent(50, "swarm.stalls-at-functions");
/// Skew does harm only together with another fault, so it affects all clocks for the whole run.
pub(super) const CLOCK_SKEW: Weight = percent(15, "swarm.clock-skew");
/// Faults of the kinds that are neither outages nor interruptions, such as message loss, occur at random times.
pub(super) const OTHER_FAULTS: Weight = percent(25, "swarm.other-faults");

// Incidents are the faults that applications meet most often. The outages of a store already cause both.

/// Load balancers, connection pools and failovers reset connections between healthy services.
pub(super) const RESETS: Weight = percent(12, "swarm.resets");
pub(super) const APPLICATION_RESETS: Weight = percent(50, "swarm.resets");
/// A deployment restarts the services in turn, and each gets its stop signal first.
pub(super) const DEPLOYMENT: Weight = percent(8, "swarm.deployment");
pub(super) const APPLICATION_DEPLOYMENT: Weight = percent(45, "swarm.deployment");

// The operator. Users configure these commands because they want them tested.

pub(super) const MAINTENANCE: Weight = percent(50, "swarm.maintenance");
pub(super) const OPERATOR_ACTIONS: Weight = percent(40, "swarm.actions");

// The cluster's age and data volume.

/// Faults start before the cluster has formed. Such a seed cannot use a snapshot.
pub(super) const FIRST_BOOT: Weight = percent(3, "swarm.first-boot");
/// Files written during boot survive a power loss. Losing them would mask all other bugs.
pub(super) const DURABLE_BOOT: Weight = percent(50, "swarm.durable-boot");
/// The cluster runs for several seconds before the first fault, so that startup grace periods have ended.
pub(super) const AGED: Weight = percent(3, "swarm.aged");
/// Hundreds of operations cross the thresholds for batching and snapshots, at the cost of several other seeds.
pub(super) const BULK_LOAD: Weight = percent(10, "swarm.bulk");
/// Used instead if an operator is active, whose work is trivial in a nearly empty store.
pub(super) const OPERATOR_BULK_LOAD: Weight = percent(35, "swarm.bulk");
/// Thousands of operations cost as much as twenty other seeds.
pub(super) const HUGE_BULK_LOAD: Weight = percent(1, "swarm.huge-bulk");
/// The first outage lasts through the bulk load, so that a server falls far behind.
pub(super) const BACKLOG: Weight = percent(90, "swarm.backlog");
/// Clients race to create keys, because the first write to a key takes a code path of its own.
pub(super) const CONTENTION: Weight = percent(2, "swarm.contention");
/// Used instead for transactions, whose bugs seldom need a fault.
pub(super) const TRANSACTION_CONTENTION: Weight = percent(30, "swarm.contention");

// Clients.

/// Each server has a client that only reads, and so is never blocked in a write.
pub(super) const READERS: Weight = percent(80, "swarm.readers");
/// Each server keeps one client even while it fails, so that it is observed as soon as it responds again.
pub(super) const STICKY_CLIENTS: Weight = percent(90, "swarm.sticky");
/// The other clients also stay, and keep writing to a deposed leader.
pub(super) const ALL_CLIENTS_STICKY: Weight = percent(70, "swarm.all-sticky");
/// A stale server most likely lacks the latest write, and a faulty recovery loses the writes around the fault.
pub(super) const TARGETED_READS: Weight = percent(95, "swarm.latest");
/// A patient client receives the reply that a deposed leader sends after the outage.
pub(super) const LONG_TIMEOUT: Weight = percent(45, "swarm.long-timeout");

/// In the other seeds, an impatient client leaves many uncommitted writes behind. Client programs are exempt,
/// because each timeout starts another process.
pub(super) const SHORT_TIMEOUT: Weight = percent(40, "swarm.short-timeout");
/// Races need overlapping operations.
pub(super) const BURSTS: Weight = percent(25, "servers.bursts");
/// Large values span several packets and disk blocks. The cluster file must allow them.
pub(super) const LARGE_VALUES: Weight = percent(15, "swarm.large-values");
/// Clients stop early, because later writes can repair corrupt state by accident.
pub(super) const SILENCE: Weight = percent(5, "swarm.silence");

/// Each write has its own key, so that a later write cannot mask its loss. This multiplies the final reads.
pub(super) const WRITE_ONCE: Weight = percent(20, "servers.write-once");
/// Used instead if crashes wait for fsyncs or the user wrote the faults, because these may lose only a single write.
pub(super) const TARGETED_WRITE_ONCE: Weight = percent(80, "servers.write-once");

// Endings.

/// In a seed with maintenance, a last task hits a disk error and is retried. The retry may succeed on corrupt files.
pub(super) const FINAL_RETRY: Weight = percent(50, "swarm.final-retry");
/// Every server restarts before the final reads, which then show what is stored instead of what is cached.
pub(super) const FINAL_RESTART: Weight = percent(30, "swarm.final-restart");
/// The final restart follows a write at once. Otherwise no write precedes it, whose fsync could cover for a missing one.
pub(super) const RESTART_AFTER_WRITE: Weight = percent(50, "swarm.restart-after-write");
/// One server is down when the other faults have ended, and the rest must accept a write.
pub(super) const FINAL_OUTAGE: Weight = percent(30, "swarm.final-outage");
