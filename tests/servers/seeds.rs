//! Tests that the rules for boots and stalls find the planted bugs that require them.

use std::fs;

use serde_json::{Value, json};

use crate::common::replicas::{CAUSES_ONLY, Replicas, SAMPLES, assert_in_order};

/// Reruns the latest plan with `rule` enabled.
fn again_with_rule(server: &Replicas, rule: &str, shrink: &str) -> (i32, String) {
    let mut plan: Value = serde_json::from_str(&server.file("plan.json")).expect("a plan");
    plan["config"]["rules"] = json!({rule: true});
    fs::write(server.0.path().join("plan.json"), plan.to_string()).expect("a file");
    server.squall(&format!("run --plan plan.json {shrink} --check-determinism"))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_durable_boot_shows_the_bug_behind_an_unsynced_identity() {
    let Some(server) = Replicas::of_command(1, "sh start.sh", "") else { return };
    let script = format!(
        "[ -e id ] || echo 1 >>id; [ -s id ] || {{ echo no identity; exit 1; }}; exec {SAMPLES}/compacting.py no-sync"
    );
    fs::write(server.0.path().join("start.sh"), script).unwrap();
    let (_, text) = server.run("at 900ms: crash n1 losing unsynced for 50ms", "");
    assert_in_order(&text, &["no identity"]);
    let (_, text) = again_with_rule(&server, "durable_boot", CAUSES_ONLY);
    assert_in_order(&text, &["had not synced log", "passes if log survives"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_crash_in_the_first_boot_finds_a_setup_that_cannot_be_repeated() {
    let script = format!(
        "set -e; if [ ! -e done ]; then mkdir a; sync; mkdir b c d e; sync; :>done; sync; fi; exec {SAMPLES}/compacting.py correct"
    );
    for (keys, code) in [("", 1), ("boot_faults = false", 0)] {
        let Some(server) = Replicas::of_command(1, "sh start.sh", keys) else { return };
        fs::write(server.0.path().join("start.sh"), &script).unwrap();
        let (own, text) = server
            .squall("soak --seeds 0..8 --clients 4 --fail-fast --jobs 1 --shrink 0s --check-determinism");
        assert_eq!(own, code, "{text}");
        if code == 1 {
            assert_in_order(&text, &["File exists", "its trigger is ", "-call /create "]);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stall_at_any_call_finds_a_race_around_a_rename() {
    let Some(server) = Replicas::of_command(1, &format!("{SAMPLES}/renaming.py"), "") else { return };
    // Stall locations depend on the Python build, so no single seed finds the race everywhere.
    let finds_the_race = |seed| {
        let (_, text) = server.run("at 0ms: slow n1 by 100000us for 1900ms", &format!("--seed {seed}"));
        assert!(text.starts_with("valid") || text.starts_with("vacuous"), "{text}");
        let (code, text) = again_with_rule(&server, "stalls_anywhere", "--shrink 0s");
        code == 1 && text.contains("the file is away")
    };
    assert!((0..24).any(finds_the_race));
}

#[test]
fn a_server_is_not_blamed_for_clients_whose_pause_outlasts_the_run() {
    let Some(server) = Replicas::compacting("correct", "") else { return };
    server.squall("run --nemesis none --clients 2 --duration 1s");
    let mut plan: Value = serde_json::from_str(&server.file("plan.json")).expect("a plan");
    plan["minima"] = Value::Null;
    // Pausing the first client prevents the final reads. Pausing both also prevents recovery.
    for client in 0..2 {
        plan["script"][client][3]["pause_ms"] = json!(50_000);
        fs::write(server.0.path().join("plan.json"), plan.to_string()).expect("a file");
        let (code, text) = server.squall("run --plan plan.json --shrink 0s");
        assert_eq!(code, 0, "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_error_for_a_client_without_cas_suggests_disabling_it() {
    let script = "from squall_client import Client\nclass Forgetful(Client):\n def write(self, key, value): pass\n def read(self, key): pass\nForgetful().serve()";
    for (key, code, words) in
        [("", 3, "write cas = false in [client]"), ("cas = false", 1, "not linearizable")]
    {
        let client = format!("kind = 'command'\ncommand = 'python3 client.py'\n{key}");
        let Some(server) = Replicas::with_client(1, &format!("{SAMPLES}/compacting.py correct"), "", &client)
        else {
            return;
        };
        fs::write(server.0.path().join("client.py"), script).unwrap();
        let (own, text) = server.squall("run --nemesis none --duration 1s --clients 2 --shrink 0s");
        assert!(own == code && text.contains(words), "{text}");
    }
}
