//! Converts JSON objects to records. An operation's input and output may be nested objects, as in Porcupine's JSON.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::enum_layout::EnumLayout;
use super::json_objects::{JsonObjects, wrapper_fields};
use super::{json_enums, json_flat};
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::fields::record::{Offer, Record, RecordFilter, Records, Scope};
use crate::format::source::{Source, SourceLine};
use crate::format::syntax::cell;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::json::{self, DatumSeed, JsonName};
use crate::format::syntax::tokens::Syntax;
use crate::format::syntax::values::ValueBuilder;

/// Options that control how JSON fields are interpreted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dialect {
    /// The names of the nested objects to flatten, each marked as the operation's input or output.
    pub(crate) nested: Vec<(String, Scope)>,
    /// True if strings are parsed like table cells, so that `"1"` becomes 1.
    pub(crate) has_cells: bool,
    /// True if outputs are Rust `Result`s, whose `Ok` field holds the value.
    pub(crate) has_rust_results: bool,
    /// The layout of operations and results, if they are Rust enums.
    pub(crate) enums: Option<Arc<EnumLayout>>,
}

/// A stream of records from one chunk of a JSON source.
pub(crate) struct JsonRecords<'a> {
    source: Source<'a>,
    objects: JsonObjects<'a>,
    dialect: Dialect,
    builder: ValueBuilder,
}

impl<'a> JsonRecords<'a> {
    /// Creates a reader that converts `objects` to records.
    pub(crate) fn new(source: Source<'a>, objects: JsonObjects<'a>, dialect: Dialect) -> Self {
        Self { source, objects, dialect, builder: ValueBuilder::default() }
    }

    /// Parses an arbitrary object with serde_json, replacing the fields of `record`.
    fn parse(&mut self, object: SourceLine<'a>, record: &mut Record<'a>) -> Result<(), FormatError> {
        record.fields.clear();
        let mut parser = serde_json::Deserializer::from_str(object.text);
        let fields = FieldsSeed {
            record,
            builder: &mut self.builder,
            nested: &self.dialect.nested,
            scope: Scope::Top,
        };
        parser.deserialize_map(fields).and_then(|_| parser.end()).map_err(|error| {
            let ((offset, cause), example) = (json::cause(object.text, &error), Format::JSON_LINES.example());
            self.source.error(object.offset + offset, format!("{cause}; expected an event like {example}"))
        })
    }
}

impl<'a> Records<'a> for JsonRecords<'a> {
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError> {
        self.next_unless(record, &mut |_| None)
    }

    fn next_unless(
        &mut self,
        record: &mut Record<'a>,
        takes: RecordFilter<'_, 'a>,
    ) -> Result<bool, FormatError> {
        let Dialect { nested, has_cells, enums, .. } = &self.dialect;
        let is_plain = nested.is_empty() && !has_cells && enums.is_none();
        let object = loop {
            let Some(object) = self.objects.next()? else { return Ok(false) };
            let SourceLine { number: line, offset, text } = object;
            if !is_plain || takes(&Offer { syntax: Syntax::Json, text, line, offset }).is_none() {
                break object;
            }
        };
        record.begin(object.number, object.offset);
        if !self.dialect.nested.is_empty() || json_flat::read(object.text, record).is_none() {
            self.parse(object, record)?;
        }
        if let Some(enums) = &self.dialect.enums {
            json_enums::expand(enums, object.text, record);
        }
        if self.dialect.has_cells {
            for field in &mut record.fields {
                if let Datum::Text(text) = &mut field.datum {
                    field.datum = cell::parse(std::mem::take(text));
                } else if matches!(field.datum, Datum::Unsupported) {
                    // A number that a `Value` cannot hold keeps its digits, as it does in a table.
                    let nested = self.dialect.nested.iter().find(|(_, scope)| *scope == field.scope);
                    let parent =
                        nested.and_then(|(name, _)| field_text(object.text, name)).unwrap_or(object.text);
                    let written = field_text(parent, &field.name).unwrap_or(parent);
                    field.datum =
                        written.parse::<f64>().map_or(Datum::Unsupported, |_| Datum::Text(written.into()));
                }
            }
        }
        if self.dialect.has_rust_results {
            let results = record.fields.iter_mut().filter(|field| field.scope == Scope::Output);
            results.filter(|field| field.name == "Ok").for_each(|field| field.name = Cow::Borrowed("Value"));
        }
        Ok(true)
    }
}

/// Returns the source text of an object's field.
fn field_text<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    wrapper_fields(object)?.into_iter().find(|(known, _)| known == name).map(|(_, range)| &object[range])
}

/// Deserializes a JSON object's fields into a record. Any other JSON value is returned as a single field value.
struct FieldsSeed<'s, 'a> {
    record: &'s mut Record<'a>,
    builder: &'s mut ValueBuilder,
    nested: &'s [(String, Scope)],
    scope: Scope,
}

impl<'a> DeserializeSeed<'a> for FieldsSeed<'_, 'a> {
    type Value = Option<Datum<'a>>;

    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

/// Defines visitor methods that convert JSON scalars to field values.
macro_rules! visit_scalars {
    ($($method:ident($kind:ty)),*) => {$(
        fn $method<E: serde::de::Error>(self, scalar: $kind) -> Result<Self::Value, E> {
            DatumSeed(self.builder).$method(scalar).map(Some)
        }
    )*};
}

impl<'a> Visitor<'a> for FieldsSeed<'_, 'a> {
    type Value = Option<Datum<'a>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    visit_scalars!(
        visit_bool(bool),
        visit_i64(i64),
        visit_u64(u64),
        visit_f64(f64),
        visit_str(&str),
        visit_borrowed_str(&'a str)
    );

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_seq<A: SeqAccess<'a>>(self, items: A) -> Result<Self::Value, A::Error> {
        DatumSeed(self.builder).visit_seq(items).map(Some)
    }

    fn visit_map<A: MapAccess<'a>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        while let Some(JsonName(name)) = entries.next_key()? {
            let Some((_, scope)) = self.nested.iter().find(|(nested, _)| *nested == name) else {
                let datum = entries.next_value_seed(DatumSeed(self.builder))?;
                self.record.push(self.scope, name, datum);
                continue;
            };
            let inner = FieldsSeed { record: self.record, builder: self.builder, nested: &[], scope: *scope };
            if let Some(datum) = entries.next_value_seed(inner)? {
                self.record.push(*scope, Cow::Borrowed("Value"), datum);
            }
        }
        Ok(None)
    }
}
