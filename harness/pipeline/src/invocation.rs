//! The shell commands that Squall offers for a system under test, such as the one that replays a run.

use squall_engine::trial::run_summary::{OwnSystem, shell_quote, squall_command};

/// The way in which a shell command names a system under test. By default, it needs no name.
#[derive(Clone, Debug, Default)]
pub struct Invocation(Option<OwnSystem>);

impl Invocation {
    /// Returns the invocation of a system that this command of a test creates.
    pub fn by_test(command: String) -> Self {
        Self(Some(OwnSystem::Test(command)))
    }

    /// Returns the invocation of programs that these options of squall name.
    #[cfg(feature = "programs")]
    pub(crate) fn by_options(options: String) -> Self {
        Self(Some(OwnSystem::Programs(options)))
    }

    /// Returns the test or the options that name the system, if it needs a name.
    #[cfg(all(feature = "built-in", feature = "programs"))]
    pub(crate) fn own_system(&self) -> Option<&OwnSystem> {
        self.0.as_ref()
    }

    /// Returns the shell command that executes a command of squall on the system, such as `run --seed 7`.
    pub fn command(&self, words: &str) -> String {
        self.0.as_ref().map_or_else(|| squall_command(words), |system| system.command(words))
    }

    /// Returns the shell command that repeats a stored run. `path` is its directory or its plan.
    pub fn replay(&self, path: &str) -> String {
        match &self.0 {
            Some(OwnSystem::Test(test)) => format!("SQUALL_REPLAY={} {test}", shell_quote(path)),
            _ => self.command(&format!("replay {}", shell_quote(path))),
        }
    }

    /// Returns the last lines of a message about a stored run: its report, and the command that repeats it.
    pub fn links(&self, folder: &str) -> String {
        format!("\n  report:    {folder}/report.html\n  replay:    {}", self.replay(folder))
    }
}

/// The variable that `squall test` sets for the tests, so that they offer this command for replays.
pub const PATCHED_VARIABLE: &str = "SQUALL_PATCHED_TOKIO";
