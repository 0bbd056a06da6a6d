//! Parses values that are recorded as plain text, as in the cells of a table.

use std::borrow::Cow;

use super::datum::Datum;
use super::{edn, json};
use crate::value::Value;

/// The ways in which programs and databases print an absent value, in any case.
const ABSENT: [&str; 8] = ["", "nil", "null", "none", "<nil>", "<null>", "(nil)", "\\N"];
/// The ways in which R, pandas and spreadsheets print it.
const NOT_AVAILABLE: [&str; 3] = ["NA", "N/A", "NaN"];
/// The texts that a spreadsheet shows for a failed formula.
const FORMULA_ERRORS: [&str; 7] = ["#DIV/0!", "#N/A", "#NAME?", "#NULL!", "#NUM!", "#REF!", "#VALUE!"];

/// Parses a cell without blanks around it: nothing, a number, a boolean, a collection in JSON or EDN, or else a text.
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
    let is_written = text.starts_with(['[', '{', '"', '(', '#']) && !is_remark(&text);
    match is_written.then(|| json::parse_value(&text).or_else(|| edn::parse_value(&text))).flatten() {
        Some(Value::Text(inner)) => Datum::Text(inner.to_string().into()),
        Some(value) if text.starts_with('{') => Datum::Map(value),
        Some(value) => Datum::Value(value),
        None => Datum::Text(text),
    }
}

/// Returns true for words in parentheses that say why there is no value, such as `(not found)`. EDN would read them as a list.
fn is_remark(text: &str) -> bool {
    const DENIALS: [&str; 7] = ["no", "not", "empty", "missing", "absent", "timeout", "error"];
    let inner = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).unwrap_or_default();
    inner.split(' ').any(|word| DENIALS.iter().any(|denial| word.eq_ignore_ascii_case(denial)))
}

/// Returns true for the texts that stand for an absent value.
pub(crate) fn is_absent(text: &str) -> bool {
    ABSENT.into_iter().any(|word| text.eq_ignore_ascii_case(word)) || NOT_AVAILABLE.contains(&text)
}

/// Parses a number. `007`, `2.10` and `1e5` are names rather than numbers, and a float would not keep a long fraction.
pub(crate) fn number(text: &str) -> Option<Value> {
    /// The number of digits that a float always keeps.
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
            Value::number(number).filter(|_| is_kept)
        }
        None if digits.starts_with('0') && text != "0" => None,
        None => text.parse().map(Value::Int).or_else(|_| text.parse().map(Value::unsigned)).ok(),
    }
}

/// Returns true if a spreadsheet could take a cell for a formula, with or without the quotes at its beginning. Such a cell is
/// written behind an apostrophe.
pub(crate) fn is_formula(cell: &str) -> bool {
    cell.trim_start_matches(['\'', '"', ' ']).starts_with(['=', '+', '-', '@'])
        && cell.parse::<i64>().is_err()
}

/// Returns a key or a value without the apostrophe that keeps it from being a formula.
#[inline]
pub(crate) fn unmarked(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|rest| is_formula(rest)).unwrap_or(cell)
}

/// Returns the error of a formula with which a text begins, such as `#REF!`.
pub(crate) fn formula_error(text: &str) -> Option<String> {
    let error = FORMULA_ERRORS.into_iter().find(|error| text.starts_with(error))?;
    Some(format!("the cell shows {error}, the error of a formula; restore its value"))
}
