//! The `counter` workload: additions to counters, and reads of their sums.
//!
//! Every amount is unique within a run, so a sum reveals a lot about which additions it includes.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::json;
use squall_checker::Check;
use squall_checker::models::counter::{Counter, CounterAction, CounterOp, CounterRet};

use crate::decide::Decide;
use crate::script::{AddOrRead, Keys, element, generate_scripts};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The `counter` workload: clients add amounts to counters and read the sums.
#[derive(Clone, Debug)]
pub struct CounterWorkload {
    keys: Keys,
}

/// Creates the `counter` workload with `keys` counters active at a time.
///
/// # Panics
///
/// If `keys` is 0.
pub fn counter(keys: u32) -> CounterWorkload {
    CounterWorkload { keys: Keys::new(keys) }
}

impl Workload for CounterWorkload {
    type Spec = Counter;
    type Step = AddOrRead;
    type Memory = ();

    fn name(&self) -> &str {
        "counter"
    }

    fn keys(&self) -> u32 {
        self.keys.count()
    }

    fn spec(&self) -> Counter {
        Counter
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<AddOrRead>> {
        generate_scripts(shape, decide, |draw| AddOrRead::draw(draw, self.keys, 50))
    }

    fn check_step(&self, step: &AddOrRead) -> Result<(), String> {
        self.keys.check([step.slot()])
    }

    fn operation(&self, step: &ScriptedStep<AddOrRead>, issuer: &IssueContext<'_, ()>) -> CounterOp {
        let key = self.keys.name(step.step.slot(), issuer.now_ms);
        let action = match step.step {
            AddOrRead::Add { .. } => CounterAction::Add { amount: element(step.id) },
            AddOrRead::Read { .. } => CounterAction::Read,
        };
        CounterOp { key, action }
    }

    fn is_read(&self, step: &AddOrRead) -> bool {
        matches!(step, AddOrRead::Read { .. })
    }

    fn ping(&self) -> CounterOp {
        CounterOp::new("ping", CounterAction::Read)
    }

    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<CounterOp> {
        let add = |key| CounterOp::new(key, CounterAction::Add { amount: element(next_id()) });
        self.keys.names(now_ms).map(add).collect()
    }

    fn final_reads(&self, issued: &[CounterOp]) -> Vec<CounterOp> {
        let grown = issued.iter().filter(|op| op.action != CounterAction::Read);
        let keys: BTreeSet<_> = grown.map(|op| Arc::clone(&op.key)).collect();
        keys.into_iter().map(|key| CounterOp::new(key, CounterAction::Read)).collect()
    }

    fn checks(&self) -> Vec<Box<dyn Check<Counter>>> {
        vec![Counter::linearizable()]
    }

    fn encode(&self, op: &CounterOp, ret: Option<&CounterRet>) -> Encoded {
        let (function, value) = match (&op.action, ret) {
            (CounterAction::Add { amount }, _) => ("add", json!(amount)),
            (CounterAction::Read, Some(CounterRet::Sum(sum))) => ("read", json!(sum)),
            (CounterAction::Read, Some(CounterRet::Done) | None) => ("read", json!(null)),
        };
        Encoded { function: function.into(), key: Some(op.key.to_string()), value }
    }
}
