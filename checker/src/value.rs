//! The dynamically typed values that keys hold, operations write and reads return.
//!
//! All formats and models share this type. Maps and sets are represented as sorted lists (see [`Value::map`] and
//! [`Value::set`]), and the model decides how to interpret a list.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A dynamically typed value in a history.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(untagged)]
pub enum Value {
    /// An absent key, JSON `null`, or EDN `nil`.
    #[default]
    Nil,
    /// An integer.
    Int(i64),
    /// A boolean, a fractional number, or a 64-bit integer too large for `Int`, stored as JSON text. See
    /// [`Value::boolean`] and [`Value::number`].
    #[serde(serialize_with = "serialize_literal")]
    Literal(Arc<str>),
    /// A string. Reference-counted, because histories repeat strings.
    Text(Arc<str>),
    /// A list. Reference-counted, because append workloads read long lists.
    List(Arc<[Value]>),
}

impl Value {
    /// Creates a list of integers.
    pub fn list(items: impl IntoIterator<Item = i64>) -> Self {
        Self::List(items.into_iter().map(Self::Int).collect())
    }

    /// Creates a value from a `u64`.
    pub fn unsigned(number: u64) -> Self {
        i64::try_from(number).map_or_else(|_| Self::Literal(number.to_string().into()), Self::Int)
    }

    /// Creates a boolean value.
    pub fn boolean(value: bool) -> Self {
        Self::Literal(Arc::from(if value { "true" } else { "false" }))
    }

    /// Creates a value from a float, so that `1.0` equals `1`. Returns `None` if the number is not finite, or could be
    /// a 64- to 128-bit integer: JSON parsing turns those into floats, so distinct integers could compare equal.
    pub fn number(number: f64) -> Option<Self> {
        /// The magnitude (2^53) at which an `f64` stops identifying a unique integer.
        const WHOLE_MAX: f64 = 9_007_199_254_740_992.0;
        const BITS_64_TO_128: std::ops::Range<f64> = 9.2e18..3.5e38;
        if number.fract() == 0.0 && number.abs() < WHOLE_MAX {
            #[expect(clippy::cast_possible_truncation, reason = "it is a whole number of 53 bits")]
            return Some(Self::Int(number as i64));
        }
        let is_kept = number.is_finite() && !BITS_64_TO_128.contains(&number.abs());
        is_kept.then(|| Self::Literal(format!("{number:?}").into()))
    }

    /// Creates a set, represented as a sorted list without duplicates.
    pub fn set(mut items: Vec<Self>) -> Self {
        items.sort_unstable();
        items.dedup();
        Self::List(items.into())
    }

    /// Creates a map, represented as a sorted list of `[key value]` pairs. Returns `None` if a key is duplicated.
    pub fn map(mut entries: Vec<(Self, Self)>) -> Option<Self> {
        entries.sort_unstable();
        if entries.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return None;
        }
        Some(Self::List(entries.into_iter().map(|(key, value)| Self::List([key, value].into())).collect()))
    }

    /// Creates a string value.
    pub fn text(text: impl Into<Arc<str>>) -> Self {
        Self::Text(text.into())
    }

    /// Returns the items of a list. `Nil` is the empty list. `None` if the value is not a list.
    pub fn as_list(&self) -> Option<&[Value]> {
        match self {
            Self::Nil => Some(&[]),
            Self::List(items) => Some(items),
            Self::Int(_) | Self::Literal(_) | Self::Text(_) => None,
        }
    }

    /// Returns the result of appending `element`. Strings are concatenated, and a list gains one element. Any other
    /// value becomes the first element of a new list.
    #[must_use]
    pub fn appended(&self, element: &Value) -> Self {
        match (self, element) {
            (Self::Text(head), Self::Text(tail)) => Self::Text(format!("{head}{tail}").into()),
            (Self::Nil, Self::Text(tail)) => Self::Text(Arc::clone(tail)),
            (Self::Nil, _) => Self::List([element.clone()].into()),
            (Self::List(items), _) => Self::List(items.iter().chain([element]).cloned().collect()),
            (Self::Int(_) | Self::Literal(_) | Self::Text(_), _) => {
                Self::List([self.clone(), element.clone()].into())
            }
        }
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::text(text)
    }
}

impl fmt::Display for Value {
    /// Formats the value as `nil`, `17`, `"text"` (with control characters escaped) or `[4, 17]`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Int(number) => write!(f, "{number}"),
            Self::Literal(literal) => f.write_str(literal),
            Self::Text(text) => write!(f, "{text:?}"),
            Self::List(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        f.write_str(", ")?;
                    }
                    write!(f, "{item}")?;
                }
                f.write_str("]")
            }
        }
    }
}

/// Serializes a literal as a boolean or number rather than as a string.
fn serialize_literal<S: serde::Serializer>(literal: &str, serializer: S) -> Result<S::Ok, S::Error> {
    match (literal.parse::<u64>(), literal.parse::<f64>()) {
        (Ok(number), _) => serializer.serialize_u64(number),
        (_, Ok(number)) => serializer.serialize_f64(number),
        _ => serializer.serialize_bool(literal == "true"),
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = Value;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("null, a number, a boolean, a string, or a list of these")
            }
            fn visit_unit<E>(self) -> Result<Value, E> {
                Ok(Value::Nil)
            }
            fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
                Ok(Value::boolean(value))
            }
            fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
                Ok(Value::Int(number))
            }
            fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
                Ok(Value::unsigned(number))
            }
            fn visit_f64<E: serde::de::Error>(self, number: f64) -> Result<Value, E> {
                Value::number(number)
                    .ok_or_else(|| E::custom("the number has more than 64 bits; write it as a string"))
            }
            fn visit_str<E>(self, text: &str) -> Result<Value, E> {
                Ok(Value::text(text))
            }
            fn visit_seq<A: serde::de::SeqAccess<'de>>(self, seq: A) -> Result<Value, A::Error> {
                let items = Vec::<Value>::deserialize(serde::de::value::SeqAccessDeserializer::new(seq))?;
                Ok(Value::List(items.into()))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}
