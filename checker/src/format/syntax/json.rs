//! Parses JSON into `Datum` and `Value`. An object becomes a list of its entries, sorted by key.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use super::datum::Datum;
use super::values::ValueBuilder;
use crate::value::Value;

/// Parses all of `text` as JSON. Returns `None` if it is invalid or cannot be represented as a [`Value`].
pub(crate) fn parse_value(text: &str) -> Option<Value> {
    let mut parser = serde_json::Deserializer::from_str(text);
    let datum = DatumSeed(&mut ValueBuilder::default()).deserialize(&mut parser).ok()?;
    parser.end().ok().and_then(|()| datum.to_value())
}

/// Parses the JSON value at the start of `text`. Invalid JSON is [`Datum::Unsupported`].
pub(crate) fn parse_datum(text: &str) -> Datum<'_> {
    let mut parser = serde_json::Deserializer::from_str(text);
    DatumSeed(&mut ValueBuilder::default()).deserialize(&mut parser).unwrap_or(Datum::Unsupported)
}

/// Returns the cause of an error, and its byte offset in the text that was parsed.
pub(crate) fn cause(text: &str, error: &serde_json::Error) -> (usize, String) {
    let message = error.to_string();
    // serde_json counts lines and bytes from 1.
    let skipped = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len);
    let offset = skipped.sum::<usize>() + error.column().saturating_sub(1);
    (offset.min(text.len()), message.split(" at line ").next().unwrap_or(&message).to_owned())
}

/// A JSON string that borrows from the source unless it contains escapes.
pub(crate) struct JsonName<'a>(pub(crate) Cow<'a, str>);

impl<'de> Deserialize<'de> for JsonName<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameVisitor;
        impl<'de> Visitor<'de> for NameVisitor {
            type Value = JsonName<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }
            fn visit_borrowed_str<E>(self, name: &'de str) -> Result<Self::Value, E> {
                Ok(JsonName(Cow::Borrowed(name)))
            }
            fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
                Ok(JsonName(Cow::Owned(name.to_owned())))
            }
        }
        deserializer.deserialize_str(NameVisitor)
    }
}

/// Deserializes any JSON value into a field value.
pub(crate) struct DatumSeed<'b>(pub(crate) &'b mut ValueBuilder);

impl DatumSeed<'_> {
    /// Adds a parsed value to the innermost open collection.
    fn push(&mut self, datum: Datum<'_>) {
        let item = match datum {
            Datum::Text(text) => Some(self.0.text(&text)),
            Datum::Value(value) | Datum::Map(value) => Some(value),
            other => other.to_value(),
        };
        self.0.push(item);
    }
}

impl<'de> DeserializeSeed<'de> for DatumSeed<'_> {
    type Value = Datum<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Datum<'de>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for DatumSeed<'_> {
    type Value = Datum<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Datum<'de>, E> {
        Ok(Datum::NIL)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Datum<'de>, E> {
        Ok(Datum::Value(Value::boolean(value)))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Datum<'de>, E> {
        Ok(Datum::from_value(Value::number(number)))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Datum<'de>, E> {
        Ok(Datum::Value(Value::Int(number)))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Datum<'de>, E> {
        Ok(Datum::Value(Value::unsigned(number)))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Datum<'de>, E> {
        Ok(Datum::Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Datum<'de>, E> {
        Ok(Datum::Text(Cow::Owned(text.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Datum<'de>, A::Error> {
        let mark = self.0.begin();
        while let Some(item) = items.next_element_seed(DatumSeed(self.0))? {
            self.push(item);
        }
        Ok(Datum::from_value(self.0.list(mark)))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Datum<'de>, A::Error> {
        let mark = self.0.begin();
        while let Some(JsonName(key)) = entries.next_key()? {
            self.push(Datum::Text(key));
            let value = entries.next_value_seed(DatumSeed(self.0))?;
            self.push(value);
        }
        Ok(self.0.map(mark).map_or(Datum::Unsupported, Datum::Map))
    }
}
