//! Parses recorded set operations.

use super::mutable::{Action, MutableSet, Op, Ret};
use super::results::{flag, is_addition, without_bits};
use super::{Set, SetAction, SetOp, SetRet};
use crate::check::Check;
use crate::format::{Ending, FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording};
use crate::hash::HashSet;
use crate::history::Completion;
use crate::isolation::IsolationLevel;
use crate::linearizable::Linearizable;
use crate::model::{JudgeOptions, ModelDefinition, ModelHistory, UsedFunctions, read_linearizable};
use crate::models::KeyedAction;
use crate::models::interpretation::{assuming, is_success_marker};
use crate::models::packed::shapes::distinct_operations;
use crate::models::packed::table::read_collection;
use crate::models::recorded::{check_insertion, inserted_element, returned_list, unknown_operation};
use crate::sequential;
use crate::value::Value;
use crate::verdict::Bounds;
use crate::verify::verify_all;

pub(crate) const SET: ModelDefinition = ModelDefinition {
    name: "set",
    aliases: &[],
    description: "add, remove, contains and read: no lost, stale or phantom elements",
    functions: &["add", "insert", "write", "remove", "contains", "read"],
    recognizes: |usage| {
        let has = |function: &str| usage.functions.contains_key(function);
        let is_listing =
            |raw: &RawOperation| &*raw.function == "read" && matches!(raw.output, Some(Value::List(_)));
        let shows_lists =
            has("read") && distinct_operations(usage.recording).any(|(_, raw)| is_listing(&raw));
        let tests_element = |raw: &RawOperation| match &*raw.function {
            // The `remove` of a queue takes no argument, and that of a map takes only a key.
            _ if raw.input == Some(Value::Nil) || flag(raw).is_none() => false,
            // The `add` of a counter may return its total, or acknowledge an amount that a read then shows.
            "add" => is_mutable(usage) || (!has("read") && !matches!(raw.output, Some(Value::Int(_)))),
            _ => true,
        };
        !has("write")
            && (((has("add") || has("insert")) && shows_lists)
                || distinct_operations(usage.recording).any(|(_, raw)| tests_element(&raw)))
    },
    read,
};

/// Returns true if the recording has a function that the grow-only set lacks.
pub(crate) fn is_mutable(usage: &UsedFunctions<'_, '_>) -> bool {
    ["insert", "remove", "contains"].iter().any(|function| usage.functions.contains_key(*function))
}

/// Returns true if single values are written and only lists are read, which a register never does.
pub(crate) fn reads_writes_as_lists(usage: &UsedFunctions<'_, '_>) -> bool {
    if usage.recording.table().is_none() || !usage.functions.keys().map(|name| &**name).eq(["read", "write"])
    {
        return false;
    }
    let mut has_elements = false;
    for raw in usage.recording.operations() {
        match (&*raw.function, &raw.input, &raw.output) {
            ("write", Some(Value::List(_)), _) => return false,
            ("read", _, _) if raw.ending != Ending::Ok => {}
            ("read", _, Some(Value::List(elements))) => has_elements |= !elements.is_empty(),
            ("read", _, Some(Value::Nil)) | ("write", ..) => {}
            _ => return false,
        }
    }
    has_elements
}

fn read<'a>(recording: &Recording<'a>, options: &JudgeOptions) -> Result<ModelHistory<'a>, FormatError> {
    let is_mutable = is_mutable(&UsedFunctions::new(recording));
    let has_flags =
        distinct_operations(recording).any(|(_, raw)| &*raw.function != "contains" && flag(&raw).is_some());
    if !is_mutable && (!has_flags || has_wrong_bit(recording)) {
        return read_grow_only(options.level, recording);
    }
    let mut recording = without_bits(recording);
    // The only addition of an element is always new, so the faster grow-only model needs no flag for it.
    if !is_mutable && adds_only_new_elements(&recording) {
        recording
            .to_mut()
            .change_operations(&mut |raw| flag(raw).is_some() && raw.output.replace(Value::Nil).is_some());
        return read_grow_only(options.level, &recording);
    }
    let history = match options.level {
        IsolationLevel::StrongSessionSerializable => sequential::read(&recording, |_| MutableSet)?,
        _ => {
            let check = |set: &_, history: &_, bounds: &Bounds<'_>| Linearizable.check(set, history, bounds);
            read_collection(&recording, MutableSet, check, verify_all)?
        }
    };
    if has_flags {
        return Ok(assuming("the result of an add or a remove says whether it changed the set", history));
    }
    Ok(history)
}

/// Returns true if an addition returns 0 or 1 although others echo their elements. That is a wrong reply, not a flag.
fn has_wrong_bit(recording: &Recording<'_>) -> bool {
    let additions = || recording.operations().filter(|raw| is_addition(raw) && raw.ending == Ending::Ok);
    let is_bit = |raw: &RawOperation| matches!(raw.output, Some(Value::Int(0 | 1)));
    additions().any(|raw| raw.output == raw.input && !is_bit(&raw))
        && additions().any(|raw| raw.output != raw.input && is_bit(&raw))
}

/// Returns true if no element is added twice, and no addition says that its element was present.
fn adds_only_new_elements(recording: &Recording<'_>) -> bool {
    let mut added = HashSet::default();
    let mut additions = recording.operations().filter(|raw| is_addition(raw) && raw.ending != Ending::Fail);
    additions.all(|raw| flag(&raw) != Some(false) && added.insert((raw.key.clone(), raw.input.clone())))
}

fn read_grow_only<'a>(
    level: IsolationLevel,
    recording: &Recording<'a>,
) -> Result<ModelHistory<'a>, FormatError> {
    match level {
        IsolationLevel::StrongSessionSerializable => sequential::read(recording, |_| Set),
        _ => read_linearizable(recording, |_| Set),
    }
}

impl RecordedSpec for MutableSet {
    fn read(raw: &RawOperation) -> Result<(Op, Completion<Ret>), InvalidOperation> {
        let function = raw.function.as_ref();
        let element = || match inserted_element(raw)? {
            Value::Literal(word) if word.parse::<bool>().is_ok() => {
                Err(InvalidOperation::invocation(format!(
                    "the element of {function} is {word}, which looks like a result; record the element as the value"
                )))
            }
            element => Ok(element),
        };
        let action = match function {
            "add" | "insert" | "write" => Action::Add(element()?),
            "remove" => Action::Remove(element()?),
            "contains" => Action::Contains(element()?),
            "read" => Action::Read,
            _ => return Err(unknown_operation(raw, "add, remove, contains or read")),
        };
        let completion = raw.completed(|| match (&action, flag(raw), raw.output()?) {
            (Action::Read, ..) => returned_list(raw, "a set read must return its elements").map(Ret::Elements),
            (_, Some(flag), _) => Ok(Ret::Flag(flag)),
            (Action::Add(element) | Action::Remove(element), _, output) if output == element || is_success_marker(output) => Ok(Ret::Done),
            _ => Err(InvalidOperation::completion(format!(
                "{function} must return true or false; record its result, or name the field with --map output=FIELD"
            ))),
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}

impl RecordedSpec for Set {
    fn read(raw: &RawOperation) -> Result<(SetOp, Completion<SetRet>), InvalidOperation> {
        let action = match raw.function.as_ref() {
            "add" | "broadcast" | "write" => SetAction::Add { element: inserted_element(raw)? },
            "read" => SetAction::Read,
            _ => return Err(unknown_operation(raw, "add or read")),
        };
        let completion = raw.completed(|| match &action {
            SetAction::Add { element } => check_insertion(raw, element).map(|()| SetRet::Done),
            SetAction::Read => {
                returned_list(raw, "a set read must return its elements").map(SetRet::Elements)
            }
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
