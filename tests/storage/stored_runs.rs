//! A stored failure is self-contained. It can be explained, reported, exported and compared without the system under
//! test, even by a later release.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::{directory, done, stderr, stdout};
use crate::common::needs::{can_simulate_programs, has_program};
use crate::common::page;
use crate::common::replicas::{CAUSES_ONLY, assert_in_order};

/// The cause of the failure that [`failure_of_a_server`] stores.
const CAUSE: &str = "was acknowledged before n1 had finished the fsync ";

/// Runs a copy of the sample store that responds before its fsync and stores its data in `data_file`. Returns the
/// results directory and the output, or `None` if the test must be skipped.
fn failure_of_a_server(data_file: &str, options: &str) -> Option<(TempDir, String)> {
    if !can_simulate_programs() || !has_program("python3") {
        return None;
    }
    let directory = directory();
    let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).expect("a file");
    write("store.py", &include_str!("../machines/store.py").replace("\"data\"", &format!("{data_file:?}")));
    let server = format!("python3 -S {}/store.py answer-first {{client-port}}", directory.path().display());
    let client =
        "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
    write("cluster.toml", &format!("nodes = 1\ncommand = {server:?}\n[client]\n{client}"));
    let crash = |from| format!("on reply-during-sync from {from}ms: crash it losing unsynced for 50ms\n");
    write("faults", &[100, 1_300, 2_500].map(crash).concat());
    let line = format!("run --plan faults --programs cluster.toml --duration 3s --clients 5 {options}");
    // In about half of the seeds, the lost writes are overwritten before a read.
    let mut runs = (1..16).map(|seed| done(directory.path(), &format!("{line} --seed {seed}")));
    let output = runs.find(|output| !output.status.success()).expect("a seed that fails");
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    Some((directory, stderr(&output)))
}

/// Runs a command, asserts its exit code, and returns its stdout and stderr.
#[track_caller]
fn expect(directory: &Path, line: &str, code: i32) -> (String, String) {
    let output = done(directory, line);
    assert_eq!(output.status.code(), Some(code), "{line}\n{}", stderr(&output));
    (stdout(&output), stderr(&output))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_space_in_the_name_of_a_file_does_not_change_the_cause() {
    // The next test has a plain name.
    for name in ["my data", "a: b for 3 ms, in c"] {
        let Some((_directory, explanation)) = failure_of_a_server(name, CAUSES_ONLY) else { return };
        assert_in_order(
            &explanation,
            &[CAUSE, &format!("syncs {name} for"), &format!("of {name}, which held write")],
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_of_servers_is_shown_after_the_server_and_its_cluster_file_are_deleted() {
    let Some((directory, _)) = failure_of_a_server("data", "--shrink 50runs") else { return };
    let (directory, read) = (directory.path(), |path: &Path| fs::read_to_string(path).expect("a file"));
    let report = directory.join("results/latest/report.html");
    let written = read(&report);
    for name in ["store.py", "cluster.toml", "faults", "results/latest/report.html"] {
        fs::remove_file(directory.join(name)).expect("a file");
    }
    // Without the stored explanation, the cause is found again from the stored facts.
    for record in ["run.json", "shrunk/run.json"] {
        let record = directory.join("results/latest").join(record);
        let mut fields: Value = serde_json::from_str(&read(&record)).expect("JSON");
        fields.as_object_mut().expect("an object").remove("story").expect("an explanation");
        fs::write(&record, fields.to_string()).expect("a file");
    }

    assert_in_order(
        &expect(directory, "explain results/latest/plan.json", 0).0,
        &["had not finished the fsync"],
    );
    assert_in_order(
        &expect(directory, "explain results/latest", 0).0,
        &["had been acknowledged", CAUSE, "syncs data for"],
    );
    expect(directory, "report results/latest", 0);
    assert!(page::embedded(&read(&report)) == page::embedded(&written), "the report is the same");
    let (events, notes) = expect(directory, "export results/latest --to jsonl", 0);
    assert!(
        events.contains(r#""kind":"sync""#)
            && events.contains(r#""type":"send""#)
            && !notes.contains("are missing")
    );
    assert_in_order(
        &expect(directory, "diff results/latest results/latest", 0).0,
        &["Both runs have the same"],
    );
    assert_in_order(
        &expect(directory, "diff results/latest results/latest/shrunk", 1).0,
        &["- results/latest: invalid"],
    );
    assert_in_order(&expect(directory, "replay results/latest", 2).1, &["add their cluster file"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_run_without_its_result_is_read_as_far_as_its_files_go() {
    let Some((directory, _)) = failure_of_a_server("data", "--shrink 0s") else { return };
    let (directory, report) = (directory.path(), directory.path().join("results/latest/report.html"));
    let written = fs::read(&report).expect("a report");
    fs::remove_file(directory.join("results/latest/result.json.zst")).expect("a result");
    assert_in_order(
        &expect(directory, "report results/latest", 0).1,
        &["files of this run are missing", "report-partial.html"],
    );
    assert!(fs::read(&report).expect("a report") == written, "the fuller report stays");
    let (events, _) = expect(directory, "export results/latest --to jsonl", 0);
    assert_in_order(&events, &["syncs data for", "n1 crashes, loses its unsynced writes"]);
    // If the servers are available, the run is replayed and nothing is missing.
    assert!(!expect(directory, "report results/latest --programs cluster.toml", 0).1.contains("are missing"));
}

#[test]
fn corrupt_run_files_are_reported() {
    let directory = directory();
    let directory = directory.path();
    expect(
        directory,
        "run --nodes 3 --bug no-deduplication --clients 3 --duration 600ms --seed 4 --shrink 0s",
        1,
    );
    let half = |bytes: &[u8]| bytes[..bytes.len() / 2].to_vec();
    let first_lines =
        |bytes: &[u8]| bytes.split_inclusive(|byte| *byte == b'\n').take(4).flatten().copied().collect();
    let without_bug =
        |bytes: &[u8]| String::from_utf8_lossy(bytes).replace("\"no-deduplication\"", "").into_bytes();
    type Corruption<'a> = &'a dyn Fn(&[u8]) -> Vec<u8>;
    let damages: [(&str, Corruption<'_>, &str); 6] = [
        ("plan.json", &without_bug, "the plan was changed after its run"),
        ("result.json.zst", &half, "result.json.zst:1:1: it is corrupt"),
        ("result.json.zst", &|_| b"text".to_vec(), "result.json.zst:1:1: it is not compressed"),
        ("trace.jsonl.zst", &half, "trace.jsonl.zst:1:1: it is corrupt"),
        ("history.jsonl", &|bytes| [b"{}\n", bytes].concat(), "history.jsonl:1:2: missing field"),
        ("history.jsonl", &first_lines, "its files are not from the same run"),
    ];
    for (name, corruption, words) in damages {
        let path = directory.join("results/latest").join(name);
        let whole = fs::read(&path).expect("a file");
        fs::write(&path, corruption(&whole)).expect("a file");
        assert_in_order(&expect(directory, "report results/latest", 2).1, &[words]);
        fs::write(&path, whole).expect("a file");
    }
    expect(directory, "report results/latest", 0);
}
