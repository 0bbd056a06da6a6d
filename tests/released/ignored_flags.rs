//! Release c2abf95 ignored flags that have no effect on the system under test. They produce a warning and change nothing.

use std::process::Output;

use serde_json::Value;

use super::{can_run, json, squall, workspace};
use crate::common::command::{self, run_test, stderr, stdout};

const BUILT_IN_FLAGS: [&str; 3] = ["--keys 9", "--reads lease", "--scenario deaf-leader"];

/// Returns the exit code, and the fields of each JSON line that identify what was run.
fn result(output: &Output) -> (Option<i32>, Vec<Value>) {
    let text = stdout(output);
    // The test harness may print the name of the test at the start of a line.
    let lines = text.lines().filter_map(|line| line.find("{\"").map(|start| json(&line[start..])));
    let names = ["verdict", "digest", "workload", "nemesis", "operations", "states"];
    let fields: Vec<Value> = lines.flat_map(|line| names.map(|name| line[name].clone())).collect();
    assert!(!fields.is_empty(), "{text}{}", stderr(output));
    (output.status.code(), fields)
}

/// Asserts that each flag adds one warning, and that the result is the same as without the flags.
fn assert_ignored(flags: &[&str], run: impl Fn(&str) -> Output) {
    let plain = run("");
    assert!(!stderr(&plain).contains("warning: --"), "{}", stderr(&plain));
    let output = run(&flags.join(" "));
    let text = stderr(&output);
    for flag in flags {
        let name = flag.split(' ').next().expect("a name");
        assert_eq!(text.matches(&format!("warning: {name} has no effect")).count(), 1, "{flag}: {text}");
    }
    assert_eq!(result(&output), result(&plain), "{flags:?}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn programs_and_servers_ignore_the_flags_of_the_built_in_cluster() {
    let directory = workspace(None);
    let flags = [&BUILT_IN_FLAGS[..], &["--until-breach"]].concat();
    let servers = "--programs inputs/register.toml";
    let program = "--workload echo -- sh inputs/wrong_echo.sh";
    if !can_run(servers) {
        return;
    }
    for (command, system) in [
        ("maelstrom", program),
        ("soak --seeds 0..1 --workload register", servers),
        ("soak --guided --seeds 0..1", servers),
        ("run", servers),
    ] {
        let options = "--clients 2 --duration 300ms --shrink 0s --json";
        assert_ignored(&flags, |flag| squall(&directory, &format!("{command} {options} {flag} {system}")));
    }
    assert_ignored(&["--until-breach"], |flag| {
        squall(&directory, &format!("run --plan results/latest/plan.json --json {flag} {servers}"))
    });
}

#[test]
fn the_flag_for_what_has_become_the_default_is_accepted() {
    let directory = workspace(None);
    for command in ["soak --seeds 0..1 --duration 300ms --keys 2", "merge results/latest"] {
        let run = |flag| result(&squall(&directory, &format!("{command} --json {flag}")));
        assert_eq!(run("--require-assertions"), run(""));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_rust_test_ignores_the_flags_of_other_systems() {
    /// A test that passes `SQUALL_COMMAND` to a correct system with optional planted bugs.
    const NAME: &str = "rust::sans_io::bugs_that_a_user_has_planted_are_hunted";
    let directory = command::directory();
    let results = format!("--results {}", directory.path().display());
    for (command, more_flags) in [
        (format!("run {results}"), &["--workload bank"][..]),
        (format!("soak --seeds 0..1 {results}"), &["--workload bank"]),
        (format!("soak --seeds 0..1 {results}"), &["--workload all"]),
        (format!("soak --guided --seeds 0..2 --jobs 1 {results}"), &["--workload bank"]),
        ("bench --seeds 0..1".into(), &["--workload bank"]),
        ("mutants --finds 1 --seeds 0..1".into(), &[]),
    ] {
        assert_ignored(&[&BUILT_IN_FLAGS, more_flags].concat(), |flag| {
            run_test(NAME, "SQUALL_COMMAND", &format!("{command} --duration 300ms --json {flag}"))
        });
    }
}
