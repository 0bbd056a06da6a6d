//! Runs a soak: its seeds, and then its summary.
//!
//! When a soak is stopped, the seeds that have already failed are stored and reported as they are. After a signal they
//! get no line, so that a resumed soak finishes their diagnosis and equals an uninterrupted one.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use squall_checker::Verdict;
use squall_files::results::{Store, StoreError, write_result};
use squall_pipeline::diagnosis::ShrinkLimit;
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem};
use squall_pipeline::record::SCHEMA;
use squall_pipeline::workers::wait_for_abandoned;
use squall_soak::code_coverage::CoverageRecorder;
use squall_soak::pages::{duration, junit_with_error};
use squall_soak::soak::{
    Campaign, FinishedSeeds, KnownCauses, SeedRecord, SeedResult, Seeds, Shortfall, SoakConfig, SoakJournal,
    SoakResult, SoakSettings, SoakTally, StoredFailure, Tolerance, soak_seeds_until, stored_failures,
};
use squall_soak::store::{SoakDirectory, SoakPages};

use super::deadline::Deadline;
use super::exit_code;
use super::failures::Failures;
use super::output::{JUNIT, pages, print_seed, print_summary};
use super::upload::PeriodicUpload;
use crate::console::{Console, print_line};
use crate::exit::Exit;
use crate::heartbeat::{Detail, Heartbeat};
use crate::progress::ProgressMeter;
use crate::signals;

/// How long a stopped soak waits for its programs to be killed and their files to be removed.
const CLEANUP_MAX: Duration = Duration::from_secs(5);

/// The settings of a soak, as requested on the command line.
pub(crate) struct SoakJob<'a> {
    pub(crate) console: &'a Console,
    pub(crate) system: &'a TestedSystem,
    pub(crate) requested: ExperimentConfig,
    pub(crate) seeds: Seeds,
    /// Known failure causes, which do not fail the soak.
    pub(crate) known: KnownCauses,
    /// The address of the object store to which results are copied.
    pub(crate) upload: Option<&'a str>,
    /// True if an unfinished soak must not be resumed.
    pub(crate) anew: bool,
    pub(crate) jobs: usize,
    /// True if the plans come from guided search.
    pub(crate) is_guided: bool,
    pub(crate) deadline: Deadline,
    /// True if the first failure that is not known ends the soak.
    pub(crate) fails_fast: bool,
    pub(crate) check_determinism: bool,
    /// The maximum allowed percentage of vacuous seeds.
    pub(crate) vacuous_max: f64,
    pub(crate) json: bool,
    /// The flags that suggested commands repeat, besides those in `soak.json`.
    pub(crate) kept_flags: String,
    /// The total budget for diagnosing failures, or `None` for the default.
    pub(crate) shrink: Option<ShrinkLimit>,
}

/// The places to which a running soak writes.
pub(super) struct SoakOutput<'a> {
    pub(super) directory: SoakDirectory,
    pub(super) journal: &'a RefCell<SoakJournal>,
    pub(super) upload: PeriodicUpload<'a>,
}

impl SoakOutput<'_> {
    /// Stores the line of a run, after the record of the files that it has read.
    pub(super) fn add_line(&mut self, line: &str) -> Result<(), StoreError> {
        self.journal.borrow_mut().record_files()?;
        self.directory.add_line(line)?;
        self.upload.update(self.journal.borrow().elapsed());
        Ok(())
    }
}

impl SoakJob<'_> {
    /// Runs the remaining seeds, diagnoses the failures, and stores and prints the results. Returns the summary and, if a
    /// signal interrupted the soak, the exit code for that signal.
    pub(crate) fn run(self, store: &Store) -> anyhow::Result<(SoakResult, Option<Exit>)> {
        let (campaign, config) = (Campaign::on(self.system, &self.requested)?, self.config());
        let campaign = if self.is_guided { campaign.guided_by(squall_soak::guided::plan) } else { campaign };
        let (mut tally, mut finished) = (SoakTally::knowing(&self.known), FinishedSeeds::default());
        let heartbeat = self.heartbeat();
        let origin = |seed| (&campaign.experiment_for(seed).experiment, seed);
        let (directory, mut journal) = self.open(store, &config, &origin, &mut |text| {
            let record: SeedRecord =
                serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())?;
            let seed = record.run.seed;
            let position = self.seeds.position(seed);
            let position = position.ok_or_else(|| format!("seed {seed:#x} does not belong to this soak"))?;
            let is_new = finished.insert(position);
            if is_new {
                tally.add_record(&record);
            }
            Ok(u64::from(is_new))
        })?;
        journal.cover(tally.elapsed() / u32::try_from(self.jobs).expect("bounded"), tally.cpu_ms());
        let mut stored = stored_failures(directory.path())?;
        stored.retain(|failure| {
            self.seeds.position(failure.seed).is_some_and(|position| finished.contains(position))
        });
        let mut failures = Failures::new(&self, directory.path(), &stored);
        if let Some(budget) = &self.deadline.budget {
            let used = (journal.elapsed(), Duration::from_millis(journal.cpu_time().total_ms));
            budget.resume(used, tally.verdicts().all() > 0);
        }
        // Only a rerun shows whether a failure is known, and those of other systems are cheap.
        let confirms_all = self.known != KnownCauses::default() || !self.system.has_programs();
        let (seeds, jobs, check_determinism) = (self.seeds.clone(), self.jobs, self.check_determinism);
        let settings = SoakSettings {
            campaign: campaign.clone(),
            seeds,
            finished,
            jobs,
            check_determinism,
            confirms_all,
        };
        let upload = PeriodicUpload::begin(self.console, self.upload, &directory)?;
        let journal = &RefCell::new(journal);
        let mut recorder = CoverageRecorder::open(directory.path(), self.system)?;
        let mut output = SoakOutput { directory, journal, upload };
        let (shortfall, can_resume) =
            self.run_seeds(settings, &mut output, &mut tally, &mut recorder, &mut failures)?;
        let stored = read_failures(&output.directory, &mut tally)?;
        let trials = tally.workaround_trials(self.system, &config, &stored);
        self.try_workarounds(trials, campaign, failures.limit, &|| self.poll(journal))?;
        self.end_work(heartbeat, !failures.printed.is_empty());

        let stored = read_failures(&output.directory, &mut tally)?;
        let changed_files = journal.borrow_mut().find_changed_files()?;
        let mut soak = tally.result(&config, journal.borrow().elapsed(), &stored, output.directory.path());
        (soak.cpu_time, soak.changed_files) = (journal.borrow().cpu_time(), changed_files);
        (soak.shortfall, soak.can_resume) = (shortfall, can_resume);
        let coverage = recorder.coverage();
        soak.code_coverage = coverage.summary(soak.seeds);
        soak.keep_flags(&self.kept_flags);
        let vacuous_percent_max = config.vacuous_percent_max;
        let warnings =
            soak.settle(Tolerance { known: &self.known, vacuous_percent_max, accepts_missing_seeds: false });
        if exit_code(&soak) == Exit::Invalid {
            self.deadline.note_failure();
        }
        if soak.seeds == 0 && soak.shortfall.is_empty() && signals::caught().is_some() {
            print_line("the signal came before the end of the first seed");
        } else {
            print_summary(self.console, self.system.invocation(), &soak, &failures.printed);
        }
        warnings.iter().for_each(|warning| self.console.say(warning));
        let pages = pages(self.system.invocation(), &soak, &coverage)?;
        let caught = self.finish(output, pages, &soak.shortfall, can_resume)?;
        Ok((soak, caught))
    }

    /// Runs and stores the remaining seeds. Returns what the time limit has cut short, and whether seeds are left to run.
    fn run_seeds(
        &self,
        settings: SoakSettings,
        output: &mut SoakOutput<'_>,
        tally: &mut SoakTally,
        recorder: &mut CoverageRecorder,
        failures: &mut Failures<'_>,
    ) -> anyhow::Result<(Shortfall, bool)> {
        let (journal, has_enough) = (output.journal, Arc::new(AtomicBool::new(self.has_enough(tally))));
        let is_over = self.end_condition(Arc::clone(&has_enough));
        let left = |tally: &SoakTally| self.seeds.count() - tally.verdicts().all();
        let mut progress =
            ProgressMeter::new(self.console, "seeds", if self.seeds.is_endless() { 0 } else { left(tally) });
        let announce = failures.announcer();
        let must_stop = &|| self.poll(journal);
        let mut add = |tally: &mut SoakTally, record: SeedRecord| -> anyhow::Result<()> {
            print_seed(self.console, &record);
            let text = serde_json::to_string(&record).expect("a line is plain data");
            if signals::caught().is_none() || record.cause().is_none() {
                output.add_line(&text)?;
                recorder.add_seed()?;
            }
            if self.json {
                self.console.json_line(&text)?;
            }
            tally.add_record(&record);
            self.deadline.note_result(record.run.seed, tally.has_new_failure());
            has_enough.store(self.has_enough(tally), Ordering::Relaxed);
            Ok(())
        };
        let mut take = |report: SeedResult| -> anyhow::Result<()> {
            self.note_verdict(report.record.run.verdict);
            if let Some(record) = failures.take(report, must_stop)? {
                add(tally, record)?;
            }
            if failures.are_due() {
                let more_may_follow = !self.fails_fast && left(tally) > failures.waiting();
                failures.diagnose_waiting(more_may_follow, must_stop, &mut |record| add(tally, record))?;
            }
            progress.step(|| {
                let failed = tally.verdicts().invalid + failures.waiting();
                format!(
                    "{failed} failed, {} simulated",
                    duration(tally.simulated_ms() + failures.waiting_ms())
                )
            });
            Ok(())
        };
        let result = soak_seeds_until(settings, is_over.clone(), announce, must_stop, &mut take).and_then(
            |abandoned| {
                abandoned.failures.into_iter().try_for_each(&mut take)?;
                Ok((abandoned.shortfall, abandoned.undecided))
            },
        );
        progress.finish();
        let (mut shortfall, undecided) = result?;
        failures.diagnose_waiting(false, must_stop, &mut |record| add(tally, record))?;
        // These seeds get no line, so a resumed soak runs them again.
        let seeds_left = left(tally);
        undecided.iter().for_each(|record| tally.add_record(record));
        shortfall.untested_seeds.clone_from(&failures.shortfall.untested_seeds);
        shortfall.unshrunk_seeds.clone_from(&failures.shortfall.unshrunk_seeds);
        if tally.never_starts() && seeds_left > 0 {
            let what = if tally.has_new_failure() { "answered" } else { "started" };
            print_line(&format!("the system has not {what} in any seed, so the other seeds are not run"));
        }
        if !self.deadline.has_timed_out() {
            shortfall.stopped_seeds.clear();
            return Ok((shortfall, false));
        }
        let can_resume = seeds_left > 0 && !is_over(tally.verdicts().invalid > 0);
        shortfall.has_timed_out =
            can_resume || !shortfall.stopped_seeds.is_empty() || !shortfall.unconfirmed_seeds.is_empty();
        if can_resume && !self.seeds.is_endless() {
            shortfall.missing_seeds = seeds_left;
        }
        Ok((shortfall, can_resume))
    }

    /// Returns true if the results so far make further seeds pointless.
    fn has_enough(&self, tally: &SoakTally) -> bool {
        self.fails_fast && tally.has_new_failure() || tally.never_starts()
    }

    /// Returns the function that tells workers not to start another seed. Its argument is true after any failure.
    fn end_condition(&self, has_enough: Arc<AtomicBool>) -> impl Fn(bool) -> bool + Clone + use<> {
        let budget = self.deadline.budget.clone();
        // With known causes, only the diagnosis shows whether a failure is new.
        let stops_at_any = self.fails_fast && self.known == KnownCauses::default();
        move |has_failed| {
            budget.as_ref().is_some_and(|budget| !budget.may_begin_seed())
                || stops_at_any && has_failed
                || has_enough.load(Ordering::Relaxed)
        }
    }

    /// Passes a failure on to the watchdog, unless its cause may be known.
    pub(super) fn note_verdict(&self, verdict: Verdict) {
        if verdict == Verdict::Invalid && self.known == KnownCauses::default() {
            self.deadline.note_failure();
        }
    }

    /// Starts the thread that shows the progress of programs and interrupts them.
    pub(super) fn heartbeat(&self) -> Option<Heartbeat> {
        let deadline = self.deadline.clone();
        let detail = if self.console.is_verbose() {
            Detail::Full
        } else {
            Detail::Abridged.unless_quiet(self.console)
        };
        self.system.has_programs().then(|| Heartbeat::start(detail, None, move || deadline.must_stop()))
    }

    /// Stores the used time if that is due, and returns true if all work must stop.
    pub(super) fn poll(&self, journal: &RefCell<SoakJournal>) -> bool {
        journal.borrow_mut().tick();
        self.deadline.must_stop()
    }

    /// Waits for the abandoned work that has files to remove: runs of programs, and shrinking.
    pub(super) fn end_work(&self, heartbeat: Option<Heartbeat>, is_shrinking: bool) {
        drop(heartbeat);
        if self.system.has_programs() {
            wait_for_abandoned(CLEANUP_MAX);
        } else if is_shrinking {
            wait_for_abandoned(CLEANUP_MAX / 10);
        }
    }

    /// Finishes the soak and writes its report files. If a signal interrupted the soak, leaves it resumable, prints how
    /// to resume it, and returns the signal's exit code.
    pub(super) fn finish(
        &self,
        SoakOutput { directory, journal, upload }: SoakOutput<'_>,
        pages: SoakPages,
        shortfall: &Shortfall,
        can_resume: bool,
    ) -> anyhow::Result<Option<Exit>> {
        let caught = signals::caught();
        let summary = pages.summary.filter(|_| caught.is_none());
        let (mut others, soak_path) = (pages.others, directory.path().to_owned());
        let junit = others.iter_mut().find(|(name, _)| *name == JUNIT).map(|(_, xml)| {
            if caught.is_some() {
                *xml = junit_with_error(xml, "a signal stopped the soak early");
            }
            xml.clone()
        });
        journal.borrow().save(caught.is_none() && !shortfall.lacks_seeds())?;
        directory.finish(&SoakPages { summary, others })?;
        if let Err(error) = upload.finish() {
            junit
                .map(|xml| {
                    write_result(&soak_path, JUNIT, junit_with_error(&xml, &error.to_string()).as_bytes())
                })
                .transpose()?;
            return Err(error.into());
        }
        if caught.is_some() || can_resume {
            let anew = if self.anew { " without --anew" } else { "" };
            let reason = if caught.is_some() { "interrupted" } else { "timed out" };
            print_line(&format!("{reason}: the same command{anew} resumes this soak"));
        }
        Ok(caught)
    }

    /// Returns the configuration that identifies this soak for resuming.
    pub(super) fn config(&self) -> SoakConfig {
        SoakConfig {
            schema: SCHEMA,
            build: self.system.build(),
            requested: self.requested.clone(),
            check_determinism: self.check_determinism,
            vacuous_percent_max: self.vacuous_max,
            seeds: self.seeds.clone(),
            guided: self.is_guided,
        }
    }
}

/// Reads the stored failures, and updates what the tally knows about them.
fn read_failures(directory: &SoakDirectory, tally: &mut SoakTally) -> Result<Vec<StoredFailure>, StoreError> {
    let stored = stored_failures(directory.path())?;
    for failure in &stored {
        tally.read_evidence(failure);
    }
    Ok(stored)
}
