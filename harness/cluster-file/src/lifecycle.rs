//! The server lifecycle as configured in the cluster file, from disk setup to restarting after an exit.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::client_protocol::CommandLine;
use crate::leader::LeaderDetection;
use crate::maintenance::Maintenance;
use crate::operator::Operator;

/// A command that is retried on a node until it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// The server's readiness check.
    Ready,
    /// The readiness check, repeated after faults end.
    Recheck,
    /// The `after_start` command, which runs once the cluster has formed.
    AfterStart,
}

impl Task {
    /// Returns the cluster file key that configures this task.
    pub fn key(self) -> &'static str {
        match self {
            Self::Ready | Self::Recheck => "ready",
            Self::AfterStart => "after_start",
        }
    }
}

/// The timeout and retry interval for a command.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// The timeout for each attempt.
    pub limit: Duration,
    /// The delay between attempts.
    pub pause: Duration,
}

/// The default timeout and retry interval for readiness checks and operator commands.
pub const CHECK: RetryPolicy =
    RetryPolicy { limit: Duration::from_secs(5), pause: Duration::from_millis(200) };

/// A command that succeeds when a node is ready.
#[derive(Clone, Debug)]
pub struct ReadyCheck {
    pub command: CommandLine,
    /// The same check with the `SHELL` of its image, if it has one.
    pub in_image_shell: Option<CommandLine>,
    pub retry_policy: RetryPolicy,
    /// The delay between node startup and the first readiness check.
    pub delay: Duration,
    /// The time that the service declares it needs for each start.
    pub start_period: Duration,
    /// The start period plus the time for all retries. It extends the default readiness and recovery timeouts.
    pub startup_grace: Duration,
}

impl ReadyCheck {
    pub fn new(command: CommandLine) -> Self {
        Self {
            command,
            in_image_shell: None,
            retry_policy: CHECK,
            delay: Duration::ZERO,
            start_period: Duration::ZERO,
            startup_grace: Duration::ZERO,
        }
    }
}

/// The files and commands used to set up, start and operate a cluster's servers.
#[derive(Clone, Debug)]
pub struct Lifecycle {
    /// Templates for each disk's initial files, keyed by path.
    pub files: BTreeMap<String, String>,
    /// The host files from which `files` were read.
    pub templates: Vec<PathBuf>,
    /// The setup of the servers whose role has none of its own.
    pub setup: Option<CommandLine>,
    pub sidecars: Vec<CommandLine>,
    pub after_start: Option<CommandLine>,
    /// The timeout for the cluster to become ready. `None` if clients and faults do not wait for readiness.
    pub ready_timeout: Option<Duration>,
    pub leader: Option<LeaderDetection>,
    pub operator: Operator,
    pub maintenance: Maintenance,
}

impl Lifecycle {
    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        self.before_ready().chain(self.after_ready())
    }

    /// Returns the commands that run before a server is ready.
    pub fn before_ready(&self) -> impl Iterator<Item = &CommandLine> {
        self.setup.iter().chain(&self.sidecars)
    }

    pub fn after_ready(&self) -> impl Iterator<Item = &CommandLine> {
        let leader =
            if let Some(LeaderDetection::Command { command }) = &self.leader { Some(command) } else { None };
        self.after_start
            .iter()
            .chain(leader)
            .chain(self.operator.commands())
            .chain(self.maintenance.commands())
    }
}
