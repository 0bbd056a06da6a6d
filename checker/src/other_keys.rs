//! Traces a value that was read from one key, but never written to it, to a write of another key.
//!
//! Keys are checked and explained independently, so an explanation cannot see the other keys. This module rewords it
//! afterwards. The witness stays as it is, because the read alone proves the violation.

use std::borrow::Cow;

use crate::hash::HashSet;
use crate::history::{Completion, History, OpId, Operation, op_id};
use crate::phrases::{brief, by};
use crate::spec::Spec;
use crate::value::Value;
use crate::verdict::{Violation, ViolationKind};

/// Returns an operation of a history, which a compact history has to build first.
pub(crate) type OperationSource<'s, 'h, S> =
    &'s dyn Fn(OpId) -> Cow<'h, Operation<<S as Spec>::Op, <S as Spec>::Ret>>;

/// Rewords each violation whose read returned a value that was written to another key of `history`.
pub(crate) fn name_other_keys<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    violations: &mut [Violation],
) {
    name_other_keys_among(spec, history.len(), &|id| Cow::Borrowed(history.get(id)), violations);
}

/// Like [`name_other_keys`], for a history of `count` operations that `operation` supplies.
pub(crate) fn name_other_keys_among<S: Spec>(
    spec: &S,
    count: usize,
    operation: OperationSource<'_, '_, S>,
    violations: &mut [Violation],
) {
    for violation in violations.iter_mut().filter(|violation| violation.is(ViolationKind::Phantom)) {
        // Any further witness is a write of the value to this key, which failed or began too late.
        let [reader] = violation.operations[..] else { continue };
        let read = operation(reader);
        let Some((value, write)) = misplaced_value(spec, &read, count, operation) else { continue };
        let (value, write) = (brief(&value.to_string()), operation(write));
        let [own, other] = [&read.op, &write.op].map(|op| spec.partition(op).unwrap_or_default());
        let (read, write) = (by(spec, &read), by(spec, &write));
        violation.message =
            format!("{read} shows {value}, which was written to {other}, not to {own}: {write}");
        violation.steps = vec![violation.message.clone()];
        violation.set_wrong_operation(Some(reader));
    }
}

/// Returns a value that `read` shows and that only other keys were given, with the first operation that wrote it.
fn misplaced_value<S: Spec>(
    spec: &S,
    read: &Operation<S::Op, S::Ret>,
    count: usize,
    operation: OperationSource<'_, '_, S>,
) -> Option<(Value, OpId)> {
    let key = spec.partition(&read.op)?;
    let mut unexplained: HashSet<&Value> = spec.values_observed(&read.op, read.ret()?).into_iter().collect();
    let writes = || {
        (0..count)
            .map(op_id)
            .map(|id| (id, operation(id)))
            .filter(|(_, write)| write.completion != Completion::Fail)
    };
    for (_, write) in writes().filter(|(_, write)| spec.partition(&write.op).as_ref() == Some(&key)) {
        for value in spec.values_written(&write.op) {
            unexplained.remove(value);
        }
    }
    writes().find_map(|(id, write)| {
        let value = spec.values_written(&write.op).iter().find(|value| unexplained.contains(*value))?;
        Some((value.clone(), id))
    })
}
