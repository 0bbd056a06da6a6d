//! Tests that busy loops end, and that the kernel's randomness and real-time timers do not reach programs.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::{can_simulate_servers, has_program};

const MACHINES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines");
const CLIENT: &str =
    "[client]\nkind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";

fn can_run() -> bool {
    can_simulate_servers() && has_program("python3")
}

fn python(case: &str) -> String {
    format!("python3 -S {MACHINES}/runtimes.py {case}")
}

/// Runs a program next to a server on n1, and returns its observations. If there are faults, it also runs on n2.
fn observe(program: &str, faults: Option<&str>) -> Vec<String> {
    let directory = command::directory();
    let (monitors, options) = match faults {
        Some(_) => {
            (format!("monitors = {{ nodes = 1, command = '{program}' }}"), "--plan faults --duration 7s")
        }
        None => (String::new(), "--nemesis none --duration 2s"),
    };
    let server = format!("nodes = 1\nport = 80\ncommand = 'python3 -S {MACHINES}/behaviors.py correct'");
    let cluster = format!("{server}\nsidecars = ['{program}']\n{monitors}\n{CLIENT}");
    fs::write(directory.path().join("cluster.toml"), cluster).expect("a file");
    fs::write(directory.path().join("faults"), faults.unwrap_or_default()).expect("a file");
    let output = command::done(directory.path(), &format!("run cluster.toml {options} --ops 3 --shrink 0s"));
    assert!(matches!(output.status.code(), Some(0 | 4)), "{}{}", stdout(&output), stderr(&output));
    let log = fs::read_to_string(directory.path().join("results/latest/log.txt")).unwrap_or_default();
    log.lines().filter_map(|line| Some(line.split_once("observed: ")?.1.to_owned())).collect()
}

#[track_caller]
fn observe_twice(program: &str) -> Vec<String> {
    let [first, second] = [(); 2].map(|()| observe(program, None));
    assert_eq!(first, second);
    first
}

/// Returns the observations of a case in `loops.c`.
fn loops(case: &str) -> Vec<String> {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let program = directory.path().join("loops");
    let compiled = Command::new("cc")
        .args(["-O", "-pthread", &format!("{MACHINES}/loops.c"), "-o"])
        .arg(&program)
        .status();
    assert!(compiled.expect("a C compiler").success());
    observe_twice(&format!("{} {case}", program.display()))
}

#[test]
#[ignore = "slow: .ci/run"]
fn calibration_loops_end_with_every_clock() {
    if can_run() {
        assert_eq!(loops("clocks").len(), 5);
    }
}

#[test]
fn a_busy_wait_with_exponential_backoff_ends_and_lets_other_threads_run() {
    if can_run() {
        assert_eq!(loops("backoff").len(), 2);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_calibration_loop_ends_in_an_interpreter() {
    if can_run() {
        assert_eq!(observe_twice(&python("calibration")).len(), 1);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_loop_that_takes_a_lock_lets_other_threads_have_it() {
    if can_run() {
        assert_eq!(loops("locks").len(), 4);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_burst_within_a_machine_arrives_at_once() {
    if can_run() {
        assert_eq!(observe(&python("burst"), None), ["100"; 4]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn all_sockets_of_a_shared_port_get_the_same_traffic_in_every_run() {
    if can_run() {
        let receivers = observe_twice(&python("shared_port"));
        let counts: Vec<_> =
            receivers.iter().map(|line| line.chars().collect::<BTreeSet<_>>().len()).collect();
        assert_eq!(counts, [4, 3].repeat(4));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_snapshot_keeps_the_order_of_listeners_that_share_a_port() {
    if !can_run() {
        return;
    }
    let directory = command::directory();
    let cluster = format!("nodes = 1\nport = 80\ncommand = '{}'\n{CLIENT}", python("workers"));
    fs::write(directory.path().join("cluster.toml"), cluster).expect("a file");
    let soak = "soak cluster.toml --seeds 0..3 --jobs 1 --nemesis none --clients 4 --duration 500ms --check-determinism -v";
    let output = command::done(directory.path(), soak);
    let text = stdout(&output) + &stderr(&output);
    assert!(output.status.success() && !text.contains("no snapshot"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_lists_of_interfaces_and_addresses_are_the_same_in_every_run() {
    if can_run() {
        assert!(observe_twice(&python("interfaces")).len() >= 2);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn keepalive_ends_connections_to_unreachable_machines_only() {
    if !can_run() {
        return;
    }
    let cases: [(_, &[&str]); 4] = [
        ("at 500ms: isolate n2 for 5s", &["acceptor timed out", "opener timed out"]),
        ("at 500ms: crash n2 losing unsynced for 5s", &["opener timed out"]),
        ("at 500ms: isolate n2 for 1900ms", &[]),
        ("at 500ms: pause n2 for 5s", &[]),
    ];
    for (fault, expected) in cases {
        let mut observed = observe(&python("keepalive"), Some(fault));
        observed.sort();
        assert_eq!(observed, expected, "{fault}");
    }
}
