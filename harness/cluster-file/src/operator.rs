//! Simulated operator actions: the cluster file's `[operator]` table, and the steps that each action performs on a
//! node.
//!
//! Once started, an action runs to completion, even across node crashes, so that the cluster is fully restored.

use serde::Deserialize;
use squall_engine::nemesis::Action;

use crate::client_protocol::CommandLine;

/// The signals that `stop` accepts instead of a command, with their Linux signal numbers.
const SIGNALS: [(&str, i32); 3] = [("SIGINT", 2), ("SIGQUIT", 3), ("SIGTERM", 15)];

/// The administrative commands in the `[operator]` table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operator {
    /// `"SIGTERM"`, `"SIGINT"`, `"SIGQUIT"` or a command that shuts the server down gracefully.
    pub stop: Option<CommandLine>,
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

    /// Returns the signal number if `stop` specifies a signal rather than a command.
    pub fn signal(&self) -> Option<i32> {
        let words = self.stop.as_ref()?.words();
        SIGNALS.into_iter().find(|(name, _)| words == [*name]).map(|(_, number)| number)
    }

    pub fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let stop = self.stop.iter().filter(|_| self.signal().is_none());
        stop.chain(&self.transfer).chain(&self.remove).chain(&self.add).chain(&self.upgrade)
    }

    /// Validates the `[operator]` table. Returns an error message, or `None` if it is valid.
    pub fn mistake(&self) -> Option<String> {
        let stop = self.stop.as_ref().map(|stop| &stop.words()[0]);
        if let Some(name) = stop.filter(|word| word.starts_with("SIG") && self.signal().is_none()) {
            return Some(format!("stop cannot be {name}; write SIGTERM, SIGINT, SIGQUIT or a command"));
        }
        (self.remove.is_some() != self.add.is_some())
            .then(|| "a server that is removed must be added again; give both `remove` and `add`".into())
    }
}
