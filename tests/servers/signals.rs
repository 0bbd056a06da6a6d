//! Tests that signals which Squall itself receives or ignores do not change a run.
//!
//! In a user's test binary, signals come from other tests' child processes, from profilers and from job control. Here,
//! `machines/signal_flood.c` sends thousands per second.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::common::command::{self, stderr};
use crate::common::needs::{can_simulate_servers, can_take_snapshots};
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

/// Writes the cluster file of the example register server, whose nodes share a network, with the TOML in `keys`.
fn register_servers(keys: &str) -> Option<Replicas> {
    let cluster = include_str!("../../examples/servers/register.toml")
        .replace("../../target/debug/examples", &command::examples().to_string_lossy());
    let directory = command::directory();
    fs::write(directory.path().join("cluster.toml"), format!("{keys}\n{cluster}")).expect("a file");
    can_simulate_servers().then_some(Replicas(directory))
}

#[test]
#[ignore = "slow: .ci/run"]
fn signals_do_not_refuse_connections_on_a_shared_network() {
    let Some(servers) = register_servers("") else { return };
    let [calm, flooded] =
        without_and_with_signals(&servers, "run --seed 0 --nemesis none --duration 1s", "history.jsonl");
    assert!(calm.lines().count() > 100, "{calm}");
    assert_eq!(flooded, calm);
}

#[test]
#[ignore = "slow: .ci/run"]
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
#[ignore = "slow: .ci/run"]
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

#[test]
#[ignore = "slow: .ci/run"]
fn signals_do_not_close_the_output_of_programs_in_real_time() {
    let sidecar = r#"sidecars = ['sh -c "sleep 0.1; echo still open; sleep 600"']"#;
    let Some(servers) = register_servers(sidecar) else { return };
    for log in without_and_with_signals(&servers, "run --real-time --nemesis none --duration 2s", "log.txt") {
        assert!(log.contains("still open"), "{log}");
    }
}

/// `nohup` ignores `SIGHUP`, and a script's background job ignores `SIGINT` and `SIGQUIT`.
#[test]
fn servers_do_not_inherit_ignored_signals() {
    let sidecar = r#"sidecars = ['sh -c "grep SigIgn /proc/self/status; sleep 600"']"#;
    let Some(servers) = register_servers(sidecar) else { return };
    let squall = command::squall(servers.0.path(), "run --nemesis none --duration 1s cluster.toml");
    let ignoring = ["sh", "-c", r#"trap '' HUP INT QUIT USR1 64; exec "$@""#, "sh"];
    let output = command::wrapped(&ignoring, &squall).output().expect("it runs");
    assert!(output.status.success(), "{}", stderr(&output));
    let log = servers.file("log.txt");
    let masks: Vec<_> = log.lines().filter(|line| line.contains("SigIgn")).collect();
    assert!(masks.len() == 3 && masks.iter().all(|line| line.ends_with(&"0".repeat(16))), "{log}");
}
