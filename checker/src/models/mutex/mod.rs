//! The mutex model: acquires and releases must alternate.
//!
//! An acquire must find the mutex free, and a release must find it held. As in Knossos, it does not matter which client
//! holds it. See `fenced` for a mutex that tracks holders and fencing tokens.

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
use crate::spec::{Call, Monitor, Pruning, Spec};

/// A mutex action: acquire or release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MutexAction {
    /// Acquire the mutex.
    Acquire,
    /// Release the mutex.
    Release,
}

/// A client operation that acquires or releases the mutex identified by a key.
pub type MutexOp = KeyedAction<MutexAction>;

type MutexOperation = Operation<MutexOp, ()>;

/// The specification of a non-reentrant mutex that is initially free.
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
        // An indeterminate operation that is illegal in this state is treated as rejected.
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

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Pruning<Self> for Mutex {
    fn is_interchangeable(&self, (one, _): Call<'_, Self>, (other, _): Call<'_, Self>) -> bool {
        one.action == other.action
    }
}
