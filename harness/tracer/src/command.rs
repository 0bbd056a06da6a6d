//! The command that launches a program, along with launch errors and exit reasons.

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command as Process;

use crate::container::Account;

/// The simulated wall-clock time at the start of a run, in seconds since the Unix epoch.
pub const EPOCH_S: u64 = 1_700_000_000;

/// A program to launch, with its arguments, environment and working directory.
///
/// The program does not inherit any environment variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    pub(crate) program: OsString,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) directory: PathBuf,
    pub(crate) memory_bytes_max: u64,
    pub(crate) account: Account,
    pub(crate) has_empty_input: bool,
    pub(crate) stalls_anywhere: bool,
    pub(crate) has_fixed_file_limit: bool,
}

/// The default memory limit for a program.
const MEMORY_BYTES_MAX: u64 = 4 << 30;

impl Command {
    /// Creates a command for `program`, which is either a path or a name to look up in `PATH`.
    pub fn new(program: impl Into<OsString>) -> Self {
        let (arguments, environment) = (Vec::new(), Vec::new());
        let directory = PathBuf::from(".");
        let memory_bytes_max = MEMORY_BYTES_MAX;
        Self {
            program: program.into(),
            arguments,
            environment,
            directory,
            memory_bytes_max,
            account: Account::default(),
            has_empty_input: false,
            stalls_anywhere: false,
            has_fixed_file_limit: false,
        }
    }

    /// Adds an argument.
    #[must_use]
    pub fn arg(mut self, argument: impl Into<OsString>) -> Self {
        self.arguments.push(argument.into());
        self
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.environment.push((name.into(), value.into()));
        self
    }

    /// Removes an environment variable.
    #[must_use]
    pub fn without_env(mut self, name: &str) -> Self {
        self.environment.retain(|(known, _)| known != name);
        self
    }

    /// Appends a directory to a search path variable, such as `PATH`.
    #[must_use]
    pub fn append_path(mut self, name: &str, directory: &std::path::Path) -> Self {
        let Some((_, list)) = self.environment.iter_mut().rfind(|(known, _)| known == name) else {
            return self.env(name, directory);
        };
        list.push(":");
        list.push(directory);
        self
    }

    /// Sets the working directory. Defaults to the current directory.
    #[must_use]
    pub fn directory(mut self, directory: impl Into<PathBuf>) -> Self {
        self.directory = directory.into();
        self
    }

    /// Sets the combined memory limit for the program and its children (4 GiB by default). A program that exceeds it is
    /// killed.
    #[must_use]
    pub fn memory_max(mut self, bytes: u64) -> Self {
        self.memory_bytes_max = bytes;
        self
    }

    /// Sets the user that the program runs as in a container.
    #[must_use]
    pub fn account(self, account: Account) -> Self {
        Self { account, ..self }
    }

    /// Sets whether a fault may stall a thread at any kind of syscall. This causes more ptrace stops.
    #[must_use]
    pub fn stalling_anywhere(self, stalls_anywhere: bool) -> Self {
        Self { stalls_anywhere, ..self }
    }

    /// Sets whether the program sees the same limit on open files on every host, instead of inheriting one.
    #[must_use]
    pub fn with_fixed_file_limit(self, has_fixed_file_limit: bool) -> Self {
        Self { has_fixed_file_limit, ..self }
    }

    /// Sets whether the simulated program's stdin is `/dev/null` instead of a pipe that stays open.
    #[must_use]
    pub fn with_empty_input(self, has_empty_input: bool) -> Self {
        Self { has_empty_input, ..self }
    }

    /// Converts this to a standard library command, which runs the program outside the simulation.
    pub fn to_process(&self) -> Process {
        let mut process = Process::new(&self.program);
        process.args(&self.arguments).env_clear().current_dir(&self.directory);
        process.envs(self.environment.iter().map(|(name, value)| (name, value)));
        process
    }
}

/// The reason why a program did not start.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The operating system could not execute the program.
    #[error("cannot start {program}: {error}")]
    Start {
        /// The program name or path given in the command.
        program: String,
        /// The underlying OS error.
        error: io::Error,
    },
    /// An argument, an environment variable or the working directory contains a NUL byte.
    #[error("cannot start {program}: its command contains a zero byte")]
    ZeroByte {
        /// The program name or path given in the command.
        program: String,
    },
    /// The host does not allow one process to trace another.
    #[error("this machine cannot run programs in simulated time: {0}")]
    Untraceable(String),
}

/// Outgoing network traffic from a program to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// The program opened a connection, which was redirected to its relay.
    Connection {
        /// The node that owns the destination address.
        node: u32,
        /// The original destination address.
        to: SocketAddr,
    },
    /// The program sent a datagram, which has not been delivered yet.
    Datagram {
        /// The node that owns the destination address.
        node: u32,
        /// The address of the program's socket.
        from: SocketAddr,
        /// The original destination address.
        to: SocketAddr,
        /// The payload.
        bytes: Vec<u8>,
    },
}

/// How a program terminated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The program exited with this code.
    Exited(i32),
    /// The program was killed by this signal.
    Killed(i32),
    /// The tracer killed the program because it was stuck. The string gives the reason.
    Stuck(String),
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(code) => write!(f, "exited with code {code}"),
            Self::Killed(signal) => write!(f, "was killed by signal {signal}"),
            Self::Stuck(reason) => f.write_str(reason),
        }
    }
}
