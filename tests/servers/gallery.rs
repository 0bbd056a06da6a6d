//! Tests the real servers in `examples/servers`. Each must pass without faults, serve on every node, and be
//! deterministic under all faults.

use std::collections::BTreeSet;
use std::fs;

use crate::common::command::{directory, done, stderr};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::project::tidy::root;

fn assert_runs(name: &str, program: &str) {
    assert_nodes_run(name, program, 3);
}

fn assert_nodes_run(name: &str, program: &str, nodes: usize) {
    if !can_simulate_servers() || !has_program(program) {
        return;
    }
    let directory = directory();
    let file = root().join("examples/servers").join(name);
    let run =
        |options| done(directory.path(), &format!("run --programs {} --shrink 0s {options}", file.display()));
    let without_faults = run("--nemesis none --duration 2s");
    assert_eq!(without_faults.status.code(), Some(0), "{}", stderr(&without_faults));
    let history =
        fs::read_to_string(directory.path().join("results/latest/history.jsonl")).expect("a history");
    let events = history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
    let serving: BTreeSet<_> =
        events.filter(|event| event["type"] == "ok").map(|event| event["node"].to_string()).collect();
    assert_eq!(serving.len(), nodes, "{serving:?}");
    // Faults may expose real bugs in the server. Exit code 5 means nondeterminism, and 3 means a simulation gap.
    let with_faults = run("--duration 4s --clients 5 --check-determinism");
    assert!(matches!(with_faults.status.code(), Some(0 | 1 | 4)), "{}", stderr(&with_faults));
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_etcd() {
    assert_runs("etcd.toml", "etcd");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_zookeeper() {
    assert_runs("zookeeper.toml", "java");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_nats() {
    assert_runs("nats.toml", "nats-server");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_valkey() {
    assert_runs("valkey.toml", "valkey-sentinel");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_consul() {
    assert_runs("consul.toml", "consul");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_postgres() {
    assert_nodes_run("postgres.toml", "postgres", 2);
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn postgres_at_read_committed_is_not_serializable() {
    if can_simulate_servers() && has_program("postgres") {
        let file = root().join("examples/servers/postgres-read-committed.toml");
        let run = format!("run --programs {} --shrink 0s --nemesis none --duration 2s", file.display());
        let text = stderr(&done(directory().path(), &run));
        assert!(text.contains("invalid: transactions are not serializable"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_galera() {
    assert_runs("galera.toml", "mariadbd");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn the_gallery_has_each_guarantee() {
    for workload in ["versions", "watch", "lease"] {
        assert_runs(&format!("etcd-guarantees.toml --workload {workload}"), "etcd");
    }
    assert_runs("nats-queue.toml", "nats-server");
    assert_nodes_run("redis-queue.toml", "redis-server", 1);
    assert_runs("etcd-local-reads.toml --workload convergence", "etcd");
}
