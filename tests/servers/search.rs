//! Generated plans find protocol bugs, and the client rules and triggers that they rely on work.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use crate::common::replicas::{Replicas, SAMPLES};

fn standby(mode: &str) -> Option<Replicas> {
    let client = "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}', failed = 503 }";
    Replicas::with_client(2, &format!("{SAMPLES}/standby.py {mode} {{name}}"), "leader = 'I lead'", client)
}

/// Returns the latest run's history.
fn history(servers: &Replicas) -> Vec<Value> {
    servers.file("history.jsonl").lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

/// Runs the latest plan again with other rules.
fn run_with_rules(servers: &Replicas, rules: Value) -> (i32, String) {
    let mut plan: Value = serde_json::from_str(&servers.file("plan.json")).expect("a plan");
    (plan["config"]["rules"], plan["minima"]) = (rules, Value::Null);
    fs::write(servers.0.path().join("plan.json"), plan.to_string()).expect("a file");
    servers.squall("run --plan plan.json --shrink 0s")
}

#[test]
#[ignore = "slow: .ci/run"]
fn partitions_expose_a_deposed_primary() {
    for (mode, seeds, code) in
        [("stale-reads", 10, 1), ("late-reply", 10, 1), ("gives-up", 40, 1), ("correct", 6, 0)]
    {
        let Some(servers) = standby(mode) else { return };
        let (own, text) = servers
            .squall(&format!("soak --nemesis partition --seeds 0..{seeds} --fail-fast --jobs 1 --shrink 0s"));
        assert_eq!((own, text.contains("not linearizable")), (code, code == 1), "{mode}: {text}");
        let lines = servers.file("seeds.jsonl");
        let from_failure = lines.lines().skip_while(|line| !line.contains(r#""verdict":"invalid""#));
        assert!(from_failure.count() <= 1, "a seed started after the failure: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn only_a_patient_client_receives_the_reply_of_a_deposed_primary() {
    let Some(servers) = standby("late-reply") else { return };
    servers.run("at 200ms: isolate n1, clients reach all for 1300ms", "");
    assert_eq!(run_with_rules(&servers, json!({"script_timeout_ms": 300})).0, 0);
    assert_eq!(run_with_rules(&servers, json!({"script_timeout_ms": 3000})).0, 1);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_sticky_client_stays_with_a_server_that_refuses_it_until_the_faults_end() {
    let Some(servers) = standby("correct") else { return };
    servers.run("at 0ms: delay 1ms between servers for 1s", "");
    let refusals = || {
        let scripted =
            history(&servers).into_iter().filter(|line| line["time"].as_u64() < Some(2_000_000_000));
        scripted.filter(|line| line["type"] == "fail" && line["node"] == "n2").count()
    };
    assert!((1..5).contains(&refusals()));
    assert_eq!(run_with_rules(&servers, json!({"sticky_clients": 2})).0, 0);
    assert!(refusals() > 9);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_that_never_answers_again_is_found_although_the_others_do() {
    let soak = "soak --nemesis crash --clients 3 --seeds 0..4 --fail-fast --jobs 1 --shrink 0s";
    let Some(servers) = Replicas::new(3, "stays-away", "") else { return };
    let (code, text) = servers.squall(soak);
    assert!(code == 1 && text.contains("the later requests went only to n3"), "{text}");

    let (code, text) = Replicas::new(3, "correct", "").unwrap().squall(soak);
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_must_answer_again_only_if_the_operator_has_added_it() {
    for (add, code) in [("true", 1), ("false", 0)] {
        let keys = format!("operator = {{ remove = 'true', add = '{add}' }}");
        let Some(servers) = Replicas::new(3, "stays-away", &keys) else { return };
        assert_eq!(servers.run("at 100ms: rejoin n3 for 10ms", "").0, 0);
        let (own, text) = run_with_rules(&servers, json!({"every_server_answers": true}));
        assert_eq!(own, code, "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn servers_that_restart_together_read_different_times() {
    let Some(servers) = Replicas::new(3, "shows-clock", "") else { return };
    let clocks = || {
        let log = servers.file("log.txt");
        log.lines().filter_map(|line| Some(line.split_once("is ahead by")?.1)).collect::<BTreeSet<_>>().len()
    };
    assert_eq!((servers.run("at 100ms: crash-all for 1ms", "").0, clocks()), (0, 3));
}

#[test]
fn successes_during_the_warm_up_do_not_make_a_run_valid() {
    let Some(server) = Replicas::new(1, "correct", "") else { return };
    server.squall("run --nemesis pause --duration 2s --clients 2 --shrink 0s");
    let mut plan: Value = serde_json::from_str(&server.file("plan.json")).expect("a plan");
    let warm_up_ms = plan["config"]["rules"]["warm_up_ms"].as_u64().expect("a warm-up");
    let crash = json!({"crash": {"target": {"server": 0}, "loss": "nothing"}});
    plan["faults"] = json!([{"id": 1, "at_ms": warm_up_ms, "for_ms": 2_000 - warm_up_ms, "fault": crash}]);
    // Under generated faults, the clients would get extra time.
    plan["config"]["nemesis"] = "plan edited".into();
    for (rules, code) in [(json!({"warm_up_ms": warm_up_ms}), 4), (json!({}), 0)] {
        plan["config"]["rules"] = rules;
        fs::write(server.0.path().join("plan.json"), plan.to_string()).expect("a file");
        let (own, text) = server.squall("run --plan plan.json");
        assert_eq!(own, code, "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_run_whose_size_the_seed_chose_has_a_message_limit() {
    let Some(servers) = standby("correct") else { return };
    for (options, has_limit) in [("", true), ("--duration 2s --clients 2", false)] {
        servers.squall(&format!("run --nemesis delay {options}"));
        assert_eq!(servers.file("plan.json").contains("peer_messages_max"), has_limit);
    }
    let (code, text) = run_with_rules(&servers, json!({"peer_messages_max": 4}));
    assert!(code == 3 && text.contains("received more than 4 messages from n"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn targeted_reads_find_the_written_keys_among_many() {
    let Some(servers) = standby("correct") else { return };
    servers.run("at 0ms: delay 1ms between servers for 1s", "");
    let empty_reads = |is_targeted| {
        assert_eq!(run_with_rules(&servers, json!({"key_life_ms": 1, "targeted_reads": is_targeted})).0, 0);
        history(&servers).iter().filter(|line| line["type"] == "ok" && line["value"].is_null()).count()
    };
    assert!(3 * empty_reads(true) < 2 * empty_reads(false));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_fault_can_start_some_time_after_a_write_or_an_operators_step() {
    let Some(server) = Replicas::new(1, "correct", "operator.stop = 'SIGTERM'") else { return };
    let start_ms = |trigger: &str| {
        server.run(&format!("at 1s: stop n1 for 10ms\non {trigger}: pause it for 5ms"), "");
        let is_pause = |line: &Value| line["f"] == "begin" && line["value"] == "pause n1";
        history(&server).into_iter().find(is_pause).expect(trigger)["time"].as_u64().unwrap() / 1_000_000
    };
    let after_write_ms = start_ms("write-acknowledged nth 3");
    let writes = history(&server).into_iter().filter(|line| line["type"] == "ok" && line["f"] == "append");
    let third_ms = writes.map(|line| line["time"].as_u64().unwrap() / 1_000_000).nth(2).unwrap();
    assert!(third_ms.abs_diff(after_write_ms) < 10);
    assert_eq!(start_ms("write-acknowledged nth 3 plus 70ms"), after_write_ms + 70);
    assert!(start_ms("operator-done") > 1_000);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_says_how_many_operator_actions_succeeded() {
    for (mode, words) in
        [("correct", "1 of 1 operator action succeeded"), ("stubborn", "0 of 1 operator action succeeded")]
    {
        let Some(server) = Replicas::new(1, mode, "operator.stop = 'SIGTERM'") else { return };
        fs::write(server.0.path().join("faults"), "at 100ms: stop n1 for 10ms").unwrap();
        let (_, text) =
            server.squall("soak --seed 0 --plan faults --duration 6s --clients 2 --ops 20 --verbose");
        assert!(text.contains(words), "{text}");
    }
}
