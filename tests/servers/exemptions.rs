//! An exemption covers one server while its reason lasts, and a correct system is neither invalid nor vacuous.

use std::fs;

use serde_json::Value;

use super::ledger::{DELAY, LOCAL_READS, ledger, soak_with};

const OPERATOR: &str = "operator = { remove = 'true', add = 'true' }";
const TERM_RULE: &str =
    r"log_rules.terms = { pattern = 'term (?<term>\d+)', never_decreases = 'term', after_crash = 'keep' }";

#[test]
#[ignore = "slow: .ci/run"]
fn replicas_are_compared_without_the_server_that_is_no_member() {
    // n3 diverges. It counts once it has been added again, and n2's absence does not excuse it.
    let cases = [("true", "n3", 1), ("false", "n2", 1), ("false", "n3", 0)];
    for (add, server, expected) in cases {
        let keys = format!("{LOCAL_READS}\n{}", OPERATOR.replace("add = 'true'", &format!("add = '{add}'")));
        let Some(servers) = ledger(3, "skips", &keys) else { return };
        let (code, text) = servers.run(&format!("at 100ms: rejoin {server} for 50ms"), "");
        assert!(code == expected && !text.contains("not tested"), "{server} added by {add}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_with_a_corrupt_disk_may_stay_down_while_the_others_are_compared() {
    let Some(servers) = ledger(3, "fussy", &format!("{LOCAL_READS}\nready = 'true'")) else { return };
    let (code, text) = servers.run("at 200ms: failed-sync-restart n3 for 400ms", "");
    assert!(code == 0 && !text.contains("not tested"), "{text}");
    assert!(servers.file("log.txt").contains("restore this server"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_rule_forgets_only_the_server_whose_disk_was_lost_and_only_once() {
    let rule = r"log_rules.grows = { pattern = 'entry (?<index>\d+)', never_decreases = 'index', after_crash = 'keep' }";
    let keys = format!("{rule}\n{TERM_RULE}\nsurvives = 'wipe,lying-sync'");
    let lost_entries = "at 500ms: crash n1 losing unsynced for 20ms";
    for (flaw, plan, is_broken) in [
        ("correct", "at 100ms: lying-sync n1 for 400ms".to_owned(), false),
        ("correct", "at 300ms: wipe n1 for 20ms".to_owned(), false),
        ("no-sync", format!("at 100ms: wipe n3 for 20ms\n{lost_entries}"), true),
        ("no-sync", format!("at 10ms: wipe n1 for 20ms\n{lost_entries}"), true),
    ] {
        let Some(servers) = ledger(3, flaw, &keys) else { return };
        let (_, text) = servers.run(&plan, "");
        assert_eq!(servers.file("run.json").contains("rule-grows"), is_broken, "{plan}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_declared_outage_is_required_whatever_calibration_shows() {
    let flags = "--nemesis crash --duration 2500ms --clients 3 --seeds 0..1";
    for (flaw, expected) in [("correct", 0), ("needs-all", 1)] {
        let Some(servers) = ledger(3, flaw, "may_be_down = ['n2', 'n3']\nrecovery_timeout_s = 2") else {
            return;
        };
        let (code, text, _) = soak_with(&servers, flags);
        assert!(code == expected && !text.contains("availability during"), "{flaw}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_declared_outage_must_not_stop_writes_while_it_is_the_only_fault() {
    let outage = "at 100ms: crash n1 for 20ms\nat 800ms: crash n3 for 900ms";
    let with_skew = format!("{outage}\nat 700ms: clock-jump n2 by 5ms for 1100ms");
    let [pause, isolation] =
        ["pause", "isolate"].map(|fault| outage.replace("crash n3", &format!("{fault} n3")));
    for (flaw, may_be_down, plan, expected, words) in [
        ("needs-all", "['n3']", outage, 1, "no other fault than \"crash n3\", no write succeeded"),
        ("needs-all", "['n3']", &pause, 1, "no other fault than \"pause n3\", no write succeeded"),
        ("needs-all", "['n3']", &isolation, 1, "no other fault than \"isolate n3\", no write succeeded"),
        ("correct", "['n3']", outage, 0, ""),
        ("correct", "['n3']", &isolation, 0, ""),
        ("needs-all", "['n2']", outage, 0, "other servers than may be down"),
        ("needs-all", "['n3']", &with_skew, 0, "another fault was active"),
    ] {
        let Some(servers) = ledger(3, flaw, &format!("may_be_down = {may_be_down}\nrecovery_timeout_s = 2"))
        else {
            return;
        };
        let (code, text) = servers.run(plan, "");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(code == expected && text.contains(words), "{flaw}, {may_be_down}, {plan}: {text}");
        assert_eq!(text.contains("no write succeeded"), code == 1, "{text}");
        assert_eq!(text.contains("availability during"), code == 0 && flaw != "correct", "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_storm_does_not_excuse_a_tolerated_outage() {
    let Some(correct) = ledger(3, "correct", "may_be_down = ['n3']") else { return };
    correct.run("at 300ms: crash n3 for 1500ms", "");
    // A written plan has no limit on messages, unlike that of a seed.
    let mut plan: Value = serde_json::from_str(&correct.file("plan.json")).expect("a plan");
    plan["config"]["rules"]["limits_repeats"] = true.into();
    let Some(servers) = ledger(3, "alarms", "may_be_down = ['n3']") else { return };
    fs::write(servers.0.path().join("storm.json"), plan.to_string()).expect("a file");
    let (code, text) = servers.squall("run --plan storm.json --shrink 0s");
    assert!(code == 1 && servers.file("run.json").contains("It went on, and with no other fault"), "{text}");
}

#[test]
fn an_outage_lasts_until_a_write_succeeds_and_the_later_faults_wait() {
    let Some(servers) = ledger(3, "waits", "may_be_down = ['n3']\nrecovery_timeout_s = 3") else { return };
    let (code, text) = servers.run("at 200ms: crash n3 for 1300ms\nat 1600ms: pause n2 for 10ms", "");
    assert!(code == 0 && !text.contains("availability during"), "{text}");
    let history = servers.file("history.jsonl");
    let lines: Vec<Value> = history.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let faults = lines.iter().filter(|line| line["process"] == "nemesis");
    let times_ms: Vec<_> = faults.map(|line| line["time"].as_u64().expect("a time") / 1_000_000).collect();
    let [crash, restart, pause, _] = times_ms[..] else { panic!("{history}") };
    assert!(restart - crash > 1_500 && pause - restart == 100, "{times_ms:?}");
}

#[test]
fn a_declared_outage_that_no_fault_causes_is_not_tested() {
    let Some(servers) = ledger(3, "correct", "may_be_down = ['n3']") else { return };
    let (code, text, _) = soak_with(&servers, "--nemesis delay --duration 500ms --clients 3 --seeds 0..1");
    assert!(code == 0 && text.contains("`may_be_down` needs crashes"), "{text}");
}

#[test]
fn a_write_must_succeed_between_faults_although_reads_do() {
    let Some(server) = ledger(1, "read-only", "recovery_timeout_s = 1") else { return };
    let (code, text) = server.run("at 1900ms: crash n1 for 10ms", "");
    assert!(
        code == 1 && server.file("run.json").contains("no fault was active, but no write succeeded"),
        "{text}"
    );
}

#[test]
fn a_saved_plan_is_vacuous_without_the_check_that_failed() {
    let Some(servers) = ledger(3, "skips", LOCAL_READS) else { return };
    assert_eq!(servers.run(DELAY, "").0, 1);
    assert_eq!(servers.squall("replay results/latest --save saved").0, 1);
    let cluster = servers.0.path().join("cluster.toml");
    fs::write(
        &cluster,
        fs::read_to_string(&cluster).unwrap().replace("replicas.client", "# replicas.client"),
    )
    .unwrap();
    let saved = fs::read_dir(servers.0.path().join("saved")).unwrap().next().expect("a plan").unwrap().path();
    let (code, text) = servers.squall(&format!("replay {}", saved.display()));
    assert!(code == 4 && text.contains("or delete the plan"), "{text}");
}

#[test]
fn a_run_is_vacuous_only_for_a_reason_that_the_user_can_fix() {
    let Some(server) = ledger(1, "correct", "") else { return };
    let cases = [
        // The clients have no time for most of their operations.
        ("at 0ms: slow-sync n1 by 200ms for 2s", 0),
        // The server is down for most of the plan, but has served after a fault.
        ("at 10ms: crash n1 for 1600ms", 0),
        ("at 10ms: crash n1 for 1990ms", 4),
        ("on log /never written/: pause n1 for 5ms", 4),
    ];
    for (plan, expected) in cases {
        let (code, text) = server.run(plan, "");
        assert_eq!(code, expected, "{plan}: {text}");
    }
}

/// A service that raises an exception in its second life, before or after it listens.
const RESTARTED: &str = "import os, socket, sys, time
lives = os.path.getsize('lives') if os.path.exists('lives') else 0
with open('lives', 'a') as file:
    file.write('.')
for step in ('before', 'listen', 'after'):
    if step == 'listen':
        listener = socket.create_server(('', 80))
    elif (lives, step) == (1, sys.argv[1]):
        raise ValueError('duplicate key\\nDETAIL: it exists')
time.sleep(1e6)";

#[test]
#[ignore = "slow: .ci/run"]
fn an_exception_counts_once_the_restarted_service_is_ready_again() {
    for (moment, expected) in [("before", 0), ("after", 1)] {
        let Some(servers) = ledger(1, "correct", "") else { return };
        let role = format!("{{ command = 'python3 -S service.py {moment}', restart = true }}");
        let cluster = format!("port = 80\nfail_on = ['uncaught-exception']\nroles.api = {role}");
        fs::write(servers.0.path().join("cluster.toml"), cluster).unwrap();
        fs::write(servers.0.path().join("service.py"), RESTARTED).unwrap();
        let (code, text) = servers.run("at 100ms: crash api for 10ms", "");
        assert_eq!(code, expected, "{moment}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stop_ends_before_the_checks_and_its_signal_is_no_crash() {
    let cases = [
        ("echo panic: survived; exec sleep 1000", 0),
        // The service ignores the signal for its whole grace period, and cannot start again.
        ("trap : TERM; mkdir lock || exit 1; while :; do sleep 1000; done", 1),
    ];
    for (script, expected) in cases {
        let Some(servers) = ledger(1, "correct", "") else { return };
        let role = format!("{{ command = \"sh -c '{script}'\", ready = 'true', stop_grace_period_s = 60 }}");
        fs::write(
            servers.0.path().join("cluster.toml"),
            format!("workload = 'health'\nroles.worker = {role}"),
        )
        .unwrap();
        let (code, text) = servers.run("at 100ms: stop worker for 100ms", "");
        assert_eq!(code, expected, "{script}: {text}");
    }
}
