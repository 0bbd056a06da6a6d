//! Builds the shell commands that Squall suggests to the user, such as the command that replays a run.

use squall_engine::trial::shell_quote;

use crate::summary::{OwnSystem, squall_command};

/// The name by which the replay command on a page refers to that page. The page replaces it with its present path.
pub const PAGE: &str = "report.html";

/// How a shell command selects the system under test. The default needs no extra arguments.
#[derive(Clone, Debug, Default)]
pub struct Invocation {
    system: Option<OwnSystem>,
    /// The test command whose build includes the CLI, if that takes another one.
    with_cli: Option<OwnSystem>,
}

impl Invocation {
    /// Creates the invocation for a system that is set up by the given test command.
    pub fn by_test(command: String) -> Self {
        Self { system: Some(OwnSystem::Test(command)), with_cli: None }
    }

    /// Sets the test command for `squall` subcommands.
    #[must_use]
    pub fn with_cli(self, command: String) -> Self {
        Self { with_cli: Some(OwnSystem::Test(command)), ..self }
    }

    /// Creates the invocation for programs selected by the given `squall` options.
    #[cfg(feature = "programs")]
    pub fn by_options(options: String) -> Self {
        Self { system: Some(OwnSystem::Programs(options)), with_cli: None }
    }

    /// Adds an option to those that select a cluster of servers.
    pub(crate) fn add_option(&mut self, option: &str) {
        if let Some(OwnSystem::Programs(options)) = &mut self.system {
            *options += &format!(" {option}");
        }
    }

    /// Returns the test command or options that select the system, if any are needed.
    #[cfg(all(feature = "built-in", feature = "programs"))]
    pub fn own_system(&self) -> Option<&OwnSystem> {
        self.system.as_ref()
    }

    /// Returns true if a command needs more than its own words to select this system.
    pub fn has_arguments(&self) -> bool {
        self.system.is_some()
    }

    /// Returns the shell command that runs a `squall` subcommand, such as `run --seed 7`, on this system.
    pub fn command(&self, words: &str) -> String {
        self.with_cli
            .as_ref()
            .or(self.system.as_ref())
            .map_or_else(|| squall_command(words), |system| system.command(words))
    }

    /// Returns the shell command that replays a stored run. `path` is the run directory, the plan file or the page.
    pub fn replay(&self, path: &str) -> String {
        match &self.system {
            Some(OwnSystem::Test(test)) => format!("SQUALL_REPLAY={} {test}", shell_quote(path)),
            _ => self.command(&format!("replay {}", shell_quote(path))),
        }
    }

    /// Formats the footer of a message about a stored run: the report path and the replay command.
    pub fn links(&self, directory: &str) -> String {
        format!("\n  report:    {directory}/report.html\n  replay:    {}", self.replay(directory))
    }
}

/// The environment variable that `squall test` sets, so that tests suggest `squall test` in their replay commands.
pub const PATCHED_VARIABLE: &str = "SQUALL_PATCHED_TOKIO";
