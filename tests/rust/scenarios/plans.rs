//! Trials with a list of faults or a stored plan.

use std::fs;

use super::*;
use crate::common::command::{done, stderr, stdout};

const POWER_LOSS: &str = "\u{feff}# a comment\r\nat 500ms: crash db losing unsynced for 50ms\r\n";

#[test]
#[ignore = "slow: .ci/run"]
fn a_found_bug_becomes_a_regression_test() {
    let home = directory();
    let results = home.path().join("results");
    let test = store()
        .plan_text(POWER_LOSS)
        .duration(SECOND)
        .clients(10)
        .results(&results)
        .shrink_limit(Duration::ZERO);
    test.assert_valid();
    let found = panic_of(|| test.bug("no-sync").assert_valid());
    assert_eq!(fs::read_to_string(results.join(".gitignore")).unwrap(), "*\n");

    let text = fs::read_to_string(results.join("latest/plan.json")).unwrap();
    for pinned in [store().plan_file(results.join("latest")), store().plan_text(&text)] {
        pinned.assert_valid();
        assert_fails(pinned.bug("no-sync"), &found.lines().take(2).collect::<Vec<_>>());
    }
    assert_fails(
        trial(squall::paxos(3), workloads::append(1)).plan_text(&text),
        &["is not a run of this test"],
    );
    assert_fails(
        store().scenario(faults::overtake).plan_text(&text),
        &["is not a run of this test", "a scenario"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_wrong_plan_names_its_place() {
    assert_fails(store().plan_text("\nat 1s: crash dv for 1s"), &["plan_text:2:14", "db, proxy"]);
    assert_fails(store().plan_text("at 9s: crash db for 1s"), &["plan_text:1", "until 3000 ms"]);
    assert_fails(store().plan_text("on leader-elected: crash it for 1s").seed(0), &["vacuous"]);
    assert_in_order(&panic_of(|| drop(store().plan_text("{\"schema\": 1,\n"))), &["plan_text:2"]);
    assert_in_order(&panic_of(|| drop(store().plan_file("missing.json"))), &["cannot read missing.json"]);
}

#[test]
fn a_stored_scenario_has_a_report_but_replays_only_with_its_test() {
    let results = directory();
    let test =
        trial(squall::paxos(3), workloads::register(1)).results(results.path()).scenario(async |sim| {
            sim.hold("n1", ["n2", "n3"]).await;
            sim.sleep(SECOND).await;
            sim.release().await;
            Err("on purpose".into())
        });
    panic_of(|| test.assert_valid());
    assert!(!results.path().join(".gitignore").exists(), "an existing directory is the user's");
    assert_in_order(
        &stdout(&done(results.path(), "explain latest")),
        &["on purpose", "hold messages between n1"],
    );
    let replayed = done(results.path(), "replay latest");
    assert_in_order(&stderr(&replayed), &["reproduce it with its test"]);
    assert_fails(test.plan_file(results.path().join("latest")), &["on purpose"]);
}
