//! Thousands of short random schedules for a Paxos group: loss, duplication, reordering, partitions, crashes with
//! unsynced data, and lost disks.
//!
//! Monitors check all events, and the replies to clients are checked too. After healing, the group must make progress.
//! The simulator is small and independent of the harness. One seed is one schedule.

mod clients;
mod faults;
mod plan;
mod sizes;
mod world;

use squall_cluster::bugs::{Bug, Bugs, Layer, Mode};
use squall_cluster::paxos::{ReadPath, Timing};

use plan::{Plan, Stats};
use world::{Failure, run};

/// Returns how many schedules a test runs. The `SQUALL_SCHEDULES` environment variable overrides `default`.
fn schedules(default: u64) -> u64 {
    std::env::var("SQUALL_SCHEDULES").ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// Runs schedules that must pass, and checks that they were not vacuous.
fn assert_clean(plan: &Plan, seeds: u64) -> Stats {
    let mut total = Stats::default();
    for seed in 0..seeds {
        match run(plan, seed) {
            Ok(stats) => total.add(&stats),
            Err(failure) => panic!("seed {seed} of {plan:?}: {failure}"),
        }
    }
    println!("{seeds} schedules of {plan:?}: {total:?}");
    assert!(total.answered > 60 * seeds && total.crashes > seeds, "little happened: {total:?}");
    assert!(total.leaders > seeds, "no leader was replaced: {total:?}");
    total
}

#[test]
fn one_replica_is_correct() {
    assert_clean(&Plan::new(1), schedules(100));
}

#[test]
fn three_replicas_are_correct() {
    assert_clean(&Plan::new(3), schedules(300));
}

#[test]
fn five_replicas_are_correct() {
    assert_clean(&Plan::new(5), schedules(150));
}

#[test]
fn seven_replicas_are_correct() {
    assert_clean(&Plan::new(7), schedules(40));
}

/// Uses more clients, and injects faults for longer than most elections take.
#[test]
fn long_chaos_is_correct() {
    assert_clean(&Plan { clients: 12, chaos_ms: 8_000, wipes: true, ..Plan::new(5) }, schedules(20));
}

/// With three entries per message, promises and transfers take many rounds.
#[test]
fn small_pages_are_correct() {
    assert_clean(&Plan { page_entries: 3, ..Plan::new(3) }, schedules(150));
}

/// With snapshots every few slots, every lagging replica needs one, in a single page or in many.
#[test]
fn compaction_is_correct() {
    let often = Plan { compaction_slots: 10, ..Plan::new(3) };
    assert_compacts(&often, schedules(150));
    assert_compacts(&Plan { page_entries: 3, page_bytes: 100, ..often.clone() }, schedules(100));
    assert_compacts(
        &Plan { replicas: 5, wipes: true, compaction_slots: 30, ..often.clone() },
        schedules(100),
    );
    assert_clean(&Plan { replicas: 1, ..often }, schedules(50));
}

fn assert_compacts(plan: &Plan, seeds: u64) {
    let total = assert_clean(plan, seeds);
    assert!(total.snapshots > 10 * seeds && total.installed > seeds, "snapshots did little: {total:?}");
}

/// Reads are confirmed by rounds of heartbeats.
#[test]
fn read_index_is_correct() {
    assert_clean(&reading(ReadPath::ReadIndex, 3), schedules(200));
    assert_clean(&reading(ReadPath::ReadIndex, 5), schedules(80));
    assert_clean(&reading(ReadPath::ReadIndex, 1), schedules(30));
}

/// Reads use leases, and clocks drift by as much as leases tolerate.
#[test]
fn leases_are_correct_within_the_clock_bound() {
    let bound = u64::from(Timing::default().clock_error_ppm);
    for replicas in [3, 5] {
        assert_clean(&Plan { clock_error_ppm: bound, ..reading(ReadPath::Lease, replicas) }, schedules(150));
    }
}

/// Setting back the clock of an isolated leader makes its leases outlive the next election. Other reads are not
/// affected.
#[test]
fn leases_fail_beyond_the_clock_bound() {
    let wrong = |reads| Plan { clock_steps: true, ..reading(reads, 3) };
    let stale = (0..schedules(200) * 10).find_map(|seed| run(&wrong(ReadPath::Lease), seed).err());
    assert!(matches!(stale, Some(Failure::Client(_))), "{stale:?}");
    assert_clean(&wrong(ReadPath::ReadIndex), schedules(100));
}

fn reading(reads: ReadPath, replicas: u32) -> Plan {
    Plan { reads, clients: 6, readers: 3, compaction_slots: 50, ..Plan::new(replicas) }
}

/// After a restart of all replicas, no slot is known to be chosen. A long log then takes many pages of promises, and
/// the election timers must allow that.
#[test]
fn long_log_survives_a_restart_of_all() {
    for seed in 0..schedules(12).min(100) {
        let plan =
            Plan { old_slots: 8_000, chaos_ms: if seed % 2 == 0 { 250 } else { 1_500 }, ..Plan::new(3) };
        run(&plan, seed).unwrap_or_else(|failure| panic!("seed {seed} of {plan:?}: {failure}"));
    }
}

/// A minority of replicas have their disks wiped or corrupted, and never vote again.
#[test]
fn wiped_minority_is_correct() {
    assert_clean(&Plan { wipes: true, ..Plan::new(5) }, schedules(150));
}

/// After healing, one server stays isolated in one or both directions, and the others must make progress.
#[test]
fn a_group_with_one_isolated_server_makes_progress() {
    assert_clean(&Plan { isolates_one_server: true, ..Plan::new(3) }, schedules(150));
    assert_clean(&Plan { isolates_one_server: true, ..Plan::new(5) }, schedules(50));
}

/// The same seed gives the same schedule.
#[test]
fn schedules_are_deterministic() {
    for seed in 0..10 {
        let stats = || run(&Plan::new(3), seed).map_err(|failure| failure.to_string());
        assert_eq!(stats(), stats());
    }
}

/// The monitors find almost every planted bug.
#[test]
fn monitors_find_planted_bugs() {
    let missed = find_all_bugs(schedules(60), true);
    assert!(missed.len() <= 5, "missed {missed:?}");
}

/// Client-side checks alone find most planted bugs, through wrong replies or lack of progress.
#[test]
fn clients_observe_planted_bugs() {
    let missed = find_all_bugs(schedules(60), false);
    assert!(missed.len() <= 20, "missed {missed:?}");
}

fn find_all_bugs(seeds: u64, monitored: bool) -> Vec<Bug> {
    let mut missed = Vec::new();
    for bug in Bug::ALL.iter().copied().filter(|bug| bug.modes().contains(&Mode::Paxos)) {
        let name = format!("{:4} {:26}", bug.id(), bug.name());
        if let Some((seed, failure)) = find_bug(bug, seeds, monitored) {
            println!("{name} seed {seed:4}: {failure}");
        } else {
            println!("{name} missed in {seeds} seeds");
            missed.push(bug);
        }
    }
    missed
}

/// Returns schedules in which a bug can have an effect.
fn plans_for(bug: Bug) -> Vec<Plan> {
    let base = Plan::new(3);
    let compacting = Plan { compaction_slots: 10, ..base.clone() };
    let in_lease = Plan { clock_error_ppm: 50_000, ..reading(ReadPath::Lease, 3) };
    match bug.layer() {
        Layer::Snapshot => vec![
            compacting.clone(),
            Plan { page_entries: 3, page_bytes: 100, ..compacting.clone() },
            Plan { replicas: 5, wipes: true, compaction_slots: 15, ..compacting },
        ],
        Layer::Reads => vec![reading(ReadPath::ReadIndex, 3), in_lease],
        _ => vec![
            base.clone(),
            Plan { replicas: 5, ..base.clone() },
            Plan { wipes: true, ..base.clone() },
            Plan { isolates_one_server: true, ..base.clone() },
            Plan { page_entries: 3, ..base },
            compacting,
        ],
    }
}

fn find_bug(bug: Bug, seeds: u64, monitored: bool) -> Option<(u64, Failure)> {
    let plans = plans_for(bug);
    // A stale read needs a reader at the right server at the right time.
    let seeds = if bug.layer() == Layer::Reads { 10 * seeds } else { seeds };
    (0..seeds).find_map(|seed| {
        let plan = &plans[usize::try_from(seed).expect("small") % plans.len()];
        let plan = Plan { bugs: Bugs::new(&[bug]), monitored, ..plan.clone() };
        let outcome = std::panic::catch_unwind(|| run(&plan, seed));
        match outcome {
            Ok(Ok(_)) => None,
            Ok(Err(failure)) => Some((seed, failure)),
            Err(_) => Some((seed, Failure::Panic)),
        }
    })
}
