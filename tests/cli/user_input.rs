//! End-to-end tests for user input: fault aliases, textual plans and known-cause files.

use std::fs;

use serde_json::Value;
use squall_soak::soak::KnownCauses;

use crate::common::command::{directory, done, stderr, stdout};

const RUN: &str = "run --mode single --clients 2 --duration 500ms --simulator event-loop --json";

#[test]
fn an_alias_and_a_typed_plan_give_the_run_of_the_printed_form() {
    let directory = directory();
    let digest = |flags: &str| {
        let output = done(directory.path(), &format!("{RUN} {flags}"));
        let run: Value =
            serde_json::from_str(&stdout(&output)).unwrap_or_else(|_| panic!("{}", stderr(&output)));
        run["digest"].as_str().expect("a digest").to_owned()
    };
    assert_eq!(digest("--nemesis Kill"), digest("--nemesis crash"));
    assert_ne!(digest("--nemesis kill"), digest("--nemesis pause"));
    fs::write(directory.path().join("typed"), "\u{feff}# A restart.\rAt 0.1 s: Kill N1 for 30 ms\r")
        .expect("a file");
    fs::write(directory.path().join("printed"), "at 100ms: crash n1 for 30ms\n").expect("a file");
    assert_eq!(digest("--plan typed"), digest("--plan printed"));
}

#[test]
fn faults_are_listed_under_both_names_with_their_aliases() {
    let directory = directory();
    let listed = |arguments: &str| stdout(&done(directory.path(), arguments));
    assert_eq!(listed("list faults"), listed("list nemeses"));
    assert!(listed("list faults").contains("(also: kill, restart)"));
    let json: Value = serde_json::from_str(&listed("list faults --json")).expect("JSON");
    let crash = json["nemeses"].as_array().expect("a list").iter().find(|entry| entry["name"] == "crash");
    assert_eq!(crash.expect("a fault")["aliases"][0], "kill");
}

#[test]
fn known_causes_are_read_in_any_spelling() {
    let parse = |text: &str| text.parse::<KnownCauses>();
    let plain = parse("paxos missed-write\nown panic-at-src/log.rs:12");
    for typed in [
        "Paxos Missed_Write\r# soon\rown panic-at-src/log.rs:12\r",
        "paxos missed-write: 1 seed\r\n\r\nown panic-at-src/log.rs:12: 20 seeds",
        "  cause        own panic-at-src/log.rs:12: 2 seeds\n  known cause  paxos\tmissed-write: 1 seed # soon",
    ] {
        assert_eq!(parse(typed), plain, "{typed:?}");
    }
    assert_ne!(parse("paxos missed-write\nown panic-at-src/log.rs:13"), plain);
    assert!(parse("# one\rmissed-write: 1 seed").expect_err("no mode").starts_with("line 2 "));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_pasted_cause_is_known_and_an_unused_line_gets_a_warning() {
    let directory = directory();
    let soak = "soak --mode single --bug no-deduplication --nemesis duplication --duration 1s --seeds 0..4 --shrink 0s";
    let with_known = |command: &str, text: &str| {
        fs::write(directory.path().join("known"), text).expect("a file");
        let output = done(directory.path(), &format!("{command} --known known"));
        let warnings: Vec<String> =
            stderr(&output).lines().filter(|line| line.starts_with("warning:")).map(str::to_owned).collect();
        (output.status.code(), warnings, stderr(&output))
    };
    let (code, warnings, summary) = with_known(soak, "single executed-twise\n\npaxos missed-write");
    assert_eq!(code, Some(1));
    insta::assert_snapshot!(warnings.join("\n"), @r"
    warning: no seed failed with `single executed-twise`, listed on line 1 of --known; did you mean `single executed-twice`?
    warning: no seed failed with `paxos missed-write`, listed on line 3 of --known; remove it if the bug is fixed
    ");
    let pasted = summary.lines().find(|line| line.trim_start().starts_with("cause")).expect("a cause");
    let (code, warnings, _) =
        with_known("merge results/latest --into merged", &format!("{pasted}\nown gone"));
    assert_eq!((code, warnings.len()), (Some(0), 1), "{warnings:?}");
}
