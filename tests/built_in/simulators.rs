//! Both simulators must produce identical events for all modes, workloads, faults, scenarios and bugs.
//!
//! Within each millisecond, both simulators order events by node and then by arrival. See
//! `harness/engine/src/sim/event_loop.rs`.

use std::ops::Range;

use squall::Outcome;
use squall::checker::Verdict;
use squall_engine::built_in::built_in_workloads;
use squall_engine::nemesis::catalogue::CATALOGUE;
use squall_engine::trial::{RunOptions, RunSpec, Simulator};
use squall_pipeline::experiment::{Experiment, ExperimentConfig, MODES, PlanText, SCENARIOS};
use squall_soak::mutants::hunts_of;

use crate::common::experiments::{Outcomes, experiment_for};

/// Runs a plan in both simulators and compares all results. `description` names the run in messages.
fn assert_same(experiment: &Experiment, plan: &RunSpec, trace: bool, description: &str) -> Outcome {
    let run = |simulator| {
        let options = RunOptions { simulator, trace, ..RunOptions::default() };
        experiment.clone().with_options(options).run(plan)
    };
    let (turmoil, event_loop) = (run(Simulator::Turmoil), run(Simulator::EventLoop));
    let description = format!("{description}, seed {}", plan.seed);
    for (one, other) in turmoil.trace.iter().zip(&event_loop.trace) {
        assert_eq!(format!("{one:?}"), format!("{other:?}"), "{description}");
    }
    assert_eq!(turmoil.history_text(), event_loop.history_text(), "{description}");
    assert_eq!(turmoil.digest, event_loop.digest, "{description}");
    assert_eq!(turmoil.verdict, event_loop.verdict, "{description}");
    assert_eq!(turmoil.violations, event_loop.violations, "{description}");
    assert_eq!(turmoil.faults, event_loop.faults, "{description}");
    assert_eq!(turmoil.messages, event_loop.messages, "{description}");
    assert_eq!(turmoil.node_events, event_loop.node_events, "{description}");
    turmoil
}

/// Returns the first `count` seeds, or the next `N * count` seeds if `SQUALL_MORE_SEEDS=N` is set.
fn seeds(count: u64) -> Range<u64> {
    let more: u64 = std::env::var("SQUALL_MORE_SEEDS").map_or(0, |more| more.parse().expect("a number"));
    if more == 0 { 0..count } else { count..count * (more + 1) }
}

fn small(requested: ExperimentConfig) -> Experiment {
    // Scenarios need their full duration.
    let duration_ms = requested.scenario.is_none().then_some(2_000);
    experiment_for(&ExperimentConfig { duration_ms, ..requested }).expect("possible")
}

#[test]
#[ignore = "slow: .ci/long simulators"]
fn every_mode_and_workload_gives_the_same_run() {
    for (kind, mode, _) in MODES {
        for (_, workload, _) in built_in_workloads().iter().filter(|(make, ..)| make(1).suits(*kind)) {
            let named = |name: &str| Some(name.to_owned());
            let experiment = small(ExperimentConfig {
                mode: named(mode),
                workload: named(workload),
                ..ExperimentConfig::default()
            });
            let mut faults = 0;
            for seed in seeds(4) {
                let plan = experiment.spec(seed);
                let outcome = assert_same(&experiment, &plan, seed == 0, &format!("{mode}, {workload}"));
                faults += outcome.faults_effective();
            }
            assert!(faults > 3, "{mode}, {workload}: only {faults} faults changed something");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_kind_of_fault_gives_the_same_run() {
    for kind in CATALOGUE.iter() {
        let experiment =
            small(ExperimentConfig { nemesis: Some(kind.name.into()), ..ExperimentConfig::default() });
        assert_same(&experiment, &experiment.spec(3), false, kind.name);
    }
}

#[test]
#[ignore = "slow: .ci/long simulators"]
fn triggers_at_every_event_give_the_same_run() {
    let mut fired = 0;
    for event in squall_cluster::event::Event::KINDS {
        for moment in ["", " before sync", " before send"] {
            let text = format!(
                "at 200ms: isolate leader for 600ms\n\
                 on {event}{moment} of follower 2 nth 2: crash it losing unsynced for 200ms\n\
                 on {event}{moment} from 300ms: pause leader for 100ms\n"
            );
            let plan = Some(PlanText { path: "test.plan".into(), text });
            let experiment = small(ExperimentConfig { plan, ..ExperimentConfig::default() });
            let outcome = assert_same(&experiment, &experiment.spec(2), false, &format!("{event}{moment}"));
            fired += outcome.faults.iter().filter(|fault| fault.id > 1 && fault.withheld.is_none()).count();
        }
    }
    assert!(fired > 40, "only {fired} triggers fired");
}

#[test]
#[ignore = "slow: .ci/long simulators"]
fn every_scenario_and_planted_bug_gives_the_same_run() {
    for scenario in SCENARIOS {
        let experiment =
            small(ExperimentConfig { scenario: Some(scenario.name.into()), ..ExperimentConfig::default() });
        assert_same(&experiment, &experiment.spec(1), false, scenario.name);
    }
    let mut found = 0;
    for bug in squall_cluster::bugs::Bug::ALL {
        for hunt in hunts_of(*bug) {
            let experiment = small(hunt.requested(&ExperimentConfig::default()));
            for seed in seeds(1) {
                let outcome = assert_same(&experiment, &experiment.spec(seed), false, bug.name());
                found += usize::from(outcome.verdict == Verdict::Invalid);
            }
        }
    }
    assert!(found > 10, "only {found} runs failed, so failing runs are hardly compared");
}

#[test]
fn a_run_can_end_when_an_invariant_is_broken() {
    let requested =
        ExperimentConfig { bugs: vec!["accept-below-promise".into()], ..ExperimentConfig::default() };
    let experiment = experiment_for(&requested).expect("possible");
    let breached = |seed: &u64| {
        experiment.run(&experiment.spec(*seed)).violations.iter().any(|one| one.check == "monitor")
    };
    let seed = (0..40).find(breached).expect("a monitor notices this bug");
    for simulator in Simulator::ALL {
        let options = RunOptions { simulator, until_breach: true, ..RunOptions::default() };
        let (plan, ends_early) = (experiment.spec(seed), experiment.clone().with_options(options));
        let (outcome, in_full) = (ends_early.run(&plan), experiment.run(&plan));
        assert_eq!(outcome.verdict, Verdict::Invalid);
        assert!(outcome.violations.iter().any(|one| one.check == "monitor"), "{:?}", outcome.violations);
        assert!(outcome.simulated_us < in_full.simulated_us, "the run did not end early");
        assert!(
            in_full.history_text().starts_with(&outcome.history_text()),
            "the runs differ before the end"
        );
    }
}
