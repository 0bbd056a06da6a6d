//! Runs every check that applies to a key-value history, and infers the specification for one.

use super::exactly_once::ExactlyOnce;
use crate::check::Check;
use crate::hash::HashSet;
use crate::history::History;
use crate::kv::{KvOp, KvRet, KvSpec, is_empty};
use crate::linearizable::Linearizable;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, Verdict, merge_outcomes};

/// Runs the linearizability check on a history, and the exactly-once check if it has appends and lists start empty.
pub fn check_all(spec: &KvSpec, history: &History<KvOp, KvRet>, bounds: &Bounds<'_>) -> CheckOutcome {
    let mut linearizable = Linearizable.check(spec, history, bounds);
    let appends = history.operations().iter().any(|operation| matches!(operation.op, KvOp::Append { .. }));
    if !appends || !spec.initial.is_absent() {
        return linearizable;
    }
    let exactly_once = ExactlyOnce.check(spec, history, bounds);
    settle_unknown(&mut linearizable, &exactly_once);
    // The exactly-once check comes first, because its violations are more specific.
    merge_outcomes(vec![exactly_once, linearizable])
}

/// Upgrades `unknown` to `valid` for keys that passed the exactly-once check. That check is equivalent to
/// linearizability on the keys that it covers, and is not subject to search limits.
fn settle_unknown(linearizable: &mut CheckOutcome, exactly_once: &CheckOutcome) {
    let valid: HashSet<_> = exactly_once
        .partitions
        .iter()
        .filter(|partition| partition.verdict == Verdict::Valid)
        .map(|partition| partition.key.as_str())
        .collect();
    let mut unknown = false;
    for partition in linearizable.partitions.iter_mut().filter(|known| known.verdict == Verdict::Unknown) {
        if valid.contains(partition.key.as_str()) {
            partition.verdict = Verdict::Valid;
        }
        unknown |= partition.verdict == Verdict::Unknown;
    }
    if linearizable.verdict == Verdict::Unknown && !unknown {
        (linearizable.verdict, linearizable.reason) = (Verdict::Valid, None);
    }
}

/// Returns the key-value specification for `history`, inferring whether an empty value means that a key is absent.
///
/// An empty value means absent if the history contains appends (which extend an absent value), or if no operation
/// writes an empty value (so that reading one can mean nothing else).
pub fn spec_of(history: &History<KvOp, KvRet>) -> KvSpec {
    let empty_text = |value: &Value| *value != Value::Nil && is_empty(value);
    let (mut appends, mut writes_empty) = (false, false);
    for operation in history.operations() {
        match &operation.op {
            KvOp::Append { .. } => appends = true,
            KvOp::Put { value, .. } => writes_empty |= empty_text(value),
            KvOp::Cas { expected, new, .. } => writes_empty |= empty_text(expected) || empty_text(new),
            KvOp::Get { .. } | KvOp::Delete { .. } => {}
        }
    }
    KvSpec { empty_is_absent: appends || !writes_empty, ..KvSpec::default() }
}
