//! `squall shrink`: finds the smallest plan that fails in the same way as a stored one.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use squall_checker::Verdict;

use crate::clocks::{Stopwatch, Timestamp};
use crate::replay;
use crate::results::{ShrunkRun, store_run};

use super::console::print_error;
use super::exit::Exit;
use super::flags::{self, JobsFlag, OutputFlags, ResultsFlag};
use super::program_flag::ProgramFlag;
use super::replay::print_difference;
use super::run::run_recorded;
use super::run_output::print_run;

/// Find the smallest plan that fails in the same way as a stored one
#[derive(Args, Debug)]
pub(super) struct ShrinkCommand {
    /// The folder of a stored run, or the file of a plan
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// The time limit; the smallest plan found until then is stored
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = flags::duration)]
    budget: Duration,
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
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let console = self.output.console();
        self.program.test_stored(&self.path)?;
        let stored = replay::read(&self.path)?;
        let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
        let (outcome, differs) = run_recorded(&stored.experiment, &stored.plan, false);
        if let Some(differs) = differs {
            print_error(&differs.to_string());
            return Ok(Exit::NotDeterministic);
        }
        if outcome.verdict != Verdict::Invalid {
            if let Some(exit) = print_difference(replay::compare(stored.record.as_ref(), &outcome)) {
                return Ok(exit);
            }
            print_error(&format!(
                "cannot shrink {}, because it does not fail: the verdict is {}; give a plan that fails",
                self.path.display(),
                outcome.verdict
            ));
            return Ok(Exit::Usage);
        }
        // The shrunk plan is stored below the original run, so a plan without stored results is stored first.
        let folder = match &stored.folder {
            Some(folder) => folder.clone(),
            None => {
                let store = self.results.store()?;
                store_run(&store, &stored.plan, &outcome, stopwatch.wall_ms(), &began)?.0
            }
        };
        let shrunk = ShrunkRun::create(&console, &stored.plan, &folder, self.jobs.threads(), self.budget)?;
        let results = folder.display().to_string();
        print_run(&console, &stored.plan, &outcome, Some(&results), shrunk.as_ref());
        if let Some(shrunk) = shrunk.filter(|_| self.output.json) {
            console.json(&shrunk.record.run)?;
        }
        Ok(Exit::Invalid)
    }
}
