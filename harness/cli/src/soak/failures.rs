//! Stores and announces a soak's failures when they are found, and diagnoses them once the search is over.
//!
//! Shallow bugs come first and often. Holding their failures back leaves the search its whole budget, and lets the budget
//! for diagnoses be divided evenly among all kinds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use squall_checker::Verdict;
use squall_engine::trial::{RunResult, RunSpec};
use squall_files::results::StoreError;
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, FinishedRun, Progress, ShrinkLimit};
use squall_pipeline::experiment::Phase;
use squall_pipeline::shrink::Cause;
use squall_pipeline::store::{RunPlace, remove_run};
use squall_pipeline::workers::unless_interrupted;
use squall_soak::soak::{
    Condition, FAILURES_MAX, FAILURES_PER_CAUSE_MAX, FailureDetails, FailureQuota, FaultKinds, SeedRecord,
    SeedResult, Shortfall, StoredFailure, needs_lost_data,
};
use squall_soak::store::failure_path;

use super::SoakJob;
use super::failure_kinds::{Group, Kind};
use crate::console::{Console, print_line};
use crate::diagnosis::with_progress;
use crate::run_output::print_failure_of_soak;

/// A soak tests no cause on a run with more ptrace stops than this, which takes about half a minute.
const STOPS_MAX: u64 = 1_000_000;
/// The first diagnoses of all kinds leave one of this many parts of the budget for further ones and for workarounds.
const RESERVE_PARTS: u32 = 5;
/// The number of failures that may wait for their diagnosis. A few of each kind keep their recording.
const WAITING_MAX: usize = 200;
const RECORDINGS_MAX: usize = 2 * FAILURES_MAX;
/// The maximum number of diagnoses per kind. Further ones serve the failures that do not show the first one's cause.
const DIAGNOSES_MAX: usize = 3;
/// The maximum number of reruns that test whether failures may take over a diagnosis. Later ones rely on their traces.
const RERUNS_MAX: u32 = 20;

/// A failure whose record is not complete yet.
struct OpenFailure {
    kind: Kind,
    record: SeedRecord,
    /// The names that counterfactual runs could give it.
    suspected: BTreeSet<String>,
    /// The kinds of faults that its run had.
    faults: FaultKinds,
    plan: RunSpec,
    directory: PathBuf,
    recording: Recording,
}

enum Recording {
    /// Enough failures of the kind have theirs, or it has no trace.
    Dropped,
    Kept(Box<RunResult>),
    Stored(Box<FinishedRun>),
}

/// The limits of one diagnosis.
#[derive(Clone, Copy)]
struct Share {
    /// Its part of `--shrink`.
    limit: Option<ShrinkLimit>,
    /// The numbers of parts into which the rest of `--timeout` and of `--budget` are divided.
    timeout_parts: u32,
    budget_parts: u32,
}

/// The error returned when a soak finds a failure but cannot store it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct UnstoredFailure(StoreError);

pub(super) struct Failures<'a> {
    job: &'a SoakJob<'a>,
    soak: PathBuf,
    quota: FailureQuota,
    /// The failures that wait for the end of the search, in the order in which they were found.
    waiting: Vec<OpenFailure>,
    /// The results of the diagnoses of each kind.
    groups: BTreeMap<Kind, Vec<Group>>,
    reruns: u32,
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
            (Kind::named(&one.mode, &one.cause), vec![Group { name: one.cause.clone(), culprit: None }])
        };
        Self {
            job,
            soak: soak.into(),
            quota: FailureQuota::with_stored(stored.iter().map(|failure| failure.cause.as_str())),
            waiting: Vec::new(),
            reruns: 0,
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
        let budget = self.job.deadline.budget.clone();
        move |plan, outcome| {
            budget.iter().for_each(|budget| budget.note_open_failure(plan.seed));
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

    /// Takes a seed's result. Returns its record, unless that has to wait for a diagnosis.
    pub(super) fn take(
        &mut self,
        mut result: SeedResult,
        must_stop: &dyn Fn() -> bool,
    ) -> anyhow::Result<Option<SeedRecord>> {
        result.rule_out_known_files(&self.job.known, self.job.system);
        result.rule_out_known_faults(&self.job.known, self.job.system);
        let SeedResult { record, failure, suspected, is_rerun } = result;
        let directory = directory_of(&self.soak, &record.run.mode, record.run.seed);
        let Some((plan, outcome)) = failure.filter(|_| record.cause().is_some()).map(|both| *both) else {
            remove_unconfirmed(&directory?, record.run.seed)?;
            return Ok(Some(record));
        };
        let directory = match directory {
            Ok(directory) => directory,
            Err(error) => {
                let run = FinishedRun::new(self.job.system, plan, (outcome, None), record.run.elapsed_ms);
                return Err(print_unstored(&run, error).into());
            }
        };
        let suspected = suspected.unwrap_or_default();
        let kind = Kind::of(&record, &suspected, &self.job.known);
        let faults = FaultKinds::injected_in(&outcome);
        let is_familiar = self.groups.contains_key(&kind) || self.waiting.iter().any(|one| one.kind == kind);
        let recording =
            if !is_rerun && is_familiar { Recording::Dropped } else { Recording::Kept(outcome.into()) };
        let failure = OpenFailure { kind, record, suspected, faults, plan, directory, recording };
        if !self.job.known.is_new_failure(&failure.record) {
            Ok(Some(self.keep_as_example(failure)?))
        } else if self.groups.contains_key(&failure.kind) {
            Ok(Some(self.finish_later_one(failure, must_stop)?))
        } else {
            self.hold(failure)?;
            Ok(None)
        }
    }

    /// Lets a failure wait. The first of its kind is stored and announced at once.
    fn hold(&mut self, mut failure: OpenFailure) -> Result<(), UnstoredFailure> {
        let earlier = self.waiting.iter().filter(|other| other.kind == failure.kind).count();
        if earlier == 0 && !self.is_impatient() {
            let run = self.stored_if_granted(&mut failure)?.expect("a recording");
            let (seed, name) = (failure.record.run.seed, &failure.kind.observed);
            let place = run.results().map(|path| format!(", stored in {path}")).unwrap_or_default();
            let text = format!("invalid: seed {seed:#x}: {name}{place}; its diagnosis follows the search");
            self.job.console.verdict(Verdict::Invalid, &text);
            failure.recording = Recording::Stored(run.into());
        } else if earlier >= FAILURES_PER_CAUSE_MAX {
            failure.recording = Recording::Dropped;
        }
        self.waiting.push(failure);
        Ok(())
    }

    /// Returns the number of failures that wait for their diagnosis.
    pub(super) fn waiting(&self) -> u64 {
        self.waiting.len() as u64
    }

    /// Returns the simulated time of those failures, in milliseconds.
    pub(super) fn waiting_ms(&self) -> u64 {
        self.waiting.iter().map(|failure| failure.record.run.simulated_ms).sum()
    }

    /// Returns true if diagnoses cannot wait: they end the search, the search has no end, or time is running out.
    fn is_impatient(&self) -> bool {
        let job = self.job;
        let is_unbounded =
            job.seeds.is_endless() && job.deadline.budget.is_none() && job.deadline.left().is_none();
        job.fails_fast || job.seeds.count() == 1 || is_unbounded || job.deadline.is_near()
    }

    /// Returns true if the waiting failures must be diagnosed before the search goes on.
    pub(super) fn are_due(&self) -> bool {
        let recordings = self.waiting.iter().filter(|one| !matches!(one.recording, Recording::Dropped));
        // Such failures end the soak, once they are counted.
        let has_not_started = self.waiting.last().is_some_and(|one| one.record.has_never_started());
        self.is_impatient()
            || has_not_started
            || self.waiting.len() >= WAITING_MAX
            || recordings.count() >= RECORDINGS_MAX
    }

    /// Diagnoses the first waiting failure of each kind, and passes on the records of all. If `more_may_follow`, later
    /// failures keep half of the budget.
    pub(super) fn diagnose_waiting(
        &mut self,
        more_may_follow: bool,
        must_stop: &dyn Fn() -> bool,
        pass_on: &mut dyn FnMut(SeedRecord) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut kinds = BTreeSet::new();
        let (firsts, later): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|one| kinds.insert(one.kind.clone()));
        let count = u32::try_from(firsts.len()).expect("few failures wait");
        let halves = if more_may_follow { 2 } else { 1 };
        let pool = self
            .limit
            .map(|limit| if more_may_follow { limit.divided(2) } else { limit.without_part(RESERVE_PARTS) });
        for (failure, left) in firsts.into_iter().zip((1..=count).rev()) {
            let limit = pool.map(|pool| pool.divided(count));
            let share = Share { limit, timeout_parts: left * halves, budget_parts: left + 1 };
            pass_on(self.explain(failure, share, must_stop)?)?;
        }
        later.into_iter().try_for_each(|failure| pass_on(self.finish_later_one(failure, must_stop)?))
    }

    /// Completes the record of a failure whose kind has been diagnosed. It takes over a cause that its own run shows too,
    /// and otherwise gets its own diagnosis.
    fn finish_later_one(
        &mut self,
        mut failure: OpenFailure,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<SeedRecord, UnstoredFailure> {
        let (groups, system) = (&self.groups[&failure.kind], self.job.system);
        let has_time =
            !must_stop() && self.job.deadline.budget.as_ref().is_none_or(|budget| !budget.share(1).is_zero());
        let evidence = (&failure.suspected, &failure.faults);
        let mut shown = groups.iter().find(|group| {
            group.is_shown_by(&failure.record, evidence, |culprit| {
                self.reruns += 1;
                match culprit {
                    _ if self.reruns > RERUNS_MAX || !has_time => true,
                    Condition::Needs(kinds) => kinds.are_needed_by(&failure.plan, system),
                    Condition::File(_) | Condition::Message(_) => needs_lost_data(&failure.plan, system),
                }
            })
        });
        // A seed with many faults may have two ways to one bug, and then passes without neither.
        let resembled = groups.iter().find(|group| {
            group.is_shown_by(&failure.record, evidence, |culprit| matches!(culprit, Condition::Needs(_)))
        });
        if shown.is_none() && groups.len() < DIAGNOSES_MAX && has_time && self.prepare(&mut failure, groups) {
            let limit = self.limit.map(|limit| limit.divided(2));
            return self.explain(failure, Share { limit, timeout_parts: 2, budget_parts: 2 }, must_stop);
        }
        shown = shown.or(resembled);
        let own = Group { name: failure.kind.observed.clone(), culprit: failure.kind.culprit.clone() };
        shown.unwrap_or(&own).apply_to(&mut failure.record);
        self.keep_as_example(failure)
    }

    /// Prepares the diagnosis of a failure that fits none of `groups`: takes away the faults that they need if it fails
    /// without those, and reruns it if its recording was dropped. Returns true if it has a recording.
    fn prepare(&self, failure: &mut OpenFailure, groups: &[Group]) -> bool {
        for group in groups {
            if let Some(Condition::Needs(kinds)) = &group.culprit
                && kinds.are_among(&failure.faults)
                && let Some((plan, outcome)) = kinds.failure_without(&failure.plan, self.job.system)
            {
                failure.faults = FaultKinds::injected_in(&outcome);
                (failure.plan, failure.recording) = (plan, Recording::Kept(outcome.into()));
            }
        }
        if matches!(failure.recording, Recording::Dropped)
            && let Ok(experiment) = self.job.system.experiment_of(&failure.plan)
        {
            let outcome = experiment.in_phase(Phase::Confirmation).execute_traced(&failure.plan);
            if outcome.verdict() == Verdict::Invalid {
                failure.recording = Recording::Kept(outcome.into());
            }
        }
        !matches!(failure.recording, Recording::Dropped)
    }

    /// Returns the run of a failure that gets a diagnosis, which is stored if the quota allows. Returns `None` if its recording was dropped.
    fn stored_if_granted(&self, failure: &mut OpenFailure) -> Result<Option<FinishedRun>, UnstoredFailure> {
        let OpenFailure { kind, record, plan, directory, recording, .. } = failure;
        let outcome = match std::mem::replace(recording, Recording::Dropped) {
            Recording::Dropped => return Ok(None),
            Recording::Stored(run) => return Ok(Some(*run)),
            Recording::Kept(outcome) => *outcome,
        };
        let run = FinishedRun::new(self.job.system, plan.clone(), (outcome, None), record.run.elapsed_ms);
        if !self.quota.grant_to_diagnosed(&kind.quota_name(&kind.observed)) {
            return Ok(Some(run));
        }
        // An interrupted soak may have left a shrunk run whose diagnosis is incomplete.
        remove_run(&directory.join("shrunk")).map_err(|error| print_unstored(&run, error))?;
        store(run, directory).map(Some)
    }

    /// Stores a failure that gets no diagnosis, if the quota allows, and prints one line for it.
    fn keep_as_example(&self, failure: OpenFailure) -> Result<SeedRecord, UnstoredFailure> {
        let OpenFailure { kind, record, plan, directory, recording, .. } = failure;
        // A name that was confirmed only for a similar failure makes this one no example of it.
        let is_example = || {
            record.cause().as_ref() == Some(&kind.observed)
                && self.quota.grant(&kind.quota_name(&kind.observed))
        };
        let mut stored = None;
        if let Recording::Kept(outcome) = recording
            && is_example()
        {
            let run = FinishedRun::new(self.job.system, plan, (*outcome, None), record.run.elapsed_ms);
            stored = Some(store(run, &directory)?);
            self.print_briefly(&record, &directory);
        }
        with_place(record, stored.as_ref(), &directory)
    }

    /// Prints one line for a stored failure that is known, or whose group has been explained.
    fn print_briefly(&self, record: &SeedRecord, directory: &Path) {
        let status = if self.job.known.is_new_failure(record) { " again" } else { ", which is known" };
        let (seed, name) = (record.run.seed, record.cause().unwrap_or_default());
        let text = format!("invalid: seed {seed:#x}: {name}{status}, stored in {}", directory.display());
        self.job.console.verdict(Verdict::Invalid, &text);
    }

    /// Diagnoses and prints a failure that has its recording. Returns its record.
    fn explain(
        &mut self,
        mut failure: OpenFailure,
        share: Share,
        must_stop: &dyn Fn() -> bool,
    ) -> Result<SeedRecord, UnstoredFailure> {
        let run = self.stored_if_granted(&mut failure)?.expect("a recording");
        let OpenFailure { kind, mut record, suspected, directory, .. } = failure;
        let diagnosis = self.diagnose(run, !suspected.is_empty(), share, must_stop);
        let FinishedRun { plan, outcome, explained, .. } = &diagnosis.run;
        if outcome.proof.is_some() || outcome.fails_without_loss {
            record.details = Some(FailureDetails::of(plan, outcome, explained.as_ref()));
        }
        let mut group = Group::of(&diagnosis.run, &kind);
        let mut named = record.clone();
        group.apply_to(&mut named);
        // The shrunk run shows the mistake best. The rules for the built-in cluster need no such help.
        if !plan.config.system().is_protocol_known && self.job.known.is_new_failure(&named) {
            group = Group::of(diagnosis.shown(), &kind);
            if let Some(shrunk) = diagnosis.shrunk.as_ref().filter(|_| !must_stop()) {
                group.find_needs(shrunk);
            }
        }
        group.apply_to(&mut record);
        let stored = Some(&diagnosis.run).filter(|run| run.directory.is_some());
        if self.job.known.is_new_failure(&record) {
            self.printed.insert(record.run.seed);
            print_failure_of_soak(self.job.console, &diagnosis, &group.name);
        } else if stored.is_some() {
            self.print_briefly(&record, &directory);
        }
        self.groups.entry(kind).or_default().push(group);
        with_place(record, stored, &directory)
    }

    /// Diagnoses a failure within its share of the budget.
    fn diagnose(
        &mut self,
        run: FinishedRun,
        has_suspects: bool,
        Share { limit, timeout_parts, budget_parts }: Share,
        must_stop: &dyn Fn() -> bool,
    ) -> Diagnosis {
        let (job, seed) = (self.job, run.plan.seed);
        // Storing gets a quarter of the time.
        let wall_max = job.deadline.left().map(|left| left / 4 * 3 / timeout_parts);
        let share = job.deadline.budget.as_ref().map(|budget| budget.share(budget_parts));
        let (console, deadline, jobs, copy) =
            (Console::new(job.console.is_quiet(), false), job.deadline.clone(), job.jobs, run.clone());
        let (known, mode) = (job.known.clone(), run.plan.config.mode.to_string());
        let diagnosis = unless_interrupted(must_stop, move || {
            with_progress(&console, jobs, limit, |options| {
                let is_interrupted = &|| deadline.must_stop();
                let may_be_known = &|name: &str| known.may_cover(&mode, name);
                Diagnosis::of_run(
                    copy.clone(),
                    None,
                    DiagnosisOptions {
                        wall_max,
                        share,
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
        let was_out_of_budget = match &diagnosis {
            Some(done) => done.shrunk.is_none() && share.is_some_and(|all| all.percent(done.effort) >= 50),
            None => job.deadline.budget.as_ref().is_some_and(|budget| budget.is_spent()),
        };
        let may_shrink = limit.is_none_or(|limit| !limit.is_zero());
        self.shortfall
            .unshrunk_seeds
            .extend(((was_short_of_time || was_out_of_budget) && may_shrink).then_some(seed));
        self.shortfall
            .untested_seeds
            .extend((diagnosis.is_none() && has_suspects && may_shrink).then_some(seed));
        let diagnosis = diagnosis.unwrap_or_else(|| run.into());
        // A diagnosis always tries a few variants of its small plan, which must not cost the others their share.
        self.limit = self.limit.zip(limit).map(|(all, share)| all.after(share.covered(diagnosis.effort)));
        diagnosis
    }
}

/// Adds the place of a stored run to its record, or else removes what a worker has stored there.
fn with_place(
    mut record: SeedRecord,
    stored: Option<&FinishedRun>,
    directory: &Path,
) -> Result<SeedRecord, UnstoredFailure> {
    match stored.map(FinishedRun::line) {
        Some(line) => (record.run.results, record.run.replay) = (line.results, line.replay),
        None => remove_run(directory).map_err(UnstoredFailure)?,
    }
    Ok(record)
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
            "seed {seed:#x} does not fail when it is rerun from boot, so no failure is stored"
        ));
    }
    remove_run(directory)
}
