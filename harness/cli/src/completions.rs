//! `squall completions`: prints a completion script for a shell.

use clap::{Args, CommandFactory};
use clap_complete::Shell;

use super::console::Console;
use super::exit::Exit;

/// Print a completion script for a shell
#[derive(Args, Debug)]
pub(super) struct CompletionsCommand {
    /// The shell to generate completions for
    shell: Shell,
}

impl CompletionsCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut super::Cli::command(), "squall", &mut script);
        Console::new(false, false).data(&String::from_utf8(script)?)?;
        Ok(Exit::Valid)
    }
}
