//! Tests server failure analysis: the final reads have their time, shrinking respects its run limit, and a debugger can
//! attach to a stopped server.

use crate::common::needs::has_program;
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

#[test]
#[ignore = "slow: .ci/run"]
fn shrinking_counts_its_runs() {
    let Some(servers) = Replicas::new(2, "forwards-twice", "") else { return };
    let (_, text) = servers.run("at 1900ms: pause n1 for 1ms", "--shrink 6runs");
    assert_in_order(&text, &["shrinking reached its limit after 6 runs"]);
    assert_in_order(
        &servers.run("at 1s: pause n1 for 1ms", "--shrink 6laps").1,
        &["or runs such as 100runs"],
    );
}

/// The workload stops using `k0` before the crash, so only the final reads access it.
#[test]
#[ignore = "slow: .ci/run"]
fn an_old_key_has_the_time_for_recovery_too() {
    let Some(servers) = Replicas::new(2, "loads-late", "recovery_timeout_s = 30") else { return };
    let (code, text) = servers.run("at 1800ms: crash-all for 50ms", "");
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_errors_of_final_reads_are_named_and_large_heartbeats_are_not() {
    let Some(servers) = Replicas::new(2, "loads-late", "") else { return };
    let (_, text) = servers.run("at 1800ms: crash-all for 50ms", "");
    let error = "clients still got \"the server closed the connection\"";
    assert_in_order(&text, &["the final reads did not complete", error, "read k0"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_debugger_gets_the_stopped_process() {
    let Some(servers) = Replicas::new(2, "correct", "") else { return };
    servers.run("at 1s: pause n1 for 1ms", "--ops 40");
    let debugger = servers.0.path().join("debugger");
    std::fs::write(
        &debugger,
        "tr '\\0' ' ' </proc/$2/cmdline; sleep 0.2; grep -h State /proc/$2/task/*/status",
    )
    .expect("a file");
    let replay = |options: &[&str]| {
        let mut command =
            crate::common::command::squall(servers.0.path(), "replay results/latest --programs cluster.toml");
        let output = command.args(options).output().expect("it runs");
        String::from_utf8_lossy_owned([output.stderr, output.stdout].concat())
    };
    let text = replay(&["--debug", "n2", "--at", "300ms", "--debugger", "sh debugger"]);
    assert_in_order(&text, &["n2 is stopped at 3", "correct n2 n1 n2", "T (stopped)"]);
    assert_in_order(&replay(&["--debug", "n3", "--at", "1s"]), &["the run has 2 nodes"]);
    assert_in_order(&replay(&["--debug", "n1", "--at", "1h"]), &["n1 is not running at 3600000 ms or later"]);
    assert_in_order(
        &replay(&["--debug", "n1", "--at", "1s", "--debugger", "no-such"]),
        &["cannot start no-such"],
    );
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn gdb_shows_the_stack_of_a_server() {
    let Some(servers) = Replicas::new(1, "correct", "").filter(|_| has_program("gdb")) else { return };
    servers.run("at 1s: pause n1 for 1ms", "--ops 40");
    let mut command = crate::common::command::squall(
        servers.0.path(),
        "replay results/latest --programs cluster.toml --debug n1 --at 1500ms",
    );
    let output =
        command.args(["--debugger", "gdb -batch -iex 'set sysroot /' -ex bt"]).output().expect("it runs");
    assert_in_order(
        &String::from_utf8_lossy(&output.stdout),
        &["#0 ", "accept4", "_PyEval_EvalFrameDefault"],
    );
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn a_soak_leaves_the_proof_of_a_very_costly_run_to_other_commands() {
    for (thousands, words) in [(1, "passes if log survives"), (1_001, "The cause is unconfirmed")] {
        let Some(server) = Replicas::of_command(1, "sh start.sh", "") else { return };
        let calls = format!(
            "import os, time\nfor _ in range({thousands} * 4): [os.urandom(1) for _ in range(250)]; time.sleep(0.001)"
        );
        let script = format!("[ -e log ] || python3 -Sc '{calls}'; exec {SAMPLES}/compacting.py no-sync");
        std::fs::write(server.0.path().join("start.sh"), script).unwrap();
        std::fs::write(server.0.path().join("faults"), "at 900ms: crash n1 losing unsynced for 50ms")
            .unwrap();
        let (_, text) =
            server.squall("soak --seed 0 --plan faults --clients 4 --duration 2s --shrink 25runs");
        assert_in_order(&text, &[words]);
        let stored = server.file("failures/servers-0x0/run.json");
        assert_eq!(stored.contains("a soak skips counterfactual runs"), thousands > 1, "{stored}");
    }
}
