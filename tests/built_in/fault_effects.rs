//! Every fault kind of the built-in cluster must have an observable effect in at least one run where it is the only fault.
//!
//! A fault that never changes a message or an operation cannot find a bug.

use std::time::Duration;

use squall::trial;
use squall::workloads::append;
use squall_engine::facts::TraceEvent;
use squall_engine::nemesis::Family;
use squall_engine::nemesis::catalogue::CATALOGUE;
use squall_engine::trial::{Outcome, RunSettings, SystemMode};
use squall_pipeline::experiment::{Experiment, ExperimentConfig, PlanText};

use crate::common::experiments::{Outcomes, experiment_for};

/// The number of seeds within which a fault must have an effect.
const SEEDS: u64 = 12;

/// Clock faults, which have no effect on servers without leases because those never read their clocks.
const NEED_A_CLOCK: [&str; 2] = ["clock-jump", "clock-strobe"];

#[test]
#[ignore = "slow: .ci/run"]
fn every_kind_of_fault_changes_something() {
    let mut ineffective = Vec::new();
    let sharded = RunSettings { mode: SystemMode::from_name("sharded"), ..RunSettings::default() }.topology();
    for kind in CATALOGUE.iter().filter(|kind| kind.fits(&sharded) && !NEED_A_CLOCK.contains(&kind.name)) {
        // Only the `sharded` mode has groups that can join and leave.
        let is_of_groups = kind.fault.family() == Family::Cluster;
        let (mode, duration_ms) = if is_of_groups { ("sharded", 5_000) } else { ("paxos", 2_500) };
        let requested = ExperimentConfig {
            mode: Some(mode.into()),
            // Only a group that has left can join.
            nemesis: Some(if kind.name == "join" { "join,leave" } else { kind.name }.into()),
            duration_ms: Some(duration_ms),
            ..ExperimentConfig::default()
        };
        let experiment = experiment_for(&requested).unwrap_or_else(|error| panic!("{error}"));
        let is_it = |description: &str| kind.name != "join" || description.contains("join");
        let fired_faults = |seed| {
            let faults = experiment.run(&experiment.spec(seed)).faults;
            faults.iter().any(|fault| fault.effective > 0 && is_it(&fault.description))
        };
        if !(0..SEEDS).any(fired_faults) {
            ineffective.push(kind.name);
        }
    }
    assert!(ineffective.is_empty(), "these faults changed nothing in {SEEDS} seeds: {ineffective:?}");
}

#[test]
fn faults_outside_the_fault_model_are_reported() {
    let outside = |name: &str| {
        let run = |seed| {
            trial(squall::paxos(3), append(2))
                .nemesis(name)
                .seed(seed)
                .duration(Duration::from_millis(2_500))
                .run()
        };
        (0..6).map(run).any(|outcome| outcome.outside_model)
    };
    assert!(outside("lying-sync"));
    assert!(!outside("crash"));
}

/// Runs a seed with a fault plan given as text.
fn run_written(text: &str, seed: u64) -> Outcome {
    let experiment = written(text);
    experiment.run(&experiment.spec(seed))
}

fn written(text: &str) -> Experiment {
    let plan = PlanText { path: "test.plan".into(), text: text.into() };
    let requested =
        ExperimentConfig { plan: Some(plan), duration_ms: Some(2_500), ..ExperimentConfig::default() };
    experiment_for(&requested).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn a_fault_fires_at_the_step_that_it_names() {
    for moment in ["", " before sync", " before send"] {
        for event in ["leader-elected", "promise-sent", "accepted-sent nth 20", "chosen of leader nth 20"] {
            // The isolated leader causes the election that these events need.
            let (event, count) = event.split_once(" nth").unwrap_or((event, " 1"));
            let (kind, of) = event.split_once(' ').unwrap_or((event, ""));
            let text = format!(
                "at 100ms: isolate leader for 1.5s\n\
                 on {kind}{moment} {of} nth{count}: crash it losing unsynced for 300ms\n"
            );
            let outcome = run_written(&text, 1);
            assert!(outcome.violations.is_empty(), "{text}: {:?}", outcome.violations);
            let crash = outcome.faults.iter().find(|fault| fault.id == 2).expect("it is recorded");
            assert!(crash.withheld.is_none() && crash.effective > 0, "{text}: {crash:?}");
        }
    }
}

#[test]
fn a_crash_before_the_send_loses_the_message_but_not_the_record() {
    // Returns whether the crashed server sent its Paxos promise to the new leader, and whether it remembers the promise
    // after restarting.
    let after_crash = |moment: &str| {
        let text =
            format!("at 100ms: isolate leader for 1.5s\non promise-sent{moment} nth 2: crash it for 300ms\n");
        let experiment = written(&text);
        let outcome = experiment.execute_traced(&experiment.spec(1));
        let crash = outcome.faults.iter().find(|fault| fault.id == 2).expect("it is recorded");
        let of_victim = || outcome.trace.iter().filter(|entry| entry.node == crash.targets[0]);
        let candidate = outcome
            .trace
            .iter()
            .rfind(|entry| entry.time <= crash.start_us && entry.kind.name() == "candidate");
        let (_, ballot) = candidate.expect("an election").words.rsplit_once(' ').expect("a ballot");
        let is_promise = |entry: &TraceEvent| entry.detail.contains(&format!("Promise {{ ballot: {ballot},"));
        let restart = of_victim().find(|entry| entry.detail.starts_with("Booted { incarnation: 2,"));
        let restart = restart.expect("a restart");
        let has_sent = of_victim()
            .any(|entry| entry.time < restart.time && entry.what.name() == "send" && is_promise(entry));
        (has_sent, restart.detail.contains(&format!("promised: {ballot},")))
    };
    assert_eq!(after_crash(" before send"), (false, true));
    assert_eq!(after_crash(""), (true, true));
}

#[test]
fn the_cluster_must_serve_again_in_time_after_every_healing() {
    // After a crash of all servers, an election must happen before any operation succeeds.
    let run = |recovery_ms| {
        let text = "at 500ms: crash-all for 100ms".to_owned();
        let plan = Some(PlanText { path: "test.plan".into(), text });
        let requested = ExperimentConfig {
            plan,
            duration_ms: Some(2_500),
            recovery_ms: Some(recovery_ms),
            ..ExperimentConfig::default()
        };
        let experiment = experiment_for(&requested).expect("possible");
        experiment.run(&experiment.spec(1))
    };
    let (long_limit, short_limit) = (run(2_000), run(50));
    assert!(long_limit.violations.is_empty(), "{:?}", long_limit.violations);
    let [violation] = &short_limit.violations[..] else { panic!("{:?}", short_limit.violations) };
    assert_eq!((violation.check.as_ref(), violation.kind.as_ref()), ("recovery", "hang"));
    assert!(short_limit.simulated_us < 1_500_000, "the run ends when the time limit is exceeded");
}

#[test]
fn events_after_the_chaos_phase_fire_no_trigger() {
    // A server that stops at a trigger waits for the nemesis, which no longer acts after the chaos phase.
    for nth in [200, 400, 800] {
        let text = format!("on applied before send of n2 nth {nth}: crash it for 100ms");
        let outcome = run_written(&text, 3);
        assert!(outcome.violations.is_empty(), "{text}: {:?}", outcome.violations);
    }
}
