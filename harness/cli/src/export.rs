//! `squall export`: writes the events of a run for other tools.

use clap::{Args, ValueEnum};
use squall_files::FileKind;
use squall_files::results::ensure_different;
use squall_pipeline::experiment::TestedSystem;
use squall_report::{event_lines, perfetto};

use super::console::Console;
use super::exit::Exit;
use super::program_flag::ProgramFlag;
use super::result_path::{RunArgument, default_results};
use super::shown_run::ShownRun;
use crate::output_file::OutputFile;

/// Write all events of a stored run for other tools, such as a trace viewer
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  squall export --to perfetto -o trace.json")]
pub(super) struct ExportCommand {
    #[command(flatten)]
    run: RunArgument,
    /// The format to write
    #[arg(long, value_enum, value_name = "FORMAT")]
    to: ExportFormat,
    /// The file to write [default: stdout]
    #[arg(long, short, value_name = "FILE", visible_alias = "output")]
    #[arg(value_parser = OutputFile::parser(FileKind::Export))]
    output_file: Option<OutputFile>,
    #[command(flatten)]
    program: ProgramFlag,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ExportFormat {
    /// A Perfetto JSON trace, with a track per node and an arrow per message
    Perfetto,
    /// JSON Lines, with one object per event
    Jsonl,
}

impl ExportCommand {
    pub(super) fn execute(mut self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = Console::new(false, false);
        let path = self.run.find(&console, &default_results(), &mut self.program)?;
        let run = ShownRun::new(system, &self.program, &path)?;
        if let Some(exit) = run.print_difference() {
            return Ok(exit);
        }
        let events = run.events();
        // The notes report whether the trace was truncated.
        run.outcome.remarks().iter().for_each(|note| console.say(note));
        let text = match self.to {
            ExportFormat::Perfetto => perfetto(&events),
            ExportFormat::Jsonl => event_lines(&events),
        };
        match &self.output_file {
            Some(file) => ensure_different(&file.path, &run.path).and_then(|()| file.write(&text))?,
            None => console.data(&text)?,
        }
        Ok(Exit::Valid)
    }
}
