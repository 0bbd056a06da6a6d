//! Pruning rules and reductions for multi-registers.
//!
//! Unless a swap moves values between registers, a step of a transaction affects only its own register. A transaction
//! can therefore be removed if the reductions for single registers would remove all its steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{MultiOperation, MultiRegister, MultiRegisterOp, RegisterStep, with_results};
use crate::certificate::Reduction;
use crate::hash::IndexMap;
use crate::history::{Completion, OpId, Operation, Reduced, op_id};
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::spec::{Call, Effect, Pruning};
use crate::value::Value;

type Owned = Reduced<MultiRegisterOp, Arc<[Value]>>;

impl Pruning<Self> for MultiRegister {
    fn is_read_only(&self, op: &MultiRegisterOp, _ret: Option<&Arc<[Value]>>) -> bool {
        op.iter().all(RegisterStep::is_read)
    }

    fn is_interchangeable(&self, one: Call<'_, Self>, other: Call<'_, Self>) -> bool {
        one == other
    }

    /// A register whose value differs from the one that was read needs a write of that value.
    fn needed_effect(
        &self,
        state: &BTreeMap<Arc<str>, Value>,
        (op, ret): (&MultiRegisterOp, &Arc<[Value]>),
    ) -> Option<Effect> {
        let differs = |(key, value): (&Arc<str>, &Value)| state.get(key).unwrap_or(&Value::Nil) != value;
        external_reads(op, ret).any(differs).then_some(Effect::Replaces)
    }

    fn possible_effect(
        &self,
        (op, _): Call<'_, Self>,
        (goal, ret): (&MultiRegisterOp, &Arc<[Value]>),
    ) -> Effect {
        let helps = |step: &RegisterStep| match step {
            RegisterStep::Read { .. } => false,
            RegisterStep::Write { key, value } => {
                external_reads(goal, ret).any(|read| read.1 == value && read.0 == key)
            }
            RegisterStep::Swap { .. } => true,
        };
        // A swap can move any written value into the register, but is then a helper itself.
        if op.iter().any(helps) { Effect::Replaces } else { Effect::Irrelevant }
    }

    fn reduce(&self, operations: &[Owned], reduction: &Reduction) -> Option<Vec<Owned>> {
        match reduction {
            Reduction::Blind { kept } => Some(operations.iter().filter_map(|it| blind(it, kept)).collect()),
            Reduction::Unseen { kept } => {
                reduce_registers(operations, kept, &Reduction::Unseen { kept: Vec::new() })
            }
            Reduction::Overwritten => reduce_registers(operations, &[], reduction),
            _ => None,
        }
    }

    fn state_bytes(&self, state: &BTreeMap<Arc<str>, Value>) -> usize {
        // A B-tree node is about two-thirds full.
        state.len() * size_of::<(Arc<str>, Value)>() * 3 / 2
    }
}

/// Returns the registers and results of the reads that see the state before the operation.
fn external_reads<'o>(
    op: &'o MultiRegisterOp,
    ret: &'o Arc<[Value]>,
) -> impl Iterator<Item = (&'o Arc<str>, &'o Value)> {
    with_results(op, Some(ret)).enumerate().filter_map(|(at, (step, result))| {
        let changes =
            |earlier: &RegisterStep| !earlier.is_read() && earlier.keys().any(|key| key == step.key());
        let result = result?;
        (!op[..at].iter().any(changes)).then_some((step.key(), result))
    })
}

/// Removes the operations whose every step `reduction` removes from its register, except those in `kept`.
/// Returns `None` if the history has a swap.
fn reduce_registers(operations: &[Owned], kept: &[OpId], reduction: &Reduction) -> Option<Vec<Owned>> {
    let mut registers: IndexMap<&Arc<str>, Vec<Reduced<KvOp, KvRet>>> = IndexMap::default();
    let mut stays = Vec::new();
    for (id, operation) in operations {
        for (step, result) in with_results(&operation.op, operation.ret()) {
            let key = Arc::clone(step.key());
            let (op, ret) = match step {
                RegisterStep::Read { .. } => (KvOp::Get { key }, result.cloned().map(KvRet::Value)),
                RegisterStep::Write { value, .. } => {
                    (KvOp::Put { key, value: value.clone() }, operation.ret().map(|_| KvRet::Done))
                }
                RegisterStep::Swap { .. } => return None,
            };
            let Operation { process, invoked, returned, .. } = *operation;
            let completion = ret.map_or(Completion::Info, Completion::Ok);
            let alone = Operation { process, op, invoked, returned, completion };
            registers.entry(step.key()).or_default().push((op_id(stays.len()), alone));
            stays.push(step.is_read() || kept.binary_search(id).is_ok());
        }
    }
    for steps in registers.values() {
        for (number, _) in KvSpec::default().reduce(steps, reduction)? {
            stays[number.0 as usize] = true;
        }
    }
    let mut rest = stays.as_slice();
    let has_step = |(_, operation): &&Owned| {
        rest.split_off(..operation.op.len()).is_none_or(|steps| steps.is_empty() || steps.contains(&true))
    };
    Some(operations.iter().filter(has_step).cloned().collect())
}

/// Removes the reads of an operation that is not in `kept`. Returns `None` if it has no other steps.
fn blind((id, operation): &Owned, kept: &[OpId]) -> Option<Owned> {
    if kept.binary_search(id).is_ok() || !operation.op.iter().any(RegisterStep::is_read) {
        return Some((*id, operation.clone()));
    }
    let op: MultiRegisterOp = operation.op.iter().filter(|step| !step.is_read()).cloned().collect();
    let completion = operation.ret().map_or(Completion::Info, |_| Completion::Ok(Arc::default()));
    (!op.is_empty()).then_some((*id, MultiOperation { op, completion, ..*operation }))
}
