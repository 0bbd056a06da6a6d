//! Infers the initial value of registers from their first reads.
//!
//! ```text
//! write 100   |--------|
//! read -> 0      |--|        no operation had written 0, so the register held it from the beginning
//! ```
//!
//! Only reads that began before the key's first write completed are considered, because a later read could be a
//! violation. A value that may have come from a failed write is not assumed to be the initial value.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::format::Recording;
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, Operation, op_id};
use crate::kv::{KvOp, KvRet, is_empty};
use crate::value::Value;

/// The number of operations to scan for a read of an unwritten value before giving up.
const OPERATIONS_MAX: usize = 200;

/// An inferred initial value: the first reads returned it although no operation had written it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LikelyInitial {
    /// The inferred initial value.
    pub value: Value,
    /// Whether the checker assumes this initial value, which it does if the value is zero or several registers agree on
    /// it. If only one register shows it, or a failed write could explain it, the read may equally be a violation.
    pub is_assumed: bool,
}

/// The first operations on one key.
#[derive(Default)]
struct FirstOperations {
    /// The earliest completion time of any write.
    overwritten: Option<u64>,
    /// The values that were written.
    written: HashSet<Value>,
    /// Maps each value that was read but not written to the earliest completion time of such a read.
    unwritten: HashMap<Value, u64>,
    /// Maps each value of a failed write to the earliest invocation time of such a write.
    failed: HashMap<Value, u64>,
}

/// Signals that a read returned nil, which rules out any other initial value.
struct Contradiction;

impl FirstOperations {
    fn add(
        &mut self,
        op: &KvOp,
        ret: Option<&KvRet>,
        invoked: u64,
        returned: u64,
    ) -> Result<(), Contradiction> {
        let is_overwritten = self.overwritten.is_some_and(|overwritten| overwritten < invoked);
        let seen = match (op, ret) {
            (KvOp::Get { .. }, Some(KvRet::Value(seen))) | (_, Some(KvRet::Mismatch(Some(seen)))) => {
                Some(seen)
            }
            (KvOp::Cas { expected, .. }, Some(KvRet::Done)) => Some(expected),
            _ => None,
        };
        if let Some(seen) = seen
            && !is_overwritten
        {
            if is_empty(seen) {
                return Err(Contradiction);
            }
            if !self.written.contains(seen) {
                let earliest = self.unwritten.entry(seen.clone()).or_insert(returned);
                *earliest = returned.min(*earliest);
            }
        }
        let new = match (op, ret) {
            (_, Some(KvRet::Mismatch(_))) | (KvOp::Get { .. }, _) => return Ok(()),
            (KvOp::Append { .. } | KvOp::Delete { .. }, _) => return Err(Contradiction),
            (KvOp::Put { value, .. } | KvOp::Cas { new: value, .. }, _) => value,
        };
        // A read that was still pending may have seen this write.
        if self.unwritten.get(new).is_some_and(|read_returned| *read_returned >= invoked) {
            self.unwritten.remove(new);
        }
        if !is_overwritten {
            self.written.insert(new.clone());
        }
        if ret.is_some() {
            self.overwritten = Some(self.overwritten.map_or(returned, |earliest| earliest.min(returned)));
        }
        Ok(())
    }
}

/// Returns the initial value on which the first reads agree, if any. Returns `None` if a register was initially nil.
pub(crate) fn likely_initial(recorded: &Recording<'_>) -> Option<LikelyInitial> {
    let mut keys: HashMap<Arc<str>, FirstOperations> = HashMap::default();
    for index in 0..recorded.len() {
        if index == OPERATIONS_MAX && keys.values().all(|key| key.unwritten.is_empty()) {
            return None;
        }
        let Operation { op, completion, invoked, returned, .. } =
            recorded.key_value_operation(op_id(index))?;
        let key = keys.entry(Arc::clone(op.key())).or_default();
        if let (
            KvOp::Put { value, .. } | KvOp::Cas { new: value, .. },
            Completion::Fail | Completion::Ok(KvRet::Mismatch(_)),
        ) = (&op, &completion)
        {
            key.failed.entry(value.clone()).or_insert(invoked);
        }
        let ret = match &completion {
            Completion::Fail => continue,
            Completion::Ok(ret) => Some(ret),
            Completion::Info => None,
        };
        let returned = returned.filter(|_| ret.is_some()).unwrap_or(u64::MAX);
        key.add(&op, ret, invoked, returned).ok()?;
    }
    // For each value, the number of keys whose first read returned it without a failed write to explain it.
    let mut values: BTreeMap<Value, usize> = BTreeMap::new();
    for key in keys.into_values() {
        let first = key.unwritten.into_iter().min_by(|one, other| (one.1, &one.0).cmp(&(other.1, &other.0)));
        if let Some((value, returned)) = first {
            let is_explained = key.failed.get(&value).is_some_and(|invoked| *invoked <= returned);
            *values.entry(value).or_default() += usize::from(!is_explained);
        }
    }
    let agree = values.len() == 1;
    let (value, count) = values.into_iter().max_by_key(|(value, count)| (*count, is_zero(value)))?;
    let is_assumed = (is_zero(&value) && count > 0) || (agree && count > 1);
    let is_likely = agree && (count > 0 || is_zero(&value));
    (is_likely || is_assumed)
        .then(|| LikelyInitial { value, is_assumed: is_assumed && !has_maelstrom_errors(recorded) })
}

/// Returns true if an error has the form in which Maelstrom records it. Maelstrom's keys are initially absent.
fn has_maelstrom_errors(recorded: &Recording<'_>) -> bool {
    const PREFIXES: [&str; 4] =
        ["[:key-does-not-exist ", "[:precondition-failed ", "[:temporarily-unavailable ", "[:txn-conflict "];
    recorded.operations().any(|raw| {
        let error = raw.failure.as_ref().and_then(|failure| failure.error.as_deref());
        error.is_some_and(|error| PREFIXES.iter().any(|prefix| error.starts_with(prefix)))
    })
}

/// Returns true for a zero value such as `0` or `false`, the most common initial value after nil.
fn is_zero(value: &Value) -> bool {
    match value {
        Value::Int(number) => *number == 0,
        Value::Literal(literal) => &**literal == "false",
        Value::Text(text) => &**text == "0",
        Value::Nil | Value::List(_) => false,
    }
}
