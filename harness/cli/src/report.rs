//! `squall report`: regenerates the report of a stored run.

use std::path::Path;

use clap::Args;
use squall_files::FileKind;
use squall_files::results::{below, check_output, ensure_different, write_file};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::report::{Shrinking, decode_messages, run_page};

use super::console::print_line;
use super::exit::Exit;
use super::flags::OutputFlags;
use super::open::OpenFlag;
use super::program_flag::ProgramFlag;
use super::result_path::{RunArgument, default_results};
use super::shown_run::ShownRun;
use crate::output_file::OutputFile;

/// Regenerate the HTML report of a stored run
#[derive(Args, Debug)]
pub(super) struct ReportCommand {
    #[command(flatten)]
    run: RunArgument,
    /// The file to write [default: report.html in the run's result directory]
    #[arg(long, short, value_name = "FILE", visible_alias = "output")]
    #[arg(value_parser = OutputFile::parser(FileKind::Page))]
    output_file: Option<OutputFile>,
    /// Label messages with this command, which reads one JSON line per payload and prints one line with its type
    #[arg(long, value_name = "COMMAND")]
    decoder: Option<String>,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    open: OpenFlag,
    #[command(flatten)]
    program: ProgramFlag,
}

impl ReportCommand {
    pub(super) fn execute(mut self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let stored = self.run.find(&console, &default_results(), &mut self.program)?;
        let mut run = ShownRun::new(system, &self.program, &stored)?;

        let directory = run.path.parent().unwrap_or(Path::new(""));
        // Do not overwrite the original report, which has more detail than the partial stored files.
        let name = if run.is_partial && below(directory, "report.html")?.try_exists()? {
            "report-partial.html"
        } else {
            "report.html"
        };
        let path = self.output_file.map_or_else(|| below(directory, name), |file| Ok(file.path))?;
        ensure_different(&path, &run.path)?;
        check_output(&path, FileKind::Page)?;
        if let Some(exit) = run.print_difference() {
            print_line("the report was not written, because it would show a different run");
            return Ok(exit);
        }

        if let Some(command) = &self.decoder {
            decode_messages(command, &mut run.outcome)?;
        }

        let has_shrunk_run = run.record.is_some() && below(directory, "shrunk")?.is_dir();
        let shrinking = if has_shrunk_run { Shrinking::Original } else { Shrinking::None };
        write_file(
            &path,
            FileKind::Page,
            run_page(
                &run.plan,
                &run.outcome,
                run.explanation(),
                shrinking,
                &run.replay,
                run.programs.as_deref(),
            )
            .as_bytes(),
        )?;
        self.open.show(&path);
        console.say_verbatim(format!("report: {}", path.display()));
        if self.output.json {
            console.json(&serde_json::json!({ "schema": 1, "report": path.display().to_string() }))?;
        }
        Ok(Exit::Valid)
    }
}
