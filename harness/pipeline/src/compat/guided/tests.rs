//! Tests that the search loop is independent of the thread count, counts plans with new coverage and can be restored.

use squall_engine::nemesis::{PlannedFaultSpec, Target};

use super::*;
use crate::experiment::tests::experiment;
use crate::guided::tests::SMALL;

/// Runs one batch of plans, skipping those whose results are in `known`.
fn step(search: &mut GuidedSearch, jobs: usize, known: &[GuidedRun]) -> Vec<(GuidedPlan, GuidedRun)> {
    let mut known = known.iter().map(|run| (run.number, run.clone())).collect();
    search.run_batch(jobs, &mut known, &|| false, &mut |_| Ok::<_, Panicked>(())).expect("no panic")
}

fn digests(jobs: usize) -> (Vec<String>, usize, usize) {
    let mut search = GuidedSearch::new(experiment(SMALL), 7);
    let mut digests = Vec::new();
    for _ in 0..6 {
        digests.extend(step(&mut search, jobs, &[]).into_iter().map(|(_, run)| run.digest));
    }
    (digests, search.states(), search.corpus())
}

#[test]
fn a_search_is_the_same_on_any_number_of_threads() {
    let alone = digests(1);
    assert_eq!(alone, digests(3));
    assert!(alone.1 > 20 && alone.2 > 3, "{} states, {} plans kept", alone.1, alone.2);
}

#[test]
fn plans_with_extra_faults_can_run() {
    let experiment = experiment(SMALL);
    let mut search = GuidedSearch::new(experiment.clone(), 3);
    let mut changed = 0;
    for _ in 0..8 {
        for (candidate, run) in step(&mut search, 2, &[]) {
            candidate.plan.check().expect("the plan can run");
            assert_ne!(run.verdict, Verdict::Invalid);
            changed += u32::from(candidate.is_changed);
        }
    }
    assert!(changed > 16, "only {changed} of 64 plans have extra faults");
}

#[test]
fn the_first_plans_have_faults_at_steps_of_the_protocol() {
    let batch = GuidedSearch::new(experiment(SMALL), 3).next_plans();
    let fault_targets = |candidate: &&GuidedPlan| {
        let strikes_actor =
            |fault: &PlannedFaultSpec| fault.on.is_some() && fault.fault.targets().contains(&Target::Actor);
        candidate.is_changed && candidate.plan.faults.iter().filter(|fault| strikes_actor(fault)).count() > 2
    };
    let targeted = batch.iter().filter(fault_targets).count();
    assert!(targeted >= BATCH / 2, "only {targeted} of {BATCH} plans have such faults");
}

#[test]
fn only_plans_with_new_coverage_are_counted() {
    let experiment = experiment(SMALL);
    let mut search = GuidedSearch::new(experiment.clone(), 3);
    let plan = experiment.spec(3);
    let coverage = search.coverage(&experiment.execute(&plan).coverage);
    search.learn(&coverage);
    search.learn(&coverage);
    assert_eq!(search.corpus(), 1);
    assert!(
        search.covered().rows().iter().flat_map(|(_, runs)| runs).all(|runs| [0, 2].contains(runs))
            && search.states() > 1
    );
}

#[test]
fn an_interrupted_search_is_restored_from_its_runs() {
    let experiment = experiment(SMALL);
    let mut whole = GuidedSearch::new(experiment.clone(), 5);
    let mut again = GuidedSearch::new(experiment, 5);
    for finished in [8, 3, 0, 8, 1, 7] {
        let mut runs: Vec<_> = step(&mut whole, 2, &[]).into_iter().map(|(_, run)| run).collect();
        let written = serde_json::to_string(&runs[8 - finished..]).expect("plain data");
        let known: Vec<GuidedRun> = serde_json::from_str(&written).expect("as it was written");
        let mut restored: Vec<_> = step(&mut again, 2, &known).into_iter().map(|(_, run)| run).collect();
        runs.iter_mut().chain(&mut restored).for_each(|run| run.elapsed_ms = 0);
        assert_eq!(runs, restored);
    }
    assert_eq!((whole.states(), whole.corpus()), (again.states(), again.corpus()));
    assert_eq!(whole.covered(), again.covered());
    let plans =
        |search: &mut GuidedSearch| search.next_plans().into_iter().map(|one| one.plan).collect::<Vec<_>>();
    assert_eq!(plans(&mut whole), plans(&mut again));
}
