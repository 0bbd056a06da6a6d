//! The operations of a judged history, in the terms of its model but without its types.

use std::fmt::Debug;
use std::sync::Arc;

use crate::ending::Ending;
use crate::history::{History, OpId, op_id};
use crate::isolation::ConsistencyLevel;
use crate::longest_order::{LongestOrder, longest_orders};
use crate::render::{Lane, render};
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, Verdict, Violation};
use crate::verify::NotProven;

/// A history in the terms of the model that judges it. Hides the types of the model's specification.
pub trait JudgedHistory: Debug + Send + Sync {
    /// Returns the number of operations.
    fn len(&self) -> usize;

    /// Returns true if there are no operations.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Runs every check of the model.
    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome;

    /// Describes an operation and its return value, for example `read k3 -> [4, 17]`.
    fn describe(&self, id: OpId) -> String;

    /// Returns how an operation ended for the model. One that failed but proves something has [`Ending::Ok`].
    fn ending(&self, id: OpId) -> Ending;

    /// Returns the parts of an operation that the drawing of a violation shows.
    fn lane(&self, id: OpId) -> Lane;

    /// Sets the level of a history of transactions, which was read for the [`ConsistencyLevel::base`] of it. `has_times` is false if the
    /// recording has only the order of each process. Returns false if the operations are no transactions.
    #[doc(hidden)]
    fn set_level(&mut self, _level: ConsistencyLevel, _has_times: bool) -> bool {
        false
    }

    /// Returns the longest legal order of each partition that is invalid or unknown, if the model has a specification.
    #[doc(hidden)]
    fn longest_orders(&self, _outcome: &CheckOutcome, _bounds: &Bounds<'_>) -> Vec<LongestOrder> {
        Vec::new()
    }

    /// Returns the number of keys if they are judged together, so that the partitions of an outcome do not count them.
    #[doc(hidden)]
    fn key_count(&self) -> Option<usize> {
        None
    }

    /// Renders a violation as text, see [`crate::render`].
    fn render(&self, violation: &Violation) -> String {
        render(violation, |id| self.lane(id))
    }

    /// Counts the operations by how they ended.
    fn count(&self) -> OperationCounts {
        (0..self.len()).map(|index| self.ending(op_id(index))).collect()
    }

    /// Verifies that every verdict of an outcome is proven by its certificate, see [`crate::certificate`]. Of the
    /// bounds, only [`Bounds::should_stop`] counts.
    ///
    /// # Errors
    /// Returns [`NotProven`] if one is not, or if the verdict has no certificate.
    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven>;
}

/// A history together with the specification that judges it.
#[derive(Debug)]
pub struct TypedHistory<S: Spec> {
    /// The specification that judges the history.
    pub spec: S,
    /// The operations as that specification has them.
    pub history: Arc<History<S::Op, S::Ret>>,
    /// Runs every check of the model.
    pub checker: Checker<S>,
    /// Verifies the verdicts: [`verify_all`](crate::verify_all) if they are about linearizability.
    pub verifier: Verifier<S>,
}

/// Runs every check of a model on a history.
pub type Checker<S> = fn(&S, &History<<S as Spec>::Op, <S as Spec>::Ret>, &Bounds<'_>) -> CheckOutcome;

/// Verifies the verdicts on a history, as [`verify_all`](crate::verify_all) does.
pub type Verifier<S> =
    fn(&S, &History<<S as Spec>::Op, <S as Spec>::Ret>, &CheckOutcome, &Bounds<'_>) -> Result<(), NotProven>;

impl<S: Spec + Debug + Send + Sync> JudgedHistory for TypedHistory<S> {
    fn len(&self) -> usize {
        self.history.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        (self.checker)(&self.spec, &self.history, bounds)
    }

    fn describe(&self, id: OpId) -> String {
        let operation = self.history.get(id);
        self.spec.describe(&operation.op, operation.ret())
    }

    fn ending(&self, id: OpId) -> Ending {
        Ending::from(&self.history.get(id).completion)
    }

    fn lane(&self, id: OpId) -> Lane {
        Lane::new(&self.spec, id, self.history.get(id))
    }

    fn longest_orders(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Vec<LongestOrder> {
        longest_orders(&self.spec, &self.history, outcome, bounds)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        (self.verifier)(&self.spec, &self.history, outcome, bounds)
    }
}

/// The number of operations by how they ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OperationCounts {
    /// Operations that completed.
    pub ok: usize,
    /// Operations that failed, and so did not take effect.
    pub fail: usize,
    /// Indeterminate operations.
    pub info: usize,
}

impl OperationCounts {
    /// Returns the number of operations with any outcome: successful, failed or indeterminate.
    pub fn total(self) -> usize {
        self.ok + self.fail + self.info
    }

    /// Makes the outcome of a history vacuous if none of its operations completed.
    pub(crate) fn mark_vacuous(self, outcome: &mut CheckOutcome) {
        if self.ok == 0 {
            outcome.verdict = outcome.verdict.max(Verdict::Vacuous);
            outcome.reason = Some(match self.total() {
                0 => "the history is empty: nothing to judge".to_owned(),
                total => format!("none of {total} operations completed: nothing to judge"),
            });
        }
    }
}

impl FromIterator<Ending> for OperationCounts {
    fn from_iter<I: IntoIterator<Item = Ending>>(endings: I) -> Self {
        let mut counts = Self::default();
        for ending in endings {
            match ending {
                Ending::Ok => counts.ok += 1,
                Ending::Fail => counts.fail += 1,
                Ending::Info => counts.info += 1,
            }
        }
        counts
    }
}
