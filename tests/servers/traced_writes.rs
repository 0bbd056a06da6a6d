//! Tests the explanations that follow a write through messages and files, and how a soak groups them.

use std::fs;

use crate::common::command::{directory, done, stderr};
use crate::common::needs::{can_simulate_programs, has_program};
use crate::common::replicas::{CAUSES_ONLY, Replicas, SAMPLES, assert_in_order};

const CLIENT: &str = "kind = 'http'\nread_list = { get = '/{key}', failed = 503 }\n\
                      append = { put = '/{key}/{value}', failed = 503 }";
const POWER_LOSS: &str = "at 700ms: crash n1 losing unsynced for 50ms";

fn store(bug: &str) -> Option<Replicas> {
    Replicas::with_client(1, &format!("{SAMPLES}/storing.py {bug}"), "", CLIENT)
}

fn quorum(bug: &str) -> Option<Replicas> {
    Replicas::with_client(3, &format!("{SAMPLES}/quorum.py {{name}} {bug}"), "", CLIENT)
}

/// Soaks a cluster under a fault plan, and returns the exit code and the summary.
fn soak(cluster: &Replicas, plan: &str, options: &str) -> (i32, String) {
    fs::write(cluster.0.path().join("faults"), plan).unwrap();
    cluster
        .squall(&format!("soak --plan faults --clients 6 --duration 1500ms --shrink 0s --jobs 1 {options}"))
}

fn proofs(cluster: &Replicas) -> usize {
    let failures = fs::read_dir(cluster.0.path().join("results/latest/failures")).unwrap();
    let has_proof = |path: std::path::PathBuf| {
        ["proof.json", "shrunk/proof.json"].iter().any(|name| path.join(name).exists())
    };
    failures.filter(|failure| has_proof(failure.as_ref().unwrap().path())).count()
}

#[test]
#[ignore = "slow: .ci/run"]
fn released_names_still_match_the_write_of_a_deposed_leader() {
    let Some(cluster) = quorum("acknowledges") else { return };
    let plan = "at 500ms: isolate n1 for 400ms";
    for (name, expected) in [("acknowledged-before-replication", 0), ("missed-write", 0), ("stale-read", 1)] {
        fs::write(cluster.0.path().join("known"), format!("servers {name}")).unwrap();
        let (code, text) = soak(&cluster, plan, "--seeds 0..1 --known known");
        assert_eq!(code, expected, "{name}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_write_of_a_maelstrom_program_is_traced_to_its_dropped_message() {
    if !can_simulate_programs() || !has_program("python3") {
        return;
    }
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/programs/first_attempt.py");
    let directory = directory();
    fs::write(directory.path().join("faults"), "at 100ms: mute n1, clients reach all for 800ms").unwrap();
    let options = "--workload broadcast --seed 0 --plan faults --duration 1s --shrink 0s";
    let output = done(directory.path(), &format!("run {options} -- python3 {program} broadcast"));
    assert_in_order(&stderr(&output), &["still lacks add 900", "n1 sends 900", "the message is dropped"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_confirms_a_cause_once_and_gives_the_counts() {
    let Some(server) = store("unsynced") else { return };
    let (_, text) = soak(&server, POWER_LOSS, "--seeds 0..3 --shrink 40runs");
    assert_in_order(
        &text,
        &["acknowledged-without-sync: 3 seeds", "0 of 5 runs fail with that change, and 5 of 5"],
    );
    assert_eq!(proofs(&server), 1);
}

/// Preserving the log delays the restart, which often moves the bug's window away from the next read.
#[test]
#[ignore = "slow: .ci/run"]
fn an_unsynced_request_log_is_not_blamed_for_a_logic_bug() {
    let Some(server) = store("early") else { return };
    let runs = (0..40).map(|seed| server.run(POWER_LOSS, &format!("--seed {seed} {CAUSES_ONLY}")));
    let failures: Vec<_> = runs.filter(|(code, _)| *code == 1).take(3).collect();
    assert_eq!(failures.len(), 3);
    for (_, text) in failures {
        assert_in_order(&text, &["n1 served a stale read", "after its restart"]);
        assert!(!text.contains("The same plan passes if"), "{text}");
    }
}
