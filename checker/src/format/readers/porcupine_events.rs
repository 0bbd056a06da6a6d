//! Joins Porcupine events into operations. `{"Kind":false,"Value":input,"Id":7}` is a call, and the event with
//! `"Kind":true` and the same `Id` is its return. An event's position serves as its timestamp.

use std::borrow::Cow;

use crate::format::error::FormatError;
use crate::format::fields::record::{Record, Records, Scope};
use crate::format::source::Source;
use crate::format::syntax::datum::Datum;
use crate::hash::IndexMap;
use crate::value::Value;

/// Adapts a stream of Porcupine events into one record per operation. Each event's `Value` must have been parsed as a
/// nested input object.
pub(crate) struct JoinedEvents<'a, R> {
    source: Source<'a>,
    events: R,
    /// The number of events that have been read.
    count: i64,
    /// The outstanding calls, keyed by id.
    open: IndexMap<Cow<'a, str>, Record<'a>>,
}

/// Returns the index of the top-level field `name`.
fn position(record: &Record<'_>, name: &str) -> Option<usize> {
    record.fields.iter().position(|field| field.scope == Scope::Top && field.name.eq_ignore_ascii_case(name))
}

/// Returns true if a record is one of Porcupine's events.
pub(crate) fn is_event(record: &Record<'_>) -> bool {
    let has_kind = position(record, "kind").is_some_and(|at| record.fields[at].datum.flag().is_some());
    let has_name = ["f", "op"].iter().any(|name| position(record, name).is_some());
    has_kind && !has_name && position(record, "id").is_some()
}

impl<'a, R: Records<'a>> JoinedEvents<'a, R> {
    /// Creates an adapter that joins `events` into operations.
    pub(crate) fn new(source: Source<'a>, events: R) -> Self {
        Self { source, events, count: 0, open: IndexMap::default() }
    }
}

impl<'a, R: Records<'a>> Records<'a> for JoinedEvents<'a, R> {
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError> {
        while self.events.next(record)? {
            let offset = record.offset;
            let error = |message: String| self.source.error(offset, message);
            let mut take = |name: &str| position(record, name).map(|at| record.fields.remove(at).datum);
            let (kind, id) = (take("kind").and_then(|it| it.flag()), take("id").and_then(|it| it.scalar()));
            let (Some(is_return), Some(id)) = (kind, id) else {
                return Err(error(
                    "expected an event with an Id, and with the Kind false or true".to_owned(),
                ));
            };
            let time = Datum::Value(Value::Int(self.count));
            self.count += 1;
            if !is_return {
                record.push(Scope::Top, "Call".into(), time);
                if self.open.insert(id.clone(), std::mem::take(record)).is_some() {
                    return Err(error(format!("the operation {id} is called again before it returns")));
                }
                continue;
            }
            let call = self
                .open
                .swap_remove(&id)
                .ok_or_else(|| error(format!("the operation {id} returns without a call")))?;
            let mut fields = std::mem::replace(record, call).fields;
            fields.retain(|field| field.scope == Scope::Input || position(record, &field.name).is_none());
            fields
                .iter_mut()
                .filter(|field| field.scope == Scope::Input)
                .for_each(|field| field.scope = Scope::Output);
            record.fields.extend(fields);
            record.push(Scope::Top, "Return".into(), time);
            return Ok(true);
        }
        let Some((_, call)) = self.open.pop() else { return Ok(false) };
        *record = call;
        record.push(Scope::Top, "Return".into(), Datum::NIL);
        Ok(true)
    }
}
