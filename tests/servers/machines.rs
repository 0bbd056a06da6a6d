//! Tests simulated server machines: no traffic bypasses fault injection, a node that never starts prevents a verdict,
//! and diagnostic output is stored.

use std::fs;
use std::path::Path;
use std::time::Duration;

use squall::Trial;
use squall::checker::Verdict;
use squall::programs::{ClusterFile, ServerSystem};
use squall::workloads::{KeyValue, register};

use crate::common::command::{self, stderr};
use crate::common::needs::{can_simulate_programs, has_program};

fn can_run() -> bool {
    can_simulate_programs() && has_program("python3")
}

/// Returns the command that starts the sample server in `mode`.
fn server(mode: &str) -> String {
    format!(
        "python3 -S {}/tests/machines/server.py {mode} {{client-port}} {{number}}",
        env!("CARGO_MANIFEST_DIR")
    )
}

/// Writes a cluster file with these server commands.
fn write_cluster(directory: &Path, commands: &[&str]) {
    let client =
        "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
    let text = format!("nodes = {}\ncommands = {commands:?}\n[client]\n{client}", commands.len());
    fs::write(directory.join("cluster.toml"), text).expect("a file");
}

fn trial(commands: &[&str], nemesis: &str) -> Trial<ServerSystem, KeyValue> {
    let directory = command::directory();
    write_cluster(directory.path(), commands);
    let cluster = ClusterFile::read(&directory.path().join("cluster.toml")).expect("a cluster");
    squall::trial(ServerSystem::new(cluster), register(1))
        .nemesis(nemesis)
        .duration(Duration::from_secs(1))
        .shrink_limit(Duration::ZERO)
}

/// Tries several seeds, and returns the first whose history is not linearizable.
fn failing_seed(trial: &Trial<ServerSystem, KeyValue>) -> Option<u64> {
    let is_found = |seed: &u64| {
        trial.clone().seed(*seed).run().checks.iter().any(|check| check.verdict == Verdict::Invalid)
    };
    (0..12).find(is_found)
}

#[test]
#[ignore = "slow: .ci/run"]
fn partitions_cut_udp_and_ports_that_the_file_does_not_name() {
    if !can_run() {
        return;
    }
    for mode in ["udp", "tcp"] {
        let command = server(mode);
        let without_faults = trial(&[&command, &command], "none").run();
        assert_eq!(
            without_faults.verdict,
            Verdict::Valid,
            "{mode}: {:?} {:?}",
            without_faults.violations,
            without_faults.remarks
        );
        assert!(failing_seed(&trial(&[&command, &command], "isolate")).is_some(), "{mode}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_run_with_a_gap_is_unknown_and_names_it() {
    if !can_run() {
        return;
    }
    let (tcp, unix) = (server("tcp"), server("unix"));
    let silent = "python3 -S -c 'import socket, sys, time; s = socket.create_server((\"\", int(sys.argv[1]))); time.sleep(99)' {client-port}";
    let cases: [(&[&str], _); 4] = [
        (&[&unix, &unix], "a program on n2 uses the Unix socket \"/tmp/link\" of another node"),
        (&[&tcp, "sleep 99"], "n2 never became ready: it has not listened on any port"),
        (&[&tcp, silent], "n2 never became ready: it has responded to none of"),
        (&["sh -c 'echo starting; sleep 99' {client}"], "its client port, 22001; it wrote last: starting"),
    ];
    for (commands, expected) in cases {
        let outcome = trial(commands, "none").run();
        assert_eq!(outcome.verdict, Verdict::Unknown, "{expected}: {:?}", outcome.violations);
        assert!(outcome.remarks[0].contains(expected), "{:?}", outcome.remarks);
    }
}

#[test]
fn a_stored_run_has_the_output_of_its_servers_and_on_request_their_calls() {
    if !can_simulate_programs() {
        return;
    }
    let stored = |level: &str| {
        let directory = command::directory();
        write_cluster(directory.path(), &["sh -c 'echo out; sleep 0.5; printf err >&2; exit 3'"]);
        let mut run =
            command::squall(directory.path(), "run --programs cluster.toml --shrink 0s --nemesis none");
        let output = run.env("SQUALL_LOG", level).output().expect("it runs");
        let read = |name| fs::read_to_string(directory.path().join("results/latest").join(name));
        let log = read("log.txt").unwrap_or_else(|_| panic!("{}", stderr(&output)));
        let record: serde_json::Value =
            serde_json::from_str(&read("run.json").expect("a record")).expect("JSON");
        (log, record["run"]["digest"].as_str().expect("a digest").to_owned())
    };
    let ((log, digest), (calls, same_digest)) = (stored("info"), stored("trace"));
    let lines: Vec<_> =
        log.lines().map(|line| line.trim_start().split_once(" ms ").expect("a time")).collect();
    assert_eq!(
        lines.iter().map(|line| line.1).collect::<Vec<_>>(),
        ["n1 INFO output: server stdout: out", "n1 INFO output: server stderr: err"]
    );
    assert_eq!(lines[1].0.parse::<u64>().expect("a number") / 100, 5);
    assert!(calls.contains(r#"0x4) = 4 "out\n""#) && calls.contains("[3] brk("), "{calls}");
    assert_eq!(digest, same_digest);
}
