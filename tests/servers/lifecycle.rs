//! Tests servers that have their own IP addresses, and their lifecycle from setup to restart.

use std::fs;

use crate::common::command::{directory, done, stderr};
use crate::common::needs::{can_simulate_servers, has_program};

const CLIENT: &str =
    "[client]\nkind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
const SCRIPT: &str = concat!("python3 -uS ", env!("CARGO_MANIFEST_DIR"), "/tests/machines/addressed.py");

/// The outcome of `squall run`.
struct Ended {
    code: i32,
    text: String,
    log: String,
    history: String,
    plan: String,
}

fn can_run() -> bool {
    can_simulate_servers() && has_program("python3")
}

/// Runs a cluster configured by the TOML in `keys` under a fault plan.
fn run(keys: &str, plan: &str, options: &str) -> Ended {
    let directory = directory();
    fs::write(directory.path().join("cluster.toml"), format!("{keys}\n{CLIENT}")).expect("a file");
    fs::write(directory.path().join("faults"), plan).expect("a file");
    let faults = match plan.chars().next() {
        None => "--clients 2 --nemesis none",
        Some('{') => "--plan faults",
        Some(_) => "--clients 2 --plan faults",
    };
    let output =
        done(directory.path(), &format!("run --programs cluster.toml --shrink 0s {faults} {options}"));
    let [log, history, plan] = ["log.txt", "history.jsonl", "plan.json"].map(|name| {
        fs::read_to_string(directory.path().join("results/latest").join(name)).unwrap_or_default()
    });
    let text = stderr(&output).split_whitespace().collect::<Vec<_>>().join(" ");
    Ended { code: output.status.code().expect("a code"), text, log, history, plan }
}

fn probe(mode: &str, plan: &str, options: &str) -> Ended {
    let command = format!("command = '{SCRIPT} {mode} {{name}}'");
    run(&format!("nodes = 1\nport = 80\n{command}\nmonitors = {{ nodes = 1, {command} }}"), plan, options)
}

#[test]
#[ignore = "slow: .ci/run"]
fn nodes_have_names_addresses_and_the_same_ports() {
    if can_run() {
        let Ended { code, text, log, .. } = probe("calm", "", "--seed 1 --duration 1s --check-determinism");
        assert!(log.contains("all is as on a network"), "{text}\n{log}");
        assert!(code == 0 && text.contains("n2 tried to reach 10.0.0.77"), "{text}");
    }
}

#[test]
fn in_a_partition_connect_hangs_and_bytes_come_late_or_never() {
    if can_run() {
        let Ended { text, log, plan, .. } = probe("cut", "at 600ms: isolate n1 for 1s", "--duration 3s");
        assert!(log.contains("connect hung: True late\n"), "{text}\n{log}");
        let mut plan: serde_json::Value = serde_json::from_str(&plan).expect("a plan");
        plan["config"]["rules"]["resetting_partitions"] = true.into();
        let Ended { text, log, .. } = probe("cut", &plan.to_string(), "");
        assert!(log.contains("connect hung: True late reset"), "{text}\n{log}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_cluster_is_set_up_checked_and_prepared_in_this_order() {
    if !can_run() {
        return;
    }
    let keys = format!(
        r#"nodes = 2
        port = 80
        files = {{ "conf/name" = "{{name}} {{{{}}}}", only = "{{first:yes|}}" }}
        setup = "sh -c 'cat conf/name >made; head -c 8 /dev/urandom | od -An -x >>made; ln -s made link'"
        command = "sh -c 'echo has $(cat link) $(ls); exec {SCRIPT} idle {{name}}'"
        sidecars = ["sh -c 'sleep {{number}}; echo beside; touch /tmp/up; sleep 99'"]
        ready = "test -e /tmp/up"
        after_start = "sh -c 'test -e /tmp/tried && echo formed || ! touch /tmp/tried'"
        monitors = {{ nodes = 1, command = "sh -c 'echo watches {{each:{{name}}|,}}; exec {SCRIPT} idle n3'" }}"#
    );
    let crashes = "at 100ms: crash n1 losing unsynced for 100ms";
    let Ended { text, log, .. } = run(&keys, crashes, "--duration 500ms");
    let said = |node: &str| -> Vec<&str> {
        log.lines()
            .filter(|line| line.contains(&format!(" {node} ")))
            .filter_map(|line| line.split("stdout: ").nth(1))
            .collect()
    };
    let first = said("n1");
    assert!(
        first[0].starts_with("has n1 {} ") && first[0].ends_with(" conf link made only"),
        "{text}\n{log}"
    );
    assert_eq!(first[1..4], ["beside", "formed", first[0]], "the setup has survived the crash");
    assert!(said("n2")[0].ends_with(" conf link made"), "{log}");
    assert_eq!(said("n3"), ["watches n1,n2"]);
    assert!(log.rfind("n2 INFO output: sidecar 1") < log.find("formed"), "{log}");
    assert_eq!(run(&keys, crashes, "--duration 500ms").log, log, "another process has the same setup");
}

#[test]
#[ignore = "slow: .ci/run"]
fn faults_target_the_self_reported_leader() {
    if can_run() {
        let command = format!(
            "sh -c 'test {{number}} = 2 && (sleep 0.6; echo I lead now) & exec {SCRIPT} idle {{name}}'"
        );
        let keys = format!("nodes = 3\nport = 80\nleader = 'I lead'\ncommand = \"{command}\"");
        let plan = "on leader-elected: pause it for 100ms\nat 900ms: isolate leader for 100ms";
        let Ended { text, history, .. } = run(&keys, plan, "--duration 1200ms");
        assert!(history.contains("pause n2") && history.contains("isolate n2"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_cluster_that_never_forms_is_unknown_and_says_why() {
    if !can_run() {
        return;
    }
    let server = format!("command = '{SCRIPT} idle n1'");
    let cases = [
        (format!("command = '{SCRIPT} local n1'"), "it has not listened on 10.0.0.1:80, only on localhost"),
        (
            format!("{server}\nready = 'ls missing'"),
            "within 1s (`ready_timeout_s`): the command `ready` has not succeeded (it exited with code \
             2; it wrote last: ls:",
        ),
        (format!("{server}\nafter_start = 'sleep 9'"), "the command `after_start` has not finished"),
        (
            "command = \"sh -c 'echo bad flag; exit 2'\"".into(),
            "the cluster never became ready: n1 exited with code 2; it wrote last: bad flag",
        ),
    ];
    for (keys, expected) in cases {
        let Ended { code, text, .. } =
            run(&format!("nodes = 1\nport = 80\nready_timeout_s = 1\n{keys}"), "", "");
        assert!(code == 3 && text.contains(expected), "{code} {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_client_whose_writes_never_succeed_is_no_bug_of_the_server() {
    if can_run() {
        // This server does not support PUT.
        let keys = "nodes = 1\nport = 80\nready_timeout_s = 3\ncommand = 'python3 -m http.server 80'";
        let Ended { code, text, history, .. } = run(keys, "", "--duration 100ms");
        assert_eq!(history, "", "clients begin when the cluster takes writes");
        assert!(
            code == 3 && text.contains("it has not accepted any write") && text.contains("status 501"),
            "{text}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_file_that_cannot_run_is_an_error() {
    if !can_run() {
        return;
    }
    let cases = [
        ("setup = 'ls missing'", "", "cluster.toml: the setup of n1 exited with code 2; it wrote last: ls:"),
        ("setup = 'sleep 999'", "", "the setup of n1 did not finish within 600s"),
        ("port = 80", "--real-time", "`port` needs simulated time"),
    ];
    for (keys, options, expected) in cases {
        let Ended { code, text, .. } = run(&format!("nodes = 1\ncommand = 'true'\n{keys}"), "", options);
        assert!(code == 2 && text.contains(expected), "{code} {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_process_that_ends_is_a_failure_unless_it_starts_again() {
    if !can_run() {
        return;
    }
    let keys = format!(
        "nodes = 1\nport = 80\ncommand = '{SCRIPT} idle n1'\nsidecars = [\"sh -c 'echo up; sleep 0.5; exit 7'\"]"
    );
    let Ended { code, text, .. } = run(&keys, "", "--duration 2s");
    assert!(code == 1 && text.contains("n1 has a sidecar that exited with code 7"), "{code} {text}");
    let Ended { text, log, .. } = run(&format!("{keys}\nrestart = true"), "", "--duration 2s");
    assert!(
        text.contains("exited with code 7, and was restarted") && log.matches("stdout: up").count() > 1,
        "{text}"
    );
}
