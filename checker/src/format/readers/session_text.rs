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
use crate::format::syntax::digits::leading_number;
use crate::hash::{HashMap, IndexMap};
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
#[inline(always)]
#[expect(clippy::inline_always, reason = "the numbers stay in registers")]
fn parse(line: &str) -> Option<(bool, [i128; 4])> {
    let (is_write, mut rest) = match line.as_bytes().trim_ascii() {
        [b'w' | b'W', b'(', rest @ ..] => (true, rest),
        [b'r' | b'R', b'(', rest @ ..] => (false, rest),
        _ => return None,
    };
    let mut numbers = [0; 4];
    for (number, end) in numbers.iter_mut().zip(b",,,)") {
        (*number, rest) = match leading_number(rest) {
            Some((length, plain)) if rest.get(length) == Some(end) => (plain.into(), &rest[length + 1..]),
            _ => {
                let (number, rest) = split_number(rest.trim_ascii_start())?;
                (number, rest.trim_ascii_start().strip_prefix(&[*end])?)
            }
        };
    }
    rest.is_empty().then_some((is_write, numbers))
}

/// Parses a leading 64-bit integer with an optional sign, and returns it with the remaining input.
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

/// The transactions of one session.
#[derive(Default)]
struct Session {
    transactions: Vec<SessionTransaction>,
    /// The id of each transaction.
    ids: Vec<i128>,
    /// The highest id of a committed transaction. A higher one is new without a lookup.
    highest: Option<i128>,
    /// The index of each of the first `indexed` transactions, by id.
    indexes: HashMap<i128, usize>,
    indexed: usize,
}

impl Session {
    /// Returns the index of the transaction `id` if it has begun before. Each aborted step is a separate transaction.
    fn find(&mut self, id: i128) -> Option<usize> {
        if id == ABORTED {
            return None;
        }
        if self.highest < Some(id) {
            self.highest = Some(id);
            return None;
        }
        self.indexes.extend(self.ids[self.indexed..].iter().copied().zip(self.indexed..));
        self.indexed = self.ids.len();
        self.indexes.get(&id).copied()
    }
}

/// Consecutive steps that continue a transaction after those of another.
struct Continuation {
    /// The indexes of the session and of its transaction.
    transaction: (usize, usize),
    steps: Range<usize>,
}

/// Reads a history with one step per line.
pub(crate) fn read(source: Source<'_>) -> Result<Recording<'_>, FormatError> {
    // A transaction's steps need not be adjacent, and sessions may reuse transaction ids.
    let mut sessions: IndexMap<i128, Session> = IndexMap::default();
    let mut continuations: Vec<Continuation> = Vec::new();
    // The end of the range of steps that the last line belongs to.
    let mut end = &mut 0;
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
        if last_name.replace((session, transaction)) != Some((session, transaction)) || !is_committed {
            let entry = sessions.entry(session);
            let (number, session) = (entry.index(), entry.or_default());
            end = match session.find(transaction) {
                Some(index) => {
                    &mut continuations
                        .push_mut(Continuation { transaction: (number, index), steps: at..at })
                        .steps
                        .end
                }
                None => {
                    session.ids.push(transaction);
                    let (line, offset) = (line.number, line.offset);
                    let begun = SessionTransaction { steps: at..at, is_committed, line, offset };
                    &mut session.transactions.push_mut(begun).steps.end
                }
            };
        }
        steps.push(is_write, &value(key), value(written));
        *end += 1;
    }
    let mut sessions: Vec<_> = sessions.into_values().map(|session| session.transactions).collect();
    join(continuations, &mut sessions, &mut steps);
    sessions::recording(source, Format::SESSION_TEXT, sessions, steps)
}

/// Copies the steps of each continued transaction to the end of `steps`, where they occupy one range.
fn join(
    mut continuations: Vec<Continuation>,
    sessions: &mut [Vec<SessionTransaction>],
    steps: &mut SessionSteps,
) {
    continuations.sort_by_key(|continuation| continuation.transaction);
    for alike in continuations.chunk_by(|one, other| one.transaction == other.transaction) {
        let ((session, index), first) = (alike[0].transaction, steps.steps.len());
        let range = &mut sessions[session][index].steps;
        steps.steps.extend_from_within(range.clone());
        alike.iter().for_each(|continuation| steps.steps.extend_from_within(continuation.steps.clone()));
        *range = first..steps.steps.len();
    }
}
