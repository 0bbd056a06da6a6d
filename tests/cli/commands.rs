//! Tests the CLI's contract with scripts: exit codes, stdout, stderr and error messages.

mod errors;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use errors::{APPENDED_ONCE, history};

/// Flags for a short run that fails with seed 4.
const FAILING: [&str; 8] =
    ["--bug", "no-deduplication", "--nodes", "3", "--clients", "3", "--duration", "600ms"];
/// Flags for a small run that is not vacuous.
const TINY: [&str; 6] = ["--nodes", "3", "--duration", "500ms", "--clients", "4"];

fn squall(directory: &TempDir, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    for name in ["SQUALL_SEED", "SQUALL_SEEDS", "SQUALL_JOBS", "SQUALL_RESULTS"] {
        command.env_remove(name);
    }
    command.env("COLUMNS", "100").env("RUST_BACKTRACE", "0").current_dir(directory.path()).args(arguments);
    command.output().expect("it runs")
}

fn directory() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

fn code(output: &Output) -> i32 {
    output.status.code().expect("an exit code")
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("text")
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("text")
}

/// Parses the only line on stdout as JSON.
fn json(output: &Output) -> Value {
    let text = stdout(output);
    assert_eq!(text.lines().count(), 1, "one line: {text}\n{}", stderr(output));
    serde_json::from_str(&text).expect("JSON")
}

/// Runs `squall run` with the extra arguments `more`, and returns its output and the stored run's directory.
fn stored(directory: &TempDir, more: &[&str]) -> (Output, PathBuf) {
    let output = squall(directory, &[&["run", "--json"], &TINY[..], more].concat());
    let results = json(&output)["results"].as_str().expect("stored").to_owned();
    (output, directory.path().join(results))
}

/// Edits a stored record.
fn change(record: &Path, change: impl FnOnce(&mut Value)) {
    let mut value: Value = serde_json::from_slice(&std::fs::read(record).expect("a record")).expect("JSON");
    change(&mut value);
    std::fs::write(record, value.to_string()).expect("written");
}

#[test]
fn a_run_without_faults_is_valid_and_stored() {
    let directory = directory();
    let (output, results) = stored(&directory, &["--nemesis", "none", "--seed", "0x9"]);
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    let line = json(&output);
    let keys: Vec<&str> = line.as_object().expect("an object").keys().map(String::as_str).collect();
    let expected = [
        "digest",
        "elapsed_ms",
        "faults",
        "mode",
        "operations",
        "replay",
        "results",
        "checks",
        "schema",
        "seed",
        "simulated_ms",
        "verdict",
        "violations",
        "workload",
    ];
    assert_eq!(keys.iter().copied().collect::<std::collections::BTreeSet<_>>(), expected.into());
    assert!(stdout(&output).starts_with(r#"{"schema":1,"verdict":"valid","seed":9,"digest":""#));
    assert!(stderr(&output).starts_with("valid: append, seed 0x9 (paxos, 3 nodes, 4 clients, "));
    assert!(!stderr(&output).contains('\x1b'), "there must be no colours without a terminal");
    for file in ["run.json", "plan.json", "history.jsonl", "history.txt", "report.html"] {
        assert!(results.join(file).is_file(), "{file}");
    }
    assert!(directory.path().join("results/latest/run.json").is_file());
    assert_eq!(line["replay"], format!("squall replay {}", line["results"].as_str().expect("stored")));
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_invalid_run_prints_its_files_and_the_next_commands() {
    let directory = directory();
    let output =
        squall(&directory, &[&["run", "--seed", "4", "--shrink", "9999runs"], &FAILING[..]].concat());
    assert_eq!(code(&output), 1, "{}", stderr(&output));
    let text = stderr(&output);
    // A busy machine prints progress lines first.
    let lines: Vec<&str> = text.lines().skip_while(|line| line.starts_with("diagnosing seed ")).collect();
    assert!(lines[0].starts_with("invalid: append "), "{text}");
    assert!(lines[0].contains("; shrunk to ") && lines[1].ends_with(')'), "{text}");
    let report = lines.iter().position(|line| line.starts_with("  report:")).expect("a report");
    let tail = &lines[report..];
    assert!(tail[0].starts_with("  report:    results/append/"), "{text}");
    assert!(tail[1].starts_with("  replay:    squall replay results/append/"), "{text}");
    assert!(tail[2].starts_with("  explain:   squall explain results/append/"), "{text}");
    assert!(tail[3].ends_with(" --save tests/regressions"), "{text}");
    assert!(tail[0].ends_with("/shrunk/report.html") && tail[1].ends_with("/shrunk"), "{text}");
    assert!(
        directory.path().join("results/latest/trace.jsonl.zst").is_file(),
        "the full recording of a failure is stored"
    );
    assert_eq!(stdout(&output), "", "stdout is only for JSON");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_is_shrunk_and_a_fixed_bug_is_reported() {
    let directory = directory();
    let bug = ["--bug", "no-deduplication", "--nemesis", "duplication", "--seed", "5"];
    let (output, results) = stored(&directory, &[&bug[..], &["--shrink", "0s"]].concat());
    assert_eq!(code(&output), 1, "{}", stderr(&output));
    assert!(!results.join("shrunk").exists() && !stderr(&output).contains("shrunk"), "{}", stderr(&output));

    let output = squall(&directory, &["shrink", results.to_str().expect("text"), "--json", "--jobs", "2"]);
    assert_eq!(code(&output), 1, "{}", stderr(&output));
    let (line, shrunk) = (json(&output), results.join("shrunk"));
    assert_eq!(line["verdict"], "invalid");
    let counts = &line["operations"];
    let operations = counts["ok"].as_u64().unwrap_or(0) + counts["info"].as_u64().unwrap_or(0);
    assert!(operations <= 12, "{line}");
    for file in ["run.json", "plan.json", "history.jsonl", "report.html", "trace.jsonl.zst", "replay.rs"] {
        assert!(shrunk.join(file).is_file(), "{file}");
    }
    let test = std::fs::read_to_string(shrunk.join("replay.rs")).expect("valid UTF-8");
    let plan = std::fs::read_to_string(shrunk.join("plan.json")).expect("valid UTF-8");
    assert!(test.contains("squall::replay::assert_valid(PLAN)") && test.contains(&plan), "{test}");
    let panic = std::panic::catch_unwind(|| squall::replay::assert_valid(&plan)).expect_err("it still fails");
    let text = panic.downcast_ref::<String>().expect("a string");
    assert!(text.starts_with("invalid: append "), "{text}");

    let shrunk = shrunk.to_str().expect("text");
    for simulator in ["turmoil", "event-loop"] {
        let output = squall(&directory, &["replay", shrunk, "--simulator", simulator]);
        assert_eq!(code(&output), 1, "{}", stderr(&output));
        assert!(stderr(&output).contains("same run as stored"), "{}", stderr(&output));
    }

    // The bug is removed from the plan, and the record comes from another build.
    let without = plan.replace("\"no-deduplication\"", "");
    std::fs::write(Path::new(shrunk).join("plan.json"), &without).expect("written");
    squall::replay::assert_valid(&without);
    change(&Path::new(shrunk).join("run.json"), |record| record["build"] = "another".into());
    for command in ["replay", "shrink"] {
        let output = squall(&directory, &[command, shrunk]);
        assert_eq!(code(&output), 6, "{}", stderr(&output));
        assert!(stderr(&output).contains("no longer fails"), "{}", stderr(&output));
    }
    std::fs::remove_file(Path::new(shrunk).join("run.json")).expect("removed");
    let output = squall(&directory, &["shrink", shrunk]);
    assert_eq!(code(&output), 2, "{}", stderr(&output));
    assert!(
        stderr(&output).contains("because it does not fail: the verdict is valid"),
        "{}",
        stderr(&output)
    );
}

#[test]
fn a_written_plan_without_effective_faults_is_vacuous() {
    let directory = directory();
    std::fs::write(directory.path().join("faults"), "at 10ms: clock-jump n1 by 5ms for 50ms")
        .expect("a file");
    let output = squall(&directory, &[&["run", "--plan", "faults"], &TINY[..]].concat());
    assert_eq!(code(&output), 4, "{}", stderr(&output));
    assert!(stderr(&output).contains("  vacuous: "), "{}", stderr(&output));
}

#[test]
fn a_replay_is_compared_with_the_stored_run() {
    let directory = directory();
    let (_, results) = stored(&directory, &["--nemesis", "none"]);
    let path = results.to_str().expect("text");
    let output = squall(&directory, &["replay", path]);
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    assert!(stderr(&output).contains("same run as stored"));

    let record = results.join("run.json");
    change(&record, |value| value["run"]["digest"] = "0".into());
    let output = squall(&directory, &["replay", path]);
    assert_eq!(code(&output), 6, "two runs agree here, so something else has changed");
    assert!(!stderr(&output).contains("not deterministic"), "{}", stderr(&output));

    change(&record, |value| {
        value["build"] = "0.0.0-other".into();
        value["run"]["verdict"] = "invalid".into();
    });
    let output = squall(&directory, &["replay", path]);
    assert_eq!(code(&output), 6);
    assert!(
        stderr(&output).contains("no longer fails: the verdict is valid, not invalid"),
        "{}",
        stderr(&output)
    );
    let report = std::fs::read(results.join("report.html")).expect("a report");
    // A failure that this build cannot reproduce is loaded from its files, which contain no reason for that verdict.
    let output = squall(&directory, &["report", path]);
    assert!(
        code(&output) == 0 && stderr(&output).contains("this build produces a different run"),
        "{}",
        stderr(&output)
    );
    change(&record, |value| value["run"]["verdict"] = "valid".into());
    assert_eq!(code(&squall(&directory, &["report", path])), 6);
    assert_eq!(
        std::fs::read(results.join("report.html")).expect("a report"),
        report,
        "the existing report must not change"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_saved_plan_fails_again() {
    let directory = directory();
    let output =
        squall(&directory, &[&["run", "--seed", "4", "--shrink", "0s", "--json"], &FAILING[..]].concat());
    let first = json(&output);
    let results = first["results"].as_str().expect("stored");
    let output = squall(&directory, &["replay", results, "--save", "kept"]);
    assert_eq!(code(&output), 1, "{}", stderr(&output));
    let kept: Vec<_> = std::fs::read_dir(directory.path().join("kept")).expect("a directory").collect();
    assert_eq!(kept.len(), 1);
    let plan = kept[0].as_ref().expect("an entry").path();
    let again = squall(&directory, &["replay", plan.to_str().expect("text"), "--json"]);
    assert_eq!((code(&again), &json(&again)["digest"]), (1, &first["digest"]));
    let as_run =
        squall(&directory, &["run", "--plan", plan.to_str().expect("text"), "--shrink", "0s", "--json"]);
    assert_eq!((code(&as_run), &json(&as_run)["digest"]), (1, &first["digest"]));
    let report = squall(&directory, &["report", results]);
    assert_eq!(code(&report), 0, "{}", stderr(&report));
}

#[test]
#[ignore = "slow: .ci/run"]
fn two_processes_give_the_same_digest() {
    let directory = directory();
    let digest = || {
        json(&squall(&directory, &["run", "--seed", "3", "--json", "--check-determinism"]))["digest"].clone()
    };
    assert_eq!(digest(), digest());
}

#[test]
fn a_soak_writes_a_line_per_seed_and_a_summary() {
    let directory = directory();
    let arguments = [&["soak", "--seeds", "4..10", "--json", "--jobs", "2"], &TINY[..]].concat();
    let output = squall(&directory, &arguments);
    let text = stdout(&output);
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    // With two threads, the lines appear in completion order.
    let mut seeds: Vec<u64> = lines[..6].iter().map(|line| line["seed"].as_u64().expect("a seed")).collect();
    seeds.sort_unstable();
    assert_eq!((lines.len(), seeds), (7, (4..10).collect()));
    let summary = &lines[6];
    assert_eq!((&summary["seeds"], &summary["seed_first"]), (&6.into(), &4.into()));
    for key in ["simulated_seconds_per_cpu_second", "operations_per_cpu_minute", "seeds_per_cpu_minute"] {
        assert!(summary[key].as_f64().is_some_and(|rate| rate > 0.0), "{key}");
    }
    let results = directory.path().join(summary["results"].as_str().expect("stored"));
    let kept = std::fs::read_to_string(results.join("seeds.jsonl")).expect("lines");
    assert!(text.starts_with(&kept));
    assert!(results.join("summary.json").is_file());
    let again = squall(&directory, &arguments);
    let digests = |text: &str| -> std::collections::BTreeMap<String, Value> {
        let line = |line: &str| {
            let line: Value = serde_json::from_str(line).expect("JSON");
            (line["seed"].to_string(), line["digest"].clone())
        };
        text.lines().map(line).collect()
    };
    assert_eq!(digests(&text), digests(&stdout(&again)));
}

#[test]
fn a_soak_with_failures_is_invalid_and_stores_them() {
    let directory = directory();
    let failing = [&["soak", "--seeds", "3..5", "--shrink", "0s", "--json"], &FAILING[..]].concat();
    let output = squall(&directory, &failing);
    assert_eq!(code(&output), 1, "{}", stderr(&output));
    let text = stdout(&output);
    let summary: Value = serde_json::from_str(text.lines().last().expect("a summary")).expect("JSON");
    assert_eq!(summary["verdict"], "invalid");
    let failure = summary["failures"][0]["results"].as_str().expect("stored whole");
    let again = squall(&directory, &["replay", failure]);
    assert_eq!(code(&again), 1, "{}", stderr(&again));
}

#[cfg(not(feature = "object-store"))]
#[test]
fn without_object_stores_the_error_says_how_to_build_them() {
    let directory = directory();
    for arguments in [
        &["soak", "--seeds", "0..1", "--upload", "s3://bucket/prefix"][..],
        &["merge", "s3://bucket/prefix", "--into", "united"],
    ] {
        let output = squall(&directory, arguments);
        assert_eq!(code(&output), 2, "{}", stderr(&output));
        assert!(stderr(&output).contains("build it with --features object-store"), "{}", stderr(&output));
    }
}

#[test]
fn too_many_vacuous_seeds_make_a_soak_vacuous() {
    let directory = directory();
    let arguments = [&["soak", "--seeds", "0..5", "--nemesis", "clock-jump"], &TINY[..]].concat();
    assert_eq!(code(&squall(&directory, &arguments)), 4);
    let tolerant = [&arguments[..], &["--vacuous-max", "100"]].concat();
    assert_eq!(code(&squall(&directory, &tolerant)), 0);
}

#[test]
#[ignore = "slow: .ci/run"]
fn planted_bugs_are_found_and_the_control_is_valid() {
    let directory = directory();
    let output = squall(
        &directory,
        &["mutants", "--bug", "hash-order-apply", "--bug", "quorum-of-half", "--seeds", "0..8", "--json"],
    );
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    let line = json(&output);
    assert_eq!((&line["schema"], &line["control"]["verdict"]), (&1.into(), &"valid".into()));
    assert_eq!(line["bugs"].as_array().map(Vec::len), Some(2));
    assert!(stdout(&output).contains(r#"{"name":"hash-order-apply","found":true,"check":""#));
}

#[test]
#[ignore = "slow: .ci/run"]
fn mutants_are_shrunk_and_compared_with_a_baseline() {
    let directory = directory();
    let hunt = [
        "mutants",
        "--bug",
        "hash-order-apply",
        "--seeds",
        "0..4",
        "--duration",
        "2s",
        "--finds",
        "1",
        "--simulator",
        "all",
    ];
    let files = ["--shrink", "--save-baseline", "base.json", "--report", "page.html", "--json"];
    let output = squall(&directory, &[&hunt[..], &files].concat());
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    let line = json(&output);
    let hunts = line["bugs"][0]["hunts"].as_array().expect("hunts");
    let simulators: Vec<_> = hunts.iter().map(|hunt| hunt["simulator"].as_str().expect("a name")).collect();
    assert_eq!(simulators, ["event-loop", "turmoil"]);
    assert_eq!(hunts[0]["seeds_median"], hunts[1]["seeds_median"], "both simulators give the same runs");
    let shrunk = &hunts[0]["shrunk"];
    assert_eq!(
        (&shrunk["minimal"], &shrunk["holds_under_turmoil"]),
        (&true.into(), &true.into()),
        "{shrunk}"
    );
    assert!(shrunk["operations"].as_u64() < Some(16), "{shrunk}");
    assert!(stderr(&output).contains("shrunk failures: median "), "{}", stderr(&output));
    let page = std::fs::read_to_string(directory.path().join("page.html")).expect("a page");
    assert!(page.contains("1 of 1 planted bugs found") && page.contains("hash-order-apply"), "{page}");

    let compared = [&hunt[..], &["--baseline", "base.json"]].concat();
    assert_eq!(code(&squall(&directory, &compared)), 0);
    // The baseline claims that one seed found a bug, which a single seed without faults cannot do.
    let text = r#"{"schema":1,"hunts":[{"bug":"hole-not-filled","mode":"paxos","seeds_median":1}]}"#;
    std::fs::write(directory.path().join("base.json"), text).expect("written");
    let calm = ["--mode", "paxos", "--seeds", "0..1", "--nemesis", "none", "--duration", "500ms"];
    let missed = [&["mutants", "--bug", "hole-not-filled", "--baseline", "base.json"], &calm[..]].concat();
    let output = squall(&directory, &missed);
    assert_eq!(code(&output), 1);
    assert!(stderr(&output).contains("hole-not-filled in paxos is no longer found"), "{}", stderr(&output));
    std::fs::write(directory.path().join("base.json"), "{}").expect("written");
    let output = squall(&directory, &compared);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("base.json: line 1, column 2: missing field"), "{}", stderr(&output));
}

#[test]
fn bench_compares_both_simulators() {
    let directory = directory();
    let output = squall(&directory, &[&["bench", "--seeds", "0..2", "--json"], &TINY[..]].concat());
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    let line = json(&output);
    assert_eq!(line["speeds"].as_array().map(Vec::len), Some(2));
    assert!(line["event_loop_times_turmoil"].as_f64() > Some(0.0), "{line}");
    assert!(stderr(&output).contains("seeds per CPU min"), "{}", stderr(&output));
}

#[test]
fn check_prints_the_detected_format_and_model() {
    let directory = directory();
    history(&directory, "good.jsonl", APPENDED_ONCE);
    history(&directory, "twice.jsonl", &APPENDED_ONCE.replace("[1]", "[1,1]"));
    history(&directory, "empty.jsonl", "");
    history(&directory, "torn.jsonl", "{\"process\":0,\"type\":\"invoke\",\"f\":\"app");

    let output = squall(&directory, &["check", "good.jsonl"]);
    assert_eq!(code(&output), 0);
    assert!(
        stderr(&output).contains("(2 operations, 1 key, format jsonl, model append, guessed)"),
        "{}",
        stderr(&output)
    );

    let output =
        squall(&directory, &["check", "twice.jsonl", "--json", "--explain", "--report", "report.html"]);
    assert_eq!(code(&output), 1, "{}", stderr(&output));
    let text = stdout(&output);
    let start = r#"{"schema":1,"verdict":"invalid","model":"append","format":"jsonl","operations":2,"partitions":[{"key":"k","operations":2,"verdict":"invalid"}],"violations":[{"check":"#;
    assert!(text.starts_with(start), "{text}");
    assert!(json(&output)["elapsed_us"].is_u64());
    assert!(directory.path().join("report.html").is_file());

    assert_eq!(code(&squall(&directory, &["check", "empty.jsonl", "--format", "jsonl"])), 4);
    let output = squall(&directory, &["check", "torn.jsonl"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("torn.jsonl:1:"), "{}", stderr(&output));
    let output = squall(&directory, &["check", "good.jsonl", "torn.jsonl", "twice.jsonl"]);
    assert_eq!(code(&output), 1, "the worst exit code counts");
    let output = squall(&directory, &["check", "good.jsonl", "--model", "regster"]);
    assert!(code(&output) == 2 && stderr(&output).contains("did you mean register?"), "{}", stderr(&output));
    let output = squall(&directory, &["check", "good.jsonl", "--report", "/dev/full"]);
    assert!(code(&output) == 2 && stderr(&output).contains("free some space"), "{}", stderr(&output));
}

/// Checking concurrent compare-and-sets over seven values requires a search, which exceeds the memory limit.
#[test]
fn a_check_that_reaches_its_memory_limit_is_unknown() {
    let directory = directory();
    let mut text = String::new();
    let mut line = |process: u32, kind: &str, f: &str, value: &str| {
        text += &format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":\"k\",\"value\":{value}}}\n"
        );
    };
    for kind in ["invoke", "ok"] {
        line(99, kind, "write", "0");
    }
    for kind in ["invoke", "ok"] {
        for cas in (0..49).filter(|cas| cas % 8 > 0 && *cas != 1) {
            line(cas, kind, "cas", &format!("[{},{}]", cas / 7, cas % 7));
        }
    }
    history(&directory, "hard.jsonl", &text);
    let output = squall(&directory, &["check", "hard.jsonl", "--memory", "1"]);
    assert_eq!(code(&output), 3, "{}", stderr(&output));
    let text = stderr(&output);
    assert!(text.contains("--memory") && !text.contains("panicked"), "{text}");
}

#[test]
fn an_unusable_results_directory_is_an_error() {
    let directory = directory();
    std::fs::write(directory.path().join("results"), "").expect("written");
    let output = squall(&directory, &[&["run"], &TINY[..]].concat());
    assert_eq!(code(&output), 2);
    let text = stderr(&output);
    assert!(text.contains("because it is a file; choose another directory with --results"), "{text}");
}

#[test]
fn a_closed_stdout_does_not_end_a_soak() {
    use std::process::Stdio;
    let program = env!("CARGO_BIN_EXE_squall");
    let directory = directory();
    let mut child = Command::new(program)
        .args([
            "soak",
            "--seeds",
            "0..6",
            "--json",
            "-q",
            "--nodes",
            "3",
            "--duration",
            "500ms",
            "--vacuous-max",
            "100",
        ])
        .current_dir(directory.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it runs");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(code(&output), 0, "{}", stderr(&output));
}

#[test]
fn environment_variables_replace_flags() {
    let directory = directory();
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    let arguments = [&["run", "--json", "--nemesis", "none"], &TINY[..]].concat();
    let output = command
        .env("SQUALL_SEED", "0x2a")
        .env("SQUALL_RESULTS", "elsewhere")
        .current_dir(directory.path())
        .args(arguments)
        .output()
        .expect("it runs");
    let line = json(&output);
    assert_eq!(line["seed"], 42);
    assert!(line["results"].as_str().is_some_and(|results| results.starts_with("elsewhere/append/")));
}

#[test]
fn flags_of_programs_are_errors_for_the_built_in_cluster() {
    let directory = directory();
    for (line, expected) in [
        ("run --nemesis crash,stop", "--nemesis stop is only for your own servers"),
        ("run --real-time", "--real-time is for programs"),
    ] {
        let output = squall(&directory, &line.split(' ').collect::<Vec<_>>());
        assert!(code(&output) == 2 && stderr(&output).contains(expected), "{line}: {}", stderr(&output));
    }
}
