//! Turns the command of a project's existing tests into a client program of the `application` workload.

use std::path::{Path, PathBuf};

use crate::client_protocol::{ClientProtocol, CommandLine};
use crate::placeholders::{ConfigError, literal};
use crate::role::Role;

/// The directory in the clients' sandbox that holds Squall's plugin for pytest.
pub const PYTEST_PLUGINS: &str = "/squall/pytest";
/// The scripts take the directory and the command.
const WHOLE_COMMAND: &str = include_str!("test_suite/whole_command.sh");
const PYTEST: &str = include_str!("test_suite/pytest.sh");

/// A project's own tests.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TestSuite {
    /// The shell command.
    command: String,
    /// The directory in which it runs.
    directory: PathBuf,
}

impl TestSuite {
    pub(crate) fn new(command: &str, directory: &Path) -> Self {
        Self { command: command.into(), directory: directory.into() }
    }

    pub(crate) fn command(&self) -> &str {
        &self.command
    }

    /// Returns true if the command does nothing but run pytest, so that each test can be an operation of its own.
    pub fn is_pytest(&self) -> bool {
        let words = shlex::split(&self.command).unwrap_or_default();
        let mut commands: Vec<_> = words.split(|word| word == "&&").collect();
        let last = commands.pop().unwrap_or_default();
        let prepares = |command: &&[String]| {
            command.first().is_some_and(|word| ["cd", ".", "export"].contains(&word.as_str()))
        };
        commands.iter().all(prepares)
            && last.iter().any(|word| Path::new(word).ends_with("pytest"))
            && !words.iter().any(|word| word.contains([';', '|']))
            && !self.command.trim().contains('\n')
    }

    /// Returns the client that runs the tests.
    pub(crate) fn client(&self) -> Result<ClientProtocol, ConfigError> {
        if shlex::split(&self.command).is_none_or(|words| words.is_empty()) {
            let words = format!("the test command is empty or has an unclosed quote: {}", self.command);
            return Err(ConfigError("test_command".into(), words));
        }
        let (script, command) = if self.is_pytest() {
            (PYTEST, self.command.replace("PYTHONPATH=", &format!("PYTHONPATH={PYTEST_PLUGINS}:")))
        } else {
            (WHOLE_COMMAND, self.command.clone())
        };
        // The space keeps a command such as `test.sh` from being replaced with the path of that file.
        let words = ["sh", "-c", script, "tests", &self.directory.to_string_lossy(), &format!("{command} ")];
        let command = CommandLine::new(words.map(literal).into()).expect("it has words");
        Ok(ClientProtocol::Command { command, cas: None })
    }
}

/// Lets a service that publishes a port serve the tests, unless the file has chosen one. Returns its port, if it has any.
pub(crate) fn choose_served_role(roles: &mut [Role]) -> Option<u16> {
    let has_choice = roles.iter().any(|role| role.is_client_facing);
    let candidates =
        roles.iter_mut().filter(|role| role.has_faults && (role.is_client_facing || !has_choice));
    let with_port = |role: &Role| role.published_ports.iter().copied().min_by_key(|port| !port.may_be_http);
    let (port, role) = candidates
        .filter_map(|role| Some((with_port(role)?, role)))
        .min_by_key(|(port, _)| !port.may_be_http)?;
    role.is_client_facing = true;
    Some(port.number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_ends_with_pytest_is_split_into_tests() {
        let is_pytest = |command: &&str| TestSuite::new(command, Path::new(".")).is_pytest();
        let split = ["pytest tests/", "A=1 venv/bin/pytest -k 'a or b'", "cd api && python -m pytest"];
        let whole = [
            "npm test",
            "pytest && ./more.sh",
            "./seed.sh && pytest",
            "pytest; true",
            "pytest | tee log",
            "pytest\nmake",
        ];
        assert!(split.iter().all(is_pytest) && !whole.iter().any(is_pytest));
    }
}
