//! Mutexes: acquired and released in turn.
//!
//! An acquisition must find the mutex free, and a release must find it held. As in Knossos, it does not matter which
//! client holds it. `fenced` has the mutex whose operations name holders and return tokens.

mod fenced;
mod monitor;
mod recorded;
mod refutation;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use super::recorded::unknown_operation;
use crate::format::{InvalidOperation, RawOperation, RecordedSpec};
use crate::history::{Completion, Operation};
use crate::spec::{Monitor, Spec};

pub(crate) use recorded::{FENCED_MUTEX, MUTEX, NAMED_MUTEX};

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

impl RecordedSpec for Mutex {
    fn read(raw: &RawOperation) -> Result<(MutexOp, Completion<()>), InvalidOperation> {
        let action = match raw.function.as_ref() {
            "acquire" => MutexAction::Acquire,
            "release" => MutexAction::Release,
            _ => return Err(unknown_operation(raw, "acquire or release")),
        };
        let completion = raw.completed(|| Ok(()))?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
