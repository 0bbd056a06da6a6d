//! `squall soak`: runs many seeds and prints a summary. Stores one result line per seed, and full details for failures.
//!
//! Rerunning the same command resumes an interrupted soak. Seeds can be split into shards, which `squall merge`
//! combines.

pub(crate) mod guided;
pub(crate) mod output;
mod upload;

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use squall_checker::Verdict;

use squall_engine::trial::record::SCHEMA;
use squall_pipeline::clocks::{Stopwatch, Timestamp};
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem};
use squall_pipeline::pipeline::{FinishedRun, ShrinkBudget, ShrunkRun};
use squall_pipeline::report::soak::{duration, junit_with_error};
use squall_pipeline::shrink::{Effort, ShrinkLimit};
use squall_pipeline::soak::{
    Campaign, FailureQuota, FinishedSeeds, KnownCauses, SeedRecord, SeedResult, Seeds, Shard, SoakConfig,
    SoakResult, SoakSettings, SoakTally, StoredFailure, soak_seeds_until, stored_failures,
};
use squall_pipeline::store::{RunPlace, SoakDirectory, SoakPages, Store, StoreError, write_file};

use super::console::{Console, print_line};
use super::exit::Exit;
use super::flags::{self, ExperimentFlags, OutputFlags, ResultsFlag, SeedsFlags};
use super::open::OpenFlag;
use super::program_flag::ProgramFlag;
use super::progress::ProgressMeter;
use super::run::RunCommand;
use super::shrunk_run::print_shrunk_run;
use super::shrunk_run::{ShrinkFlag, print_not_stored, with_shrink_budget};
use super::signals;
use crate::heartbeat::Heartbeat;
use output::{JUNIT, pages, print_seed, print_summary, publish};
use squall_pipeline::programs::progress_of_runs;
use upload::{PeriodicUpload, answering_store};

/// The default seed range for a soak without a time budget.
const SEEDS: Range<u64> = 0..100;
/// The environment variable that holds a pod's index in a Kubernetes Indexed Job.
const INDEX_VARIABLE: &str = "JOB_COMPLETION_INDEX";

/// Test your servers, or the built-in cluster, under faults with many seeds
#[derive(Args, Debug)]
#[command(
    after_help = "To test your servers, pass a cluster file or a Compose file; `squall init` creates a cluster file. \
    Without a file or a program, squall tests its built-in cluster. With --mode all or --workload all, each seed picks \
    one mode or workload. If a soak is killed, the same command resumes it.\n\n\
    Examples:\n  \
    squall soak cluster.toml --seeds 0..20 --fail-fast\n  \
    squall soak cluster.toml --budget 10m\n  \
    squall soak --seeds 0..1000\n  \
    squall soak --mode all --workload all --budget 30m --known known-causes.txt"
)]
pub(crate) struct SoakCommand {
    #[command(flatten)]
    program: ProgramFlag,
    #[command(flatten)]
    experiment: ExperimentFlags,
    #[command(flatten)]
    seeds: SeedsFlags,
    /// Stop starting new seeds after this time; without --seeds, the number of seeds is unlimited
    #[arg(long, value_name = "TIME", value_parser = flags::duration)]
    budget: Option<Duration>,
    /// Stop starting new seeds after the first violation
    #[arg(long, conflicts_with_all = ["guided", "known"])]
    fail_fast: bool,
    /// Split the seeds into N shards and run only shard I, numbered from 0. If you specify only N, the shard number is read from
    /// JOB_COMPLETION_INDEX
    #[arg(long, value_name = "I/N", value_parser = shard)]
    shard: Option<ShardFlag>,
    /// Start over from the first seed instead of resuming an interrupted soak
    #[arg(long)]
    anew: bool,
    /// Run every seed twice, and fail if the two runs differ
    #[arg(long)]
    check_determinism: bool,
    /// Coverage-guided search: mutate the runs that reached new states, instead of generating each run at random
    #[arg(long, conflicts_with = "check_determinism")]
    guided: bool,
    /// A file of known failures that should not affect the exit code. List one cause per line, as printed in the summary,
    /// such as `paxos missed-write`
    #[arg(long, value_name = "FILE", value_parser = known_causes, conflicts_with = "guided")]
    known: Option<KnownCauses>,
    /// The maximum percentage of vacuous seeds, whose runs have too little activity for a meaningful verdict
    #[arg(long, value_name = "PERCENT", default_value_t = squall_pipeline::vacuous_seeds::PERCENT_MAX, value_parser = percent)]
    vacuous_max: f64,
    /// Fail if an Antithesis "sometimes" or "reachable" assertion is not satisfied by any seed
    #[arg(long, conflicts_with = "guided")]
    require_assertions: bool,
    #[command(flatten)]
    shrink: ShrinkFlag,
    #[command(flatten)]
    results: ResultsFlag,
    /// During the soak, upload results to an object store, such as s3://bucket/prefix. If the local directory is lost,
    /// the same command resumes from the uploaded copy
    #[arg(long, value_name = "URL")]
    upload: Option<String>,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    open: OpenFlag,
}

/// The value of `--shard`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShardFlag {
    /// An explicit shard index and count, `I/N`.
    Given(Shard),
    /// Only the shard count. The index is read from the environment.
    FromEnvironment(u64),
}

fn shard(text: &str) -> Result<ShardFlag, String> {
    match text.parse() {
        Ok(0) => Err("the number of shards must be at least 1".into()),
        Ok(count) => Ok(ShardFlag::FromEnvironment(count)),
        Err(_) => text.parse().map(ShardFlag::Given),
    }
}

impl ShardFlag {
    fn shard(self) -> anyhow::Result<Shard> {
        let count = match self {
            Self::Given(shard) => return Ok(shard),
            Self::FromEnvironment(count) => count,
        };
        let index = std::env::var(INDEX_VARIABLE).with_context(|| {
            format!("--shard {count} needs the variable {INDEX_VARIABLE}; without it, use --shard I/{count}")
        })?;
        let shard = format!("{index}/{count}").parse::<Shard>();
        shard.map_err(|error| anyhow::anyhow!("{INDEX_VARIABLE} is {index:?}: {error}"))
    }
}

pub(crate) fn known_causes(path: &str) -> Result<KnownCauses, String> {
    std::fs::read_to_string(path)
        .map_err(|error| format!("{error}; pass a file with one cause per line"))?
        .parse()
}

fn percent(text: &str) -> Result<f64, String> {
    let number: f64 = text.parse().map_err(|_| "expected a percentage such as 5")?;
    if (0.0..=100.0).contains(&number) { Ok(number) } else { Err("expected 0 to 100 percent".into()) }
}

impl SoakCommand {
    /// Returns the name of the workload, if one was given.
    pub(crate) fn workload(&self) -> Option<&str> {
        self.experiment.workload()
    }

    /// Returns mutable references to the flags that Maelstrom's flags are translated into.
    pub(crate) fn flags_mut(&mut self) -> (&mut ExperimentFlags, &mut SeedsFlags, &mut ProgramFlag) {
        (&mut self.experiment, &mut self.seeds, &mut self.program)
    }

    /// Returns true if a program under test was given.
    pub(crate) fn has_program(&self) -> bool {
        self.program.is_given()
    }

    /// Converts this into a single-seed `squall run`, or returns `Err(self)` if the flags request a soak.
    pub(crate) fn into_run(self) -> Result<RunCommand, Box<Self>> {
        if self.seeds.seeds.is_some()
            || self.budget.is_some()
            || self.fail_fast
            || self.known.is_some()
            || self.require_assertions
        {
            return Err(Box::new(self));
        }
        Ok(RunCommand::of_program(
            (self.experiment, self.program),
            self.seeds.seeds(0..1).start,
            self.check_determinism,
            self.shrink,
            (self.results, self.output, self.open),
        ))
    }

    pub(crate) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let heartbeat = self.program.prepare_process().then(|| Heartbeat::of_soak(&console));
        let system = &self.program.system(system, self.experiment.workload())?;
        drop(heartbeat);
        if self.require_assertions && !system.has_programs() {
            flags::warn_ignored("--require-assertions");
        }
        let default = if self.budget.is_some() { 0..u64::MAX } else { SEEDS };
        let shard = self.shard.map(ShardFlag::shard).transpose()?.unwrap_or(Shard::WHOLE);
        let job = SoakJob {
            console: &console,
            system,
            requested: flags::without_ignored(system, self.experiment.requested()),
            seeds: Seeds { range: self.seeds.seeds(default), shard },
            known: self.known.unwrap_or_default(),
            upload: self.upload.as_deref(),
            anew: self.anew,
            jobs: self.seeds.jobs.threads(),
            budget: self.budget,
            fails_fast: self.fail_fast,
            check_determinism: self.check_determinism,
            vacuous_max: self.vacuous_max,
            requires_assertions: self.require_assertions,
            json: self.output.json,
            shrink: self.shrink.shrink,
        };
        signals::catch()?;
        let store = self.results.store()?;
        if self.guided {
            return guided::run(job, &store);
        }
        let (soak, caught) = job.run(&store)?;
        publish(system.invocation(), &soak)?;
        self.open.show(&soak.summary.results);
        if self.output.json {
            console.json(&soak)?;
        }
        Ok(caught.unwrap_or_else(|| exit_code(&soak)))
    }
}

/// Returns a soak's exit code. Violations take precedence, then nondeterminism, then all other results. Violations with
/// known causes are ignored.
pub(crate) fn exit_code(soak: &SoakResult) -> Exit {
    let summary = &soak.summary;
    let are_all_known = !summary.groups.is_empty() && summary.groups.iter().all(|group| group.is_known);
    match summary.verdict {
        Verdict::Invalid if !are_all_known || soak.fails_for_assertions => Exit::Invalid,
        _ if !summary.not_deterministic.is_empty() => Exit::NotDeterministic,
        Verdict::Invalid if summary.verdicts.unknown > 0 || soak.fails_as_incomplete => {
            Verdict::Unknown.into()
        }
        Verdict::Invalid => Exit::Valid,
        other => other.into(),
    }
}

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
    pub(crate) budget: Option<Duration>,
    /// True if the first invalid seed ends the soak.
    pub(crate) fails_fast: bool,
    pub(crate) check_determinism: bool,
    /// The maximum allowed percentage of vacuous seeds.
    pub(crate) vacuous_max: f64,
    /// True if the soak should fail when an assertion is not met by any seed.
    pub(crate) requires_assertions: bool,
    pub(crate) json: bool,
    /// The total budget for shrinking failures, or `None` for the default.
    pub(crate) shrink: Option<ShrinkLimit>,
}

impl SoakJob<'_> {
    /// Runs the remaining seeds, shrinks the failures, and stores and prints the results. Returns the summary and, if a
    /// signal interrupted the soak, the exit code for that signal.
    pub(crate) fn run(self, store: &Store) -> anyhow::Result<(SoakResult, Option<Exit>)> {
        let (campaign, config) = (Campaign::on(self.system, &self.requested)?, self.config());
        let (stopwatch, began) = (Stopwatch::start(), Timestamp::now());
        let (mut tally, mut finished) = (SoakTally::default(), FinishedSeeds::default());
        let mut directory = self.open(store, &began, &config, "seeds", &mut |text| {
            let record: SeedRecord =
                serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())?;
            let seed = record.line.run.seed;
            let position = self.seeds.position(seed);
            let position = position.ok_or_else(|| format!("seed {seed:#x} does not belong to this soak"))?;
            let is_new = finished.insert(position);
            if is_new {
                tally.add_record(&record);
            }
            Ok(u64::from(is_new))
        })?;
        let mut upload = PeriodicUpload::begin(self.console, self.upload, &directory)?;
        let earlier = tally.elapsed() / u32::try_from(self.jobs).expect("bounded");
        let stored = stored_failures(directory.path())?;
        let settings = SoakSettings {
            campaign,
            seeds: self.seeds.clone(),
            finished,
            jobs: self.jobs,
            check_determinism: self.check_determinism,
            quota: FailureQuota::with_stored(stored.iter().map(|failure| failure.cause.as_str())),
        };
        let is_over = self.end(move || earlier + stopwatch.wall(), tally.verdicts().invalid > 0);
        let left = if self.seeds.is_endless() { 0 } else { self.seeds.count() - tally.verdicts().all() };
        let mut progress = ProgressMeter::new(self.console, "seeds", left);
        let mut take = |mut report: SeedResult| -> anyhow::Result<()> {
            let failure = store_failure(self.system, &mut report, &directory)?;
            let text = serde_json::to_string(&report.record).expect("a line is plain data");
            directory.add_line(&text)?;
            upload.update(stopwatch.wall());
            progress.suspend(|| print_seed(self.console, &report.record.line, failure.as_ref()));
            if self.json {
                self.console.json_line(&text)?;
            }
            tally.add_record(&report.record);
            progress.step(|| {
                format!("{} failed, {} simulated", tally.verdicts().invalid, duration(tally.simulated_ms()))
            });
            Ok(())
        };
        // A progress bar already shows that the soak is still running.
        let has_lines = self.system.has_programs() && !self.console.has_progress_bar();
        let heartbeat = has_lines.then(|| Heartbeat::of_soak(self.console));
        let result = soak_seeds_until(settings, is_over, &|| signals::caught().is_some(), &mut take);
        drop(heartbeat);
        progress.finish();
        result?;
        self.shrink_failures(&directory, &mut tally)?;
        let stored = read_failures(&directory, &mut tally)?;
        let mut soak = tally.result(&config, earlier + stopwatch.wall(), &stored, directory.path());
        self.known.mark(&mut soak.summary.groups);
        if self.requires_assertions {
            soak.require_assertions();
        }
        if soak.summary.seeds == 0 && signals::caught().is_some() {
            let run_progress =
                progress_of_runs().first().map(|oldest| format!(": {oldest}")).unwrap_or_default();
            print_line(&format!("the signal came before the end of the first seed{run_progress}"));
        } else {
            print_summary(self.console, self.system.invocation(), &soak);
        }
        self.known.warnings(&soak.summary.groups).iter().for_each(|warning| self.console.say(warning));
        let caught = self.finish(directory, upload, pages(self.system.invocation(), &soak)?)?;
        Ok((soak, caught))
    }

    /// Returns a predicate that becomes true when the soak should stop starting new seeds.
    fn end<E: Fn() -> Duration>(
        &self,
        elapsed: E,
        failed_before_resuming: bool,
    ) -> impl Fn(bool) -> bool + use<E> {
        let (budget, fails_fast) = (self.budget, self.fails_fast);
        move |has_failed| {
            budget.is_some_and(|budget| elapsed() >= budget)
                || fails_fast && (has_failed || failed_before_resuming)
        }
    }

    /// Finishes the soak and writes its report files. If a signal interrupted the soak, leaves it resumable, prints how
    /// to resume it, and returns the signal's exit code.
    fn finish(
        &self,
        directory: SoakDirectory,
        upload: PeriodicUpload<'_>,
        pages: SoakPages,
    ) -> anyhow::Result<Option<Exit>> {
        let caught = signals::caught();
        let summary = pages.summary.filter(|_| caught.is_none());
        let (mut others, junit_path) = (pages.others, directory.path().join(JUNIT));
        let junit = others.iter_mut().find(|(name, _)| *name == JUNIT).map(|(_, xml)| {
            if caught.is_some() {
                *xml = junit_with_error(xml, "a signal stopped the soak early");
            }
            xml.clone()
        });
        directory.finish(&SoakPages { summary, others })?;
        if let Err(error) = upload.finish() {
            junit
                .map(|xml| write_file(&junit_path, junit_with_error(&xml, &error.to_string()).as_bytes()))
                .transpose()?;
            return Err(error.into());
        }
        if caught.is_some() {
            let anew = if self.anew { " without --anew" } else { "" };
            print_line(&format!("interrupted: the same command{anew} resumes this soak"));
        }
        Ok(caught)
    }

    /// Returns the configuration that identifies this soak for resuming. Guided soaks override some fields.
    fn config(&self) -> SoakConfig {
        SoakConfig {
            schema: SCHEMA,
            build: self.system.build(),
            requested: self.requested.clone(),
            check_determinism: self.check_determinism,
            vacuous_percent_max: self.vacuous_max,
            seeds: self.seeds.clone(),
            guided: false,
        }
    }

    /// Resumes an unfinished soak with this configuration, locally or from the object store, or creates a new soak.
    ///
    /// When resuming, each stored result line is passed to `recover`, which returns how many runs the line adds. `noun`
    /// is what messages call these runs.
    fn open(
        &self,
        store: &Store,
        began: &Timestamp,
        config: &SoakConfig,
        noun: &str,
        recover: &mut dyn FnMut(&str) -> Result<u64, String>,
    ) -> anyhow::Result<SoakDirectory> {
        let config = config.text();
        let _lock = store.lock_choice()?;
        let mut unfinished = if self.anew { None } else { store.resume_soak(&config)? };
        if let (None, false, Some(address)) = (&unfinished, self.anew, self.upload)
            && let Some(remote) = answering_store(self.console, address)?
        {
            store.download_soak(&remote, &config)?;
            unfinished = store.resume_soak(&config)?;
        }
        let Some(mut directory) = unfinished else { return Ok(store.begin_soak(&began.stamp, &config)?) };
        let mut count = 0;
        let is_torn = directory.recover_lines(&mut |line| {
            count += recover(line)?;
            Ok(())
        })?;
        let path = directory.path().display();
        self.console.say(format!("resuming the soak in {path}: {count} {noun} are finished"));
        if is_torn {
            self.console.say("  the last line of the stored results is incomplete, so its seed runs again");
        }
        Ok(directory)
    }

    /// Shrinks the stored failures in rounds of one per group. The groups of a round share the remaining budget equally.
    fn shrink_failures(&self, directory: &SoakDirectory, tally: &mut SoakTally) -> Result<(), StoreError> {
        let stored = read_failures(directory, tally)?;
        let (stopwatch, before) = (Stopwatch::start(), self.system.usage());
        let limit = self.shrink.unwrap_or_else(|| ShrinkLimit::usual(self.system));
        for round in tally.shrinking_rounds(&stored) {
            let groups = u32::try_from(round.len()).expect("few failures are stored");
            let share = match limit.after(Effort::since(self.system, before, stopwatch)) {
                ShrinkLimit::Wall(time) => ShrinkLimit::Wall(time / groups),
                ShrinkLimit::Cpu(time) => ShrinkLimit::Cpu(time / groups),
                ShrinkLimit::Runs(runs) => ShrinkLimit::Runs(runs.div_ceil(groups.into())),
            };
            for failure in round.into_iter().take_while(|_| signals::caught().is_none()) {
                self.shrink_failure(failure, share);
            }
        }
        Ok(())
    }

    fn shrink_failure(&self, failure: &StoredFailure, limit: ShrinkLimit) {
        let directory = PathBuf::from(&failure.folder);
        let Ok(stored) = squall_pipeline::replay::read_for(self.system, &directory) else { return };
        let Some(record) = &stored.record else { return };
        let shrink = |budget: ShrinkBudget<'_>| {
            ShrunkRun::new(self.system, &stored.plan, &record.run, &directory, budget)
        };
        let shrunk = with_shrink_budget(self.console, self.jobs, Some(limit), shrink);
        let Ok(Some(shrunk)) = shrunk.inspect_err(print_not_stored) else { return };
        let size = shrunk.size();
        self.console.say(format!("{}, seed {:#x}: shrunk to {size}", failure.cause, failure.seed));
        print_shrunk_run(self.console, &shrunk);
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

/// Removes a fully recorded failure from `report` and stores it. Adds its directory and replay command to the result
/// line.
fn store_failure(
    system: &TestedSystem,
    report: &mut SeedResult,
    directory: &SoakDirectory,
) -> anyhow::Result<Option<FinishedRun>> {
    let Some(failure) = report.failure.take() else { return Ok(None) };
    let ((plan, outcome), line) = (*failure, &mut report.record.line.run);
    let run = FinishedRun::new(system, plan, (outcome, None), line.elapsed_ms);
    let stored = run.store(RunPlace::Soak(directory, &format!("{}-{:#x}", line.mode, line.seed)));
    let (_, record) = stored.inspect_err(|_| print_line(&run.summary(None))).map_err(UnstoredFailure)?;
    (line.results, line.replay) = (record.run.results, record.run.replay);
    Ok(Some(run))
}

/// The error returned when a soak finds a failure but cannot store it.
#[derive(Debug)]
pub(super) struct UnstoredFailure(StoreError);

impl fmt::Display for UnstoredFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for UnstoredFailure {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_has_an_index_or_takes_it_from_the_environment() {
        assert_eq!(shard("3/16"), Ok(ShardFlag::Given(Shard { index: 3, count: 16 })));
        assert_eq!(shard("16"), Ok(ShardFlag::FromEnvironment(16)));
        for wrong in ["0", "16/16", "x", "1/0"] {
            assert!(shard(wrong).is_err(), "{wrong}");
        }
    }
}
