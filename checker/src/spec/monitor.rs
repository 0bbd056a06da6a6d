//! Monitors: object-specific decision procedures that are faster than the generic search.

use super::Spec;
use crate::certificate::Refutation;
use crate::history::{Indexed, Operation};
use crate::verdict::{Bounds, Violation};

/// A [`Monitor`]'s verdict on one partition. Operations are indices into the input slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MonitorVerdict {
    /// A linearization: every completed operation once, and the indeterminate ones that took effect.
    Legal(Vec<u32>),
    /// There is no linearization; these operations are the witness.
    Illegal(Vec<u32>),
}

/// Decides and explains histories using rules specific to one object type, such as a queue's FIFO order. All methods
/// are optional.
///
/// A specification usually implements this trait for itself and returns `self` from [`Spec::monitor`].
pub trait Monitor<S: Spec + ?Sized> {
    /// Decides one partition without searching, or returns `None` to fall back to the search. Operations are in
    /// invocation order. The verdict is final, so the implementation must have replayed the linearization or rechecked
    /// the witness.
    fn decide(&self, _operations: &[&Operation<S::Op, S::Ret>]) -> Option<MonitorVerdict> {
        None
    }

    /// Like [`Self::decide`], but returns `None` at a limit of `bounds`. Checks call this method, so implement it if
    /// the monitor searches, and add its steps to [`Bounds::progress`].
    fn decide_within(
        &self,
        operations: &[&Operation<S::Op, S::Ret>],
        _bounds: &Bounds<'_>,
    ) -> Option<MonitorVerdict> {
        self.decide(operations)
    }

    /// Returns a proof that a partition is not linearizable, for its certificate. Return `None` to prove that by
    /// reductions instead.
    fn refute(&self, _operations: &[&Operation<S::Op, S::Ret>]) -> Option<Refutation> {
        None
    }

    /// Returns true if `refutation` proves that a partition is not linearizable. The refutation comes from a file, so
    /// the implementation must trust no part of it.
    fn confirms(&self, _operations: &[&Operation<S::Op, S::Ret>], _refutation: &Refutation) -> bool {
        false
    }

    /// Explains why a partition is not linearizable. Return `None` to use the generic explanation.
    ///
    /// `reduced` holds what remains of `operations` after reductions, and is empty on the first call. If that call
    /// returns `None`, the method is called again with the reduced operations, whose return values
    /// [`Pruning::reduce`](super::Pruning::reduce) may have changed.
    fn explain(
        &self,
        _key: &str,
        _operations: &[Indexed<'_, S::Op, S::Ret>],
        _reduced: &[Indexed<'_, S::Op, S::Ret>],
    ) -> Option<Violation> {
        None
    }
}

/// The no-op monitor, which defers to the search and the generic explanation.
impl<S: Spec + ?Sized> Monitor<S> for () {}
