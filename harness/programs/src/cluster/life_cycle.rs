//! The life cycle of a server, as the file of its cluster describes it: from the setup of its disk to the restart after an exit.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clients::client_protocol::Words;
use crate::cluster::leader::LeaderSign;
use crate::cluster::maintenance::Maintenance;
use crate::cluster::operator::Operator;

/// A command that runs on a node until it succeeds, before clients and faults begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// The check whether a server is ready.
    Ready,
    /// The step after the cluster has formed.
    AfterStart,
}

impl Task {
    /// Returns the key of the cluster's file.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::AfterStart => "after_start",
        }
    }
}

/// The life cycle of the servers of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct LifeCycle {
    /// The templates of the files with which a disk begins, by their paths there.
    pub(crate) files: BTreeMap<String, String>,
    pub(crate) setup: Option<Words>,
    pub(crate) sidecars: Vec<Words>,
    pub(crate) ready: Option<Words>,
    pub(crate) after_start: Option<Words>,
    /// The time in which the cluster must be ready. `None` if clients and faults do not wait for that.
    pub(crate) ready_timeout: Option<Duration>,
    /// True if a process starts again after it has ended by itself.
    pub(crate) restarts: bool,
    pub(crate) leader: Option<LeaderSign>,
    pub(crate) operator: Operator,
    pub(crate) maintenance: Maintenance,
}

impl LifeCycle {
    pub(crate) fn command(&self, task: Task) -> Option<&Words> {
        match task {
            Task::Ready => self.ready.as_ref(),
            Task::AfterStart => self.after_start.as_ref(),
        }
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &Words> {
        let leader =
            if let Some(LeaderSign::Command { command }) = &self.leader { Some(command) } else { None };
        let own = self.setup.iter().chain(&self.sidecars).chain(&self.ready).chain(&self.after_start);
        own.chain(leader).chain(self.operator.commands()).chain(self.maintenance.commands())
    }
}
