//! Converts the results of set operations to booleans, however they were recorded.
//!
//! ```text
//! add 7 -> 1,     add 7 -> 0            the number of changed elements, as in Redis
//! remove 7 -> 7,  remove 7 -> nil       the removed element; but a 7 may also echo the request
//! remove 7,       remove 7: not found   a failure that answers the request; but it may also be an ordinary failure
//! ```
//!
//! The last two forms are ambiguities, which `changed=result-of-remove` and `success=result-of-remove` resolve.

use std::borrow::Cow;

use crate::format::{Ambiguity, Choice, Ending, ErrorKind, RawOperation, Recording, Strictness};
use crate::hash::HashMap;
use crate::models::interpretation::{is_rejection_marker, is_success_marker};
use crate::models::packed::shapes::distinct_operations;
use crate::value::Value;

/// The functions of a set. All but `read` take an element and may return a boolean.
const FUNCTIONS: [&str; 5] = ["add", "insert", "remove", "contains", "read"];

/// Returns true if the operation adds an element.
pub(super) fn is_addition(raw: &RawOperation) -> bool {
    matches!(&*raw.function, "add" | "insert")
}

/// Returns a completed operation's boolean result, which may also be written as 0, 1 or `[element flag]`.
pub(crate) fn flag(raw: &RawOperation) -> Option<bool> {
    if raw.ending != Ending::Ok || raw.output == raw.input || &*raw.function == "read" {
        return None;
    }
    let output = raw.output.as_ref()?;
    let result = match output.as_list() {
        Some([element, result]) if raw.input.as_ref() == Some(element) => result,
        _ => output,
    };
    match result {
        Value::Literal(word) => word.parse().ok(),
        Value::Int(bit @ (0 | 1)) => Some(*bit == 1),
        _ => None,
    }
}

/// Returns true for an unsuccessful operation whose flag or error may stand for the result `false`.
fn is_denial(raw: &RawOperation) -> bool {
    match raw.failure.as_ref().and_then(|failure| failure.error.as_deref()) {
        _ if raw.ending == Ending::Ok || raw.completed.is_none() => false,
        None => raw.ending == Ending::Fail && raw.output.as_ref().is_some_and(is_rejection_marker),
        Some(error) if is_addition(raw) => ["already", "exists", "eexist", "duplicate"]
            .iter()
            .any(|hint| error.to_lowercase().contains(hint)),
        Some(error) => matches!(ErrorKind::from_text(error), ErrorKind::Absent | ErrorKind::HintsAtAbsence),
    }
}

/// The kinds of result that the operations of one function have.
#[derive(Clone, Copy, Default)]
struct ResultForms {
    /// True if invocations and completions are separate records.
    has_events: bool,
    has_nil: bool,
    has_true: bool,
    has_false: bool,
    /// True if an operation returned a 0 or 1 that is not its element.
    has_bit: bool,
    /// The byte offset of the first operation that returned its element.
    element: Option<usize>,
    /// The byte offset of the first operation for which [`is_denial`] holds.
    denial: Option<usize>,
}

/// The kinds of result in a history, by function.
#[derive(Default)]
struct SetResults([ResultForms; 4]);

impl SetResults {
    /// Returns `None` if the recording is not of a set.
    fn new(recording: &Recording<'_>) -> Option<Self> {
        if recording.table()?.function_names().iter().any(|function| !FUNCTIONS.contains(&&**function)) {
            return None;
        }
        let mut results = Self::default();
        for (_, raw) in distinct_operations(recording) {
            let Some(position) = position(&raw) else {
                // The reads of a counter return numbers.
                if raw.ending == Ending::Ok && matches!(raw.output, Some(Value::Int(_))) {
                    return None;
                }
                continue;
            };
            let (forms, offset) = (&mut results.0[position], raw.completion.map(|place| place.offset));
            forms.has_events |= offset.is_some_and(|offset| offset != raw.invocation.offset);
            forms.denial = forms.denial.or(offset.filter(|_| is_denial(&raw)));
            match flag(&raw) {
                _ if raw.ending != Ending::Ok => {}
                Some(_) if matches!(raw.output, Some(Value::Int(_))) => forms.has_bit = true,
                Some(true) => forms.has_true = true,
                Some(false) => forms.has_false = true,
                None if raw.output == Some(Value::Nil) => forms.has_nil = true,
                None if raw.output == raw.input => forms.element = forms.element.or(offset),
                None => {}
            }
        }
        Some(results)
    }

    /// Returns the offset of a returned element that is probably no echo: other operations of the same function
    /// return nothing, or additions do not return theirs.
    fn found_element(&self, position: usize) -> Option<usize> {
        let ([add, insert, ..], forms) = (self.0, self.0[position]);
        // A completion event that has no other result usually repeats its invocation.
        let may_echo =
            add.element.or(insert.element).is_some() || (forms.has_events && !add.has_nil && !insert.has_nil);
        let stands_out = forms.has_nil || forms.has_false || !may_echo;
        let may_find = matches!(FUNCTIONS[position], "remove" | "contains");
        // A `contains` that only ever returns its element has most likely lost its result.
        let is_lost = FUNCTIONS[position] == "contains" && !forms.has_nil;
        if may_find && stands_out && !is_lost && !forms.has_true && !forms.has_bit {
            forms.element
        } else {
            None
        }
    }
}

/// Returns the index of an operation's function in [`FUNCTIONS`], unless it is a read.
fn position(raw: &RawOperation) -> Option<usize> {
    FUNCTIONS[..4].iter().position(|function| **function == *raw.function)
}

/// Returns true if an addition has a false flag before its element can be present. The file's flags then report
/// ordinary failures.
fn flags_failures(recording: &Recording<'_>) -> bool {
    let additions = || recording.operations().filter(|raw| is_addition(raw));
    let mut added_at = HashMap::default();
    for raw in additions().filter(|raw| raw.ending != Ending::Fail) {
        added_at.entry((raw.key.clone(), raw.input.clone())).or_insert(raw.invoked);
    }
    additions().filter(|raw| raw.failure.is_none() && is_denial(raw)).any(|raw| {
        added_at.get(&(raw.key.clone(), raw.input.clone())).is_none_or(|added| raw.completed < Some(*added))
    })
}

/// Returns the ambiguities of a set's results that `--map` has not resolved.
pub(crate) fn ambiguities(recording: &Recording<'_>) -> Vec<Ambiguity> {
    let Some(results) = SetResults::new(recording) else { return Vec::new() };
    let (given, mut ambiguities) = (recording.columns(), Vec::new());
    for (position, (function, forms)) in FUNCTIONS.into_iter().zip(results.0).enumerate() {
        if ["changed", "success", "ignore"].iter().any(|meaning| given.result_means(meaning, function)) {
            continue;
        }
        let choice = |meaning, strictness| Choice {
            pairs: vec![(meaning, format!("result-of-{function}"))],
            strictness,
        };
        if let Some(offset) = results.found_element(position) {
            let question = format!("the {function} returns its element, which may mean that it was present");
            let choices =
                vec![choice("changed", Strictness::Unrelated), choice("success", Strictness::OnlyIfInvalid)];
            ambiguities.push(Ambiguity::new(offset, question, choices));
        } else if let Some(offset) = forms.denial
            && !forms.has_false
            && !forms.has_bit
            && !flags_failures(recording)
        {
            let question = format!("the unsuccessful {function} may say whether its element was present");
            let choices =
                vec![choice("success", Strictness::Unrelated), choice("changed", Strictness::Stricter)];
            ambiguities.push(Ambiguity { likely: 1, ..Ambiguity::new(offset, question, choices) });
        }
    }
    ambiguities
}

/// Converts returned elements and denials to booleans, as `--map` says or else by the default interpretation.
pub(crate) fn with_flags<'r, 'a>(recording: &'r Recording<'a>) -> Cow<'r, Recording<'a>> {
    let mut converted = Cow::Borrowed(recording);
    let Some(results) = SetResults::new(recording) else { return converted };
    let given = recording.columns();
    for (position, (function, forms)) in FUNCTIONS.into_iter().zip(results.0).enumerate() {
        let is_likely = results.found_element(position).is_some() && !given.result_means("success", function);
        if !is_likely && !given.result_means("changed", function) {
            continue;
        }
        converted.to_mut().change_operations(&mut |raw| {
            let result = match &raw.output {
                _ if *raw.function != *function => return false,
                _ if is_denial(raw) && !(forms.element.is_some() && forms.has_nil) => false,
                _ if raw.ending != Ending::Ok => return false,
                Some(Value::Nil) => forms.element.is_none(),
                Some(output) if raw.output == raw.input || is_success_marker(output) => true,
                _ => return false,
            };
            (raw.ending, raw.output, raw.failure) = (Ending::Ok, Some(Value::boolean(result)), None);
            true
        });
    }
    converted
}

/// Converts 0 and 1 to booleans. In `add 1 -> 1`, the result may be a flag or an echo; the other operations show which.
pub(super) fn without_bits<'r, 'a>(recording: &'r Recording<'a>) -> Cow<'r, Recording<'a>> {
    let (mut converted, results) = (Cow::Borrowed(recording), SetResults::new(recording).unwrap_or_default());
    if results.0.iter().any(|forms| forms.has_bit) {
        converted.to_mut().change_operations(&mut |raw| {
            let is_flag = matches!(raw.output, Some(Value::Int(0 | 1)))
                && position(raw).is_some_and(|position| results.0[position].has_bit);
            if is_flag {
                raw.output = Some(Value::boolean(raw.output == Some(Value::Int(1))));
            }
            is_flag
        });
    }
    converted
}
