//! Tests the output on a terminal: its width, and the short commands that it suggests.

use std::path::Path;

use crate::common::command::{directory, done, squall, stderr, stdout, wrapped};
use crate::common::needs::has_program;

const FAILING: &str = "--mode single --bug no-deduplication --nemesis duplicate --duration 300ms";

/// Returns the exit code and the output of a command on a terminal without colours and progress bars.
fn on_terminal(directory: &Path, columns: usize, arguments: &str) -> (Option<i32>, String) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/on_terminal.py");
    let mut command = squall(directory, arguments);
    command.env("NO_COLOR", "1").env("TERM", "dumb").env("BROWSER", "true");
    let output = wrapped(&["python3", script, &columns.to_string()], &command).output().expect("it runs");
    assert_eq!(stderr(&output), "");
    (output.status.code(), stdout(&output).replace('\r', ""))
}

/// Returns the arguments of the command that follows `label` in `text`.
fn suggested<'a>(text: &'a str, label: &str) -> &'a str {
    let after_label = |line: &'a str| line.trim_start().strip_prefix(label)?.split_once(" squall ");
    text.lines().rev().find_map(after_label).unwrap_or_else(|| panic!("no {label} in {text}")).1
}

/// Returns the verdict and the explanation of a failure, without the progress lines before and the links after them.
fn failure(text: &str) -> &str {
    &text[text.find("invalid: ").expect("a verdict")..text.find("  report: ").expect("a report")]
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

#[test]
#[ignore = "slow: .ci/run"]
fn messages_fit_the_terminal_and_lose_no_word() {
    if !has_program("python3") {
        return;
    }
    let directory = directory();
    let (run, soak) = (format!("run {FAILING}"), format!("soak {FAILING} --seeds 0..2 --jobs 1"));
    let piped = stderr(&done(directory.path(), &run));
    for columns in [60, 100] {
        for arguments in [&run, "explain", "check results/latest/history.jsonl", "list faults", &soak] {
            let (_, text) = on_terminal(directory.path(), columns, arguments);
            let is_to_copy = |line: &str| line.contains("results/") || line.contains("squall soak ");
            let is_wide = |line: &&str| line.chars().count() > columns && !is_to_copy(line);
            assert!(text.lines().count() > 3, "{arguments}: {text}");
            assert_eq!(text.lines().find(is_wide), None, "{arguments}:\n{text}");
            if arguments == run {
                assert_eq!(words(failure(&text)), words(failure(&piped)));
            } else if arguments == "explain" || arguments == "list faults" {
                assert_eq!(words(&text), words(&stdout(&done(directory.path(), arguments))));
            }
        }
    }
    let (_, text) = on_terminal(directory.path(), 200, &run);
    assert!(
        failure(&text).lines().next().is_some_and(|line| line.len() > 120 && line.ends_with(')')),
        "{text}"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn commands_on_a_terminal_need_no_path_and_stay_whole() {
    if !has_program("python3") {
        return;
    }
    let directory = directory();
    for failing in [format!("run {FAILING}"), format!("soak {FAILING} --seeds 0..2 --jobs 1")] {
        let (_, text) = on_terminal(directory.path(), 40, &failing);
        let report = text.lines().rev().find_map(|line| line.trim_start().strip_prefix("report:"));
        let shrunk = report.and_then(|path| path.trim().strip_suffix("/report.html")).expect("a report");
        for (label, expected, code) in [
            ("open", "open", 0),
            ("explain", "explain", 0),
            ("replay", "replay", 1),
            ("keep it", "replay --save tests/regressions", 1),
        ] {
            assert_eq!(suggested(&text, label), expected, "{text}");
            let (actual, output) = on_terminal(directory.path(), 40, expected);
            assert_eq!(actual, Some(code), "{expected}: {output}");
            assert!(code == 0 || output.contains(&format!("{shrunk}/report.html")), "{shrunk}: {output}");
        }
    }

    // A result that is not the latest one keeps its path.
    let (_, text) = on_terminal(directory.path(), 40, &format!("run {FAILING} --results other"));
    let explain = suggested(&text, "explain");
    assert!(explain.starts_with("explain other/append/") && explain.ends_with("/shrunk"), "{text}");
}
