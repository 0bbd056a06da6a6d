//! Checks that the command, stored results, packages and documents all name the version in `Cargo.toml`.

use std::fs;

use serde_json::Value;

use super::manual::page;
use super::tidy::files;
use crate::common::command::{directory, done, stdout};

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn the_command_and_its_results_name_the_version() {
    let directory = directory();
    assert_eq!(stdout(&done(directory.path(), "--version")).trim(), format!("squall {VERSION}"));
    done(directory.path(), "run --mode single --clients 2 --duration 300ms --simulator event-loop");
    let stored = fs::read_to_string(directory.path().join("results/latest/run.json")).expect("a file");
    let stored: Value = serde_json::from_str(&stored).expect("JSON");
    assert!(stored["build"].as_str().expect("a build").starts_with(&format!("{VERSION}-")), "{stored}");
}

#[test]
fn the_documents_begin_with_the_version() {
    let changelog = page("CHANGELOG.md");
    let releases: Vec<&str> = changelog.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    assert_eq!(releases[0], VERSION, "the first section of CHANGELOG.md is that of this version");
    assert!(!releases[1..].contains(&VERSION), "each release needs a version of its own");
    let sentence = format!("This manual describes version {VERSION}.");
    assert!(page("docs/compatibility.md").contains(&sentence), "docs/compatibility.md lacks: {sentence}");
}

#[test]
fn every_package_and_lock_file_has_the_version() {
    let package: Value =
        serde_json::from_str(&page("harness/programs/src/servers/squall-client/package.json")).expect("JSON");
    assert_eq!(package["version"], VERSION);
    let expected = format!("version = \"{VERSION}\"");
    for line in page("Cargo.toml").lines().filter(|line| line.contains(" = { path = ")) {
        assert!(line.contains(&expected), "{line}");
    }
    for (name, text) in files(&["lock", "rs"]).iter().filter(|(name, _)| name.ends_with("Cargo.lock")) {
        for entry in text.split("[[package]]\n").filter(|entry| entry.starts_with("name = \"squall")) {
            // Test tools are never released.
            let is_tool = entry.contains("version = \"0.0.0\"");
            assert!(is_tool || entry.contains(&expected), "{name} is stale:\n{entry}");
        }
    }
}
