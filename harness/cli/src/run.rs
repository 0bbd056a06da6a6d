//! `squall run`: runs one plan and stores the result.

use std::path::Path;

use clap::Args;
use squall_checker::Verdict;
use squall_engine::trial::RunSpec;
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, FinishedRun};
use squall_pipeline::experiment::{Experiment, ExperimentConfig, PlanText, TestedSystem};
use squall_pipeline::replay;
use squall_pipeline::store::RunPlace;
use squall_pipeline::workers::cpus;

use super::console::{Console, print_error, print_line};
use super::coverage_flag::CoverageFlag;
use super::diagnosis::{ShrinkFlag, with_progress};
use super::exit::Exit;
use super::flags::{self, ExperimentFlags, OutputFlags, ResultsFlag};
use super::heartbeat::Heartbeat;
use super::maelstrom::GradedLine;
use super::open::OpenFlag;
use super::program_flag::ProgramFlag;
use super::run_output::print_diagnosis;
use super::signals;

/// Run one seed with fault injection, and check what the clients saw
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  \
    squall run --mode sharded --workload bank --nemesis partition,crash --seed 7\n  \
    squall run --workload register --bug local-reads --seed 11 --open\n  \
    squall run cluster.toml --nemesis none")]
pub(super) struct RunCommand {
    #[command(flatten)]
    program: ProgramFlag,
    #[command(flatten)]
    experiment: ExperimentFlags,
    /// The seed that determines the run, in decimal or hexadecimal, such as 7 or 0x3f2a
    #[arg(
        long,
        value_name = "SEED",
        env = "SQUALL_SEED",
        hide_env_values = true,
        default_value = "0",
        value_parser = flags::seed
    )]
    seed: u64,
    /// Run the seed twice, and fail if the two runs differ
    #[arg(long)]
    check_determinism: bool,
    #[command(flatten)]
    shrink: ShrinkFlag,
    #[command(flatten)]
    coverage: CoverageFlag,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    open: OpenFlag,
}

impl RunCommand {
    /// Returns the command that runs one seed of a program.
    pub(super) fn of_program(
        (experiment, program): (ExperimentFlags, ProgramFlag),
        seed: u64,
        check_determinism: bool,
        shrink: ShrinkFlag,
        (results, output, open): (ResultsFlag, OutputFlags, OpenFlag),
    ) -> Self {
        Self {
            experiment,
            seed,
            check_determinism,
            shrink,
            coverage: CoverageFlag::default(),
            results,
            output,
            open,
            program,
        }
    }

    /// Returns the system under test. A complete plan has its own workload, which need not be the cluster file's.
    fn system(&self, default: &TestedSystem) -> anyhow::Result<TestedSystem> {
        match self.experiment.requested().plan.filter(PlanText::is_whole) {
            Some(plan) if self.program.names_programs() => {
                self.program.system_of(default, Path::new(&plan.path))
            }
            _ => self.program.system(default, &self.experiment.requested()),
        }
    }

    /// Generates the plan from the seed, unless `--plan` specifies a complete plan.
    fn plan(&self, system: &TestedSystem) -> anyhow::Result<(Experiment, RunSpec)> {
        let requested = self.experiment.requested();
        if let Some(plan) = requested.plan.clone().filter(PlanText::is_whole) {
            let options = ExperimentConfig {
                simulator: requested.simulator.clone(),
                until_breach: requested.until_breach,
                ..ExperimentConfig::default()
            };
            if requested != (ExperimentConfig { plan: requested.plan.clone(), ..options.clone() }) {
                let PlanText { path, .. } = plan;
                anyhow::bail!(
                    "{path} is the complete plan of a run, with its settings, and cannot be combined with flags that change them; remove them, or change the file"
                );
            }
            let stored = replay::read_for(system, Path::new(&plan.path))?;
            stored.older_plan_note().iter().for_each(|note| print_line(&format!("warning: {note}")));
            let system = stored.experiment.system();
            let options = system.experiment(&flags::without_ignored(system, options))?.options();
            let experiment = stored.experiment.with_options(options);
            return Ok((experiment, stored.plan));
        }
        let experiment = system.experiment(&flags::without_ignored(system, requested))?;
        let plan = experiment.spec(self.seed);
        Ok((experiment, plan))
    }

    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let exit = self.run(system, &console, self.program.watch(&console)?)?;
        Ok(signals::caught().unwrap_or(exit))
    }

    fn run(
        &self,
        system: &TestedSystem,
        console: &Console,
        heartbeat: Option<Heartbeat>,
    ) -> anyhow::Result<Exit> {
        self.results.hide();
        let (experiment, plan) = self.plan(&self.system(system)?)?;
        let has_simulator = self.experiment.requested().simulator.is_some();
        let experiment = if has_simulator { experiment } else { experiment.in_reference_simulator() };
        let store = self.results.store()?;
        let diagnosis = with_progress(console, cpus(), self.shrink.shrink, |options| {
            let is_replay = self.experiment.requested().plan.is_some_and(|plan| plan.is_whole());
            let options = DiagnosisOptions { is_replay, ..options };
            Diagnosis::of_plan(&experiment, plan, self.check_determinism, RunPlace::Results(&store), options)
        });
        drop(heartbeat);
        print_diagnosis(console, &diagnosis);
        self.coverage.record(console, &experiment, &diagnosis.run.plan)?;
        let Diagnosis { run, error, .. } = diagnosis;
        if let Some(error) = error
            && run.outcome.verdict() != Verdict::Invalid
        {
            return Err(error.into());
        }
        if let Some(directory) = run.results() {
            self.open.show(&directory);
            if self.output.json {
                console.json(&GradedLine::new(&run.line(), &run.plan, &run.outcome))?;
            }
        }
        Ok(print_not_deterministic(&run).unwrap_or(run.outcome.verdict().into()))
    }
}

/// Prints how two runs of the same plan differ. Returns the exit code to use, or `None` if nothing differs.
pub(super) fn print_not_deterministic(run: &FinishedRun) -> Option<Exit> {
    print_error(&run.difference.as_ref()?.to_string());
    Some(Exit::NotDeterministic)
}
