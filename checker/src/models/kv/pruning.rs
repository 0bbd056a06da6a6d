//! Rules that prune the search over a key-value store.
//!
//! The search abandons an order early if no remaining operation can bring the key to a state in which the next
//! operation is legal. Only appends extend a value; all other writes replace it. When unsure, the rules assume that an
//! operation can help, which is always sound.

use super::{KvOperation, reductions, unobserved};
use crate::certificate::Reduction;
use crate::history::{OpId, Reduced};
use crate::kv::{KvOp, KvRet, KvSpec, is_empty};
use crate::spec::{Call, Effect, Pruning};
use crate::value::Value;

/// The states that are consistent with an operation's result.
enum LegalStates<'o> {
    Only(&'o Value),
    AllBut(&'o Value),
    All,
}

fn legal_states<'o>(op: &'o KvOp, ret: &'o KvRet) -> LegalStates<'o> {
    match (op, ret) {
        (KvOp::Get { .. }, KvRet::Value(value)) => LegalStates::Only(value),
        (KvOp::Cas { expected, .. }, KvRet::Done) => LegalStates::Only(expected),
        (KvOp::Cas { .. }, KvRet::Mismatch(Some(seen))) => LegalStates::Only(seen),
        (KvOp::Cas { expected, .. }, KvRet::Mismatch(None)) => LegalStates::AllBut(expected),
        _ => LegalStates::All,
    }
}

/// Returns true if appends alone may lead from `state` to `goal`.
fn can_grow_to(state: &Value, goal: &Value) -> bool {
    match (state, goal) {
        (Value::Nil, Value::Text(_) | Value::List(_)) => true,
        (Value::Text(state), Value::Text(goal)) => goal.starts_with(&**state),
        (Value::List(state), Value::List(goal)) => goal.starts_with(state),
        // A string can grow before it becomes the first element of a list.
        (Value::Text(state), Value::List(goal)) => {
            matches!(goal.first(), Some(Value::Text(first)) if first.starts_with(&**state))
        }
        (Value::Int(_) | Value::Literal(_), Value::List(goal)) => goal.first() == Some(state),
        _ => false,
    }
}

impl Pruning<Self> for KvSpec {
    fn is_read_only(&self, op: &KvOp, ret: Option<&KvRet>) -> bool {
        matches!((op, ret), (KvOp::Get { .. }, _) | (KvOp::Cas { .. }, Some(KvRet::Mismatch(_))))
    }

    fn is_overwrite(&self, op: &KvOp, ret: Option<&KvRet>) -> bool {
        matches!((op, ret), (KvOp::Put { .. } | KvOp::Delete { .. }, None | Some(KvRet::Done)))
    }

    fn is_interchangeable(&self, (one, one_ret): Call<'_, Self>, (other, other_ret): Call<'_, Self>) -> bool {
        let done = |ret: Option<&KvRet>| matches!(ret, None | Some(KvRet::Done));
        done(one_ret) && done(other_ret) && one == other
    }

    /// Returns the effect needed to make the operation legal from `state`. Only appends follow the last overwrite, so
    /// that overwrite's value (or `state`, if there is none) must be a prefix of the required value.
    fn needed_effect(&self, state: &Value, (op, ret): (&KvOp, &KvRet)) -> Option<Effect> {
        match legal_states(op, ret) {
            LegalStates::Only(value) if self.same(state, value) => None,
            LegalStates::Only(value) if can_grow_to(state, value) => Some(Effect::Extends),
            LegalStates::Only(_) => Some(Effect::Replaces),
            LegalStates::AllBut(value) if self.same(state, value) => Some(Effect::Extends),
            LegalStates::AllBut(_) | LegalStates::All => None,
        }
    }

    fn possible_effect(&self, (op, ret): Call<'_, Self>, (goal, goal_ret): (&KvOp, &KvRet)) -> Effect {
        let written = match (op, ret) {
            (KvOp::Get { .. }, _) | (KvOp::Cas { .. }, Some(KvRet::Mismatch(_))) => {
                return Effect::Irrelevant;
            }
            (KvOp::Append { .. }, _) => return Effect::Extends,
            (KvOp::Put { value, .. }, _) => value,
            (KvOp::Cas { new, .. }, _) => new,
            (KvOp::Delete { .. }, _) => &Value::Nil,
        };
        let is_absent = self.empty_is_absent && is_empty(written);
        let written = if is_absent { &Value::Nil } else { written };
        let helps = match legal_states(goal, goal_ret) {
            LegalStates::Only(value) => self.same(written, value) || can_grow_to(written, value),
            LegalStates::AllBut(value) => !self.same(written, value),
            LegalStates::All => true,
        };
        if helps { Effect::Replaces } else { Effect::Irrelevant }
    }

    fn unobserved(&self, operations: &[&KvOperation]) -> Vec<bool> {
        unobserved::unobserved(operations)
    }

    fn reduce(
        &self,
        operations: &[Reduced<KvOp, KvRet>],
        reduction: &Reduction,
    ) -> Option<Vec<Reduced<KvOp, KvRet>>> {
        reductions::reduce(self, operations, reduction)
    }

    fn units(&self, operations: &[Reduced<KvOp, KvRet>], about: &[OpId]) -> Vec<Value> {
        reductions::units(operations, about)
    }

    fn state_bytes(&self, state: &Value) -> usize {
        match state {
            Value::Nil | Value::Int(_) => 0,
            Value::Literal(literal) => literal.len(),
            Value::Text(text) => text.len(),
            Value::List(items) => size_of_val(items.as_ref()),
        }
    }
}
