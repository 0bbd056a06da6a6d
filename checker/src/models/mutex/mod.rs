//! Mutexes: acquired and released in turn.
//!
//! An acquisition must find the mutex free, and a release must find it held. As in Knossos, it does not matter which
//! client holds it. `fenced` has the mutex whose operations name holders and return tokens.

#[cfg(feature = "formats")]
mod fenced;
mod monitor;
#[cfg(feature = "formats")]
pub(crate) mod recorded;
mod refutation;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use crate::history::Operation;
use crate::spec::{Monitor, Spec};

/// An action on a mutex: its acquisition or its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MutexAction {
    /// Acquire the mutex.
    Acquire,
    /// Release the mutex.
    Release,
}

/// An operation of a client: acquires or releases the mutex of a key.
pub type MutexOp = KeyedAction<MutexAction>;

type MutexOperation = Operation<MutexOp, ()>;

/// The specification of a mutex that is free at first and cannot be acquired again while it is held.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mutex;

impl Spec for Mutex {
    type Op = MutexOp;
    type Ret = ();
    /// True if the mutex is held.
    type State = bool;

    fn init(&self) -> bool {
        false
    }

    fn step(&self, held: &bool, op: &MutexOp, ret: Option<&()>) -> Option<bool> {
        let acquires = op.action == MutexAction::Acquire;
        // An indeterminate operation that is not legal here was refused.
        (acquires != *held || ret.is_none()).then_some(acquires)
    }

    fn partition<'a>(&self, op: &'a MutexOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &MutexOp, _ret: Option<&()>) -> String {
        op.words(match op.action {
            MutexAction::Acquire => "acquire",
            MutexAction::Release => "release",
        })
    }

    fn describe_state(&self, held: &bool) -> String {
        if *held { "held" } else { "free" }.to_owned()
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}
