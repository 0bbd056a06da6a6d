//! Flags that several subcommands share, and the parsers of their values.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use squall_engine::trial::Simulator;
use squall_files::results::Store;
use squall_pipeline::experiment::{ExperimentConfig, PlanText, TestedSystem, UnknownName, parse_simulator};
use squall_pipeline::replay;
use squall_pipeline::seed_text::{parse_seed, parse_seeds};
use squall_pipeline::workers::{JOBS_MAX, cpus};

use super::console::{Console, print_line};

/// The help heading for flags that apply only to the built-in cluster.
const BUILT_IN: &str = "The built-in cluster";

/// The flags that configure an experiment. All of them have sensible defaults.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "What to run")]
pub(crate) struct ExperimentFlags {
    /// The operations that clients issue; `squall list workloads` shows all workloads [default: append for the built-in
    /// cluster; for servers, as in the cluster file, or else the first that the client supports]
    #[arg(long, short, value_name = "NAME")]
    pub(super) workload: Option<String>,
    /// The faults to inject: all, none, a list such as partition,kill,latency, or all except some, as in
    /// all,-power-loss; `squall list faults` shows all names [default: all]
    #[arg(long, value_name = "FAULTS")]
    pub(super) nemesis: Option<String>,
    /// The kind of cluster, such as paxos or sharded; `squall list modes` shows all modes [default: paxos]
    #[arg(long, value_name = "NAME", help_heading = BUILT_IN)]
    mode: Option<String>,
    /// A predefined fault sequence to use instead of --nemesis; `squall list scenarios` shows all scenarios
    #[arg(long, value_name = "NAME", conflicts_with = "nemesis", help_heading = BUILT_IN)]
    scenario: Option<String>,
    /// A file containing a fixed fault schedule to use instead of --nemesis, with lines such as `at 1s: crash n1 for 300ms`.
    /// `squall run` also accepts a stored run's plan.json, which replaces all other flags in this section
    #[arg(long, value_name = "FILE", conflicts_with_all = ["nemesis", "scenario"], value_parser = plan_text)]
    plan: Option<PlanText>,
    /// The number of servers [default: 5; 1 in single mode and for echo, 7 in sharded mode; for servers and Rust tests,
    /// their own]
    #[arg(long, value_name = "N")]
    pub(super) nodes: Option<u32>,
    /// The number of concurrent clients [default: 10 for the built-in cluster and Maelstrom programs; as set in a Rust
    /// test; for servers, chosen by each seed. With a fixed duration, servers get 10 and applications 4. Test commands
    /// always get 4]
    #[arg(long, value_name = "N")]
    pub(super) clients: Option<u32>,
    /// The number of keys in use at the same time [default: 5]
    #[arg(long, value_name = "N", help_heading = BUILT_IN)]
    keys: Option<u32>,
    /// The total number of operations across all clients. Use this instead of --duration
    #[arg(long, value_name = "N")]
    ops: Option<u64>,
    /// How long clients and faults are active, in simulated time. For servers, a fixed duration selects another search,
    /// with constant load. So do --ops, --plan, --real-time and --nemesis none, which fix it at 10s [default: 10s for
    /// the built-in cluster and Maelstrom programs; as set in a Rust test; for servers, chosen by each seed]
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    pub(super) duration: Option<u64>,
    /// How the built-in Paxos serves reads: log, read-index or lease [default: log]
    #[arg(long, value_name = "NAME", help_heading = BUILT_IN)]
    reads: Option<String>,
    /// How soon the cluster must serve requests again after all faults end; taking longer is a liveness violation. A
    /// seed may add time for a failover and for its delays [default: 2s for the built-in cluster, 5s if sharded; 10s
    /// for Maelstrom programs; as set in a Rust test or cluster file; otherwise 10s for servers, and 60s for
    /// applications, test commands and health. Slow health checks can extend that]
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    recovery: Option<u64>,
    /// Enable a planted bug in the built-in cluster. Repeat this option to enable several. `squall list bugs` shows all bugs
    #[arg(long = "bug", value_name = "NAME", help_heading = BUILT_IN)]
    bugs: Vec<String>,
    #[command(flatten)]
    simulator: SimulatorFlag,
    /// Stop each run as soon as the built-in cluster violates an internal invariant. This is faster, but the history ends
    /// before clients see the effect
    #[arg(long, help_heading = BUILT_IN)]
    until_breach: bool,
}

impl ExperimentFlags {
    /// Returns the name of the workload, if one was given.
    pub(crate) fn workload(&self) -> Option<&str> {
        self.workload.as_deref()
    }

    /// Returns the requested configuration.
    pub(crate) fn requested(&self) -> ExperimentConfig {
        let flags = self.clone();
        ExperimentConfig {
            mode: flags.mode,
            workload: flags.workload,
            nemesis: flags.nemesis,
            nodes: flags.nodes,
            clients: flags.clients,
            keys: flags.keys,
            operations: flags.ops,
            duration_ms: flags.duration,
            reads: flags.reads,
            recovery_ms: flags.recovery,
            bugs: flags.bugs,
            scenario: flags.scenario,
            plan: flags.plan,
            simulator: flags.simulator.simulator,
            until_breach: flags.until_breach,
        }
    }
}

/// Removes the flags that have no effect on `system`, and prints a warning for each.
pub(crate) fn without_ignored(system: &TestedSystem, mut requested: ExperimentConfig) -> ExperimentConfig {
    system.remove_ignored_flags(&mut requested).into_iter().for_each(warn_ignored);
    requested
}

/// Warns that a flag has no effect. This must not be an error, because released command lines contain such flags.
pub(crate) fn warn_ignored(flag: &str) {
    print_line(&format!("warning: {flag} has no effect on the system under test, and is ignored"));
}

/// The flag that selects the simulator.
#[derive(Args, Clone, Debug)]
pub(crate) struct SimulatorFlag {
    /// The simulator to use: turmoil or event-loop. Both produce identical runs, but Squall's own event loop is faster [default: turmoil
    /// for `squall run`; otherwise event-loop]
    #[arg(long, value_name = "NAME", help_heading = BUILT_IN)]
    simulator: Option<String>,
}

impl SimulatorFlag {
    /// Returns the selected simulator, if the flag is given.
    pub(crate) fn simulator(&self) -> Result<Option<Simulator>, UnknownName> {
        self.simulator.as_deref().map(parse_simulator).transpose()
    }
}

/// The flags that select a range of seeds.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Seeds")]
pub(crate) struct SeedsFlags {
    /// The range of seeds to run, from A up to but not including B [default: 0..100; unlimited with --budget]
    #[arg(long, value_name = "A..B", env = "SQUALL_SEEDS", hide_env_values = true, value_parser = seeds)]
    pub(crate) seeds: Option<Range<u64>>,
    /// A single seed to run instead of --seeds
    #[arg(long, value_name = "SEED", value_parser = seed, conflicts_with = "seeds")]
    seed: Option<u64>,
    #[command(flatten)]
    pub(crate) jobs: JobsFlag,
}

impl SeedsFlags {
    /// Overrides the seeds given on the command line.
    pub(super) fn select(&mut self, seeds: Range<u64>) {
        (self.seeds, self.seed) = (Some(seeds), None);
    }

    /// Returns the requested seeds, or the default.
    pub(crate) fn seeds(&self, default: Range<u64>) -> Range<u64> {
        let one = self.seed.map(|seed| seed..seed + 1);
        one.or_else(|| self.seeds.clone()).unwrap_or(default)
    }
}

/// The flag that sets the number of worker threads.
#[derive(Args, Clone, Debug)]
pub(crate) struct JobsFlag {
    /// The number of worker threads [default: one per CPU]
    #[arg(long, value_name = "N", env = "SQUALL_JOBS", hide_env_values = true, value_parser = jobs)]
    pub(crate) jobs: Option<usize>,
}

impl JobsFlag {
    /// Returns the number of worker threads.
    pub(crate) fn threads(&self) -> usize {
        self.jobs.unwrap_or_else(cpus)
    }
}

/// The `--results` flag, which sets the results directory.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Output")]
pub(crate) struct ResultsFlag {
    /// The directory for results
    #[arg(
        long,
        value_name = "DIR",
        env = "SQUALL_RESULTS",
        hide_env_values = true,
        default_value = "results"
    )]
    results: PathBuf,
}

impl ResultsFlag {
    /// Returns the selected directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.results
    }

    /// Keeps the programs under test from seeing the selected directory. Call it before any of them starts.
    pub(crate) fn hide(&self) {
        squall_pipeline::programs::hide_from_programs(&self.results);
    }

    /// Opens the result store in the selected directory.
    pub(crate) fn store(&self) -> anyhow::Result<Store> {
        Ok(Store::open(&self.results)?)
    }
}

/// The flags that set verbosity and output format.
#[derive(Args, Clone, Copy, Debug)]
#[command(next_help_heading = "Output")]
pub(crate) struct OutputFlags {
    /// Write the result as JSON to stdout
    #[arg(long)]
    pub(crate) json: bool,
    /// Print only failures
    #[arg(long, short, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
    /// Print details
    #[arg(long, short)]
    pub(crate) verbose: bool,
}

impl OutputFlags {
    /// Returns a console with the selected verbosity.
    pub(crate) fn console(self) -> Console {
        Console::new(self.quiet, self.verbose)
    }
}

fn plan_text(path: &str) -> Result<PlanText, String> {
    let unreadable =
        |error: std::io::Error| format!("{error}; pass a file with one fault per line, or a plan.json");
    let path = path.to_owned();
    let bytes = std::fs::metadata(&path).map_err(unreadable)?.len();
    if bytes > replay::BYTES_MAX {
        return Err(format!("the file has {bytes} bytes, more than the limit of {}", replay::BYTES_MAX));
    }
    let text = squall_files::read_text(&path).map_err(unreadable)?;
    Ok(PlanText { path, text })
}

pub(super) fn seed(text: &str) -> Result<u64, String> {
    let seed = parse_seed(text).ok_or("expected a number such as 7 or 0x3f2a")?;
    if seed == u64::MAX { Err("the largest seed is 0xfffffffffffffffe".into()) } else { Ok(seed) }
}

pub(super) fn seeds(text: &str) -> Result<Range<u64>, String> {
    let range = parse_seeds(text).ok_or("expected a range such as 0..100")?;
    if range.is_empty() {
        return Err("the range is empty, because its end is not included; try 0..100".into());
    }
    Ok(range)
}

fn jobs(text: &str) -> Result<usize, String> {
    let jobs: usize = text.parse().map_err(|_| "expected a number of threads")?;
    if (1..=JOBS_MAX).contains(&jobs) { Ok(jobs) } else { Err(format!("expected 1 to {JOBS_MAX} threads")) }
}

/// Parses a duration such as `10s` or `500ms` into milliseconds.
fn duration_ms(text: &str) -> Result<u64, String> {
    let duration = duration(text)?;
    let ms = u64::try_from(duration.as_millis()).map_err(|_| "the time is too long".to_owned())?;
    if ms == 0 { Err("the time must be at least 1ms".into()) } else { Ok(ms) }
}

/// Parses a duration such as `10s` or `500ms`.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|error| format!("{error}; expected a time such as 10s or 500ms"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_decimal_or_hexadecimal_and_times_have_units() {
        assert_eq!(seeds("0..0x10"), Ok(0..16));
        assert!(seeds("5..5").is_err() && seeds("7").is_err() && seeds("1..x").is_err());
        assert_eq!((seed("0x3f2a"), seed("7")), (Ok(0x3f2a), Ok(7)));
        assert_eq!((duration_ms("1s 500ms"), duration_ms("0s").is_err()), (Ok(1_500), true));
    }
}
