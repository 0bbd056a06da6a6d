//! Rules that make a search over an object's histories faster.
//!
//! The default of every rule is sound. A rule may say less than is true, never more: then the search is slower, but
//! its verdicts stay right.

use super::Spec;
use crate::certificate::Reduction;
use crate::history::{OpId, Operation, Reduced, retained, without_ids};
use crate::value::Value;

/// An operation and its return value; `None` if the operation is indeterminate.
pub type Call<'o, S> = (&'o <S as Spec>::Op, Option<&'o <S as Spec>::Ret>);

/// The effect of an operation on a state, as far as it can bring about a state in which another operation, the goal,
/// is legal. A larger effect can do all that a smaller one can.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The operation never makes the goal legal.
    Irrelevant,
    /// The operation builds on the state before it, as an append does.
    Extends,
    /// The operation leads to a new state, whatever the state before it was, as a write does.
    Replaces,
}

/// Rules by which a search may skip orders of operations. All are optional.
///
/// A specification usually implements this trait for itself and returns `self` from [`Spec::pruning`].
pub trait Pruning<S: Spec + ?Sized> {
    /// Returns true if `op`, having returned `ret`, never changes the state. The search places such an operation as
    /// soon as it is legal.
    fn is_read_only(&self, _op: &S::Op, _ret: Option<&S::Ret>) -> bool {
        false
    }

    /// Returns true if `op`, having returned `ret`, is legal in every state and leads to a state that does not depend
    /// on the one before it. A write does, a compare-and-set does not. The search places such an operation only where
    /// the new state is needed.
    fn is_overwrite(&self, _op: &S::Op, _ret: Option<&S::Ret>) -> bool {
        false
    }

    /// Returns true if two operations that may change the state are interchangeable: where one is legal, it has the
    /// same effect as the other, and if both return values are known, they are legal in the same states. Must be an
    /// equivalence relation. The search tries only one of them where both are pending.
    fn is_interchangeable(&self, _one: Call<'_, S>, _other: Call<'_, S>) -> bool {
        false
    }

    /// Returns the least effect that is needed to get from `state` to one in which `goal` is legal: every sequence of
    /// operations that leads there has an operation with this effect or a larger one. `None` if that is unknown; this
    /// is always sound. The search calls it for operations that are not legal in `state` and not overwrites.
    fn needed_effect(&self, _state: &S::State, _goal: (&S::Op, &S::Ret)) -> Option<Effect> {
        None
    }

    /// Returns the effect that `op` can have for `goal`, in the sense of [`Pruning::needed_effect`].
    /// [`Effect::Replaces`] is always sound.
    fn possible_effect(&self, _op: Call<'_, S>, _goal: (&S::Op, &S::Ret)) -> Effect {
        Effect::Replaces
    }

    /// Marks the indeterminate operations of a partition whose effect no other operation can observe. The search
    /// leaves them out; otherwise each stays a choice until the end of the history. The result has one entry per
    /// operation, or none if all operations are needed. Leaving out the marked operations must not change whether the
    /// partition is linearizable.
    fn unobserved(&self, _operations: &[&Operation<S::Op, S::Ret>]) -> Vec<bool> {
        Vec::new()
    }

    /// Estimates the heap memory of `state` in bytes, for the search's memory bound.
    fn state_bytes(&self, _state: &S::State) -> usize {
        0
    }

    /// Applies a reduction to the operations of a partition, which are in the order of their invocations. `None` if
    /// the reduction does not apply to this object.
    ///
    /// Certificates rest on this method, so it must be sound: if the given operations are linearizable, so are the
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

    /// Proposes the units that [`Reduction::Only`] should keep so that the operations in `about`, which are in ascending
    /// order, still show the anomaly. A proposal may be wrong: the search confirms it. Empty if the reduction does not apply.
    fn units(&self, _operations: &[Reduced<S::Op, S::Ret>], _about: &[OpId]) -> Vec<Value> {
        Vec::new()
    }
}

/// No rules: the search tries every order.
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
