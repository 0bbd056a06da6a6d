//! Tests compatibility with Maelstrom's command line, protocol and grading metrics.

use std::fs;
use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::{can_simulate_programs, has_program};

/// Returns the path of the example node, which cargo builds with the tests.
fn example() -> String {
    command::examples().join("maelstrom_node").display().to_string()
}

/// Runs `squall` with `options` against the example node, which is started with `arguments`.
fn with_example(directory: &Path, options: &str, arguments: &str) -> Output {
    command::squall(directory, options)
        .arg("--")
        .arg(example())
        .args(arguments.split(' '))
        .output()
        .expect("it runs")
}

/// Runs `squall maelstrom` with a case from `maelstrom/node.py`. Returns the exit code and output.
fn with_case(options: &str, case: &str) -> (i32, String) {
    let node = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/maelstrom/node.py");
    let directory = command::directory();
    let mut squall =
        command::squall(directory.path(), &format!("maelstrom {options} --shrink 0s -- python3 -S"));
    let output = squall.args([node, case]).output().expect("it runs");
    (output.status.code().expect("an exit code"), stderr(&output))
}

fn json_of(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(output)))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_run_with_maelstroms_flags_is_shrunk_and_replayed_without_them() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let program = "unique-ids ids-without-node";
    let mut test = command::squall(
        directory.path(),
        "maelstrom test -w unique-ids --node-count 2 --time-limit 1 --rate 6",
    );
    let failed = test
        .args(["--latency", "10", "--bin", &example()])
        .args(program.split(' '))
        .output()
        .expect("it runs");
    let text = stderr(&failed);
    assert!(text.starts_with("invalid: unique-ids ") && text.contains("; shrunk to 2 nodes"), "{text}");
    assert!(text.contains(" n0 ") && text.contains(" n1 ") && !text.contains("n2"), "{text}");
    for run in ["results/latest", "results/latest/shrunk"] {
        let again = stderr(&with_example(directory.path(), &format!("replay {run}"), program));
        assert!(again.contains("same run as stored"), "{again}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_limit_on_messages_is_no_violation() {
    if !can_simulate_programs() || !has_program("python3") {
        return;
    }
    let node = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/maelstrom/node.py");
    let directory = command::directory();
    let run = "run -w echo --nodes 1 --nemesis none --shrink 0s -- python3 -S";
    let output = command::squall(directory.path(), run).args([node, "chatters"]).output().expect("it runs");
    assert!(
        output.status.code() == Some(3) && stderr(&output).contains("500000th message"),
        "{}",
        stderr(&output)
    );
}

#[test]
fn wrong_flags_are_explained() {
    let directory = command::directory();
    for (flags, expected) in [
        ("--topology ring", "--topology ring: expected grid, line"),
        ("--concurrency many", "--concurrency many: expected a number of clients"),
        ("--availability 2", "from 0 to 1, or total"),
        ("--rate 10000", "ask for 600000 operations"),
        ("--nodes n0,n1", "--node-count names nodes from n0"),
    ] {
        let output =
            command::done(directory.path(), &format!("maelstrom test -w broadcast --bin true {flags}"));
        assert!(output.status.code() == Some(2) && stderr(&output).contains(expected), "{}", stderr(&output));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn programs_that_maelstrom_accepts_are_valid() {
    if !can_simulate_programs() || !has_program("python3") {
        return;
    }
    for (options, case) in [
        ("-w echo --nodes n1 --nemesis none --duration 200ms", "asks-in-init"),
        ("-w lin-kv --node-count 2 --concurrency 2n --time-limit 1 --rate 50", "forwards"),
    ] {
        let (code, text) = with_case(options, case);
        assert_eq!(code, 0, "{case}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn mistakes_in_the_protocol_are_named() {
    if !can_simulate_programs() || !has_program("python3") {
        return;
    }
    for (options, case, expected) in [
        ("-w echo --nodes 1", "wrong-client", "sent a message to \"c999\", which does not exist"),
        ("-w echo --nodes 1", "asserts", "failed its assertion \"all is well\""),
        ("-w lin-kv --nodes 2", "forwards", "with --node-count 2 from n0"),
        (
            "-w lin-kv --node-count 1 --time-limit 1 --rate 30 --availability total",
            "forwards",
            "but 100 % must",
        ),
    ] {
        let (code, text) = with_case(options, case);
        assert!(code == 1 && text.contains(expected), "{case}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn consumers_poll_everything_and_their_committed_offsets_are_judged() {
    if !can_simulate_programs() || !has_program("python3") {
        return;
    }
    let kafka =
        |case| with_case("test -w kafka --node-count 1 --concurrency 2n --time-limit 1 --rate 150", case);
    let (code, text) = kafka("correct");
    assert!(code == 0 && !text.contains("not polled"), "{text}");
    let (code, text) = kafka("commits-ahead");
    assert!(code == 1 && text.contains("skips records"), "{text}");
    let (code, text) = kafka("empty-polls");
    assert!(code == 4 && text.contains("no poll returned a record"), "{text}");
}

/// An operation reconstructed from the exported events.
struct Exported {
    began_us: u64,
    ended_us: u64,
    call: String,
    result: String,
}

fn exported_operations(events: &[Value]) -> Vec<Exported> {
    let of_type = |name: &'static str| events.iter().filter(move |event| event["type"] == name);
    let operation = |end: &Value| {
        let begin =
            of_type("invoke").find(|begin| begin["operations"] == end["operations"]).expect("an invocation");
        let text = end["text"].as_str().and_then(|text| text.split_once(" ends ")?.1.split_once(": "));
        let (call, result) = text.expect("a call and its result");
        let time = |event: &Value| event["at_us"].as_u64().expect("a time");
        Exported { began_us: time(begin), ended_us: time(end), call: call.into(), result: result.into() }
    };
    of_type("complete").map(operation).collect()
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_graded_figures_follow_from_the_exported_events() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let test = "maelstrom test -w broadcast --node-count 3 --time-limit 2 --rate 12 --latency 150 --json";
    let figures = json_of(&with_example(directory.path(), test, "broadcast"))["figures"].clone();
    let events = stdout(&with_example(directory.path(), "export results/latest --to jsonl", "broadcast"));
    let events: Vec<Value> = events.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let is_node = |name: &Value| ["n0", "n1", "n2"].iter().any(|node| name == node);
    let sent = events
        .iter()
        .filter(|event| event["type"] == "send" && is_node(&event["node"]) && is_node(&event["peer"]));
    assert!(
        sent.clone()
            .all(|event| event["arrivals"][0].as_u64() == event["at_us"].as_u64().map(|at| at + 150_000))
    );
    let operations = exported_operations(&events);
    let latency_ms = |add: &Exported| {
        let element = add.call.strip_prefix("add ")?;
        let reads = operations.iter().filter(|operation| operation.call == "read");
        let shows = |read: &&Exported| read.result.split(['[', ']', ',', ' ']).any(|shown| shown == element);
        let known_us = reads.clone().filter(shows).map(|read| read.ended_us).chain([add.ended_us]).min()?;
        let missed_us = reads.filter(|read| !shows(read)).map(|read| read.began_us).max().unwrap_or(0);
        Some(missed_us.saturating_sub(known_us) / 1_000)
    };
    let mut latencies: Vec<u64> = operations.iter().filter_map(latency_ms).collect();
    latencies.sort_unstable();
    let (median, max) = (latencies[latencies.len() / 2], latencies[latencies.len() - 1]);
    assert!(0 < median && median < max, "{latencies:?}");
    assert_eq!(
        [&figures["stable_latency_ms"]["median"], &figures["stable_latency_ms"]["max"]],
        [median, max]
    );
    let per_operation = sent.count() as f64 / operations.len() as f64;
    assert!((figures["messages_per_operation"].as_f64().expect("a number") - per_operation).abs() < 1e-9);
    assert!(
        operations.iter().all(|operation| !["failed", "no response"].contains(&operation.result.as_str()))
    );
    assert_eq!(figures["availability"], json!(1.0));
    let report = fs::read_to_string(directory.path().join("results/latest/report.html")).expect("a report");
    assert!(report.contains(&format!("median {median} ms, largest {max} ms</h3>")));
}

#[test]
#[ignore = "slow: .ci/long programs"]
fn every_listed_exercise_is_solved_by_the_example_node() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let list = stdout(&command::done(directory.path(), "maelstrom"));
    let commands: Vec<_> = list.lines().filter_map(|line| line.strip_prefix("  squall ")).collect();
    assert_eq!(commands.len(), 10);
    let many =
        "maelstrom test -w unique-ids --bin ./node --node-count 100 --time-limit 2 --nemesis partition";
    for line in commands.into_iter().chain([many]) {
        let workload = line.split(' ').nth(3).expect("a workload");
        let options = line.replace("--bin ./node", "").replace("--rate 1000", "--rate 20");
        let output = with_example(directory.path(), &options, workload);
        assert_eq!(output.status.code(), Some(0), "{line}\n{}", stderr(&output));
    }
}

#[test]
fn echo_requests_stay_distinct_after_a_restart() {
    if !can_simulate_programs() || !has_program("python3") {
        return;
    }
    let directory = command::directory();
    fs::write(directory.path().join("faults"), "at 200ms: crash n2 for 100ms").expect("a file");
    let probe = format!("{}/probe.py", crate::common::replicas::SAMPLES);
    let output = command::done(
        directory.path(),
        &format!("run --workload echo --nodes 4 --duration 1s --plan faults -- {probe}"),
    );
    assert!(output.status.success(), "{}", stderr(&output));
}
