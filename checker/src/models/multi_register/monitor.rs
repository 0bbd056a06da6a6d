//! Decides a multi-register history with the transaction checker.
//!
//! Without swaps, linearizable operations on several registers are strictly serializable transactions. Their reads
//! reveal most of the order, which the dependency graph uses and the general search does not.

use std::sync::Arc;

use super::{MultiOperation, MultiRegister, RegisterStep, with_results};
use crate::history::ProcessId;
use crate::kv::InitialValues;
use crate::recheck::is_linearization;
use crate::sort::sorted_unique;
use crate::spec::{Monitor, MonitorVerdict, Spec};
use crate::transactions::{self, Datatype, IsolationLevel, MicroOperation, Transaction, TransactionHistory};
use crate::verdict::{Bounds, Verdict};

/// The steps that the transaction checker may take per operation, so that the general search gets its turn.
const STEPS_PER_OPERATION: u64 = 512;

impl Monitor<Self> for MultiRegister {
    fn decide(&self, operations: &[&MultiOperation]) -> Option<MonitorVerdict> {
        self.decide_within(operations, &Bounds::default())
    }

    fn decide_within(&self, operations: &[&MultiOperation], bounds: &Bounds<'_>) -> Option<MonitorVerdict> {
        let keys = self.init_for(&operations.first()?.op).into_iter().collect();
        let initial = InitialValues { keys, ..InitialValues::ABSENT };
        let mut history = TransactionHistory::builder(Datatype::Register).with_initial(initial);
        // The builder sorts by time, so this is also the order of the transactions' ids.
        let mut indices: Vec<u32> = (0..).take(operations.len()).collect();
        indices.sort_by_key(|at| {
            (operations[*at as usize].invoked, operations[*at as usize].returned.unwrap_or(u64::MAX))
        });
        for at in &indices {
            history.push(&transaction(*at, operations[*at as usize])?).ok()?;
        }
        let steps_max = bounds.steps_max.min(STEPS_PER_OPERATION * operations.len() as u64);
        let bounds = Bounds { steps_max, threads: 1, certificates: false, progress: None, ..bounds.clone() };
        let checked =
            transactions::check(&history.build().ok()?, IsolationLevel::StrictSerializable, &bounds);
        if checked.outcome.verdict == Verdict::Invalid {
            let witness = checked.outcome.violations.first()?.operations.iter();
            return Some(MonitorVerdict::Illegal(sorted_unique(witness.map(|id| indices[id.0 as usize]))));
        }
        let order: Vec<u32> = checked.order?.1.iter().map(|id| indices[id.0 as usize]).collect();
        is_linearization(self, operations, &order).then_some(MonitorVerdict::Legal(order))
    }
}

/// Converts an operation into the only transaction of process `number`, because linearizability ignores processes.
/// Returns `None` for a swap, or for the wrong number of results.
fn transaction(number: u32, operation: &MultiOperation) -> Option<Transaction> {
    let reads = operation.op.iter().filter(|step| step.is_read()).count();
    if operation.ret().is_some_and(|results| results.len() != reads) {
        return None;
    }
    let steps = with_results(&operation.op, operation.ret()).map(|(step, result)| match step {
        RegisterStep::Read { key } => {
            Some(MicroOperation::Read { key: Arc::clone(key), value: result.cloned() })
        }
        RegisterStep::Write { key, value } => Some(MicroOperation::write(Arc::clone(key), value.clone())),
        RegisterStep::Swap { .. } => None,
    });
    let outline = operation.outline();
    Some(Transaction {
        process: ProcessId(number.into()),
        micro_operations: steps.collect::<Option<_>>()?,
        invoked: outline.invoked,
        returned: outline.returned,
        completion: outline.completion,
    })
}
