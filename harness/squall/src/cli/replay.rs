//! `squall replay`: runs a stored plan again and compares the result with the stored one.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use squall_checker::Verdict;

use crate::clocks::{Stopwatch, Timestamp};
use crate::programs::experiment_with;
use crate::replay::{self, Comparison, StoredPlan};
use crate::results::store_run;
use crate::shrink::Cause;
use crate::store::{Store, has_program_changed, plan_text};
use crate::trial::Outcome;
use crate::trial::record::RunLine;
use crate::trial::run_summary::replay_command;

use super::console::{Console, print_error};
use super::exit::Exit;
use super::flags::{OutputFlags, ResultsFlag, SimulatorFlag};
use super::maelstrom::GradedLine;
use super::program_flag::ProgramFlag;
use super::run::run_recorded;
use super::run_output::print_run;

/// Run a stored plan again and compare the result with the stored one
#[derive(Args, Debug)]
pub(super) struct ReplayCommand {
    /// The folder of a stored run, or the file of a plan
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// Save the plan in this folder, for regression tests
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Another build of the program, to see whether it fails in the same way: a command, or the file of a cluster of servers. Can
    /// be repeated
    #[arg(id = "build", long = "program", value_name = "BUILD", conflicts_with_all = ["program", "programs", "save"])]
    builds: Vec<String>,
    #[command(flatten)]
    simulator: SimulatorFlag,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    program: ProgramFlag,
}

impl ReplayCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let console = self.output.console();
        if !self.builds.is_empty() {
            return self.compare_builds(&console);
        }
        self.program.test_stored(&self.path)?;
        let simulator = self.simulator.simulator()?;
        let mut stored = replay::read(&self.path)?;
        stored.experiment = stored.experiment.with_simulator(simulator);
        let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
        let (outcome, differs) = run_recorded(&stored.experiment, &stored.plan, false);
        let line = self.line(&stored, &outcome, stopwatch.wall_ms(), &began)?;
        print_run(&console, &stored.plan, &outcome, line.results.as_deref(), None);
        if self.output.json {
            console.json(&GradedLine::new(&line, &stored.plan, &outcome))?;
        }
        if let Some(folder) = &self.save {
            save(&console, folder, &stored, &outcome)?;
        }
        if let Some(differs) = differs {
            print_error(&differs.to_string());
            return Ok(Exit::NotDeterministic);
        }
        if stored.record.as_ref().is_some_and(|record| has_program_changed(&record.build)) {
            console.say("  the files of the program have changed since the run was stored");
        }
        let comparison = replay::compare(stored.record.as_ref(), &outcome);
        if comparison == Comparison::Same {
            console.say(format!("  same run as stored: digest {}", outcome.digest));
        }
        Ok(print_difference(comparison).unwrap_or(outcome.verdict.into()))
    }

    /// Runs the plan with other builds of the program, and prints for each whether it fails like the stored run.
    fn compare_builds(&self, console: &Console) -> anyhow::Result<Exit> {
        let (path, plan, record) = replay::read_files(&self.path)?;
        let cause = record.and_then(|record| Cause::from_line(&record.run));
        let Some(cause) = cause else { anyhow::bail!("{} is no stored failure", path.display()) };
        let mut exit = Exit::Valid;
        for build in &self.builds {
            let experiment = experiment_with(build, &plan.config.mode, &plan.config.workload)?;
            let outcome = experiment.for_plan(&plan)?.run(&plan);
            let result = match Cause::from_outcome(&outcome) {
                Some(_) if cause.occurs_in(&outcome) => "fails in the same way".to_owned(),
                Some(other) => format!("fails in another way: {} {}", other.check, other.kind),
                None => outcome.verdict.to_string(),
            };
            if outcome.verdict == Verdict::Invalid {
                exit = Exit::Invalid;
            }
            console.data(&format!("{build}: {result}\n"))?;
        }
        Ok(exit)
    }

    /// Returns the line of the run. A plan without stored results gets its own folder.
    fn line(
        &self,
        stored: &StoredPlan,
        outcome: &Outcome,
        elapsed_ms: u64,
        began: &Timestamp,
    ) -> anyhow::Result<RunLine> {
        let plan = &stored.plan;
        if let Some(folder) = &stored.folder {
            let folder = folder.display().to_string();
            let replay = replay_command(&folder);
            let line = RunLine::new(&plan.config, plan.seed, outcome, elapsed_ms, replay);
            return Ok(RunLine { results: Some(folder), ..line });
        }
        let (_, record) = store_run(&self.results.store()?, plan, outcome, elapsed_ms, began)?;
        Ok(record.run)
    }
}

/// Prints the difference between a run and the stored one. Returns its exit code, or `None` if there is no difference.
pub(super) fn print_difference(comparison: Comparison) -> Option<Exit> {
    let (exit, text) = match comparison {
        Comparison::NothingStored | Comparison::Same => return None,
        Comparison::NotDeterministic(text) => (Exit::NotDeterministic, text),
        Comparison::OtherBuild(text) => (Exit::OtherBuild, text),
    };
    print_error(&text);
    Some(exit)
}

/// Saves the plan without its minimum of operations and faults, which only serve to judge drawn plans.
fn save(console: &Console, folder: &Path, stored: &StoredPlan, outcome: &Outcome) -> anyhow::Result<()> {
    let mut plan = stored.plan.clone();
    plan.minima = None;
    let check = outcome.violations.first().map_or(String::new(), |first| format!("-{}", first.check));
    let name = format!("{}{check}-{}-{:#x}", plan.config.workload_name(), plan.config.mode, plan.seed);
    let path = Store::save_plan(folder, &name, &plan_text(&plan)).context("cannot save the plan")?;
    console.say(format!("  saved as   {}", path.display()));
    Ok(())
}
