//! The `mutex` workload: clients acquire locks and release them.
//!
//! A lock must never be granted to two clients at once. A client holds at most one lock: each step acquires a lock, or
//! releases the one it holds. After an indeterminate operation the client assumes that it holds nothing, so the lock
//! may stay held until key rotation replaces it. Rejections are not checked.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::Check;
use squall_checker::models::mutex::{Mutex, MutexAction, MutexOp};

use crate::decide::Decide;
use crate::script::{Keys, generate_scripts};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The `mutex` workload: clients acquire and release locks.
#[derive(Clone, Debug)]
pub struct MutexWorkload {
    keys: Keys,
}

/// Creates the `mutex` workload with `keys` locks active at a time.
///
/// # Panics
///
/// If `keys` is 0.
pub fn mutex(keys: u32) -> MutexWorkload {
    MutexWorkload { keys: Keys::new(keys) }
}

/// A script step in the `mutex` workload: acquires a lock, or releases the one that the client holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MutexStep {
    /// The index of the lock to acquire, in the table of active keys.
    pub slot: u32,
}

/// The lock that a client holds, as far as it knows.
#[derive(Clone, Debug, Default)]
pub struct Held(Option<Arc<str>>);

impl Workload for MutexWorkload {
    type Spec = Mutex;
    type Step = MutexStep;
    type Memory = Held;

    fn name(&self) -> &str {
        "mutex"
    }

    fn keys(&self) -> u32 {
        self.keys.count()
    }

    fn spec(&self) -> Mutex {
        Mutex
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<MutexStep>> {
        generate_scripts(shape, decide, |draw| MutexStep { slot: self.keys.slot(draw) })
    }

    fn check_step(&self, step: &MutexStep) -> Result<(), String> {
        self.keys.check([step.slot])
    }

    fn operation(&self, step: &ScriptedStep<MutexStep>, issuer: &IssueContext<'_, Held>) -> MutexOp {
        match &issuer.seen.0 {
            Some(held) => MutexOp::new(Arc::clone(held), MutexAction::Release),
            None => MutexOp::new(self.keys.name(step.step.slot, issuer.now_ms), MutexAction::Acquire),
        }
    }

    fn remember(&self, memory: &mut Held, op: &MutexOp, ret: Option<&()>) {
        let acquired = ret.is_some() && op.action == MutexAction::Acquire;
        memory.0 = acquired.then(|| Arc::clone(&op.key));
    }

    /// Returns a release of a lock that is never held. Its rejection has no effect but shows that the system responds.
    fn ping(&self) -> MutexOp {
        MutexOp::new("ping", MutexAction::Release)
    }

    /// Returns an acquire for each lock. A lock may be stuck in the held state, so a rejection also counts as a
    /// response.
    fn recovery(&self, now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<MutexOp> {
        self.keys.names(now_ms).map(|key| MutexOp::new(key, MutexAction::Acquire)).collect()
    }

    /// Returns no operations, because reading a lock would change it.
    fn final_reads(&self, _issued: &[MutexOp]) -> Vec<MutexOp> {
        Vec::new()
    }

    fn checks(&self) -> Vec<Box<dyn Check<Mutex>>> {
        vec![Mutex::linearizable()]
    }

    fn encode(&self, op: &MutexOp, _ret: Option<&()>) -> Encoded {
        let function = match op.action {
            MutexAction::Acquire => "acquire",
            MutexAction::Release => "release",
        };
        Encoded { function: function.into(), key: Some(op.key.to_string()), value: json!(null) }
    }
}
