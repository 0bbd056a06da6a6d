//! A plan with its result and explanation, and how it is stored and summarized.

use std::path::PathBuf;

use squall_engine::trial::{RunResult, RunSpec, SnapshotUse};
use squall_files::results::{StoreError, Timestamp};
use squall_report::{PlanSize, pluralize};

use crate::clocks::Stopwatch;
use crate::determinism::{ConfirmedRun, Mismatch};
use crate::experiment::{Experiment, TestedSystem, UNCONFIRMED};
use crate::explanation::{
    CheckedExplanation, Conclusion, LossScope, PROOF_FILE, explain, has_suspects, passing_plan, with_clients,
};
use crate::record::{RunLine, RunRecord};
use crate::report::{Shrinking, run_page};
use crate::shrink::PlanVariant;
use crate::store::{RunFiles, RunPlace, SYSTEM_NAME_FILE, spec_text};
use crate::summary::ResultSummary;

/// A plan and its result. A failure includes a full trace once a rerun has failed in the same way.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    pub system: TestedSystem,
    pub plan: RunSpec,
    pub outcome: RunResult,
    /// How the rerun differed from the first run, if it did.
    pub difference: Option<Box<Mismatch>>,
    pub explained: Option<CheckedExplanation>,
    /// The directory in which the run is stored, if it is.
    pub directory: Option<PathBuf>,
    /// The source of a regression test that replays the plan.
    pub rust_test: Option<String>,
    pub(super) shrinking: Shrinking,
    pub(super) variants: Vec<PlanVariant>,
    began: Timestamp,
    elapsed_ms: u64,
}

impl FinishedRun {
    /// Runs a plan, and reruns it if it fails.
    pub fn execute(experiment: &Experiment, plan: RunSpec) -> Self {
        let stopwatch = Stopwatch::start();
        let run = experiment.run_again(&plan, experiment.observe(&plan, SnapshotUse::None, false), false);
        Self::new(experiment.system(), plan, run, stopwatch.wall_ms())
    }

    /// Wraps a run that the caller has already executed.
    pub fn new(
        system: &TestedSystem,
        plan: RunSpec,
        (outcome, difference): ConfirmedRun,
        elapsed_ms: u64,
    ) -> Self {
        Self {
            system: system.clone(),
            explained: explain(&plan.config, &outcome, None),
            plan,
            outcome,
            difference,
            directory: None,
            rust_test: None,
            shrinking: Shrinking::None,
            variants: Vec::new(),
            began: Timestamp::now(),
            elapsed_ms,
        }
    }

    /// Wraps the first run of a failure, with a note that no rerun has confirmed it.
    pub fn unconfirmed(system: &TestedSystem, plan: &RunSpec, outcome: &RunResult) -> Self {
        let mut outcome = outcome.clone();
        outcome.findings.add_notes([UNCONFIRMED.into()]);
        Self::new(system, plan.clone(), (outcome, None), 0)
    }

    /// Stores the run in `place`, or updates its directory if it has one.
    pub fn store(&mut self, place: RunPlace<'_>) -> Result<(), StoreError> {
        self.outcome.fit_trace_for_storage();
        let Self { system, plan, outcome, began, .. } = &*self;
        let mut changed_plans: Vec<_> =
            self.variants.iter().map(|(name, plan)| (name.clone(), spec_text(plan))).collect();
        changed_plans
            .extend(passing_plan(plan, outcome).map(|passing| (PROOF_FILE.into(), spec_text(&passing))));
        let conclusion = self.explained.as_ref().map(|checked| &checked.conclusion);
        changed_plans.extend(conclusion.map(|conclusion| {
            (Conclusion::FILE.into(), serde_json::to_string(conclusion).expect("plain data") + "\n")
        }));
        changed_plans.extend(system.name().map(|name| (SYSTEM_NAME_FILE.into(), format!("{name}\n"))));
        let record =
            RunRecord::from_result(system.build(), began.text.clone(), self.line(), &plan.config, outcome);
        let explanation = || self.explained.as_ref().map(|checked| checked.explanation.clone());
        let clients = u64::from(plan.config.clients);
        let history: String = outcome.lines.iter().map(|line| line.text_by_client(clients) + "\n").collect();
        let run = RunFiles {
            record: &RunRecord { story: explanation(), ..record },
            plan: &spec_text(plan),
            outcome,
            history: &history,
            report: &|replay| run_page(plan, outcome, explanation(), self.shrinking, replay, system.name()),
            rust_test: self.rust_test.as_deref(),
            changed_plans: &changed_plans,
        };
        let place = self.directory.as_deref().map_or(place, RunPlace::At);
        self.directory = Some(place.write(&began.stamp, &run, system.invocation())?.0);
        Ok(())
    }

    /// Returns the directory of a stored run as text.
    pub fn results(&self) -> Option<String> {
        self.directory.as_ref().map(|directory| directory.display().to_string())
    }

    /// Returns the run's one-line JSON record.
    pub fn line(&self) -> RunLine {
        let (RunSpec { config, seed, .. }, results) = (&self.plan, self.results());
        let replay =
            results.as_ref().map(|results| self.system.invocation().replay(results)).unwrap_or_default();
        RunLine { results, ..RunLine::from_result(config, *seed, &self.outcome, self.elapsed_ms, replay) }
    }

    /// Returns the name under which a soak groups this failure.
    pub fn cause_name(&self) -> Option<String> {
        self.explained.as_ref().map(|checked| checked.explanation.name.clone())
    }

    /// Returns the verdict's line, and the explanation or the violations of the `shrunk` run if there is one.
    pub fn summary(&self, shrunk: Option<&Self>) -> String {
        let size = shrunk.filter(|shrunk| shrunk.is_smaller_than(self)).map(Self::size_in_words);
        let headline = ResultSummary { shrunk: size.as_deref(), ..self.result_summary() }.headline();
        let shown = shrunk.unwrap_or(self);
        let lines: Vec<String> = match &shown.explained {
            Some(checked) => checked.explanation.to_string().lines().map(str::to_owned).collect(),
            None if shown.outcome.first_violation().is_some_and(|first| !first.operations.is_empty()) => {
                // The report and the stored history name clients, not processes.
                let (sentences, clients) = (shown.result_summary().sentences(), shown.plan.config.clients);
                sentences.iter().map(|sentence| with_clients(sentence, clients.into())).collect()
            }
            None => shown.result_summary().sentences(),
        };
        [vec![headline], lines].concat().join("\n  ")
    }

    fn result_summary(&self) -> ResultSummary<'_> {
        let (config, seed, outcome) = (&self.plan.config, self.plan.seed, &self.outcome);
        ResultSummary { config, seed, outcome, results: None, shrunk: None, explanation: None }
    }

    /// Returns true if counterfactual runs are possible, and have a suspect to test.
    pub fn has_suspects(&self, scope: LossScope) -> bool {
        self.difference.is_none()
            && !self.outcome.uses_snapshots
            && has_suspects(&self.plan, &self.outcome, scope)
    }

    /// Returns the run's size, counted as in the report.
    pub(super) fn size(&self) -> PlanSize {
        crate::shrink::run_size(&self.plan.config, &self.line())
    }

    /// Returns true if the run has fewer nodes, clients, operations or faults than `other`.
    pub(super) fn is_smaller_than(&self, other: &Self) -> bool {
        let (own, other) = (self.size(), other.size());
        own.nodes < other.nodes
            || own.clients < other.clients
            || own.operations < other.operations
            || own.faults < other.faults
    }

    /// Describes the run's size. Unlike the size of a plan, it counts all operations that ran.
    fn size_in_words(&self) -> String {
        let size = self.size();
        size.with_operations(&pluralize(size.operations, "operation"))
    }
}
