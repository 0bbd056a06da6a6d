//! `squall shrink`: finds the smallest plan that fails in the same way as a stored one.

use clap::Args;
use squall_checker::Verdict;

use squall_pipeline::diagnosis::ShrinkLimit;
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, FinishedRun};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::replay;
use squall_pipeline::store::RunPlace;

use super::console::print_error;
use super::diagnosis::with_progress;
use super::exit::Exit;
use super::flags::{JobsFlag, OutputFlags, ResultsFlag};
use super::program_flag::ProgramFlag;
use super::replay::print_difference;
use super::result_path::RunArgument;
use super::run::print_not_deterministic;
use super::run_output::print_diagnosis;
use super::signals;

/// Minimize a failing run: remove faults and operations while it still fails
#[derive(Args, Debug)]
pub(super) struct ShrinkCommand {
    #[command(flatten)]
    run: RunArgument,
    /// The shrinking budget: wall-clock time such as 5m, CPU time such as 5m-cpu, or a run count such as 500runs. The smallest failing run
    /// found within the budget is stored
    #[arg(long, value_name = "LIMIT", default_value = "5m", visible_alias = "shrink")]
    budget: ShrinkLimit,
    #[command(flatten)]
    jobs: JobsFlag,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    program: ProgramFlag,
}

impl ShrinkCommand {
    pub(super) fn execute(mut self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let path = self.run.find(&console, self.results.directory(), &mut self.program)?;
        self.results.hide();
        let _heartbeat = self.program.watch(&console)?;
        let stored = replay::read_for(&self.program.system_of(system, &path)?, &path)?;
        anyhow::ensure!(
            !stored.plan.config.rules.scripted,
            "cannot shrink a scripted scenario; shorten its code instead"
        );
        let mut run = FinishedRun::execute(&stored.experiment, stored.plan.clone());
        signals::check()?;
        let (outcome, differs) = (&run.outcome, print_not_deterministic(&run));
        if outcome.verdict() != Verdict::Invalid {
            if let Some(exit) = differs.or_else(|| print_difference(stored.compare(outcome))) {
                return Ok(exit);
            }
            print_error(&format!(
                "cannot shrink {}, because it does not fail: the verdict is {}; pass a plan that fails",
                path.display(),
                outcome.verdict()
            ));
            return Ok(Exit::Usage);
        }
        // The shrunk plan is stored below the original run, so a plan without stored results is stored first.
        run.directory.clone_from(&stored.directory);
        let keeps_original = run.directory.is_some();
        if !keeps_original {
            run.store(RunPlace::Results(&self.results.store()?))?;
        }
        let mut diagnosis = with_progress(&console, self.jobs.threads(), Some(self.budget), |options| {
            Diagnosis::of_run(run, None, DiagnosisOptions { keeps_original, ..options })
        });
        if let Some(error) = diagnosis.error.take() {
            return Err(error.into());
        }
        print_diagnosis(&console, &diagnosis);
        if self.output.json {
            console.json(&diagnosis.shown().line())?;
        }
        Ok(signals::caught().or(differs).unwrap_or(Exit::Invalid))
    }
}
