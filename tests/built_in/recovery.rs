//! Tests the recovery times that a run reports after faults.

use squall_engine::nemesis::Family;
use squall_engine::trial::Recovery;
use squall_pipeline::experiment::{ExperimentConfig, PlanText};

use crate::common::experiments::experiment_for;

fn recoveries(plan: &str, seed: u64) -> Vec<Recovery> {
    let plan = PlanText { path: "test.plan".into(), text: plan.into() };
    let requested = ExperimentConfig {
        plan: Some(plan),
        duration_ms: Some(4_000),
        simulator: Some("event-loop".into()),
        ..ExperimentConfig::default()
    };
    let experiment = experiment_for(&requested).expect("possible");
    experiment.execute(&experiment.spec(seed)).recoveries()
}

#[test]
fn overlapping_faults_have_one_recovery_and_separate_faults_one_each() {
    let text = "at 500ms: crash-all for 300ms\nat 700ms: loss 10% on replies for 400ms\n\
                at 2.5s: pause leader for 50ms\n";
    let found = recoveries(text, 1);
    let families: Vec<Vec<Family>> = found.iter().map(|one| one.families.iter().copied().collect()).collect();
    assert_eq!(families, [vec![Family::Link, Family::Process], vec![Family::Process]]);
    assert!(found.iter().all(|one| one.first_us <= one.full_us && one.full_us.is_some()), "{found:?}");
}

#[test]
fn recovery_from_a_crash_of_all_servers_takes_longer_than_from_lost_replies() {
    let crash = recoveries("at 1s: crash-all for 300ms", 1);
    let loss = recoveries("at 1s: loss 10% on replies for 300ms", 1);
    let first = |found: &[Recovery]| found[0].first_us.expect("service comes back");
    assert!(first(&crash) > 100_000, "{crash:?}");
    assert!(first(&loss) < 100_000, "{loss:?}");
}

#[test]
fn a_recovery_that_the_next_fault_interrupts_has_no_time() {
    let text = "at 1s: crash-all for 300ms\nat 1.301s: crash-all for 300ms\n";
    let found = recoveries(text, 1);
    assert_eq!((found.len(), found[0].first_us, found[0].full_us), (2, None, None), "{found:?}");
    assert!(found[1].full_us.is_some());
}
