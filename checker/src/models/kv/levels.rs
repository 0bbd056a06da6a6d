//! Checks registers and lists at transaction isolation levels by treating each operation as its own transaction.
//!
//! `strong-session-serializable` then corresponds to sequential consistency. Operations that transactions cannot
//! express, such as deletes, are checked at that level by [`crate::sequential`] and rejected at weaker levels.
//!
//! A compare-and-set becomes a read of the expected value and a write of the new one. At weaker levels, an
//! indeterminate compare-and-set counts as a write, and one that failed without returning a value imposes no
//! constraint.

use std::sync::Arc;

use super::recorded::{key_value_history, spec_of};
use super::tokenizer::Tokenizer;
use crate::format::{FormatError, InvalidOperation, Recording};
use crate::hash::HashSet;
use crate::history::{Completion, History, OpId, Operation};
use crate::isolation::{ConsistencyLevel, IsolationLevel};
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::model::{JudgeOptions, ModelHistory};
use crate::phrases::brief;
use crate::sequential;
use crate::spec::Spec;
use crate::transactions::recorded::JudgedTransactions;
use crate::transactions::{Datatype, MicroOperation, Transaction, TransactionHistory};
use crate::value::Value;

/// Parses a history to be checked at a level weaker than linearizability.
pub(crate) fn read<'a>(
    recorded: &Recording<'a>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
) -> Result<ModelHistory<'a>, FormatError> {
    let history = key_value_history(recorded, options)?;
    let initial = options.initial.clone().unwrap_or_default();
    let spec = KvSpec { initial, ..spec_of(&history) };
    let is_sequential = level == IsolationLevel::StrongSessionSerializable.into();
    match single_steps(&spec, &history, is_sequential) {
        Ok(history) => Ok(Arc::new(JudgedTransactions::new(history, level, recorded))),
        Err(_) if is_sequential => Ok(sequential::judged(spec, history)),
        Err((id, cause)) => {
            let message = format!("the level {level} cannot be checked: {cause}");
            Err(recorded.invalid(id, &InvalidOperation::invocation(message)))
        }
    }
}

/// Converts each operation to a transaction. If `exactly` is true, fails if the conversion would lose a constraint.
fn single_steps(
    spec: &KvSpec,
    history: &History<KvOp, KvRet>,
    exactly: bool,
) -> Result<TransactionHistory, (OpId, String)> {
    let first_append = history.iter().find(|(_, operation)| matches!(operation.op, KvOp::Append { .. }));
    let mut builder = match first_append {
        None => TransactionHistory::builder(Datatype::Register).with_initial(spec.initial.clone()),
        Some(_) if spec.initial.is_absent() => TransactionHistory::builder(Datatype::ListAppend),
        Some((id, _)) => return Err((id, "lists must be initially empty".to_owned())),
    };
    let texts = StringTokens::new(history);
    let mut last = OpId(0);
    for (id, operation) in history.iter() {
        last = id;
        let steps = match first_append {
            None => register_steps(spec, operation, exactly),
            Some(_) => list_steps(operation, &texts),
        };
        let objects = if first_append.is_some() { "lists" } else { "registers" };
        let words = || brief(&spec.describe(&operation.op, operation.ret()));
        let cannot = || (id, format!("`{}` is not an operation on {objects}; omit the level", words()));
        let transaction = Transaction {
            process: operation.process,
            micro_operations: steps.ok_or_else(cannot)?,
            invoked: operation.invoked,
            returned: operation.returned,
            completion: match operation.completion {
                Completion::Ok(_) => Completion::Ok(()),
                Completion::Fail => Completion::Fail,
                Completion::Info => Completion::Info,
            },
        };
        builder.push(&transaction).map_err(|error| (id, error.to_string()))?;
    }
    builder.build().map_err(|error| (last, error.to_string()))
}

/// Converts a register operation to micro-operations, or returns `None` if it has no equivalent.
fn register_steps(
    spec: &KvSpec,
    operation: &Operation<KvOp, KvRet>,
    exactly: bool,
) -> Option<Vec<MicroOperation>> {
    let key = operation.op.key();
    let write = |value: &Value| MicroOperation::write(Arc::clone(key), spec.normalized(value));
    let read = |value: &Value| MicroOperation::read(Arc::clone(key), spec.normalized(value));
    let unknown_read = || vec![MicroOperation::Read { key: Arc::clone(key), value: None }];
    Some(match (&operation.op, &operation.completion) {
        (KvOp::Get { .. }, Completion::Ok(KvRet::Value(value))) => vec![read(value)],
        (KvOp::Get { .. }, _) => unknown_read(),
        (KvOp::Put { value, .. }, _) => vec![write(value)],
        (KvOp::Cas { expected, new, .. }, Completion::Ok(KvRet::Done)) => vec![read(expected), write(new)],
        // A failed compare-and-set that reports seeing the expected value is self-contradictory.
        (KvOp::Cas { expected, .. }, Completion::Ok(KvRet::Mismatch(Some(seen))))
            if !spec.same(expected, seen) =>
        {
            vec![read(seen)]
        }
        (KvOp::Cas { .. }, Completion::Ok(KvRet::Mismatch(None))) if !exactly => unknown_read(),
        (KvOp::Cas { new, .. }, Completion::Info) if !exactly => vec![write(new)],
        (KvOp::Cas { new, .. }, Completion::Fail) => vec![write(new)],
        _ => return None,
    })
}

/// Converts a list operation to micro-operations, or returns `None` if it has no equivalent.
fn list_steps(operation: &Operation<KvOp, KvRet>, texts: &StringTokens<'_>) -> Option<Vec<MicroOperation>> {
    let key = Arc::clone(operation.op.key());
    Some(vec![match (&operation.op, operation.ret()) {
        (KvOp::Append { value, .. }, _) => MicroOperation::append(key, value.clone()),
        (KvOp::Get { .. }, Some(KvRet::Value(Value::Text(text)))) => {
            MicroOperation::read(key, texts.split(text)?)
        }
        (KvOp::Get { .. }, Some(KvRet::Value(value))) => MicroOperation::read(key, value.clone()),
        (KvOp::Get { .. }, None) => MicroOperation::Read { key, value: None },
        _ => return None,
    }])
}

/// The appended tokens, for stores that represent a list as a concatenated string.
struct StringTokens<'h> {
    tokens: HashSet<&'h [u8]>,
    tokenizer: Option<Tokenizer>,
}

impl<'h> StringTokens<'h> {
    fn new(history: &'h History<KvOp, KvRet>) -> Self {
        let appended = history.operations().iter().filter_map(|operation| match &operation.op {
            KvOp::Append { value: Value::Text(text), .. } if !text.is_empty() => Some(text.as_bytes()),
            _ => None,
        });
        let tokens: HashSet<&[u8]> = appended.collect();
        let first = tokens.iter().min().map(|first| Tokenizer::new(first));
        let tokenizer = first.and_then(|mut tokenizer| {
            tokens.iter().for_each(|token| tokenizer.add(token));
            tokenizer.finish(tokens.iter().copied())
        });
        Self { tokens, tokenizer }
    }

    /// Splits a string into the elements appended to it. An unrecognized suffix becomes a single element. Returns
    /// `None` if tokenization is ambiguous.
    fn split(&self, text: &str) -> Option<Value> {
        let tokenizer = self.tokenizer.as_ref()?;
        let (mut elements, mut rest) = (Vec::new(), text);
        while !rest.is_empty() {
            let length = tokenizer.first_length(rest.as_bytes(), |token| self.tokens.contains(token));
            let (element, after) = rest.split_at_checked(length.unwrap_or(rest.len()))?;
            elements.push(Value::text(element));
            rest = after;
        }
        Some(Value::List(elements.into()))
    }
}
