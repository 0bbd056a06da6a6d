//! Generates and runs the plans of a server cluster.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;
use squall_engine::nemesis::{Action, FaultSelection};
use squall_engine::trial::{InvalidPlan, RunContext, RunResult, RunSpec, SeedSettings, SystemUnderTest};
use squall_model::code_coverage::CodeCoverage;
use squall_programs::{ClusterEdit, ServerSystem};
use squall_tracer::CoverageCollector;
use squall_workloads::Workload;

use super::calibration::{self, Calibration};
use super::cluster_source::ClusterSource;
use crate::experiment::{Experiment, ExperimentError, Runner, TrialSubject};
use crate::swarm::{self, outline::Outline, purpose::SeedPurpose, seed::Seed, system_facts::SystemFacts};

/// How fast a worker may poll during the quiet period before that counts as a message storm.
const QUIET_MESSAGES_PER_MS: u64 = 2;

/// Servers with a workload of any type.
pub(super) trait WorkloadRunner: Runner {
    fn compile(&self, seed: &Seed<'_>, outline: &Outline) -> RunSpec;

    fn plan_without_episodes(&self, settings: &SeedSettings, seed: u64) -> RunSpec;
}

impl<W: Workload + Clone + Send> WorkloadRunner for TrialSubject<ServerSystem, W>
where
    ServerSystem: SystemUnderTest<W>,
{
    fn compile(&self, seed: &Seed<'_>, outline: &Outline) -> RunSpec {
        swarm::compile(seed, outline, &self.workload).with_json_steps()
    }

    fn plan_without_episodes(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        swarm::plan_without_episodes(settings, &self.workload, seed).with_json_steps()
    }
}

/// A server cluster and a workload.
pub(super) struct ServerRunner {
    pub(super) source: ClusterSource,
    pub(super) usual: Arc<dyn WorkloadRunner>,
    /// The same servers with write-once keys, if the workload overwrites values.
    pub(super) write_once: Option<Arc<dyn WorkloadRunner>>,
    /// The same again, with the many keys of visits and aged runs.
    pub(super) spread: Option<Arc<dyn WorkloadRunner>>,
    /// The register operations that the configured client does not support. Writes replace them.
    pub(super) lacking: Vec<&'static str>,
    pub(super) facts: SystemFacts,
    /// The server system, if it supports snapshots. `shares_boots` is true if seeds share boot snapshots.
    pub(super) with_snapshots: Option<ServerSystem>,
    pub(super) shares_boots: bool,
    /// The quiet period at the end of each run, in milliseconds.
    pub(super) quiet_ms: u64,
    /// The collector of code coverage, or `None` in real time.
    pub(super) coverage: Option<Arc<CoverageCollector>>,
    /// True if the seeds will measure code coverage.
    pub(super) expects_coverage: AtomicBool,
    /// The cache key for measurements, or `None` in real time.
    pub(super) identity: Option<String>,
    pub(super) calibration: calibration::Results,
}

impl fmt::Debug for ServerRunner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerRunner").finish_non_exhaustive()
    }
}

impl ServerRunner {
    fn system_of(&self, plan: &RunSpec) -> &dyn WorkloadRunner {
        let write_once =
            self.write_once.as_ref().filter(|_| plan.config.workload_settings.write_once_from.is_some());
        let spread = self.spread.as_ref().filter(|_| plan.config.keys == swarm::write_once::SPREAD_KEYS);
        &**write_once.or(spread).unwrap_or(&self.usual)
    }

    pub(super) fn calibration<'a>(
        &'a self,
        facts: &'a SystemFacts,
        settings: &'a SeedSettings,
    ) -> Calibration<'a> {
        Calibration {
            runner: self,
            facts,
            settings,
            identity: self.identity.as_deref(),
            results: &self.calibration,
        }
    }

    fn generate(&self, settings: &SeedSettings, seed: u64, has_fixed_faults: bool) -> RunSpec {
        let calibration = self.calibration(&self.facts, settings);
        let plan = swarm::servers::plan(&calibration, seed);
        let plan = plan.unwrap_or_else(|| self.usual.plan_without_episodes(settings, seed));
        let mut plan = self.complete(plan, settings, seed, has_fixed_faults);
        if has_fixed_faults {
            plan.config.rules.checks.tolerated_outages = swarm::tolerance::declared(&self.facts);
        }
        plan
    }

    /// Adds to a generated plan what depends on the clients and the machines.
    pub(super) fn complete(
        &self,
        mut plan: RunSpec,
        settings: &SeedSettings,
        seed: u64,
        has_fixed_faults: bool,
    ) -> RunSpec {
        for scripted in plan.script.iter_mut().flat_map(|script| &mut script.steps) {
            if self.lacking.iter().any(|function| scripted.step["f"] == *function) {
                scripted.step["f"] = json!("write");
            }
        }
        if self.write_once.is_some() && settings.swarm {
            swarm::write_once::apply(&mut plan, has_fixed_faults);
        }
        if self.facts.runs_whole_suite && settings.steps_per_client.is_none() {
            swarm::thin_out(&mut plan.script, swarm::SUITE_ROUNDS);
        }
        plan.seed = seed;
        // The services of an application may poll each other on many connections.
        plan.config.rules.checks.limits_repeats = settings.open.duration && !self.facts.is_application;
        plan.config.rules.checks.quiet_ms = Some(self.quiet_ms);
        plan.config.rules.checks.final_reads_sample = self.facts.has_common_ending.then_some(plan.key);
        if let Some(limit) = &mut plan.config.rules.checks.peer_messages_max {
            *limit += QUIET_MESSAGES_PER_MS * self.quiet_ms;
        }
        // The tests that a run has judged decide whether it is vacuous.
        if let Some(minima) = &mut plan.minima
            && self.facts.has_tests
        {
            (minima.ok, minima.ok_percent, minima.concurrent_percent) = (0, 0, 0);
        }
        self.set_boot(&mut plan, seed);
        plan
    }

    /// Sets the rules that determine how the servers boot. All aged plans share the first boot.
    fn set_boot(&self, plan: &mut RunSpec, seed: u64) {
        let rules = &mut plan.config.rules;
        let boot = if rules.boot.aging_ms.is_some() { 0 } else { seed / swarm::SEEDS_PER_BOOT };
        rules.boot.shared_boot = (self.shares_boots && !rules.boot.from_boot).then_some(boot);
        rules.runtimes = self.with_snapshots.as_ref().map(ServerSystem::runtime_options).unwrap_or_default();
        rules.clients.lasting_clients = self.shares_boots;
        rules.clients.pooled_clients = self.facts.has_client_programs;
    }
}

impl Runner for ServerRunner {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        self.generate(settings, seed, false)
    }

    fn plan_for_fixed_faults(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        self.generate(settings, seed, true)
    }

    fn after(&self, edit: &ClusterEdit) -> Option<Experiment> {
        self.source.experiment_after(edit)
    }

    fn purpose(&self, settings: &SeedSettings, seed: u64) -> SeedPurpose {
        swarm::servers::purpose(&self.calibration(&self.facts, settings), seed)
    }

    fn seeds_before_aging(&self, settings: &SeedSettings, seed: u64) -> Option<u64> {
        swarm::servers::seeds_before_aging(&self.calibration(&self.facts, settings), seed)
    }

    fn roles(&self) -> &[String] {
        &self.facts.roles
    }

    fn give_up_snapshots(&self, reason: &str) {
        self.with_snapshots.iter().for_each(|servers| servers.give_up_snapshots(reason));
    }

    fn can_measure_coverage(&self) -> bool {
        self.coverage.as_ref().is_some_and(|collector| !collector.has_stopped())
    }

    fn expect_coverage(&self, is_expected: bool) {
        self.expects_coverage.store(is_expected, Ordering::Relaxed);
    }

    fn give_up_coverage(&self) {
        self.coverage.iter().for_each(|collector| collector.stop());
    }

    fn code_coverage(&self) -> CodeCoverage {
        self.coverage.as_ref().map(|collector| collector.coverage()).unwrap_or_default()
    }

    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError> {
        self.system_of(plan).check(plan)
    }

    fn bugs(&self) -> &[String] {
        &[]
    }

    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        self.system_of(plan).run(plan, context)
    }

    fn check_selection(&self, selection: &FaultSelection) -> Result<(), InvalidPlan> {
        for fault in selection.named_server_faults() {
            let name = fault.name();
            let lack = match fault.action() {
                Some(Action::Stop) if !self.facts.restartable.is_empty() => continue,
                Some(Action::Stop) => {
                    let words = "--nemesis stop needs simulated time, and a role that does not exclude it. A role that \
                                 excludes crashes also needs its own `stop` key";
                    return Err(InvalidPlan::Contradiction(words.into()));
                }
                Some(action) if !self.facts.actions.contains(&action) => {
                    format!("for {name} in the table [operator]")
                }
                None if self.facts.tasks.is_empty() => "in the table [maintenance]".into(),
                _ => continue,
            };
            return Err(InvalidPlan::Contradiction(format!(
                "--nemesis {name} needs simulated time, and a command {lack} of the cluster file"
            )));
        }
        Ok(())
    }
}
