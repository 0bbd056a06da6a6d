//! Tests each fault's effect on simulated hosts, using planted bugs that only that effect exposes.
//!
//! Each bug must be found with all faults enabled, and must stay hidden when the faults with its effect are removed
//! from the same plans. The correct software must pass all of these plans. By default, the tests run short samples with
//! a few fault kinds. `SQUALL_EFFECT_SEEDS=300 cargo test --test all effects:: -- --nocapture` runs 300 seeds with all
//! faults, and prints how many of them found each bug.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use squall::checker::Verdict;
use squall::checker::kv::KvSpec;
use squall::workloads::{Client, append};
use squall::{System, trial};
use squall_engine::nemesis::{DiskLoss, FaultSpec, ProcessFaultSpec};
use squall_engine::trial::{RunOptions, RunnableSystem, Simulator};

mod checksums;
mod leases;
mod mirrors;
mod store;

use leases::{LeaseMistake, LeasedCopies};
use mirrors::{Mirrors, RecoveryMistake};
use store::{Mistake, Store};

/// The number of seeds within which the short sample must find a bug.
const SAMPLE_SEEDS: u64 = 100;

/// A function that removes one effect from a fault, or returns `None` to drop the fault entirely.
type Replace = fn(&FaultSpec) -> Option<FaultSpec>;

/// A fault filter that keeps every fault unchanged.
fn every_fault(fault: &FaultSpec) -> Option<FaultSpec> {
    Some(fault.clone())
}

/// Returns the failure of a run after `replace` is applied to its faults. A three-server system must also survive
/// corruption of one disk.
fn failure<S>(
    system: &(impl Fn() -> S + Clone + Send + Sync + 'static),
    nemesis: &str,
    seed: u64,
    replace: Replace,
) -> Option<String>
where
    S: System,
    S::Client: Client<KvSpec>,
{
    let duration_ms = if nemesis == "all" { 6_000 } else { 3_000 };
    let mut trial =
        trial(system.clone(), append(2)).nemesis(nemesis).duration(Duration::from_millis(duration_ms));
    if system().nodes().len() >= 3 {
        trial = trial.survives("lying-sync,bit-flip,wipe");
    }
    let mut plan = trial.spec(seed);
    plan.faults.retain_mut(|planned| {
        let replaced = replace(&planned.fault);
        replaced.map(|fault| planned.fault = fault).is_some()
    });
    let options = RunOptions { simulator: Simulator::Tokio, ..RunOptions::default() };
    // On ext4, the log's next fsync would also persist its directory entry.
    plan.config.rules.strict_disks = true;
    let outcome = squall::Outcome::from(system.run_spec(&append(2), &plan, &options.into()));
    (outcome.verdict > Verdict::Vacuous).then(|| format!("{:?}\n{:#?}", outcome.violations, plan.faults))
}

/// Returns the number of seeds that fail with all faults enabled, and prints the first failure.
fn count<S>(
    name: &str,
    system: impl Fn() -> S + Clone + Send + Sync + 'static,
    seeds: Range<u64>,
    replace: Replace,
) -> usize
where
    S: System,
    S::Client: Client<KvSpec>,
{
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let next_seed = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| seeds.contains(seed));
        let all = std::iter::from_fn(next_seed);
        all.filter(|seed| failure(&system, "all", *seed, replace).is_some()).collect::<Vec<u64>>()
    };
    let mut found: Vec<u64> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..2).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
    });
    found.sort_unstable();
    println!("{name:<40} {:>4} of {} seeds, first {:?}", found.len(), seeds.end, found.first());
    found.len()
}

/// Asserts that a bug is found, that only one effect exposes it, and that the same runs pass without the bug. `effect`
/// lists the faults with that effect to use in the short sample.
fn check<S, F>(name: &str, effect: &str, flawed: F, correct: F, without: Replace)
where
    F: Fn() -> S + Clone + Send + Sync + 'static,
    S: System,
    S::Client: Client<KvSpec>,
{
    if let Some(seeds) = std::env::var("SQUALL_EFFECT_SEEDS").ok().and_then(|count| count.parse().ok()) {
        assert!(count(name, flawed.clone(), 0..seeds, every_fault) > 0, "{name} was not found");
        assert_eq!(count(&format!("{name}, without its effect"), flawed, 0..seeds, without), 0);
        return;
    }
    let found = (0..SAMPLE_SEEDS).find(|seed| failure(&flawed, effect, *seed, every_fault).is_some());
    let seed = found.unwrap_or_else(|| panic!("{name} was not found under {effect}"));
    assert_eq!(failure(&flawed, effect, seed, without), None, "{name} is found without {effect}");
    assert_eq!(failure(&correct, effect, seed, every_fault), None, "seed {seed} fails without {name}");
}

fn unless(is_removed: bool, fault: &FaultSpec) -> Option<FaultSpec> {
    (!is_removed).then(|| fault.clone())
}

/// Sets the disk loss mode of a crash fault.
fn with_loss(fault: &FaultSpec, new: DiskLoss) -> FaultSpec {
    let mut fault = fault.clone();
    if let FaultSpec::Process(
        ProcessFaultSpec::Crash { loss, .. }
        | ProcessFaultSpec::CrashLoop { loss, .. }
        | ProcessFaultSpec::CrashAll { loss }
        | ProcessFaultSpec::RollingRestart { loss, .. },
    ) = &mut fault
    {
        *loss = new;
    }
    fault
}

/// Replaces power losses with process crashes.
fn without_power_loss(fault: &FaultSpec) -> Option<FaultSpec> {
    unless(["lose-unsynced", "torn-write"].contains(&fault.name()), &with_loss(fault, DiskLoss::Nothing))
}

/// Replaces process crashes with power losses.
fn without_process_crash(fault: &FaultSpec) -> Option<FaultSpec> {
    // These errors also crash the process.
    unless(["failed-sync", "disk-full"].contains(&fault.name()), &with_loss(fault, DiskLoss::Unsynced))
}

fn check_store(mistake: Mistake, tcp: bool, effect: &str, without: Replace) {
    let system = |mistake| move || Store { mistake, tcp };
    check(&format!("{mistake:?}"), effect, system(Some(mistake)), system(None), without);
}

fn check_leases(mistake: LeaseMistake, effect: &str, without: Replace) {
    let system = |mistake| move || LeasedCopies::new(mistake);
    check(&format!("{mistake:?}"), effect, system(Some(mistake)), system(None), without);
}

fn check_mirrors(mistake: RecoveryMistake, effect: &str, without: Replace) {
    let system = |mistake| move || Mirrors { mistake };
    check(&format!("{mistake:?}"), effect, system(Some(mistake)), system(None), without);
}

#[test]
#[ignore = "slow: .ci/run"]
fn software_without_mistakes_survives_all_faults() {
    let seeds = std::env::var("SQUALL_EFFECT_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(6);
    let found = [
        count("a correct store, by UDP", || Store { mistake: None, tcp: false }, 0..seeds, every_fault),
        count("a correct store, by TCP", || Store { mistake: None, tcp: true }, 0..seeds, every_fault),
        count("correct leases", || LeasedCopies::new(None), 0..seeds, every_fault),
        count("correct mirrors", || Mirrors { mistake: None }, 0..seeds, every_fault),
    ];
    assert_eq!(found, [0; 4]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_runs_of_a_single_server_are_not_vacuous() {
    trial(|| Store { mistake: None, tcp: true }, append(2))
        .duration(Duration::from_secs(4))
        .seeds(0..20)
        .assert_valid();
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_lost_datagram_is_gone() {
    check_store(Mistake::TrustsHeartbeats, false, "loss", |fault| unless(fault.name() == "loss", fault));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_datagram_arrives_twice() {
    let without: Replace = |fault| unless(fault.name() == "duplication", fault);
    check_store(Mistake::AcceptsDuplicates, false, "duplication", without);
}

#[test]
#[ignore = "slow: .ci/run"]
fn datagrams_overtake_each_other() {
    check_store(Mistake::AcceptsOldRequests, false, "delay,reordering", |fault| {
        unless(["reordering", "delay", "duplication"].contains(&fault.name()), fault)
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_datagram_is_corrupted() {
    check_store(Mistake::NoChecksum, false, "corruption", |fault| {
        unless(fault.name() == "corruption", fault)
    });
}

#[test]
fn an_answer_by_tcp_comes_too_late() {
    check_store(Mistake::ForgetsAnswered, true, "delay,client-cut,loss", |fault| {
        unless(["delay", "reordering", "loss", "client-cut"].contains(&fault.name()), fault)
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_end_of_a_process_resets_its_connections() {
    check_store(Mistake::TrustsResets, true, "crash,crash-loop", without_process_crash);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_loss_of_power_takes_what_was_not_synced() {
    check_store(Mistake::NeverSyncs, false, "crash,lose-unsynced", without_power_loss);
    check_store(Mistake::NeverSyncsDirectory, false, "crash,lose-unsynced", without_power_loss);
    check_store(Mistake::TrustsTornTail, false, "torn-write", without_power_loss);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_sync_fails() {
    let without: Replace = |fault| unless(fault.name() == "failed-sync", fault);
    check_store(Mistake::IgnoresFailedSyncs, false, "failed-sync,crash", without);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_sync_is_slow() {
    check_store(Mistake::GivesUpSlowSyncs, false, "slow-sync,lose-unsynced", |fault| {
        unless(["slow-sync", "lose-unsynced", "torn-write"].contains(&fault.name()), fault)
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_disk_is_full() {
    let without: Replace = |fault| unless(fault.name() == "disk-full", fault);
    check_store(Mistake::IgnoresFullDisk, false, "disk-full,crash", without);
}

#[test]
fn a_sync_lies() {
    check_mirrors(RecoveryMistake::TrustsIntactLog, "lying-sync", |fault| {
        unless(fault.name() == "lying-sync", fault)
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_bit_on_a_disk_flips() {
    check_mirrors(RecoveryMistake::SkipsChecksums, "bit-flip", |fault| {
        unless(fault.name() == "bit-flip", fault)
    });
}

#[test]
fn a_disk_is_wiped() {
    check_mirrors(RecoveryMistake::TrustsEmptyDisk, "wipe", |fault| unless(fault.name() == "wipe", fault));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_is_paused() {
    check_leases(LeaseMistake::TrustsTimer, "pause", |fault| unless(fault.name() == "pause", fault));
}

#[test]
fn a_server_is_slow() {
    check_leases(LeaseMistake::CountsTicks, "slow", |fault| unless(fault.name() == "slow", fault));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_clock_is_wrong() {
    let without: Replace = |fault| unless(fault.name().starts_with("clock"), fault);
    check_leases(LeaseMistake::ComparesClocks, "clock", without);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_clock_runs_at_a_wrong_rate() {
    check_leases(LeaseMistake::AssumesEqualRates, "clock-drift", |fault| {
        unless(fault.name() == "clock-drift", fault)
    });
}
