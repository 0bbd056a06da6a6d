//! The sources of a trial's plans: its seeds, a scenario, a list of faults, or a stored plan.

use std::io::Write;
use std::ops::Range;
use std::panic::Location;
use std::path::Path;
use std::sync::Arc;

use squall_engine::nemesis::{FaultSelection, ServerNames};
use squall_engine::systems;
use squall_engine::trial::scenario::{Fault, Scenario, ScenarioError, ScenarioFunction};
use squall_engine::trial::{RunSettings, RunSpec, SeedSettings, Simulator, SystemUnderTest, outside_runtime};
use squall_pipeline::experiment::{LeftOut, PlanText};
use squall_pipeline::{replay, store, swarm};
use squall_workloads::Workload;

use super::Trial;

/// A plan that a test supplies.
#[derive(Clone, Debug)]
pub(super) enum PinnedPlan {
    /// One fault per line. The seeds still generate the operations.
    Faults(PlanText),
    /// The whole plan of one run.
    Stored { path: String, plan: Box<RunSpec> },
}

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Trial<S, W> {
    /// Drives each run from async code, which replaces the generated operations and faults.
    ///
    /// The scenario starts once the system responds. When it returns, Squall ends its faults, performs the final reads
    /// and checks the history. An error or a failed assertion makes the run invalid. The seeds vary only the timing,
    /// and the [`duration`](Self::duration) is the scenario's time limit.
    ///
    /// ```
    /// use squall::prelude::*;
    ///
    /// let trial = squall::trial(squall::paxos(3), workloads::register(1)).scenario(async |sim| {
    ///     sim.client("n1").call(KvOp::put("x", 1)).await?;
    ///     sim.crash(sim.leader().ok_or("no leader")?).await;
    ///     sim.wait_until(|| sim.leader().is_some()).await;
    ///     assert_eq!(sim.client("n2").call(KvOp::get("x")).await?, KvRet::Value(1.into()));
    ///     Ok(())
    /// });
    /// trial.seeds(0..4).assert_valid();
    /// ```
    #[must_use]
    pub fn scenario(
        mut self,
        scenario: impl AsyncFn(Scenario<W::Spec>) -> Result<(), ScenarioError> + Send + Sync + 'static,
    ) -> Self {
        self.rules.scenario = Some(Arc::new(ScenarioFunction::new(self.system.server_names(), scenario)));
        self.settings.config.rules.scripted = true;
        if ![FaultSelection::ALL, FaultSelection::NONE].contains(&self.settings.nemesis) {
            warn_of_dropped(".nemesis(…)", "a scenario injects its own faults");
        }
        self.nemesis("none")
    }

    /// Injects a fault before the nodes first run. The scenario then starts at once, without waiting for a response, and
    /// can end the fault with `heal` or `restart`.
    ///
    /// # Panics
    ///
    /// Running the trial panics if it has no [`scenario`](Self::scenario).
    #[must_use]
    #[track_caller]
    pub fn before_boot(mut self, fault: Fault) -> Self {
        self.rules.boot_faults.push((fault, Location::caller()));
        self
    }

    /// Warns of each setting that the scenario or the fixed plan replaces.
    pub(super) fn warn_of_dropped_settings(&self) {
        let SeedSettings { config, nemesis, steps_per_client, .. } = &self.settings;
        let is_stored = matches!(self.pinned, Some(PinnedPlan::Stored { .. }));
        if steps_per_client.is_some() && (config.rules.scripted || is_stored) {
            warn_of_dropped(".operations_per_client(…)", "the operations are not generated");
        }
        if self.pinned.is_some() && ![FaultSelection::ALL, FaultSelection::NONE].contains(nemesis) {
            warn_of_dropped(".nemesis(…)", "the plan has its own faults");
        }
        if is_stored && self.seeds != super::SEEDS && self.seeds.end - self.seeds.start > 1 {
            warn_of_dropped(".seeds(…)", "a stored plan is one run");
        }
    }

    /// Warns of the selected faults that the system's simulator cannot inject.
    pub(super) fn warn_of_left_out_faults(&self) {
        let config = &self.settings.config;
        let Some(left_out) = LeftOut::find(config, false) else { return };
        // A plan replaces the selection, and a selection without any possible fault is an error.
        if self.pinned.is_some() || left_out.is_everything {
            return;
        }
        let is_on_turmoil = config.mode == systems::TURMOIL.mode();
        let advice = if is_on_turmoil { "; a trial on tokio::net supports more faults" } else { "" };
        let _ = writeln!(std::io::stderr(), "warning: not tested: {}{advice}", left_out.note());
    }

    /// Runs a fixed plan instead of generated ones, which turns a found bug into a regression test.
    ///
    /// `text` is one of these:
    ///
    /// - The `plan.json` of a stored run. The trial makes only that run, with the sizes and simulated times in the plan
    ///   and the planted bugs of this trial.
    /// - One fault per line, such as `at 200ms: isolate leader for 1s`. The seeds still generate the operations.
    ///
    /// # Panics
    ///
    /// This method, or running the trial, panics if the plan is malformed or does not fit the system and workload.
    #[must_use]
    #[track_caller]
    pub fn plan_text(self, text: &str) -> Self {
        // `include_str!` keeps a byte order mark.
        let text = squall_files::decode(text.as_bytes()).expect("a string is UTF-8").into_owned();
        self.pin(PlanText { path: "plan_text".into(), text })
    }

    /// Like [`plan_text`](Self::plan_text), but reads a file, or the `plan.json` in the directory of a stored run.
    #[must_use]
    #[track_caller]
    pub fn plan_file(self, path: impl AsRef<Path>) -> Self {
        match replay::read_text(path.as_ref()) {
            Ok(text) => self.pin(text),
            Err(error) => panic!("{error}"),
        }
    }

    /// Writes the plan of the run that [`run`](Self::run) makes to a file, for [`plan_file`](Self::plan_file). Unlike a
    /// seed, the plan keeps its meaning in later releases. The plan of a scenario holds its sizes and timing.
    ///
    /// # Panics
    ///
    /// Panics if the file cannot be written or holds anything but a plan, or if the run exceeds a limit of stored plans.
    #[track_caller]
    pub fn save_plan(&self, path: impl AsRef<Path>) {
        // Only a run shows whether the system needs another simulator, which is part of the plan.
        let run = || self.run_once(&self.spec(self.seeds.start), &self.options.into());
        if let Some(trial) = self.adapted_to(&outside_runtime(run)) {
            return trial.save_plan(path);
        }
        let stored = self.spec(self.seeds.start).with_json_steps();
        if let Err(error) = stored.check() {
            panic!("cannot save the plan: {error}");
        }
        if let Err(error) = squall_files::results::write_file(
            path.as_ref(),
            squall_files::FileKind::Plan,
            store::spec_text(&stored).as_bytes(),
        ) {
            panic!("{error}");
        }
    }

    #[track_caller]
    fn pin(mut self, text: PlanText) -> Self {
        if !text.is_whole() {
            self.pinned = Some(PinnedPlan::Faults(text));
            return self;
        }
        let plan = match replay::parse_plan(text.path.as_ref(), text.text.as_bytes()) {
            Ok(plan) => Box::new(plan),
            Err(error) => panic!("{error}"),
        };
        if let Some(note) = replay::older_plan_note(&plan, &text.text) {
            // Unlike `eprintln!`, this is shown even if the test passes.
            let _ = writeln!(std::io::stderr(), "warning: {}: {note}", text.path);
        }
        if plan.config.mode == systems::TURMOIL.mode() && !self.has_simulator {
            self = self.simulator(Simulator::Turmoil);
        }
        self.pinned = Some(PinnedPlan::Stored { path: text.path, plan });
        self
    }

    /// Returns the only seed of a trial with a stored plan.
    pub(super) fn stored_seed(&self) -> Option<Range<u64>> {
        let Some(PinnedPlan::Stored { plan, .. }) = &self.pinned else { return None };
        let end = plan.seed.saturating_add(1);
        Some(end - 1..end)
    }

    /// Returns the plan that a seed generates under these settings.
    #[doc(hidden)]
    pub fn spec(&self, seed: u64) -> RunSpec<W::Step> {
        let SeedSettings { config, nemesis, .. } = &self.settings;
        let has_faults =
            *nemesis != FaultSelection::NONE || matches!(self.pinned, Some(PinnedPlan::Faults(_)));
        assert!(
            !(config.rules.scripted && has_faults),
            "a scenario injects its own faults; remove .nemesis(…) or the list of faults from its trial"
        );
        assert!(
            config.rules.scripted || self.rules.boot_faults.is_empty(),
            "only a scenario can end the fault of .before_boot(…); add .scenario(…)"
        );
        match &self.pinned {
            None => {
                nemesis.check(&config.topology()).unwrap_or_else(|error| panic!("{error}"));
                swarm::plan(&self.settings, &self.workload, seed)
            }
            Some(PinnedPlan::Faults(text)) => {
                let named = RunSettings { names: ServerNames(self.system.server_names()), ..config.clone() };
                let faults = text.faults(&named).unwrap_or_else(|error| panic!("{error}"));
                let settings = SeedSettings { nemesis: FaultSelection::NONE, ..self.settings.clone() };
                let mut plan = swarm::plan(&settings, &self.workload, seed);
                plan.replace_faults(&faults);
                (plan.config.nemesis, plan.limits.may_leave) = (format!("plan {}", text.file_name()), true);
                plan
            }
            Some(PinnedPlan::Stored { path, plan }) => {
                let mut plan = RunSpec::clone(plan);
                plan.config.bugs.clone_from(&config.bugs);
                self.adopt(&mut plan).unwrap_or_else(|error| panic!("{path} {error}"))
            }
        }
    }

    /// Adds this trial's rules to a stored plan and returns it with typed steps. An error follows the plan's name.
    pub(super) fn adopt(&self, stored: &mut RunSpec) -> Result<RunSpec<W::Step>, String> {
        let own = &self.settings.config;
        // Schema 1 plans do not include the system's rules.
        stored.config.rules = stored.config.rules.or(own.rules);
        let config = &stored.config;
        let identity =
            |config: &RunSettings| (config.mode.clone(), config.workload_choice(), config.rules.scripted);
        if identity(config) != identity(own) || !self.system.can_have(config.nodes) {
            return Err(format!(
                "is not a run of this test: it has {}, and the test has {}",
                describe(config),
                describe(own)
            ));
        }
        stored.check().map_err(|error| format!("cannot run: {error}"))?;
        stored.with_steps_of(&self.workload).map_err(|error| format!("cannot run: {error}"))
    }
}

/// Describes the settings that a stored plan must share with its test.
fn describe(config: &RunSettings) -> String {
    let scenario = if config.rules.scripted { ", a scenario" } else { "" };
    let mode = config.mode.label();
    format!("mode {mode}, workload {}{scenario} and a cluster of {}", config.workload, config.nodes)
}

fn warn_of_dropped(setting: &str, reason: &str) {
    // Unlike `eprintln!`, this is shown even if the test passes.
    let _ = writeln!(std::io::stderr(), "warning: {setting} has no effect, because {reason}; remove it");
}
