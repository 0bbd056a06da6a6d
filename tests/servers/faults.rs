//! Tests targeted server faults: leader targeting, log line triggers, operator actions, and plans generated from seeds.

use serde_json::Value;
use squall_workloads::choice::WorkloadChoice;

use crate::common::replicas::{Replicas, SAMPLES, SERVER, assert_in_order};

#[test]
#[ignore = "slow: .ci/run"]
fn the_leader_is_inferred_from_traffic_unless_a_command_names_it() {
    for (keys, leader) in [("", "n2"), ("leader = { command = 'test {name} = n3' }", "n3")] {
        let Some(servers) = Replicas::new(3, "correct", keys) else { return };
        let (_, text) = servers.run("at 1s: pause leader for 100ms", "");
        assert!(
            servers.file("history.jsonl").contains(&format!("pause {leader} ({leader} leads)")),
            "{text}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_line_of_the_log_triggers_a_fault() {
    let Some(servers) = Replicas::new(3, "correct", "") else { return };
    let plan =
        "at 300ms: crash n3 for 50ms\non log /^cor+ect (starts|#: Ends)$/: pause it for 200ms # a comment";
    let (_, text) = servers.run(plan, "");
    assert!(servers.file("history.jsonl").contains("\"pause n3\""), "{text}");
    let (code, text) = servers.run("on log /a(/: crash it for 1s", "");
    assert!(code == 2 && text.contains("1:8: \"/a(/\" is not a valid regular expression"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_operator_stops_upgrades_and_replaces_servers() {
    let keys = format!(
        "[operator]\nstop = 'SIGTERM'\ntransfer = 'echo hands over'\nremove = 'echo removes {{name}}'\n\
         add = \"sh -c 'test -e asked && echo adds {{name}} || ! touch asked'\"\nupgrade = '{SERVER} new {{name}} n1 n2 n3'"
    );
    let Some(servers) = Replicas::new(3, "old", &keys) else { return };
    let plan = "at 100ms: stop n1 for 100ms\nat 400ms: transfer leader for 1ms\nat 600ms: rejoin n3 for 100ms\n\
        at 1300ms: upgrade n2 for 100ms\nat 1600ms: crash n2 for 50ms";
    let (code, text) = servers.run(plan, "--check-determinism");
    assert!(matches!(code, 0 | 4), "{text}");
    let lines = [
        ("n1", "ends in order"),
        ("n1", "old starts"),
        ("n2", "hands over"),
        ("n3", "removes n3"),
        ("n3", "ends in order"),
        ("n3", "adds n3"),
        ("n3", "old starts"),
        ("n2", "ends in order"),
        ("n2", "new starts"),
        ("n2", "new starts"),
    ];
    let log = servers.file("log.txt");
    let output = log
        .lines()
        .filter_map(|line| Some((line.split_whitespace().nth(2)?, line.split_once("stdout: ")?.1)));
    assert_eq!(output.skip(3).collect::<Vec<_>>(), lines, "{log}");
}

#[test]
fn a_server_that_does_not_stop_is_killed_and_a_missing_command_is_named() {
    let Some(servers) = Replicas::new(1, "stubborn", "operator.stop = 'SIGTERM'") else { return };
    let (_, text) = servers.run("at 100ms: stop n1 for 100ms\nat 1s: upgrade n1 for 100ms", "");
    assert_in_order(&text, &["the fault upgrade did not happen"]);
    let (_, text) = servers.squall("run --plan faults --clients 2 --duration 6s --ops 10");
    assert_in_order(&text, &["n1 did not exit within 5s after `stop`, and was killed"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn seeds_draw_actions_bursts_and_keys_that_are_written_once() {
    let Some(servers) = Replicas::new(1, "correct", "operator.stop = 'SIGTERM'") else { return };
    let file = servers.0.path().join("cluster.toml");
    let text = std::fs::read_to_string(&file).expect("a file");
    std::fs::write(&file, text + "\nread = { get = '/{key}' }\nwrite = { put = '/{key}/{value}' }")
        .expect("a file");
    let experiment = squall_pipeline::programs::experiment_of_build(
        &file.to_string_lossy(),
        &squall_engine::systems::SERVERS.mode(),
        &WorkloadChoice::parse("register"),
    )
    .expect("servers");
    let plans: Vec<Value> =
        (0..100).map(|seed| serde_json::to_value(experiment.spec(seed)).expect("JSON")).collect();
    let count = |has: &dyn Fn(&Value) -> bool| plans.iter().filter(|plan| has(plan)).count();
    let steps = |plan: &Value| plan["script"][0].as_array().cloned().expect("steps");
    let actions = (0..100)
        .filter(|seed| experiment.spec(*seed).faults.iter().any(|planned| planned.fault.name() == "stop"))
        .count();
    let bursts = count(&|plan| {
        steps(plan).iter().filter(|step| step["pause_ms"] == 0).count() * 3 > steps(plan).len()
    });
    let write_once = count(&|plan| plan["config"]["keys"].as_u64() > Some(3));
    assert!(
        [actions, bursts, write_once].iter().all(|count| (15..90).contains(count)),
        "{actions} {bursts} {write_once}"
    );
    assert!((0..100).all(|seed| experiment.for_spec(&experiment.spec(seed)).is_ok()));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stop_is_a_fault_of_processes_and_can_be_selected() {
    let Some(servers) = Replicas::new(1, "correct", "operator.stop = 'SIGTERM'") else { return };
    let (_, text) =
        servers.squall("soak --nemesis stop --seeds 0..2 --clients 4 --duration 2s --vacuous-max 100 --json");
    let summary: Value =
        serde_json::from_str(text.lines().rfind(|line| line.starts_with('{')).expect(&text)).expect("JSON");
    let injected =
        summary["faults"]["process"]["injected"].as_u64().filter(|count| *count >= 6).expect(&text);
    assert_eq!(
        summary["faults"],
        serde_json::json!({ "process": { "injected": injected, "effective": injected } })
    );
    servers.run("at 1s: stop n1 for 100ms\non log /starts/: pause it for 1ms", "");
    assert_in_order(&servers.file("plan.json"), &[r#""schema": 6"#, r#"{"log":"starts"}"#]);
    assert_in_order(&servers.file("plan.json"), &[r#"{"stop":{"target":{"server":0}}}"#]);
    assert_in_order(&servers.squall("replay results/latest").1, &["same run as stored"]);
    let (code, text) = servers.squall("run --nemesis upgrade");
    assert!(code == 2 && text.contains("a command for upgrade in the table [operator]"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn long_seeds_outlast_a_slow_failover_and_a_soak_without_one_says_so() {
    let command = format!("{SAMPLES}/slow_failover.py {{name}}");
    let Some(servers) = Replicas::of_command(2, &command, "leader = 'I lead'") else { return };
    let soak = "soak --nemesis partition --clients 2 --shrink 0s --vacuous-max 100";
    let (code, text) = servers.squall(&format!("{soak} --seeds 0..2 --duration 3s"));
    assert!(code == 0 && text.contains("not tested   a leader change"), "{text}");
    let (code, text) = servers.squall(&format!("{soak} --seeds 0..8 --fail-fast --jobs 1 --verbose"));
    assert!(code == 1 && text.contains("the leader changed"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failover_counts_although_the_new_leader_takes_no_write_alone() {
    let command = format!("{SAMPLES}/slow_failover.py {{name}} declines");
    let Some(servers) = Replicas::of_command(2, &command, "leader = 'I lead'") else { return };
    let (_, text) = servers.squall("soak --nemesis partition --clients 2 --shrink 0s --seeds 0..8 --verbose");
    assert!(text.contains("the leader changed"), "{text}");
}
