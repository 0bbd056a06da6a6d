//! `squall run`: runs one plan and stores the result.

use std::path::Path;

use clap::Args;
use squall_checker::Verdict;

use crate::clocks::{Stopwatch, Timestamp};
use crate::determinism::NotDeterministic;
use crate::experiment::{ClusterPlan, Experiment, ExperimentConfig, PlanText};
use crate::replay;
use crate::results::{ShrunkRun, store_run};
use crate::trial::Outcome;

use super::console::print_error;
use super::exit::Exit;
use super::flags::{self, ExperimentFlags, OutputFlags, ResultsFlag, processors};
use super::maelstrom::GradedLine;
use super::open::OpenFlag;
use super::program_flag::ProgramFlag;
use super::run_output::print_run;
use super::shrunk_run::ShrinkFlag;

/// Run the cluster once under faults and check what its clients saw
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  \
    squall run --mode sharded --workload bank --nemesis partition,crash --seed 7\n  \
    squall run --workload register --bug local-reads --seed 11 --open\n  \
    squall run --programs examples/servers/etcd.toml")]
pub(super) struct RunCommand {
    #[command(flatten)]
    experiment: ExperimentFlags,
    /// The seed that decides the run, decimal or hexadecimal, such as 7 or 0x3f2a
    #[arg(
        long,
        value_name = "SEED",
        env = "SQUALL_SEED",
        hide_env_values = true,
        default_value = "0",
        value_parser = flags::seed
    )]
    seed: u64,
    /// Run the plan twice and compare the digests
    #[arg(long)]
    check_determinism: bool,
    #[command(flatten)]
    shrink: ShrinkFlag,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    open: OpenFlag,
    #[command(flatten)]
    program: ProgramFlag,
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
        Self { experiment, seed, check_determinism, shrink, results, output, open, program }
    }

    /// Returns the plan of the seed, or the plan that `--plan` gives completely.
    fn plan(&self) -> anyhow::Result<(Experiment, ClusterPlan)> {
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
                    "{path} is a complete plan and cannot be combined with other flags; remove them, or change the file"
                );
            }
            let stored = replay::read(Path::new(&plan.path))?;
            let experiment = stored.experiment.with_options(options.experiment()?.options());
            return Ok((experiment, stored.plan));
        }
        let experiment = requested.experiment()?;
        let plan = experiment.plan(self.seed);
        Ok((experiment, plan))
    }

    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let console = self.output.console();
        self.program.test(self.experiment.workload())?;
        let (experiment, plan) = self.plan()?;
        let store = self.results.store()?;
        let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
        let (outcome, differs) = run_recorded(&experiment, &plan, self.check_determinism);
        let stored = store_run(&store, &plan, &outcome, stopwatch.wall_ms(), &began);
        let results = stored.as_ref().ok().and_then(|(_, record)| record.run.results.as_deref());
        let folder = results.filter(|_| outcome.verdict == Verdict::Invalid && differs.is_none());
        let shrunk = folder.and_then(|folder| {
            ShrunkRun::try_create(&console, &plan, Path::new(folder), processors(), self.shrink.shrink)
        });
        print_run(&console, &plan, &outcome, results, shrunk.as_ref());
        results.iter().for_each(|folder| self.open.show(folder));
        let exit = match stored {
            Ok((_, record)) => {
                if self.output.json {
                    console.json(&GradedLine::new(&record.run, &plan, &outcome))?;
                }
                Exit::from(outcome.verdict)
            }
            // A violation decides the exit code even if the run cannot be stored.
            Err(error) if outcome.verdict == Verdict::Invalid => {
                print_error(&error.to_string());
                Exit::Invalid
            }
            Err(error) => return Err(error.into()),
        };
        if let Some(differs) = differs {
            print_error(&differs.to_string());
            return Ok(Exit::NotDeterministic);
        }
        Ok(exit)
    }
}

/// Runs a plan. A failing plan runs a second time with full recording; the second result is an error if the two runs differ.
pub(super) fn run_recorded(
    experiment: &Experiment,
    plan: &ClusterPlan,
    check_determinism: bool,
) -> (Outcome, Option<Box<NotDeterministic>>) {
    let first = experiment.run(plan);
    let failed = first.verdict == Verdict::Invalid;
    if !failed && !check_determinism {
        return (first, None);
    }
    match experiment.rerun(plan, &first, failed) {
        Ok(second) => (second, None),
        Err(differs) => (first, Some(differs)),
    }
}
