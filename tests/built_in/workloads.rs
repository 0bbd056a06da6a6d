//! Runs every workload on the built-in cluster. Each must pass without bugs and fail with them, and `squall check` must
//! reach the same verdict from the recorded history.

use std::collections::BTreeSet;

use squall::checker::judge::{JudgeOptions, Model, judge};
use squall::checker::{Bounds, Verdict};
use squall_engine::built_in::built_in_workloads;
use squall_engine::trial::Outcome;
use squall_pipeline::experiment::{Experiment, ExperimentConfig, MODES};
use squall_pipeline::store::spec_text;

use crate::common::experiments::{Outcomes, experiment_for, experiment_of};

fn requested(mode: &str, workload: &str, bugs: &[&str]) -> ExperimentConfig {
    ExperimentConfig {
        mode: Some(mode.into()),
        workload: Some(workload.into()),
        nodes: (mode == "paxos").then_some(3),
        bugs: bugs.iter().map(|bug| (*bug).to_owned()).collect(),
        simulator: Some("event-loop".into()),
        ..ExperimentConfig::default()
    }
}

fn experiment(mode: &str, workload: &str, bugs: &[&str]) -> Experiment {
    experiment_for(&requested(mode, workload, bugs)).expect("possible")
}

/// Returns the worst verdict among the history checks, ignoring the cluster's invariant monitors.
fn verdict_of_history(outcome: &Outcome) -> Verdict {
    outcome.checks.iter().map(|check| check.verdict).max().expect("every workload has a check")
}

/// Returns the model to check a workload's history with, or `None` if auto-detection picks the right one.
fn model(workload: &str) -> Option<Model> {
    let name = match workload {
        "bank" => "strict-bank",
        "multi" => "multi-register",
        _ => return None,
    };
    Some(name.parse().expect("a model"))
}

/// Returns true if the checker has a model for the recorded history.
fn has_model(workload: &str) -> bool {
    workload != "config"
}

#[test]
#[ignore = "slow: .ci/long workloads"]
fn every_workload_is_valid_under_all_faults() {
    for (mode, name, _) in MODES {
        for (_, workload, _) in built_in_workloads().iter().filter(|(make, ..)| make(1).suits(*mode)) {
            let experiment = experiment(name, workload, &[]);
            for seed in 0..4 {
                let outcome = experiment.run(&experiment.spec(seed));
                assert_eq!(
                    outcome.verdict,
                    Verdict::Valid,
                    "{mode:?} {workload} {seed}: {:?}",
                    outcome.remarks
                );
            }
        }
    }
}

/// Returns the mode in which a workload is tested with bugs.
fn mode_of(workload: &str) -> &'static str {
    if workload == "config" { "sharded" } else { "paxos" }
}

/// The bugs that each workload must detect from operation results alone, without monitors.
const BUGS_SHOWN: &[(&str, &[&str])] = &[
    ("register", &["local-reads", "no-deduplication"]),
    ("append", &["no-deduplication", "local-reads"]),
    ("kv", &["no-deduplication", "current-reply"]),
    ("transactions", &["no-deduplication", "local-reads", "reply-before-commit"]),
    ("bank", &["no-deduplication", "local-reads"]),
    ("multi", &["no-deduplication", "local-reads"]),
    ("swap", &["no-deduplication", "local-reads"]),
    ("set", &["no-deduplication", "local-reads"]),
    ("counter", &["no-deduplication", "local-reads"]),
    ("mutex", &["no-deduplication", "current-reply"]),
    ("log", &["no-deduplication", "reply-before-commit"]),
    ("config", &["query-from-follower", "rebalance-hash-order"]),
];

/// The number of seeds within which a workload must detect a bug.
const SEEDS: u64 = 60;

#[test]
#[ignore = "slow: .ci/long workloads"]
fn every_workload_shows_bugs_also_in_its_recorded_history() {
    assert_eq!(BUGS_SHOWN.len(), built_in_workloads().len(), "every workload has bugs to show");
    for (workload, bugs) in BUGS_SHOWN {
        for bug in *bugs {
            let experiment = experiment(mode_of(workload), workload, &[bug]);
            let runs = (0..SEEDS).map(|seed| experiment.run(&experiment.spec(seed)));
            let found = runs.into_iter().find(|outcome| verdict_of_history(outcome) == Verdict::Invalid);
            let outcome = found.unwrap_or_else(|| panic!("{workload} does not show {bug}"));
            if !has_model(workload) {
                continue;
            }
            let history = outcome.history_jsonl();
            let options = JudgeOptions { model: model(workload), ..JudgeOptions::default() };
            let (_, judged) = judge("history.jsonl", history.as_bytes(), &options, &Bounds::default())
                .unwrap_or_else(|error| panic!("{workload}: {error}"));
            assert_eq!(judged.outcome.verdict, Verdict::Invalid, "{workload} with {bug}");
        }
    }
}

#[test]
fn recorded_histories_get_the_same_verdict_as_the_run() {
    for (_, workload, _) in built_in_workloads().iter().filter(|(_, name, _)| has_model(name)) {
        let experiment = experiment("paxos", workload, &[]);
        let outcome = experiment.run(&experiment.spec(11));
        let history = outcome.history_jsonl();
        let options = JudgeOptions { model: model(workload), ..JudgeOptions::default() };
        let (_, judged) = judge("history.jsonl", history.as_bytes(), &options, &Bounds::default())
            .unwrap_or_else(|error| panic!("{workload}: {error}"));
        assert_eq!(judged.outcome.verdict, Verdict::Valid, "{workload}: {:?}", judged.outcome.reason);
        // The checker and the recorder disagree on whether a failed compare-and-set is a result or a failure.
        let (counts, recorded) = (judged.operations, outcome.operations);
        let all = recorded.ok + recorded.fail + recorded.info;
        assert_eq!((counts.total() as u64, counts.info as u64), (all, recorded.info), "{workload}");
    }
}

/// Snapshots the first steps of two clients as they appear in a plan.
#[test]
fn scripts_of_every_workload() {
    let mut text = String::new();
    for (_, workload, _) in built_in_workloads() {
        let requested = ExperimentConfig {
            clients: Some(2),
            operations: Some(8),
            nemesis: Some("none".into()),
            ..requested(mode_of(workload), workload, &[])
        };
        let plan = spec_text(&experiment_for(&requested).expect("possible").spec(3));
        let script = plan.split("\"script\": ").nth(1).expect("a script");
        let steps = script.lines().filter(|line| line.contains("\"step\"")).map(str::trim_start);
        text.push_str(&format!("{workload}\n"));
        steps.for_each(|step| text.push_str(&format!("  {step}\n")));
    }
    insta::assert_snapshot!(text);
}

#[test]
fn impossible_steps_are_refused() {
    let refusal = |workload: &str, step: &str| {
        let experiment = experiment("paxos", workload, &[]);
        let mut plan = experiment.spec(1);
        plan.script[0].steps[1].step = serde_json::from_str(step).expect("JSON");
        experiment_of(&plan).expect_err("it is rejected").to_string()
    };
    let mut text = String::new();
    for (workload, step) in [
        ("append", r#"{"f":"read","slot":5}"#),
        ("set", r#"{"f":"remove","slot":0}"#),
        ("bank", r#"{"f":"transfer","slot":0,"other":7,"amount":1}"#),
        ("multi", r#"{"f":"swap","slot":0,"without":1}"#),
        ("swap", r#"{"f":"swap","slot":0,"without":3}"#),
        ("transactions", r#"{"steps":[]}"#),
        ("mutex", r#"{"slot":0,"why":"not"}"#),
    ] {
        text.push_str(&format!("{workload}: {}\n", refusal(workload, step)));
    }
    insta::assert_snapshot!(text);
}

#[test]
fn a_run_records_which_operations_write() {
    let mut table = String::new();
    for (make, workload, _) in built_in_workloads() {
        let (_, mode, _) = MODES.iter().find(|(mode, ..)| make(1).suits(*mode)).expect("a mode");
        let config = ExperimentConfig {
            nemesis: Some("none".into()),
            duration_ms: Some(500),
            ..requested(mode, workload, &[])
        };
        let experiment = experiment_for(&config).expect("possible");
        let result = experiment.execute(&experiment.spec(0));
        let [writes, reads] = [true, false].map(|is_write| {
            let lines = result.lines.iter().filter(|line| result.is_write(line) == is_write);
            let names: BTreeSet<&str> = lines.map(|line| line.f.as_str()).collect();
            Vec::from_iter(names).join(" ")
        });
        table += &format!("{workload} writes [{writes}], reads [{reads}]\n");
    }
    insta::assert_snapshot!(table);
}
