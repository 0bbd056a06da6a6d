//! Loads a run for `report`, `explain`, `export` and `diff`. Failures are read from disk, and other plans are replayed.

use std::path::{Path, PathBuf};

use squall_checker::Verdict;
use squall_engine::trial::{RunResult, RunSpec, shell_quote};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::{find_explanation, run_events};
use squall_pipeline::invocation::PAGE;
use squall_pipeline::record::RunRecord;
use squall_pipeline::replay::{self, Comparison, Recording, read_recording};
use squall_pipeline::store::stored_system_name;
use squall_report::{Explanation, RunEvent};

use super::console::{Console, print_line};
use super::exit::Exit;
use super::program_flag::ProgramFlag;
use super::replay::print_difference;
use super::signals;

/// A plan and its result, including all available messages and events.
pub(super) struct ShownRun {
    /// The file that holds the plan.
    pub(super) path: PathBuf,
    pub(super) plan: RunSpec,
    pub(super) record: Option<RunRecord>,
    pub(super) outcome: RunResult,
    /// The command that replays the run's page.
    pub(super) replay: String,
    /// The name of the tested programs, for the report.
    pub(super) programs: Option<String>,
    /// True if the stored files contain only part of the run.
    pub(super) is_partial: bool,
    comparison: Comparison,
}

impl ShownRun {
    /// Loads the run at `path`. Replays it only if the stored files are incomplete and the tested system is available.
    pub(super) fn new(default: &TestedSystem, program: &ProgramFlag, path: &Path) -> anyhow::Result<Self> {
        let (file, plan, record) = replay::read_files(path)?;
        program.check_fits(&plan.config, path)?;
        let directory = file.parent().unwrap_or(Path::new("")).to_owned();
        let Some(record) =
            record.filter(|record| record.run.verdict == Verdict::Invalid || Recording::is_in(&directory))
        else {
            return Self::run_again(default, program, path);
        };
        if !Recording::is_in(&directory) && (program.names_programs() || !plan.config.system().has_programs) {
            match Self::run_again(default, program, path) {
                Ok(run) if run.comparison == Comparison::Same => return Ok(run),
                Ok(_) => print_line(&format!(
                    "{}: this build produces a different run, so the stored run is read from its files",
                    path.display()
                )),
                // A user's Rust system can be run only from its own test binary.
                Err(_) if plan.config.system().is_of_a_test => {}
                Err(error) => return Err(error),
            }
        }
        let Recording { result, is_complete, lacking } = read_recording(&directory, &plan, &record)?;
        if !lacking.is_empty() {
            print_line(&format!(
                "{}: the files of this run are missing {}",
                path.display(),
                lacking.join(", and also ")
            ));
        }
        let stored_at = shell_quote(record.run.results.as_deref().unwrap_or_default());
        let replay =
            ["replay ", "SQUALL_REPLAY="].iter().fold(record.run.replay.clone(), |command, start| {
                command.replacen(&format!("{start}{stored_at}"), &format!("{start}{PAGE}"), 1)
            });
        Ok(Self {
            path: file,
            plan,
            record: Some(record),
            outcome: result,
            replay,
            programs: stored_system_name(&directory),
            is_partial: !is_complete,
            comparison: Comparison::Same,
        })
    }

    fn run_again(default: &TestedSystem, program: &ProgramFlag, path: &Path) -> anyhow::Result<Self> {
        let _heartbeat = program.watch(&Console::new(true, false))?;
        let stored = replay::read_for(&program.system_of(default, path)?, path)?;
        let outcome = stored.experiment.execute_traced(&stored.plan);
        let (comparison, replay) =
            (stored.compare(&outcome), stored.experiment.system().invocation().replay(PAGE));
        signals::check()?;
        Ok(Self {
            programs: stored.experiment.system().name().map(str::to_owned),
            path: stored.path,
            plan: stored.plan,
            record: stored.record,
            outcome,
            replay,
            is_partial: false,
            comparison,
        })
    }

    /// If the replay differs from the stored run, prints an error and returns the exit code to use.
    pub(super) fn print_difference(&self) -> Option<Exit> {
        print_difference(self.comparison.clone())
    }

    /// Returns the failure explanation. Prefers the stored one, which also lists the conditions needed for the failure.
    pub(super) fn explanation(&self) -> Option<Explanation> {
        let recorded = self.record.as_ref().and_then(|record| record.story.clone());
        recorded.or_else(|| find_explanation(&self.plan.config, &self.outcome))
    }

    /// Returns all events of the run.
    pub(super) fn events(&self) -> Vec<RunEvent> {
        run_events(&self.plan.config, &self.outcome)
    }
}
