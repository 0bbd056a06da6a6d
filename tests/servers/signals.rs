//! Tests that signals which Squall itself receives do not change a run.
//!
//! In a user's test binary, they come from other tests' child processes, from profilers and from job control. Here,
//! `machines/signal_flood.c` sends thousands per second.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::common::command::{self, stderr};
use crate::common::needs::can_take_snapshots;
use crate::common::replicas::{Replicas, SAMPLES};

/// Runs `squall` twice, the second time with signals. Returns the result file `name` of each run.
fn without_and_with_signals(servers: &Replicas, arguments: &str, name: &str) -> [String; 2] {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let library = directory.path().join("signal_flood.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/signal_flood.c");
    let compiled = Command::new("cc")
        .args(["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", source, "-ldl", "-lrt", "-o"])
        .arg(&library)
        .status();
    assert!(compiled.expect("a C compiler").success());

    [None, Some(("LD_PRELOAD", &library))].map(|preload| {
        let _ = fs::remove_dir_all(servers.0.path().join("results"));
        let mut squall = command::squall(servers.0.path(), &format!("{arguments} --shrink 0s cluster.toml"));
        let output = squall.envs(preload).output().expect("it runs");
        let errors = stderr(&output);
        assert!(matches!(output.status.code(), Some(0 | 4)), "{errors}");
        assert!(!errors.contains("cannot be preloaded"), "{errors}");
        servers.file(name)
    })
}

#[test]
fn signals_do_not_refuse_connections_on_a_shared_network() {
    let Some(servers) = Replicas::compacting("correct", "") else { return };
    let cluster = include_str!("../../examples/servers/register.toml")
        .replace("../../target/debug/examples", &command::examples().to_string_lossy());
    fs::write(servers.0.path().join("cluster.toml"), cluster).expect("a file");
    let [calm, flooded] =
        without_and_with_signals(&servers, "run --seed 0 --nemesis none --duration 1s", "history.jsonl");
    assert!(calm.lines().count() > 100, "{calm}");
    assert_eq!(flooded, calm);
}

#[test]
fn signals_do_not_prevent_snapshots() {
    let Some(server) = Replicas::compacting("correct", "").filter(|_| can_take_snapshots()) else { return };
    let soak = "soak --seeds 0..3 --jobs 1 --nemesis none --clients 4 --duration 1s";
    let [calm, flooded] = without_and_with_signals(&server, soak, "seeds.jsonl").map(|text| {
        let lines: Vec<Value> = text.lines().map(|line| line.parse().expect("JSON")).collect();
        assert_eq!(lines[2]["reached"]["servers"]["has_resumed"], true, "{text}");
        lines.iter().map(|line| line["digest"].as_str().expect("a digest").to_owned()).collect::<Vec<_>>()
    });
    assert_eq!(flooded, calm);
}

#[test]
fn signals_do_not_prevent_keepalive_timeouts() {
    let program = format!("{SAMPLES}/runtimes.py keepalive");
    let keys = format!("sidecars = ['{program}']\nmonitors = {{ nodes = 1, command = '{program}' }}");
    let Some(server) = Replicas::compacting("correct", &keys) else { return };
    fs::write(server.0.path().join("faults"), "at 500ms: isolate n2 for 5s").expect("a file");
    let [calm, flooded] =
        without_and_with_signals(&server, "run --seed 0 --plan faults --duration 7s --ops 3", "log.txt");
    assert_eq!(calm.matches("timed out").count(), 2, "{calm}");
    assert_eq!(flooded, calm);
}
