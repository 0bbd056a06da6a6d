//! Tests graceful restarts: which signal a role gets, how long it may take, and how its exit is judged.

use std::fs;

use super::timers::run_as_processes;
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

/// The row of the manual's table of faults that is tested here.
pub(super) const ROW: &str = "| `stop` | no | no | no | no | no | all |\n";

/// Returns a queue with a worker in `mode`. `keys` continue the worker's table.
fn shop(mode: &str, keys: &str) -> Option<Replicas> {
    let shop = Replicas::new(1, "", "")?;
    // A run does not wait for a pending stop, so it has to outlast the grace period.
    let quiet_period_s = if mode == "ignores" { 6 } else { 0 };
    let text = format!(
        "port = 80\nworkload = 'application'\nquiet_period_s = {quiet_period_s}\n\
         client = {{ kind = 'command', command = '{SAMPLES}/deployed_client.py {{host}}:80' }}\n\
         [roles.queue]\ncommand = '{SAMPLES}/deployed.py queue'\nclients = true\n\
         [roles.worker]\ncommand = '{SAMPLES}/deployed.py worker {mode}'\n{keys}"
    );
    fs::write(shop.0.path().join("cluster.toml"), text).expect("a file");
    Some(shop)
}

/// Returns the time in milliseconds and the text of each line that the worker has printed.
fn worker_lines(shop: &Replicas) -> Vec<(f64, String)> {
    let parse = |line: &str| {
        let (time, rest) = line.trim_start().split_once(" ms worker ")?;
        Some((time.parse().ok()?, rest.split_once("stdout: ")?.1.to_owned()))
    };
    shop.file("log.txt").lines().filter_map(parse).collect()
}

#[test]
fn a_role_without_clients_gets_its_signal_and_restarts_when_the_fault_ends() {
    let Some(shop) = shop("correct", "") else { return };
    let (code, text) = shop.run("at 700ms: stop worker for 300ms", "--ops 10");
    assert_eq!(code, 0, "{text}");
    let [_, (signalled_ms, signal), (restarted_ms, _)] = &worker_lines(&shop)[..] else { panic!("{text}") };
    assert!(signal == "got SIGTERM" && (295.0..320.0).contains(&(restarted_ms - signalled_ms)), "{signal}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_service_that_ignores_its_signal_is_killed_after_its_grace_period() {
    for (keys, name, seconds) in [
        ("stop = 'SIGUSR1'\nstop_grace_period_s = 3", "got SIGUSR1", 3),
        ("[operator]\nstop = 'SIGUSR1'\nstop_grace_period_s = 2", "got SIGUSR1", 2),
        ("[operator]\nstop = 'echo only for the queue'", "got SIGTERM", 5),
    ] {
        let Some(shop) = shop("ignores", &format!("restart = true\n{keys}")) else { return };
        let (code, text) = shop.run("at 700ms: stop worker for 300ms", "--ops 10");
        assert_eq!(code, 0, "{text}");
        assert_in_order(&shop.file("run.json"), &[&format!("worker did not exit within {seconds}s")]);
        let [_, (signalled_ms, signal), (restarted_ms, _)] = &worker_lines(&shop)[..] else {
            panic!("{text}")
        };
        assert!(
            signal == name && (restarted_ms - signalled_ms - 1e3 * f64::from(seconds)).abs() < 30.0,
            "{keys}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_signal_handler_that_crashes_fails_the_run() {
    let Some(shop) = shop("crashes", "restart = true") else { return };
    let (code, text) = shop.run("at 700ms: stop worker for 300ms", "--ops 10");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["worker was killed by signal 11", "the operator stops worker"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_default_seeds_find_a_worker_that_drops_its_job_at_sigterm() {
    let (Some(correct), Some(shop)) = (shop("correct", ""), shop("drops", "")) else { return };
    let (code, text) = shop.squall("soak --seeds 0..10 --fail-fast --shrink 0s");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["accepted_orders_are_paid"]);
    let mut failures = fs::read_dir(shop.0.path().join("results/latest/failures")).expect("a directory");
    let failure = failures.next().expect("a failure").expect("an entry").path();
    let (code, text) = correct.squall(&format!("replay {}", failure.join("plan.json").display()));
    assert!(text.lines().any(|line| line.starts_with("valid: application")), "{code}: {text}");
}

#[test]
fn a_rust_node_that_runs_as_a_process_restarts() {
    run_as_processes("at 500ms: stop n1 for 100ms", 2, |boot| {
        if boot == 0 {
            std::thread::park();
        }
        if boot == 1 { Ok(()) } else { Err(std::io::ErrorKind::Interrupted.into()) }
    });
}
