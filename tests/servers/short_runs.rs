//! Default seeds visit the crash points of new and aged stores, and adapt to slow servers.

use serde_json::Value;

use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

/// The first seeds of a single server that visit the crash points of its first boot, of a task, and of its compaction.
const BOOT: &str = "--seed 3";
const TASK: &str = "--seed 9";
const AGED: &str = "--seed 8";
/// The first seeds of a server without tasks that have disk errors in a restart, and a kill at each new kind of call.
const RESTART_ERRORS: &str = "--seed 13";
const NEW_KINDS: &str = "--seed 18";

#[test]
#[ignore = "slow: .ci/run"]
fn faults_reach_the_writes_to_a_new_file_and_the_cleanup_after_a_crash() {
    for (flaw, seed, symptom) in [
        ("unchecked-table.new", RESTART_ERRORS, "not linearizable"),
        ("fragile-cleanup", NEW_KINDS, "FileExistsError"),
    ] {
        for (flaw, expected) in [(flaw, 1), ("", 0)] {
            let Some(server) = Replicas::aging(flaw, "") else { return };
            let (code, text) = server.squall(&format!("soak {seed} --shrink 0s"));
            assert_eq!((code, text.contains(symptom)), (expected, expected == 1), "{flaw}: {text}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_aged_seed_crashes_a_store_inside_its_first_compaction() {
    // A power loss would undo the first flaw, and a sample of the keys would miss the second.
    for flaw in ["drops-log-early", "omits-one-key"] {
        let Some(server) = Replicas::aging(flaw, "") else { return };
        let (code, text) = server.squall(&format!("soak {AGED} --shrink 0s"));
        assert!(code == 1 && text.contains("not linearizable"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_aged_seed_runs_the_same_from_its_snapshot_and_from_boot() {
    let Some(server) = Replicas::aging("", "") else { return };
    let (code, text) = server.squall(&format!("soak {AGED} --verbose"));
    assert!(code == 0 && !text.contains("no compaction"), "{text}");
    let line: Value = serde_json::from_str(&server.file("seeds.jsonl")).expect("one line");
    assert_eq!(line["reached"]["servers"]["has_resumed"], true);
    assert!((400..500).contains(&line["crash_points"]["aged_operations"].as_u64().unwrap()), "{line}");
    assert_eq!(server.squall(&format!("run {AGED}")).0, 0);
    assert!(server.file("run.json").contains(line["digest"].as_str().expect("a digest")), "{line}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_early_seed_interrupts_the_first_boot_unless_that_is_forbidden() {
    for (flaw, keys, expected) in
        [("fragile-boot", "", 1), ("fragile-boot", "boot_faults = false", 0), ("", "", 0)]
    {
        let Some(server) = Replicas::aging(flaw, keys) else { return };
        let (code, text) = server.squall(&format!("soak {BOOT} --nemesis all,-power-loss --shrink 0s"));
        assert_eq!((code, text.contains("FileExistsError")), (expected, expected == 1), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_late_crash_points_of_a_slow_task_are_visited_and_the_rest_are_named() {
    let keys = format!("maintenance.compact = '{SAMPLES}/compact.py'");
    let Some(server) = Replicas::aging("", &keys) else { return };
    let (code, text) = server.squall(&format!("soak {TASK} --verbose"));
    assert_eq!(code, 0, "{text}");
    assert!(server.file("seeds.jsonl").contains(r#""remove vacuum":["power-loss"]"#), "{text}");
    assert_in_order(&text, &["not reached: ", "rename table.new", "no seed started from an aged store"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_slow_restart_is_a_violation_only_under_the_users_own_timeout() {
    for (keys, expected) in [("", 0), ("recovery_timeout_s = 5", 1)] {
        let Some(server) = Replicas::aging("slow-start", keys) else { return };
        let (code, text) = server.squall("soak --seed 0 --nemesis crash --shrink 0s");
        assert_eq!(code, expected, "{text}");
    }
}

#[test]
fn a_soak_gives_up_on_a_server_that_never_starts() {
    let Some(server) = Replicas::of_command(1, "false", "") else { return };
    let (code, text) = server.squall("soak --seeds 3..700 --jobs 1");
    assert!(code == 3 && text.contains("has not started in any seed"), "{text}");
    assert!(server.file("seeds.jsonl").lines().count() < 100);
}
