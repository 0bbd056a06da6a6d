//! The operator of a cluster: the table `[operator]` of its file, and the steps that each action takes on a node.
//!
//! An action that has begun is carried out to its end, also across crashes of its node, so that the cluster becomes whole again.

use std::collections::{BTreeSet, VecDeque};

use serde::Deserialize;
use squall_engine::nemesis::{Action, FaultId};

use crate::clients::client_protocol::Words;

/// The signals that can stand in place of the command `stop`, with their numbers on Linux.
const SIGNALS: [(&str, i32); 3] = [("SIGINT", 2), ("SIGQUIT", 3), ("SIGTERM", 15)];

/// The commands of an operator.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Operator {
    pub(crate) stop: Option<Words>,
    pub(crate) transfer: Option<Words>,
    pub(crate) remove: Option<Words>,
    pub(crate) add: Option<Words>,
    /// The command of the server after an upgrade.
    pub(crate) upgrade: Option<Words>,
}

impl Operator {
    /// Returns the actions that the commands allow.
    pub(crate) fn actions(&self) -> Vec<Action> {
        let commands = [&self.stop, &self.transfer, &self.remove, &self.upgrade];
        Action::ALL
            .into_iter()
            .zip(commands)
            .filter(|(_, command)| command.is_some())
            .map(|(action, _)| action)
            .collect()
    }

    /// Returns the signal that stops a server, if `stop` names one.
    pub(crate) fn signal(&self) -> Option<i32> {
        let words = self.stop.as_ref()?.words();
        SIGNALS.into_iter().find(|(name, _)| words == [*name]).map(|(_, number)| number)
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &Words> {
        let stop = self.stop.iter().filter(|_| self.signal().is_none());
        stop.chain(&self.transfer).chain(&self.remove).chain(&self.add).chain(&self.upgrade)
    }

    /// Returns a sentence about a mistake in the table; `None` if there is none.
    pub(crate) fn mistake(&self) -> Option<String> {
        let stop = self.stop.as_ref().map(|stop| &stop.words()[0]);
        if let Some(name) = stop.filter(|word| word.starts_with("SIG") && self.signal().is_none()) {
            return Some(format!("stop cannot be {name}; write SIGTERM, SIGINT, SIGQUIT or a command"));
        }
        (self.remove.is_some() != self.add.is_some())
            .then(|| "a server that is removed must be added again; give both `remove` and `add`".into())
    }
}

/// A step of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The command `transfer` runs once.
    Transfer,
    /// The command `remove` runs until it succeeds. The server may end meanwhile.
    Remove,
    /// The server is asked to end, and is killed if it does not.
    Stop,
    /// The server stays stopped until this fault has ended.
    Hold(FaultId),
    /// The command `add` runs until it succeeds, while the server is stopped.
    Add,
    /// The command `upgrade` replaces that of the server.
    Upgrade,
}

/// The steps that the operator has still to take on a node.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    steps: VecDeque<Step>,
    /// The faults whose actions have begun and not ended.
    active: BTreeSet<FaultId>,
    pub(crate) is_upgraded: bool,
}

impl Agenda {
    /// Adds the steps of an action. Returns false if those of this fault are there already.
    pub(crate) fn begin(&mut self, fault: FaultId, action: Action) -> bool {
        let steps: &[Step] = match action {
            Action::Transfer => &[Step::Transfer],
            Action::Rejoin => &[Step::Remove, Step::Stop, Step::Hold(fault), Step::Add],
            Action::Upgrade => &[Step::Stop, Step::Upgrade, Step::Hold(fault)],
            _ => &[Step::Stop, Step::Hold(fault)],
        };
        let is_new = self.active.insert(fault);
        self.steps.extend(steps.iter().filter(|_| is_new));
        is_new
    }

    pub(crate) fn end(&mut self, fault: FaultId) {
        self.active.remove(&fault);
    }

    /// Returns the first step that needs work or time.
    pub(crate) fn step(&mut self) -> Option<Step> {
        loop {
            match *self.steps.front()? {
                Step::Upgrade => self.is_upgraded = true,
                Step::Hold(fault) if !self.active.contains(&fault) => {}
                step => return Some(step),
            }
            self.finish_step();
        }
    }

    pub(crate) fn finish_step(&mut self) {
        self.steps.pop_front();
    }
}
