//! Parses recorded mutex operations, whose values may be lock names, holders or fencing tokens.
//!
//! ```text
//! acquire "a" by process 1      acquire "b" by process 2       two locks, or two holders of one lock?
//! ```
//!
//! Values acquired by several processes are taken as lock names. Otherwise the recording is ambiguous, and it is
//! rejected if the verdict depends on the interpretation.

use super::fenced::{FencedMutex, HolderOp, plain};
use super::{Mutex, MutexAction, MutexOp};
use crate::format::{FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording, key_of, pair};
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, History, OpId, Operation, op_id};
use crate::model::{JudgeOptions, ModelDefinition, ModelHistory};
use crate::models::KeyedAction;
use crate::models::interpretation::{
    acknowledgement, assuming, convert, is_illegal, is_rejection_marker, is_success_marker, judged_at,
};
use crate::models::recorded::unknown_operation;
use crate::value::Value;

pub(crate) const MUTEX: ModelDefinition = ModelDefinition {
    name: "mutex",
    aliases: &["lock"],
    description: "acquire and release: never held twice, never released when free",
    functions: &["acquire", "release"],
    recognizes: |_| true,
    read: detect,
};

pub(crate) const NAMED_MUTEX: ModelDefinition = ModelDefinition {
    name: "named-mutex",
    aliases: &["named-lock"],
    description: "the same; the value of an operation is the name of its lock",
    functions: MUTEX.functions,
    recognizes: |_| false,
    read: |recorded, options| Ok(judged(read(recorded, ValueMeaning::Name)?, options)),
};

pub(crate) const FENCED_MUTEX: ModelDefinition = ModelDefinition {
    name: "fenced-mutex",
    aliases: &["owned-mutex", "fenced-lock"],
    description: "the same; the value of an operation is the holder, and fencing tokens must grow",
    functions: MUTEX.functions,
    recognizes: |_| false,
    read: |recorded, options| Ok(judged(read(&with_clients(recorded), ValueMeaning::Holder)?, options)),
};

type HolderHistory = History<HolderOp, Value>;

/// How to interpret a mutex operation's argument.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueMeaning {
    Name,
    Holder,
}

/// Parses a recording, inferring whether its values are lock names or holders.
fn detect<'a>(recording: &Recording<'a>, options: &JudgeOptions) -> Result<ModelHistory<'a>, FormatError> {
    let refuse = |id: OpId, message: &str| recording.invalid(id, &InvalidOperation::invocation(message));
    let held =
        read(recording, ValueMeaning::Holder).map_err(|error| match release_with_client(recording) {
            Some(id) => refuse(
                id,
                "the results name clients; unless the lock is reentrant, choose --model fenced-mutex",
            ),
            None => error,
        })?;
    if let Some(id) = repeated_flag(&held) {
        let message = "all acquisitions return 0 or 1, which may be flags or fencing tokens; record flags as true and false, \
                       or choose --model fenced-mutex";
        return Err(recording.invalid(id, &InvalidOperation::completion(message)));
    }
    let acquisitions = || {
        let valued = held.iter().filter(|(_, operation)| operation.op.holder != Value::Nil);
        valued.filter(|(_, operation)| operation.op.op.action == MutexAction::Acquire)
    };
    let Some((first, _)) = acquisitions().next() else { return Ok(judged(held, options)) };
    let is_anonymous = |it: &Operation<HolderOp, Value>| it.op.holder == Value::Nil;
    let has_anonymous = held.operations().iter().any(is_anonymous);
    let named = read(recording, ValueMeaning::Name)?;
    // A client continues as a new process after an indeterminate operation, and may keep its name as a holder.
    let indeterminate = held.operations().iter().filter(|operation| operation.returned.is_none());
    let crashed: HashSet<_> = indeterminate.map(|operation| operation.process).collect();
    let mut users = HashMap::default();
    let is_shared = acquisitions().any(|(_, it)| {
        let earlier = users.insert((&it.op.op.key, &it.op.holder), it.process);
        earlier.is_some_and(|earlier| earlier != it.process && !crashed.contains(&earlier))
    });
    let are_processes = acquisitions()
        .all(|(_, it)| i64::try_from(it.process.0).is_ok_and(|n| it.op.holder == Value::Int(n)));
    if is_shared && !has_anonymous {
        let assumption = "values are lock names, because several processes acquire the same value; --model fenced-mutex \
         reads them as holders";
        return Ok(assuming(assumption, judged(named, options)));
    }
    if !are_processes && is_illegal(&FencedMutex, &held) && !is_illegal(&FencedMutex, &named) {
        let message = "the values may be lock names or holders of one lock, and the verdict depends on it; choose \
         --model named-mutex or --model fenced-mutex";
        return Err(refuse(first, message));
    }
    Ok(judged(held, options))
}

/// Returns a field of an operation's result, if that is a map.
fn result_field<'r>(raw: &'r RawOperation, name: &str) -> Option<&'r Value> {
    let mut fields = raw.output.as_ref()?.as_list()?.iter().filter_map(pair);
    fields.find(|(key, _)| key_of(key).is_some_and(|key| *key == *name)).map(|(_, value)| value)
}

/// Returns the first release whose result has a `client` field.
fn release_with_client(recording: &Recording<'_>) -> Option<OpId> {
    let names_client =
        |raw: &RawOperation| &*raw.function == "release" && result_field(raw, "client").is_some();
    recording.operations().position(|raw| names_client(&raw)).map(op_id)
}

/// Takes the holders from results such as `{:client "a", :fence 4}`, if releases have them. The arguments are then
/// request IDs, and a fence of 0 means that the lock has none.
fn with_clients<'a>(recording: &Recording<'a>) -> Recording<'a> {
    let mut recording = recording.clone();
    if release_with_client(&recording).is_some() {
        recording.change_operations(&mut |raw| {
            let fence =
                result_field(raw, "fence").filter(|it| &*raw.function == "acquire" && **it != Value::Int(0));
            let [client, fence] =
                [result_field(raw, "client"), fence].map(|it| it.cloned().unwrap_or_default());
            (raw.input, raw.output) = (Some(client), Some(fence));
            true
        });
    }
    recording
}

/// If all acquires return 0 or 1, returns the first one whose result duplicates another's.
fn repeated_flag(history: &HolderHistory) -> Option<OpId> {
    let (mut seen, mut repeated) = (HashMap::default(), None);
    for (id, operation) in history.iter() {
        match operation.ret() {
            Some(Value::Int(flag @ (0 | 1))) => {
                repeated = repeated.or(seen.insert((&operation.op.op.key, *flag), id).map(|_| id));
            }
            Some(Value::Int(_)) => return None,
            _ => {}
        }
    }
    repeated
}

/// Selects the model for a history: a plain mutex if it has no holders or results, otherwise a fenced mutex.
fn judged<'a>(history: HolderHistory, options: &JudgeOptions) -> ModelHistory<'a> {
    let mut operations = history.operations().iter();
    if operations.any(|it| it.op.holder != Value::Nil || it.ret().is_some_and(|ret| *ret != Value::Nil)) {
        return judged_at(options.level, FencedMutex, history);
    }
    judged_at(options.level, Mutex, History::from_sorted(history.operations().iter().map(plain).collect()))
}

fn read(recording: &Recording<'_>, meaning: ValueMeaning) -> Result<HolderHistory, FormatError> {
    convert(recording, |_, raw| {
        let (mut op, _) = Mutex::read(raw)?;
        let mut holder = raw.input()?.clone();
        if meaning == ValueMeaning::Name && holder != Value::Nil {
            let name = key_of(&holder).unwrap_or_else(|| holder.to_string().into());
            op.key = if op.key.is_empty() { name } else { format!("{}/{name}", op.key).into() };
            holder = Value::Nil;
        }
        let completion = match (op.action, raw.completed(|| raw.output())?) {
            (MutexAction::Acquire, Completion::Ok(output)) if is_result(raw, output) => {
                Completion::Ok(result(raw, output)?)
            }
            (MutexAction::Release, Completion::Ok(output))
                if ["owner", "holder"].iter().any(|name| result_field(raw, name).is_some())
                    && result(raw, output).is_err() =>
            {
                Completion::Ok(Value::Nil)
            }
            // A release may return its holder or its token.
            (MutexAction::Release, Completion::Ok(output))
                if is_result(raw, output) && holder == Value::Nil =>
            {
                holder = result(raw, output)?;
                Completion::Ok(Value::Nil)
            }
            _ => match acknowledgement(raw)? {
                Completion::Ok(()) => Completion::Ok(Value::Nil),
                Completion::Fail => Completion::Fail,
                Completion::Info => Completion::Info,
            },
        };
        Ok((HolderOp { op, holder }, completion))
    })
}

/// Returns true if a completion carries data beyond success or failure.
fn is_result(raw: &RawOperation, output: &Value) -> bool {
    !is_success_marker(output) && !is_rejection_marker(output) && raw.input.as_ref() != Some(output)
}

/// Extracts the fencing token or lock handle from a result. It may be the result itself, the second item of an
/// `[argument token]` pair, or a map's `fence` or `token` field.
fn result(raw: &RawOperation, output: &Value) -> Result<Value, InvalidOperation> {
    let Value::List(items) = output else { return Ok(output.clone()) };
    let is_token = |name: &Value| key_of(name).is_some_and(|name| ["fence", "token"].contains(&&*name));
    let field = items.iter().filter_map(pair).find(|(name, _)| is_token(name));
    match field.or(pair(output).filter(|(first, _)| raw.input.as_ref() == Some(first))) {
        Some((_, token @ Value::Int(_))) => Ok(token.clone()),
        _ => Err(InvalidOperation::completion(format!(
            "the model cannot check the result {output} of {}; record a fencing token as a number, or \
             check it with --model-command",
            raw.function
        ))),
    }
}

impl RecordedSpec for Mutex {
    fn read(raw: &RawOperation) -> Result<(MutexOp, Completion<()>), InvalidOperation> {
        let action = match raw.function.as_ref() {
            "acquire" => MutexAction::Acquire,
            "release" => MutexAction::Release,
            _ => return Err(unknown_operation(raw, "acquire or release")),
        };
        let completion = raw.completed(|| Ok(()))?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
