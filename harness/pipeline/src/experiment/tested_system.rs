//! The system under test, which commands get as an argument: the built-in cluster, a user's Rust system, or programs.
//!
//! Runs, soaks, shrinking and searches know a system only through [`TestedSystem`]. Where they treat systems differently,
//! they ask for one of its [`Traits`].

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::invocation::Invocation;
use crate::store::{build_id, files_id};
use squall_engine::nemesis::Selection;
use squall_engine::trial::{InvalidPlan, RunOptions, Simulator};
use squall_engine::trial::{
    OpenSizes, RunContext, RunResult, RunSpec, SeedSettings, SystemMode, SystemRules,
};

use super::left_out::LeftOut;
use super::{Experiment, ExperimentConfig, ExperimentError};

/// A system under a workload. The steps of its plans are JSON values, so that all plans have one type.
pub trait Runner: fmt::Debug + Send + Sync {
    /// Generates the plan that a seed stands for under these settings.
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec;

    /// Checks that the system can run a plan.
    ///
    /// # Errors
    ///
    /// The first reason for which it cannot.
    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError>;

    /// Returns the names of the bugs that plans can switch on.
    fn bugs(&self) -> &[String];

    /// Runs a plan that has passed [`check`](Self::check).
    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult;

    /// Lets all further runs begin without a snapshot, for this reason.
    fn give_up_snapshots(&self, _reason: &str) {}

    /// Checks that the system has what the selected faults need.
    fn check_selection(&self, selection: &Selection) -> Result<(), InvalidPlan> {
        let Some(fault) = selection.named_server_faults().into_iter().next() else { return Ok(()) };
        Err(InvalidPlan::Contradiction(format!(
            "--nemesis {} is only for your own servers, which a cluster file describes; remove it",
            fault.name()
        )))
    }
}

/// A kind of system: how it runs plans, and which experiment the flags of a command select.
pub(super) trait Subject: fmt::Debug + Send + Sync {
    /// Returns the part that generates, checks and runs plans.
    fn runner(&self) -> &dyn Runner;

    /// Returns true if the plans of this mode are for this system.
    fn has_mode(&self, mode: &SystemMode) -> bool;

    /// Returns the options of runs for which none are requested.
    fn options(&self) -> RunOptions;

    fn traits(&self) -> Traits;

    /// Returns the rules that apply where a plan states none.
    fn rules(&self) -> SystemRules {
        SystemRules::default()
    }

    /// Checks a configuration and creates its experiment on `system`, whose subject this is.
    fn experiment(
        &self,
        system: &TestedSystem,
        requested: &ExperimentConfig,
    ) -> Result<Experiment, ExperimentError>;
}

/// The properties in which systems differ for the code that tests them.
#[derive(Clone, Copy, Debug)]
pub struct Traits {
    /// A slower simulator that gives the same runs. Single runs use it, and every stored failure is confirmed in it.
    pub reference_simulator: Option<Simulator>,
    /// True if a run takes long enough that searches must save runs.
    pub(crate) is_slow: bool,
    /// True if the crate `squall` has the system's code: a plan alone is then a test, and the catalogues of planted bugs and
    /// of protocol events apply.
    pub is_in_squall: bool,
}

/// A system under test, with the names by which results refer to it.
#[derive(Clone, Debug)]
pub struct TestedSystem {
    pub(super) subject: Arc<dyn Subject>,
    invocation: Invocation,
    /// The part of the build's identity that stands for the files of the system.
    files_id: String,
    /// True for programs that run in real time.
    pub(super) is_in_real_time: bool,
    /// The number of runs of this value and its clones, and their CPU time.
    pub(super) usage: Arc<Mutex<(u64, Duration)>>,
}

impl TestedSystem {
    pub(super) fn new(subject: impl Subject + 'static) -> Self {
        Self {
            subject: Arc::new(subject),
            invocation: Invocation::default(),
            files_id: String::new(),
            is_in_real_time: false,
            usage: Arc::default(),
        }
    }

    /// Returns the built-in cluster, in all its modes.
    #[cfg(feature = "built-in")]
    pub fn built_in() -> Self {
        Self::new(super::built_in::BuiltIn)
    }

    /// Returns true if the plans of this mode are for this system.
    pub(crate) fn has_mode(&self, mode: &SystemMode) -> bool {
        self.subject.has_mode(mode)
    }

    /// Returns this system with the way in which commands name it, and the files that make a build of it.
    pub fn named(self, invocation: Invocation, files: &[PathBuf]) -> Self {
        Self { invocation, files_id: files_id(files), ..self }
    }

    /// Returns this system as one whose programs run in real time, or not.
    #[cfg(feature = "programs")]
    pub(crate) fn in_real_time(self, is_in_real_time: bool) -> Self {
        Self { is_in_real_time, ..self }
    }

    /// Returns the number of runs so far, and their CPU time.
    pub fn usage(&self) -> (u64, Duration) {
        *self.usage.lock().expect("no panic while it is held")
    }

    /// Returns true if the nodes are programs.
    pub fn has_programs(&self) -> bool {
        [SystemMode::Servers, SystemMode::Maelstrom].iter().any(|mode| self.subject.has_mode(mode))
    }

    pub fn invocation(&self) -> &Invocation {
        &self.invocation
    }

    /// Returns the identity of the build of Squall and of the system.
    pub fn build(&self) -> String {
        format!("{}{}", build_id(), self.files_id)
    }

    pub fn traits(&self) -> Traits {
        self.subject.traits()
    }

    /// Gives a plan that was read from a file the rules of this system, where it states none. Plans of schema 1 never do.
    pub(crate) fn add_rules_to(&self, plan: &mut RunSpec) {
        plan.config.rules = plan.config.rules.or(self.subject.rules());
    }

    /// Returns the simulator of runs for which none is requested.
    pub fn simulator(&self) -> Simulator {
        self.subject.options().simulator
    }

    /// Returns the names of the bugs that plans can switch on.
    pub fn bugs(&self) -> &[String] {
        self.subject.runner().bugs()
    }

    /// Checks a configuration and creates its experiment.
    pub fn experiment(&self, requested: &ExperimentConfig) -> Result<Experiment, ExperimentError> {
        let experiment = self.subject.experiment(self, requested)?;
        match LeftOut::find(experiment.settings(), self.is_in_real_time) {
            Some(LeftOut { remark, is_everything: true }) if self.is_in_real_time => {
                Err(InvalidPlan::Contradiction(format!("{remark}: select others, or remove --real-time"))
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
            "the plan is of mode {mode}, which is not that of your system"
        )))
    }

    /// Returns the experiment that can run a plan. A plan names its mode, so one of the built-in cluster always runs there.
    #[doc(hidden)]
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
            nemesis: Selection::None,
            steps_per_client: None,
            swarm: false,
            open: OpenSizes::default(),
        };
        Ok(Experiment::new(system, settings))
    }
}
