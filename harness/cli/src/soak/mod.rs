//! `squall soak`: runs many seeds and prints a summary. Stores one result line per seed, and full details for failures.
//!
//! Rerunning the same command resumes an interrupted soak. Seeds can be split into shards, which `squall merge`
//! combines.

pub(crate) mod budget;
mod deadline;
mod failure_kinds;
mod failures;
mod hints;
mod job;
pub(crate) mod migrate;
pub(crate) mod output;
mod resume;
mod upload;

use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use squall_checker::Verdict;

use squall_pipeline::experiment::TestedSystem;
use squall_soak::soak::{KnownCauses, Seeds, Shard, SoakResult};

use super::console::{Console, print_line};
use super::diagnosis::ShrinkFlag;
use super::exit::Exit;
use super::flags::{self, ExperimentFlags, OutputFlags, ResultsFlag, SeedsFlags};
use super::heartbeat::{Detail, Heartbeat};
use super::open::OpenFlag;
use super::program_flag::ProgramFlag;
use super::run::RunCommand;
use super::signals;
use budget::Budget;
pub(crate) use deadline::Deadline;
use deadline::StoppedEarly;
pub(crate) use failures::UnstoredFailure;
pub(crate) use job::SoakJob;
use output::publish;

/// Plans with extra faults are often vacuous, so this share of them is tolerated by default, in percent.
const GUIDED_VACUOUS_PERCENT_MAX: u32 = 25;

/// The default seed range for a soak without a time budget.
pub(crate) const SEEDS: Range<u64> = 0..100;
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
    /// Search and diagnose for this wall-clock time, such as 10m, or CPU time, such as 10m-cpu. Failures get up to the
    /// last third. Without --seeds, the number of seeds is unlimited
    #[arg(long, value_name = "TIME", value_parser = Budget::parse)]
    budget: Option<Budget>,
    /// End the whole command within this wall-clock time, with its results stored. If that leaves seeds unfinished, the
    /// exit code is 3, or 1 after a violation
    #[arg(long, value_name = "TIME", value_parser = flags::duration)]
    timeout: Option<Duration>,
    /// Stop starting new seeds after the first violation that --known does not list
    #[arg(long)]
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
    /// Do not measure the code coverage of native servers
    #[arg(long)]
    no_coverage: bool,
    /// Add faults that aim at the steps of the protocol to most seeds, and count the states that they reach
    #[arg(long)]
    guided: bool,
    /// A file of known failures that should not affect the exit code. List one cause per line, as printed in the summary,
    /// such as `paxos missed-write`
    #[arg(long, value_name = "FILE", value_parser = known_causes)]
    known: Option<KnownCauses>,
    /// The maximum percentage of vacuous seeds, whose runs have too little activity for a meaningful verdict. With 100,
    /// nothing makes the soak vacuous [default: 10, or 25 with --guided]
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    vacuous_max: Option<f64>,
    /// Has no effect, because every soak requires this
    #[arg(long, hide = true)]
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
    squall_files::read_text(path)
        .map_err(|error| format!("{error}; pass a file with one cause per line"))?
        .parse()
        .map(|known: KnownCauses| known.read_from(path))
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
            || self.timeout.is_some()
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
        let deadline = Deadline::start(self.timeout, self.budget);
        let own = deadline.clone();
        self.program.prepare_process_until(move || own.must_stop())?;
        signals::catch()?;
        let _watchdog = deadline.enforce();
        match self.run(system, deadline) {
            Err(error) if error.is::<StoppedEarly>() => {
                let caught = signals::caught();
                print_line(&format!(
                    "{}: {error}",
                    if caught.is_some() { "interrupted" } else { "timed out" }
                ));
                Ok(caught.unwrap_or(Exit::Unknown))
            }
            result => result,
        }
    }

    /// Returns the system under test, with its images unpacked and its setup done.
    fn prepare(
        &self,
        default: &TestedSystem,
        console: &Console,
        deadline: &Deadline,
    ) -> anyhow::Result<TestedSystem> {
        let own = deadline.clone();
        let heartbeat = self.program.names_programs().then(|| {
            Heartbeat::start(
                Detail::Full.unless_quiet(console),
                Some("the system is being prepared"),
                move || own.must_stop(),
            )
        });
        let system = self.program.system(default, &self.experiment.requested());
        drop(heartbeat);
        anyhow::ensure!(!deadline.must_stop(), StoppedEarly);
        system
    }

    fn run(self, system: &TestedSystem, deadline: Deadline) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let shard = self.shard.map(ShardFlag::shard).transpose()?.unwrap_or(Shard::WHOLE);
        self.results.hide();
        let system = self.prepare(system, &console, &deadline)?.with_code_coverage(!self.no_coverage);
        let system = &system.knowing(self.known.as_ref().map(KnownCauses::names).unwrap_or_default());
        let default = if self.budget.is_some() { 0..u64::MAX } else { SEEDS };
        let job = SoakJob {
            kept_flags: self.kept_flags(),
            console: &console,
            system,
            requested: flags::without_ignored(system, self.experiment.requested()),
            seeds: Seeds { range: self.seeds.seeds(default), shard },
            known: self.known.unwrap_or_default(),
            upload: self.upload.as_deref(),
            anew: self.anew,
            jobs: self.seeds.jobs.threads(),
            is_guided: self.guided,
            deadline,
            fails_fast: self.fail_fast,
            check_determinism: self.check_determinism,
            vacuous_max: self.vacuous_max.unwrap_or(if self.guided {
                GUIDED_VACUOUS_PERCENT_MAX.into()
            } else {
                squall_pipeline::vacuous_seeds::PERCENT_MAX
            }),
            json: self.output.json,
            shrink: self.shrink.shrink,
        };
        let store = self.results.store()?;
        let (soak, caught) = job.run(&store)?;
        publish(system.invocation(), &soak)?;
        self.open.show(&soak.results);
        if self.output.json {
            console.json(&soak)?;
        }
        Ok(caught.unwrap_or_else(|| exit_code(&soak)))
    }
}

/// Returns a soak's exit code. Violations take precedence, then nondeterminism, then all other results. Violations with
/// known causes are ignored.
pub(crate) fn exit_code(soak: &SoakResult) -> Exit {
    match soak.verdict_without_known() {
        Verdict::Invalid => Exit::Invalid,
        _ if !soak.not_deterministic.is_empty() => Exit::NotDeterministic,
        other => other.into(),
    }
}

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
