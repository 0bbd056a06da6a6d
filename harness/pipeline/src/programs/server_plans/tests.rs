//! Tests of the seed profiles, with the built-in cluster standing in for real servers.

use std::sync::Mutex;

use squall_engine::nemesis;
use squall_engine::trial::{OpenSizes, RunSettings, SystemMode};

use super::*;
use crate::experiment::{Experiment, ExperimentConfig};

/// The built-in cluster as a stand-in for servers. Records the settings of each calibration run.
#[derive(Debug)]
struct Measured(Experiment, Mutex<Vec<RunSettings>>);

impl Runner for Measured {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        self.1.lock().unwrap().extend((!settings.swarm).then(|| settings.config.clone()));
        self.0.spec(seed)
    }

    fn check(&self, _: &RunSpec) -> Result<(), ExperimentError> {
        Ok(())
    }

    fn bugs(&self) -> &[String] {
        &[]
    }

    fn run(&self, plan: &RunSpec, _: &RunContext) -> RunResult {
        self.0.execute(plan)
    }
}

fn measured() -> (Arc<Measured>, SeedSettings) {
    let experiment = ExperimentConfig::default().experiment().unwrap();
    let config = experiment.settings().clone();
    let settings = SeedSettings {
        config,
        nemesis: Selection::All,
        steps_per_client: None,
        swarm: true,
        open: OpenSizes::default(),
    };
    (Arc::new(Measured(experiment, Mutex::default())), settings)
}

#[test]
fn some_seeds_keep_a_server_down_through_a_restart_of_all_until_the_leader_is_cut_off() {
    let (usual, settings) = measured();
    let plans = servers(usual, Failover::known(800));
    let has_late_return = |seed: &u64| {
        let plan = plans.plan(&settings, *seed);
        assert_eq!(nemesis::check_plan(&plan.faults, &plan.config.topology()), Ok(()));
        let [first, one, all, second, ..] = &plan.faults[..] else { return false };
        [first, second].iter().all(|cut| cut.fault == cut_leader())
            && all.fault.to_string().starts_with("crash-all")
            && one.at_ms < all.at_ms
            && (all.end_ms() + 1_600..one.end_ms()).contains(&second.at_ms)
    };
    assert!((5..=20).contains(&(0..100).filter(has_late_return).count()));
}

#[test]
fn the_measured_failover_does_not_depend_on_the_seed_that_comes_first() {
    let (system, settings) = measured();
    for seed in 0..12 {
        servers(system.clone(), Failover::default()).plan(&settings, seed);
    }
    let measured = system.1.lock().unwrap();
    assert!(measured.len() > 2 && measured.iter().all(|config| *config == measured[0]), "{measured:?}");
}

fn servers(usual: Arc<dyn Runner>, failover: Failover) -> ServerPlans {
    let (lacking, actions, tasks) = Default::default();
    ServerPlans {
        usual,
        write_once: None,
        lacking,
        actions,
        tasks,
        servers: 5,
        needs_clocks: false,
        has_transactions: false,
        boot_targets: 0..1,
        with_snapshots: None,
        shares_boots: false,
        identity: None,
        survey: survey::Survey::default().into(),
        failover,
    }
}

/// A stub that generates plans but never runs them.
#[derive(Debug)]
struct Planned;

impl Runner for Planned {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        RunSpec::generate(settings, &squall_workloads::append(3), seed).with_json_steps()
    }

    fn check(&self, _: &RunSpec) -> Result<(), ExperimentError> {
        Ok(())
    }

    fn bugs(&self) -> &[String] {
        &[]
    }

    fn run(&self, _: &RunSpec, _: &RunContext) -> RunResult {
        unreachable!("the failover is known")
    }
}

const OPEN: OpenSizes = OpenSizes { clients: true, duration: true };

/// Generates and validates the plans of 100 seeds.
fn plans(nodes: u32, failover_ms: u64, selection: &str, open: OpenSizes) -> Vec<RunSpec> {
    let config =
        RunSettings { mode: SystemMode::Servers, nodes, recovery_ms: 10_000, ..RunSettings::default() };
    let settings = SeedSettings {
        config,
        nemesis: selection.parse().unwrap(),
        steps_per_client: None,
        swarm: true,
        open,
    };
    let usual = servers(Arc::new(Planned), Failover::known(failover_ms));
    let servers = ServerPlans { tasks: vec!["compact".into()], servers: nodes, ..usual };
    (0..100).map(|seed| servers.plan(&settings, seed)).inspect(|plan| plan.check().unwrap()).collect()
}

fn count(plans: &[RunSpec], has: impl Fn(&PlannedFaultSpec) -> bool) -> usize {
    plans.iter().filter(|plan| plan.faults.iter().any(&has)).count()
}

#[test]
fn most_seeds_are_light_load_unless_the_user_has_set_their_sizes() {
    let is_full_load = |plan: &&RunSpec| (plan.config.clients, plan.config.duration_ms) == (10, 10_000);
    for nodes in [1, 3] {
        let open = plans(nodes, 1_000, "all", OPEN);
        assert!((15..40).contains(&open.iter().filter(is_full_load).count()));
        assert!(count(&open, |planned| planned.on.iter().any(|on| on.event.is_crash_point())) > 15);
    }
    let fixed = plans(3, 1_000, "all", OpenSizes::default());
    assert_eq!(fixed.iter().filter(is_full_load).count(), 100);
    assert!(count(&fixed, |planned| planned.fault.name() == "maintain") > 15);
    assert!(
        plans(3, 1_000, "all", OpenSizes { clients: false, ..OPEN })
            .iter()
            .all(|plan| plan.config.clients == 10)
    );
}

#[test]
fn some_faults_outlast_the_slowest_failover() {
    let all = plans(3, 90_000, "all", OPEN);
    assert!(count(&all, |planned| planned.for_ms > 130_000 && planned.fault.name() == "isolate") > 0);
}

#[test]
fn seeds_have_only_the_selected_faults() {
    for name in ["pause", "disk-full", "maintain"] {
        let all = plans(3, 1_000, name, OPEN);
        assert_eq!(count(&all, |planned| planned.fault.name() != name), 0, "{name}");
        assert_eq!(count(&all, |_| true), 100, "{name}");
    }
}

#[test]
fn a_few_seeds_keep_a_server_down_through_a_backlog() {
    let has_backlog = |plan: &&RunSpec| {
        let hurried = plan.script.iter().flat_map(|script| &script.steps).filter(|step| step.pause_ms == 0);
        let [away, on_return, ..] = &plan.faults[..] else { return false };
        hurried.count() > 400 && away.for_ms > 3_000 && on_return.at_ms == away.end_ms()
    };
    assert!((1..8).contains(&plans(3, 1_000, "all", OPEN).iter().filter(has_backlog).count()));
    assert_eq!(plans(1, 1_000, "all", OPEN).iter().filter(has_backlog).count(), 0);
}
