//! `squall report`: writes the report of a stored run again, by running its plan.

use std::path::{Path, PathBuf};

use clap::Args;

use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::report::{Shrinking, report_page};
use squall_pipeline::store::{below, ensure_different, write_file};

use super::console::print_line;
use super::exit::Exit;
use super::flags::OutputFlags;
use super::open::OpenFlag;
use super::program_flag::ProgramFlag;
use super::traced_run::TracedRun;

/// Write the HTML report of a stored run again
#[derive(Args, Debug)]
pub(super) struct ReportCommand {
    /// The run: its directory of results, or its plan.json (the file with its seed, faults and operations)
    #[arg(value_name = "PATH")]
    path: PathBuf,
    /// The file to write [default: report.html in the directory of the run]
    #[arg(long, short, value_name = "FILE")]
    output_file: Option<PathBuf>,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    open: OpenFlag,
    #[command(flatten)]
    program: ProgramFlag,
}

impl ReportCommand {
    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let system = self.program.system_of(system, &self.path)?;
        let run = TracedRun::new(&system, &self.path)?;
        let stored = &run.stored;
        let folder = stored.path.parent().unwrap_or(Path::new(""));
        let path = self.output_file.map_or_else(|| below(folder, "report.html"), Ok)?;
        ensure_different(&path, &stored.path)?;
        if let Some(exit) = run.print_difference() {
            print_line("the report was not written, because it would show another run");
            return Ok(exit);
        }
        let replay = stored.experiment.system().invocation().replay(&self.path.display().to_string());
        let has_shrunk_run = stored.folder.is_some() && below(folder, "shrunk")?.is_dir();
        let shrinking = if has_shrunk_run { Shrinking::Original } else { Shrinking::None };
        write_file(
            &path,
            report_page(&stored.plan, &run.outcome, run.story(), shrinking, &replay).as_bytes(),
        )?;
        self.open.show(&path);
        console.say(format!("report: {}", path.display()));
        if self.output.json {
            console.json(&serde_json::json!({ "schema": 1, "report": path.display().to_string() }))?;
        }
        Ok(Exit::Valid)
    }
}
