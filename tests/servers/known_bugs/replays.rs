//! Runs the stored plans of known bugs, which takes seconds where a search takes minutes or hours.

use std::fs;

use serde_json::Value;

use super::{Cause, INSTALLED, StoredCause, Version};
use crate::common::command::{directory, stderr, stdout};
use crate::common::replicas::CAUSES_ONLY;
use crate::project::tidy::root;

/// Returns the arguments in the header of a written plan in `examples/known-bugs`.
fn command_of(plan: &str) -> String {
    let text = fs::read_to_string(root().join("examples/known-bugs").join(plan)).expect("a plan");
    text.lines().find_map(|line| line.strip_prefix("#   squall ")).expect("a command").to_owned()
}

/// Runs a command in the project's directory. Returns its JSON line, the stored cause and its messages.
fn run(command: &str, version: &str, shrink: &str) -> Option<(Value, Option<StoredCause>, String)> {
    let results = directory();
    let mut command = Version::new(version)?.squall(root(), &format!("{command} {shrink} --json"));
    let output = command.arg("--results").arg(results.path()).output().expect("it runs");
    let line: Value = serde_json::from_str(&stdout(&output)).unwrap_or_else(|_| panic!("{output:?}"));
    let cause = (line["verdict"] == "invalid").then(|| StoredCause::read(&results.path().join("latest")));
    Some((line, cause, stderr(&output)))
}

fn assert_exposes(command: &str, version: &str, expected: Cause) {
    let shrink = if expected.needs_proof() { CAUSES_ONLY } else { "--shrink 0s" };
    let Some((line, cause, text)) = run(command, version, shrink) else { return };
    assert!(
        cause.as_ref().is_some_and(|cause| expected.is(cause)),
        "{cause:?} is not {expected:?}\n{line}\n{text}"
    );
}

fn assert_is_fixed(command: &str, version: &str) {
    let Some((line, _, text)) = run(command, version, "--shrink 0s") else { return };
    assert_eq!(line["verdict"], "valid", "{line}\n{text}");
}

/// The sample may wrap lines differently, and leave out text where it has `…`.
#[test]
#[ignore = "slow: .ci/run"]
fn the_failure_in_the_readme_has_the_output_shown() {
    let Some(etcd) = Version::new("etcd-3.5.1") else { return };
    let readme = fs::read_to_string(root().join("README.md")).expect("the README");
    let sample = readme.split("```").find_map(|block| block.strip_prefix("text\n$ squall replay "));
    let (arguments, shown) = sample.and_then(|sample| sample.split_once('\n')).expect("a sample");
    let results = directory();
    let mut replay = etcd.squall(root(), &format!("replay {arguments}"));
    let output = stderr(&replay.arg("--results").arg(results.path()).output().expect("it runs"));

    let unwrapped = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let actual = unwrapped(&output);
    let mut rest = actual.as_str();
    for part in unwrapped(shown).split('…') {
        (_, rest) = rest.split_once(part).unwrap_or_else(|| panic!("the output lacks {part:?}:\n{output}"));
    }
    let cause = StoredCause::read(&results.path().join("latest"));
    assert!(Cause::named("acknowledged-before-sync").is(&cause), "{cause:?}");
}

#[test]
fn each_bug_in_the_table_of_the_readme_links_a_plan_that_is_replayed() {
    let readme = fs::read_to_string(root().join("README.md")).expect("the README");
    let table = readme.lines().skip_while(|line| !line.starts_with("| System | Bug |"));
    let rows: Vec<&str> = table.take_while(|line| line.starts_with('|')).skip(2).collect();
    assert!(!rows.is_empty(), "the README has no table of bugs");
    for row in rows {
        let link = row.split_once("](examples/known-bugs/").and_then(|(_, rest)| rest.split_once(')'));
        let (plan, _) = link.unwrap_or_else(|| panic!("this bug has no stored plan: {row}"));
        assert!(include_str!("replays.rs").contains(&format!("\"{plan}\"")), "no test replays {plan}");
    }
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_galera_lose_commits() {
    assert_exposes(
        &command_of("galera-power-loss.plan"),
        INSTALLED,
        Cause::named("acknowledged-without-sync"),
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_redis_py_return_the_answer_to_another_command() {
    assert_exposes(&command_of("redis-py/pause.plan"), "redis-py-4.5.1", Cause::named("assertion-in-view"));
    assert_is_fixed(&command_of("redis-py/pause.plan"), "redis-py-4.5.5");
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_etcd_apply_entries_twice() {
    assert_exposes(
        &command_of("etcd-defragment.plan"),
        "etcd-3.5.1",
        Cause::named("duplicated").confirmed_by("moment"),
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_keeps_a_follower_of_zookeeper_from_restarting() {
    assert_exposes(
        &command_of("zookeeper-epoch.plan"),
        "zookeeper-3.9.3",
        Cause::exit("is older than the last zxid").confirmed_by("moment"),
    );
}

/// The server that crashes is not the one that answers without the write.
#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_zookeeper_truncate_committed_writes() {
    assert_exposes(
        &command_of("zookeeper-truncation.plan"),
        INSTALLED,
        Cause::named("lost-write").confirmed_by("moment"),
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_zookeeper_elect_a_follower_that_has_not_caught_up() {
    let cause = Cause::named("lost-write").with_detail("n2 removed append");
    assert_exposes(&command_of("zookeeper-election.plan"), INSTALLED, cause);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_leaves_a_gap_in_the_log_of_a_follower_of_zookeeper() {
    let command = command_of("zookeeper-shutdown.plan");
    assert_exposes(&command, INSTALLED, Cause::named("diverged-replica"));
    assert_is_fixed(&command, "zookeeper-3.9.3");
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_beanstalkd_lose_a_job() {
    assert_exposes(
        &command_of("beanstalkd-compaction.plan"),
        INSTALLED,
        Cause::named("lost-write").confirmed_by("moment"),
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn a_plan_makes_etcd_revoke_a_renewed_lease() {
    assert_exposes(
        &command_of("etcd-lease.plan"),
        INSTALLED,
        Cause::named("lease-cut-short").confirmed_by("fault"),
    );
}
