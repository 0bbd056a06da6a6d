//! Checks the soak options of a job, and turns them into the shell commands of a shard and of the merge.
//!
//! The options are parsed with the definition of `squall soak`, so a new soak flag needs no change here. The commands
//! use two shell variables: `run` is the directory of all results, and `shard` is the index of the shard.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use squall_engine::nemesis::FaultSelection;
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::programs::{ClusterFile, Inputs, ProgramError};
use squall_secrets::{SecretVariables, Secrets};
use squall_soak::soak::Campaign;

use super::quoting::shell_word;
use crate::console::print_line;
use crate::flags::{self, ExperimentFlags, SeedsFlags};
use crate::program_flag::ProgramFlag;
use crate::soak::budget::Budget;
use crate::soak::{SEEDS, SoakCommand};

/// The flags that cannot be part of a job, each with the reason.
const REFUSED: [(&str, &str); 3] = [
    ("shard", "the job selects the shards, and --shards before the -- sets their number"),
    ("anew", "every job starts from the first seed, and a restarted shard must resume"),
    ("open", "a job has no browser"),
];
/// The flags that the merge takes too.
const OF_MERGE: [&str; 4] = ["known", "json", "quiet", "verbose"];
/// The flags that shards do not take as given.
const NOT_OF_SHARD: [&str; 4] = ["results", "jobs", "timeout", "program"];

/// The flags whose values are commands or URLs.
const WITH_SECRETS: [&str; 4] = ["tests", "model_command", "program", "upload"];

/// The largest range for which the seeds of every job fit into the shell's arithmetic.
const NEW_SEEDS_MAX: u64 = 1_000_000_000;

const TIMEOUT: Duration = Duration::from_mins(60);
const TIMEOUT_MAX: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// The default time after `--budget` for the last seeds and for shrinking.
const AFTER_BUDGET: Duration = Duration::from_mins(15);
/// The number of CPUs that a shard requests by default.
const CPUS: usize = 2;
/// The memory estimate for one node of one run, and for one run of the built-in cluster.
const NODE_MIB: u64 = 512;
/// The number of Maelstrom nodes that the memory estimate assumes without `--nodes`.
const PROGRAM_NODES: u32 = 5;

/// The parsed arguments of `squall soak`.
pub(super) struct SoakOptions {
    definition: Command,
    matches: ArgMatches,
    shards: u32,
    timeout: Duration,
    /// The seeds of job number 0, if each job gets new ones.
    first_seeds: Option<Range<u64>>,
}

/// The resources that a shard needs on its machine.
pub(super) struct ShardNeeds {
    /// An estimate, because only a run shows how much memory the servers use.
    pub(super) memory_mib: u64,
    /// The programs and files that the cluster file and the commands name. A program may be a name in `PATH`.
    pub(super) files: Vec<PathBuf>,
    /// The files and directories that the command of `--tests` names.
    pub(super) tests: Vec<PathBuf>,
    /// The inputs of the cluster, if the soak has one.
    pub(super) inputs: Option<Inputs>,
    /// The secrets in the cluster's settings.
    pub(super) secrets: Arc<Secrets>,
}

impl SoakOptions {
    /// Parses the arguments. Ignores the environment, which the job does not share.
    pub(super) fn parse(arguments: &[String], shards: u32) -> anyhow::Result<Self> {
        let definition = SoakCommand::augment_args(Command::new("squall soak").no_binary_name(true));
        let mut definition = definition.mut_args(|argument| argument.env(None)).disable_help_flag(true);
        let matches = definition.try_get_matches_from_mut(arguments).map_err(|error| {
            anyhow!(
                "the soak options are invalid; see `squall soak --help`\n{}",
                error.to_string().trim_end()
            )
        })?;
        let mut options = Self { definition, matches, shards, timeout: TIMEOUT, first_seeds: None };
        for (flag, reason) in REFUSED {
            ensure!(!options.has(flag), "remove --{flag} from the soak options: {reason}");
        }
        let time = |flag| options.value(flag).map(flags::duration).transpose().map_err(anyhow::Error::msg);
        // A shard has at least one CPU, so a budget of CPU time lasts no longer in wall time.
        let budget = options.value("budget").map(Budget::parse).transpose().map_err(anyhow::Error::msg)?;
        let budget = budget.map(|(Budget::Wall(time) | Budget::Cpu(time))| time);
        options.timeout =
            time("timeout")?.or(budget.map(|budget| budget.saturating_add(AFTER_BUDGET))).unwrap_or(TIMEOUT);
        ensure!(
            options.timeout <= TIMEOUT_MAX,
            "a shard can run for at most 30 days; shorten --timeout or --budget"
        );
        ensure!(
            budget < Some(options.timeout),
            "--timeout must be longer than --budget, or no shard can finish"
        );
        let seeds = SeedsFlags::from_arg_matches(&options.matches)?.seeds(0..u64::MAX);
        let count = seeds.end - seeds.start;
        ensure!(
            count >= shards.into(),
            "some of the {shards} shards would have no seed; use --shards {count}, or more seeds"
        );
        Ok(options)
    }

    /// Returns true if the options name the seeds.
    pub(super) fn has_seeds(&self) -> bool {
        self.has("seeds") || self.has("seed")
    }

    /// Gives each run of the job its own seeds.
    pub(super) fn use_new_seeds(&mut self) -> anyhow::Result<()> {
        let default = if self.has("budget") { 0..NEW_SEEDS_MAX } else { SEEDS };
        let seeds = SeedsFlags::from_arg_matches(&self.matches)?.seeds(default);
        ensure!(
            seeds.end <= NEW_SEEDS_MAX,
            "with --new-seeds, --seeds must end at {NEW_SEEDS_MAX} or before"
        );
        self.first_seeds = Some(seeds);
        Ok(())
    }

    /// Returns true if the argument with this id is on the command line.
    fn has(&self, id: &str) -> bool {
        self.matches.value_source(id) == Some(ValueSource::CommandLine)
    }

    /// Returns the values of an argument as the user wrote them, without defaults.
    fn values(&self, id: &str) -> impl Iterator<Item = &str> + use<'_> {
        let values = self.matches.get_raw(id).filter(|_| self.has(id)).into_iter().flatten();
        values.map(|value| value.to_str().expect("the arguments were strings"))
    }

    fn value(&self, id: &str) -> Option<&str> {
        self.values(id).next()
    }

    fn cluster_file(&self) -> Option<&Path> {
        self.value("cluster").or(self.value("programs")).map(Path::new)
    }

    /// Returns the files that the options name: the cluster file, the fault plan and the known causes.
    pub(super) fn named_files(&self) -> impl Iterator<Item = &Path> {
        self.cluster_file().into_iter().chain(self.values("plan").chain(self.values("known")).map(Path::new))
    }

    pub(super) fn results(&self) -> Option<&str> {
        self.value("results")
    }

    /// Returns the value of `--jobs`.
    pub(super) fn threads(&self) -> Option<usize> {
        self.matches.get_one("jobs").copied()
    }

    /// Returns the number of CPUs that each shard requests.
    pub(super) fn cpus(&self) -> usize {
        self.threads().unwrap_or(CPUS)
    }

    /// Returns the time limit of a shard's soak in minutes, rounded up.
    pub(super) fn timeout_minutes(&self) -> u64 {
        self.timeout.as_secs().div_ceil(60)
    }

    /// Returns true if the soak needs ptrace and namespaces.
    pub(super) fn simulates_programs(&self) -> bool {
        (self.cluster_file().is_some() || self.has("program")) && !self.has("real_time")
    }

    /// Loads the system under test and checks the options against it, as a soak does before its first seed.
    ///
    /// The job may be written on a machine that lacks the programs or cannot simulate them. In that case, this checks
    /// only the cluster file and the fault names, and prints a warning.
    pub(super) fn check(&self, default: &TestedSystem) -> anyhow::Result<ShardNeeds> {
        let program = ProgramFlag::from_arg_matches(&self.matches)?;
        let requested = ExperimentFlags::from_arg_matches(&self.matches)?.requested();
        ensure!(
            program.names_programs() || default.description().is_in_squall,
            "a job runs the squall binary, which does not contain this Rust test; shard it with `soak --shard I/N`"
        );
        let inherited: Vec<String> = self.values("inherit").map(Into::into).collect();
        let cluster = self
            .cluster_file()
            .map(|path| ClusterFile::read_with_tests(path, self.value("tests"))?.inheriting(&inherited))
            .transpose()?;
        let needs = self.needs(cluster.as_ref(), requested.nodes);
        program.prepare_process();
        match program.system(default, &requested) {
            Ok(system) => {
                Campaign::on(&system, &flags::without_ignored(&system, requested))?;
            }
            Err(error) => {
                let reason = match error.downcast_ref() {
                    Some(missing @ ProgramError::Missing(_)) => missing.to_string(),
                    Some(ProgramError::Machine(reason)) => reason.to_string(),
                    _ => return Err(error),
                };
                requested.nemesis.as_deref().map(str::parse::<FaultSelection>).transpose()?;
                print_line(&format!(
                    "warning: the soak cannot start on this machine, so its options are only partly checked: {reason}"
                ));
            }
        }
        Ok(needs)
    }

    fn needs(&self, cluster: Option<&ClusterFile>, nodes: Option<u32>) -> ShardNeeds {
        let model = self.value("model_command").and_then(shlex::split).unwrap_or_default();
        let mut files = Vec::new();
        for command in
            [self.values("program").collect(), model.iter().map(String::as_str).collect::<Vec<_>>()]
        {
            let words = command.into_iter().map(PathBuf::from).enumerate();
            files.extend(words.filter(|(index, word)| *index == 0 || word.is_file()).map(|(_, word)| word));
        }
        let inputs = cluster.map(ClusterFile::inputs);
        if let Some(Inputs { programs, files: own, sources, images, .. }) = &inputs {
            // Each machine makes the files of its cache from the images.
            let own = own.iter().filter(|path| images.iter().all(|image| image.identity != **path));
            files.extend(programs.iter().map(PathBuf::from).chain(own.chain(sources).cloned()));
        }
        // For pytest, `FILE::NAME` selects one test.
        let words = self.value("tests").and_then(shlex::split).unwrap_or_default();
        let tests = words.iter().filter_map(|word| word.split("::").next()).map(PathBuf::from);
        let tests = tests.filter(|path| path.exists()).collect();
        let (nodes, snapshots_mib) = match cluster {
            Some(cluster) => (cluster.machines(), cluster.snapshots_bytes_max() >> 20),
            None if self.has("program") => (nodes.unwrap_or(PROGRAM_NODES), 0),
            None => (1, 0),
        };
        let memory_mib = snapshots_mib + self.cpus() as u64 * u64::from(nodes) * NODE_MIB;
        let secrets = cluster.map(ClusterFile::secrets).cloned().unwrap_or_default();
        ShardNeeds { memory_mib, files, tests, inputs, secrets }
    }

    /// Returns the given arguments whose ids `keeps` accepts, as shell words with a leading space each. Their secrets
    /// become `variables`.
    fn words(&self, variables: &mut SecretVariables, keeps: impl Fn(&str) -> bool) -> String {
        let id = |argument: &Arg| argument.get_id().to_string();
        let given = self.definition.get_arguments().filter(|argument| self.has(&id(argument)));
        let mut words = Vec::new();
        for argument in given.filter(|argument| keeps(&id(argument))) {
            let values: Vec<&str> = self.values(&id(argument)).collect();
            let may_have_secrets = WITH_SECRETS.contains(&argument.get_id().as_str());
            let mut word = |value: &str| {
                if may_have_secrets { variables.word(value, shell_word) } else { shell_word(value) }
            };
            match argument.get_long() {
                None if may_have_secrets => words.push(variables.words(&values, shell_word)),
                None => words.extend(values.into_iter().map(word)),
                Some(flag) if argument.get_action().takes_values() => {
                    words.extend(values.into_iter().map(|value| format!("--{flag}={}", word(value))));
                }
                Some(flag) => words.push(format!("--{flag}")),
            }
        }
        words.iter().flat_map(|word| [" ", word]).collect()
    }

    /// Returns the command that runs one shard. Without `threads`, the shard uses all CPUs of its machine.
    /// `job_number` is a shell expression for a 32-bit number that all shards of one job share.
    pub(super) fn shard_command(
        &self,
        threads: Option<usize>,
        job_number: &str,
        variables: &mut SecretVariables,
    ) -> String {
        let is_replaced = |id: &str| self.first_seeds.is_some() && ["seed", "seeds"].contains(&id);
        let (shards, mut options) =
            (self.shards, self.words(variables, |id| !NOT_OF_SHARD.contains(&id) && !is_replaced(id)));
        if let Some(Range { start, end }) = self.first_seeds {
            let offset = format!("{job_number} * {}", end - start);
            // With a budget, only an unlimited range may remain unfinished.
            let is_unlimited = self.has("budget") && !self.has("seeds") && !self.has("seed");
            let end = if is_unlimited { u64::MAX.to_string() } else { format!("$(({end} + {offset}))") };
            options += &format!(" --seeds=\"$(({start} + {offset}))..{end}\"");
        }
        let timeout = humantime::format_duration(self.timeout).to_string().replace(' ', "");
        let jobs = threads.map(|threads| format!(" --jobs={threads}")).unwrap_or_default();
        let program = if self.has("program") {
            format!(" --{}", self.words(variables, |id| id == "program"))
        } else {
            String::new()
        };
        format!(
            "squall soak{options}{jobs} --timeout={timeout} --shard=\"$shard/{shards}\" --results=\"$run/shards/$shard\"{program}"
        )
    }

    /// Returns the command that merges the shards into `$run/merged`.
    pub(super) fn merge_command(&self) -> String {
        let options = self.words(&mut SecretVariables::default(), |id| OF_MERGE.contains(&id));
        format!("squall merge{options} --into=\"$run/merged\" -- \"$run\"/shards/*/soak-*")
    }
}
