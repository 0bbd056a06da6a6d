//! Object-specific pruning rules that speed up the search.
//!
//! Every rule's default is sound. A rule may be conservative, which only slows the search, but it must never claim
//! something false.

use super::Spec;
use crate::certificate::Reduction;
use crate::history::{OpId, Operation, Reduced, retained, without_ids};
use crate::value::Value;

/// An operation and its return value. The return value is `None` if the operation is indeterminate.
pub type Call<'o, S> = (&'o <S as Spec>::Op, Option<&'o <S as Spec>::Ret>);

/// How an operation can contribute to a state in which another operation, the goal, is legal. Each effect subsumes the
/// smaller ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The operation can never help to make the goal operation legal.
    Irrelevant,
    /// The operation builds on the previous state, like an append.
    Extends,
    /// The operation sets a new state regardless of the previous one, like a write.
    Replaces,
}

/// Rules that let the search skip some operation orders. All are optional.
///
/// A specification usually implements this trait for itself and returns `self` from [`Spec::pruning`].
pub trait Pruning<S: Spec + ?Sized> {
    /// Returns true if `op`, having returned `ret`, never changes the state. The search linearizes such an operation as
    /// soon as it is legal.
    fn is_read_only(&self, _op: &S::Op, _ret: Option<&S::Ret>) -> bool {
        false
    }

    /// Returns true if `op`, having returned `ret`, is legal in every state and produces a state independent of the
    /// previous one. This holds for a write but not for a compare-and-set. The search linearizes such an operation only
    /// where its state is needed.
    fn is_overwrite(&self, _op: &S::Op, _ret: Option<&S::Ret>) -> bool {
        false
    }

    /// Returns true if two state-changing operations are interchangeable: wherever one is legal, it has the same effect
    /// as the other, and if both return values are known, they are legal in the same states. Must be an equivalence
    /// relation. When both are pending, the search tries only one.
    fn is_interchangeable(&self, _one: Call<'_, S>, _other: Call<'_, S>) -> bool {
        false
    }

    /// Returns the minimum effect needed to get from `state` to a state in which `goal` is legal: every sequence of
    /// operations that gets there includes one with at least this effect. `None` means unknown, and is always sound.
    /// The search calls this only for goals that are illegal in `state` and are not overwrites.
    fn needed_effect(&self, _state: &S::State, _goal: (&S::Op, &S::Ret)) -> Option<Effect> {
        None
    }

    /// Returns how `op` can help to make `goal` legal; see [`Pruning::needed_effect`]. [`Effect::Replaces`] is always
    /// sound.
    fn possible_effect(&self, _op: Call<'_, S>, _goal: (&S::Op, &S::Ret)) -> Effect {
        Effect::Replaces
    }

    /// Marks the indeterminate operations whose effect no other operation in the partition can observe. The search
    /// omits them, since each would otherwise remain a branch until the end of the history. Returns one entry per
    /// operation, or an empty vector if all are needed. Omitting the marked operations must not change whether the
    /// partition is linearizable.
    fn unobserved(&self, _operations: &[&Operation<S::Op, S::Ret>]) -> Vec<bool> {
        Vec::new()
    }

    /// Estimates the heap memory of `state` in bytes, for the search's memory bound.
    fn state_bytes(&self, _state: &S::State) -> usize {
        0
    }

    /// Applies a reduction to a partition's operations, given in invocation order. Returns `None` if the reduction does
    /// not apply to this object.
    ///
    /// Certificates rely on this method, so it must be sound: if the given operations are linearizable, so are the
    /// returned ones. It is never called with [`Reduction::Until`] or [`Reduction::ReadOnly`].
    fn reduce(
        &self,
        operations: &[Reduced<S::Op, S::Ret>],
        reduction: &Reduction,
    ) -> Option<Vec<Reduced<S::Op, S::Ret>>> {
        match reduction {
            Reduction::Unseen { kept } => Some(without_unobserved(self, operations, kept)),
            _ => None,
        }
    }

    /// Proposes the elements that [`Reduction::Only`] should keep so that the operations in `about` (sorted by id)
    /// still show the anomaly. The search validates the proposal, so it may be wrong. Returns an empty vector if the
    /// reduction does not apply.
    fn units(&self, _operations: &[Reduced<S::Op, S::Ret>], _about: &[OpId]) -> Vec<Value> {
        Vec::new()
    }
}

/// No pruning: the search tries every order.
impl<S: Spec + ?Sized> Pruning<S> for () {}

/// Applies [`Reduction::Unseen`]: drops the operations that [`Pruning::unobserved`] marks, except those in `kept`.
/// For implementations of [`Pruning::reduce`].
pub fn without_unobserved<S: Spec + ?Sized>(
    pruning: &(impl Pruning<S> + ?Sized),
    operations: &[Reduced<S::Op, S::Ret>],
    kept: &[OpId],
) -> Vec<Reduced<S::Op, S::Ret>> {
    let mut unobserved = pruning.unobserved(&without_ids(operations)).into_iter();
    retained(operations, &mut |id, _| !unobserved.next().unwrap_or(false) || kept.binary_search(&id).is_ok())
}
