//! Tests extreme numbers in stored plans, seed results and run records. They may be accepted or rejected, but must not
//! cause a panic.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use serde_json::Value;
use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::trial::{RunSpec, Simulator};
use squall_pipeline::experiment::{Experiment, ExperimentConfig, TestedSystem};
use squall_pipeline::record::{RunLine, RunRecord, SCHEMA};
use squall_pipeline::replay;
use squall_pipeline::store::spec_text;
use squall_soak::pages::{annotations_for, index_for, junit_for, step_summary_for};
use squall_soak::soak::{Campaign, SeedRecord, Seeds, SoakConfig, SoakTally, common_config, stored_failures};
use squall_soak::store::SoakSource;

use crate::common::command::{directory, done, stderr};
use crate::common::experiments::{Outcomes, experiment_for, experiment_of};

/// The extreme values to substitute for each number in a file.
const EXTREMES: [&str; 7] =
    ["0", "1", "4294967295", "18446744073709551615", "-1", "-9223372036854775808", "1e308"];

/// Returns JSON pointers to all numbers in a value.
fn numbers(value: &Value, place: &str) -> Vec<String> {
    let below = |(name, value): (String, &Value)| numbers(value, &format!("{place}/{name}"));
    match value {
        Value::Number(_) => vec![place.to_owned()],
        Value::Array(items) => {
            (0..).zip(items).flat_map(|(at, item): (usize, _)| below((at.to_string(), item))).collect()
        }
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, field)| below((name.clone(), field))).collect()
        }
        Value::Null | Value::Bool(_) | Value::String(_) => Vec::new(),
    }
}

/// Replaces each number with each extreme value, and passes the result to `read`, which must not panic.
fn replace_each(value: &Value, read: impl Fn(Value)) {
    let mut panics = Vec::new();
    for place in numbers(value, "") {
        for absurd in EXTREMES {
            let mut changed = value.clone();
            let number = changed.pointer_mut(&place).expect("the place of a number");
            *number = serde_json::from_str(absurd).expect("a number");
            if catch_unwind(AssertUnwindSafe(|| read(changed))).is_err() {
                panics.push(format!("{place}: {absurd}"));
            }
        }
    }
    assert!(panics.is_empty(), "panics at {panics:#?}");
}

/// Returns the configuration for a short experiment with two clients.
fn experiment_config(mode: &str, workload: &str, bugs: &[&str]) -> ExperimentConfig {
    ExperimentConfig {
        mode: Some(mode.into()),
        workload: Some(workload.into()),
        clients: Some(2),
        operations: Some(6),
        duration_ms: Some(500),
        bugs: bugs.iter().copied().map(str::to_owned).collect(),
        simulator: Some(Simulator::EventLoop.name().into()),
        ..ExperimentConfig::default()
    }
}

/// Returns a plan with one fault of every kind that this experiment generates.
fn plan_with_every_fault(experiment: &Experiment) -> RunSpec {
    let (mut plan, mut kinds) = (experiment.spec(0), BTreeSet::new());
    plan.faults.clear();
    for fault in (0..400).flat_map(|seed| experiment.spec(seed).faults) {
        if kinds.insert(fault.fault.name()) {
            let id = u32::try_from(kinds.len()).expect("few kinds");
            plan.faults.push(PlannedFaultSpec { id, ..fault });
        }
    }
    assert!(kinds.len() > 20, "{kinds:?}");
    plan
}

#[test]
#[ignore = "slow: .ci/run"]
fn plans_with_absurd_numbers_are_refused_or_run() {
    for (mode, workload) in [("paxos", "bank"), ("sharded", "config")] {
        let experiment = experiment_for(&experiment_config(mode, workload, &[])).expect("possible");
        let plan = serde_json::to_value(plan_with_every_fault(&experiment)).expect("plain data");
        let (tried, run) = (numbers(&plan, "").len() * EXTREMES.len(), Cell::new(0));
        replace_each(&plan, |plan| {
            let Ok(plan) = serde_json::from_value::<RunSpec>(plan) else { return };
            let Ok(experiment) = experiment_of(&plan) else { return };
            let outcome = experiment.with_simulator(Simulator::EventLoop).run(&plan);
            assert!(outcome.violations.iter().all(|violation| violation.check != "panic"));
            run.set(run.get() + 1);
        });
        // Zero and one are valid in many fields, while the other numbers are rarely valid.
        assert!((tried / 10..tried / 2).contains(&run.get()), "{mode}: {} of {tried} plans ran", run.get());
    }
}

#[test]
fn lines_and_records_with_absurd_numbers_are_refused_or_summarized() {
    let experiment = experiment_config("paxos", "append", &["no-deduplication"]);
    let experiment = experiment_for(&experiment).expect("possible");
    let plans = (0..).map(|seed| experiment.spec(seed));
    let mut failures = plans.map(|plan| (experiment.execute(&plan), plan));
    let (outcome, plan) =
        failures.find(|(outcome, _)| outcome.findings.violations().next().is_some()).expect("a failure");
    let run = RunLine::from_result(&plan.config, plan.seed, &outcome, 7, "squall run".into());

    let config = SoakConfig {
        schema: SCHEMA,
        build: "this".into(),
        requested: ExperimentConfig::default(),
        check_determinism: false,
        vacuous_percent_max: 5.0,
        seeds: Seeds::all(0..9),
        guided: false,
    };
    let line = SeedRecord::new(run.clone(), &outcome, 9);
    replace_each(&serde_json::to_value(&line).expect("plain data"), |changed| {
        let Ok(changed) = serde_json::from_value::<SeedRecord>(changed) else { return };
        let mut tally = SoakTally::default();
        [&line, &changed, &changed].into_iter().for_each(|line| tally.add_record(line));
        let summary = tally.result(&config, tally.elapsed(), &[], Path::new("soak"));
        for text in [index_for, junit_for, annotations_for, step_summary_for] {
            assert!(!text(TestedSystem::built_in().invocation(), &summary).is_empty());
        }
    });

    let soak = directory();
    fs::write(soak.path().join("seeds.jsonl"), "").expect("written");
    let requested = experiment_config("paxos", "append", &[]);
    let config = serde_json::to_value(SoakConfig { requested, ..config }).expect("plain data");
    replace_each(&config, |config| {
        fs::write(soak.path().join("soak.json"), config.to_string()).expect("written");
        let source = SoakSource::open(soak.path()).expect("a soak");
        if let Ok(config) = common_config(&[source]) {
            config.seeds.count();
            let _ = Campaign::new(&config.requested);
        }
    });

    let failure = soak.path().join("failures/paxos-0x1");
    fs::create_dir_all(&failure).expect("made");
    fs::write(failure.join("plan.json"), spec_text(&plan)).expect("written");
    let record = RunRecord::from_result("this".into(), "now".into(), run, &plan.config, &outcome);
    replace_each(&serde_json::to_value(record).expect("plain data"), |record| {
        fs::write(failure.join("run.json"), record.to_string()).expect("written");
        let _ = stored_failures(soak.path());
        if let Ok(stored) = replay::read_for(&TestedSystem::built_in(), &failure) {
            stored.compare(&outcome);
        }
    });
}

#[test]
fn an_absurd_number_in_a_plan_is_named_with_its_bounds() {
    let directory = directory();
    let plan = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/regressions/bank-no-deduplication.json");
    let text = fs::read_to_string(plan).expect("a plan");
    let absurd = text.replace(r#""gap_max_ms": 0"#, r#""gap_max_ms": 18446744073709551615"#);
    assert_ne!(absurd, text);
    fs::write(directory.path().join("plan.json"), absurd).expect("written");
    let output = done(directory.path(), "replay plan.json");
    let expected = "plan.json: gap_max_ms is 18446744073709551615; it must be between 0 and 600000";
    assert!(stderr(&output).contains(expected), "{}", stderr(&output));
    assert_eq!(output.status.code(), Some(2));
}
