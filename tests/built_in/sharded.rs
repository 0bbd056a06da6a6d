//! End-to-end tests of the sharded cluster: shards move under load, groups join and leave, and transactions span
//! groups.

use squall_engine::trial::Outcome;
use squall_pipeline::experiment::ExperimentConfig;

use crate::common::experiments::{Outcomes, experiment_for};
use crate::common::written;

/// Runs the sharded cluster for five seconds with the fault plan `faults`, and asserts that the run is valid.
fn run(workload: &str, seed: u64, faults: &str) -> Outcome {
    written::run(("sharded", workload, seed), faults, |requested| requested.duration_ms = Some(5_000))
}

/// Counts the events of the given `kind` across all servers.
fn count(outcome: &Outcome, kind: &str) -> usize {
    outcome.node_events.iter().filter(|event| event.what.kind() == kind).count()
}

/// Returns the times of all events of a kind, in milliseconds from the start of the chaos phase.
fn times_ms(outcome: &Outcome, kind: &str) -> Vec<u64> {
    let began = outcome.phases[1].1;
    let events = outcome.node_events.iter().filter(|event| event.what.kind() == kind);
    events.map(|event| event.time_us.saturating_sub(began) / 1_000).collect()
}

const STORM: &str = "storm leave g2, move s0 to g3, join g2, leave g3, join g3, move s7 to g1";

#[test]
#[ignore = "slow: .ci/run"]
fn groups_join_and_leave_under_load() {
    for (seed, workload) in (0..).zip(["append", "kv", "register", "transactions", "bank", "multi", "swap"]) {
        let outcome = run(workload, seed, &format!("at 500ms: {STORM} for 3s"));
        assert!(count(&outcome, "shard-installed") > 3, "{workload}: too few shards moved");
        assert!(count(&outcome, "shard-dropped") > 3, "{workload}: too few old copies were deleted");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_cluster_survives_all_faults_at_once() {
    for workload in ["kv", "transactions", "multi"] {
        for seed in 0..5 {
            written::run(("sharded", workload, seed), "", |requested| {
                (requested.duration_ms, requested.nemesis) = (Some(5_000), Some("all".into()));
            });
        }
    }
}

/// A shard migration waits until the source group is back up. The other shards stay available in the meantime.
#[test]
fn a_move_waits_for_a_group_that_is_down() {
    // Group 2 lives on n7, n1 and n2: two of its three hosts are stopped.
    let faults =
        "at 300ms: pause n1 for 2.7s\nat 300ms: pause n2 for 2.7s\nat 600ms: reconfigure leave g2 for 50ms";
    let outcome = run("append", 3, faults);
    let installed = times_ms(&outcome, "shard-installed");
    let late = installed.iter().filter(|at| **at >= 3_000).count();
    assert!(late > 0, "no shard moved after the group was back: {installed:?}");
}

/// Isolates a minority of the replicas in every group, including the controller group.
#[test]
fn a_majority_of_each_group_is_sufficient() {
    let faults = "at 200ms: isolate n2, clients reach all for 4.5s\nat 1s: reconfigure leave g3 for 50ms";
    let outcome = run("multi", 4, faults);
    assert!(outcome.operations.ok > 200, "{:?}", outcome.operations);
}

/// A group that missed several configurations installs them one after the other.
#[test]
fn a_group_that_missed_configurations_catches_up() {
    let faults = "
        at 200ms: pause n4 for 3s
        at 200ms: pause n5 for 3s
        at 400ms: reconfigure move s0 to g3 for 1.5s
        at 900ms: reconfigure move s1 to g2 for 50ms
        at 1.5s: reconfigure move s1 to g3 for 50ms
    ";
    let outcome = run("kv", 5, faults);
    assert!(
        times_ms(&outcome, "configured").iter().any(|at| *at >= 3_000),
        "no configuration was installed after the group was back"
    );
}

/// All servers crash during shard transfers and transactions.
#[test]
fn a_restart_of_all_servers_loses_nothing() {
    for (seed, workload) in (10..).zip(["transactions", "bank", "append"]) {
        let crash = |at_ms| format!("\nat {at_ms}ms: crash-all losing unsynced for 200ms");
        let crashes: String = [900, 1_900, 3_000].map(crash).concat();
        run(workload, seed, &format!("at 500ms: {STORM} for 2s{crashes}"));
    }
}

/// Participants must ask again for a lost decision, because a valid run cannot end with held locks, open transactions
/// or migrating shards.
#[test]
fn a_lost_decision_is_requested_again() {
    run("multi", 6, "at 500ms: filter transaction-decision between servers for 1.5s");
}

/// Shrinking relies on this: a failure in an unreplicated group must be due to the bug, not the lack of replicas.
#[test]
fn groups_without_replicas_survive_all_faults_that_keep_the_disk() {
    for (seed, workload) in (0..8).zip(["append", "multi"].into_iter().cycle()) {
        let requested = ExperimentConfig {
            mode: Some("sharded".into()),
            workload: Some(workload.into()),
            nodes: Some(3),
            duration_ms: Some(5_000),
            simulator: Some("event-loop".into()),
            ..ExperimentConfig::default()
        };
        let experiment = experiment_for(&requested).expect("possible");
        let mut plan = experiment.spec(seed);
        plan.config.tuning.unreplicated = true;
        plan.faults.retain(|planned| !planned.fault.needs_replication());
        assert_eq!(experiment.run(&plan).violations, [], "seed {seed}");
    }
}
