//! Decides which of a soak's failures are stored, and diagnoses the first one of each kind as soon as it is found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use squall_checker::Verdict;
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, Effort, FinishedRun, Progress, ShrinkLimit};
use squall_pipeline::shrink::Cause;
use squall_pipeline::soak::{
    FAILURES_PER_CAUSE_MAX, FailureDetails, FailureQuota, SeedResult, Shortfall, StoredFailure,
};
use squall_pipeline::store::{RunPlace, StoreError, failure_path, remove_run};
use squall_pipeline::workers::unless_interrupted;

use super::SoakJob;
use crate::console::{Console, print_line};
use crate::diagnosis::with_progress;
use crate::run_output::print_diagnosis;

/// A soak tests no cause on a run with more ptrace stops than this, which takes about half a minute.
const STOPS_MAX: u64 = 1_000_000;

/// The key of similar failures.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    mode: String,
    observed: String,
    /// The names that counterfactual runs could confirm.
    suspected: Option<BTreeSet<String>>,
    /// The lines of `--known` whose conditions hold.
    conditions: Vec<usize>,
}

impl Kind {
    /// Returns the name under which a failure counts towards the quota. Known ones leave room for the others.
    fn quota_name(&self, cause: &str) -> String {
        if self.conditions.is_empty() { cause.into() } else { format!("{cause} {:?}", self.conditions) }
    }
}

/// The error returned when a soak finds a failure but cannot store it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct UnstoredFailure(StoreError);

pub(super) struct Failures<'a> {
    job: &'a SoakJob<'a>,
    soak: PathBuf,
    quota: FailureQuota,
    /// The name that the first failure of each kind had after its diagnosis.
    names: BTreeMap<Kind, String>,
    /// The remaining budget. By default, each failure of programs has its own.
    limit: Option<ShrinkLimit>,
    /// The seeds whose explanation has been printed.
    pub(super) printed: BTreeSet<u64>,
    /// The diagnoses that were cut short.
    pub(super) shortfall: Shortfall,
}

fn directory_of(soak: &Path, mode: &str, seed: u64) -> Result<PathBuf, StoreError> {
    failure_path(soak, &format!("{mode}-{seed:#x}"))
}

impl<'a> Failures<'a> {
    /// `stored` lists the failures that an earlier process has finished.
    pub(super) fn new(job: &'a SoakJob<'a>, soak: &Path, stored: &[StoredFailure]) -> Self {
        let name = |one: &StoredFailure| {
            (
                Kind {
                    mode: one.mode.clone(),
                    observed: one.cause.clone(),
                    suspected: None,
                    conditions: Vec::new(),
                },
                one.cause.clone(),
            )
        };
        Self {
            job,
            soak: soak.into(),
            quota: FailureQuota::with_stored(stored.iter().map(|failure| failure.cause.as_str())),
            names: stored.iter().filter(|failure| failure.shrunk.is_some()).map(name).collect(),
            limit: job.shrink.or((!job.system.has_programs()).then_some(ShrinkLimit::USUAL)),
            printed: BTreeSet::new(),
            shortfall: Shortfall::default(),
        }
    }

    /// Returns the function with which workers store and announce each new kind of violation before they confirm it.
    pub(super) fn announcer(&self) -> impl Fn(&RunSpec, &RunResult) + use<> {
        let (system, soak, seen) = (self.job.system.clone(), self.soak.clone(), Mutex::new(BTreeSet::new()));
        let console = Console::new(self.job.console.is_quiet(), false);
        move |plan, outcome| {
            let name = Cause::from_result(outcome).map(|cause| cause.name());
            if seen.lock().is_ok_and(|mut seen| seen.len() < FAILURES_PER_CAUSE_MAX && seen.insert(name)) {
                let mut run = FinishedRun::unconfirmed(&system, plan, outcome);
                // The confirmed failure is stored again, which reports any error.
                if let Ok(directory) = directory_of(&soak, &plan.config.mode.to_string(), plan.seed)
                    && !directory.exists()
                {
                    let _ = run.store(RunPlace::At(&directory));
                }
                with_progress(&console, 1, None, |options| (options.on_progress)(&run, Progress::Rerunning));
            }
        }
    }

    /// Stores, diagnoses and prints a seed's failure as needed, and completes its record.
    pub(super) fn take(
        &mut self,
        result: &mut SeedResult,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<(), UnstoredFailure> {
        let SeedResult { record, failure, suspected } = result;
        let directory =
            directory_of(&self.soak, &record.run.mode, record.run.seed).map_err(UnstoredFailure)?;
        if let Some((failure, observed)) = failure.take().zip(record.cause()) {
            let kind = Kind {
                mode: record.run.mode.clone(),
                observed: observed.clone(),
                suspected: suspected.take(),
                conditions: self.job.known.conditions_met(record),
            };
            let elapsed_ms = record.run.elapsed_ms;
            let run = || FinishedRun::new(self.job.system, failure.0, (failure.1, None), elapsed_ms);
            let stored = match self.names.get(&kind) {
                None => self.take_first(run(), &kind, &directory, must_stop)?,
                // A name that was confirmed only for a similar failure makes this one no example of it.
                Some(name) if *name != observed || !self.quota.grant(&kind.quota_name(name)) => None,
                Some(name) => {
                    let text = format!(
                        "invalid: seed {:#x}: {name} again, stored in {}",
                        record.run.seed,
                        directory.display()
                    );
                    let run = store(run(), &directory)?;
                    self.job.console.verdict(Verdict::Invalid, &text);
                    Some(run)
                }
            };
            if self.names[&kind] != observed {
                (record.cause_name, record.observed_name) = (Some(self.names[&kind].clone()), Some(observed));
            }
            if let Some(run) = &stored {
                record.details = Some(FailureDetails::of(&run.plan, &run.outcome));
                let line = run.line();
                (record.run.results, record.run.replay) = (line.results, line.replay);
                return Ok(());
            }
        } else if directory.exists() {
            print_line(&format!(
                "seed {:#x} does not fail when it is rerun from boot, so its failure does not count",
                record.run.seed
            ));
        }
        remove_run(&directory).map_err(UnstoredFailure)
    }

    /// Diagnoses and prints the first failure of a kind. Returns it if it is stored.
    fn take_first(
        &mut self,
        mut run: FinishedRun,
        kind: &Kind,
        directory: &Path,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<Option<FinishedRun>, UnstoredFailure> {
        let (Kind { observed, suspected, .. }, job, seed) = (kind, self.job, run.plan.seed);
        if self.quota.grant(&kind.quota_name(observed)) {
            // An interrupted soak may have left a shrunk run whose diagnosis is incomplete.
            remove_run(&directory.join("shrunk")).map_err(UnstoredFailure)?;
            run = store(run, directory)?;
        }
        // Later seeds and their failures get half of what is left, and storing gets a quarter of the time.
        let parts = if job.fails_fast || job.seeds.count() == 1 { 1 } else { 2 };
        let (limit, wall_max) = (
            self.limit.map(|limit| limit.divided(parts)),
            job.deadline.left().map(|left| left / 4 * 3 / parts),
        );
        let (console, deadline, jobs, copy) =
            (Console::new(job.console.is_quiet(), false), job.deadline.clone(), job.jobs, run.clone());
        let diagnosis = unless_interrupted(must_stop, move || {
            with_progress(&console, jobs, limit, |options| {
                let is_interrupted = &|| deadline.must_stop();
                Diagnosis::of_run(
                    copy.clone(),
                    None,
                    DiagnosisOptions { wall_max, stops_max: STOPS_MAX, is_interrupted, ..options },
                )
            })
        });
        let was_short_of_time = diagnosis.as_ref().map_or(job.deadline.has_timed_out(), |done| {
            done.stopped_after.is_some() && wall_max.is_some_and(|time| done.effort.wall >= time / 2)
        });
        let may_shrink = limit.is_none_or(|limit| limit.percent(Effort::default()) < 100);
        self.shortfall.unshrunk_seeds.extend((was_short_of_time && may_shrink).then_some(seed));
        self.shortfall.untested_seeds.extend((diagnosis.is_none() && suspected.is_some()).then_some(seed));
        let mut diagnosis = diagnosis.unwrap_or_else(|| run.into());
        self.limit = self.limit.map(|limit| limit.after(diagnosis.effort));
        let name =
            diagnosis.run.cause_name().filter(|_| suspected.is_some()).unwrap_or_else(|| observed.clone());
        if diagnosis.run.directory.is_none() && self.quota.grant(&kind.quota_name(&name)) {
            diagnosis.run = store(diagnosis.run, directory)?;
        }
        self.names.insert(kind.clone(), name);
        if diagnosis.run.directory.is_none() {
            return Ok(None);
        }
        self.printed.insert(seed);
        print_diagnosis(job.console, &diagnosis);
        Ok(Some(diagnosis.run))
    }
}

/// Stores a failure, or else prints it in full.
fn store(mut run: FinishedRun, directory: &Path) -> Result<FinishedRun, UnstoredFailure> {
    run.store(RunPlace::At(directory))
        .inspect_err(|_| print_line(&run.summary(None)))
        .map_err(UnstoredFailure)?;
    Ok(run)
}
