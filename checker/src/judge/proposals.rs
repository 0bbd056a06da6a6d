//! Suggests fixes for a recording that parses but that no model can check.

use std::sync::Arc;

use super::JudgeError;
use crate::format::{
    Ending, Format, FormatError, InvalidOperation, MapPairs, RawOperation, Recording, Rejection, Signature,
    known_name, may_return_data,
};
use crate::isolation::ConsistencyLevel;
use crate::model::{JudgeOptions, Model, UsedFunctions};
use crate::registry::{is_known_function, nearest_function};
use crate::value::Value;

/// The functions that may be proposed for an unknown name.
const FUNCTIONS: &str =
    "read write append cas delete enqueue dequeue push pop add increment decrement acquire release";
/// Verbs that suggest a function, in addition to its canonical name and synonyms.
const VERBS: [(&str, &str); 6] = [
    ("get", "read"),
    ("select", "read"),
    ("query", "read"),
    ("put", "write"),
    ("update", "write"),
    ("upsert", "write"),
];
/// Words that leave the meaning of a verb unchanged. Any other word may change it, as in `put-if-absent` or `get-size`.
const NEUTRAL_WORDS: &str = "kv db do op client key value val item element members entry row record object register \
                             counter queue stack list map set final";

/// Functions of collections, and the names that standard libraries have for them.
const COLLECTION_NAMES: [(&str, &str); 4] = [
    ("enqueue push add", "put putnowait add insert append write send heappush pushback addlast sadd"),
    (
        "dequeue pop",
        "get getnowait remove take poll read recv heappop popleft popfront popmin popmax extractmin extractmax deletemin",
    ),
    ("remove", "delete discard erase take srem"),
    ("peek contains", "top front first element has member exists sismember"),
];
/// The models that share their operation names with a model that is detected instead.
const RARELY_DETECTED: [&str; 3] = ["multi-register", "versioned-register", "set"];

/// The phrase that introduces a proposed meaning for an operation name.
const BY_NAME: &str = "write a model for --model-command or, to give it its likely meaning";
/// The phrase that introduces a `--map skip=NAME` suggestion.
const SKIPPED: &str = "if a model has it under another name, say so as in --map write=NAME; otherwise write a model for \
                       --model-command or, if it has no effect";
/// The phrase that introduces a known name for an operation that returns data.
const RENAMED: &str = "write a model for --model-command or, if the two operations do the same";
/// The phrase that introduces a `--map strings=cells` suggestion.
const AS_CELLS: &str = "to read strings as numbers and lists";

/// Attaches candidate fixes to a model error, or returns the error unchanged if `--map` cannot help.
pub(super) fn rejection(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
    error: JudgeError,
) -> Result<Rejection, JudgeError> {
    let used = UsedFunctions::new(recording);
    let all_known = used.functions.keys().all(|name| is_known_function(name));
    // No interpretation of a field helps while an operation is unknown.
    if let Some(rejection) = recording.unknown_field_rejection()
        && all_known
    {
        return Ok(rejection);
    }
    let mut error = match error {
        JudgeError::Format(error) => error,
        JudgeError::Model { model, .. } => {
            return renaming(&used, model).or_else(|| without_unknown(&used, model)).ok_or(error);
        }
        _ => return Err(error),
    };
    let strings = (recording.format() == Format::JSON_TABLE).then(|| vec![("strings", "cells".to_owned())]);
    if options.model.is_none() && used.detect_model().is_none() {
        let mut rejection = used.undetected();
        if let Some((purpose, pairs)) = meaning(&used).map(|it| (BY_NAME, it)).or_else(|| for_unknown(&used))
        {
            rejection = rejection.with_remedies(purpose, [pairs]);
        }
        return Ok(rejection.with_remedies(AS_CELLS, strings.filter(|_| all_known)));
    }
    if let Some(model) = other_model(&used, options, level) {
        error.message += &format!("; --model {model} can read this file");
    }
    let result =
        function_with_result(recording, &error).map(|name| vec![("ignore", format!("result-of-{name}"))]);
    Ok(Rejection::from(error)
        .with_remedies(AS_CELLS, strings)
        .with_remedies("to check without such results", result))
}

/// Proposes mappings for the operations that the chosen model knows under other names.
fn renaming(used: &UsedFunctions<'_, '_>, model: Model) -> Option<Rejection> {
    let supports = |name: &str| model.0.functions.contains(&name);
    let mut pairs = MapPairs::new();
    for name in used.functions.keys().filter(|name| !supports(name)) {
        let word = name.replace(['_', '-'], "");
        let mut alike =
            COLLECTION_NAMES.iter().filter(|(_, names)| names.split(' ').any(|known| known == word));
        let function =
            alike.find_map(|(functions, _)| functions.split(' ').find(|function| supports(function)));
        pairs.push((
            function.filter(|_| supports("dequeue") || supports("pop") || supports("contains"))?,
            name.to_string(),
        ));
    }
    Some(unsupported(used, model)?.with_remedies("to give it its likely meaning", [pairs]))
}

/// Returns the name of the first operation that no model has.
fn first_unknown<'u>(used: &'u UsedFunctions<'_, '_>) -> Option<&'u str> {
    let unknown = used.functions.iter().filter(|(name, _)| !is_known_function(name));
    unknown.min_by_key(|(_, id)| **id).map(|(name, _)| &**name)
}

/// Proposes a fix for the first operation that no model has, and returns it with its purpose.
///
/// An operation that returns data is never left out, because it may hold the only evidence of a violation.
fn for_unknown(used: &UsedFunctions<'_, '_>) -> Option<(&'static str, MapPairs)> {
    let name = first_unknown(used)?;
    let has_data = |raw: &RawOperation| {
        *raw.function == *name && raw.ending == Ending::Ok && may_return_data(name, raw.output.as_ref())
    };
    if used.recording.operations().any(|raw| has_data(&raw)) {
        return Some((RENAMED, vec![(similar_query(used, name)?, name.to_owned())]));
    }
    let known = used.functions.keys().filter(|name| is_known_function(name));
    (known.count() > 1).then(|| (SKIPPED, vec![("skip", name.to_owned())]))
}

/// Returns the known query that an operation resembles: by the last word of its name, or because it returns lists.
fn similar_query(used: &UsedFunctions<'_, '_>, name: &str) -> Option<&'static str> {
    let returns_lists = |function: &str| {
        let is_list =
            |raw: &RawOperation| raw.ending == Ending::Ok && matches!(raw.output, Some(Value::List(_)));
        used.recording.operations().any(|raw| *raw.function == *function && is_list(&raw))
    };
    let function = match returns_lists(name) {
        true if used.functions.contains_key("enqueue") => "drain",
        true => "read",
        false => verb(name.rsplit(|c: char| !c.is_alphanumeric()).next()?)?,
    };
    // A final read of all elements is another operation than a read of one.
    let is_alike = !used.functions.contains_key(function) || returns_lists(function) == returns_lists(name);
    let is_query = Signature::from_name(function) == Signature::Query;
    (is_query && is_alike && has_shape(used, name, function)).then_some(function)
}

/// Proposes a fix for an operation that neither the chosen model nor any other has.
fn without_unknown(used: &UsedFunctions<'_, '_>, model: Model) -> Option<Rejection> {
    let (purpose, pairs) = for_unknown(used)?;
    Some(unsupported(used, model)?.with_remedies(purpose, [pairs]))
}

/// Builds the error for the first operation that the chosen model does not support.
fn unsupported(used: &UsedFunctions<'_, '_>, model: Model) -> Option<Rejection> {
    let id = used.first_unsupported(model)?;
    let cause = format!(
        "the model {model} does not support the operation `{}`",
        used.recording.operation(id).function
    );
    Some(used.recording.invalid(id, &InvalidOperation::invocation(cause)).into())
}

/// Returns a model that can read a recording which its own model has refused.
fn other_model(
    used: &UsedFunctions<'_, '_>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
) -> Option<Model> {
    let mut rare = RARELY_DETECTED.iter().map(|name| name.parse().expect("the model exists"));
    let can_read = |model: &Model| {
        let options = JudgeOptions { level: level.base(), ..options.clone() };
        // A set accepts `write`, but the writes and reads of a register are rarely meant as one.
        used.first_unsupported(*model).is_none()
            && !(model.name() == "set" && used.functions.contains_key("write"))
            && model.has_level(level)
            && model.read(used.recording, &options, level).is_ok()
    };
    rare.find(can_read)
}

/// Returns the function of the operation that completes on the error's line, if it modifies state and has a result.
fn function_with_result(recording: &Recording<'_>, error: &FormatError) -> Option<Arc<str>> {
    let has_result = |raw: &RawOperation| {
        let changes = !matches!(Signature::from_name(&raw.function), Signature::Query | Signature::Other);
        changes && raw.ending == Ending::Ok && raw.output != Some(Value::Nil) && raw.output != raw.input
    };
    let is_there = |raw: &RawOperation| raw.completion.is_some_and(|place| place.line() == error.line);
    recording.operations().find(|raw| is_there(raw) && has_result(raw)).map(|raw| Arc::clone(&raw.function))
}

/// Proposes a mapping for the first unknown operation name, if both the name and the recorded values support it.
fn meaning(used: &UsedFunctions<'_, '_>) -> Option<MapPairs> {
    let name = first_unknown(used)?;
    // `enque` is a misspelled `enqueue`, but `head` is no `read`.
    let misspelled = || nearest_function(name).filter(|nearest| name.get(..2) == nearest.get(..2));
    let function = named_function(name).or_else(|| verb(misspelled()?))?;
    has_shape(used, name, function).then(|| vec![(function, name.to_string())])
}

/// Returns the function that a single word denotes.
fn verb(word: &str) -> Option<&'static str> {
    let hinted = VERBS.into_iter().find(|(verb, _)| *verb == word).map(|(_, function)| function);
    hinted.or_else(|| FUNCTIONS.split(' ').find(|function| *function == known_name(word)))
}

/// Returns the function of a name that consists of one verb and neutral words, such as `kv_put` or `getitem`.
fn named_function(name: &str) -> Option<&'static str> {
    let words: Vec<&str> =
        name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let is_neutral = |word: &&str| NEUTRAL_WORDS.split(' ').any(|neutral| neutral == *word);
    let significant: Vec<&str> = words.iter().copied().filter(|word| !is_neutral(word)).collect();
    match significant[..] {
        // `set` is a verb only if the name has no other.
        [] => words.into_iter().find_map(verb),
        [word] => verb(word).or_else(|| {
            // `getset` is no read.
            let mut affixes = NEUTRAL_WORDS.split(' ').filter(|neutral| *neutral != "set");
            affixes.find_map(|affix| verb(word.strip_prefix(affix).or(word.strip_suffix(affix))?))
        }),
        _ => None,
    }
}

/// Returns true if the operations called `name` have the arguments and results of `function`.
fn has_shape(used: &UsedFunctions<'_, '_>, name: &str, function: &str) -> bool {
    let operations = || used.recording.operations().filter(|raw| *raw.function == *name);
    let is_list = |value: &Option<Value>| matches!(value, Some(Value::List(_)));
    let is_filled = |value: &Option<Value>| {
        !value.as_ref().is_some_and(|value| [Value::Nil, Value::Int(0), Value::text("")].contains(value))
    };
    let reads_collection =
        |raw: &RawOperation| is_list(&raw.output) && named_function(&raw.function) == Some("read");
    // If single elements are written and collections are read, the operation does not overwrite.
    if function == "write"
        && !operations().any(|raw| is_list(&raw.input))
        && used.recording.operations().any(|raw| reads_collection(&raw))
    {
        return false;
    }
    match Signature::from_name(function) {
        Signature::Store => operations().any(|raw| is_filled(&raw.input)),
        // A table may have one column for the argument and the result.
        Signature::Query => operations().all(|raw| !is_filled(&raw.input) || raw.input == raw.output),
        Signature::Delete => operations().all(|raw| !is_filled(&raw.input)),
        Signature::Cas | Signature::Update | Signature::Lock | Signature::Other => true,
    }
}
