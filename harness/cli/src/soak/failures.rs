//! Decides which of a soak's failures are stored, and diagnoses the first one of each kind as soon as it is found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use squall_checker::Verdict;
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, FinishedRun, Progress, ShrinkLimit};
use squall_pipeline::explanation::name_of_mistake;
use squall_pipeline::shrink::Cause;
use squall_pipeline::soak::{
    Condition, FAILURES_PER_CAUSE_MAX, FailureDetails, FailureQuota, SeedRecord, SeedResult, Shortfall,
    StoredFailure,
};
use squall_pipeline::store::{RunPlace, StoreError, failure_path, remove_run};
use squall_pipeline::workers::unless_interrupted;

use super::SoakJob;
use crate::console::{Console, print_line};
use crate::diagnosis::with_progress;
use crate::run_output::print_failure_of_soak;

/// A soak tests no cause on a run with more ptrace stops than this, which takes about half a minute.
const STOPS_MAX: u64 = 1_000_000;
/// A soak's only diagnosis leaves one of this many parts of the budget for trying workarounds.
const WORKAROUND_PARTS: u32 = 5;

/// The key of similar failures.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    mode: String,
    observed: String,
    /// The names that counterfactual runs could confirm.
    suspected: Option<BTreeSet<String>>,
    /// The lines of `--known` whose conditions hold.
    conditions: Vec<usize>,
    culprit: Option<Condition>,
}

/// The name and the culprit that a diagnosis has given a kind of failure.
#[derive(Clone)]
struct Group {
    name: String,
    culprit: Option<Condition>,
}

impl Group {
    /// Returns true if the summary puts the failures of both into one group.
    fn is_merged_with(&self, other: &Self) -> bool {
        let are_culprits_different =
            self.culprit.is_some() && other.culprit.is_some() && self.culprit != other.culprit;
        name_of_mistake(&self.name) == name_of_mistake(&other.name) && !are_culprits_different
    }

    fn apply_to(&self, record: &mut SeedRecord) {
        if record.cause().as_ref() != Some(&self.name) {
            record.observed_name = record.observed_name.take().or(record.cause());
            record.cause_name = Some(self.name.clone());
        }
        record.details.iter_mut().for_each(|details| details.culprit.clone_from(&self.culprit));
    }
}

impl Kind {
    /// Returns the name under which a failure counts towards the quota. Known ones leave room for the others.
    fn quota_name(&self, cause: &str) -> String {
        match &self.culprit {
            _ if !self.conditions.is_empty() => format!("{cause} {:?}", self.conditions),
            Some(culprit) => format!("{cause} {culprit}"),
            None => cause.into(),
        }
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
    /// The result of the diagnosis of the first failure of each kind.
    groups: BTreeMap<Kind, Group>,
    /// The kinds whose first diagnosis has blamed something else, so that they get a second one.
    retried: BTreeSet<Kind>,
    /// The groups whose explanation has been printed, each with its mode.
    explained: Vec<(String, Group)>,
    /// The remaining budget. By default, each failure of programs has its own.
    pub(super) limit: Option<ShrinkLimit>,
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
                    culprit: None,
                },
                Group { name: one.cause.clone(), culprit: None },
            )
        };
        Self {
            job,
            soak: soak.into(),
            quota: FailureQuota::with_stored(stored.iter().map(|failure| failure.cause.as_str())),
            retried: BTreeSet::new(),
            explained: Vec::new(),
            groups: stored.iter().filter(|failure| failure.shrunk.is_some()).map(name).collect(),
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
    ) -> anyhow::Result<()> {
        result.rule_out_known_files(&self.job.known, self.job.system);
        let SeedResult { record, failure, suspected } = result;
        let directory = directory_of(&self.soak, &record.run.mode, record.run.seed);
        let Some((failure, observed)) = failure.take().zip(record.cause()) else {
            return Ok(remove_unconfirmed(&directory?, record.run.seed)?);
        };
        let kind = Kind {
            mode: record.run.mode.clone(),
            observed: observed.clone(),
            suspected: suspected.take(),
            conditions: self.job.known.conditions_met(record),
            culprit: record.details.as_ref().and_then(|details| details.culprit.clone()),
        };
        let elapsed_ms = record.run.elapsed_ms;
        let run = || FinishedRun::new(self.job.system, failure.0, (failure.1, None), elapsed_ms);
        let directory = match directory {
            Ok(directory) => directory,
            Err(error) => return Err(print_unstored(&run(), error).into()),
        };
        let is_new = self.job.known.is_new_failure(record);
        let stored = if is_new && !self.groups.contains_key(&kind) {
            self.take_first(run(), &kind, record, &directory, must_stop)?
        } else {
            if is_new {
                self.groups[&kind].apply_to(record);
            }
            // A name that was confirmed only for a similar failure makes this one no example of it.
            let is_example =
                record.cause() == Some(observed.clone()) && self.quota.grant(&kind.quota_name(&observed));
            let stored = is_example.then(|| store(run(), &directory)).transpose()?;
            stored.inspect(|_| self.print_briefly(record, &directory))
        };
        match stored.map(|run| run.line()) {
            Some(line) => (record.run.results, record.run.replay) = (line.results, line.replay),
            None => remove_run(&directory).map_err(UnstoredFailure)?,
        }
        Ok(())
    }

    /// Prints one line for a stored failure that is known, or whose group has been explained.
    fn print_briefly(&self, record: &SeedRecord, directory: &Path) {
        let status = if self.job.known.is_new_failure(record) { " again" } else { ", which is known" };
        let (seed, name) = (record.run.seed, record.cause().unwrap_or_default());
        let text = format!("invalid: seed {seed:#x}: {name}{status}, stored in {}", directory.display());
        self.job.console.verdict(Verdict::Invalid, &text);
    }

    /// Diagnoses the first failure of a kind, and prints it if its group is new. Returns it if it is stored.
    fn take_first(
        &mut self,
        run: FinishedRun,
        kind: &Kind,
        record: &mut SeedRecord,
        directory: &Path,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<Option<FinishedRun>, UnstoredFailure> {
        let mut diagnosis = self.diagnose(run, kind, directory, must_stop)?;
        let FinishedRun { plan, outcome, explained, .. } = &diagnosis.run;
        if outcome.proof.is_some() || outcome.fails_without_loss {
            record.details = Some(FailureDetails::of(plan, outcome, explained.as_ref()));
        }
        let group_of = |run: &FinishedRun| Group {
            name: run.cause_name().unwrap_or_else(|| kind.observed.clone()),
            culprit: run.explained.as_ref().and_then(Condition::of),
        };
        let mut group = group_of(&diagnosis.run);
        let mut named = record.clone();
        group.apply_to(&mut named);
        // The shrunk run shows the mistake best. The rules for the built-in cluster need no such help.
        if !plan.config.system().is_protocol_known && self.job.known.is_new_failure(&named) {
            group = group_of(diagnosis.shown());
        }
        // A lost write often only decides whether a recovery meets its bug, so the message of an exit outranks a file.
        if let (Some(Condition::Message(_)), Some(Condition::File(_))) = (&kind.culprit, &group.culprit)
            && group.name == kind.observed
        {
            group.culprit.clone_from(&kind.culprit);
        }
        group.apply_to(record);
        if diagnosis.run.directory.is_none() && self.quota.grant(&kind.quota_name(&group.name)) {
            diagnosis.run = store(diagnosis.run, directory)?;
        }
        // Shrinking may have run into a second bug. That says nothing about other seeds with the same culprit.
        let observed = Group { name: kind.observed.clone(), culprit: kind.culprit.clone() };
        if kind.culprit.is_none() || group.is_merged_with(&observed) || group.culprit == kind.culprit {
            self.groups.insert(kind.clone(), group.clone());
        } else if !self.retried.insert(kind.clone()) {
            self.groups.insert(kind.clone(), observed);
        }
        if diagnosis.run.directory.is_none() {
            return Ok(None);
        }
        let is_explained =
            self.explained.iter().any(|(mode, other)| *mode == kind.mode && other.is_merged_with(&group));
        if is_explained || !self.job.known.is_new_failure(record) {
            self.print_briefly(record, directory);
        } else {
            self.printed.insert(record.run.seed);
            print_failure_of_soak(self.job.console, &diagnosis, &group.name);
            self.explained.push((kind.mode.clone(), group));
        }
        Ok(Some(diagnosis.run))
    }

    /// Stores a failure if the quota allows, and diagnoses it within its share of the budget.
    fn diagnose(
        &mut self,
        mut run: FinishedRun,
        kind: &Kind,
        directory: &Path,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<Diagnosis, UnstoredFailure> {
        let (Kind { observed, suspected, .. }, job, seed) = (kind, self.job, run.plan.seed);
        if self.quota.grant(&kind.quota_name(observed)) {
            // An interrupted soak may have left a shrunk run whose diagnosis is incomplete.
            remove_run(&directory.join("shrunk")).map_err(|error| print_unstored(&run, error))?;
            run = store(run, directory)?;
        }
        // Later seeds and their failures get half of what is left, and storing gets a quarter of the time.
        let parts = if job.fails_fast || job.seeds.count() == 1 { 1 } else { 2 };
        let (limit, wall_max) = (
            self.limit.map(|limit| {
                if parts == 1 { limit.without_part(WORKAROUND_PARTS) } else { limit.divided(parts) }
            }),
            job.deadline.left().map(|left| left / 4 * 3 / parts),
        );
        let (console, deadline, jobs, copy) =
            (Console::new(job.console.is_quiet(), false), job.deadline.clone(), job.jobs, run.clone());
        let (known, mode) = (job.known.clone(), kind.mode.clone());
        let diagnosis = unless_interrupted(must_stop, move || {
            with_progress(&console, jobs, limit, |options| {
                let is_interrupted = &|| deadline.must_stop();
                let may_be_known = &|name: &str| known.may_cover(&mode, name);
                Diagnosis::of_run(
                    copy.clone(),
                    None,
                    DiagnosisOptions {
                        wall_max,
                        stops_max: STOPS_MAX,
                        may_be_known,
                        is_interrupted,
                        ..options
                    },
                )
            })
        });
        let was_short_of_time = diagnosis.as_ref().map_or(job.deadline.has_timed_out(), |done| {
            done.stopped_after.is_some() && wall_max.is_some_and(|time| done.effort.wall >= time / 2)
        });
        let may_shrink = limit.is_none_or(|limit| !limit.is_zero());
        self.shortfall.unshrunk_seeds.extend((was_short_of_time && may_shrink).then_some(seed));
        self.shortfall
            .untested_seeds
            .extend((diagnosis.is_none() && suspected.is_some() && may_shrink).then_some(seed));
        let diagnosis = diagnosis.unwrap_or_else(|| run.into());
        self.limit = self.limit.map(|limit| limit.after(diagnosis.effort));
        Ok(diagnosis)
    }
}

/// Stores a failure, or else prints it in full.
fn store(mut run: FinishedRun, directory: &Path) -> Result<FinishedRun, UnstoredFailure> {
    run.store(RunPlace::At(directory)).map_err(|error| print_unstored(&run, error))?;
    Ok(run)
}

fn print_unstored(run: &FinishedRun, error: StoreError) -> UnstoredFailure {
    print_line(&run.summary(None));
    UnstoredFailure(error)
}

/// Removes what a worker has stored of a seed that turns out not to fail.
fn remove_unconfirmed(directory: &Path, seed: u64) -> Result<(), StoreError> {
    if directory.exists() {
        print_line(&format!(
            "seed {seed:#x} does not fail when it is rerun from boot, so its failure does not count"
        ));
    }
    remove_run(directory)
}
