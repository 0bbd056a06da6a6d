//! A project's own integration tests run under faults, unchanged.

use std::fs;

use crate::common::command::{directory, explained, squall};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const SUITE: &str = include_str!("../machines/checkout_tests.py");
const PYTEST: &str = "pytest test_api.py -k";
const UNITTEST: &str = "python3 -S test_api.py";

fn checkout(flaw: &str, keys: &str) -> Option<Replicas> {
    let project = (can_simulate_servers() && has_program("pytest")).then(|| Replicas(directory()))?;
    let role = |name| format!("[roles.{name}]\ncommand = '{SAMPLES}/checkout.py {name} {flaw}'\n");
    let cluster = format!("port = 8000\n{keys}\n{}{}clients = true", role("ledger"), role("api"));
    fs::write(project.0.path().join("cluster.toml"), cluster).unwrap();
    fs::write(project.0.path().join("test_api.py"), SUITE).unwrap();
    Some(project)
}

fn soak(project: &Replicas, flags: &str, tests: &str) -> (i32, String) {
    let mut command = squall(project.0.path(), &format!("soak cluster.toml --jobs 1 {flags}"));
    let output = command.args(["--tests", tests]).output().unwrap();
    (output.status.code().unwrap(), explained(project.0.path(), &output))
}

#[test]
#[ignore = "slow: .ci/run"]
fn ordinary_tests_find_a_repeated_request_a_stuck_pool_and_a_lost_write() {
    let cases = [
        ("retries", "test_an_order_is_paid_once failed: test_api.py:28: AssertionError: '"),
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
fn a_correct_service_passes_and_fragile_tests_are_named() {
    let Some(project) = checkout("none", "") else { return };
    let (code, text) = soak(&project, "--seeds 0..6", &format!("{PYTEST} 'Ordinary or Fragile'"));
    assert_eq!(code, 0, "{text}");
    assert_in_order(
        &text,
        &[
            "2 of 5 tests can run during faults",
            "test_it_is_quick (it fails if services are slow",
            "test_the_first_order (it fails on the data of earlier tests",
            "test_the_total_grows (other tests make it fail",
        ],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn any_command_is_one_operation_whose_failure_shrinks_and_replays() {
    let Some(project) = checkout("swallows", &format!("test_command = '{UNITTEST} Ordinary'")) else {
        return;
    };
    let (code, text) = project.squall("soak --seeds 0..10 --fail-fast --jobs 1 --shrink 15runs");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["The test suite failed: exit code 1", "'0' != '1'", "replay:"]);
    let (code, text) = project.squall("replay results/latest");
    assert!(code == 1 && text.contains("same run as stored"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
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
fn a_suite_that_cannot_test_anything_is_an_error_or_vacuous() {
    let Some(project) = checkout("none", "") else { return };
    let cases = [
        (format!("{UNITTEST} Broken"), 2, "'0' != 'seven'"),
        (format!("{PYTEST} Absent"), 2, "found no tests"),
        ("pytest missing.py".into(), 2, "missing.py"),
        (format!("{UNITTEST} Fragile.test_the_first_order"), 4, "0 of 1 test can run during faults"),
    ];
    for (tests, expected, words) in cases {
        let (code, text) = soak(&project, "--seeds 0..1", &tests);
        assert!(code == expected && text.contains(words), "{tests}: {text}");
    }
}
