//! Simulated operator actions: the cluster file's `[operator]` table, and the steps that each action performs on a
//! node.
//!
//! Once started, an action runs to completion, even across node crashes, so that the cluster is fully restored.

use std::collections::{BTreeSet, VecDeque};

use serde::Deserialize;
use squall_engine::nemesis::{Action, FaultId};

use crate::clients::client_protocol::CommandLine;

/// The signals that `stop` accepts instead of a command, with their Linux signal numbers.
const SIGNALS: [(&str, i32); 3] = [("SIGINT", 2), ("SIGQUIT", 3), ("SIGTERM", 15)];

/// The administrative commands in the `[operator]` table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Operator {
    pub(crate) stop: Option<CommandLine>,
    pub(crate) transfer: Option<CommandLine>,
    pub(crate) remove: Option<CommandLine>,
    pub(crate) add: Option<CommandLine>,
    /// The command that starts the server after an upgrade.
    pub(crate) upgrade: Option<CommandLine>,
}

impl Operator {
    /// Returns the operator actions that have a command configured.
    pub(crate) fn actions(&self) -> Vec<Action> {
        let commands = [&self.stop, &self.transfer, &self.remove, &self.upgrade];
        Action::ALL
            .into_iter()
            .zip(commands)
            .filter(|(_, command)| command.is_some())
            .map(|(action, _)| action)
            .collect()
    }

    /// Returns the signal number if `stop` specifies a signal rather than a command.
    pub(crate) fn signal(&self) -> Option<i32> {
        let words = self.stop.as_ref()?.words();
        SIGNALS.into_iter().find(|(name, _)| words == [*name]).map(|(_, number)| number)
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        let stop = self.stop.iter().filter(|_| self.signal().is_none());
        stop.chain(&self.transfer).chain(&self.remove).chain(&self.add).chain(&self.upgrade)
    }

    /// Validates the `[operator]` table. Returns an error message, or `None` if it is valid.
    pub(crate) fn mistake(&self) -> Option<String> {
        let stop = self.stop.as_ref().map(|stop| &stop.words()[0]);
        if let Some(name) = stop.filter(|word| word.starts_with("SIG") && self.signal().is_none()) {
            return Some(format!("stop cannot be {name}; write SIGTERM, SIGINT, SIGQUIT or a command"));
        }
        (self.remove.is_some() != self.add.is_some())
            .then(|| "a server that is removed must be added again; give both `remove` and `add`".into())
    }
}

/// One step of an operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Runs the `transfer` command once.
    Transfer,
    /// Retries the `remove` command until it succeeds. The server may exit in the meantime.
    Remove,
    /// Asks the server to shut down, and kills it if it does not.
    Stop,
    /// Keeps the server stopped until the given fault ends.
    Hold(FaultId),
    /// Retries the `add` command until it succeeds, while the server is stopped.
    Add,
    /// Replaces the server command with the `upgrade` command.
    Upgrade,
    /// Counts the action as successful, unless one of its steps has failed.
    End,
}

/// The queue of pending operator steps for a node.
#[derive(Debug, Default)]
pub(crate) struct OperatorQueue {
    steps: VecDeque<Step>,
    /// The faults whose operator actions are in progress.
    active: BTreeSet<FaultId>,
    pub(crate) is_upgraded: bool,
    /// True if a step of the current action has failed.
    has_failed: bool,
    /// The number of actions that have started, and that have succeeded.
    pub(crate) begun: u64,
    pub(crate) succeeded: u64,
}

impl OperatorQueue {
    /// Queues the steps of an action. Returns false if they are already queued for this fault.
    pub(crate) fn begin(&mut self, fault: FaultId, action: Action) -> bool {
        let steps: &[Step] = match action {
            Action::Transfer => &[Step::Transfer],
            Action::Rejoin => &[Step::Remove, Step::Stop, Step::Hold(fault), Step::Add],
            Action::Upgrade => &[Step::Stop, Step::Upgrade, Step::Hold(fault)],
            _ => &[Step::Stop, Step::Hold(fault)],
        };
        let is_new = self.active.insert(fault);
        if is_new {
            self.steps.extend(steps);
            self.steps.push_back(Step::End);
            self.begun += 1;
        }
        is_new
    }

    pub(crate) fn end(&mut self, fault: FaultId) {
        self.active.remove(&fault);
    }

    /// Applies any steps that complete immediately, and returns the first one that does not.
    pub(crate) fn step(&mut self) -> Option<Step> {
        loop {
            match *self.steps.front()? {
                Step::Upgrade => self.is_upgraded = true,
                Step::End => self.succeeded += u64::from(!std::mem::take(&mut self.has_failed)),
                Step::Hold(fault) if !self.active.contains(&fault) => {}
                step => return Some(step),
            }
            self.finish_step(true);
        }
    }

    pub(crate) fn finish_step(&mut self, has_succeeded: bool) {
        self.has_failed |= !has_succeeded;
        self.steps.pop_front();
    }
}
