//! The operation whose result a violation shows to be impossible, given the results of the other witness operations.
//!
//! The code that words a violation names that operation. Users build a [`Violation`] field by field, so
//! the name is one of its steps, and is stored with them. Only this file writes and interprets that step.

use super::{CheckKind, Violation};
use crate::history::OpId;

/// The words of the step, before the name of the operation.
const WRONG_RESULT: &str = "the wrong result is that of ";

/// Returns the operation that `step` names as wrong, or `None` for any other step.
fn named_in(step: &str) -> Option<OpId> {
    step.strip_prefix(WRONG_RESULT)?.strip_prefix(['#', 'T'])?.parse().ok().map(OpId)
}

impl Violation {
    /// Names the operation with the wrong result, in place of any earlier one. Of two results that contradict each other,
    /// it is the later one. `None` says that no single operation is wrong, as in write skew.
    #[must_use]
    pub fn with_wrong_operation(mut self, wrong: Option<OpId>) -> Self {
        self.set_wrong_operation(wrong);
        self
    }

    pub(crate) fn set_wrong_operation(&mut self, wrong: Option<OpId>) {
        self.steps.retain(|step| named_in(step).is_none());
        if let Some(id) = wrong {
            self.steps.push(format!("{WRONG_RESULT}{}", self.name_of(id)));
        }
    }

    /// Returns the witness operation with the wrong result, or `None` if no single one is known to be wrong.
    pub fn wrong_operation(&self) -> Option<OpId> {
        match self.operations[..] {
            // A check with one witness, such as a user's own, need not name it. The witness of a linearizability check may
            // be an indeterminate operation, which has no result.
            [only] if !self.is_from(CheckKind::Linearizable) => Some(only),
            _ => self.steps.iter().find_map(|step| named_in(step)).filter(|id| self.operations.contains(id)),
        }
    }

    /// Returns the violation without the step that names the wrong operation, for output that shows the proof alone.
    #[must_use]
    pub fn without_wrong_operation(&self) -> Self {
        self.clone().with_wrong_operation(None)
    }

    /// Returns the name by which the steps refer to an operation: `#3`, or `T3` for a transaction.
    pub fn name_of(&self, id: OpId) -> String {
        if self.is_from(CheckKind::Transactions) { format!("T{}", id.0) } else { id.to_string() }
    }
}
