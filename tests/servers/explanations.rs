//! Tests server failure analysis: explanations identify the cause, shrinking respects its run limit, and a debugger can
//! attach to a stopped server.

use crate::common::needs::has_program;
use crate::common::page;
use crate::common::replicas::{CAUSES_ONLY, Replicas, SAMPLES, assert_in_order};

#[test]
#[ignore = "slow: .ci/run"]
fn a_checkpoint_during_a_stall_is_named() {
    let Some(servers) = Replicas::new(1, "checkpoints", "") else { return };
    let crashes = (1..8).map(|nth| format!("on sync-after-stall from {}ms: crash it for 50ms\n", nth * 200));
    let plan = format!("at 0s: slow n1 by 200000us for 2s\n{}", crashes.collect::<String>());
    let failing = (0..8)
        .map(|seed| servers.run(&plan, &format!("--seed {seed} {CAUSES_ONLY}")))
        .find(|(code, _)| *code == 1);
    let (_, text) = failing.expect("a failing seed");
    assert_in_order(
        &text,
        &[
            "a thread of n1 stalled",
            "The same plan passes without that stall.",
            "before printing \"applying\", in ",
            "syncs checkpoint",
            "n1 crashes",
        ],
    );
    // The run without the stall must keep the crash that the stall triggered.
    let triggers = |file| servers.file(file).matches("sync-after-stall").count();
    assert_eq!(triggers("proof.json") + 1, triggers("plan.json"));
    let marks = page::embedded(&servers.file("report.html")).to_string();
    assert!(marks.contains("\"kind\":\"stall\"") && marks.contains("\"kind\":\"sync\""));
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_unsynced_file_is_proved_among_others_although_it_is_encoded() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    let (_, text) = server
        .run("at 0s: slow n1 by 5000us for 1s\nat 700ms: crash n1 losing unsynced for 50ms", CAUSES_ONLY);
    // The bytes of a binary file are not shown.
    assert_in_order(
        &text,
        &["n1 had not synced log when", "passes if log survives", "n1 loses bytes ", " of log\n"],
    );
    assert!(!text.contains("stalled"), "{text}");
    let (code, text) = server.squall("run --plan results/latest/proof.json");
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_unsynced_directory_is_distinguished_from_an_unsynced_file() {
    let Some(server) = Replicas::compacting("no-directory-sync", "disk = 'strict'") else { return };
    let plan = "at 300ms: maintain n1 with compact for 1ms\nat 1s: crash n1 losing unsynced for 50ms";
    let failing = (0..6)
        .map(|seed| server.run(plan, &format!("--seed {seed} {CAUSES_ONLY}")))
        .find(|(code, _)| *code == 1);
    let (_, text) = failing.expect("a failing seed");
    assert_in_order(
        &text,
        &["The data directory was not synced", "passes if the entries in", "rename log.new to log"],
    );
    assert!(server.file("run.json").contains("directory-not-synced"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_early_one_of_many_renames_is_not_shown_as_the_lost_one() {
    let Some(server) = Replicas::compacting("no-directory-sync", "disk = 'strict'") else { return };
    let compaction = |nth| format!("at {nth}00ms: maintain n1 with compact for 1ms\n");
    let plan = (1..16).map(compaction).collect::<String>() + "at 1900ms: crash n1 losing unsynced for 50ms";
    let failing = (0..6)
        .map(|seed| server.run(&plan, &format!("--seed {seed} {CAUSES_ONLY}")))
        .find(|(code, _)| *code == 1);
    let (_, text) = failing.expect("a failing seed");
    assert!(text.contains("The data directory was not synced") && !text.contains("rename log.new"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_loss_that_is_not_the_cause_is_not_blamed() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    let (_, text) =
        server.run("at 500ms: crash n1 losing unsynced for 50ms\nat 551ms: wipe n1 for 50ms", CAUSES_ONLY);
    assert!(
        text.contains("The cause is unconfirmed")
            && !text.contains("not synced")
            && !text.contains("discarded unsynced"),
        "{text}"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn other_reads_tell_a_late_write_from_a_lost_and_a_doubled_one() {
    for (mode, words) in [
        ("replicates-late", &[" appears once on n1, n2. No fault had begun."][..]),
        ("drops-long", &[" is missing on n2, and ", " appears once on n1."]),
        ("forwards-twice", &[" appears more than once on n1, n2."]),
    ] {
        let Some(servers) = Replicas::new(2, mode, "") else { return };
        let (_, text) = servers.run("at 1900ms: pause n1 for 1ms", "");
        assert_in_order(&text, &[&["In the last reads of k"], words].concat());
    }
}

#[test]
fn a_race_between_two_writes_is_named_after_a_harmless_fault() {
    let Some(server) = Replicas::new(1, "races", "") else { return };
    let (_, text) = server.run("at 0ms: pause n1 for 1ms", "");
    assert!(text.contains("overlapped, and both were acknowledged"), "{text}");
    assert!(!text.contains("No fault had begun"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_answer_before_the_replication_is_named() {
    for mode in ["replicates-late", "encodes"] {
        let Some(servers) = Replicas::new(2, mode, "") else { return };
        // An encoded message in flight at that time could contain the write, which weakens the explanation's claim.
        let mut texts =
            (0..8).map(|seed| servers.run("at 1900ms: pause n1 for 1ms", &format!("--seed {seed}")).1);
        let text = texts.find(|text| mode != "encodes" || text.contains("acknowledged append")).expect(mode);
        assert_in_order(&text, &["acknowledged append", "before any other server had received it"]);
    }
}

#[test]
fn a_write_at_the_end_of_a_long_message_counts_as_received() {
    let Some(servers) = Replicas::new(2, "drops-long", "") else { return };
    let (_, text) = servers.run("at 1900ms: pause n1 for 1ms", "");
    assert!(text.contains("had been acknowledged") && !text.contains("before any other server"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_doubled_message_is_named_and_shrinking_counts_its_runs() {
    let Some(servers) = Replicas::new(2, "forwards-twice", "") else { return };
    let (_, text) = servers.run("at 1900ms: pause n1 for 1ms", "--shrink 6runs");
    assert_in_order(&text, &["n2 received two messages with append", "from n1: GET /k", "from n1: GET /k"]);
    assert_in_order(&text, &["shrinking reached its limit after 6 runs"]);
    assert_in_order(
        &servers.run("at 1s: pause n1 for 1ms", "--shrink 6laps").1,
        &["or runs such as 100runs"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_repeated_message_and_a_new_line_of_the_log_are_named() {
    let Some(servers) = Replicas::new(2, "loops", "recovery_timeout_s = 7") else { return };
    let (_, text) = servers.run("at 0s: crash-all for 2s", "--ops 4");
    assert_in_order(&text, &["similar messages of 226 bytes", "logs: ERROR the snapshot was refused"]);
    assert_in_order(&text, &[" sends to n", ": GET /snapshot!"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_fault_that_ends_the_service_and_the_lasting_error_are_named() {
    let Some(servers) = Replicas::new(1, "forgets", "recovery_timeout_s = 1\ndisk = 'strict'") else {
        return;
    };
    let (_, text) = servers.run("at 300ms: crash n1 losing unsynced for 100ms\nat 1s: pause n1 for 1ms", "");
    let error = "clients still got \"the server closed the connection\"";
    assert_in_order(&text, &[error, "is the last write that succeeds", "n1 loses the directory table"]);
    let place = "in find_table: assert os.path.exists(\"table\")";
    assert_in_order(&text, &["n1 logs (", "): a traceback of AssertionError, at replicas.py, line ", place]);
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
fn the_loss_before_an_exit_is_named() {
    let Some(servers) = Replicas::new(2, "exits", "disk = 'strict'") else { return };
    let (_, text) = servers.run("at 300ms: crash-all losing unsynced for 100ms", CAUSES_ONLY);
    assert_in_order(
        &text,
        &["no table", "The data directory was not synced", " loses the directory table", " exits"],
    );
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
        String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned()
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
