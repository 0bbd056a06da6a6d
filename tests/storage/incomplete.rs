//! Tests merges that lack shards or seeds.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::common::command::{directory, done, stderr};

const SOAK: &str =
    "soak --mode single --clients 2 --duration 200ms --nemesis none --vacuous-max 100 --jobs 1";

/// Returns the exit code and the summary of a merge.
fn merge(directory: &Path, arguments: &str) -> (i32, Value) {
    let output = done(directory, &format!("merge {arguments} --json"));
    let summary = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));
    (output.status.code().expect("a code"), summary)
}

#[test]
fn missing_seeds_are_reported_and_can_fail_a_merge() {
    for flags in ["", "--guided"] {
        let directory = directory();
        let path = directory.path();
        for shard in 0..2 {
            done(path, &format!("{SOAK} {flags} --seeds 0..4 --shard {shard}/2 --results s{shard}"));
        }
        let quiet = done(path, "merge s0/latest --partial --quiet");
        assert!(
            quiet.status.code() != Some(3) && stderr(&quiet).contains("unfinished shards: 1"),
            "{quiet:?}"
        );
        let (code, summary) = merge(path, "s0/latest --into half");
        assert_eq!((code, &summary["verdict"]), (3, &json!("unknown")));
        assert_eq!(summary["incomplete"], json!({"missing_seeds": 2, "missing_shards": [1]}));
        assert!(fs::read_to_string(path.join("half/junit.xml")).expect("XML").contains("<error "));
        let (code, summary) = merge(path, "s0/latest s1/latest --require-complete");
        assert!(code != 3 && summary.get("incomplete").is_none(), "{summary}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_missing_shard_of_an_unbounded_range_is_found_after_any_number_of_merges() {
    let directory = directory();
    let path = directory.path();
    for shard in 0..3 {
        done(path, &format!("{SOAK} --budget 20ms --shard {shard}/3 --results s{shard}"));
    }
    merge(path, "s0/latest s2/latest --into some");
    let (code, summary) = merge(path, "some --require-complete");
    assert_eq!((code, &summary["incomplete"]), (3, &json!({"missing_shards": [1]})));
    assert_eq!(merge(path, "some s1/latest --require-complete").1.get("incomplete"), None);
    // A killed shard has no summary, and at first no record of its time.
    for name in ["summary.json", "usage.json"] {
        fs::remove_file(path.join("s1/latest").join(name)).expect("removed");
    }
    assert_eq!(merge(path, "some s1/latest --require-complete").0, 3);
}
