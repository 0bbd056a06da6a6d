//! The command-line interface, with one module per subcommand. No other crate prints.
//!
//! Progress and verdicts go to stderr, and data goes to stdout. The CLI never prompts for input. Panics in Squall are
//! caught here and get their own exit code, so they cannot be mistaken for a verdict.
//!
//! To add a subcommand, create a module with a flags struct and an `execute` method, and register it in `Command`,
//! `main_for` and the groups of `help`.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports it as `crate`.

mod bench;
mod bench_servers;
mod binding;
mod check;
mod completions;
mod console;
mod coverage_flag;
mod debug_flags;
mod demo;
mod diagnosis;
mod diff;
mod doctor;
mod exit;
mod explain;
mod explore;
mod export;
mod flag_errors;
mod flags;
mod heartbeat;
mod help;
mod init;
mod job;
mod list;
mod maelstrom;
mod manual;
mod merge;
mod mutants;
mod open;
mod output_file;
mod patched_tokio;
mod program_flag;
mod progress;
mod replay;
mod report;
mod result_path;
mod run;
mod run_output;
mod shown_run;
mod shrink;
mod signals;
mod soak;
mod status_line;
mod terminal;
mod test;
mod verify;

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::workers::panic_message;
use squall_soak::soak::Panicked;

pub use check::watchdog::report_refused_memory;
pub use exit::Exit;

/// Fault injection, deterministic simulation and linearizability checking for distributed systems.
///
/// Without a command, squall runs a demo that takes less than a minute: it tests the built-in cluster under all
/// faults, then plants a bug in it, and finds and explains that bug.
#[derive(Debug, Parser)]
#[command(name = "squall", version, max_term_width = 100)]
#[command(after_help = "Examples:\n  \
    squall run --workload register --bug local-reads --seed 11 --open\n  \
    squall soak cluster.toml --budget 10m\n  \
    squall maelstrom --workload broadcast -- python3 node.py\n  \
    squall check history.edn --explain\n\n\
    Exit codes:\n  \
    0   valid: no violation was found\n  \
    1   invalid: a violation was found\n  \
    2   the command line is wrong, or a file cannot be read or written\n  \
    3   unknown: squall could not decide, for example at a time or memory limit\n  \
    4   vacuous: too little activity for a meaningful verdict\n  \
    5   not deterministic: the same plan produced two different runs\n  \
    6   a replay with another build differs from the stored run\n  \
    70  squall itself failed\n  \
    130 SIGINT ended a soak; the same command resumes it\n  \
    143 SIGTERM ended a soak; the same command resumes it")]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    Init(init::InitCommand),
    Run(run::RunCommand),
    Soak(Box<soak::SoakCommand>),
    Test(test::TestCommand),
    Maelstrom(Box<maelstrom::MaelstromCommand>),
    Explore(explore::ExploreCommand),
    Merge(merge::MergeCommand),
    Job(job::JobCommand),
    Check(check::CheckCommand),
    Verify(verify::VerifyCommand),
    Replay(replay::ReplayCommand),
    Shrink(shrink::ShrinkCommand),
    Explain(explain::ExplainCommand),
    Report(report::ReportCommand),
    Open(open::OpenCommand),
    Diff(diff::DiffCommand),
    Export(export::ExportCommand),
    Mutants(mutants::MutantsCommand),
    #[command(hide = true)]
    Bench(bench::BenchCommand),
    #[command(hide = true)]
    Binding(binding::BindingCommand),
    Doctor(doctor::DoctorCommand),
    List(list::ListCommand),
    Completions(completions::CompletionsCommand),
    Manual(manual::ManualCommand),
}

/// Returns the definition of the command line.
pub fn definition() -> clap::Command {
    help::arrange(Cli::command())
}

/// Runs the command and returns its exit code. The first argument is the name of the program.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> Exit {
    main_for(&TestedSystem::built_in(), arguments)
}

/// Runs the CLI against `system`, unless the arguments specify programs to test.
pub fn main_for(system: &TestedSystem, arguments: impl IntoIterator<Item = OsString>) -> Exit {
    let line: Vec<OsString> = arguments.into_iter().collect();
    let parsed = definition().try_get_matches_from(&line);
    let (cli, matches) = match parsed.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches))) {
        Ok(parsed) => parsed,
        Err(error) => {
            console::print_usage(
                &help::restore_spaces(&error.render().ansi().to_string()),
                error.use_stderr(),
            );
            return if error.use_stderr() { Exit::Usage } else { Exit::Valid };
        }
    };
    // The bindings read an error from the response.
    let is_binding = matches!(cli.command, Some(Command::Binding(_)));
    let checked = || if is_binding { Ok(()) } else { output_file::check_all(&matches) };
    let execute = || match cli.command {
        None => demo::run_demo(),
        Some(Command::Init(command)) => command.execute(),
        Some(Command::Run(command)) => command.execute(system),
        Some(Command::Soak(command)) => command.execute(system),
        Some(Command::Test(command)) => command.execute(&line),
        Some(Command::Maelstrom(command)) => command.execute(system),
        Some(Command::Explore(command)) => command.execute(),
        Some(Command::Merge(command)) => command.execute(system),
        Some(Command::Job(command)) => command.execute(system),
        Some(Command::Check(command)) => command.execute(),
        Some(Command::Verify(command)) => command.execute(),
        Some(Command::Replay(command)) => command.execute(system),
        Some(Command::Shrink(command)) => command.execute(system),
        Some(Command::Explain(command)) => command.execute(system),
        Some(Command::Report(command)) => command.execute(system),
        Some(Command::Open(command)) => command.execute(),
        Some(Command::Diff(command)) => command.execute(system),
        Some(Command::Export(command)) => command.execute(system),
        Some(Command::Mutants(command)) => command.execute(system),
        Some(Command::Bench(command)) => command.execute(system),
        Some(Command::Binding(command)) => command.execute(),
        Some(Command::Doctor(command)) => command.execute(),
        Some(Command::List(command)) => command.execute(),
        Some(Command::Completions(command)) => command.execute(),
        Some(Command::Manual(command)) => command.execute(),
    };
    let exit = exit_code(|| {
        checked()
            .and_then(|()| execute())
            .map_err(|error| flag_errors::reworded(&error, &matches).unwrap_or(error))
    });
    status_line::remove();
    exit
}

/// Runs a subcommand. If it fails or panics, prints the error and returns an exit code distinct from any verdict's.
fn exit_code(execute: impl FnOnce() -> anyhow::Result<Exit>) -> Exit {
    let message = match catch_unwind(AssertUnwindSafe(execute)) {
        Ok(Ok(exit)) => return exit,
        Ok(Err(error)) => match error.downcast::<Panicked>() {
            Ok(panicked) => panicked.to_string(),
            Err(error) => {
                console::print_error(&console::error_text(&error));
                // A violation determines the exit code even if the run cannot be stored.
                let is_violation = error.is::<soak::UnstoredFailure>();
                return if is_violation { Exit::Invalid } else { signals::caught().unwrap_or(Exit::Usage) };
            }
        },
        Err(panic) => panic_message(&*panic),
    };
    console::print_error(&format!(
        "squall itself failed: {message}. This is a bug in squall, not in the tested system; please \
         report it with the command and the seed"
    ));
    Exit::Internal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_definition_of_the_command_line_is_consistent() {
        definition().debug_assert();
    }

    #[test]
    fn a_panic_has_its_own_exit_code() {
        assert_eq!(exit_code(|| panic!("on purpose")), Exit::Internal);
        let elsewhere = || Panicked { task: "seed 0x1".into(), message: "elsewhere".into() };
        assert_eq!(exit_code(|| Err(elsewhere().into())), Exit::Internal);
        assert_eq!(exit_code(|| anyhow::bail!("no such file")), Exit::Usage);
        assert_eq!(exit_code(|| Ok(Exit::Vacuous)), Exit::Vacuous);
    }
}
