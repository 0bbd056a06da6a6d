//! Simulated operator actions: the cluster file's `[operator]` table, and the steps that each action performs on a
//! node.
//!
//! Once started, an action runs to completion, even across node crashes, so that the cluster is fully restored.

use serde::Deserialize;
use squall_engine::nemesis::Action;

use crate::client_protocol::CommandLine;
use crate::shutdown::{self, Shutdown, StopRequest};

/// The administrative commands in the `[operator]` table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operator {
    /// A signal such as `"SIGINT"`, or a command that shuts the server down gracefully. Default: the container's stop
    /// signal, or `"SIGTERM"`.
    pub stop: Option<CommandLine>,
    /// How long a server may take to shut down before it is killed, in simulated seconds (at most 600). Default: 5, or
    /// 10 for a container.
    pub stop_grace_period_s: Option<u32>,
    /// The command that transfers the leadership.
    pub transfer: Option<CommandLine>,
    /// The command that removes the server from the cluster.
    pub remove: Option<CommandLine>,
    /// The command that adds the stopped server back.
    pub add: Option<CommandLine>,
    /// The command that starts the server after an upgrade.
    pub upgrade: Option<CommandLine>,
}

impl Operator {
    /// Returns the operator actions that have a command configured.
    pub fn actions(&self) -> Vec<Action> {
        let commands = [&self.stop, &self.transfer, &self.remove, &self.upgrade];
        Action::ALL
            .into_iter()
            .zip(commands)
            .filter(|(_, command)| command.is_some())
            .map(|(action, _)| action)
            .collect()
    }

    /// Fills in the shutdown settings that a role lacks. A role without clients runs another program, so it takes only a
    /// signal, and only if it has none of its own.
    pub(crate) fn complete(&self, own: &mut Shutdown, is_client_facing: bool) {
        let request = self.stop.as_ref().and_then(|stop| StopRequest::parse(stop).ok());
        let applies =
            is_client_facing || own.own_signal.is_none() && matches!(request, Some(StopRequest::Signal(_)));
        if applies && own.configured.is_none() {
            own.configured = request;
        }
        own.grace_period =
            own.grace_period.or(shutdown::grace_period(self.stop_grace_period_s).unwrap_or(None));
    }

    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let stop =
            self.stop.iter().filter(|stop| !matches!(StopRequest::parse(stop), Ok(StopRequest::Signal(_))));
        stop.chain(&self.transfer).chain(&self.remove).chain(&self.add).chain(&self.upgrade)
    }

    /// Validates the `[operator]` table. Returns an error message, or `None` if it is valid.
    pub fn mistake(&self) -> Option<String> {
        let stop = self.stop.as_ref().and_then(|stop| StopRequest::parse(stop).err());
        if let Some(mistake) = stop.or(shutdown::grace_period(self.stop_grace_period_s).err()) {
            return Some(mistake);
        }
        (self.remove.is_some() != self.add.is_some())
            .then(|| "a server that is removed must be added again; give both `remove` and `add`".into())
    }
}
