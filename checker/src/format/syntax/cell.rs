//! Parses values recorded as untyped text, such as table cells.

use std::borrow::Cow;

use super::datum::Datum;
use super::{edn, json};
use crate::value::Value;

/// How programs and databases print a missing value. Matched case-insensitively.
const ABSENT: [&str; 8] = ["", "nil", "null", "none", "<nil>", "<null>", "(nil)", "\\N"];
/// How R, pandas and spreadsheets print a missing value.
const NOT_AVAILABLE: [&str; 3] = ["NA", "N/A", "NaN"];
/// The strings that a spreadsheet shows for a failed formula.
const FORMULA_ERRORS: [&str; 7] = ["#DIV/0!", "#N/A", "#NAME?", "#NULL!", "#NUM!", "#REF!", "#VALUE!"];

/// Parses a trimmed cell as nil, a number, a boolean, or a JSON or EDN collection, falling back to a string.
pub(crate) fn parse(text: Cow<'_, str>) -> Datum<'_> {
    let is = |word: &str| text.eq_ignore_ascii_case(word);
    if let Some(number) = number(&text) {
        return Datum::Value(number);
    }
    if is_absent(&text) {
        return Datum::NIL;
    }
    if is("true") || is("false") {
        return Datum::Value(Value::boolean(is("true")));
    }
    let is_written = text.starts_with(['[', '{', '"', '(', '#']) && !is_note(&text);
    match is_written.then(|| json::parse_value(&text).or_else(|| edn::parse_value(&text))).flatten() {
        Some(Value::Text(inner)) => Datum::Text(inner.to_string().into()),
        Some(value) if text.starts_with('{') => Datum::Map(value),
        Some(value) => Datum::Value(value),
        None => Datum::Text(text),
    }
}

/// Returns true for a parenthesized note that explains a missing value, such as `(not found)`. EDN would parse it as a
/// list.
fn is_note(text: &str) -> bool {
    const DENIALS: [&str; 7] = ["no", "not", "empty", "missing", "absent", "timeout", "error"];
    let inner = text.strip_circumfix('(', ')').unwrap_or_default();
    inner.split(' ').any(|word| DENIALS.iter().any(|denial| word.eq_ignore_ascii_case(denial)))
}

/// Returns true if `text` denotes an absent value.
pub(crate) fn is_absent(text: &str) -> bool {
    ABSENT.into_iter().any(|word| text.eq_ignore_ascii_case(word)) || NOT_AVAILABLE.contains(&text)
}

/// Parses a number. Rejects `007`, `2.10` and `1e5`, which are likely identifiers, and fractions too long for a float.
pub(crate) fn number(text: &str) -> Option<Value> {
    /// The number of decimal digits that an `f64` always preserves.
    const DIGITS_MAX: usize = 15;
    let digits = text.strip_prefix('-').unwrap_or(text);
    if !digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.')) {
        return None;
    }
    match text.split_once('.') {
        Some((whole, fraction)) if !fraction.is_empty() && fraction.bytes().all(|byte| byte == b'0') => {
            number(whole)
        }
        Some((whole, fraction)) if fraction.ends_with('0') || (whole.len() > 1 && whole.starts_with('0')) => {
            None
        }
        Some(_) => {
            let number: f64 = text.parse().ok()?;
            let is_kept = digits.trim_matches('0').len() <= DIGITS_MAX + 1 || number.to_string() == text;
            if is_kept { Value::number(number) } else { None }
        }
        None if digits.starts_with('0') && text != "0" => None,
        None => text.parse().map(Value::Int).or_else(|_| text.parse().map(Value::unsigned)).ok(),
    }
}

/// Returns true if a spreadsheet could treat the cell as a formula, ignoring leading quotes. Writers escape such cells
/// with a leading apostrophe.
pub(crate) fn is_formula(cell: &str) -> bool {
    cell.trim_start_matches(['\'', '"', ' ']).starts_with(['=', '+', '-', '@'])
        && cell.parse::<i64>().is_err()
}

/// Strips the leading apostrophe that stops a spreadsheet from treating a cell as a formula.
#[inline]
pub(crate) fn unmarked(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|rest| is_formula(rest)).unwrap_or(cell)
}

/// Returns an error message if `text` starts with a spreadsheet formula error such as `#REF!`.
pub(crate) fn formula_error(text: &str) -> Option<String> {
    let error = FORMULA_ERRORS.into_iter().find(|error| text.starts_with(error))?;
    Some(format!("the cell shows {error}, a formula error; restore its value"))
}
