//! Tests which stored run a command selects, given no path or the directory of a soak.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::common::command::{directory, done, squall, stderr, stdout};

const FAILING: &str = "--mode single --bug no-deduplication --nemesis duplicate --duration 300ms";

/// Returns the stdout and stderr of a command, which must exit with `code`.
#[track_caller]
fn expect(directory: &Path, arguments: &str, code: i32) -> (String, String) {
    let output = squall(directory, arguments).env("BROWSER", "true").output().expect("it runs");
    assert_eq!(output.status.code(), Some(code), "{arguments}: {}", stderr(&output));
    (stdout(&output), stderr(&output))
}

/// Returns the directory of the run that `replay` selects.
#[track_caller]
fn replayed(directory: &Path, path: &str) -> String {
    let line: Value =
        serde_json::from_str(&expect(directory, &format!("replay {path} --json"), 1).0).expect("JSON");
    line["results"].as_str().expect("a directory").to_owned()
}

#[test]
fn a_command_without_a_path_takes_the_latest_run_in_its_shrunk_form() {
    let home = directory();
    let directory = home.path();
    for command in ["open", "explain", "replay", "shrink", "report", "export --to jsonl"] {
        assert!(expect(directory, command, 2).1.contains("there is no latest result"), "{command}");
    }
    expect(directory, &format!("run {FAILING}"), 1);
    for command in ["explain", "export --to jsonl"] {
        let named = expect(directory, &format!("{command} results/latest/shrunk"), 0);
        assert_eq!(expect(directory, command, 0), named);
    }
    let shrunk = replayed(directory, "");
    assert!(shrunk.starts_with("results/append/") && shrunk.ends_with("/shrunk"), "{shrunk}");
    assert_eq!(replayed(directory, "results/latest"), "results/latest", "a named run is taken as it is");
    for command in ["open", "report"] {
        assert!(expect(directory, command, 0).1.ends_with(&format!("{shrunk}/report.html\n")), "{command}");
    }
    expect(directory, "shrink", 1);
    assert_eq!(replayed(directory, ""), format!("{shrunk}/shrunk"));

    fs::rename(directory.join("results"), directory.join("other")).expect("moved");
    assert!(replayed(directory, "--results other").starts_with("other/append/"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_cluster_file_may_come_without_a_path() {
    let home = directory();
    let directory = home.path();
    expect(directory, &format!("run {FAILING} --shrink 0s"), 1);
    fs::write(directory.join("cluster.toml"), "nodes = 1").expect("a file");
    let (_, error) = expect(directory, "replay cluster.toml", 2);
    assert!(error.contains("results/append/") && error.contains("is a run of mode single"), "{error}");
    fs::copy(directory.join("results/latest/plan.json"), directory.join("plan.yaml")).expect("a file");
    expect(directory, "replay plan.yaml", 1);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_stands_for_the_example_of_its_first_new_cause() {
    let home = directory();
    let directory = home.path();
    expect(directory, &format!("soak {FAILING} --seeds 0..5 --jobs 1 --shrink 0s"), 1);
    let summary = directory.join("results/latest/summary.json");
    let group = |seed: u64, is_known: bool| json!({ "is_known": is_known, "example": { "seed": seed } });
    fs::write(&summary, json!({ "groups": [group(0, true), group(4, false), group(3, false)] }).to_string())
        .expect("a file");
    let failure = "results/latest/failures/single-0x4";
    assert_eq!(replayed(directory, "results/latest"), failure);
    assert!(replayed(directory, "").ends_with("/failures/single-0x4"));
    let (explanation, note) = expect(directory, "explain results/latest", 0);
    assert_eq!(explanation, expect(directory, &format!("explain {failure}"), 0).0);
    assert_eq!(note, format!("the soak's first failure is {failure}\n"));
    expect(directory, &format!("diff results/latest {failure}"), 0);
    assert!(expect(directory, "open", 0).1.ends_with("/index.html\n"));

    fs::write(&summary, "{").expect("a file");
    assert!(expect(directory, "explain", 2).1.contains("summary.json"));

    // An unfinished soak has neither a summary nor a page.
    for file in [summary, directory.join("results/latest/index.html")] {
        fs::remove_file(file).expect("removed");
    }
    assert!(replayed(directory, "").ends_with("/failures/single-0x0"));
    assert!(expect(directory, "open", 0).1.ends_with("/failures/single-0x0/report.html\n"));

    done(directory, "soak --mode single --duration 300ms --seeds 0..1");
    assert!(expect(directory, "explain", 2).1.contains("is a soak that has stored no failure"));
}
