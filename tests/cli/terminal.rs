//! Tests the output on a terminal: its width, and the short commands that it suggests.

use std::fs;
use std::path::Path;

use super::help::commands;
use crate::common::command::{directory, done, squall, stderr, stdout, wrapped};
use crate::common::needs::has_program;

const FAILING: &str = "--mode single --bug no-deduplication --nemesis duplicate --duration 300ms";

/// Returns the exit code and the output of a command on a terminal without colours and progress bars.
fn on_terminal(directory: &Path, columns: usize, arguments: &str) -> (Option<i32>, String) {
    on_terminal_of("dumb", directory, columns, arguments)
}

/// Like [`on_terminal`], for the terminal of this type. Only an `xterm` gets colours and a status line.
fn on_terminal_of(term: &str, directory: &Path, columns: usize, arguments: &str) -> (Option<i32>, String) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/on_terminal.py");
    let mut command = squall(directory, arguments);
    command
        .env_remove("NO_COLOR")
        .env_remove("COLUMNS")
        .env_remove("CI")
        .env("TERM", term)
        .env("BROWSER", "true");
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

/// Returns true if a line must stay whole: it is a path or a command, apart from a label, or is quoted from a file.
fn is_to_copy(line: &str) -> bool {
    let rest = line.trim_start();
    let rest = ["report:", "replay:", "explain:", "keep it:", "results:", "results", "replay", "keep it"]
        .iter()
        .find_map(|label| rest.strip_prefix(label))
        .map_or(rest, str::trim_start);
    let is_command = rest.starts_with("squall ") && !rest.contains("  ") || rest.contains(" && squall ");
    let is_quoted = rest.starts_with('`') && rest.matches('`').count() == 2;
    is_command
        || is_quoted
        || !rest.contains(' ')
        || rest.trim_start_matches(char::is_numeric).trim_start().starts_with("| ")
}

/// `job`, `export`, `manual` and `completions` print files, which are never changed.
#[test]
#[ignore = "slow: .ci/run"]
fn every_command_fits_the_terminal() {
    if !has_program("python3") {
        return;
    }
    let mut all: Vec<String> =
        ["-h", "--help", "doctor", "init", "maelstrom --tutorial", "list", "list bugs local-reads"]
            .map(String::from)
            .into();
    all.extend(commands().iter().flat_map(|name| [format!("{name} -h"), format!("{name} --help")]));
    all.extend(
        ["workloads", "faults", "bugs", "models", "formats", "modes", "scenarios"]
            .map(|topic| format!("list {topic}")),
    );
    all.extend(
        ["nonsense", "run --seed x", "run --nemesis partiton", "run broken.toml", "check missing.edn"]
            .map(String::from),
    );
    all.extend([format!("run {FAILING}"), format!("run {FAILING} --verbose")]);
    let of_a_run = [
        "explain --verify",
        "replay",
        "report",
        "open",
        "diff results/latest results/latest/shrunk",
        "check results/latest/history.jsonl --explain --verbose --certificate proof.json",
        "verify results/latest/history.jsonl proof.json",
        "shrink",
        "run --mode single --duration 300ms",
        "explore --mode single --faults 1 --bug no-deduplication",
        "mutants --quick --mode single --bug no-deduplication --jobs 1",
    ];
    all.extend(of_a_run.map(String::from));
    all.extend([
        format!("soak {FAILING} --seeds 0..2 --jobs 1 --verbose --shrink 0s"),
        "merge results/latest --into merged".into(),
    ]);
    let mut wide = Vec::new();
    for columns in [60, 80] {
        let directory = directory();
        fs::write(directory.path().join("broken.toml"), "nodes = [3, 4\n").expect("a file");
        for arguments in &all {
            let (code, text) = on_terminal(directory.path(), columns, arguments);
            assert!(!text.is_empty() && code != Some(70), "{arguments}: {text}");
            let lines = text.lines().filter(|line| line.chars().count() > columns && !is_to_copy(line));
            wide.extend(lines.map(|line| format!("{arguments}, in {columns} columns: {line}")));
            assert!(!text.contains('\u{a0}'), "{arguments}: a command has spaces that no shell accepts");
        }
        let example = "\n  squall run --mode sharded --workload bank --nemesis partition,crash --seed 7\n";
        assert!(on_terminal(directory.path(), columns, "run --help").1.contains(example));
    }
    assert!(wide.is_empty(), "{}", wide.join("\n"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_status_line_carries_the_diagnosis_and_leaves_nothing_behind() {
    const ERASE_LINE: &str = "\x1b[2K";
    if !has_program("python3") {
        return;
    }
    let directory = directory();
    let (_, text) =
        on_terminal_of("xterm", directory.path(), 80, &format!("soak {FAILING} --seeds 0..2 --jobs 1"));
    let (before, _) = text.split_once("invalid").expect("a failure");
    assert!(before.contains("0 of 2 seeds") && before.contains("seed 0x0 failed; "), "{before}");
    assert!(!before.contains('\n'), "only the status line precedes the failure: {before}");
    let mut kept = text.split('\n').map(|line| line.rsplit(ERASE_LINE).next().unwrap_or_default());
    assert_eq!(kept.find(|line| line.contains(" of 2 seeds")), None, "{text}");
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
