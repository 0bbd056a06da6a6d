//! A project's own integration tests run under faults, unchanged.

use std::fs;
use std::process::Command;

use crate::common::command::{directory, explained, squall};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const SUITE: &str = include_str!("../machines/checkout_tests.py");
const PYTEST: &str = "pytest test_api.py -k";
const UNITTEST: &str = "python3 -S test_api.py";
/// A suite that keeps failing is started again and again until the recovery timeout, which is a minute by default.
const SHORT_ENDING: &str = "quiet_period_s = 1\nrecovery_timeout_s = 5";
const OUTAGE: &str = "at 200ms: crash ledger for 400ms";
const LOST_REPLIES: &str = "at 100ms: reset-one message 1 from ledger to api for 100ms
    at 200ms: reset-one message 2 from ledger to api for 100ms
    at 300ms: reset-one message 1 from ledger to api for 100ms
    at 400ms: reset-one message 2 from ledger to api for 100ms";

fn checkout(flaw: &str, keys: &str) -> Option<Replicas> {
    let project = (can_simulate_servers() && has_program("pytest")).then(|| Replicas(directory()))?;
    let role = |name| format!("[roles.{name}]\ncommand = '{SAMPLES}/checkout.py {name} {flaw}'\n");
    let cluster = format!("port = 8000\n{keys}\n{}{}clients = true", role("ledger"), role("api"));
    fs::write(project.0.path().join("cluster.toml"), cluster).unwrap();
    fs::write(project.0.path().join("test_api.py"), SUITE).unwrap();
    Some(project)
}

/// Runs one seed with a written plan and a cache beside the other services.
fn soak_with_plan(flaw: &str, faults: &str, tests: &str) -> Option<(Replicas, i32, String)> {
    let cache = format!("{SHORT_ENDING}\n[roles.cache]\ncommand = '{SAMPLES}/checkout.py cache none'");
    let project = checkout(flaw, &cache)?;
    fs::write(project.0.path().join("faults.plan"), faults).unwrap();
    // The few rounds that a whole suite gets by default could all miss the fault.
    let rounds = if tests.starts_with(UNITTEST) { "--ops 60" } else { "" };
    let (code, text) =
        soak(&project, &format!("--seeds 0..1 --plan faults.plan --duration 1s --shrink 0s {rounds}"), tests);
    Some((project, code, text))
}

fn soak(project: &Replicas, flags: &str, tests: &str) -> (i32, String) {
    let mut command = squall(project.0.path(), &format!("soak cluster.toml --jobs 1 {flags}"));
    let output = command.args(["--tests", tests]).output().unwrap();
    (output.status.code().unwrap(), explained(project.0.path(), &output))
}

#[test]
#[ignore = "slow: .ci/long suites"]
fn ordinary_tests_find_a_repeated_request_a_stuck_pool_and_a_lost_write() {
    let cases = [
        ("retries", "test_an_order_is_paid_once failed: test_api.py:30: AssertionError: '"),
        ("leaks", "assert 503 == 200"),
        ("swallows", "AssertionError: '0' != '1'"),
    ];
    for (flaw, expected) in cases {
        let Some(project) = checkout(flaw, "") else { return };
        let (code, text) =
            soak(&project, "--seeds 0..10 --fail-fast --shrink 0s", &format!("{PYTEST} Ordinary"));
        assert!(code == 1 && text.contains(expected), "{flaw}: {text}");
        let junit = project.file("junit.xml");
        assert!(
            junit
                .lines()
                .any(|case| case.contains("name=\"test_api.py::Ordinary::") && case.contains("<failure")),
            "{junit}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_correct_service_passes_and_a_test_that_cannot_be_repeated_is_unmet() {
    let Some(project) = checkout("none", "") else { return };
    let (code, text) = soak(&project, "--seeds 0..6", &format!("{PYTEST} 'Ordinary or Fragile'"));
    assert_eq!(code, 4, "{text}");
    let summary: serde_json::Value = project.file("summary.json").parse().unwrap();
    let unmet: Vec<_> = summary["unmet"].as_array().unwrap().iter().map(|entry| &entry["name"]).collect();
    assert_eq!(unmet, ["test_api.py::Fragile::test_the_first_order"], "{text}");
    assert!(summary["verdicts"]["invalid"] == 0 && summary["verdicts"]["unknown"] == 0, "{text}");
    assert_in_order(
        &text,
        &[
            "2 of 5 judged under faults, 2 only after recovery, 1 never",
            "test_it_is_quick (it fails if services are slow",
            "test_the_first_order (it fails on the data of earlier tests",
            "test_the_total_grows (other tests make it fail",
        ],
    );
}

#[test]
#[ignore = "slow: .ci/long suites"]
fn any_command_is_one_operation_whose_failure_shrinks_and_replays() {
    let Some(project) = checkout("swallows", &format!("test_command = '{UNITTEST} Ordinary'")) else {
        return;
    };
    // A seed runs the command only four times, so about one in thirteen hits the one request that matters.
    let (code, text) = project.squall("soak --seeds 0..30 --fail-fast --jobs 1 --shrink 15runs");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["The test suite failed: exit code 1", "'0' != '1'", "replay:"]);
    let (code, text) = project.squall("replay results/latest");
    assert!(code == 1 && text.contains("same run as stored"), "{text}");
}

#[test]
#[ignore = "slow: .ci/long suites"]
fn tests_that_share_their_data_run_one_at_a_time() {
    for (flaw, seeds, expected) in [("none", 6, 0), ("swallows", 10, 1)] {
        let Some(project) = checkout(flaw, "") else { return };
        let (code, text) = soak(
            &project,
            &format!("--seeds 0..{seeds} --fail-fast --shrink 0s"),
            &format!("{PYTEST} Wiping"),
        );
        assert!(code == expected && text.contains("one at a time"), "{flaw}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_early_outage_does_not_excuse_the_rest_of_a_serial_suite() {
    let faults = "at 10ms: crash ledger for 200ms
        at 600ms: reset-one message 1 from ledger to api for 100ms
        at 700ms: reset-one message 2 from ledger to api for 100ms
        at 800ms: reset-one message 3 from ledger to api for 100ms";
    let Some((_, code, text)) = soak_with_plan("retries", faults, &format!("{PYTEST} ManyWithOneOrder"))
    else {
        return;
    };
    assert!(code == 1 && text.contains("one at a time") && text.contains("'2' != '1'"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_suite_that_cannot_test_anything_is_an_error_or_vacuous() {
    let Some(project) = checkout("none", "") else { return };
    let cases = [
        (format!("{UNITTEST} Broken"), 2, "'0' != 'seven'"),
        (format!("{PYTEST} Absent"), 2, "found no tests"),
        ("pytest missing.py".into(), 2, "missing.py"),
        (
            format!("{UNITTEST} Fragile.test_the_first_order"),
            4,
            "no test was judged: give each run of a test its own data",
        ),
        (format!("{PYTEST} InProcess"), 4, "the tests skip themselves or reach no service"),
        (format!("{PYTEST} Subtests"), 2, "'0' != 'eight'"),
    ];
    for (tests, expected, words) in cases {
        let (code, text) = soak(&project, "--seeds 0..1", &tests);
        assert!(code == expected && text.contains(words), "{tests}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn nothing_but_a_fault_excuses_a_failure() {
    for tests in
        [format!("{PYTEST} WithFixture"), format!("{PYTEST} ExpectsError"), format!("{UNITTEST} SlowRunner")]
    {
        let Some((_, code, text)) = soak_with_plan("retries", LOST_REPLIES, &tests) else { return };
        assert!(code == 1 && text.contains("1 of 1 judged under faults"), "{tests}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn excused_failures_are_counted_by_their_reasons() {
    let slow_cache = format!("at 50ms: slow cache by 250us for 900ms\n{LOST_REPLIES}");
    for (flaw, faults, tests, reason) in [
        ("throttles", OUTAGE, "Ordinary", "after an error status"),
        ("retries", &slow_cache, "WithFixture", "after traffic other than plain HTTP/1"),
    ] {
        let Some((_, code, text)) = soak_with_plan(flaw, faults, &format!("{PYTEST} {tests}")) else {
            return;
        };
        assert_eq!(code, 0, "{text}");
        assert_in_order(&text, &["valid: ", "excused", reason]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_suite_that_tests_only_recovery_says_so_everywhere() {
    let Some((project, code, text)) = soak_with_plan("none", OUTAGE, &format!("{PYTEST} Polling")) else {
        return;
    };
    let counts = "0 of 1 judged under faults, 1 only after recovery";
    assert_eq!(code, 0, "{text}");
    assert_in_order(&text, &["; only recovery was tested", counts]);
    let summary: serde_json::Value = project.file("summary.json").parse().unwrap();
    assert!(
        summary["tests"]["judged_under_faults"] == 0 && summary["tests"]["judged_only_after_recovery"] == 1
    );
    assert_in_order(
        &project.file("junit.xml"),
        &["test_payment\"><skipped message=\"it was judged only after", counts],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_test_must_pass_after_the_faults() {
    for (flaw, tests, expected, words) in [
        ("leaks", format!("{PYTEST} Skipping"), 1, "it skipped itself"),
        ("leaks", format!("{UNITTEST} Skipping"), 3, "it may have skipped its tests"),
        ("gives-up", format!("{PYTEST} Wiping"), 3, "an interrupted test has left behind"),
        ("none", format!("{UNITTEST} CleansUpOnSuccess"), 3, "an interrupted test has left behind"),
    ] {
        let faults = "at 100ms: crash ledger for 800ms";
        let Some((_, code, text)) = soak_with_plan(flaw, faults, &tests) else { return };
        assert!(code == expected && text.contains(words), "{tests}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_test_that_also_fails_without_faults_is_set_aside_and_hides_no_bug() {
    let tests = format!("{PYTEST} 'Paging or Steps or paid_once and Ordinary'");
    let Some((_, code, text)) = soak_with_plan("none", OUTAGE, &tests) else { return };
    assert_eq!(code, 3, "{text}");
    assert_in_order(
        &text,
        &[
            "set aside",
            "list `servers test test_api.py::Paging::test_all_fit_on_one_page`",
            "test_2_read (it fails if the tests run in another",
        ],
    );
    let Some((_, code, text)) = soak_with_plan("leaks", "at 700ms: crash ledger for 290ms", &tests) else {
        return;
    };
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["set aside", "test_all_fit_on_one_page"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn tests_see_the_users_packages_and_never_the_results() {
    let Some(project) = checkout("none", "quiet_period_s = 1") else { return };
    let (path, script) = (
        project.0.path(),
        "import os, site; os.makedirs(path := site.getusersitepackages()); open(path + '/users_own_module.py', 'w')",
    );
    assert!(
        Command::new("/usr/bin/python3").args(["-c", script]).env("HOME", path).status().unwrap().success()
    );
    // The directory of results exists only the second time.
    for _ in 0..2 {
        let mut command = squall(path, "run cluster.toml --nemesis none --duration 200ms");
        let output = command
            .args(["--tests", "/usr/bin/python3 test_api.py Surroundings"])
            .env("HOME", path)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", explained(path, &output));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_wrong_flag_is_reported_before_calibration() {
    let Some(project) = checkout("none", "") else { return };
    let (code, text) = soak(&project, "--nemesis rejoin", &format!("{UNITTEST} Broken"));
    assert!(code == 2 && text.contains("--nemesis rejoin needs"), "{text}");
    let (code, text) = soak(&project, "--recovery 1000h", &format!("{UNITTEST} Broken"));
    assert!(code == 2 && text.contains("--recovery is 1000h; it must be between"), "{text}");
}
