//! Releases up to c160ee2 stored assertion results only as notes. Merging migrates them to the `assertions` field.
//!
//! One stored soak meets only the assertion `a`, and the other meets only `b`.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::{json, squall, stored_file, text, workspace};
use crate::common::command::stderr;

/// Merges soaks into `results/merged`, and returns the exit code and the messages.
fn merge(directory: &TempDir, soaks: &[&str], flags: &str) -> (Option<i32>, String) {
    let path =
        |name: &&str| stored_file(directory, name, "soak.json").with_file_name("").display().to_string();
    let paths: Vec<String> = soaks.iter().map(path).collect();
    let output = squall(directory, &format!("merge {} --into results/merged {flags}", paths.join(" ")));
    (output.status.code(), stderr(&output))
}

#[test]
fn stored_soaks_merge_to_the_verdict_of_their_assertions() {
    let directory = workspace(Some("c160ee2"));
    for (soaks, flags, expected, unmet) in [
        (&["meets_a"][..], "", 4, 1),
        (&["meets_a"], "--require-assertions", 4, 1),
        (&["meets_a", "meets_b"], "--require-assertions", 0, 0),
    ] {
        let (code, printed) = merge(&directory, soaks, flags);
        assert_eq!((code, printed.matches("never held").count()), (Some(expected), unmet), "{printed}");
        // These soaks predate the record of files, and get no other warning.
        let mut warnings = printed.lines().filter(|line| line.contains("warning:"));
        assert!(warnings.all(|line| line.contains("no record of the files")), "{printed}");
        assert!(!printed.contains("were met"), "{printed}");
    }
}

#[test]
fn only_the_field_decides_the_verdict_of_a_migrated_line() {
    let directory = workspace(Some("c160ee2"));
    merge(&directory, &["meets_a"], "");
    let source = stored_file(&directory, "meets_a", "seeds.jsonl");
    let migrated = json(&text(&stored_file(&directory, "merged", "seeds.jsonl")));
    assert_eq!(
        migrated["assertions"]["unmet"],
        json!([{ "name": "the assertion \"b\"", "reason": "never-held" }])
    );
    let notes = json(&text(&source))["remarks"].clone();
    let says_never_held = |notes: &serde_json::Value| notes.to_string().contains("never held");
    assert!(says_never_held(&notes) && !says_never_held(&migrated["remarks"]), "{migrated}");
    for (field, value, expected) in
        [("remarks", notes.clone(), 4), ("remarks", json!([]), 4), ("assertions", json!({}), 0)]
    {
        let mut line = migrated.clone();
        line["remarks"] = notes.clone();
        line[field] = value;
        fs::write(&source, format!("{line}\n")).expect("a file");
        let (code, printed) = merge(&directory, &["meets_a"], "--require-assertions");
        assert_eq!((code, printed.matches("never held").count()), (Some(expected), 1), "{line}: {printed}");
    }
}
