//! Reads the text format of PolySI, Plume and related tools: one step per line, `r(key,value,session,transaction)` or
//! `w(…)`.
//!
//! All aborted transactions share the id -1.

use std::ops::Range;

use memchr::memchr_iter;

use crate::format::assembly::sessions;
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::recording::Recording;
use crate::format::session_table::{SessionSteps, SessionTransaction};
use crate::format::source::Source;
use crate::hash::IndexMap;
use crate::value::Value;

/// The transaction id that Plume uses for aborted transactions.
const ABORTED: i128 = -1;
/// The length of the shortest step, `r(0,0,0,0)`.
const STEP_BYTES_MIN: usize = 10;

/// Returns true if a line parses as a transaction step.
pub(crate) fn recognizes(line: &str) -> bool {
    parse(line).is_some()
}

/// Parses a line into `(is_write, [key, value, session, transaction])`.
#[inline]
fn parse(line: &str) -> Option<(bool, [i128; 4])> {
    let (is_write, mut rest) = match line.as_bytes().trim_ascii() {
        [b'w' | b'W', b'(', rest @ ..] => (true, rest),
        [b'r' | b'R', b'(', rest @ ..] => (false, rest),
        _ => return None,
    };
    let mut numbers = [0; 4];
    for (number, end) in numbers.iter_mut().zip(b",,,)") {
        (*number, rest) = split_number(rest.trim_ascii_start())?;
        rest = rest.trim_ascii_start().strip_prefix(&[*end])?;
    }
    rest.is_empty().then_some((is_write, numbers))
}

/// Parses a leading 64-bit integer with an optional sign, and returns it with the remaining input.
#[inline]
fn split_number(text: &[u8]) -> Option<(i128, &[u8])> {
    let (is_negative, digits) = match text {
        [sign @ (b'-' | b'+'), digits @ ..] => (*sign == b'-', digits),
        digits => (false, digits),
    };
    let (mut magnitude, mut rest) = (0u64, digits);
    while let [digit @ b'0'..=b'9', after @ ..] = rest {
        magnitude = magnitude.checked_mul(10)?.checked_add(u64::from(digit - b'0'))?;
        rest = after;
    }
    let number = if is_negative { -i128::from(magnitude) } else { magnitude.into() };
    (rest.len() < digits.len() && number >= i64::MIN.into()).then_some((number, rest))
}

#[inline]
fn value(number: i128) -> Value {
    i64::try_from(number)
        .map_or_else(|_| Value::unsigned(number.try_into().expect("it has 64 bits")), Value::Int)
}

/// Reads a history with one step per line.
pub(crate) fn read(source: Source<'_>) -> Result<Recording<'_>, FormatError> {
    // A transaction's steps need not be adjacent, and sessions may reuse transaction ids. Each aborted step is a
    // separate transaction, so its line is part of the map key.
    let mut transactions: IndexMap<(i128, i128, u64), SessionTransaction> = IndexMap::default();
    // Runs of consecutive steps from the same transaction, each with the transaction's index.
    let mut stretches: Vec<(usize, Range<usize>)> = Vec::new();
    let (mut steps, mut last_name) = (SessionSteps::default(), None);
    steps
        .steps
        .reserve(memchr_iter(b'(', source.text.as_bytes()).count().min(source.text.len() / STEP_BYTES_MIN));
    let mut lines = source.lines_within(0..source.text.len());
    while let Some(line) = lines.next()? {
        let Some((is_write, [key, written, session, transaction])) = parse(line.text) else {
            if line.is_blank() || line.text.starts_with('#') {
                continue;
            }
            let message =
                "expected a step such as r(1,5,0,2): the key, the value, the session and the transaction";
            return Err(source.error(line.offset, message));
        };
        let (is_committed, at) = (transaction != ABORTED, steps.steps.len());
        let name = (session, transaction, if is_committed { 0 } else { line.number });
        if last_name.replace(name) != Some(name) {
            let entry = transactions.entry(name);
            stretches.push((entry.index(), at..at));
            entry.or_insert(SessionTransaction {
                steps: 0..0,
                is_committed,
                line: line.number,
                offset: line.offset,
            });
        }
        steps.push(is_write, &value(key), value(written));
        stretches.last_mut().expect("the first step began one").1.end += 1;
    }
    if stretches.len() > transactions.len() {
        join_stretches(&mut stretches, &mut steps);
    }
    let mut sessions: IndexMap<i128, Vec<SessionTransaction>> = IndexMap::default();
    for (((session, ..), transaction), (_, steps)) in transactions.into_iter().zip(stretches) {
        sessions.entry(session).or_default().push(SessionTransaction { steps, ..transaction });
    }
    sessions::recording(source, Format::SESSION_TEXT, sessions.into_values().collect(), steps)
}

/// Reorders the steps so that each transaction occupies one contiguous range, in transaction order.
fn join_stretches(stretches: &mut Vec<(usize, Range<usize>)>, steps: &mut SessionSteps) {
    stretches.sort_by_key(|(transaction, _)| *transaction);
    let (mut joined, mut moved) = (Vec::new(), Vec::with_capacity(steps.steps.len()));
    for alike in stretches.chunk_by(|one, other| one.0 == other.0) {
        let first = moved.len();
        alike.iter().for_each(|(_, stretch)| moved.extend_from_slice(&steps.steps[stretch.clone()]));
        joined.push((alike[0].0, first..moved.len()));
    }
    (*stretches, steps.steps) = (joined, moved);
}
