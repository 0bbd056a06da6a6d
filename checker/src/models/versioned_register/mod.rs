//! Versioned registers, as in MIT's 6.5840 labs: a put specifies the expected version and increments it on success.
//!
//! ```text
//! put "a" at version 0 -> OK      put "b" at version 0 -> ErrVersion      get -> "a" at version 1
//! ```
//!
//! An absent key has version 0. In the lab's model, a put that returns `ErrMaybe` executes like any other and only its
//! result is unknown. If the history is not linearizable under that rule, such puts are treated as indeterminate and
//! the verdict notes the assumption.

mod refutation;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use super::interpretation::{acknowledgement, assuming, convert, is_illegal, is_rejection_marker, judged_at};
use crate::format::{Ending, FormatError, InvalidOperation, RawOperation, Recording, pair};
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, Operation};
use crate::isolation::IsolationLevel;
use crate::model::{JudgeOptions, ModelDefinition, ModelHistory};
use crate::spec::{Monitor, Pruning, Spec};
use crate::value::Value;

pub(crate) const VERSIONED_REGISTER: ModelDefinition = ModelDefinition {
    name: "versioned-register",
    aliases: &["6.5840"],
    description: "get, and put if the version matches, as in MIT's 6.5840: each put raises the version by one",
    functions: &["versioned-get", "versioned-put", "get", "put", "read", "write"],
    recognizes: |usage| usage.functions.keys().any(|name| name.starts_with("versioned-")),
    read,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum VersionedAction {
    Get,
    Put { value: Value, version: i64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum VersionedRet {
    /// The value that a get returned, and its version if that was recorded.
    Value(Value, Option<i64>),
    /// A put succeeded. It may have returned the new version.
    Done(Option<i64>),
    /// A put failed because the version did not match.
    Mismatch,
    /// A put failed because the key does not exist.
    NoKey,
    /// A put was executed, and its result is unknown.
    Maybe,
}

type VersionedOp = KeyedAction<VersionedAction>;

#[derive(Clone, Copy, Debug)]
struct VersionedRegister;

impl Spec for VersionedRegister {
    type Op = VersionedOp;
    type Ret = VersionedRet;
    /// The value and its version.
    type State = (Value, i64);

    fn init(&self) -> (Value, i64) {
        (Value::Nil, 0)
    }

    fn step(
        &self,
        state: &(Value, i64),
        op: &VersionedOp,
        ret: Option<&VersionedRet>,
    ) -> Option<(Value, i64)> {
        let is_legal = match (&op.action, ret) {
            (VersionedAction::Put { value, version }, _) if *version == state.1 => {
                let next = (value.clone(), *version + 1);
                return match ret {
                    Some(VersionedRet::Done(new)) => new.is_none_or(|new| new == next.1).then_some(next),
                    None | Some(VersionedRet::Maybe) => Some(next),
                    Some(_) => None,
                };
            }
            (_, Some(VersionedRet::Value(value, version))) => {
                *value == state.0 && version.is_none_or(|version| version == state.1)
            }
            (_, Some(VersionedRet::NoKey)) => state.1 == 0,
            (_, Some(VersionedRet::Done(_))) => false,
            (_, None | Some(VersionedRet::Mismatch | VersionedRet::Maybe)) => true,
        };
        is_legal.then(|| state.clone())
    }

    fn partition<'a>(&self, op: &'a VersionedOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &VersionedOp, ret: Option<&VersionedRet>) -> String {
        let words = match &op.action {
            VersionedAction::Get => op.words("get"),
            VersionedAction::Put { value, version } => {
                format!("{} {value} at version {version}", op.words("put"))
            }
        };
        match ret {
            None => words,
            Some(VersionedRet::Value(value, None)) => format!("{words} -> {value}"),
            Some(VersionedRet::Value(value, Some(version))) => {
                format!("{words} -> {value} at version {version}")
            }
            Some(VersionedRet::Done(None)) => format!("{words} -> OK"),
            Some(VersionedRet::Done(Some(version))) => format!("{words} -> version {version}"),
            Some(VersionedRet::Mismatch) => format!("{words} -> ErrVersion"),
            Some(VersionedRet::NoKey) => format!("{words} -> ErrNoKey"),
            Some(VersionedRet::Maybe) => format!("{words} -> ErrMaybe"),
        }
    }

    fn describe_state(&self, (value, version): &(Value, i64)) -> String {
        format!("{value} at version {version}")
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Pruning<Self> for VersionedRegister {
    fn is_read_only(&self, op: &VersionedOp, ret: Option<&VersionedRet>) -> bool {
        op.action == VersionedAction::Get || matches!(ret, Some(VersionedRet::Mismatch | VersionedRet::NoKey))
    }

    /// Marks indeterminate puts that the search can skip, because they lost the race for their version or an earlier
    /// put can take their place. Only one put per version can succeed.
    fn unobserved(&self, operations: &[&Operation<VersionedOp, VersionedRet>]) -> Vec<bool> {
        // Versions replaced by acknowledged puts, the value that followed each version, and values with no known
        // version.
        let (mut replaced, mut followers, mut shown) =
            (HashSet::default(), HashMap::default(), HashSet::default());
        for operation in operations {
            match (&operation.op.action, operation.ret()) {
                (VersionedAction::Put { version, .. }, Some(VersionedRet::Done(_))) => {
                    replaced.insert(*version);
                }
                (_, Some(VersionedRet::Value(value, Some(version)))) => {
                    followers.insert(version.saturating_sub(1), value);
                }
                (_, Some(VersionedRet::Value(value, None))) => drop(shown.insert(value)),
                _ => {}
            }
        }
        let mut kept = HashSet::default();
        let marks = operations.iter().map(|operation| match (&operation.op.action, &operation.completion) {
            (VersionedAction::Put { value, version }, Completion::Info) => {
                let has_lost =
                    replaced.contains(version) || followers.get(version).is_some_and(|it| *it != value);
                has_lost || !kept.insert((*version, shown.contains(value).then_some(value)))
            }
            _ => false,
        });
        marks.collect()
    }
}

fn read<'a>(recording: &Recording<'a>, _: &JudgeOptions) -> Result<ModelHistory<'a>, FormatError> {
    let level = IsolationLevel::StrictSerializable;
    let strict = convert(recording, |_, raw| operation(raw))?;
    let has_maybe = strict.operations().iter().any(|operation| operation.ret() == Some(&VersionedRet::Maybe));
    if !has_maybe || !is_illegal(&VersionedRegister, &strict) {
        return Ok(judged_at(level, VersionedRegister, strict));
    }
    let lax = convert(recording, |_, raw| match operation(raw)? {
        (op, Completion::Ok(VersionedRet::Maybe)) => Ok((op, Completion::Info)),
        other => Ok(other),
    })?;
    let assumption =
        "a put with ErrMaybe may take effect later, or never; the lab's stricter model rejects this history";
    Ok(assuming(assumption, judged_at(level, VersionedRegister, lax)))
}

/// Maps the empty string, which Go uses for an absent value, to nil.
fn plain(value: &Value) -> Value {
    if *value == Value::text("") { Value::Nil } else { value.clone() }
}

fn operation(raw: &RawOperation) -> Result<(VersionedOp, Completion<VersionedRet>), InvalidOperation> {
    let keyed = |action| KeyedAction::new(raw.key.clone().unwrap_or_default(), action);
    if matches!(raw.function.as_ref(), "versioned-get" | "get" | "read") {
        let completion = raw.completed(|| match (raw.output()?, pair(raw.output()?)) {
            (_, Some((value, Value::Int(version)))) => Ok(VersionedRet::Value(plain(value), Some(*version))),
            (Value::Nil, _) => Ok(VersionedRet::Value(Value::Nil, Some(0))),
            (output @ Value::List(_), _) => Err(InvalidOperation::completion(format!(
                "a get returns [value version] or the value, not {output}"
            ))),
            (value, _) => Ok(VersionedRet::Value(plain(value), None)),
        })?;
        return Ok((keyed(VersionedAction::Get), completion));
    }
    let Some((value, Value::Int(version))) = pair(raw.input()?) else {
        let message = format!(
            "a put takes the value and the version that it replaces, as [\"a\" 0], not {}",
            raw.input()?
        );
        return Err(InvalidOperation::invocation(message));
    };
    let named = |name: &str| match name.trim_start_matches(':') {
        "ErrVersion" => Some(VersionedRet::Mismatch),
        "ErrNoKey" => Some(VersionedRet::NoKey),
        "ErrMaybe" => Some(VersionedRet::Maybe),
        _ => None,
    };
    let error = raw.failure.as_ref().and_then(|failure| named(failure.error.as_deref()?));
    let completion = match (raw.ending, &raw.output) {
        (Ending::Fail, _) if raw.is_mismatch() => Completion::Ok(VersionedRet::Mismatch),
        (Ending::Fail, _) => error.map_or(Completion::Fail, Completion::Ok),
        (Ending::Info, _) => Completion::Info,
        (_, Some(Value::Int(new))) => Completion::Ok(VersionedRet::Done(Some(*new))),
        (_, Some(output)) if is_rejection_marker(output) => Completion::Ok(VersionedRet::Mismatch),
        (_, output) => {
            match output.as_ref().and_then(|it| if let Value::Text(name) = it { named(name) } else { None }) {
                Some(ret) => Completion::Ok(ret),
                None => acknowledgement(raw).map(|_| Completion::Ok(VersionedRet::Done(None)))?,
            }
        }
    };
    Ok((keyed(VersionedAction::Put { value: plain(value), version: *version }), completion))
}
