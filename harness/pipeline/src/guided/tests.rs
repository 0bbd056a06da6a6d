//! Tests that guided search is independent of the thread count, counts plans with new coverage and generates valid
//! plans.

use super::*;
use crate::experiment::tests::experiment;
use squall_engine::nemesis::{Mode, Target, TopologySpec};

/// The flags of a small experiment.
const SMALL: &str = "--nodes 3 --clients 3 --duration 800ms --simulator event-loop";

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
fn guided_and_unguided_searches_find_an_easy_bug() {
    let experiment = experiment(&format!("{SMALL} --bug no-deduplication"));
    for is_guided in [false, true] {
        assert!(runs_to_find(&experiment, 0, 200, is_guided).is_some(), "guided: {is_guided}");
    }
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

#[test]
fn faults_fall_on_every_step_of_the_protocol_before_any_step_gets_a_second_one() {
    for mode in [Mode::Single, Mode::Paxos, Mode::PrimaryBackup, Mode::Sharded] {
        let topology = TopologySpec { mode, ..experiment(SMALL).spec(1).config.topology() };
        let mut fault_targets = targeting::FaultTargets::new(&topology);
        let mut draw = Decide::new(1).at("aims", &[]);
        let mut events: BTreeSet<&str> =
            squall_engine::nemesis::model::protocol_events(mode).iter().map(|(event, _)| *event).collect();
        events.insert("booted");
        let (mut pairs, mut others) = (0, 0);
        for _ in 0..4 {
            let mut steps = BTreeSet::new();
            for _ in 0..events.len() * 3 {
                let faults = fault_targets.faults(&topology, &mut draw);
                let in_time = |fault: &PlannedFaultSpec| fault.at_ms + fault.for_ms <= topology.horizon_ms;
                assert!(!faults.is_empty() && faults.iter().all(in_time), "{faults:?}");
                let is_other = |fault: &PlannedFaultSpec| {
                    fault.fault.targets().iter().any(|target| *target != Target::Actor)
                };
                others += u32::from(faults.iter().any(is_other));
                if let [lost, crash] = &faults[..] {
                    let nth = |fault: &PlannedFaultSpec| fault.on.as_ref().map_or(0, |trigger| trigger.nth);
                    assert_eq!((lost.fault.name(), crash.fault.name()), ("loss", "crash"));
                    assert!(nth(lost) < nth(crash), "messages are lost before the crash: {faults:?}");
                    pairs += 1;
                }
                let on = faults.into_iter().map(|fault| fault.on.expect("the fault has a trigger"));
                steps.extend(on.map(|trigger| (trigger.event.to_string(), trigger.moment)));
            }
            assert_eq!(steps.len(), events.len() * 3, "each once");
            assert!(events.iter().all(|event| steps.iter().any(|(targeted, _)| targeted == event)));
        }
        assert!(pairs > 0, "{mode:?}: no server crashes while it sends");
        assert_eq!(
            others > 0,
            mode == Mode::Sharded,
            "{mode:?}: other servers are struck in sharded clusters only"
        );
    }
}
