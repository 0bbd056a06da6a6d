//! Encodes operations in a columnar format, which keeps a report with 10,000 operations small.
//!
//! Repeated strings are interned, and times are delta-encoded. The words of an operation store only the suffix that
//! differs from the previous operation with the same function and key; otherwise growing lists would take quadratic
//! space. `data.js` decodes the columns.

use indexmap::{IndexMap, IndexSet};
use serde::Serialize;

use super::data::{OperationOutcome, ReportOperation};

/// One column per operation field, indexed by operation id. A string table index of `-1` means "none".
#[derive(Debug, Default, Serialize)]
pub(super) struct Columns<'a> {
    words: Vec<&'a str>,
    /// Each operation's process as a string, or empty if unchanged from the client's previous operation.
    process: Vec<String>,
    client: Vec<u64>,
    function: Vec<i64>,
    key: Vec<i64>,
    node: Vec<i64>,
    attempts: Vec<i64>,
    error: Vec<i64>,
    /// The outcome of each operation: 0 for ok, 1 for fail, 2 for info.
    outcome: Vec<u8>,
    /// Each operation's invocation time, in microseconds since the previous invocation. May be negative if the history
    /// is unsorted.
    invoke_us: Vec<i64>,
    invoke_sequence: Vec<i64>,
    /// Each operation's duration in microseconds, or `-1` if it never completed.
    complete_us: Vec<i64>,
    complete_sequence: Vec<i64>,
    /// The length of the prefix that the operation's words share with those of the previous operation with the same
    /// function and key, in UTF-16 code units.
    text_shared: Vec<i64>,
    /// The remainder of the words after the shared prefix.
    text_rest: Vec<&'a str>,
}

/// Encodes the operations of a report as columns. `texts` has the words of each operation.
pub(super) fn columns<'a>(operations: &'a [ReportOperation], texts: &'a [String]) -> Columns<'a> {
    assert_eq!(operations.len(), texts.len(), "every operation has its words");
    let mut words = IndexSet::new();
    let mut columns = Columns::default();
    let (mut time, mut sequence) = (0, 0);
    let (mut processes, mut previous_texts) = (IndexMap::new(), IndexMap::new());
    for (position, (operation, text)) in operations.iter().zip(texts).enumerate() {
        assert_eq!(operation.id.index(), position, "an operation's id is its position");
        let is_same = processes.insert(operation.client, operation.process) == Some(operation.process);
        columns.process.push(if is_same { String::new() } else { operation.process.0.to_string() });
        columns.client.push(operation.client);
        let function = word(&mut words, Some(&operation.function));
        let key = word(&mut words, operation.key.as_deref());
        columns.function.push(function);
        columns.key.push(key);
        columns.node.push(word(&mut words, operation.node.as_deref()));
        columns.attempts.push(word(&mut words, operation.attempts.as_deref()));
        columns.error.push(word(&mut words, operation.error.as_deref()));
        columns.outcome.push(match operation.outcome {
            OperationOutcome::Ok => 0,
            OperationOutcome::Fail => 1,
            OperationOutcome::Info => 2,
        });
        columns.invoke_us.push(difference(operation.invoke.time_us, time));
        columns.invoke_sequence.push(difference(operation.invoke.sequence, sequence));
        (time, sequence) = (operation.invoke.time_us, operation.invoke.sequence);
        let complete = operation.complete;
        columns.complete_us.push(complete.map_or(-1, |moment| elapsed(moment.time_us, time)));
        columns.complete_sequence.push(complete.map_or(-1, |moment| elapsed(moment.sequence, sequence)));
        let previous = previous_texts.insert((function, key), text.as_str()).unwrap_or("");
        let (shared_units, rest) = after_shared(previous, text);
        columns.text_shared.push(shared_units);
        columns.text_rest.push(rest);
    }
    columns.words = words.into_iter().collect();
    columns
}

/// Encodes the lines of the operations: each first line relative to the previous one, and each last line to its first.
pub(super) fn line_columns(lines: &[[u64; 2]]) -> [Vec<i128>; 2] {
    let mut previous = 0;
    let distances = lines.iter().map(|lines| {
        let [first, last] = lines.map(i128::from);
        (first - std::mem::replace(&mut previous, first), last - first)
    });
    <(Vec<_>, Vec<_>)>::into(distances.unzip())
}

/// Interns a string and returns its table index, or `-1` for `None`.
fn word<'a>(words: &mut IndexSet<&'a str>, text: Option<&'a str>) -> i64 {
    text.map_or(-1, |text| i64::try_from(words.insert_full(text).0).expect("fewer words than 2^63"))
}

fn difference(value: u64, base: u64) -> i64 {
    let signed = i128::from(value) - i128::from(base);
    i64::try_from(signed).expect("times and sequence numbers fit 63 bits")
}

/// Returns the offset of an operation's completion (`value`) from its invocation (`base`).
fn elapsed(value: u64, base: u64) -> i64 {
    assert!(value >= base, "an operation completed before it was invoked");
    difference(value, base)
}

/// Returns the length of the prefix that `text` shares with `previous`, and the remainder of `text`. The length is in
/// UTF-16 code units, as in JavaScript.
fn after_shared<'a>(previous: &str, text: &'a str) -> (i64, &'a str) {
    let mut units = 0;
    let mut bytes = 0;
    for (left, right) in previous.chars().zip(text.chars()) {
        if left != right {
            break;
        }
        units += i64::from(left.len_utf16() == 2) + 1;
        bytes += left.len_utf8();
    }
    (units, &text[bytes..])
}

#[cfg(test)]
mod tests {
    use super::after_shared;

    #[test]
    fn the_length_of_a_shared_prefix_is_counted_in_utf_16_units() {
        assert_eq!(after_shared("[1, 2]", "[1, 2, 3]"), (5, ", 3]"));
        assert_eq!(after_shared("", "x"), (0, "x"));
        assert_eq!(after_shared("a😀b", "a😀c"), (3, "c"));
        assert_eq!(after_shared("😀", "😁"), (0, "😁"));
    }
}
