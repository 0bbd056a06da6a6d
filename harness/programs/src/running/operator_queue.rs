//! The steps that an operator still has to perform on a node.

use std::collections::{BTreeSet, VecDeque};

use squall_engine::nemesis::{Action, FaultId};

/// One step of an operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Runs the `transfer` command once.
    Transfer,
    /// Retries the `remove` command until it succeeds. The server may exit in the meantime.
    Remove,
    /// Asks the server to shut down, and kills it if it does not. As part of a larger action, a server without a `stop`
    /// key is killed at once.
    Stop { is_own_action: bool },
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
        let stop = Step::Stop { is_own_action: action == Action::Stop };
        let steps: &[Step] = match action {
            Action::Transfer => &[Step::Transfer],
            Action::Rejoin => &[Step::Remove, stop, Step::Hold(fault), Step::Add],
            Action::Upgrade => &[stop, Step::Upgrade, Step::Hold(fault)],
            _ => &[stop, Step::Hold(fault)],
        };
        let is_new = self.active.insert(fault);
        if is_new {
            self.steps.extend(steps);
            self.steps.push_back(Step::End);
            self.begun += 1;
        }
        is_new
    }

    /// Returns the number of shutdowns that have not finished.
    pub(crate) fn stops(&self) -> u32 {
        self.steps.iter().map(|step| u32::from(matches!(step, Step::Stop { .. }))).sum()
    }

    /// Returns true if the current step is a shutdown.
    pub(crate) fn is_stopping(&self) -> bool {
        matches!(self.steps.front(), Some(Step::Stop { .. }))
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.steps.is_empty()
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
