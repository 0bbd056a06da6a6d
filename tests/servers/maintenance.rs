//! Tests maintenance commands, faults injected at their system calls, and server crashes that a disk error does not
//! justify.

use crate::common::replicas::{CAUSES_ONLY, Replicas, assert_in_order};

const COMPACT: &str = "at 500ms: maintain n1 with compact for 1ms";

#[test]
#[ignore = "slow: .ci/run"]
fn a_crash_falls_between_two_calls_without_a_wait() {
    let Some(server) = Replicas::compacting("removes-first", "") else { return };
    // The system calls are create, fsync, unlink and rename. The log is missing only between the last two.
    for (event, nth, fails) in
        [("before", 3, false), ("after", 3, true), ("before", 4, true), ("after", 4, false)]
    {
        let plan = format!("{COMPACT}\non {event}-rare-call nth {nth} from 500ms: crash it for 50ms");
        let (code, text) = server.run(&plan, "--check-determinism");
        assert_eq!(code, i32::from(fails), "{event} {nth}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_crash_waits_for_a_call_of_its_kind() {
    let Some(server) = Replicas::compacting("removes-first", "") else { return };
    for (trigger, code) in
        [("before-call /remove log$/", 0), ("after-call /remove log$/", 1), ("after-call /rename/", 0)]
    {
        let (own, text) = server.run(&format!("{COMPACT}\non {trigger} from 500ms: crash it for 50ms"), "");
        assert!(own == code && text.contains("2 faults"), "{trigger}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn crashes_at_new_calls_get_one_step_further_each_time_and_the_harmful_one_is_proved() {
    let Some(server) = Replicas::compacting("removes-first", "") else { return };
    let round = |nth| {
        format!(
            "at {}ms: maintain n1 with compact for 1ms\non after-new-call nth {nth} from 200ms: crash it for 20ms\n",
            nth * 200
        )
    };
    // The new crash points are creating, resizing and fsyncing the new log, and removing the old one.
    let [harmless, harmful] =
        [3, 5].map(|rounds| server.run(&(1..=rounds).map(round).collect::<String>(), CAUSES_ONLY));
    assert_eq!(harmless.0, 0, "{}", harmless.1);
    assert_in_order(
        &harmful.1,
        &["n1 crashed right before the syscall to rename log.new. The same plan passes if"],
    );
    assert_eq!(server.squall("run --plan results/latest/proof.json").0, 0);
}

#[test]
#[ignore = "slow: .ci/run"]
fn crash_timing_is_not_blamed_if_any_crash_causes_the_failure() {
    let Some(server) = Replicas::compacting("starts-empty", "") else { return };
    // The second crash would be moved beyond the end of the run.
    for at_ms in [500, 1_900] {
        let plan = format!(
            "at {at_ms}ms: maintain n1 with compact for 1ms\non after-rare-call from {at_ms}ms: crash it for 20ms"
        );
        assert_in_order(&server.run(&plan, CAUSES_ONLY).1, &["The cause is unconfirmed", "n1 crashes"]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn seeds_repeat_maintenance_whose_sync_has_failed() {
    let flags = "--nemesis maintain,failed-sync --clients 6";
    let Some(server) = Replicas::compacting("retries-sync", "") else { return };
    let (_, text) =
        server.squall(&format!("soak --seeds 0..20 --fail-fast --jobs 1 --shrink 60runs {flags}"));
    assert_in_order(&text, &["An fsync of log.new had failed", "runs compact", "runs compact"]);
    let last: serde_json::Value = server.file("seeds.jsonl").lines().last().unwrap().parse().unwrap();
    let seed = &last["seed"];
    let (code, text) =
        Replicas::compacting("correct", "").unwrap().squall(&format!("run --seed {seed} {flags}"));
    assert_eq!(code, 0, "{text}");

    let plan = "at 500ms: failed-sync-restart n1 for 1400ms\nat 500ms: maintain n1 with compact for 1ms\n\
                at 1100ms: maintain n1 with compact for 1ms";
    let (_, text) = server.run(plan, &format!("--ops 2 {CAUSES_ONLY}"));
    for step in ["rename log.new to log", "syncs its directory"] {
        assert_in_order(&text, &["An fsync of log.new had failed", step]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_exit_during_a_disk_error_does_not_prolong_the_run() {
    let Some(server) = Replicas::compacting("correct", "restart = true") else { return };
    std::fs::write(
        server.0.path().join("faults"),
        "at 100ms: disk-full n1 for 300ms\nat 500ms: failed-sync n1 for 300ms",
    )
    .unwrap();
    let (code, text) = server.squall("soak --seed 0 --plan faults --duration 1500ms --clients 2");
    assert!(code == 0 && text.contains("and was restarted"), "{text}");
    let line: serde_json::Value = serde_json::from_str(&server.file("seeds.jsonl")).expect("one line");
    assert!(line["simulated_ms"].as_u64().unwrap() < 20_000, "{line}");
}

fn soak_maintenance(mode: &str, seeds: u64) -> Option<(i32, String)> {
    let options =
        "--nemesis maintain,crash --clients 3 --fail-fast --shrink 40runs --vacuous-max 100 --verbose";
    Some(Replicas::compacting(mode, "")?.squall(&format!("soak --seeds 0..{seeds} {options}")))
}

fn check_correct_maintenance(seeds: u64) {
    let Some((code, text)) = soak_maintenance("correct", seeds) else { return };
    assert_eq!(code, 0, "{text}");
    assert_in_order(
        &text,
        &["servers crashed ", " began at crash points; maintenance succeeded ", "faults fired at "],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn seeds_run_maintenance_and_say_what_they_have_reached() {
    check_correct_maintenance(2);
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn seeds_find_a_mistake_in_maintenance() {
    check_correct_maintenance(6);
    let Some((code, text)) = soak_maintenance("removes-first", 6) else { return };
    assert!(code == 1 && text.contains("the syscall to remove log"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_error_of_the_disk_excuses_an_exit_and_no_defect() {
    let plan = format!("{COMPACT}\non before-rare-call from 500ms: disk-full it for 100ms");
    let cases = [
        ("correct", "", None),
        ("aborts", "", None),
        ("aborts", "restart = true", None),
        ("traps", "", Some("signal 11")),
        ("traps", "restart = true", Some("signal 11")),
        ("panics", "restart = true", Some("it wrote last: panic: no transaction")),
    ];
    for (mode, keys, finding) in cases {
        let Some(server) = Replicas::compacting(mode, keys) else { return };
        let (code, text) = server.run(&plan, CAUSES_ONLY);
        assert_eq!(code, i32::from(finding.is_some()), "{mode}, {keys}: {text}");
        assert!(server.file("log.txt").contains("fails with ENOSPC"), "{mode}");
        if let Some(words) = finding {
            assert_in_order(
                &text,
                &[
                    words,
                    "after a disk error",
                    "passes without that disk fault",
                    "the syscall to create log.new",
                    "ENOSPC",
                    "n1 exits",
                ],
            );
            let mut lines = text.lines();
            assert!(lines.all(|line| line.matches("after a disk error").count() <= 1), "{text}");
        }
    }
}

#[test]
fn maintenance_that_is_missing_or_fails_is_named() {
    let Some(server) = Replicas::new(1, "correct", "") else { return };
    assert_in_order(&server.run(COMPACT, "").1, &["its command compact in [maintenance]"]);
    let (code, text) = server.squall("run --nemesis maintain");
    assert!(code == 2 && text.contains("a command in the table [maintenance]"), "{text}");
    let server = Replicas::new(1, "correct", "maintenance.compact = 'false'").expect("it has run before");
    let (_, text) = server.squall("soak --nemesis maintain --seeds 0..2 --clients 3 --duration 1s");
    assert_in_order(
        &text,
        &["n1 has not completed `compact`", "not tested   maintenance (no command succeeded"],
    );
    assert!(!text.contains("more seeds"), "no seed of this soak can crash a server: {text}");
    assert_in_order(&server.file("index.html"), &["no server crashed", "maintenance never succeeded"]);
}
