//! `squall mutants`: measures how quickly each planted bug is found.

mod explored;
mod guided;
mod json;

use std::ops::Range;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use squall_cluster::bugs::Bug;
use squall_engine::trial::Simulator;
use squall_files::FileKind;
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem, parse_bug, parse_mode, parse_simulator};
use squall_report::{PlanSize, pluralize};
use squall_soak::mutants::{
    Baseline, Find, Hunt, HuntResult, MutantResults, MutantSettings, QUICK, ShrunkFind, cost_per_find,
    hunts_of, measure, tasks_on, user_bug_searches,
};
use squall_soak::pages::mutants_page;
use squall_soak::soak::{ALL, Percentiles};

use super::console::{Console, print_error, print_line, table};
use super::exit::Exit;
use super::flags::{ExperimentFlags, OutputFlags, SeedsFlags, without_ignored};
use super::progress::ProgressMeter;
use crate::output_file::OutputFile;

/// The default seed range for each bug search.
const SEEDS: Range<u64> = 0..300;
/// The default seeds with `--quick`.
const SEEDS_QUICK: Range<u64> = 0..40;
/// How many times to find a bug before its search stops, by default.
const FINDS: usize = 5;
/// How many times to find a bug with `--quick`, by default.
const FINDS_QUICK: usize = 3;

/// Mutation testing: measure how many seeds it takes to find each planted bug
#[derive(Args, Debug)]
#[command(
    after_help = "Each bug is tested under the workload that exposes it best, in the event loop or in the simulator \
     given with --simulator; --simulator all uses both.",
    mut_arg("workload", |flag| flag.hide(true)),
    mut_arg("mode", |flag| flag.help("The kind of cluster [default: every mode in which a bug can occur]")),
    mut_arg("seeds", |flag| flag.help(
        "The range of seeds to try, from A up to but not including B [default: 0..300; 0..40 with --quick]"
    ))
)]
pub(crate) struct MutantsCommand {
    #[command(flatten)]
    experiment: ExperimentFlags,
    #[command(flatten)]
    seeds: SeedsFlags,
    /// Search only for the planted bugs that are quick to find, and try fewer seeds
    #[arg(long)]
    quick: bool,
    /// The number of times to find each bug; the table shows the median number of seeds needed [default: 5; 3 with --quick]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    finds: Option<u16>,
    /// Minimize the first failing run of each bug, and print how many operations and faults remain and how much CPU time shrinking took
    #[arg(long, help_heading = "Output")]
    shrink: bool,
    /// Fail if finding the bugs takes significantly more seeds than recorded in this file, which --save-baseline creates
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    baseline: Option<PathBuf>,
    /// Write the number of seeds that each bug needed to a file, for later use with --baseline
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    #[arg(value_parser = OutputFile::parser(FileKind::Baseline))]
    save_baseline: Option<OutputFile>,
    /// Minimize the first failing run of each bug, and write these runs to a file for later replay, one JSON object per line. This skips
    /// the check that the cluster passes without bugs
    #[arg(long, value_name = "FILE", help_heading = "Output", conflicts_with_all = ["baseline", "save_baseline", "report", "json"])]
    #[arg(value_parser = OutputFile::parser(FileKind::Plan))]
    save_plans: Option<OutputFile>,
    /// Write the results as an HTML page
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    #[arg(value_parser = OutputFile::parser(FileKind::Page))]
    report: Option<OutputFile>,
    /// Compare guided search (`squall soak --guided`) with random seeds, by the number of runs until each bug is found
    #[arg(long)]
    guided: bool,
    /// Also measure the model checker (`squall explore`): the CPU time it needs to find each bug with random
    /// interleavings of a small cluster
    #[arg(long)]
    explore: bool,
    #[command(flatten)]
    output: OutputFlags,
}

impl MutantsCommand {
    /// Returns the bug searches selected by the flags.
    fn hunts(&self, system: &TestedSystem, requested: &ExperimentConfig) -> anyhow::Result<Vec<Hunt>> {
        if !system.description().is_in_squall {
            let mut hunts = user_bug_searches(&system.experiment(requested)?);
            anyhow::ensure!(!hunts.is_empty(), "this trial has no planted bugs; list them with .mutants(…)");
            hunts
                .retain(|hunt| requested.bugs.is_empty() || requested.bugs.iter().any(|bug| bug == hunt.bug));
            return Ok(hunts);
        }
        let mode = requested.mode.as_deref().map(parse_mode).transpose()?;
        let named: Vec<Bug> = requested.bugs.iter().map(|name| parse_bug(name)).collect::<Result<_, _>>()?;
        let bugs = match (named.is_empty(), self.quick) {
            (false, _) => named,
            (true, true) => QUICK.to_vec(),
            (true, false) => Bug::ALL.to_vec(),
        };
        let is_selected = |hunt: &Hunt| mode.is_none_or(|mode| mode.name() == hunt.mode);
        Ok(bugs.into_iter().flat_map(hunts_of).filter(is_selected).collect())
    }

    fn settings(&self, system: &TestedSystem) -> anyhow::Result<MutantSettings> {
        let requested = self.experiment.requested();
        anyhow::ensure!(
            requested.workload.is_none(),
            "`squall mutants` chooses the workload for each bug; remove --workload"
        );
        let requested = without_ignored(system, requested);
        let simulators = match requested.simulator.as_deref() {
            None => vec![system.simulator()],
            Some(ALL) => Simulator::ALL.to_vec(),
            Some(name) => vec![parse_simulator(name)?],
        };
        let (seeds, finds) = if self.quick { (SEEDS_QUICK, FINDS_QUICK) } else { (SEEDS, FINDS) };
        Ok(MutantSettings {
            hunts: self.hunts(system, &requested)?,
            base: ExperimentConfig { mode: None, bugs: Vec::new(), simulator: None, ..requested },
            seeds: self.seeds.seeds(seeds),
            finds_max: self.finds.map_or(finds, usize::from),
            simulators,
            shrink: self.shrink || self.save_plans.is_some(),
            has_control: self.save_plans.is_none(),
            jobs: self.seeds.jobs.threads(),
        })
    }

    pub(crate) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let settings = self.settings(system)?;
        let baseline = self.read_baseline()?;
        if self.explore {
            return explored::explore_bugs(&console, settings, self.quick);
        }
        if self.guided {
            return guided::compare(&console, system, &settings, self.output.json);
        }
        let results = run(&console, system, &settings)?;
        console.say(result_table(&results).trim_end());
        if let Some(file) = &self.save_plans {
            print_shrinking(&console, system, &results);
            return save_plans(file, &results);
        }
        print_control(&console, &results);
        print_shrinking(&console, system, &results);
        if let Some(file) = &self.report {
            file.write(&mutants_page(&results))?;
        }
        let measured = Baseline::new(&results);
        if let Some(file) = &self.save_baseline {
            file.write(&measured.text())?;
        }
        let regressions = baseline.map(|then| then.regressions(&measured)).unwrap_or_default();
        if !regressions.is_empty() {
            print_error("some bugs are found clearly later than in the baseline:");
            regressions.iter().for_each(|regression| print_line(&format!("  {regression}")));
            print_line("  if this is intended, update the baseline with --save-baseline");
        }
        if self.output.json {
            console.json(&json::MutantsJson::new(&results))?;
        }
        Ok(if results.is_good() && regressions.is_empty() { Exit::Valid } else { Exit::Invalid })
    }

    fn read_baseline(&self) -> anyhow::Result<Option<Baseline>> {
        let Some(path) = &self.baseline else { return Ok(None) };
        let file = path.display();
        let text = squall_files::read_text(path).with_context(|| {
            format!("cannot read {file}; create it with `squall mutants --save-baseline {file}`")
        })?;
        Baseline::parse(&text).with_context(|| file.to_string()).map(Some)
    }
}

/// Writes the shrunk plan from each bug search as JSON Lines.
fn save_plans(file: &OutputFile, results: &MutantResults) -> anyhow::Result<Exit> {
    let plans = results.bugs.iter().flat_map(|bug| &bug.hunts).filter_map(|hunt| hunt.shrunk_plan.as_ref());
    let lines: String = plans.map(|plan| serde_json::to_string(plan).expect("plain data") + "\n").collect();
    file.write(&lines)?;
    Ok(if results.bugs.iter().all(|bug| bug.is_found()) { Exit::Valid } else { Exit::Invalid })
}

/// Runs all bug searches and the bug-free control, showing progress.
fn run(console: &Console, system: &TestedSystem, settings: &MutantSettings) -> anyhow::Result<MutantResults> {
    let tasks = tasks_on(system, settings)?;
    let mut progress = ProgressMeter::new(console, "searches and control runs", tasks.len() as u64);
    let mut on_result = |hunt: Option<&HuntResult>| {
        if let Some(result) = hunt {
            console.detail(row(result).join("  "));
        }
        progress.step(|| hunt.map_or("control", |result| result.hunt.bug).to_owned());
    };
    let results = measure(settings, &tasks, &mut on_result);
    progress.finish();
    Ok(results?)
}

const HEADER: [&str; 9] = [
    "bug",
    "mode",
    "found",
    "by",
    "seeds (median, p95)",
    "CPU s (median, p95)",
    "workload",
    "scenario",
    "shrunk to",
];

fn row(result: &HuntResult) -> Vec<String> {
    let hunt = &result.hunt;
    let [seeds, cpu_us] = cost_per_find(std::slice::from_ref(result));
    let (found, by, seeds) = match &result.find {
        Some(Find { cause, .. }) => {
            let (check, kind) = (&cause.check, cause.name());
            let expected = if hunt.expected.is_empty() || hunt.expected.contains(&check.as_str()) {
                String::new()
            } else {
                format!(" (expected {})", hunt.expected.join(" or "))
            };
            ("yes", format!("{check} {kind}{expected}"), format!("{}, {}", seeds.p50, seeds.p95))
        }
        None => ("NO", "-".into(), format!("none in {}", result.seeds)),
    };
    let seconds = |us: u64| format!("{}.{:02}", us / 1_000_000, us / 10_000 % 100);
    let simulator = match result.simulator {
        Simulator::EventLoop | Simulator::Tokio => "",
        Simulator::Turmoil => " (turmoil)",
    };
    vec![
        hunt.bug.into(),
        format!("{}{simulator}", hunt.mode),
        found.into(),
        by,
        seeds,
        format!("{}, {}", seconds(cpu_us.p50), seconds(cpu_us.p95)),
        hunt.workload.into(),
        hunt.scenario.map_or("-", |scenario| scenario.name).into(),
        result.shrunk.map_or_else(String::new, |shrunk| shrunk.size.to_string()),
    ]
}

fn result_table(results: &MutantResults) -> String {
    let mut hunts = results.bugs.iter().flat_map(|bug| bug.hunts.iter().map(row));
    table(&HEADER, &mut hunts)
}

fn print_control(console: &Console, results: &MutantResults) {
    let control = &results.control;
    let verdict = control.verdict();
    let seeds = pluralize(control.seeds, "seed");
    let text =
        format!("{verdict}: runs without a planted bug, {seeds} per configuration: {}", control.verdicts);
    console.verdict(verdict, &text);
    for failure in &control.failures {
        print_line(&format!("  {failure}"));
    }
    let found = results.bugs.iter().filter(|bug| bug.is_found()).count();
    console.say(format!("{found} of {} bugs found", results.bugs.len()));
}

/// Prints the sizes of the shrunk plans and the cost of shrinking, aggregated over all bug searches.
fn print_shrinking(console: &Console, system: &TestedSystem, results: &MutantResults) {
    let hunts = results.bugs.iter().flat_map(|bug| &bug.hunts);
    let all: Vec<ShrunkFind> = hunts.filter_map(|hunt| hunt.shrunk).collect();
    if all.is_empty() {
        return;
    }
    let percentiles = |number: fn(&ShrunkFind) -> u64| {
        Percentiles::from_numbers(&all.iter().map(number).collect::<Vec<_>>())
    };
    let operations = percentiles(|shrunk| shrunk.size.operations);
    let faults = percentiles(|shrunk| shrunk.size.faults);
    let cpu_ms = percentiles(|shrunk| shrunk.cpu_us / 1_000);
    let minimal = all.iter().filter(|shrunk| shrunk.is_minimal).count();
    let holds = all.iter().filter(|shrunk| shrunk.holds_under_turmoil).count();
    let second = system.description().reference_simulator;
    let holds = second
        .map_or_else(String::new, |second| format!(", {holds} of {} also fail under {second}", all.len()));
    console.say(format!(
        "shrunk failures: median {} and {}, at most {} and {}; median {} ms of CPU time, at most {} ms; {minimal} of \
         {count} are minimal{holds}",
        pluralize(operations.p50, "operation"),
        pluralize(faults.p50, "fault"),
        operations.max,
        faults.max,
        cpu_ms.p50,
        cpu_ms.max,
        count = all.len()
    ));
    let small = all.iter().filter(|shrunk| shrunk.size.is_small()).count();
    console.say(format!("{small} of {} have at most {}", all.len(), PlanSize::SMALL));
}
