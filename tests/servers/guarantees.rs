//! Tests that the versions, watch, lease, queue and convergence workloads pass on a correct server and detect its
//! planted bugs.

use crate::common::replicas::{Replicas, SAMPLES};

fn servers(nodes: u32, bug: &str, keys: &str) -> Option<Replicas> {
    let client = format!("kind = 'command'\ncommand = '{SAMPLES}/guarantees_client.py {{host}}'");
    Replicas::with_client(nodes, &format!("{SAMPLES}/guarantees.py {bug}"), keys, &client)
}

/// Asserts that the correct server passes, even when operations time out, and that each bug fails with the expected
/// message.
fn assert_finds(workload: &str, bugs: &[(u32, &str, &str)]) {
    assert_finds_with("", workload, bugs);
}

/// Like `assert_finds`, with additional keys in the cluster file.
fn assert_finds_with(keys: &str, workload: &str, bugs: &[(u32, &str, &str)]) {
    let Some(correct) = servers(1, "correct", keys) else { return };
    std::fs::write(correct.0.path().join("faults"), "at 900ms: pause n1 for 2100ms").unwrap();
    let run = format!("run --workload {workload} --clients 4 --shrink 0s");
    let (code, text) = correct.squall(&format!("{run} --duration 5s --plan faults"));
    assert_eq!(code, 0, "{text}");
    assert!(correct.file("history.jsonl").contains("timed out"));
    for (nodes, bug, words) in bugs {
        let (code, text) =
            servers(*nodes, bug, keys).unwrap().squall(&format!("{run} --duration 2s --nemesis none"));
        assert!(code == 1 && text.contains(words), "{bug}: {text}");
    }
}

#[test]
fn a_stored_plan_runs_with_its_own_workload_and_not_with_that_of_the_cluster_file() {
    let Some(server) = servers(1, "correct", "workload = 'versions'") else { return };
    let (code, text) = server.squall("run --workload lease --clients 3 --duration 2s --nemesis none");
    assert_eq!(code, 0, "{text}");
    let (code, text) = server.squall("run --plan results/latest/plan.json");
    assert!(code == 0 && text.contains("valid: lease"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn versions_show_a_second_application_and_a_removal_without_effect() {
    assert_finds("versions", &[(1, "applies-twice", "not linearizable"), (1, "keeps-removed", "remove k")]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn watches_show_a_missing_and_a_repeated_event() {
    assert_finds(
        "watch",
        &[(1, "drops-event", "skipped the put of"), (1, "repeats-event", "when it was already at")],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn leases_show_an_early_end_and_a_token_that_does_not_fence() {
    assert_finds(
        "lease",
        &[(1, "renews-milliseconds", "ms into the 2 s"), (1, "keeps-token", "got token 1")],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn queues_show_a_lost_message_and_a_lost_acknowledgement() {
    assert_finds(
        "queue",
        &[(1, "delivers-once", "no client acknowledged it"), (1, "forgets-ack", "again, after its")],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn convergence_shows_servers_that_differ_and_a_value_from_nowhere() {
    // Two of these servers never speak to each other.
    assert_finds(
        "convergence",
        &[(2, "correct", "15 s after the last write"), (1, "garbles", "no client had stored")],
    );
}

#[test]
fn leases_require_a_client_program() {
    let Some(server) = Replicas::new(1, "correct", "") else { return };
    let (code, text) = server.squall("run --workload lease");
    assert!(code == 2 && text.contains(r#"needs a [client] of kind = "command""#), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn store_wide_revisions_must_increase_across_keys_and_removals() {
    let words = "after the store had reached revision";
    let bugs = [(1, "counts-per-key", words), (1, "reuses-removal-revision", words)];
    assert_finds_with("capabilities.store_wide_revisions = true", "versions", &bugs);
}

#[test]
#[ignore = "slow: .ci/run"]
fn open_watches_show_a_gap_and_a_missing_removal() {
    assert_finds_with(
        "capabilities = { open_watches = true, watch_removals = true, store_wide_revisions = true }",
        "watch",
        &[(1, "open-watch-skips", "and skipped the"), (1, "drops-removal", "skipped the removal")],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn queues_show_a_forgotten_late_acknowledgement() {
    let bugs =
        [(1, "forgets-late-ack", "again, after its"), (1, "delivers-once", "no client acknowledged it")];
    assert_finds_with("capabilities.late_acks = true", "queue", &bugs);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_final_reads_wait_for_the_redelivery_timeout() {
    for (keys, expected) in [("", 0), ("capabilities.redelivery_timeout_s = 5", 1)] {
        let Some(server) = servers(1, "redelivers-after-30s", keys) else { return };
        let (code, text) =
            server.squall("run --workload queue --clients 4 --duration 2s --nemesis none --shrink 0s");
        assert_eq!(code, expected, "{text}");
    }
}

/// Runs the cluster's workload without faults, and then the same plan with large values.
fn run_with_large_values(server: &Replicas) -> (i32, String) {
    server.squall("run --clients 4 --duration 2s --nemesis none --shrink 0s");
    let mut plan: serde_json::Value = serde_json::from_str(&server.file("plan.json")).unwrap();
    plan["config"]["workload_settings"]["large_values"] = true.into();
    std::fs::write(server.0.path().join("large.json"), plan.to_string()).unwrap();
    server.squall("run --plan large.json --shrink 0s")
}

#[test]
#[ignore = "slow: .ci/run"]
fn large_values_show_truncation_if_the_cluster_file_allows_them() {
    let large = "value_bytes_max = 100_000";
    for (workload, bug, keys, expected) in [
        ("register", "correct", large, 0),
        ("register", "truncates", "", 0),
        ("register", "truncates", large, 1),
        ("queue", "correct", large, 0),
        ("queue", "truncates", large, 1),
    ] {
        let Some(server) = servers(1, bug, &format!("workload = '{workload}'\n{keys}")) else { return };
        let (code, text) = run_with_large_values(&server);
        assert_eq!(code, expected, "{workload}, {bug}: {text}");
        let history = server.file("history.jsonl");
        assert_eq!(history.contains("corrupt-4096-bytes"), expected == 1);
        assert!(history.lines().all(|line| line.len() < 1_000 && !line.contains("timed out")));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_built_in_client_sends_values_that_exceed_the_receive_buffer() {
    let client = "kind = 'http'\nread = { get = '/{key}' }\nwrite = { put = '/{key}', form = '{value}' }";
    let command = format!("{SAMPLES}/blobs.py");
    let Some(server) = Replicas::with_client(1, &command, "value_bytes_max = 300_000", client) else {
        return;
    };
    let (code, text) = run_with_large_values(&server);
    assert_eq!(code, 0, "{text}");
    assert!(!server.file("history.jsonl").contains("timed out"));
}
