//! Looks up a record's fields by meaning (key, value and so on), and tracks which were used so that none is silently
//! dropped.

use std::borrow::Cow;
use std::cell::Cell;
use std::sync::Arc;

use super::columns::Columns;
use super::names::{PARTS, Part, Role};
use super::outcome::Signals;
use super::profile::{Fact, Tally};
use super::record::{Field, Record, Scope};
use super::words::{ErrorKind, StatusWord};
use crate::format::assembly::events::{Process, UNSUPPORTED_KEY};
use crate::format::error::quote;
use crate::format::functions::Signature;
use crate::format::raw::Ending;
use crate::format::syntax::cell;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::times::Timestamp;
use crate::hash::IndexMap;
use crate::value::Value;

/// The maximum number of distinct fields in a file.
const FIELDS_MAX: usize = 1_000;
/// The maximum number of distinct field layouts to cache.
const SHAPES_MAX: usize = 16;

/// A record's field layout: its field names in order, and what each is mapped to. Most records in a file share one of a
/// few layouts.
#[derive(Debug, Default)]
pub(crate) struct Shape<'a> {
    names: Vec<(Scope, Cow<'a, str>)>,
    /// The index of each field in [`FieldNames::roles`].
    pub(crate) numbers: Vec<usize>,
    /// The field index for each operation attribute. Time fields also store their unit in nanoseconds.
    positions: [Option<(usize, Option<u32>)>; PARTS.len()],
    /// A bit set of the operation attributes (key, value and so on) present in this layout.
    pub(crate) parts: u32,
    /// The indices of fields that are neither mapped to an operation attribute nor known to be safe to ignore.
    pub(crate) unknown: Vec<usize>,
    /// The indices of the fields with [`Role::Position`].
    possible_keys: Vec<usize>,
}

/// The field names seen so far in a file.
#[derive(Debug, Default)]
pub(crate) struct FieldNames<'a> {
    pub(crate) roles: IndexMap<(Scope, Cow<'a, str>), Role>,
    shapes: Vec<Shape<'a>>,
}

impl<'a> FieldNames<'a> {
    /// Determines what each field of a record means, and returns a view for looking up fields by meaning.
    pub(crate) fn view<'r>(
        &'r mut self,
        record: &'r Record<'a>,
        given: &Columns,
    ) -> Result<View<'r, 'a>, String> {
        let is_same = |((scope, name), field): (&(Scope, Cow<'_, str>), &Field<'_>)| {
            *scope == field.scope && (std::ptr::eq(&**name, &*field.name) || *name == field.name)
        };
        let fits = |shape: &Shape<'_>| {
            shape.names.len() == record.fields.len() && shape.names.iter().zip(&record.fields).all(is_same)
        };
        let index = match self.shapes.iter().position(fits) {
            Some(index) => index,
            None => {
                let shape = self.shape(record, given)?;
                self.shapes.truncate(SHAPES_MAX - 1);
                self.shapes.push(shape);
                self.shapes.len() - 1
            }
        };
        Ok(View { record, shape: &self.shapes[index], used: Cell::new(0) })
    }

    fn shape(&mut self, record: &Record<'a>, given: &Columns) -> Result<Shape<'a>, String> {
        let (mut shape, mut ranks) = (Shape::default(), [u8::MAX; PARTS.len()]);
        for (position, field) in record.fields.iter().enumerate() {
            let entry = self.roles.entry((field.scope, field.name.clone()));
            let number = entry.index();
            let role = *entry.or_insert_with(|| given.role(field.scope, &field.name));
            if number >= FIELDS_MAX {
                return Err(format!(
                    "the history has more than {FIELDS_MAX} different fields (columns or JSON keys); \
                     remove those that do not describe operations"
                ));
            }
            match role {
                Role::Holds { .. } if shape.numbers.contains(&number) => {
                    return Err(format!(
                        "the field {} appears twice; remove one of them",
                        quote(&field.name)
                    ));
                }
                Role::Holds { part, rank, unit_ns } if rank < ranks[part as usize] => {
                    ranks[part as usize] = rank;
                    shape.parts |= part.bit();
                    let outranked = shape.positions[part as usize].replace((position, unit_ns));
                    shape.unknown.extend(outranked.map(|(position, _)| position));
                }
                Role::Holds { .. } | Role::Unknown => shape.unknown.push(position),
                Role::Position => shape.possible_keys.push(position),
                Role::Harmless => {}
            }
            shape.numbers.push(number);
            shape.names.push((field.scope, field.name.clone()));
        }
        Ok(shape)
    }

    /// Returns all fields.
    pub(crate) fn all(&self) -> Vec<(Scope, &str)> {
        self.roles.keys().map(|(scope, name)| (*scope, name.as_ref())).collect()
    }
}

/// A record whose fields can be looked up by meaning (key, value and so on) rather than by name.
pub(crate) struct View<'r, 'a> {
    pub(crate) record: &'r Record<'a>,
    pub(crate) shape: &'r Shape<'a>,
    /// A bit set of the operation attributes whose fields have been consumed.
    used: Cell<u32>,
}

/// The parsed type and status of a record.
#[derive(Default)]
pub(crate) struct Phase<'a> {
    /// True for an invocation, false for a completion. `None` if the record has neither a type nor a status.
    pub(crate) is_invocation: Option<bool>,
    pub(crate) signals: Signals,
    /// The operation name or opcode. If there is no dedicated field, it may come from the type field.
    pub(crate) function: Option<Cow<'a, str>>,
}

impl<'r, 'a> View<'r, 'a> {
    /// Returns true if the record includes a field for the attribute `part`, even an empty one.
    pub(crate) fn has(&self, part: Part) -> bool {
        self.shape.parts & part.bit() != 0
    }

    /// Returns the index of the field that is mapped to the attribute `part`.
    pub(crate) fn position(&self, part: Part) -> Option<usize> {
        self.shape.positions[part as usize].map(|(position, _)| position)
    }

    /// Returns the positions of fields such as `index`, if the record lacks a key according to its `tally`.
    #[inline]
    pub(crate) fn possible_keys(&self, tally: Tally) -> &'r [usize] {
        if tally.facts.has(Fact::LacksKey) && !self.has(Part::Key) { &self.shape.possible_keys } else { &[] }
    }

    /// Returns the field mapped to the attribute `part`, without marking it as used.
    #[inline]
    pub(crate) fn field(&self, part: Part) -> Option<&'r Field<'a>> {
        self.shape.positions[part as usize].map(|(position, _)| &self.record.fields[position])
    }

    /// Returns the value of the field mapped to `part` without marking it as used, or `None` if it is missing or nil.
    #[inline]
    pub(crate) fn peek(&self, part: Part) -> Option<&'r Datum<'a>> {
        self.field(part).map(|field| &field.datum).filter(|datum| !datum.is_nil())
    }

    /// Marks the field mapped to `part` as used and returns its value, or `None` if it is missing or nil.
    #[inline]
    pub(crate) fn take(&self, part: Part) -> Option<&'r Datum<'a>> {
        self.used.set(self.used.get() | part.bit());
        self.peek(part)
    }

    /// Parses the field mapped to `part`, and marks it as used if `parse` succeeds.
    #[inline]
    pub(crate) fn take_if<T>(&self, part: Part, parse: impl FnOnce(&Datum<'a>) -> Option<T>) -> Option<T> {
        parse(self.peek(part)?).inspect(|_| self.used.set(self.used.get() | part.bit()))
    }

    /// Returns the positions of recognized fields whose values were not used.
    pub(crate) fn left_over(&self) -> impl Iterator<Item = usize> {
        let mut left = self.shape.parts & !self.used.get();
        let parts = std::iter::from_fn(move || {
            let part = (left != 0).then(|| left.trailing_zeros() as usize);
            left &= left.wrapping_sub(1);
            part
        });
        let positions = parts.filter_map(|part| Some(self.shape.positions[part]?.0));
        positions.filter(|position| !self.record.fields[*position].datum.is_zero())
    }

    /// Returns the result of a set operation if a field such as `removed` or `added` holds it.
    pub(crate) fn set_result(&self, function: &str) -> Option<Value> {
        let flag = |part: Part| self.take_if(part, Datum::flag);
        if !matches!(function, "add" | "insert") {
            let element = self.peek(Part::Value).and_then(Datum::to_value);
            // Only the other operations show whether a 0 or 1 is a flag or the element.
            let is_kept =
                |found: &Value| matches!(found, Value::Int(0 | 1)) || Some(found) == element.as_ref();
            let kept = self.take_if(Part::Found, |found| found.to_value().filter(is_kept));
            return kept.or_else(|| flag(Part::Found).or_else(|| flag(Part::Changed)).map(Value::boolean));
        }
        // Other names, such as `found`, may belong to other operations and be false here because they are unused.
        let existed = self.field(Part::Found).filter(|field| field.name.eq_ignore_ascii_case("existed"));
        let is_new = self.peek(Part::New).filter(|datum| matches!(datum, Datum::Value(Value::Literal(_))));
        flag(Part::Changed)
            .or_else(|| is_new.and_then(|_| flag(Part::New)))
            .or_else(|| existed.and_then(|_| Some(!flag(Part::Found)?)))
            .map(Value::boolean)
    }

    /// Returns the positions of unknown fields. A field such as `added` is known only to the operations that used it.
    pub(crate) fn unknown(&self) -> impl Iterator<Item = usize> {
        let changed = if self.used.get() & Part::Changed.bit() == 0 {
            self.shape.positions[Part::Changed as usize]
        } else {
            None
        };
        self.shape.unknown.iter().copied().chain(changed.map(|(position, _)| position))
    }

    /// Returns a time field's unit in nanoseconds, if the field name specifies one.
    pub(crate) fn unit_ns(&self, part: Part) -> Option<u32> {
        self.shape.positions[part as usize]?.1
    }

    /// Returns the unit in which the record's times are stored, in nanoseconds, if the names of their fields have one.
    pub(crate) fn stored_unit_ns(&self, is_interval: bool) -> Option<u32> {
        let unit_ns = |parts: [Part; 2]| self.unit_ns(parts.into_iter().find(|part| self.has(*part))?);
        let (start, end) = (unit_ns([Part::Start, Part::Time]), unit_ns([Part::End, Part::Duration]));
        match (start, end) {
            (Some(start), Some(end)) if is_interval && start != end => Some(1),
            _ if is_interval => start.or(end),
            _ => self.unit_ns(self.event_time_part(true)?).map(|_| 1),
        }
    }

    /// Returns the attribute that holds the time of an event.
    pub(crate) fn event_time_part(&self, is_invocation: bool) -> Option<Part> {
        let own = if is_invocation { Part::Start } else { Part::End };
        [Part::Time, own, Part::Start].into_iter().find(|part| self.has(*part))
    }

    /// Returns the time of an event, in nanoseconds if its unit is known.
    pub(crate) fn event_time(&self, is_invocation: bool) -> Option<Timestamp> {
        let part = self.event_time_part(is_invocation)?;
        let unit_ns = self.unit_ns(part);
        self.take_if(part, |datum| {
            let time = Timestamp::parse(datum)?;
            unit_ns.map_or(Some(time), |unit_ns| time.in_nanoseconds(unit_ns))
        })
    }

    /// Returns the value observed by a failed compare-and-set. An explicit nil means the key was absent; an empty cell
    /// means unknown.
    pub(crate) fn actual(&self) -> Option<Value> {
        let is_given = self.field(Part::Actual).is_some_and(|field| !field.is_blank);
        self.take(Part::Actual).map_or(is_given.then_some(Value::Nil), Datum::to_value)
    }

    /// Returns the process.
    #[inline]
    pub(crate) fn process(&self) -> Result<Process<'a>, String> {
        Ok(match self.take(Part::Process) {
            None => Process::UNNAMED,
            Some(Datum::Value(Value::Int(number))) if *number >= 0 => Process::Number(number.cast_unsigned()),
            Some(other) => {
                let name = other
                    .scalar()
                    .ok_or("the process is neither a number nor a name; expected for example 1")?;
                Process::from_name(name)
            }
        })
    }

    /// Returns the key, from the key field or from a key-value pair in the value field.
    pub(crate) fn key(&self) -> Result<Option<Cow<'a, str>>, String> {
        let key = match (self.take(Part::Key), self.peek(Part::Value)) {
            (Some(key), _) => key.scalar(),
            (None, Some(Datum::Pair(key, _))) => key.as_ref().map(|key| key.to_string().into()),
            (None, _) => return Ok(None),
        };
        key.map(Some).ok_or_else(|| UNSUPPORTED_KEY.to_owned())
    }

    /// Parses the record's event type, status and operation name.
    pub(crate) fn phase(&self) -> Result<Phase<'a>, String> {
        let mut phase = Phase::default();
        if let Some(name) = self.take(Part::F) {
            phase.function =
                Some(name.scalar().ok_or("the operation has no name; expected for example read")?);
        }
        for part in [Part::Type, Part::Status] {
            let is_settled = phase.is_invocation == Some(true) || phase.signals.stated.is_some();
            if is_settled {
                continue;
            }
            let Some(datum) = self.peek(part) else { continue };
            self.take(part);
            let scalar = || datum.scalar().unwrap_or_default();
            if let Some(word) = datum.word().map_or_else(|| StatusWord::parse(&scalar()), StatusWord::parse) {
                phase.is_invocation = Some(word == StatusWord::Invoke);
                phase.signals.add_status(word);
                continue;
            }
            let text = scalar();
            match part {
                Part::Type if !self.has(Part::F) => phase.function = Some(text),
                Part::Status if datum.word() == Some("") => {}
                Part::Status if !text.is_empty() && !self.is_type_of_events(&phase) => {
                    phase.is_invocation = Some(false);
                    match text.parse::<u16>() {
                        // These are the success codes of HTTP, C and gRPC.
                        Ok(200 | 201 | 204 | 0) => phase.signals.stated = Some(Ending::Ok),
                        Ok(408 | 429 | 500..600) => phase.signals.error = ErrorKind::Transient,
                        _ => {
                            (phase.signals.error, phase.signals.has_unknown_status) =
                                (ErrorKind::Unrecognized, true)
                        }
                    }
                }
                _ => {
                    return Err(format!("unknown type {}; expected invoke, ok, fail or info", quote(&text)));
                }
            }
        }
        Ok(phase)
    }

    /// Returns true if the status field also serves as the event type, distinguishing invocations from completions.
    fn is_type_of_events(&self, phase: &Phase<'_>) -> bool {
        phase.is_invocation.is_none()
            && ![Part::Start, Part::End, Part::Duration].iter().any(|part| self.has(*part))
    }

    /// Returns the status or flag text showing that the operation did not complete normally.
    pub(crate) fn status_text(&self, signals: Signals) -> String {
        let is_telling =
            |part: &Part| match self.peek(*part).and_then(Datum::scalar).map(|it| StatusWord::parse(&it)) {
                Some(Some(StatusWord::Ended(Ending::Ok) | StatusWord::Return | StatusWord::Flag(_)))
                | None => false,
                Some(None) => *part == Part::Status && signals.error != ErrorKind::None,
                Some(Some(_)) => true,
            };
        let text = |part: Part| self.field(part).and_then(Field::text).unwrap_or_default();
        if let Some(part) = [Part::Type, Part::Status, Part::Output].into_iter().find(is_telling) {
            return text(part);
        }
        let flags = match () {
            () if signals.is_unknown => &[Part::Unknown][..],
            () if signals.success == Some(false) => &[Part::Success, Part::Status, Part::Output, Part::Type],
            () => &[Part::Found],
        };
        let flag = flags.iter().find(|part| self.peek(**part).and_then(Datum::flag).is_some());
        flag.and_then(|part| Some(format!("{}={}", self.field(*part)?.name, text(*part)))).unwrap_or_default()
    }

    /// Updates `signals` from a completion's error and flags. Returns the error text.
    pub(crate) fn add_signals(
        &self,
        signals: &mut Signals,
        signature: Signature,
    ) -> Result<Option<Arc<str>>, String> {
        // A program may write all fields for every operation.
        let is_unused = self.field(Part::Success).is_some_and(|field| match signature {
            Signature::Query => {
                ["swapped", "applied"].iter().any(|name| field.name.eq_ignore_ascii_case(name))
            }
            Signature::Store | Signature::Delete => field.name.eq_ignore_ascii_case("swapped"),
            _ => false,
        });
        signals.success = self.take_if(Part::Success, Datum::flag).filter(|_| !is_unused).or(signals.success);
        if let (None, None, Some(field)) = (signals.stated, signals.success, self.field(Part::Success))
            && !is_unused
            && let Some(text) = field.text().filter(|text| !text.is_empty())
        {
            return Err(format!("{} is {}; expected true or false", quote(&field.name), quote(&text)));
        }
        signals.is_unknown = self.take_if(Part::Unknown, Datum::flag) == Some(true);
        if signature == Signature::Query {
            signals.found = self.take_if(Part::Found, Datum::flag);
        }
        let Some(error) = self.peek(Part::Error) else { return Ok(None) };
        let is_error = signals.add_error(error);
        if signals.stated == Some(Ending::Ok) || !is_error {
            // The status takes precedence, so a contradicting error is left unused.
            self.take_if(Part::Error, |_| (!is_error).then_some(()));
            return Ok(None);
        }
        self.take(Part::Error);
        Ok(self.field(Part::Error).and_then(Field::text).map(Arc::from))
    }

    /// Returns an operation's argument. A program may write all fields for every operation, so non-empty fields are
    /// preferred.
    pub(crate) fn argument(&self, function: &str, signature: Signature) -> Option<Value> {
        let value = |part: Part| self.take(part).map_or(Some(Value::Nil), Datum::to_value);
        if !self.has(Part::Expected) && !self.has(Part::New) {
            return value(Part::Value);
        }
        let first = |parts: &[Part]| {
            let filled = parts.iter().find(|part| self.peek(**part).is_some_and(|datum| !datum.is_zero()));
            value(
                filled.or_else(|| parts.iter().find(|part| self.has(**part))).copied().unwrap_or(Part::Value),
            )
        };
        let is_pair =
            matches!(self.peek(Part::Value), Some(Datum::Value(Value::List(items))) if items.len() == 2);
        match signature {
            Signature::Cas if !is_pair => {
                Some(Value::List([value(Part::Expected)?, first(&[Part::New, Part::Value])?].into()))
            }
            // Porcupine's example puts the written value in the first of two arguments.
            Signature::Store if !self.has(Part::Value) && self.has(Part::New) => {
                first(&[Part::New, Part::Expected])
            }
            Signature::Store => first(&[Part::Value, Part::New]),
            _ if function == "transfer" && !matches!(self.peek(Part::Value), Some(Datum::Map(_))) => {
                let parts = [("from", Part::Expected), ("to", Part::New), ("amount", Part::Value)];
                let entries = parts.into_iter().map(|(name, part)| Some((name.into(), value(part)?)));
                Value::map(entries.collect::<Option<_>>()?)
            }
            _ => value(Part::Value),
        }
    }
}

/// Parses compare-and-set operands written as `1:2` or `1->2` into a pair. If `keeps_texts` is true, digits stay
/// strings.
pub(crate) fn split_swap(text: &str, keeps_texts: bool) -> Option<Value> {
    let parse = |text: &str| match cell::parse(text.trim().into()).to_value().unwrap_or_default() {
        Value::Int(_) | Value::Literal(_) if keeps_texts => Value::text(text.trim()),
        value => value,
    };
    let (old, new) = text.split_once("->").or_else(|| text.split_once(':'))?;
    Some(Value::List([parse(old), parse(new)].into()))
}
