//! A type-erased interface to a history that a model has interpreted.

use std::fmt::Debug;
use std::sync::Arc;

use crate::certificate::Reduction;
use crate::ending::Ending;
pub use crate::ending::OperationCounts;
use crate::history::{History, OpId, op_id};
use crate::isolation::ConsistencyLevel;
use crate::longest_order::{LongestOrder, legal_prefix, longest_orders};
use crate::render::{Lane, render};
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, LegalStep, Verdict, Violation};
use crate::verify::{NotProven, reduced_size};

/// A history as interpreted by a model. Erases the types of the model's specification.
pub trait JudgedHistory: Debug + Send + Sync {
    /// Returns the number of operations.
    fn len(&self) -> usize;

    /// Returns true if there are no operations.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Runs all of the model's checks.
    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome;

    /// Describes an operation and its return value, for example `read k3 -> [4, 17]`.
    fn describe(&self, id: OpId) -> String;

    /// Returns an operation's completion status as the model sees it. A failure that reveals state counts as
    /// [`Ending::Ok`].
    fn ending(&self, id: OpId) -> Ending;

    /// Returns the data needed to draw an operation in a violation timeline.
    fn lane(&self, id: OpId) -> Lane;

    /// Sets the level of a transaction history that was read at that level's [`ConsistencyLevel::base`]. `has_times` is
    /// false if only per-process order was recorded. Returns false if the operations are not transactions.
    fn set_level(&mut self, _level: ConsistencyLevel, _has_times: bool) -> bool {
        false
    }

    /// Returns the longest legal order of each partition that is invalid or unknown, if the model has a specification.
    fn longest_orders(&self, _outcome: &CheckOutcome, _bounds: &Bounds<'_>) -> Vec<LongestOrder> {
        Vec::new()
    }

    /// Returns the end of a legal order that leads up to a violation of linearizability, with the state after each
    /// operation. Empty if the model has no specification.
    fn legal_prefix(&self, _violation: &Violation, _bounds: &Bounds<'_>) -> Vec<LegalStep> {
        Vec::new()
    }

    /// Returns the number of operations that `reductions` leave of the partition `key`, if the model has a
    /// specification and they apply.
    fn reduced_size(&self, _key: &str, _reductions: &[Reduction]) -> Option<usize> {
        None
    }

    /// Describes each read and write of a transaction. Empty for other operations.
    fn describe_steps(&self, _id: OpId) -> Vec<String> {
        Vec::new()
    }

    /// Returns the number of keys if they are checked together, in which case the outcome's partitions do not reflect
    /// it.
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

    /// Verifies each verdict in an outcome against its certificate; see [`crate::certificate`]. Ignores all bounds
    /// except [`Bounds::should_stop`].
    ///
    /// # Errors
    /// Returns [`NotProven`] if a certificate is missing or does not prove its verdict.
    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven>;
}

/// A history and the specification it is checked against.
#[derive(Debug)]
pub struct TypedHistory<S: Spec> {
    /// The specification to check against.
    pub spec: S,
    /// The history, using the specification's operation types.
    pub history: Arc<History<S::Op, S::Ret>>,
    /// The function that runs all of the model's checks.
    pub checker: Checker<S>,
    /// The function that verifies certificates. For linearizability, this is [`verify_all`](crate::verify_all).
    pub verifier: Verifier<S>,
}

/// A function that runs all of a model's checks on a history.
pub type Checker<S> = fn(&S, &History<<S as Spec>::Op, <S as Spec>::Ret>, &Bounds<'_>) -> CheckOutcome;

/// A function that verifies the verdicts for a history, like [`verify_all`](crate::verify_all).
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

    fn legal_prefix(&self, violation: &Violation, bounds: &Bounds<'_>) -> Vec<LegalStep> {
        legal_prefix(&self.spec, &self.history, violation, bounds)
    }

    fn reduced_size(&self, key: &str, reductions: &[Reduction]) -> Option<usize> {
        reduced_size(&self.spec, &self.history, key, reductions)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        (self.verifier)(&self.spec, &self.history, outcome, bounds)
    }
}

impl OperationCounts {
    /// Marks `outcome` as vacuous if too few operations completed.
    pub(crate) fn mark_vacuous(self, outcome: &mut CheckOutcome) {
        let Some(reason) = self.reason_for_vacuity() else { return };
        if self.ok == 0 {
            outcome.verdict = outcome.verdict.max(Verdict::Vacuous);
            outcome.reason = Some(reason + ": nothing to check");
        } else if outcome.verdict == Verdict::Valid {
            (outcome.verdict, outcome.reason) = (Verdict::Vacuous, Some(reason));
        }
    }
}
