//! The run that `report`, `explain`, `export` and `diff` show. A failure is read from its files; other plans are run.

use std::path::{Path, PathBuf};

use squall_checker::Verdict;
use squall_engine::trial::record::RunRecord;
use squall_engine::trial::{RunResult, RunSpec, Story};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::replay::{self, Comparison, Recording, read_recording};
use squall_pipeline::story::{RunEvent, find_story, run_events};

use super::console::print_line;
use super::exit::Exit;
use super::program_flag::ProgramFlag;
use super::replay::print_difference;

/// A plan, and its run with every message and event that is known.
pub(super) struct ShownRun {
    /// The file that holds the plan.
    pub(super) path: PathBuf,
    pub(super) plan: RunSpec,
    pub(super) record: Option<RunRecord>,
    pub(super) outcome: RunResult,
    /// The command that repeats the run.
    pub(super) replay: String,
    /// True if the run was read from files that hold only a part of it.
    pub(super) is_partial: bool,
    comparison: Comparison,
}

impl ShownRun {
    /// Reads the run at a path. It is run again only if its files do not hold all of it, and its system is at hand.
    pub(super) fn new(default: &TestedSystem, program: &ProgramFlag, path: &Path) -> anyhow::Result<Self> {
        let (file, plan, record) = replay::read_files(path)?;
        program.check_fits(&plan.config, path)?;
        let folder = file.parent().unwrap_or(Path::new("")).to_owned();
        let Some(record) =
            record.filter(|record| record.run.verdict == Verdict::Invalid || Recording::is_in(&folder))
        else {
            return Self::run_again(default, program, path);
        };
        if !Recording::is_in(&folder) && (program.names_programs() || !plan.config.mode.nodes().has_programs)
        {
            match Self::run_again(default, program, path) {
                Ok(run) if run.comparison == Comparison::Same => return Ok(run),
                Ok(_) => print_line(&format!(
                    "{}: this build gives another run, so the stored one is read from its files",
                    path.display()
                )),
                // Only its test can run a Rust system.
                Err(_) if plan.config.mode.traits().is_of_a_test => {}
                Err(error) => return Err(error),
            }
        }
        let Recording { result, is_complete, lacking } = read_recording(&folder, &plan, &record)?;
        if !lacking.is_empty() {
            print_line(&format!(
                "{}: the files of this run lack {}",
                path.display(),
                lacking.join(", and also ")
            ));
        }
        let replay = record.run.replay.clone();
        Ok(Self {
            path: file,
            plan,
            record: Some(record),
            outcome: result,
            replay,
            is_partial: !is_complete,
            comparison: Comparison::Same,
        })
    }

    fn run_again(default: &TestedSystem, program: &ProgramFlag, path: &Path) -> anyhow::Result<Self> {
        let stored = replay::read_for(&program.system_of(default, path)?, path)?;
        let outcome = stored.experiment.execute_traced(&stored.plan);
        let (comparison, replay) = (
            stored.compare(&outcome),
            stored.experiment.system().invocation().replay(&path.display().to_string()),
        );
        Ok(Self {
            path: stored.path,
            plan: stored.plan,
            record: stored.record,
            outcome,
            replay,
            is_partial: false,
            comparison,
        })
    }

    /// Prints an error and returns its exit code if the run differs from the stored one.
    pub(super) fn print_difference(&self) -> Option<Exit> {
        print_difference(self.comparison.clone())
    }

    /// Returns the explanation of the failure. A stored explanation also says what the failure needs.
    pub(super) fn story(&self) -> Option<Story> {
        let recorded = self.record.as_ref().and_then(|record| record.story.clone());
        recorded.or_else(|| find_story(&self.plan.config, &self.outcome))
    }

    /// Returns all events of the run.
    pub(super) fn events(&self) -> Vec<RunEvent> {
        run_events(&self.plan.config, &self.outcome)
    }
}
