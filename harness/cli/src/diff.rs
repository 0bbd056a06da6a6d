//! `squall diff`: shows where two runs diverge and which later events differ.

use std::path::{Path, PathBuf};

use clap::Args;

use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::difference;

use super::exit::Exit;
use super::flags::OutputFlags;
use super::program_flag::ProgramFlag;
use super::result_path::{default_results, find_run};
use super::shown_run::ShownRun;

/// Compare two stored runs and show where their events diverge
#[derive(Args, Debug)]
#[command(after_help = "Exits with 0 if the runs have the same events, and with 1 if they differ.\n\n\
    Example:\n  squall diff results/latest/shrunk results/latest/shrunk/without-1.json")]
pub(super) struct DiffCommand {
    /// The first run, as a result directory or plan.json; events unique to it are marked with -
    first: PathBuf,
    /// The second run; events unique to it are marked with +
    second: PathBuf,
    /// The maximum number of differing events to show
    #[arg(long, value_name = "N", default_value = "40")]
    events: usize,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    program: ProgramFlag,
}

impl DiffCommand {
    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let load = |path: &Path| {
            ShownRun::new(system, &self.program, &find_run(&console, &default_results(), Some(path))?)
        };
        let (first, second) = (load(&self.first)?, load(&self.second)?);
        if let Some(exit) = first.print_difference().or_else(|| second.print_difference()) {
            return Ok(exit);
        }
        let found = difference(&first.events(), &second.events(), self.events);
        let verdicts = [first.outcome.verdict(), second.outcome.verdict()];
        if self.output.json {
            console.json(&serde_json::json!({ "schema": 1, "verdicts": verdicts, "difference": found }))?;
        } else if found.different == 0 {
            console.text(&format!("Both runs have the same {} events.\n", found.common))?;
        } else {
            let (one, other) = (self.first.display(), self.second.display());
            console.text(&format!("- {one}: {}\n+ {other}: {}\n{found}\n", verdicts[0], verdicts[1]))?;
            found.events.iter().try_for_each(|event| console.text(&format!("{event}\n")))?;
            if found.different > found.events.len() as u64 {
                console.text(&format!("… --events {} shows all\n", found.different))?;
            }
        }
        Ok(if found.different == 0 { Exit::Valid } else { Exit::Invalid })
    }
}
