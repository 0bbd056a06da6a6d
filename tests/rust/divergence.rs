//! Tests the nondeterminism error, which reports the first differing event, its node and time, and the preceding
//! events.
//!
//! The tests use a cluster that alters its plan on every other run.

use std::sync::atomic::{AtomicUsize, Ordering};

use squall::determinism::{self, Difference, Divergence, NotDeterministic};
use squall::node::BuiltInCluster;
use squall::trial::RunResult;
use squall::trial::{Outcome, Plan, RunOptions, Simulator, SystemUnderTest};
use squall::workloads::key_value::KeyValueStep;
use squall::workloads::{KeyValue, append};
use squall::{paxos, trial};

/// The built-in cluster, with its plan altered on every other run.
struct NotDeterministicCluster<F> {
    cluster: BuiltInCluster,
    runs: AtomicUsize,
    change: F,
}

impl<F: Fn(&mut Plan<KeyValueStep>) + Send + Sync + 'static> SystemUnderTest<KeyValue>
    for NotDeterministicCluster<F>
{
    fn mode(&self) -> String {
        SystemUnderTest::<KeyValue>::mode(&self.cluster)
    }

    fn nodes(&self) -> u32 {
        SystemUnderTest::<KeyValue>::nodes(&self.cluster)
    }

    fn run(&self, workload: &KeyValue, plan: &Plan<KeyValueStep>, options: RunOptions) -> Outcome {
        let mut plan = plan.clone();
        if self.runs.fetch_add(1, Ordering::Relaxed) % 2 == 1 {
            (self.change)(&mut plan);
        }
        self.cluster.run(workload, &plan, options)
    }
}

fn differing(change: impl Fn(&mut Plan<KeyValueStep>) + Send + Sync + 'static) -> Box<NotDeterministic> {
    let (subject, workload) =
        (NotDeterministicCluster { cluster: paxos(3), runs: AtomicUsize::new(0), change }, append(2));
    let plan = trial(paxos(3), append(2)).nemesis("none").clients(3).duration_ms(800).plan(4);
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    let first = subject.run(&workload, &plan, options);
    determinism::rerun(&subject, &workload, &plan, &first, options).expect_err("the runs differ")
}

fn divergence(found: &NotDeterministic) -> &Divergence {
    match &found.difference {
        Difference::At(divergence) => divergence,
        Difference::Hidden => panic!("the difference is visible: {found}"),
    }
}

#[test]
fn the_first_difference_names_the_node_the_time_and_the_events_before() {
    let found = differing(|plan| plan.config.bugs.push("reply-before-commit".into()));
    let divergence = divergence(&found);
    assert!(divergence.node.starts_with('n'), "{found}");
    assert_ne!(divergence.one, divergence.other);
    assert_eq!(divergence.before.len(), 5, "{found}");
    let mut text = found.to_string();
    for digest in [&found.first, &found.second] {
        text = text.replace(digest.as_str(), "<digest>");
    }
    let (difference, _) =
        text.split_once("\nusual suspects: ").expect("suspects, which depend on the platform");
    insta::assert_snapshot!(difference);
}

#[test]
fn a_difference_between_clients_names_the_process() {
    let found = differing(|plan| {
        plan.script[1].steps.truncate(3);
    });
    let divergence = divergence(&found);
    assert!(divergence.time_us > 500_000, "the first three steps are the same: {found}");
    assert!(divergence.one.is_some() && divergence.before.len() == 5, "{found}");
}

#[test]
fn equal_runs_are_returned_and_a_difference_without_a_visible_event_is_reported() {
    let (cluster, workload) = (paxos(3), append(2));
    let plan = trial(cluster.clone(), workload.clone()).nemesis("none").duration_ms(300).plan(1);
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    let mut first = cluster.run(&workload, &plan, options);
    assert!(determinism::rerun(&cluster, &workload, &plan, &first, options).is_ok());
    first.digest = "another".into();
    let found = determinism::rerun(&cluster, &workload, &plan, &first, options).expect_err("another digest");
    assert_eq!(found.difference, Difference::Hidden);
    assert!(found.to_string().contains("leaves no trace"), "{found}");
}

#[test]
fn an_interrupted_search_is_not_reported_as_the_difference() {
    let (cluster, workload) = (paxos(3), append(2));
    let plan = trial(cluster.clone(), workload.clone()).nemesis("none").duration_ms(300).plan(1);
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    // Only programs have a digest of their system calls.
    let whole = RunResult { calls_digest: 1, ..cluster.run(&workload, &plan, options).into() };
    let runs = AtomicUsize::new(0);
    let run = |_: &_| match runs.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => whole.clone(),
        _ => RunResult { is_repeatable: false, lines: Vec::new(), ..whole.clone() },
    };
    let first = RunResult { digest: "another".into(), ..whole.clone() };
    let text = determinism::confirm(&run, options, first, true).1.expect("the digests differ").to_string();
    assert!(text.contains("was not located") && !text.contains("select!"), "{text}");
}
