//! Finds indeterminate writes that no operation can have observed, so that the search can skip them.
//!
//! ```text
//! write 7  |------ ...      indeterminate
//! read 3         |--|       no operation saw 7, so the write plays no part
//! ```
//!
//! When unsure, the analysis keeps a write, which is always sound. It runs in time linear in the history size.

use super::KvOperation;
use super::explain::seen;
use crate::hash::{HashMap, HashSet};
use crate::history::Completion;
use crate::kv::{KvOp, KvRet};
use crate::value::Value;

/// The budget for substring searches, in bytes scanned times patterns. Once it is spent, all remaining string writes
/// are kept.
const TEXT_COST_MAX: usize = 1 << 26;

/// Returns a marker for a written value: a number or string that every state contains until the next overwrite.
///
/// Strings and lists grow at the end, and appending a non-string to a string makes the string the first element of a
/// list. An empty value has no marker. Booleans and fractions are conservatively treated as having none.
fn trace(value: &Value) -> Option<&Value> {
    match value {
        Value::Int(_) => Some(value),
        Value::Text(text) => (!text.is_empty()).then_some(value),
        Value::List(items) => match items.first()? {
            first @ Value::Int(_) => Some(first),
            first @ Value::Text(text) if !text.is_empty() => Some(first),
            _ => None,
        },
        Value::Nil | Value::Literal(_) => None,
    }
}

/// Marks the writes that the search can skip. See [`Pruning::unobserved`](crate::Pruning::unobserved).
///
/// Proof. Take a linearization with an indeterminate write `w` whose marker (see `trace`) is never observed. Every
/// state from `w` to the next overwrite contains the marker. So that span has no read, no successful compare-and-set,
/// and no failed one that returned the value. Indeterminate compare-and-sets that do not swap can be dropped. The rest
/// are writes, which are legal in any state, so the order stays legal without `w`.
///
/// A compare-and-set that failed without returning a value proves that the key did not hold the expected value. `w` may
/// be the reason, as in an indeterminate `write 2` followed by a failed `cas nil -> 1`. No writes are skipped on such a
/// key.
pub(super) fn unobserved(operations: &[&KvOperation]) -> Vec<bool> {
    let mut candidates: Vec<(usize, &Value)> = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let (Completion::Info, written) = (&operation.completion, written(&operation.op)) else { continue };
        candidates.extend(written.and_then(trace).map(|trace| (index, trace)));
    }
    if candidates.is_empty() {
        return Vec::new();
    }
    let mut observed = Vec::new();
    for operation in operations {
        if let (KvOp::Cas { .. }, Some(KvRet::Mismatch(None))) = (&operation.op, operation.ret()) {
            return Vec::new();
        }
        observed.extend(seen(operation));
    }
    let mut unobserved = without_observers(operations, candidates, observed);
    mark_surplus_puts(operations, &mut unobserved);
    unobserved
}

/// Marks surplus indeterminate puts, where a value has more such puts than possible readers. The earliest-invoked puts
/// are kept.
///
/// Proof. A put that is not observed before the next overwrite can be dropped, so in some linearization each put has
/// its own reader. If that linearization uses a marked put, then some kept put is unused. The two can be swapped,
/// because the kept put was invoked earlier and never completed. This holds only without appends, when a reader sees
/// one whole value.
fn mark_surplus_puts(operations: &[&KvOperation], unobserved: &mut [bool]) {
    if operations.iter().any(|operation| matches!(operation.op, KvOp::Append { .. })) {
        return;
    }
    let mut readers: HashMap<&Value, usize> = HashMap::default();
    for (operation, is_unobserved) in operations.iter().zip(&*unobserved) {
        let seen = match (&operation.op, operation.ret()) {
            (_, Some(KvRet::Value(value) | KvRet::Mismatch(Some(value)))) => value,
            (KvOp::Cas { expected, .. }, _) if operation.completion != Completion::Fail && !is_unobserved => {
                expected
            }
            _ => continue,
        };
        *readers.entry(seen).or_default() += 1;
    }
    for (operation, is_unobserved) in operations.iter().zip(unobserved) {
        let (KvOp::Put { value, .. }, Completion::Info) = (&operation.op, &operation.completion) else {
            continue;
        };
        if *is_unobserved || trace(value).is_none() {
            continue;
        }
        match readers.get_mut(value) {
            Some(left) if *left > 0 => *left -= 1,
            _ => *is_unobserved = true,
        }
    }
}

/// Marks the candidate writes that no operation observed. A compare-and-set that is kept observes its expected value,
/// which may force further candidates to be kept.
fn without_observers<'h>(
    operations: &[&'h KvOperation],
    candidates: Vec<(usize, &'h Value)>,
    mut observed: Vec<&'h Value>,
) -> Vec<bool> {
    let mut unobserved = vec![false; operations.len()];
    let mut numbers: HashMap<i64, Vec<usize>> = HashMap::default();
    let mut texts: Vec<(usize, &str)> = Vec::new();
    for (index, trace) in candidates {
        unobserved[index] = true;
        match trace {
            Value::Int(number) => numbers.entry(*number).or_default().push(index),
            Value::Text(text) => texts.push((index, text.as_ref())),
            Value::Nil | Value::Literal(_) | Value::List(_) => {
                unreachable!("a marker is a number or a string")
            }
        }
    }
    let expected = |index: usize| match &operations[index].op {
        KvOp::Cas { expected, .. } if operations[index].completion == Completion::Info => Some(expected),
        _ => None,
    };
    // An indeterminate compare-and-set whose new value has no marker is not a candidate, so it is kept.
    observed.extend((0..operations.len()).filter(|index| !unobserved[*index]).filter_map(expected));
    let (mut searched, mut text_cost) = (HashSet::default(), 0usize);
    while let Some(value) = observed.pop() {
        let mut keep = |index: usize| {
            unobserved[index] = false;
            observed.extend(expected(index));
        };
        match value {
            Value::Nil | Value::Literal(_) => {}
            Value::Int(number) => numbers.remove(number).into_iter().flatten().for_each(keep),
            Value::Text(text) if searched.insert(text) => {
                text_cost = text_cost.saturating_add(text.len().saturating_mul(texts.len()));
                texts.retain(|(index, trace)| {
                    let stays = text_cost > TEXT_COST_MAX || text.contains(trace);
                    if stays {
                        keep(*index);
                    }
                    !stays
                });
            }
            Value::Text(_) => {}
            Value::List(items) => observed.extend(items.iter()),
        }
    }
    unobserved
}

/// Returns the value that an operation writes or appends.
pub(super) fn written(op: &KvOp) -> Option<&Value> {
    match op {
        KvOp::Put { value, .. } | KvOp::Append { value, .. } => Some(value),
        KvOp::Cas { new, .. } => Some(new),
        KvOp::Get { .. } | KvOp::Delete { .. } => None,
    }
}
