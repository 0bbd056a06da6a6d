//! `squall replay`: runs a stored plan again and compares the result with the stored one.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use squall_checker::Verdict;
use squall_engine::trial::RunResult;
use squall_files::results::Store;
use squall_pipeline::diagnosis::{Diagnosis, FinishedRun};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::explain;
use squall_pipeline::programs::{
    ClusterFile, acquire_privileges, experiment_of_build, experiment_of_cluster, needs_user_namespace,
};
use squall_pipeline::replay::{self, Comparison, LoadedPlan, Recording};
use squall_pipeline::shrink::Cause;
use squall_pipeline::store::{RunPlace, have_other_files, spec_text};

use super::console::{Console, print_error};
use super::coverage_flag::CoverageFlag;
use super::debug_flags::DebugFlags;
use super::exit::Exit;
use super::flags::{OutputFlags, ResultsFlag, SimulatorFlag};
use super::heartbeat::Heartbeat;
use super::maelstrom::GradedLine;
use super::program_flag::ProgramFlag;
use super::result_path::RunArgument;
use super::run::print_not_deterministic;
use super::run_output::print_diagnosis;
use super::signals;

/// Reproduce a stored run, and compare the result with the stored one
#[derive(Args, Debug)]
pub(super) struct ReplayCommand {
    #[command(flatten)]
    run: RunArgument,
    /// Save the run's plan (its faults and operations) in this directory, so that a regression test can replay it
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Replay against another build to see whether it fails in the same way. Specify either the command that starts the program or a
    /// cluster file. Can be repeated
    #[arg(id = "build", long = "program", value_name = "BUILD", conflicts_with_all = ["program", "servers", "save", "coverage"])]
    builds: Vec<String>,
    #[command(flatten)]
    coverage: CoverageFlag,
    #[command(flatten)]
    simulator: SimulatorFlag,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    program: ProgramFlag,
    #[command(flatten)]
    debug: DebugFlags,
}

impl ReplayCommand {
    pub(super) fn execute(mut self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let path = self.run.find(&console, self.results.directory(), &mut self.program)?;
        self.results.hide();
        if !self.builds.is_empty() {
            return self.compare_builds(&console, &path);
        }

        let heartbeat = self.program.watch(&console)?;
        let system = self.program.system_of(system, &path)?;
        // Stop progress output, because the debugger needs the terminal.
        drop(heartbeat);
        let simulator = self.simulator.simulator()?;
        let stored = replay::read_for(&system, &path)?;
        if let Some(exit) = self.debug.execute(&stored)? {
            return Ok(exit);
        }
        let simulator = simulator.unwrap_or(stored.experiment.options().simulator);
        let experiment = stored.experiment.clone().with_simulator(simulator);
        let _heartbeat = self.program.names_programs().then(|| Heartbeat::of_run(&console)).transpose()?;
        let mut run = FinishedRun::execute(&experiment, stored.plan.clone());
        signals::check()?;
        replay::note_unfired_faults(&run.plan, original_run(&stored).as_ref(), &mut run.outcome);
        self.locate(&stored, &mut run)?;
        let diagnosis = Diagnosis::from(run);
        print_diagnosis(&console, &diagnosis);
        let run = diagnosis.run;
        self.coverage.record(&console, &experiment, &run.plan)?;
        if self.output.json {
            console.json(&GradedLine::new(&run.line(), &run.plan, &run.outcome))?;
        }
        if let Some(directory) = &self.save {
            save(&console, directory, &stored, &run.outcome)?;
        }
        if let Some(exit) = print_not_deterministic(&run) {
            return Ok(exit);
        }
        if let Some(note) = stored.older_plan_note() {
            console.say(format!("  {note}"));
        }
        if stored.record.as_ref().is_some_and(|record| have_other_files(&record.build, &run.system.build())) {
            console.say("  the files of the tested program have changed since the run was stored, so the replay may differ");
        }
        let comparison = stored.compare(&run.outcome);
        signals::check()?;
        if comparison == Comparison::Same {
            console.say(format!("  same run as stored: digest {}", run.outcome.digest));
        }
        Ok(print_difference(comparison).unwrap_or(run.outcome.verdict().into()))
    }

    /// Runs the plan against other builds of the program, and prints whether each build reproduces the stored failure.
    fn compare_builds(&self, console: &Console, path: &Path) -> anyhow::Result<Exit> {
        let (path, plan, record) = replay::read_files(path)?;
        let cause = record.as_ref().and_then(|record| Cause::from_line(&record.run));
        let recording = path
            .parent()
            .zip(record)
            .and_then(|(directory, record)| replay::read_recording(directory, &plan, &record).ok());
        let original = recording.map(|recording| recording.result);
        let Some(cause) = cause else {
            anyhow::bail!(
                "{} is not a stored failing run, so there is no failure to compare other builds with",
                path.display()
            )
        };
        let mut clusters = Vec::new();
        if plan.config.system().has_machines && needs_user_namespace() {
            let read = || self.builds.iter().map(|build| ClusterFile::read(Path::new(build))).collect();
            clusters = Heartbeat::before_privileges(|| false, read)?;
            signals::check()?;
        }
        acquire_privileges();
        let (_heartbeat, mut exit) = (Heartbeat::of_run(console)?, Exit::Valid);
        let (mut clusters, workload) = (clusters.into_iter(), plan.config.workload_choice());
        for build in &self.builds {
            let experiment = match clusters.next() {
                Some(cluster) => experiment_of_cluster(Path::new(build), &cluster?, &workload)?,
                None => experiment_of_build(build, &plan.config.mode, &workload)?,
            };
            let mut outcome = experiment.for_spec(&plan)?.execute(&plan);
            signals::check()?;
            replay::note_unfired_faults(&plan, original.as_ref(), &mut outcome);
            let result = match Cause::from_result(&outcome) {
                Some(_) if cause.is_in(&outcome) => "fails in the same way".to_owned(),
                Some(other) => format!("fails in another way: {} {}", other.check, other.kind),
                None => outcome.verdict().to_string(),
            };
            if outcome.verdict() == Verdict::Invalid {
                exit = Exit::Invalid;
            }
            console.data(&format!("{build}: {result}\n"))?;
        }
        Ok(exit)
    }

    /// Stores the run if its plan has no directory. Otherwise takes over the cause that was confirmed for the same run.
    fn locate(&self, stored: &LoadedPlan, run: &mut FinishedRun) -> anyhow::Result<()> {
        let Some((directory, record)) = stored.directory.as_ref().zip(stored.record.as_ref()) else {
            return Ok(run.store(RunPlace::Results(&self.results.store()?))?);
        };
        run.directory = Some(directory.clone());
        if run.system.has_programs()
            && record.run.digest == run.outcome.digest
            && let Ok(Recording { result, .. }) = replay::read_recording(directory, &stored.plan, record)
        {
            let RunResult { proof, comparison, fails_without_loss, is_shrunk, leads, .. } = result;
            run.explained = explain(
                &run.plan.config,
                &RunResult { proof, comparison, fails_without_loss, is_shrunk, leads, ..run.outcome.clone() },
                None,
            );
        }
        Ok(())
    }
}

/// Returns the result of the stored run, if it has failed and its files can be read.
fn original_run(stored: &LoadedPlan) -> Option<RunResult> {
    let record = stored.record.as_ref().filter(|record| record.run.verdict == Verdict::Invalid)?;
    replay::read_recording(stored.directory.as_ref()?, &stored.plan, record)
        .ok()
        .map(|recording| recording.result)
}

/// Prints how a replay differs from the stored run. Returns the exit code to use, or `None` if nothing differs.
pub(super) fn print_difference(comparison: Comparison) -> Option<Exit> {
    let (exit, text) = match comparison {
        Comparison::NothingStored | Comparison::Same => return None,
        Comparison::NotDeterministic(text) => (Exit::NotDeterministic, text),
        Comparison::OtherBuild(text) => (Exit::OtherBuild, text),
    };
    print_error(&text);
    Some(exit)
}

/// Saves the plan without its minimum operation and fault counts, which apply only to generated plans.
fn save(console: &Console, directory: &Path, stored: &LoadedPlan, outcome: &RunResult) -> anyhow::Result<()> {
    let mut plan = stored.plan.clone();
    plan.minima = None;
    let original = original_run(stored);
    plan.config.idle_faults = replay::unfired_faults(&plan, original.as_ref().unwrap_or(outcome));
    let failed_checks = replay::failed_checks(&plan, original.as_ref().unwrap_or(outcome));
    if !failed_checks.is_empty() {
        plan.config.failed_checks = failed_checks;
    }
    let check = outcome.first_violation().map_or(String::new(), |first| format!("-{}", first.check));
    let name = format!("{}{check}-{}-{:#x}", plan.config.workload, plan.config.mode, plan.seed);
    let path = Store::save_plan(directory, &name, &spec_text(&plan))
        .context("cannot save the run's plan in the --save directory")?;
    console.say(format!("  saved as   {}", path.display()));
    Ok(())
}
