//! Reads the text histories of PolySI, Plume and their relatives: one step per line, `r(key,value,session,transaction)` or `w(…)`.
//!
//! The transaction -1 stands for all that aborted.

use crate::format::assembly::sessions::{self, SessionStep, SessionTransaction};
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::recording::Recording;
use crate::format::source::Source;
use crate::hash::IndexMap;
use crate::value::Value;

/// The number that Plume gives to the steps of aborted transactions.
const ABORTED: Value = Value::Int(-1);

/// Returns true if a line is a step.
pub(crate) fn recognizes(line: &str) -> bool {
    parse(line).is_some()
}

/// Parses a line. Returns true for a write, and the key, the value, the session and the transaction.
fn parse(line: &str) -> Option<(bool, [Value; 4])> {
    let line = line.trim_ascii();
    let is_write = match line.as_bytes() {
        [b'w' | b'W', b'(', ..] => true,
        [b'r' | b'R', b'(', ..] => false,
        _ => return None,
    };
    let number =
        |text: &str| text.parse().map(Value::Int).or_else(|_| text.parse().map(Value::unsigned)).ok();
    let mut numbers = line[2..].strip_suffix(')')?.split([',']).map(|text| number(text.trim_ascii()));
    let parsed = [numbers.next()??, numbers.next()??, numbers.next()??, numbers.next()??];
    numbers.next().is_none().then_some((is_write, parsed))
}

/// Reads a history with one step per line.
pub(crate) fn read(source: Source<'_>) -> Result<Recording<'_>, FormatError> {
    // Steps of one transaction may be apart, and numbers of transactions may repeat in other sessions. Each aborted step is a
    // transaction of its own, so its line is a part of the key.
    let mut transactions: IndexMap<(Value, Value, u64), SessionTransaction> = IndexMap::default();
    let mut lines = source.lines_within(0..source.text.len());
    while let Some(line) = lines.next()? {
        if line.text.trim().is_empty() || line.text.starts_with('#') {
            continue;
        }
        let Some((is_write, [key, value, session, transaction])) = parse(line.text) else {
            let message =
                "expected a step such as r(1,5,0,2): the key, the value, the session and the transaction";
            return Err(source.error(line.offset, message));
        };
        let is_committed = transaction != ABORTED;
        let new =
            || SessionTransaction { steps: Vec::new(), is_committed, line: line.number, offset: line.offset };
        let step = SessionStep { is_write, key, value };
        let name = (session, transaction, if is_committed { 0 } else { line.number });
        transactions.entry(name).or_insert_with(new).steps.push(step);
    }
    let mut sessions: IndexMap<Value, Vec<SessionTransaction>> = IndexMap::default();
    for ((session, ..), transaction) in transactions {
        sessions.entry(session).or_default().push(transaction);
    }
    let sessions = (0..).zip(sessions.into_values()).collect();
    sessions::recording(source, Format::SESSION_TEXT, sessions)
}
