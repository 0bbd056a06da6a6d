//! Fenced mutexes, whose operations carry the holder and a fencing token that increases with each acquisition.
//!
//! ```text
//! acquire -> 7     release     acquire -> 7        illegal: a resource could not tell the new holder from the old one
//! ```

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::{Mutex, MutexAction, MutexOp};
use crate::history::{Completion, Operation};
use crate::recheck::is_linearization;
use crate::spec::{Call, Monitor, MonitorVerdict, Pruning, Spec};
use crate::value::Value;

/// An acquire or release and its holder. A release may identify the holder by the acquire's result instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HolderOp {
    pub(super) op: MutexOp,
    /// The lock holder, or nil if unspecified.
    pub(super) holder: Value,
}

/// The specification of a mutex that only its holder may release. A numeric acquire result is a fencing token.
#[derive(Clone, Copy, Debug)]
pub(super) struct FencedMutex;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct FencedState {
    /// The holder and its acquire result (unknown if the acquire is indeterminate), or `None` if the mutex is free.
    held: Option<(Value, Option<Value>)>,
    /// The highest fencing token issued so far.
    token: Option<i64>,
}

impl Spec for FencedMutex {
    type Op = HolderOp;
    /// The fencing token returned by an acquire, or nil if there is none.
    type Ret = Value;
    type State = FencedState;

    fn init(&self) -> FencedState {
        FencedState::default()
    }

    fn step(&self, state: &FencedState, op: &HolderOp, ret: Option<&Value>) -> Option<FencedState> {
        let next = match (op.op.action, &state.held) {
            (MutexAction::Acquire, None) => {
                let token = if let Some(Value::Int(token)) = ret { Some(*token) } else { None };
                let held = Some((op.holder.clone(), ret.cloned()));
                (token.is_none() || token > state.token)
                    .then(|| FencedState { held, token: token.or(state.token) })
            }
            (MutexAction::Release, Some((holder, result))) => {
                let is_anonymous =
                    *holder == Value::Nil && result.as_ref().is_none_or(|it| *it == Value::Nil);
                let is_result = result.as_ref().is_none_or(|result| *result == op.holder);
                (op.holder == Value::Nil || op.holder == *holder || is_result || is_anonymous)
                    .then_some(FencedState { held: None, token: state.token })
            }
            _ => None,
        };
        // An indeterminate operation that is illegal in this state is treated as rejected.
        next.or_else(|| ret.is_none().then(|| state.clone()))
    }

    fn partition<'a>(&self, op: &'a HolderOp) -> Option<Cow<'a, str>> {
        op.op.partition()
    }

    fn describe(&self, op: &HolderOp, ret: Option<&Value>) -> String {
        let mut words = Mutex.describe(&op.op, None);
        if op.holder != Value::Nil {
            words += &format!(" as {}", op.holder);
        }
        match ret {
            None | Some(Value::Nil) => words,
            Some(result) => format!("{words} -> {result}"),
        }
    }

    fn describe_state(&self, state: &FencedState) -> String {
        let words = match &state.held {
            None => "free".to_owned(),
            Some((Value::Nil, Some(handle @ Value::Text(_)))) => format!("held by {handle}"),
            Some((Value::Nil, _)) => "held".to_owned(),
            Some((holder, _)) => format!("held by {holder}"),
        };
        state.token.map_or(words.clone(), |token| format!("{words}, last token {token}"))
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Pruning<Self> for FencedMutex {
    fn is_interchangeable(&self, one: Call<'_, Self>, other: Call<'_, Self>) -> bool {
        one == other
    }
}

impl Monitor<Self> for FencedMutex {
    /// Tries the linearization found for a plain mutex. If the plain mutex has none, neither does the fenced one.
    fn decide(&self, operations: &[&Operation<HolderOp, Value>]) -> Option<MonitorVerdict> {
        let plain: Vec<_> = operations.iter().map(|operation| plain(operation)).collect();
        match Mutex.monitor().decide(&plain.iter().collect::<Vec<_>>())? {
            MonitorVerdict::Legal(order) if !is_linearization(self, operations, &order) => None,
            verdict => Some(verdict),
        }
    }
}

/// Converts an operation to a plain mutex operation by dropping its holder and token.
pub(super) fn plain(operation: &Operation<HolderOp, Value>) -> Operation<MutexOp, ()> {
    let Operation { process, invoked, returned, .. } = *operation;
    let completion = match operation.completion {
        Completion::Ok(_) => Completion::Ok(()),
        Completion::Fail => Completion::Fail,
        Completion::Info => Completion::Info,
    };
    Operation { process, op: operation.op.op.clone(), invoked, returned, completion }
}
