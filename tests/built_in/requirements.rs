//! Requirements from university distributed systems courses: progress under message loss, no service without a
//! majority, short outages under changing partitions, and service from mutually partitioned groups.
//!
//! Each test specifies a fault plan as text, and a numeric threshold that the run must meet.

use squall_engine::trial::Outcome;
use squall_pipeline::experiment::ExperimentConfig;

use crate::common::written;

/// Runs seed 1 with the fault plan `faults`, and asserts that the run is valid.
fn run(mode: &str, workload: &str, faults: &str, adjust: impl FnOnce(&mut ExperimentConfig)) -> Outcome {
    written::run((mode, workload, 1), faults, adjust)
}

/// Returns the times of successful completions, in milliseconds from the start of the chaos phase.
fn successes_ms(outcome: &Outcome) -> Vec<u64> {
    let began_ms = outcome.phases[1].1 / 1_000;
    let ok = outcome.lines.iter().filter(|line| line.kind == "ok");
    ok.map(|line| (line.time / 1_000_000).saturating_sub(began_ms)).collect()
}

/// Counts the operations that succeeded between `from_ms` and `to_ms`.
fn successes_between(outcome: &Outcome, from_ms: u64, to_ms: u64) -> usize {
    successes_ms(outcome).iter().filter(|at_ms| (from_ms..to_ms).contains(*at_ms)).count()
}

/// Returns the longest time without a successful completion, up to `until_ms`.
fn longest_wait_ms(outcome: &Outcome, until_ms: u64) -> u64 {
    let times_ms: Vec<u64> = successes_ms(outcome).into_iter().filter(|at_ms| *at_ms <= until_ms).collect();
    times_ms.windows(2).map(|pair| pair[1] - pair[0]).max().expect("some operations succeed")
}

/// Builds a plan from `count` generated lines.
fn rounds(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(|round| line(round) + "\n").collect()
}

#[test]
fn clients_finish_although_half_of_all_messages_are_lost() {
    for mode in ["single", "primary-backup", "paxos"] {
        let outcome = run(
            mode,
            "append",
            "at 0ms: loss 50% on requests for 5s\nat 0ms: loss 50% on replies for 5s",
            |requested| {
                (requested.clients, requested.keys, requested.operations) = (Some(2), Some(1), Some(60));
            },
        );
        let done = outcome.operations;
        assert!(done.ok + done.info >= 60 && done.ok >= 55, "{mode}: {done:?}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn many_concurrent_clients_make_progress() {
    for workload in ["register", "append"] {
        for faults in ["", "at 0ms: loss 10% on all links for 5s"] {
            let outcome = run("paxos", workload, faults, |requested| requested.clients = Some(25));
            assert!(outcome.operations.ok > 1_000, "{workload}: {:?}", outcome.operations);
        }
    }
}

#[test]
fn no_operation_succeeds_without_a_majority() {
    let faults = "at 1s: pause n1 for 2s\nat 1s: pause n2 for 2s\nat 1s: pause n3 for 2s";
    let outcome = run("paxos", "append", faults, |_| ());
    assert_eq!(successes_between(&outcome, 1_050, 2_990), 0, "two of five servers are not a majority");
    assert!(successes_between(&outcome, 3_000, 5_000) > 100, "all five servers are a majority again");
}

#[test]
fn the_majority_side_of_a_partition_makes_progress() {
    let outcome = run("paxos", "append", "at 1s: split n1, n2 | rest for 3s", |_| ());
    assert!(successes_between(&outcome, 1_600, 3_900) > 100);
    let leader = run("paxos", "append", "at 1s: isolate leader for 3s", |_| ());
    assert!(successes_between(&leader, 1_600, 3_900) > 100, "the others elect a leader");
}

#[test]
fn waits_stay_short_while_the_majority_keeps_changing() {
    let sides = ["n1, n2 | rest", "n4, n5 | rest", "n2, n3 | rest", "n1, n5 | rest", "n3, n4 | rest"];
    let split =
        |round: usize| format!("at {}ms: split {} for 700ms", 300 + round * 800, sides[round % sides.len()]);
    for loss in ["", "at 0ms: loss 5% on all links for 5s"] {
        let outcome = run("paxos", "append", &(rounds(6, split) + loss), |_| ());
        assert!(longest_wait_ms(&outcome, 5_500) < 1_000, "{} ms", longest_wait_ms(&outcome, 5_500));
    }
}

/// The controller's leader is isolated during a reconfiguration. A change that no majority has accepted must not take
/// effect.
#[test]
fn an_isolated_leader_of_the_controller_cannot_change_the_configuration() {
    let isolate = |round: usize| format!("at {}ms: isolate controller for 500ms", 400 + round * 900);
    let outcome = run("sharded", "config", &rounds(5, isolate), |_| ());
    assert!(outcome.faults.iter().all(|fault| fault.effective > 0), "{:?}", outcome.faults);
    assert!(outcome.operations.ok > 100, "{:?}", outcome.operations);
}

#[test]
fn waits_stay_short_while_minorities_of_every_group_are_cut_off() {
    let isolate = |round: usize| format!("at {}ms: isolate n{} for 500ms", 200 + round * 600, 1 + round % 7);
    for workload in ["append", "multi"] {
        let outcome = run("sharded", workload, &rounds(8, isolate), |_| ());
        assert!(longest_wait_ms(&outcome, 5_500) < 1_000, "{} ms", longest_wait_ms(&outcome, 5_500));
    }
}

/// Messages between groups are lost. Each group still serves its own shards; only transactions across hosts wait.
#[test]
fn groups_that_are_cut_off_from_each_other_serve_their_own_shards() {
    let faults = "at 1s: filter transaction-prepare, transaction-vote, transaction-decision, transaction-finished \
                  between servers for 3s";
    let transfers = "at 1s: filter shard-transfer, shard-transfer-ack between servers for 3s\n\
                     at 1.1s: reconfigure move s0 to g3 for 50ms";
    let single = run("sharded", "append", transfers, |_| ());
    let served = successes_between(&single, 1_200, 4_000);
    assert!(served > 60, "{served}: only operations on the moving shard may wait");
    let crossing = run("sharded", "multi", faults, |_| ());
    let (cut, healed) =
        (successes_between(&crossing, 2_000, 4_000), successes_between(&crossing, 4_000, 6_000));
    assert!(
        cut * 2 < healed,
        "{cut} while cut off, {healed} afterwards: only transactions between leaders on one host succeed"
    );
}

/// A group that has left serves no shards, so most of its replicas may stop without affecting any key.
#[test]
#[ignore = "slow: .ci/run"]
fn a_group_that_has_left_is_not_needed() {
    // Group 3 runs on n3, n4 and n5. The other groups keep a majority without n3 and n4.
    let faults =
        "at 300ms: reconfigure leave g3 for 50ms\nat 1.5s: pause n3 for 3s\nat 1.5s: pause n4 for 3s";
    for workload in ["append", "multi"] {
        let outcome = run("sharded", workload, faults, |_| ());
        assert!(longest_wait_ms(&outcome, 4_400) < 1_000, "{} ms", longest_wait_ms(&outcome, 4_400));
        assert!(successes_between(&outcome, 2_500, 4_400) > 150, "{workload}");
    }
    let without_leaving = faults.split_once('\n').expect("more lines").1;
    let missed = run("sharded", "append", without_leaving, |_| ());
    assert!(successes_between(&missed, 2_500, 4_400) < 100, "a group with shards is needed");
}

/// Transactions must finish even if the coordinator or a participant crashes partway through.
#[test]
#[ignore = "slow: .ci/run"]
fn every_participant_of_a_transaction_may_crash_at_every_step() {
    for event in ["begun", "prepared", "decided", "finished", "forgotten"] {
        for moment in ["", " before sync", " before send"] {
            let crash = |round: usize| {
                format!(
                    "on transaction-{event}{moment} nth {} from {}ms: crash it losing unsynced for 200ms",
                    1 + round % 3,
                    300 + round * 900
                )
            };
            let outcome = run("sharded", "multi", &rounds(5, crash), |_| ());
            let fired = outcome.faults.iter().filter(|fault| fault.withheld.is_none()).count();
            assert!(fired >= 3, "{event}{moment}: {:?}", outcome.faults);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn both_groups_of_a_shard_transfer_may_crash_at_every_step() {
    for event in ["configured", "shard-frozen", "transfer-sent", "shard-installed", "shard-dropped"] {
        for moment in ["", " before sync", " before send"] {
            let faults = rounds(4, |round| {
                let at_ms = 400 + round * 1_100;
                let change = if round % 2 == 0 { "leave" } else { "join" };
                format!(
                    "at {at_ms}ms: reconfigure {change} g2 for 50ms\n\
                     on {event}{moment} from {at_ms}ms: crash it losing unsynced for 200ms"
                )
            });
            let outcome = run("sharded", "kv", &faults, |_| ());
            let fired = outcome.faults.iter().filter(|fault| fault.withheld.is_none()).count();
            assert!(fired >= 6, "{event}{moment}: {:?}", outcome.faults);
        }
    }
}

/// Bounds the number of messages per operation in fault-free runs, including elections and heartbeats.
#[test]
fn the_number_of_messages_per_operation_is_bounded() {
    let costs = [
        ("single", "append", 2.5),
        ("primary-backup", "append", 6.0),
        ("paxos", "append", 15.0),
        ("sharded", "append", 13.0),
        ("sharded", "multi", 35.0),
    ];
    for (mode, workload, most) in costs {
        let outcome = run(mode, workload, "", |_| ());
        let sent: u64 = outcome.messages.iter().map(|(_, counts)| counts.sent).sum();
        let each = sent as f64 / outcome.operations.ok as f64;
        assert!(each < most, "{mode} {workload}: {each} messages per operation");
    }
}
