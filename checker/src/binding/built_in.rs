//! Checks a request against a built-in model. Nothing is auto-detected: the caller specifies the model and the initial
//! values, and ambiguous results are rejected.

use super::{BindingError, CheckAnswer, CheckTask, plain_values};
use crate::format::{Ending, ExactValue, InvalidOperation, RawOperation, Recording, Signature, read_exact};
use crate::history::op_id;
use crate::isolation::{ConsistencyLevel, IsolationLevel};
use crate::judge::{JudgeOptions, Model, check_one_interpretation, spec_of};
use crate::kv::{InitialValues, KvSpec};
use crate::longest_order::longest_orders;
use crate::model::{ModelDefinition, UsedFunctions};
use crate::models::counter::recorded::{COUNTER, read_with_new_sums};
use crate::models::set::recorded::{SET, is_mutable};
use crate::models::set::results::flag;
use crate::value::Value;
use crate::verdict::{Bounds, Verdict};

/// The register and list models.
const KEY_VALUE: [Model; 4] = [Model::REGISTER, Model::CAS_REGISTER, Model::APPEND, Model::KEY_VALUE];
/// The non-key-value models that search for a legal order when checked at their strongest level.
const WITH_ORDERS: &str = "versioned-register multi-register queue unordered-queue stack set counter unique-ids mutex \
                           named-mutex fenced-mutex strict-bank list-append rw-register priority-queue max-priority-queue";
/// A counter model in which every add returns the updated total.
const EXACT_COUNTER: ModelDefinition = ModelDefinition { read: read_with_new_sums, ..COUNTER };

pub(super) fn check(
    operations: &[u8],
    model: &str,
    task: &CheckTask,
    bounds: &Bounds<'_>,
) -> Result<CheckAnswer, BindingError> {
    let unknown = |error: crate::UnknownName| BindingError::Request(error.to_string());
    let model = model.parse::<Model>().map_err(unknown)?;
    let model = if model.name() == COUNTER.name { Model::new(&EXACT_COUNTER) } else { model };
    let strongest = ConsistencyLevel::from(IsolationLevel::StrictSerializable);
    let level = task.level.as_deref().map_or(Ok(strongest), str::parse).map_err(unknown)?;
    let (is_key_value, mut has_registers) = (KEY_VALUE.contains(&model), false);
    let (recording, _) = read_exact(operations, &mut |operations| {
        drop_acknowledgements(operations, model);
        if is_key_value {
            has_registers = !plain_values::has_appends(operations);
            plain_values::convert(operations);
        }
    })?;
    reject_ambiguities(&recording, model)?;
    let initial =
        initial_values(task, if has_registers { plain_values::distinct_from_nil } else { Value::clone })?;
    let options =
        JudgeOptions { model: Some(model), initial: Some(initial.clone()), ..JudgeOptions::default() };
    let judged = check_one_interpretation(&recording, &options, level, bounds)?;
    // A drain expands to several operations in a linearization.
    let has_orders = (is_key_value || WITH_ORDERS.split(' ').any(|name| name == model.name()))
        && recording.operations().all(|raw| &*raw.function != "drain");
    let longest = match () {
        () if !task.wants_orders || level != strongest || !has_orders => None,
        () if is_key_value && judged.outcome.verdict >= Verdict::Unknown => {
            let history = recording.key_value()?;
            Some(longest_orders(&KvSpec { initial, ..spec_of(&history) }, &history, &judged.outcome, bounds))
        }
        () => Some(judged.history.longest_orders(&judged.outcome, bounds)),
    };
    Ok(CheckAnswer::new(&recording, &*judged.history, judged.outcome, longest))
}

/// Clears each result `true` that only acknowledges success. In a set, it says that the element was new.
fn drop_acknowledgements(operations: &mut [RawOperation], model: Model) {
    if model.name() == SET.name {
        return;
    }
    let acknowledgement = Some(Value::boolean(true));
    for raw in operations.iter_mut().filter(|raw| raw.output == acknowledgement) {
        if matches!(Signature::from_name(&raw.function), Signature::Store | Signature::Update) {
            raw.output = Some(Value::Nil);
        }
    }
}

/// Returns an error for the first operation whose meaning the model would have to guess.
fn reject_ambiguities(recording: &Recording<'_>, model: Model) -> Result<(), BindingError> {
    let is_mutable = is_mutable(&UsedFunctions::new(recording));
    let ambiguity = |raw: &RawOperation| {
        let returns_nothing = match Signature::from_name(&raw.function) {
            Signature::Store => model.name() != "versioned-register",
            Signature::Delete => true,
            Signature::Update => match model.name() {
                "set" => raw.output != raw.input && flag(raw).is_none() && !is_mutable,
                name => name == "set-full",
            },
            _ => false,
        };
        if returns_nothing && raw.ending == Ending::Ok && raw.output != Some(Value::Nil) {
            return Some(format!(
                "the model {model} does not check the result of {}; omit it, mark the operation as \
                 failed if it had no effect, or write a custom model",
                raw.function
            ));
        }
        (model.name() == "mutex" && raw.input != Some(Value::Nil)).then(|| {
            "the model mutex has no values; give the name of a lock as its key, or choose fenced-mutex for holders".to_owned()
        })
    };
    for (index, raw) in recording.operations().enumerate() {
        if let Some(message) = ambiguity(&raw) {
            return Err(recording.invalid(op_id(index), &InvalidOperation::invocation(message)).into());
        }
    }
    Ok(())
}

fn initial_values(task: &CheckTask, convert: fn(&Value) -> Value) -> Result<InitialValues, BindingError> {
    let value = |exact: &ExactValue| {
        let message = "an initial value contains a number of more than 64 bits; pass it as a string";
        exact.0.as_ref().map(convert).ok_or_else(|| BindingError::Request(message.to_owned()))
    };
    let mut initial = InitialValues::from(value(&task.initial)?);
    for (key, exact) in &task.initial_by_key {
        initial.keys.insert(key.clone(), value(exact)?);
    }
    Ok(initial)
}
