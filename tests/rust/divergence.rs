//! Tests the nondeterminism error, which reports the first differing event, its node and time, and the preceding
//! events.
//!
//! The tests use a cluster that alters its plan on every other run.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use squall::workloads::append;
use squall::{paxos, trial};
use squall_engine::trial::{
    EnabledBug, RunContext, RunOptions, RunResult, RunSpec, RunnableSystem, Simulator,
};
use squall_pipeline::determinism;
use squall_workloads::key_value::KeyValueStep;

/// Returns the report on two runs of a plan, of which the second is changed.
fn differing(change: impl Fn(&mut RunSpec<KeyValueStep>)) -> String {
    let plan =
        trial(paxos(3), append(2)).nemesis("none").clients(3).duration(Duration::from_millis(800)).spec(4);
    let runs = AtomicUsize::new(0);
    let run = |context: &RunContext| {
        let mut plan = plan.clone();
        if runs.fetch_add(1, Ordering::Relaxed) % 2 == 1 {
            change(&mut plan);
        }
        paxos(3).run_spec(&append(2), &plan, context)
    };
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    determinism::confirm(&run, options, run(&options.into()), true).1.expect("the runs differ").to_string()
}

/// Returns a report without its digests, and without the suspects, which depend on the platform.
fn difference(text: &str) -> String {
    let (report, _) = text.split_once("\nusual suspects: ").expect("suspects");
    let (_, place) = report.split_once("; ").expect("digests");
    format!("not deterministic: one plan produced digest <digest>, then <digest>; {place}")
}

#[test]
fn the_first_difference_names_the_node_the_time_and_the_events_before() {
    let text = differing(|plan| plan.config.bugs.push(EnabledBug::everywhere("reply-before-commit")));
    let difference = difference(&text);
    insta::assert_snapshot!(difference);
}

#[test]
fn a_difference_between_clients_names_the_process() {
    let text = differing(|plan| plan.script[1].steps.truncate(3));
    insta::assert_snapshot!(difference(&text));
}

#[test]
fn equal_runs_are_returned_and_a_difference_without_a_visible_event_is_reported() {
    let (cluster, workload) = (paxos(3), append(2));
    let plan =
        trial(cluster.clone(), workload.clone()).nemesis("none").duration(Duration::from_millis(300)).spec(1);
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    let run = |context: &RunContext| cluster.run_spec(&workload, &plan, context);
    let first = run(&options.into());
    assert!(determinism::confirm(&run, options, first.clone(), true).1.is_none());
    let first = RunResult { digest: "another".into(), ..first };
    let found = determinism::confirm(&run, options, first, true).1.expect("another digest");
    assert!(found.to_string().contains("leaves no trace"), "{found}");
}

#[test]
fn an_interrupted_search_is_not_reported_as_the_difference() {
    let (cluster, workload) = (paxos(3), append(2));
    let plan =
        trial(cluster.clone(), workload.clone()).nemesis("none").duration(Duration::from_millis(300)).spec(1);
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    // Only programs have a digest of their system calls.
    let whole = RunResult { calls_digest: 1, ..cluster.run_spec(&workload, &plan, &options.into()) };
    let runs = AtomicUsize::new(0);
    let run = |_: &_| match runs.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => whole.clone(),
        _ => RunResult { is_repeatable: false, lines: Vec::new(), ..whole.clone() },
    };
    let first = RunResult { digest: "another".into(), ..whole.clone() };
    let text = determinism::confirm(&run, options, first, true).1.expect("the digests differ").to_string();
    assert!(text.contains("was not located") && !text.contains("select!"), "{text}");
}
