//! Default seeds visit the steps of new and aged stores, and adapt to slow servers.

use serde_json::Value;

use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

/// Soaks a store with a flaw until a seed shows `symptom`. Returns that seed's line.
///
/// The range only bounds the test. How soon a flaw is found changes with the generator, and the benchmark measures that.
fn find(flaw: &str, flags: &str, symptom: &str) -> Option<Value> {
    let server = Replicas::aging(flaw, "")?;
    let (code, text) =
        server.squall(&format!("soak --seeds 0..300 --fail-fast --jobs 1 --shrink 0s {flags}"));
    assert!(code == 1 && text.contains(symptom), "{flaw}: {text}");
    serde_json::from_str(server.file("seeds.jsonl").lines().last().expect("a seed")).ok()
}

/// Asserts that the seed passes without the flaw, or with these keys in the cluster file.
fn assert_passes(line: &Value, flaw: &str, keys: &str, flags: &str) {
    let Some(server) = Replicas::aging(flaw, keys) else { return };
    let (code, text) = server.squall(&format!("soak --seed {} --shrink 0s {flags}", line["seed"]));
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn faults_reach_the_writes_to_a_new_file_and_the_cleanup_after_a_crash() {
    // With this number of clients, no time goes to aging.
    for (flaw, symptom) in
        [("unchecked-table.new", "not linearizable"), ("fragile-cleanup", "FileExistsError")]
    {
        let Some(line) = find(flaw, "--clients 6", symptom) else { return };
        assert_passes(&line, "", "", "--clients 6");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_aged_seed_crashes_a_store_inside_its_compaction() {
    // A power loss would undo the first flaw, and a sample of the keys would miss the second.
    for flaw in ["drops-log-early", "omits-one-key"] {
        let Some(line) = find(flaw, "", "not linearizable") else { return };
        assert_eq!(line["crash_points"]["aged_seeds"], 1, "{line}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn aging_reaches_a_merge_that_follows_several_flushes() {
    let Some(line) = find("unsynced-merge", "--nemesis crash", "not linearizable") else { return };
    assert!(line["crash_points"]["aged_operations"].as_u64() > Some(1_500), "{line}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_short_record_is_torn_and_only_real_tears_are_counted() {
    let Some(line) = find("keeps-torn-tail", "--nemesis torn-write --clients 6", "invalid") else { return };
    assert!(line["crash_points"]["torn_writes"].as_u64() > Some(0), "{line}");
    assert_passes(&line, "", "", "--nemesis torn-write --clients 6");

    let Some(server) = Replicas::aging("", "") else { return };
    std::fs::write(
        server.0.path().join("early.plan"),
        "at 20ms: torn-write n1 by 0ms for 2ms\non after-call /^$/: crash it for 1ms",
    )
    .expect("a file");
    let (_, text) = server.squall("soak --seed 0 --plan early.plan --duration 300ms --verbose");
    assert!(text.contains("and tore 0 writes"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_aged_seed_runs_the_same_from_its_snapshot_and_from_boot() {
    let Some(server) = Replicas::aging("", "") else { return };
    let (code, text) = server.squall("soak --seeds 0..10 --verbose");
    assert!(code == 0 && !text.contains("caused none"), "{text}");
    let lines = server.file("seeds.jsonl");
    let mut lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let line = lines.find(|line| line["crash_points"]["aged_seeds"] == 1).expect("an aged seed");
    assert_eq!(line["reached"]["servers"]["has_resumed"], true);
    assert!((400..600).contains(&line["crash_points"]["aged_operations"].as_u64().unwrap()), "{line}");
    assert_eq!(server.squall(&format!("run --seed {}", line["seed"])).0, 0);
    assert!(server.file("run.json").contains(line["digest"].as_str().expect("a digest")), "{line}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_early_seed_interrupts_the_first_boot_unless_that_is_forbidden() {
    let flags = "--nemesis all,-power-loss --clients 6";
    let Some(line) = find("fragile-boot", flags, "FileExistsError") else { return };
    assert!(line["seed"].as_u64() < Some(10), "{line}");
    assert_passes(&line, "fragile-boot", "boot_faults = false", flags);
    assert_passes(&line, "", "", flags);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_late_crash_points_of_a_slow_task_are_visited_and_the_rest_are_named() {
    let keys = format!("maintenance.compact = '{SAMPLES}/compact.py'");
    let Some(server) = Replicas::aging("", &keys) else { return };
    let (code, text) = server.squall("soak --seeds 0..6 --nemesis maintain,crash --clients 6 --verbose");
    assert_eq!(code, 0, "{text}");
    assert!(server.file("seeds.jsonl").contains(r#""remove vacuum":["power-loss"]"#), "{text}");
    assert_in_order(
        &text,
        &[
            "pairs of a step and a fault, ",
            "not reached: ",
            "disk error",
            "no seed started from an aged store",
        ],
    );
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

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_with_a_budget_runs_every_seed_after_a_failure() {
    let Some(server) = Replicas::aging("fragile-boot", "") else { return };
    let soak =
        "soak --nemesis all,-power-loss,-partition,-link --clients 2 --jobs 1 --shrink 0s --budget 20s-cpu";
    let (code, text) = server.squall(soak);
    assert_eq!(code, 1, "{text}");
    let mut seeds: Vec<u64> = server
        .file("seeds.jsonl")
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["seed"].as_u64().unwrap())
        .collect();
    seeds.sort_unstable();
    assert!(seeds.len() > 2 && seeds.iter().copied().eq(0..seeds.len() as u64), "{seeds:?}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_store_that_only_appends_is_loaded_once_and_the_summary_says_so() {
    let Some(server) = Replicas::aging("never-compacts", "") else { return };
    let (code, text) = server.squall("soak --seeds 0..16 --nemesis crash --shrink 0s");
    assert!(code == 0 && text.contains("operations caused none; lower its thresholds"), "{text}");
    assert!(!server.file("seeds.jsonl").contains(r#""aged_seeds":1"#));
}

#[test]
#[ignore = "slow: .ci/run"]
fn more_seeds_are_advised_for_an_aged_store_only_if_one_would_come() {
    let Some(server) = Replicas::aging("never-compacts", "") else { return };
    for (flags, is_advised) in [("", true), ("--clients 6", false)] {
        let (code, text) = server.squall(&format!("soak --seeds 0..2 --nemesis crash --shrink 0s {flags}"));
        assert!(code == 0 && text.contains("some faults at steps"), "{text}");
        assert_eq!(text.contains("a store with much data"), is_advised, "{text}");
    }
}
