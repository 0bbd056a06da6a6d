//! The lifecycle of a server, as the file of its cluster describes it: from the setup of its disk to the restart after an exit.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clients::client_protocol::Words;
use crate::cluster::leader::LeaderSign;
use crate::cluster::maintenance::Maintenance;
use crate::cluster::operator::Operator;

/// A command that runs on a node until it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// The check whether a server is ready.
    Ready,
    /// The same check, when the faults of the workload `health` have ended.
    Recheck,
    /// The step after the cluster has formed.
    AfterStart,
}

impl Task {
    /// Returns the key of the cluster's file.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Ready | Self::Recheck => "ready",
            Self::AfterStart => "after_start",
        }
    }
}

/// The times of a command that may be repeated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// The time that an attempt may take.
    pub(crate) limit: Duration,
    /// The time between two attempts.
    pub(crate) pause: Duration,
}

/// The usual times of a check of readiness, and those of the commands of an operator.
pub(crate) const CHECK: Pace = Pace { limit: Duration::from_secs(5), pause: Duration::from_millis(200) };

/// A command that succeeds when a node is ready.
#[derive(Clone, Debug)]
pub(crate) struct ReadyCheck {
    pub(crate) command: Words,
    pub(crate) pace: Pace,
    /// The time from the start of the node to the first attempt.
    pub(crate) delay: Duration,
    /// The time that it adds to the usual one in which the cluster must be ready.
    pub(crate) patience: Duration,
}

impl ReadyCheck {
    pub(crate) fn new(command: Words) -> Self {
        Self { command, pace: CHECK, delay: Duration::ZERO, patience: Duration::ZERO }
    }
}

/// The lifecycle of the servers of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct LifeCycle {
    /// The templates of the files with which a disk begins, by their paths there.
    pub(crate) files: BTreeMap<String, String>,
    pub(crate) setup: Option<Words>,
    pub(crate) sidecars: Vec<Words>,
    pub(crate) after_start: Option<Words>,
    /// The time in which the cluster must be ready. `None` if clients and faults do not wait for that.
    pub(crate) ready_timeout: Option<Duration>,
    pub(crate) leader: Option<LeaderSign>,
    pub(crate) operator: Operator,
    pub(crate) maintenance: Maintenance,
}

impl LifeCycle {
    pub(crate) fn commands(&self) -> impl Iterator<Item = &Words> {
        self.before_ready().chain(self.after_ready())
    }

    /// Returns the commands that run before a server is ready.
    pub(crate) fn before_ready(&self) -> impl Iterator<Item = &Words> {
        self.setup.iter().chain(&self.sidecars)
    }

    pub(crate) fn after_ready(&self) -> impl Iterator<Item = &Words> {
        let leader =
            if let Some(LeaderSign::Command { command }) = &self.leader { Some(command) } else { None };
        self.after_start
            .iter()
            .chain(leader)
            .chain(self.operator.commands())
            .chain(self.maintenance.commands())
    }
}
