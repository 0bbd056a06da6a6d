//! Tests that the versions, watch, lease, queue and convergence workloads pass on a correct server and detect its
//! planted bugs.

use crate::common::replicas::{Replicas, SAMPLES};

fn servers(nodes: u32, bug: &str) -> Option<Replicas> {
    let client = format!("kind = 'command'\ncommand = '{SAMPLES}/guarantees_client.py {{host}}'");
    Replicas::with_client(nodes, &format!("{SAMPLES}/guarantees.py {bug}"), "", &client)
}

/// Asserts that the correct server passes, even when operations time out, and that each bug fails with the expected
/// message.
fn assert_finds(workload: &str, bugs: &[(u32, &str, &str)]) {
    let Some(correct) = servers(1, "correct") else { return };
    std::fs::write(correct.0.path().join("faults"), "at 900ms: pause n1 for 2100ms").unwrap();
    let run = format!("run --workload {workload} --clients 4 --shrink 0s");
    let (code, text) = correct.squall(&format!("{run} --duration 5s --plan faults"));
    assert_eq!(code, 0, "{text}");
    assert!(correct.file("history.jsonl").contains("timed out"));
    for (nodes, bug, words) in bugs {
        let (code, text) =
            servers(*nodes, bug).unwrap().squall(&format!("{run} --duration 2s --nemesis none"));
        assert!(code == 1 && text.contains(words), "{bug}: {text}");
    }
}

#[test]
fn versions_show_a_second_application_and_a_removal_without_effect() {
    assert_finds("versions", &[(1, "applies-twice", "not linearizable"), (1, "keeps-removed", "remove k")]);
}

#[test]
fn watches_show_a_missing_and_a_repeated_event() {
    assert_finds(
        "watch",
        &[(1, "drops-event", "skipped the put of"), (1, "repeats-event", "when it was already at")],
    );
}

#[test]
fn leases_show_an_early_end_and_a_token_that_does_not_fence() {
    assert_finds(
        "lease",
        &[(1, "renews-milliseconds", "ms into the 2 s"), (1, "keeps-token", "got token 1")],
    );
}

#[test]
fn queues_show_a_lost_message_and_a_lost_acknowledgement() {
    assert_finds(
        "queue",
        &[(1, "delivers-once", "no client acknowledged it"), (1, "forgets-ack", "again, after its")],
    );
}

#[test]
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
