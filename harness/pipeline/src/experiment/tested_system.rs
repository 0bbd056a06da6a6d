//! The system under test that is passed to each command: the built-in cluster, a user's Rust system, or external
//! programs.
//!
//! Runs, soaks, shrinking and searches access a system only through [`TestedSystem`]. System-specific behavior is
//! controlled by its [`Traits`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use squall_engine::nemesis::FaultSelection;
use squall_engine::systems::SystemDescription;
use squall_engine::trial::{
    InvalidPlan, OpenSizes, RunContext, RunOptions, RunResult, RunSpec, SeedSettings, Simulator, SystemMode,
    SystemRules, shell_quote,
};
use squall_model::code_coverage::CodeCoverage;

use super::left_out::LeftOut;
use super::usage::{Phase, Usage};
use super::{Experiment, ExperimentConfig, ExperimentError};
use crate::clocks::delegated_cpu_time;
use crate::invocation::Invocation;
use crate::store::input_checksums::InputChecksums;
use crate::store::{build_id, files_id};
use crate::swarm::purpose::SeedPurpose;

/// A system paired with a workload. Plan steps are JSON values, so all workloads share one plan type.
pub trait Runner: fmt::Debug + Send + Sync {
    /// Generates the plan for `seed` with the given settings.
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec;

    /// Generates a plan whose faults the caller replaces with a fixed list.
    fn plan_for_fixed_faults(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        self.plan(settings, seed)
    }

    /// Returns the experiment on the system's cluster file after a change to its text, if that can run.
    #[cfg(feature = "programs")]
    fn after(&self, _edit: &squall_programs::ClusterEdit) -> Option<Experiment> {
        None
    }

    /// Returns what the plan for `seed` is meant to test.
    fn purpose(&self, _settings: &SeedSettings, _seed: u64) -> SeedPurpose {
        SeedPurpose::default()
    }

    /// If `seed` starts from an aged store, returns the number of seeds that a soak starts first.
    fn seeds_before_aging(&self, _settings: &SeedSettings, _seed: u64) -> Option<u64> {
        None
    }

    /// Returns the role of each node, or an empty list unless several roles have faults.
    fn roles(&self) -> &[String] {
        &[]
    }

    /// Checks that the system can run a plan.
    ///
    /// # Errors
    ///
    /// Returns the first problem that prevents the plan from running.
    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError>;

    /// Returns the names of the planted bugs that a plan can enable.
    fn bugs(&self) -> &[String];

    /// Runs a plan that has passed [`check`](Self::check).
    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult;

    /// Disables snapshots for all later runs and records the reason.
    fn give_up_snapshots(&self, _reason: &str) {}

    /// Returns true if runs can measure code coverage.
    fn can_measure_coverage(&self) -> bool {
        false
    }

    /// Announces whether the seeds will measure code coverage.
    fn expect_coverage(&self, _is_expected: bool) {}

    /// Stops measuring code coverage, because breakpoints have changed a run.
    fn give_up_coverage(&self) {}

    /// Returns the code coverage that runs have measured so far.
    fn code_coverage(&self) -> CodeCoverage {
        CodeCoverage::default()
    }

    /// Checks that the system supports the selected faults.
    fn check_selection(&self, selection: &FaultSelection) -> Result<(), InvalidPlan> {
        let Some(fault) = selection.named_server_faults().into_iter().next() else { return Ok(()) };
        Err(InvalidPlan::Contradiction(format!(
            "--nemesis {} is only for your own servers, which a cluster file describes; remove it",
            fault.name()
        )))
    }
}

/// A kind of system under test. Defines how plans run and how command-line flags map to an experiment.
pub(super) trait Subject: fmt::Debug + Send + Sync {
    /// Returns the runner that generates, validates and runs plans.
    fn runner(&self) -> &dyn Runner;

    /// Returns true if this system can run plans of the given mode.
    fn has_mode(&self, mode: &SystemMode) -> bool;

    /// Returns the default run options.
    fn options(&self) -> RunOptions;

    /// Returns the description that applies to all of the system's modes.
    fn description(&self) -> &'static SystemDescription;

    /// Returns the default rules for plans that do not specify any.
    fn rules(&self) -> SystemRules {
        SystemRules::default()
    }

    /// Removes the flags that have no effect on this system from `requested`, and returns their names.
    fn remove_ignored_flags(&self, _requested: &mut ExperimentConfig) -> Vec<&'static str> {
        Vec::new()
    }

    /// Validates a configuration and creates its experiment. `system` must be the wrapper around `self`.
    fn experiment(
        &self,
        system: &TestedSystem,
        requested: &ExperimentConfig,
    ) -> Result<Experiment, ExperimentError>;
}

/// A system under test, with the command line and build id that identify it in results.
#[derive(Clone, Debug)]
pub struct TestedSystem {
    pub(super) subject: Arc<dyn Subject>,
    invocation: Invocation,
    /// The part of the build id that is derived from the system's files.
    files_id: String,
    /// The checksums in that part, for a system of programs.
    pub inputs: Option<Arc<InputChecksums>>,
    /// The programs and their file, as a report names them.
    pub(crate) name: Option<String>,
    /// The patterns of the paths that lose nothing in a power loss.
    pub(super) assumed_synced: Vec<String>,
    /// The kinds of violation that must not hide others in the runs of servers.
    pub(super) known: Vec<String>,
    /// True for programs that run in real time.
    pub is_in_real_time: bool,
    /// True if the seeds of a soak should measure code coverage.
    wants_coverage: bool,
    /// True once a vacuous seed has turned out to be vacuous without its breakpoints too.
    pub(super) is_vacuity_tested: Arc<AtomicBool>,
    /// The resource usage of the runs, shared between all clones.
    usage: Arc<Mutex<Usage>>,
    /// Warnings about the configuration of the system.
    pub warnings: Vec<String>,
}

impl TestedSystem {
    pub(super) fn new(subject: impl Subject + 'static) -> Self {
        Self {
            subject: Arc::new(subject),
            invocation: Invocation::default(),
            files_id: String::new(),
            inputs: None,
            is_in_real_time: false,
            name: None,
            assumed_synced: Vec::new(),
            known: Vec::new(),
            wants_coverage: false,
            is_vacuity_tested: Arc::default(),
            usage: Arc::default(),
            warnings: Vec::new(),
        }
    }

    /// Returns the built-in cluster as a system under test that supports every cluster mode.
    #[cfg(feature = "built-in")]
    pub fn built_in() -> Self {
        Self::new(super::built_in::BuiltIn)
    }

    /// Returns true if this system can run plans of the given mode.
    pub(crate) fn has_mode(&self, mode: &SystemMode) -> bool {
        self.subject.has_mode(mode)
    }

    /// Sets how commands refer to this system, and which files contribute to its build id.
    pub fn named(self, invocation: Invocation, files: &[PathBuf]) -> Self {
        Self { invocation, files_id: files_id(files), ..self }
    }

    /// Sets how commands refer to a system of programs, its part of the build id, and the checksums in that part.
    #[cfg(feature = "programs")]
    pub(crate) fn identified(self, invocation: Invocation, files_id: String, inputs: InputChecksums) -> Self {
        Self { invocation, files_id, inputs: Some(inputs.into()), ..self }
    }

    /// Sets whether the system's programs run in real time.
    #[cfg(feature = "programs")]
    pub(crate) fn in_real_time(self, is_in_real_time: bool) -> Self {
        Self { is_in_real_time, ..self }
    }

    /// Makes all plans assume that these paths are always synced.
    #[must_use]
    pub fn assuming_synced(mut self, patterns: &[String]) -> Self {
        for pattern in patterns {
            self.invocation.add_option(&format!("--assume-synced={}", shell_quote(pattern)));
        }
        Self { assumed_synced: patterns.to_vec(), ..self }
    }

    /// Makes the runs of servers go on after these kinds of violation where they can, and report others first.
    #[must_use]
    pub fn knowing(self, kinds: Vec<String>) -> Self {
        if self.description().has_machines { Self { known: kinds, ..self } } else { self }
    }

    /// Returns the CPU time of the runs so far, by phase.
    pub fn cpu_by_phase(&self) -> BTreeMap<Phase, Duration> {
        self.locked_usage().cpu.clone()
    }

    /// Drains and returns the paths of the host files that programs have read.
    pub fn take_files_read(&self) -> BTreeSet<PathBuf> {
        std::mem::take(&mut self.locked_usage().files_read)
    }

    /// Attributes to calibration the CPU time that this thread has delegated since it was `before`.
    pub(crate) fn count_calibration_since(&self, before: Duration) {
        *self.locked_usage().cpu.entry(Phase::Calibration).or_default() +=
            delegated_cpu_time().saturating_sub(before);
    }

    pub(super) fn locked_usage(&self) -> MutexGuard<'_, Usage> {
        self.usage.lock().expect("no panic while it is held")
    }

    /// Returns true if this system's programs have been interrupted, so that no further run of them has a verdict.
    pub fn is_interrupted(&self) -> bool {
        #[cfg(feature = "programs")]
        let are_interrupted = squall_tracer::are_programs_interrupted();
        #[cfg(not(feature = "programs"))]
        let are_interrupted = false;
        are_interrupted && self.has_programs()
    }

    /// Sets whether the seeds of a soak measure the code coverage of native servers.
    #[must_use]
    pub fn with_code_coverage(self, wants_coverage: bool) -> Self {
        self.subject.runner().expect_coverage(wants_coverage);
        Self { wants_coverage, ..self }
    }

    /// Returns true if the next seed of a soak measures code coverage.
    pub fn measures_coverage(&self) -> bool {
        self.wants_coverage && self.can_measure_coverage()
    }

    pub fn can_measure_coverage(&self) -> bool {
        self.subject.runner().can_measure_coverage()
    }

    /// Returns the code coverage that seeds have measured so far.
    pub fn code_coverage(&self) -> CodeCoverage {
        self.subject.runner().code_coverage()
    }

    /// Returns the role of the node with this index, if several roles have faults.
    #[cfg(feature = "programs")]
    pub fn role_of(&self, server: u32) -> Option<String> {
        self.subject.runner().roles().get(server as usize).cloned()
    }

    /// Returns the system that the same command would test after a change to the cluster file, or `None` if it would
    /// reject the file.
    #[cfg(feature = "programs")]
    pub fn after(&self, edit: &squall_programs::ClusterEdit) -> Option<Self> {
        let subject = self.subject.runner().after(edit)?.system().subject.clone();
        Some(Self { subject, ..self.clone() }.with_code_coverage(self.wants_coverage))
    }

    /// Returns true if the nodes are external programs.
    pub fn has_programs(&self) -> bool {
        self.description().has_programs
    }

    pub fn invocation(&self) -> &Invocation {
        &self.invocation
    }

    /// Names the tested programs and their file: `redis-server (redis.toml)`. Other systems have only a mode.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns the combined build id of Squall and the system under test.
    pub fn build(&self) -> String {
        // An assumed fix makes another system, whose soaks must not be resumed or merged with this one's.
        let assumed: String =
            self.assumed_synced.iter().map(|pattern| format!(" syncing {pattern}")).collect();
        format!("{}{}{assumed}", build_id(), self.files_id)
    }

    /// Returns the description of this system.
    pub fn description(&self) -> &'static SystemDescription {
        self.subject.description()
    }

    /// Fills in this system's default rules where a loaded plan specifies none. Schema 1 plans never specify rules.
    pub(crate) fn add_rules_to(&self, plan: &mut RunSpec) {
        plan.config.rules = plan.config.rules.or(self.subject.rules());
        for pattern in &self.assumed_synced {
            if !plan.config.assumed_synced.contains(pattern) {
                plan.config.assumed_synced.push(pattern.clone());
            }
        }
    }

    /// Returns the default simulator.
    pub fn simulator(&self) -> Simulator {
        self.subject.options().simulator
    }

    /// Returns the names of the planted bugs that a plan can enable.
    pub fn bugs(&self) -> &[String] {
        self.subject.runner().bugs()
    }

    /// Removes the flags that have no effect on this system from `requested`, and returns their names.
    pub fn remove_ignored_flags(&self, requested: &mut ExperimentConfig) -> Vec<&'static str> {
        self.subject.remove_ignored_flags(requested)
    }

    /// Checks a configuration and creates its experiment.
    pub fn experiment(&self, requested: &ExperimentConfig) -> Result<Experiment, ExperimentError> {
        let experiment = self.subject.experiment(self, requested)?;
        match LeftOut::find(experiment.settings(), self.is_in_real_time) {
            Some(left_out) if left_out.is_everything && self.is_in_real_time => {
                let note = left_out.note();
                Err(InvalidPlan::Contradiction(format!("{note}: select others, or remove --real-time"))
                    .into())
            }
            _ => Ok(experiment),
        }
    }

    #[cfg(feature = "built-in")]
    #[expect(clippy::unnecessary_wraps, reason = "fails without the built-in cluster")]
    fn for_other_mode(&self, _mode: &SystemMode) -> Result<Self, InvalidPlan> {
        Ok(Self { usage: Arc::clone(&self.usage), ..Self::built_in() })
    }

    #[cfg(not(feature = "built-in"))]
    fn for_other_mode(&self, mode: &SystemMode) -> Result<Self, InvalidPlan> {
        Err(InvalidPlan::Contradiction(format!(
            "the plan is for mode {}, which does not match your system",
            mode.label()
        )))
    }

    /// Creates an experiment that can run `plan`. A plan with a built-in mode always runs on the built-in cluster.
    pub fn experiment_of(&self, plan: &RunSpec) -> Result<Experiment, ExperimentError> {
        let system = if self.has_mode(&plan.config.mode) {
            self.clone()
        } else {
            self.for_other_mode(&plan.config.mode)?
        };
        system.subject.runner().check(plan)?;
        let config = plan.config.clone();
        let settings = SeedSettings {
            config,
            nemesis: FaultSelection::NONE,
            steps_per_client: None,
            swarm: false,
            open: OpenSizes::default(),
        };
        Ok(Experiment::new(system, settings))
    }
}
