//! The table of weights and sizes.
//!
//! `seeds` is the share of seeds that make a choice, and `chance` a probability within a seed. Each of the former names a
//! decision site, which is hashed with the seed, so renaming it changes the plans. An array of three holds the values for
//! a replicated store, an unreplicated one and an application. A range without a unit is in percent of the time unit.

use std::ops::{Range, RangeInclusive};

use squall_engine::nemesis::DiskLoss;

use super::activities::Restarted;
use super::choices::{Menu, Places, Weight, chance, choice, menu, seeds};
use super::faults::Class;
use super::outline::Activity;
use super::sampled::{Spacing, Victim};
use super::seed::Shape;
use super::servers::Source;
use super::steps::Event;
use super::visits::Aim;

// The division of the CPU time.

/// Rust systems and Maelstrom programs keep the engine's sparse plans in the other seeds. Those have triggers within a
/// node's step, and leave more operations undisturbed.
pub(super) const WITHOUT_MACHINES: Weight = seeds(50, "swarm.dense");
/// The costs of those systems' plans, and of plans of a fixed size, are not estimated.
pub(super) const HANDOVERS_WITHOUT_CALIBRATION: Weight = seeds(35, "swarm.handovers");
pub(super) const SOURCES: [Menu<Source>; 3] = [
    choice(&[
        (36, Source::Samples),
        (33, Source::Handovers),
        (8, Source::Visits),
        (20, Source::AgedVisits),
        (3, Source::AgedSamples),
    ]),
    choice(&[
        (14, Source::Samples),
        (36, Source::Visits),
        (46, Source::AgedVisits),
        (4, Source::AgedSamples),
    ]),
    choice(&[(50, Source::Samples), (50, Source::Visits)]),
];
/// The additional share of visits if the cluster file has tasks or operator actions, which users configure to have them
/// tested. The other shapes have many visits already.
pub(super) const SHARE_OF_JOBS: [u64; 3] = [20, 0, 0];
/// The share of seeds with nothing but contention, if the workload has transactions. Their bugs seldom need a fault.
pub(super) const SHARE_OF_CONTENTION: [u64; 3] = [0, 36, 0];
/// The time, the operations and the system calls that a run takes besides its episodes, and the number of outlines whose
/// cost is estimated.
pub(super) const RUN_MS: u64 = 3_000;
pub(super) const RUN_OPERATIONS: u64 = 60;
pub(super) const RUN_STOPS: u64 = 1_500;
pub(super) const COST_SAMPLES: u64 = 5;
/// The system calls that each aged source must earn before its first seed, and those of an aged run's final reads.
pub(super) const AGING_STOPS: [u64; 3] = [30_000, 16_000, 0];
/// A soak postpones its aged seeds for this many times as long. Most bugs of a cluster that fails over need no aging.
pub(super) const AGING_DELAY: [u64; 3] = [3, 1, 1];
pub(super) const AGED_RUN_STOPS: u64 = 4_000;
/// An application's first seeds try these faults along the path of a request, so that even a short job meets them.
pub(super) const FIRST_IN_APPLICATIONS: [Class; 4] =
    [Class::Shutdown, Class::Reset, Class::Kill, Class::Hang];
/// Consecutive seeds share a boot, and with it the servers' random choices, such as the first leader.
pub(crate) const SEEDS_PER_BOOT: u64 = 50;

// The time unit.

pub(super) const UNIT_MS: RangeInclusive<u64> = 200..=100_000;
/// Election timeouts are random, and the measured failover time is a single sample.
pub(super) const UNIT_PERCENT: RangeInclusive<u64> = 100..=150;
/// Without a measurement, the unit is a part of the recovery timeout, which allows for several elections.
pub(super) const UNITS_PER_RECOVERY: RangeInclusive<u64> = 3..=11;
pub(super) const UNITS_PER_FIXED_RUN: RangeInclusive<u64> = 4..=200;
pub(super) const NO_FAILOVER_UNIT_MS: u64 = 500;
/// Durations ignore a slower failover. Servers often notice a crash much sooner than the partition that was measured.
pub(super) const QUICK_PACE: Weight = seeds(50, "swarm.quick");
pub(super) const QUICK_UNIT_MS: u64 = 1_500;

// Starts.

/// Faults start before the cluster has formed. Such a seed cannot use a snapshot.
pub(super) const FIRST_BOOT: Weight = seeds(3, "swarm.first-boot");
/// Files written during boot survive a power loss. Losing them would mask all other bugs.
pub(super) const DURABLE_BOOT: Weight = seeds(50, "swarm.durable-boot");
/// Clients write data that the first fault can lose. They begin with simultaneous operations, which expose races.
pub(super) const WARM_UP_MS: RangeInclusive<u64> = 300..=5_000;
pub(super) const WARM_UP_OPERATIONS: u64 = 18;
/// The cluster runs for several seconds before the first fault, so that startup grace periods have ended.
pub(super) const UPTIME: Weight = seeds(3, "swarm.aged");
pub(super) const UPTIME_MS: RangeInclusive<u64> = 5_000..=19_999;
/// Clients race to create keys, because the first write to a key takes a code path of its own. The bugs of
/// transactions seldom need a fault.
pub(super) const CONTENTION: Weight = seeds(2, "swarm.contention");
pub(super) const TRANSACTION_CONTENTION: Weight = seeds(30, "swarm.contention");
pub(super) const CONTENDED_OPERATIONS: u64 = 1_000;
pub(super) const KEYS_PER_SECOND: [u8; 3] = [25, 50, 75];

// Aging.

/// Servers batch concurrent writes, but client programs cost a process each.
pub(super) const LOADERS: u32 = 18;
pub(super) const PROGRAM_LOADERS: u32 = 4;
/// The bounds of a load. Some Raft libraries keep 5,000 entries for followers that lag.
pub(super) const LOAD_MS: Range<u64> = 100..30_000;
pub(super) const LOAD_OPERATIONS_MIN: u64 = 200;
pub(super) const LOAD_OPERATIONS_MAX: u32 = 6_000;
/// The limit on the cost of a load. A replicated store matters most for its first snapshot, and any other for the merges
/// that follow several flushes.
pub(super) const LOAD_STOPS_MAX: [u64; 3] = [45_000, 120_000, 120_000];
/// The bounds of each extension of the load, in percent, and the extension of one that is still small.
pub(super) const GROWTH_PERCENT: Range<u64> = 110..160;
pub(super) const EARLY_GROWTH_PERCENT: u64 = 300;
/// File operations belong to the same work if they are less than this far apart. A seed starts half as long before it.
pub(super) const WORK_GAP_MS: u64 = 40;
/// Work may begin with familiar kinds of file operations, up to this long before its first new one.
pub(super) const FAMILIAR_MS_MAX: u64 = 120;
/// How many pieces of background work are surveyed. The latest ones are the rarest.
pub(super) const STAGES_MAX: usize = 3;
pub(super) const RESTARTED: Menu<Restarted> =
    choice(&[(2, Restarted::All), (1, Restarted::Lagging), (1, Restarted::None)]);

// Surveys.

/// The numbers of steps that are listed for each kind of call, for an activity's log lines, and for each service.
pub(super) const CALLS_PER_KIND: u32 = 3;
pub(super) const FIRST_LINES: usize = 5;
pub(super) const HOPS_MAX: u32 = 3;

// Visits.

/// Returns how often an activity is visited. A restart also occurs in the visits of most other activities.
pub(super) fn of_visited(activity: &Activity, shape: Shape) -> u64 {
    match (activity, shape) {
        (Activity::Requests, Shape::Application) => 24,
        (Activity::Job(job), _) if job.action().is_some() => 8,
        (Activity::CatchUp | Activity::Compaction, _) => 8,
        (Activity::Requests | Activity::Outage, _) => 2,
        _ => 4,
    }
}

/// The oldest stage of a compaction mostly contains the earlier ones, and so counts this many times.
pub(super) const OLDEST_STAGE: u64 = 2;
/// A kill shows a wrong order of calls, which a power loss can undo. Only a power loss shows a missing fsync.
pub(super) const VISITS: Menu<(Aim, Class)> = choice(&[
    (300, (Aim::Calls, Class::PowerLoss)),
    (220, (Aim::Calls, Class::Kill)),
    (140, (Aim::Calls, Class::SyncError)),
    (110, (Aim::Calls, Class::DiskError)),
    (100, (Aim::Calls, Class::TornWrite)),
    (30, (Aim::Calls, Class::Corruption)),
    (10, (Aim::Calls, Class::Partition)),
    (260, (Aim::Discards, Class::Kill)),
    (100, (Aim::Discards, Class::PowerLoss)),
    (20, (Aim::OneCall, Class::Kill)),
    (20, (Aim::OneCall, Class::PowerLoss)),
    (10, (Aim::OneCall, Class::SyncError)),
    (10, (Aim::OneCall, Class::DiskError)),
    (160, (Aim::NewCalls, Class::Kill)),
    (40, (Aim::NewCalls, Class::PowerLoss)),
    (700, (Aim::Tears, Class::TornWrite)),
    (40, (Aim::Tears, Class::SyncError)),
    (280, (Aim::End, Class::PowerLoss)),
    (40, (Aim::End, Class::TornWrite)),
    (200, (Aim::Protocol, Class::Partition)),
    (160, (Aim::Protocol, Class::Hang)),
    (120, (Aim::Protocol, Class::Kill)),
    (60, (Aim::Protocol, Class::PowerLoss)),
    (40, (Aim::Protocol, Class::Reset)),
    (20, (Aim::Protocol, Class::Shutdown)),
]);
/// The faults at the hops of a request. Services are restarted and paused far more often than they are partitioned.
pub(super) const AT_HOPS: Menu<Class> = choice(&[
    (200, Class::Hang),
    (180, Class::Kill),
    (160, Class::Shutdown),
    (100, Class::Reset),
    (80, Class::Partition),
    (40, Class::PowerLoss),
]);
/// The kinds that stand for their class.
pub(super) const KINDS_IN_CLASSES: Menu<&str> = choice(&[
    (20, "crash"),
    (20, "isolate"),
    (20, "pause"),
    (20, "failed-sync"),
    (20, "disk-full"),
    (20, "reset"),
    (15, "failed-sync-restart"),
    (15, "read-error"),
    (15, "reset-one"),
    (8, "slow-sync"),
    (4, "deaf"),
    (4, "mute"),
    (4, "slow-direction"),
]);
/// The steps that one run visits. A cell that needs several runs for its kinds of steps gets a larger share, up to a bound.
pub(super) const STEPS_PER_RUN: usize = 8;
pub(super) const CRASHES_PER_RUN: usize = 12;
pub(super) const TURNS_MAX: u64 = 2;
/// The number of new kinds of calls at which a server crashes: if those are the aim, and after the listed calls.
pub(super) const NEW_CALLS: u32 = 16;
pub(super) const REPAIRS: u32 = 2;
/// Latency moves the steps away from their surveyed times.
pub(super) const ENVIRONMENT_IN_VISITS: Weight = seeds(15, "visits.environment");
pub(super) const ALL_SERVERS: u32 = chance(50);
pub(super) const TORN_RESTART: u32 = chance(50);
pub(super) const KILL_AFTER_ERROR: u32 = chance(30);
/// The fault at a step of a protocol hits the server that has taken the step. A crash there may be brief.
pub(super) const ACTOR: u32 = chance(60);
pub(super) const BRIEF_CRASH: u32 = chance(50);
pub(super) const VISITED_OUTAGE: RangeInclusive<u64> = 150..=399;
/// The number of operations before an activity and during it, and the writes that probably fill a page of a log.
pub(super) const OPERATIONS_PER_PART: u64 = 12;
pub(super) const WRITES_PER_PAGE: u64 = 60;
/// The times for the first operations, for each write of a burst, and for slow clients to finish, in milliseconds.
pub(super) const LEAD_MS: u64 = 100;
pub(super) const WRITE_MS: u64 = 3;
pub(super) const SETTLE_MS: u64 = 1_000;
/// How long a server stays down in a crash, and how long it may live on after a disk error, in milliseconds.
pub(super) const DOWN_MS: u64 = 20;
pub(super) const ERROR_MS: u64 = 1_200;

// Idle time.

/// Only a store is cheap to leave alone and to restart, and has most of its cleanup on timers.
pub(super) const IDLE: [Places; 3] = [Places(&[14]), Places(&[14, 17, 19]), Places(&[14])];
pub(super) const IDLE_EPISODES: [usize; 3] = [1, 3, 1];
pub(super) const IDLE_MS: RangeInclusive<u64> = 2_000..=60_000;
/// A seed's idle time may cost about as much as a short run. The simulator's own steps count as a few system calls.
pub(super) const IDLE_STOPS: u64 = 4_000;
pub(super) const SIMULATOR_STOPS_PER_SECOND: u64 = 30;
pub(super) const RESTART_WHILE_IDLE: u32 = chance(50);
pub(super) const GRACEFUL_WHILE_IDLE: u32 = chance(25);

// Sampled episodes.

/// The numbers of alternatives that a seed draws from a menu. With few, each is used often, and with many, more
/// combinations occur.
pub(super) const SUBSET_SIZES: [usize; 5] = [1, 2, 3, 5, 8];
/// The choices for the share of episodes in which a seed uses what it has enabled.
pub(super) const INTENSITIES: [u32; 3] = [chance(40), chance(70), chance(100)];
/// The number of episodes. No more than the minimum start after `EPISODES_MS`.
pub(super) const EPISODES: RangeInclusive<u64> = 5..=18;
pub(super) const EPISODES_MS: u64 = 8_000;
/// Most protocol bugs need several leader changes in a row. Without a spare server, an outage only stops the service.
pub(super) const ACTIVITIES: [&Menu<Activity>; 3] = [
    &menu(
        "swarm.activities",
        &[(46, Activity::Outage), (20, Activity::Chain), (8, Activity::Restart), (4, Activity::Requests)],
    ),
    &menu("swarm.activities", &[(25, Activity::Outage), (20, Activity::Restart), (50, Activity::Requests)]),
    &menu("swarm.activities", &[(45, Activity::Outage), (5, Activity::Restart), (45, Activity::Requests)]),
];
/// The length of an episode without an outage, in milliseconds. It also waits for a restart that is slow.
pub(super) const CALM_MS: RangeInclusive<u64> = 400..=900;
pub(super) const SLOW_RESTART_MS: u64 = 4_000;
/// The events that faults wait for, where `None` is a surveyed step. Protocol bugs cluster around elections.
pub(super) const EVENTS: [&Menu<Option<Event>>; 3] = [
    &menu(
        "swarm.events",
        &[
            (12, Some(Event::Election)),
            (11, Some(Event::Reply)),
            (4, None),
            (3, Some(Event::AnyTime)),
            (3, Some(Event::Sync)),
            (3, Some(Event::ReplyDuringSync)),
            (1, Some(Event::Rename)),
        ],
    ),
    &menu(
        "swarm.events",
        &[
            (11, Some(Event::Reply)),
            (4, Some(Event::AnyTime)),
            (3, Some(Event::Sync)),
            (3, Some(Event::ReplyDuringSync)),
            (3, Some(Event::AnyCall)),
            (2, Some(Event::Rename)),
        ],
    ),
    &menu(
        "swarm.events",
        &[
            (20, None),
            (11, Some(Event::Reply)),
            (4, Some(Event::AnyTime)),
            (4, Some(Event::Election)),
            (2, Some(Event::Sync)),
            (2, Some(Event::ReplyDuringSync)),
        ],
    ),
];
pub(super) const RECOVERY_EVENTS: Menu<Option<Event>> = choice(&[(7, None), (3, Some(Event::AnyCall))]);
pub(super) const JOB_EVENTS: Menu<Option<Event>> =
    choice(&[(2, None), (1, Some(Event::JobDone)), (1, Some(Event::AnyTime))]);
/// A fault hits the side of a system call on which it usually does more harm.
pub(super) const USUAL_SIDE: u32 = chance(60);
/// A fault starts a little after its event. A service completes a few requests to others within the longer hop delay.
pub(super) const DELAYED: u32 = chance(50);
pub(super) const DELAY: RangeInclusive<u64> = 1..=31;
pub(super) const HOP_DELAY_MS: RangeInclusive<u64> = 1..=32;
/// Instead of the events, busy servers crash after stalls, when a checkpoint may hold half of an update. More seeds do
/// that if the servers were seen writing checkpoints.
pub(super) const STALL_CRASHES: Weight = seeds(3, "swarm.stall-crashes");
pub(super) const CHECKPOINT_STALL_CRASHES: Weight = seeds(20, "swarm.stall-crashes");
pub(super) const STALL_CRASH_MS: u64 = 300;

// Outages.

/// An isolated or paused leader keeps its memory and can act on it. A crashed one tests what it has stored.
pub(super) const OUTAGE_KINDS: Menu<&str> = menu(
    "swarm.outage-kinds",
    &[
        (150, "isolate"),
        (100, "crash"),
        (90, "slow-direction"),
        (45, "slow-sync"),
        (40, "pause"),
        (30, "mute"),
        (30, "deaf"),
        (30, "bridge"),
        (20, "majority-minority"),
        (10, "ring"),
        (10, "flapping"),
        (10, "crash-loop"),
        (10, "loss"),
    ],
);
/// The other kinds would let a server hear from its peers now and then.
pub(super) const LASTING_KINDS: Menu<&str> =
    choice(&[(500, "isolate"), (300, "crash"), (150, "slow-sync"), (100, "pause")]);
/// If the workload has leases, servers keep their memory through long outages that are well apart. They return with
/// timers that have expired, while holders have kept renewing elsewhere.
pub(super) const LEASE_OUTAGES: Weight = seeds(60, "swarm.lease-outages");
pub(super) const LEASE_OUTAGE_KINDS: Menu<&str> =
    menu("swarm.outage-kinds", &[(600, "slow-sync"), (200, "pause"), (200, "isolate")]);
pub(super) const LEASE_OUTAGE: RangeInclusive<u64> = 180..=359;
/// The ranges that a seed chooses from for the duration of its outages.
pub(super) const OUTAGES: [RangeInclusive<u64>; 3] = [50..=399, 120..=239, 130..=519];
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
/// A server that has time to catch up no longer differs from the others.
pub(super) const SPACINGS: Menu<Spacing> = menu(
    "swarm.spacings",
    &[(4, Spacing::Adjacent), (2, Spacing::Overlapping), (3, Spacing::Close), (1, Spacing::Apart)],
);
pub(super) const CLOSE: RangeInclusive<u64> = 5..=79;
/// The services of an application reconnect with backoff, and must first discard their broken connections.
pub(super) const APART: [RangeInclusive<u64>; 3] = [100..=199, 100..=199, 200..=599];
/// An outage starts at a step of the previous episode, so that a new leader has no time to finish its work.
pub(super) const EARLY_OUTAGES: Weight = seeds(65, "swarm.triggered-outages");
/// The number of elections in a chain, and the duration of each outage.
pub(super) const CHAINED_ELECTIONS: RangeInclusive<u64> = 2..=5;
pub(super) const CHAINED_OUTAGE: RangeInclusive<u64> = 110..=219;
/// A server has missed writes when it restarts, and the next one goes down before it has recovered.
pub(super) const LASTING_RESTART: u32 = chance(70);
pub(super) const OUTAGE_IN_RECOVERY: u32 = chance(65);
/// One outage outlasts most session timeouts and leases. Even idle servers cost CPU time, so few last for minutes.
pub(super) const LONG_OUTAGE: [Weight; 3] =
    [seeds(7, "swarm.long"), seeds(10, "swarm.long"), seeds(25, "swarm.long")];
pub(super) const LONG_MS: RangeInclusive<u64> = 10_000..=20_000;
pub(super) const VERY_LONG_OUTAGE: Weight = seeds(1, "swarm.very-long");
pub(super) const VERY_LONG_MS: RangeInclusive<u64> = 60_000..=150_000;
/// A server misses enough writes to cross the thresholds for batching and snapshots.
pub(super) const BACKLOG: Weight = seeds(12, "swarm.bulk");
pub(super) const BACKLOG_WRITES: RangeInclusive<u64> = 100..=599;
/// The number of times that a flapping or looping fault repeats.
pub(super) const REPEATS: RangeInclusive<u64> = 2..=8;
/// The directions in which a server's messages are late, where `true` is outward, and their latency.
pub(super) const SLOW_DIRECTIONS: &[&[bool]] = &[&[true], &[false], &[false, true], &[false, true]];
pub(super) const LATE: RangeInclusive<u64> = 100..=399;
/// Single messages arrive long after newer ones, or after the next election.
pub(super) const HOLDS: Weight = seeds(25, "swarm.holds");
pub(super) const HOLD_LEAD: RangeInclusive<u64> = 15..=100;
pub(super) const HOLD_PAST_ELECTION: u32 = chance(60);
pub(super) const HOLD_AFTERWARDS: RangeInclusive<u64> = 1..=100;
pub(super) const HELD_NTH_MAX: u32 = 3;

// Brief faults.

/// Brief faults start at events. The other seeds show the bugs that a missing fsync would mask.
pub(super) const INTERRUPTIONS: Weight = seeds(60, "swarm.interruptions");
/// The last five kinds are selected only by name or by a claim to survive them, so they deserve many seeds.
pub(super) const INTERRUPTION_KINDS: Menu<&str> = menu(
    "swarm.interruption-kinds",
    &[
        (200, "crash"),
        (100, "crash-all"),
        (70, "failed-sync"),
        (30, "failed-sync-restart"),
        (40, "disk-full"),
        (10, "lose-unsynced"),
        (10, "torn-write"),
        (10, "stop"),
        (100, "bit-flip"),
        (100, "truncate"),
        (100, "wipe"),
        (100, "lying-sync"),
        (100, "read-error"),
    ],
);
pub(super) const BRIEF: RangeInclusive<u64> = 1..=15;
pub(super) const BRIEF_MS_MAX: u64 = 200;
pub(super) const DISK_FAULT: RangeInclusive<u64> = 40..=159;
pub(super) const ALL_FOLLOWERS: u32 = chance(60);
/// All crashes of a seed have the same kind of data loss, so that a server that never calls fsync still passes some seeds.
pub(super) const LOSSES: Menu<DiskLoss> =
    menu("swarm.losses", &[(9, DiskLoss::Nothing), (9, DiskLoss::Unsynced), (2, DiskLoss::Torn)]);

// Faults that overlap.

/// During an outage, each other server may get a brief fault.
pub(super) const OVERLAP: [u32; 3] = [chance(30), chance(30), chance(60)];
pub(super) const OVERLAPPED_SERVER: u32 = chance(50);
pub(super) const OVERLAPPING_CLASSES: Menu<Class> = choice(&[(3, Class::Kill), (1, Class::Reset)]);

// Handovers.

/// The number of rounds and their length, which lets most majorities elect a leader and acknowledge a few writes.
pub(super) const ROUNDS: RangeInclusive<u64> = 8..=12;
pub(super) const ROUND: RangeInclusive<u64> = 120..=260;
pub(super) const LAST_ROUND_UNITS: u64 = 3;
/// An idle round elects a leader that has written nothing.
pub(super) const ROUND_LOADS: Menu<u64> = menu("handover.loads", &[(1, 0), (1, 12), (1, 40)]);
pub(super) const ABSENCES: [&str; 4] = ["isolate", "crash", "pause", "slow-direction"];
pub(super) const LATE_SERVERS_MAX: u32 = 5;
pub(super) const HANDOVER_EVENTS: Menu<Event> =
    menu("handover.events", &[(1, Event::AnyTime), (1, Event::Election), (1, Event::Reply)]);
/// The choices for the share of handovers that follow their event at once, and the delay of the others.
pub(super) const AT_ONCE: [u32; 2] = [chance(50), chance(100)];
pub(super) const HANDOVER_DELAY: RangeInclusive<u64> = 1..=40;
/// The choices for the share of handovers in which the pivot loses power. Without that, it keeps its timers and queues.
pub(super) const PIVOT_POWER_LOSS: Menu<u32> =
    menu("handover.power-loss", &[(1, chance(0)), (1, chance(50)), (1, chance(100))]);
pub(super) const PIVOT_DOWN_MS: RangeInclusive<u64> = 2..=150;
/// A power loss takes what the pivot has already told others only if its fsync is slower than their messages.
pub(super) const SLOW_PIVOT: Weight = seeds(70, "handover.slow-pivot");
pub(super) const PIVOT_SYNC_MS: RangeInclusive<u64> = 10..=40;
/// Instead, the pivot has a disk error, and may acknowledge what it has failed to store.
pub(super) const PIVOT_ERRORS: Weight = seeds(15, "handover.errors");
/// Nodes that serve no clients may hold the cluster's view, or form majorities of their own.
pub(super) const MONITOR_AS_PIVOT: u32 = chance(50);
pub(super) const HANDOVER_OF_ROLE: Weight = seeds(35, "handover.role");

// The operator.

pub(super) const JOBS: Weight = seeds(50, "swarm.jobs");
pub(super) const JOB_PER_EPISODE: u32 = chance(60);
/// How long a server stays away in a graceful restart, an upgrade or a membership change.
pub(super) const AWAY: RangeInclusive<u64> = 10..=159;
/// The least time for a job, and that for a membership change without a survey, in milliseconds. Servers may refuse one
/// until they have been healthy for several seconds.
pub(super) const JOB_MS: u64 = 300;
pub(super) const MEMBERSHIP_MS: u64 = 7_000;
/// Jobs get less time than they need, if a run of fixed duration would otherwise have room for fewer than this.
pub(super) const JOBS_PER_FIXED_RUN: u64 = 7;

// The environment.

/// Slow messages and fsyncs widen the windows of races. An operation takes several of each, and one of an application
/// many, so more latency would make them all time out.
pub(super) const NETWORK_LATENCY: Weight = seeds(40, "swarm.network-latency");
pub(super) const LATENCY: RangeInclusive<u64> = 5..=59;
pub(super) const LATENCY_MS_MAX: [u64; 3] = [250, 250, 40];
pub(super) const SYNC_LATENCY: Weight = seeds(40, "swarm.sync-latency");
pub(super) const SYNC_MS: RangeInclusive<u64> = 4..=50;
/// Two servers hear from each other too late, and so compete for the votes of the others.
pub(super) const SLOW_LINK: Weight = seeds(25, "swarm.slow-link");
pub(super) const SLOW_LINK_LATENCY: RangeInclusive<u64> = 50..=799;
/// TCP loses data only if its connection ends, and most servers then take a path that partitions alone never reach.
pub(super) const RESETTING_PARTITIONS: Weight = seeds(90, "swarm.resetting-partitions");
/// Datagrams arrive twice. This costs nothing where servers use only TCP.
pub(super) const DUPLICATES: Weight = seeds(25, "swarm.duplicates");
pub(super) const DUPLICATED: [u32; 3] = [chance(10), chance(30), chance(100)];
/// TCP data arrives in pieces, or slowly, for the whole run. A bug of framing shows at once, so twenty seeds must include
/// such a run. These come late in a block, because the first seeds have the most useful visits.
pub(super) const STREAM_FAULTS: [(&str, Places); 2] =
    [("slice", Places(&[13, 18])), ("bandwidth", Places(&[16]))];
/// Stalls reorder a server's threads. Many servers write a checkpoint every 100 ms.
pub(super) const STALLS: Weight = seeds(5, "swarm.stalls");
pub(super) const STALLS_US: [u64; 4] = [30_000, 200_000, 200_000, 200_000];
/// In a seed with stalls, they can occur at any system call. Such seeds need a boot of their own.
pub(super) const STALLS_ANYWHERE: Weight = seeds(25, "swarm.stalls-anywhere");
/// Stalls at function entries reach races without a system call. They have found no public bug that the other stalls
/// miss, so they need a selection that lists `slow`.
pub(super) const STALLS_AT_FUNCTIONS: Weight = seeds(50, "swarm.stalls-at-functions");
/// Skew does harm only together with another fault, so it affects all clocks for the whole run.
pub(super) const CLOCK_SKEW: Weight = seeds(15, "swarm.clock-skew");
/// Large values span several packets and disk blocks. The cluster file must allow them.
pub(super) const LARGE_VALUES: Weight = seeds(15, "swarm.large-values");
/// Load balancers, connection pools and failovers reset connections between healthy services. Most resets hit a message
/// that is harmless to lose. The first six messages cover a TLS handshake, a request and its reply.
pub(super) const RESETS: [Weight; 3] =
    [seeds(12, "swarm.resets"), seeds(12, "swarm.resets"), seeds(50, "swarm.resets")];
pub(super) const RESETS_PER_RUN: u64 = 16;
pub(super) const RESET_NTH_MAX: u32 = 6;
pub(super) const RESET_ALL_CONNECTIONS: u32 = chance(25);
pub(super) const RESET_ANYWHERE: u32 = chance(25);
/// A deployment restarts the services in turn, up to a total, because every start costs CPU time.
pub(super) const DEPLOYMENT: [Weight; 3] =
    [seeds(8, "swarm.deployment"), seeds(8, "swarm.deployment"), seeds(45, "swarm.deployment")];
pub(super) const RESTARTS_PER_SERVICE: u64 = 3;
pub(super) const RESTARTS_MAX: u64 = 9;
pub(super) const UNFINISHED_WORK: u32 = chance(75);

// Clients.

/// The choices for the number of readers, and of writers, per server. More clients share the same operations, so some
/// are free while the others wait. A large cluster exceeds the bounds, because each server needs one for its final reads.
pub(super) const CLIENTS_PER_ROLE: [u32; 3] = [3, 4, 5];
pub(super) const CLIENTS: RangeInclusive<u32> = 4..=30;
/// The number of clients that work on demand: usually, if they are programs, and for each server of an aged cluster.
pub(super) const FEW_CLIENTS: u32 = 6;
pub(super) const PROGRAM_CLIENTS: u32 = 2;
pub(super) const AGED_CLIENTS_PER_SERVER: u32 = 4;
/// The mean interval between the operations of all clients. With a longer one, idle servers would use most of the CPU time.
pub(super) const INTERVALS: RangeInclusive<u64> = 6..=23;
pub(super) const INTERVAL_MS_MAX: u64 = 70;
pub(super) const OPERATIONS_MAX: u64 = 300;
/// A seed runs a whole test suite at most so often before its faults end.
pub(crate) const SUITE_ROUNDS: usize = 4;
/// A test counts as one operation for so many of its system calls.
pub(super) const OPERATION_STOPS: u64 = 200;
pub(super) const BUSY_INTERVAL_MS: u64 = 7;
pub(super) const BUSY_OPERATIONS_MAX: u64 = 1_000;
/// A long episode gets as many operations as this many time units usually do.
pub(super) const QUIET_UNITS: u64 = 10;
/// A holder that issues fewer operations during one lease would lose it without any fault.
pub(super) const OPERATIONS_PER_LEASE: u64 = 5;
/// At least one in this many operations must succeed. Elections can take up most of a run, and followers may refuse
/// every operation of the clients that stay with them.
pub(super) const STEPS_PER_SUCCESS: u64 = 20;
/// Each server has a client that only reads, and so is never blocked in a write.
pub(super) const READERS: Weight = seeds(80, "swarm.readers");
/// Each server keeps one client even while it fails, so that it is observed as soon as it responds again.
pub(super) const STICKY_CLIENTS: Weight = seeds(90, "swarm.sticky");
/// The other clients also stay, and keep writing to a deposed leader.
pub(super) const ALL_CLIENTS_STICKY: Weight = seeds(70, "swarm.all-sticky");
/// A stale server most likely lacks the latest write, and a faulty recovery loses the writes around the fault.
pub(super) const TARGETED_READS: Weight = seeds(95, "swarm.latest");
pub(super) const KEY_LIFE: RangeInclusive<u64> = 100..=399;
/// A patient client receives the reply that a deposed leader sends after the outage.
pub(super) const LONG_TIMEOUT: Weight = seeds(45, "swarm.long-timeout");
pub(super) const LONG_TIMEOUT_UNITS: RangeInclusive<u64> = 2..=8;
pub(super) const LONG_TIMEOUT_MS_MIN: u64 = 2_000;
/// In the other seeds, an impatient client leaves many uncommitted writes behind. Client programs are exempt,
/// because each timeout starts another process.
pub(super) const SHORT_TIMEOUT: Weight = seeds(40, "swarm.short-timeout");
pub(super) const SHORT_TIMEOUT_PARTS: RangeInclusive<u64> = 2..=7;
/// Races need overlapping operations. With fewer bursts than the minimum, most faults would go unobserved.
pub(super) const BURSTS: Weight = seeds(25, "servers.bursts");
pub(super) const BURST_LENGTHS: [usize; 3] = [2, 4, 8];
pub(super) const BURSTS_MIN: usize = 6;
/// Clients stop early, because later writes can repair corrupt state by accident.
pub(super) const SILENCE: Weight = seeds(5, "swarm.silence");
pub(super) const ACTIVE_PERCENT: RangeInclusive<u64> = 25..=50;
/// Each write has its own key, so that a later write cannot mask its loss. This multiplies the final reads. More seeds do
/// it if crashes wait for fsyncs or the user wrote the faults, because these may lose only a single write.
pub(super) const WRITE_ONCE: Weight = seeds(20, "servers.write-once");
pub(super) const TARGETED_WRITE_ONCE: Weight = seeds(80, "servers.write-once");
/// Each such key costs a final read. This many suffice for all writes of a plan whose size the seed has chosen.
pub(super) const WRITE_ONCE_WRITES_MAX: u32 = 1_250;
/// A write of a visit overwrites an older key, so that a compaction has something to discard.
pub(super) const OVERWRITES: u32 = chance(30);
/// After this many keys, a load adds one only for several writes.
pub(super) const FIRST_KEYS: u64 = 256;
pub(super) const WRITES_PER_LATER_KEY: u64 = 8;
/// The allowances that add up to the limit on messages from one server to another.
pub(super) const MESSAGES_PER_RUN: u64 = 50_000;
pub(super) const MESSAGES_PER_STEP: u64 = 100;
pub(super) const MESSAGES_PER_MS: u64 = 1;

// Outages that are checked.

/// An outage is prolonged once writes have failed for this long, which a correct cluster seldom needs.
pub(super) const PATIENCE_FAILOVERS: u64 = 2;
pub(super) const PATIENCE_MS_MIN: u64 = 600;

// Endings.

/// Every server restarts before the final reads, which then show what is stored instead of what is cached.
pub(super) const FINAL_RESTART: Weight = seeds(30, "swarm.final-restart");
/// The final restart follows a write at once. Otherwise no write precedes it, whose fsync could cover for a missing one.
pub(super) const RESTART_AFTER_WRITE: Weight = seeds(50, "swarm.restart-after-write");
/// One server stays down when the other faults have ended, and the rest must accept a write. In the other seeds, that
/// server keeps its memory, which may have diverged.
pub(super) const FINAL_OUTAGE: Weight = seeds(40, "swarm.final-outage");
