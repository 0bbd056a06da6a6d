//! Breakpoints in native servers: code coverage, and stalls at function entries.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::common::command::{directory, done, squall, stderr};
use crate::common::needs::{can_simulate_servers, has_program, skip};
use crate::common::replicas::{Replicas, assert_in_order};
use crate::project::tidy::root;

const CLIENT: &str =
    "kind = 'http'\nincrement = { put = '/{key}/{value}' }\nread_counter = { get = '/{key}' }";
const WITH_LINES: &str = "cc -O2 -g -pthread counter.c";
const GO: &str = "go build -o a.out counter.go";
const SHORT: &str = "--duration 1s --clients 3 --shrink 0s --jobs 1 --verbose";

/// Builds a sample server with `build`, and starts it in `mode` from a shell.
fn counter(build: &str, mode: &str) -> Option<Replicas> {
    let server = Replicas::with_client(1, &format!("sh start.sh {mode}"), "", CLIENT)?;
    let (directory, words): (_, Vec<&str>) = (server.0.path(), build.split(' ').collect());
    has_program(words[0]).then_some(())?;
    let source = words[words.len() - 1];
    fs::copy(root().join("tests/machines").join(source), directory.join(source)).expect("a copy");
    fs::write(directory.join("start.sh"), "exec \"${0%/*}/a.out\" \"$1\"").expect("a file");
    let mut compiler = Command::new(words[0]);
    let output = compiler.args(&words[1..]).env("CGO_ENABLED", "0").current_dir(directory).output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{}", stderr(&output));
    Some(server)
}

/// Returns whether each function of a tracefile has run.
fn functions(lcov: &str) -> BTreeMap<&str, bool> {
    let counts = lcov.lines().filter_map(|line| line.strip_prefix("FNDA:")?.split_once(','));
    counts.map(|(count, name)| (name, count == "1")).collect()
}

/// Returns whether the line of a sample server that contains `text` has run.
fn has_run(lcov: &str, source: &str, text: &str) -> bool {
    let source = fs::read_to_string(root().join("tests/machines").join(source)).expect("a source");
    let prefix = format!("DA:{},", 1 + source.lines().position(|line| line.contains(text)).expect("a line"));
    lcov.lines().find_map(|line| line.strip_prefix(&prefix)).unwrap_or_else(|| panic!("{lcov}")) == "1"
}

fn digests(server: &Replicas) -> Vec<Value> {
    let lines = server.file("seeds.jsonl");
    lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON")["digest"].clone()).collect()
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_names_the_functions_that_never_ran_and_keeps_its_digests() {
    for mode in ["threads", "forks"] {
        let Some(server) = counter(WITH_LINES, mode) else { return };
        let soak = format!("soak --seeds 0..3 --nemesis pause {SHORT}");
        let (code, text) = server.squall(&soak);
        assert_eq!(code, 0, "{text}");
        assert_in_order(&text, &["a.out ran 5 of 7 functions", "never ran", "counter.c: ", "recover"]);
        assert!(server.file("index.html").contains("store_counter"));
        let (lcov, measured) = (server.file("coverage.lcov"), digests(&server));
        let missed: Vec<&str> = functions(&lcov).into_iter().filter(|one| !one.1).map(|one| one.0).collect();
        assert_eq!(missed, ["recover", "store_counter"]);
        assert!(has_run(&lcov, "counter.c", "+= amount") && !has_run(&lcov, "counter.c", "abort();"));

        let (_, text) = server.squall(&format!("{soak} --no-coverage"));
        assert!(!text.contains("coverage") && server.file("coverage.lcov").is_empty(), "{text}");
        assert_eq!((measured.len(), &measured), (3, &digests(&server)));
    }
}

/// Edits the stored coverage of a soak, as if it had run a function that no seed of this server reaches.
fn pretend_to_have_run(soak: &Path, name: &str) {
    let path = soak.join("coverage.json");
    let mut stored: Value = serde_json::from_slice(&fs::read(&path).expect("coverage")).expect("JSON");
    let all = stored["code"]["executables"][0]["files"][0]["functions"].as_array_mut().expect("functions");
    all.iter_mut().find(|function| function["name"] == name).expect("a function")["has_run"] = true.into();
    fs::write(path, stored.to_string()).expect("a file");
}

#[test]
fn a_merge_unites_the_coverage_of_its_shards_and_counts_the_seeds_without_any() {
    let Some(server) = counter(WITH_LINES, "threads") else { return };
    for (shard, option) in ["", "", "--no-coverage"].into_iter().enumerate() {
        server.squall(&format!(
            "soak --seeds 0..3 --shard {shard}/3 --nemesis none {SHORT} {option} --results {shard}"
        ));
    }
    pretend_to_have_run(&server.0.path().join("0/latest"), "recover");
    pretend_to_have_run(&server.0.path().join("1/latest"), "store_counter");
    let text = stderr(&done(server.0.path(), "merge 0/latest 1/latest 2/latest --into merged --verbose"));
    assert_in_order(&text, &["a.out ran 7 of 7 functions", "not recorded for 1 seed"]);
    let lcov = fs::read_to_string(server.0.path().join("merged/coverage.lcov")).expect("a tracefile");
    assert!(lcov.contains("FNH:7\n"), "{lcov}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_resumed_soak_keeps_its_coverage() {
    let Some(server) = counter(WITH_LINES, "threads") else { return };
    let (soak, latest) =
        (format!("soak --seeds 0..1 --nemesis none {SHORT}"), server.0.path().join("results/latest"));
    server.squall(&soak);
    pretend_to_have_run(&latest, "recover");
    fs::remove_file(latest.join("summary.json")).expect("a summary");
    let (_, text) = server.squall(&soak);
    assert_in_order(&text, &["resuming", "a.out ran 6 of 7 functions"]);
    assert!(!text.contains("not recorded"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_says_what_it_cannot_measure() {
    let soak = format!("soak --seeds 0..1 --nemesis none {SHORT}");
    for (build, words) in [
        ("cc -O2 -pthread counter.c", "it has no line information"),
        ("cc -O2 -s -pthread counter.c", "not measured for a.out: it has no function names"),
    ] {
        let Some(server) = counter(build, "threads") else { return };
        assert_in_order(&server.squall(&soak).1, &[words]);
    }
    let Some(server) = Replicas::new(1, "correct", "") else { return };
    assert_in_order(&server.squall(&soak).1, &["not measured for python3", "language runtime"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn breakpoints_decide_no_verdict() {
    for (mode, keys) in [("verifies", ""), ("verifies", "limits.snapshots_mib = 0\n"), ("hesitates", "")] {
        let Some(server) = counter(WITH_LINES, mode) else { return };
        let file = server.0.path().join("cluster.toml");
        fs::write(&file, keys.to_owned() + &fs::read_to_string(&file).expect("a file")).expect("a file");
        // Even the short summary has this warning.
        let options = SHORT.replace(" --verbose", "");
        let (code, text) = server.squall(&format!("soak --seeds 0..2 --nemesis none {options}"));
        assert_eq!(code, 0, "{text}");
        assert_in_order(&text, &["2 valid", "not measured for a.out: a run with breakpoints differed"]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_breakpoints_of_stalls_cause_no_violation() {
    let Some(server) = counter(WITH_LINES, "watches") else { return };
    let (_, text) = server.squall("run --seed 1 --nemesis slow --duration 1s --clients 3 --shrink 0s");
    assert_in_order(&text, &["unknown", "fails only with the breakpoints"]);
}

fn assert_go_has_lines(build: &str) {
    let Some(server) = counter(build, "racy") else { return };
    let (_, text) =
        server.squall("soak --seeds 0..1 --nemesis none --duration 1s --clients 2 --shrink 0s --verbose");
    let lcov = server.file("coverage.lcov");
    assert!(functions(&lcov).keys().all(|name| name.starts_with("main.")), "{lcov}");
    assert!(has_run(&lcov, "counter.go", "= value") && !has_run(&lcov, "counter.go", "complain(err)"));
    assert_in_order(&text, &["never ran", "counter.go: main.complain"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stripped_go_server_has_the_lines_of_its_own_code() {
    assert_go_has_lines("go build -ldflags=-s -o a.out counter.go");
}

/// An external linker moves Go's code, and each version and build mode stores its address in another place.
#[test]
#[ignore = "slow: .ci/long servers"]
fn a_go_server_has_its_lines_however_it_was_linked() {
    let Ok(newer) = std::env::var("SQUALL_NEWER_GO") else { return skip("SQUALL_NEWER_GO is not set") };
    for (go, options) in [
        ("go", "-buildmode=pie"),
        ("go", "-ldflags=-linkmode=external"),
        (&newer, "-ldflags=-linkmode=external"),
        (&newer, "-buildmode=pie -ldflags=-linkmode=external"),
    ] {
        assert_go_has_lines(&format!("env CGO_ENABLED=1 CC=cc {go} build {options} -o a.out counter.go"));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn stalls_at_functions_find_a_race_without_a_system_call() {
    for (build, function) in [(WITH_LINES, "store_counter"), (GO, "main.storeCounter")] {
        let Some(server) = counter(build, "racy") else { return };
        let (code, text) =
            server.squall("soak --seeds 0..20 --nemesis slow --fail-fast --jobs 1 --shrink 80runs");
        assert_eq!(code, 1, "{text}");
        assert_in_order(
            &text,
            &[&format!("stalled before entering {function}"), "passes without that stall"],
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn stalls_at_functions_are_deterministic_and_leave_a_correct_server_valid() {
    let Some(server) = counter(WITH_LINES, "forks") else { return };
    let options = "--seed 1 --nemesis slow --duration 1s --clients 3";
    // The first run has the breakpoints of code coverage as well, and the second one does not.
    let (code, text) = server.squall(&format!("soak {options} --check-determinism --verbose"));
    assert!(code == 0 && text.contains("a.out ran 5 of 7 functions"), "{text}");
    server.squall(&format!("run {options}"));
    assert_in_order(&server.file("log.txt"), &["before entering "]);
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn a_soak_of_etcd_names_its_snapshot_handler_unless_a_follower_receives_a_snapshot() {
    if !can_simulate_servers() || !has_program("etcd") || !has_program("genhtml") {
        return;
    }
    let (directory, file) = (directory(), root().join("examples/known-bugs/etcd-snapshots.toml"));
    // A server that has restarted lacks the log entries before its snapshot.
    let restarts = "at 7s: crash n1 for 20ms\nat 7s: crash n2 for 20ms";
    for (outage, is_named) in [("", true), ("at 10ms: crash n3 for 9s", false)] {
        fs::write(directory.path().join("faults"), format!("{outage}\n{restarts}")).expect("a file");
        let soak = format!("soak {} --plan faults --duration 11s --seeds 0..1 --verbose", file.display());
        let text = stderr(&done(directory.path(), &soak));
        assert!(text.contains("raft/raft.go: ") && text.contains("handleSnapshot") == is_named, "{text}");
    }
    let mut genhtml = Command::new("genhtml");
    genhtml.args(["--no-source", "results/latest/coverage.lcov", "-o", "html"]).current_dir(directory.path());
    let output = genhtml.output().expect("it runs");
    assert!(output.status.success() && output.stderr.is_empty(), "{}", stderr(&output));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_signal_does_not_hide_a_failure_that_only_a_run_with_breakpoints_has_shown() {
    for signal in ["TERM", "HUP"] {
        let Some(server) = counter(WITH_LINES, "threads") else { return };
        fs::write(server.0.path().join("faults"), "at 900ms: crash n1 losing unsynced for 10ms")
            .expect("a file");
        let mut soak =
            squall(server.0.path(), &format!("soak cluster.toml --plan faults --seeds 0..1 {SHORT}"));
        let mut child = soak.stderr(Stdio::piped()).spawn().expect("it starts");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.contains(", stored in ")), "the server never syncs its counters");
        assert!(
            Command::new("kill").args(["-s", signal, &child.id().to_string()]).status().unwrap().success()
        );
        let text = lines.collect::<Vec<_>>().join("\n");
        child.wait().expect("it ends");
        // The confirmation may have been quicker than the signal.
        assert!(text.contains("1 invalid") || text.contains("1 unknown"), "{text}");
        let junit = server.file("junit.xml");
        assert!(junit.contains("<failure") || junit.contains("seed 0x0 failed while breakpoints"), "{junit}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_coverage_of_a_rust_server_omits_the_crates_inside_the_standard_library() {
    if !can_simulate_servers() {
        return;
    }
    let directory = directory();
    let mut compiler = Command::new("rustc");
    compiler.args(["-g", "--edition=2024"]).arg(root().join("examples/register_server.rs"));
    assert!(compiler.current_dir(&directory).status().expect("it runs").success());
    let cluster = fs::read_to_string(root().join("examples/servers/register.toml")).expect("the example");
    fs::write(directory.path().join("cluster.toml"), cluster.replace("../../target/debug/examples", "."))
        .expect("a file");
    let output = done(directory.path(), &format!("soak cluster.toml --seeds 0..1 --nemesis none {SHORT}"));
    assert!(output.status.success(), "{}", stderr(&output));
    let lcov = fs::read_to_string(directory.path().join("results/latest/coverage.lcov")).expect("a file");
    let sources: Vec<&str> = lcov.lines().filter(|line| line.starts_with("SF:")).collect();
    assert!(matches!(sources[..], [only] if only.ends_with("/register_server.rs")), "{sources:?}");
}
