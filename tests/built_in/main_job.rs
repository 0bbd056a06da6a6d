//! Tests that the built-in cluster runs on turmoil in the main job, in `squall run`, and when confirming a failure.

use std::fs;
use std::path::Path;

use squall_pipeline::replay::{read_files, read_recording};

use crate::common::command::{directory, done, stderr, stdout};

const FAILING: &str = "--nodes 3 --bug no-deduplication --clients 3 --duration 600ms --shrink 0s";

/// Returns the number of datagrams that turmoil's sockets delivered in a stored run.
fn datagrams(run: &Path) -> u64 {
    let (_, plan, record) = read_files(run).expect("a stored run");
    read_recording(run, &plan, &record.expect("a record")).expect("its result").result.turmoil_datagrams
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_main_job_runs_inside_turmoil() {
    let directory = directory();
    let output = done(directory.path(), "");
    let text = stderr(&output);
    assert!(output.status.success() && text.contains("inside turmoil"), "{text}");
    assert!(datagrams(&directory.path().join("results/latest")) > 1_000);
    let mut results = fs::read_dir(directory.path().join("results")).expect("results").flatten();
    let soak = results.find(|entry| entry.path().join("soak.json").exists()).expect("a soak").path();
    assert!(
        fs::read_to_string(soak.join("soak.json"))
            .expect("its settings")
            .contains(r#""simulator": "turmoil""#)
    );
}

#[test]
fn a_run_uses_turmoil_and_has_the_digest_of_the_event_loop() {
    let directory = directory();
    let run = |flags: &str| {
        let output =
            done(directory.path(), &format!("run --nodes 3 --duration 1s --seed 3 --json --verbose {flags}"));
        let line: serde_json::Value = serde_json::from_str(&stdout(&output)).expect("JSON");
        (stderr(&output).contains("simulator: turmoil"), line["digest"].clone())
    };
    let ((usual, digest), (other, other_digest)) = (run(""), run("--simulator event-loop"));
    assert_eq!((usual, other, digest), (true, false, other_digest));
}

#[test]
fn each_failure_of_a_soak_in_the_event_loop_is_confirmed_in_turmoil() {
    for search in ["", "--guided"] {
        let directory = directory();
        let output =
            done(directory.path(), &format!("soak {FAILING} --seeds 0..16 --simulator event-loop {search}"));
        assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
        let failures = fs::read_dir(directory.path().join("results/latest/failures")).expect("failures");
        let counts: Vec<u64> = failures.map(|entry| datagrams(&entry.expect("an entry").path())).collect();
        assert!(!counts.is_empty() && !counts.contains(&0), "{search}: {counts:?}");
    }
}
