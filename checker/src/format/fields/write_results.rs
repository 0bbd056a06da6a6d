//! Infers the meaning of write and delete results, and keeps them for the models that check them.
//!
//! ```text
//! put x oak -> 7       the version of x            delete x -> true     x existed, or the delete succeeded
//! put x elm -> oak     the value before
//! ```
//!
//! A field name such as `version` may determine what a result means. Otherwise the result is ambiguous, and the verdict
//! must also hold when it is ignored.

use std::sync::Arc;

use super::columns::Columns;
use crate::format::ambiguity::{Ambiguity, Choice, MapPairs, Rejection, Strictness};
use crate::format::error::quote;
use crate::format::functions::Signature;
use crate::format::keys::pair;
use crate::format::outcomes::WriteResult;
use crate::format::raw::{Ending, RawOperation};
use crate::format::recording::Recording;
use crate::format::syntax::datum::is_zero;
use crate::hash::{HashMap, HashSet, IndexMap};
use crate::kv::access::ValueRef;
use crate::sort::SharedSort;
use crate::value::Value;

/// The operation names supported by the models that check write results.
const KEY_VALUE: [&str; 9] = ["read", "get", "r", "write", "put", "w", "cas", "append", "delete"];

/// A write or delete result as recorded.
#[derive(Clone, Debug)]
pub(crate) enum RecordedResult {
    /// The value of the generic result field.
    Unnamed(Value),
    /// The value of a field whose name determines its meaning.
    Named(WriteResult),
    /// A version and the name of its field. The client, rather than the store, may have chosen the version.
    Version(i64, Arc<str>),
    /// An error or flag showing that a delete failed because its key was absent.
    NothingToDelete,
}

/// A file's write results, keyed by the byte offset of their records.
pub(crate) type RecordedResults = HashMap<usize, RecordedResult>;

/// The completed operations of one type, as `(byte offset, operation, result)`. A missing result is nil.
type Completions = Vec<(usize, RawOperation, Value)>;

/// Interprets the results of a recording's writes and deletes.
pub(crate) fn interpret(
    recording: &mut Recording<'_>,
    mut recorded: RecordedResults,
    given: &Columns,
) -> Result<(), Rejection> {
    let table = Arc::clone(recording.table().expect("records become a table"));
    let names = table.function_names().clone();
    // A versioned put specifies the version it replaces, and its model interprets the result.
    let is_versioned = |raw: RawOperation| {
        matches!(&*raw.function, "put" | "write")
            && matches!(raw.input.as_ref().and_then(pair), Some((_, Value::Int(_))))
    };
    let has_model = names.iter().all(|name| KEY_VALUE.contains(&name.as_ref()));
    let writes: Vec<bool> = names.iter().map(|name| returns_nothing(name)).collect();
    let is_result = |index: &usize| {
        let output = table.output(*index);
        output != Some(ValueRef::Nil) && output != table.input(*index) && table.ending(*index) == Ending::Ok
    };
    let in_values = (0..table.len()).filter(|index| writes[table.function(*index)]).filter(is_result);
    let in_values: Vec<usize> = in_values.collect();
    let moves =
        has_model && !in_values.is_empty() && !in_values.iter().any(|at| is_versioned(table.get(*at)));
    drop(table);
    if moves {
        move_from_values(recording, &mut recorded, given);
    }
    if names.iter().any(|name| given.result_means("ignore", name)) {
        recording.change_operations(&mut |raw| {
            given.result_means("ignore", &raw.function) && raw.output.replace(Value::Nil) != Some(Value::Nil)
        });
    }
    if recorded.is_empty() {
        return Ok(());
    }
    if has_model && !given.result_means("ignore", "delete") {
        read_in_place_of_deletes(recording, &recorded);
    }
    let mut results = interpret_named(recording, &recorded, has_model);
    for (function, completions) in unnamed(recording, &recorded) {
        results.extend(interpret_unnamed(recording, &function, &completions, has_model, given)?);
    }
    results.sort_shared_by_key(|(offset, _)| *offset);
    recording.notes.write_results = results.into();
    Ok(())
}

/// Rewrites each delete that found nothing as a read of an absent key, which all levels and formats support.
fn read_in_place_of_deletes(recording: &mut Recording<'_>, recorded: &RecordedResults) {
    let found_nothing = |result: &RecordedResult| matches!(result, RecordedResult::NothingToDelete);
    if !recorded.values().any(found_nothing) {
        return;
    }
    recording.notes.assumptions.push("a delete that found nothing counts as a read of an absent key".into());
    recording.change_operations(&mut |raw| {
        let changes = raw.completion.and_then(|place| recorded.get(&place.offset)).is_some_and(found_nothing);
        if changes {
            (raw.function, raw.ending, raw.failure) = ("read".into(), Ending::Ok, None);
            (raw.input, raw.output) = (Some(Value::Nil), Some(Value::Nil));
        }
        changes
    });
}

fn returns_nothing(function: &str) -> bool {
    matches!(Signature::from_name(function), Signature::Store | Signature::Cas | Signature::Delete)
}

/// Returns the completed writes and deletes, each with the offset of its completion.
fn completed_writes<'r>(recording: &'r Recording<'_>) -> impl Iterator<Item = (usize, RawOperation)> + 'r {
    let completed =
        recording.operations().filter(|raw| raw.ending == Ending::Ok && returns_nothing(&raw.function));
    completed.filter_map(|raw| Some((raw.completion?.offset, raw.into_owned())))
}

/// Treats completion values as write results for operation types where most completions carry a result. If only an
/// occasional write completes with a different value, it counts as a wrong reply instead.
fn move_from_values(recording: &mut Recording<'_>, recorded: &mut RecordedResults, given: &Columns) {
    let has_result = |raw: &RawOperation| {
        raw.output.as_ref().is_some_and(|it| *it != Value::Nil) && raw.output != raw.input
    };
    // For each operation name, counts the completions that echo their invocation and those that carry a result.
    let mut counts: HashMap<Arc<str>, (usize, usize)> = HashMap::default();
    for (_, raw) in completed_writes(recording) {
        let (repeating, with_result) = counts.entry(Arc::clone(&raw.function)).or_default();
        *repeating += usize::from(raw.output == raw.input);
        *with_result += usize::from(has_result(&raw));
    }
    counts.retain(|function, (repeating, with_result)| {
        let is_given = ["version", "previous"].iter().any(|meaning| given.result_means(meaning, function));
        is_given || &**function == "delete" || *with_result > (*repeating).max(1)
    });
    recording.change_operations(&mut |raw| {
        let place = if raw.ending == Ending::Ok && counts.contains_key(&raw.function) {
            raw.completion
        } else {
            None
        };
        let (Some(place), Some(result)) = (place, &mut raw.output) else { return false };
        let result = std::mem::take(result);
        if given.result_means("success", &raw.function) {
            raw.ending = if result != Value::Nil && is_zero(&result) { Ending::Fail } else { Ending::Ok };
        } else if result != Value::Nil && !given.result_means("ignore", &raw.function) {
            recorded.entry(place.offset).or_insert(RecordedResult::Unnamed(result));
        }
        true
    });
}

/// Interprets the results whose field name determines their meaning.
fn interpret_named(
    recording: &mut Recording<'_>,
    recorded: &RecordedResults,
    has_model: bool,
) -> Vec<(usize, WriteResult)> {
    let (mut results, mut unclear) = (Vec::new(), None);
    if has_model {
        for (offset, _) in completed_writes(recording) {
            match recorded.get(&offset) {
                Some(RecordedResult::Named(result)) => results.push((offset, result.clone())),
                Some(RecordedResult::Version(version, name)) => {
                    results.push((offset, WriteResult::Version(*version)));
                    unclear.get_or_insert((offset, name));
                }
                Some(RecordedResult::Unnamed(_) | RecordedResult::NothingToDelete) | None => {}
            }
        }
    }
    if let Some((offset, name)) = unclear {
        let question = format!("the field {} may hold the version that a write returned", quote(name));
        let ignored = Choice { pairs: vec![("ignore", name.to_string())], strictness: Strictness::Laxer };
        let choices = vec![Choice::new(vec![("version", name.to_string())]), ignored];
        recording.notes.ambiguities.push(Ambiguity::new(offset, question, choices));
    }
    results
}

/// Groups completed writes and deletes by operation name, along with their generic result field. Keeps only groups in
/// which some result differs from the argument.
fn unnamed(recording: &Recording<'_>, recorded: &RecordedResults) -> IndexMap<Arc<str>, Completions> {
    let mut functions: IndexMap<Arc<str>, Completions> = IndexMap::default();
    for (offset, raw) in completed_writes(recording) {
        let result = match recorded.get(&offset) {
            Some(RecordedResult::Unnamed(result)) => result.clone(),
            Some(
                RecordedResult::Named(_) | RecordedResult::Version(..) | RecordedResult::NothingToDelete,
            ) => continue,
            None => Value::Nil,
        };
        functions.entry(Arc::clone(&raw.function)).or_default().push((offset, raw, result));
    }
    functions.retain(|_, completions| completions.iter().any(|(_, raw, result)| is_informative(raw, result)));
    functions
}

fn is_informative(raw: &RawOperation, result: &Value) -> bool {
    *result != Value::Nil && Some(result) != raw.input.as_ref()
}

/// Interprets the results of one operation type as `--map` specifies, or else with their plausible meaning.
fn interpret_unnamed(
    recording: &mut Recording<'_>,
    function: &str,
    completions: &Completions,
    has_model: bool,
    given: &Columns,
) -> Result<Vec<(usize, WriteResult)>, Rejection> {
    let pairs = |meaning: &'static str| -> MapPairs { vec![(meaning, format!("result-of-{function}"))] };
    let (offset, _, first) =
        completions.iter().find(|(_, raw, it)| is_informative(raw, it)).expect("one has a result");
    let returns = format!("the {function} returns {}", quote(&first.to_string()));
    let is_given = ["found", "version", "previous"].into_iter().find(|it| given.result_means(it, function));
    if has_model && is_given.is_none() && function == "append" && return_new_lists(recording, completions) {
        let recorded = completions.iter().filter(|(_, raw, result)| is_informative(raw, result));
        return Ok(recorded.map(|(offset, _, list)| (*offset, WriteResult::Current(list.clone()))).collect());
    }
    let Some(meaning) =
        is_given.or_else(|| fitting_meaning(recording, function, completions)).filter(|_| has_model)
    else {
        let error = recording.source.error(*offset, format!("{returns}, which no built-in model checks"));
        return Err(Rejection::from(error).with_remedies("to check without it", [pairs("ignore")]));
    };
    if is_given.is_none() {
        let words = match meaning {
            "found" => "whether the key existed",
            "version" => "the version of the key",
            _ => "the value before it",
        };
        let question = format!("{returns}, which may be {words}");
        let mut choices = vec![Choice::new(pairs(meaning))];
        choices.push(match meaning {
            "found" => Choice::new(pairs("success")),
            _ => Choice { pairs: pairs("ignore"), strictness: Strictness::Laxer },
        });
        recording.notes.ambiguities.push(Ambiguity::new(*offset, question, choices));
    }
    let result = |(offset, _, result): &(usize, RawOperation, Value)| match (meaning, result) {
        ("previous", _) => Some((*offset, WriteResult::Previous(result.clone()))),
        ("version", Value::Int(version)) => Some((*offset, WriteResult::Version(*version))),
        ("found", Value::Int(_) | Value::Literal(_)) => {
            Some((*offset, WriteResult::Existed(!is_zero(result))))
        }
        _ => None,
    };
    Ok(completions.iter().filter_map(result).collect())
}

/// Returns true if most appends return a list of their key's elements that ends with their own.
fn return_new_lists(recording: &Recording<'_>, completions: &Completions) -> bool {
    let appends = recording.operations().filter(|raw| &*raw.function == "append");
    let elements: HashSet<_> = appends.map(|raw| (raw.key.clone(), raw.input.clone())).collect();
    let is_new_list = |(_, raw, result): &&(usize, RawOperation, Value)| {
        let list = result.as_list().unwrap_or_default();
        list.last() == raw.input.as_ref()
            && list.iter().all(|item| elements.contains(&(raw.key.clone(), Some(item.clone()))))
    };
    2 * completions.iter().filter(is_new_list).count() > completions.len()
}

/// Returns the plausible meaning of one operation type's results, as a `--map` key such as `version` or `previous`.
fn fitting_meaning(
    recording: &Recording<'_>,
    function: &str,
    completions: &Completions,
) -> Option<&'static str> {
    let results = || completions.iter().map(|(.., result)| result);
    let is_flag =
        |result: &Value| is_zero(result) || *result == Value::Int(1) || *result == Value::boolean(true);
    if function == "delete" && results().all(is_flag) {
        return Some("found");
    }
    let writes = recording.operations().filter(|raw| returns_nothing(&raw.function));
    let new_value = |raw: &RawOperation| match (&*raw.function, raw.input.as_ref().and_then(pair)) {
        ("cas", Some((_, new))) => Some(new.clone()),
        _ => raw.input.clone(),
    };
    let written: HashSet<_> = writes.map(|raw| (raw.key.clone(), new_value(&raw))).collect();
    let was_written = |(_, raw, result): &&(usize, RawOperation, Value)| {
        *result == Value::Nil || written.contains(&(raw.key.clone(), Some(result.clone())))
    };
    // The first write to a key has no previous value, so it would not return a number.
    if function != "delete" && results().all(|result| matches!(result, Value::Int(_))) {
        return Some("version");
    }
    (2 * completions.iter().filter(was_written).count() > completions.len()).then_some("previous")
}
