//! A program to start, the ways in which that can fail, and the ways in which a program ends.

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command as Process;

use crate::container::Account;

/// The simulated wall clock at the start of a run, in seconds since 1970.
pub const EPOCH_S: u64 = 1_700_000_000;

/// A program to start, with its arguments, its environment and its directory.
///
/// The program gets no other environment variables than those of its command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    pub(crate) program: OsString,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) folder: PathBuf,
    pub(crate) memory_bytes_max: u64,
    pub(crate) account: Account,
    pub(crate) stalls_anywhere: bool,
}

/// The memory that a program may use if its command says nothing else.
const MEMORY_BYTES_MAX: u64 = 4 << 30;

impl Command {
    /// Returns the command for a program, by its path or by a name that is looked up in `PATH`.
    pub fn new(program: impl Into<OsString>) -> Self {
        let (arguments, environment) = (Vec::new(), Vec::new());
        let folder = PathBuf::from(".");
        let memory_bytes_max = MEMORY_BYTES_MAX;
        Self {
            program: program.into(),
            arguments,
            environment,
            folder,
            memory_bytes_max,
            account: Account::default(),
            stalls_anywhere: false,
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

    /// Adds a directory at the end of a variable that lists directories, such as `PATH`.
    #[must_use]
    pub fn append_path(mut self, name: &str, directory: &std::path::Path) -> Self {
        let Some((_, list)) = self.environment.iter_mut().rfind(|(known, _)| known == name) else {
            return self.env(name, directory);
        };
        list.push(":");
        list.push(directory);
        self
    }

    /// Sets the directory in which the program starts; the current one by default.
    #[must_use]
    pub fn folder(mut self, folder: impl Into<PathBuf>) -> Self {
        self.folder = folder.into();
        self
    }

    /// Sets the memory that the program may use with its children; 4 GiB by default. A program that uses more is ended.
    #[must_use]
    pub fn memory_max(mut self, bytes: u64) -> Self {
        self.memory_bytes_max = bytes;
        self
    }

    /// Sets the user that the program has in a container.
    #[doc(hidden)]
    #[must_use]
    pub fn account(self, account: Account) -> Self {
        Self { account, ..self }
    }

    /// Sets whether a fault may stall a thread at a call of any kind. The program then stops more often.
    #[doc(hidden)]
    #[must_use]
    pub fn stalling_anywhere(self, stalls_anywhere: bool) -> Self {
        Self { stalls_anywhere, ..self }
    }

    /// Returns the command for the operating system, which starts the program outside of simulated time.
    pub fn to_process(&self) -> Process {
        let mut process = Process::new(&self.program);
        process.args(&self.arguments).env_clear().current_dir(&self.folder);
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
        /// The program as the command names it.
        program: String,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The command has a zero byte in an argument, in a variable or in its directory.
    #[error("cannot start {program}: its command contains a zero byte")]
    ZeroByte {
        /// The program as the command names it.
        program: String,
    },
    /// This machine does not let one process trace another.
    #[error("this machine cannot run programs in simulated time: {0}")]
    Untraceable(String),
}

/// Something that a program has sent to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// It has opened a connection, which ends at its relay.
    Connection {
        /// The node that has the address.
        node: u32,
        /// The address that the program wanted to reach.
        to: SocketAddr,
    },
    /// It has sent a datagram, which has gone nowhere yet.
    Datagram {
        /// The node that has the address.
        node: u32,
        /// The address of the program's socket.
        from: SocketAddr,
        /// The address that the program wanted to reach.
        to: SocketAddr,
        /// The content.
        bytes: Vec<u8>,
    },
}

/// The way in which a program ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// It exited with this code.
    Exited(i32),
    /// It was ended by a signal with this number.
    Killed(i32),
    /// It did not come to a stop, for this reason, and was ended by its tracer.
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
