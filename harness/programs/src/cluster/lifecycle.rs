//! The server lifecycle as configured in the cluster file, from disk setup to restarting after an exit.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clients::client_protocol::CommandLine;
use crate::cluster::leader::LeaderDetection;
use crate::cluster::maintenance::Maintenance;
use crate::cluster::operator::Operator;

/// A command that is retried on a node until it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// The server's readiness check.
    Ready,
    /// The readiness check, repeated after faults end in the `health` workload.
    Recheck,
    /// The `after_start` command, which runs once the cluster has formed.
    AfterStart,
}

impl Task {
    /// Returns the cluster file key that configures this task.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Ready | Self::Recheck => "ready",
            Self::AfterStart => "after_start",
        }
    }
}

/// The timeout and retry interval for a command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryPolicy {
    /// The timeout for each attempt.
    pub(crate) limit: Duration,
    /// The delay between attempts.
    pub(crate) pause: Duration,
}

/// The default timeout and retry interval for readiness checks and operator commands.
pub(crate) const CHECK: RetryPolicy =
    RetryPolicy { limit: Duration::from_secs(5), pause: Duration::from_millis(200) };

/// A command that succeeds when a node is ready.
#[derive(Clone, Debug)]
pub(crate) struct ReadyCheck {
    pub(crate) command: CommandLine,
    pub(crate) retry_policy: RetryPolicy,
    /// The delay between node startup and the first readiness check.
    pub(crate) delay: Duration,
    /// The time that the service declares it needs for each start.
    pub(crate) start_period: Duration,
    /// The start period plus the time for all retries. It extends the default readiness and recovery timeouts.
    pub(crate) startup_grace: Duration,
}

impl ReadyCheck {
    pub(crate) fn new(command: CommandLine) -> Self {
        Self {
            command,
            retry_policy: CHECK,
            delay: Duration::ZERO,
            start_period: Duration::ZERO,
            startup_grace: Duration::ZERO,
        }
    }
}

/// The files and commands used to set up, start and operate a cluster's servers.
#[derive(Clone, Debug)]
pub(crate) struct Lifecycle {
    /// Templates for each disk's initial files, keyed by path.
    pub(crate) files: BTreeMap<String, String>,
    pub(crate) setup: Option<CommandLine>,
    pub(crate) sidecars: Vec<CommandLine>,
    pub(crate) after_start: Option<CommandLine>,
    /// The timeout for the cluster to become ready. `None` if clients and faults do not wait for readiness.
    pub(crate) ready_timeout: Option<Duration>,
    pub(crate) leader: Option<LeaderDetection>,
    pub(crate) operator: Operator,
    pub(crate) maintenance: Maintenance,
}

impl Lifecycle {
    pub(crate) fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        self.before_ready().chain(self.after_ready())
    }

    /// Returns the commands that run before a server is ready.
    pub(crate) fn before_ready(&self) -> impl Iterator<Item = &CommandLine> {
        self.setup.iter().chain(&self.sidecars)
    }

    pub(crate) fn after_ready(&self) -> impl Iterator<Item = &CommandLine> {
        let leader =
            if let Some(LeaderDetection::Command { command }) = &self.leader { Some(command) } else { None };
        self.after_start
            .iter()
            .chain(leader)
            .chain(self.operator.commands())
            .chain(self.maintenance.commands())
    }
}
