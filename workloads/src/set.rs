//! The `set` workload: additions of unique elements to sets, and reads of whole sets.
//!
//! An added element must be in every later read, and no element may occur twice.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;
use squall_checker::models::set::{Set, SetAction, SetOp, SetRet};
use squall_checker::{Check, Value};

use crate::decide::Decide;
use crate::script::{AddOrRead, Keys, element, generate_scripts};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The `set` workload: clients add unique elements to sets and read whole sets.
#[derive(Clone, Debug)]
pub struct SetWorkload {
    keys: Keys,
}

/// Creates the `set` workload with `keys` sets active at a time.
///
/// # Panics
///
/// If `keys` is 0.
pub fn set(keys: u32) -> SetWorkload {
    SetWorkload { keys: Keys::new(keys) }
}

impl Workload for SetWorkload {
    type Spec = Set;
    type Step = AddOrRead;
    type Memory = ();

    fn name(&self) -> &str {
        "set"
    }

    fn keys(&self) -> u32 {
        self.keys.count()
    }

    fn spec(&self) -> Set {
        Set
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<AddOrRead>> {
        generate_scripts(shape, decide, |draw| AddOrRead::draw(draw, self.keys, 55))
    }

    fn check_step(&self, step: &AddOrRead) -> Result<(), String> {
        self.keys.check([step.slot()])
    }

    fn operation(&self, step: &ScriptedStep<AddOrRead>, issuer: &IssueContext<'_, ()>) -> SetOp {
        let key = self.keys.name(step.step.slot(), issuer.now_ms);
        let action = match step.step {
            AddOrRead::Add { .. } => SetAction::Add { element: element(step.id).into() },
            AddOrRead::Read { .. } => SetAction::Read,
        };
        SetOp { key, action }
    }

    fn is_read(&self, step: &AddOrRead) -> bool {
        matches!(step, AddOrRead::Read { .. })
    }

    fn values_per_step(&self) -> Option<u32> {
        Some(1)
    }

    fn ping(&self) -> SetOp {
        SetOp::new("ping", SetAction::Read)
    }

    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<SetOp> {
        let add = |key| SetOp::new(key, SetAction::Add { element: element(next_id()).into() });
        self.keys.names(now_ms).map(add).collect()
    }

    fn final_reads(&self, issued: &[SetOp]) -> Vec<SetOp> {
        let grown = issued.iter().filter(|op| op.action != SetAction::Read);
        let keys: BTreeSet<_> = grown.map(|op| Arc::clone(&op.key)).collect();
        keys.into_iter().map(|key| SetOp::new(key, SetAction::Read)).collect()
    }

    fn checks(&self) -> Vec<Box<dyn Check<Set>>> {
        vec![Set::linearizable()]
    }

    fn encode(&self, op: &SetOp, ret: Option<&SetRet>) -> Encoded {
        let (function, value) = match (&op.action, ret) {
            (SetAction::Add { element }, _) => ("add", json!(element)),
            (SetAction::Read, Some(SetRet::Elements(elements))) => {
                ("read", json!(Value::List(elements.clone())))
            }
            (SetAction::Read, Some(SetRet::Done) | None) => ("read", json!(null)),
        };
        Encoded { function: function.into(), key: Some(op.key.to_string()), value }
    }
}
