//! Values: what a key holds, an operation writes, or a read returns.
//!
//! All formats and models share this type. Maps and sets are sorted lists, see [`Value::map`] and [`Value::set`]; the model
//! knows which of them a list stands for.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A value of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(untagged)]
pub enum Value {
    /// An absent key, JSON `null`, or EDN `nil`.
    #[default]
    Nil,
    /// A whole number.
    Int(i64),
    /// A boolean, a number with a fraction, or a whole number of 64 bits, as JSON writes it. See [`Value::boolean`] and [`Value::number`].
    #[serde(serialize_with = "serialize_literal")]
    Literal(Arc<str>),
    /// A text. It is shared, because histories repeat texts.
    Text(Arc<str>),
    /// A list. It is shared, because the lists that append workloads read are long.
    List(Arc<[Value]>),
}

impl Value {
    /// Returns a value that is a list of whole numbers.
    pub fn list(items: impl IntoIterator<Item = i64>) -> Self {
        Self::List(items.into_iter().map(Self::Int).collect())
    }

    /// Returns a value that is a whole number of up to 64 bits.
    pub fn unsigned(number: u64) -> Self {
        i64::try_from(number).map_or_else(|_| Self::Literal(number.to_string().into()), Self::Int)
    }

    /// Returns a value that is true or false.
    pub fn boolean(value: bool) -> Self {
        Self::Literal(Arc::from(if value { "true" } else { "false" }))
    }

    /// Returns a value that is a number. A whole number is the same with and without a fraction. `None` if the number is
    /// not finite, or may be a whole number of 64 to 128 bits: JSON gives those as floats, so different ones would be equal.
    pub fn number(number: f64) -> Option<Self> {
        /// From here on, a float may stand for several whole numbers.
        const WHOLE_MAX: f64 = 9_007_199_254_740_992.0;
        const BITS_64_TO_128: std::ops::Range<f64> = 9.2e18..3.5e38;
        if number.fract() == 0.0 && number.abs() < WHOLE_MAX {
            #[expect(clippy::cast_possible_truncation, reason = "it is a whole number of 53 bits")]
            return Some(Self::Int(number as i64));
        }
        let is_kept = number.is_finite() && !BITS_64_TO_128.contains(&number.abs());
        is_kept.then(|| Self::Literal(format!("{number:?}").into()))
    }

    /// Returns a set: the sorted list of its elements, without repetitions.
    pub fn set(mut items: Vec<Self>) -> Self {
        items.sort_unstable();
        items.dedup();
        Self::List(items.into())
    }

    /// Returns a map: the sorted list of its pairs `[key value]`. `None` if a key is there twice.
    pub fn map(mut entries: Vec<(Self, Self)>) -> Option<Self> {
        entries.sort_unstable();
        if entries.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return None;
        }
        Some(Self::List(entries.into_iter().map(|(key, value)| Self::List([key, value].into())).collect()))
    }

    /// Returns a value that is a text.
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

    /// Returns the value after an append of `element`. Texts are concatenated. A list gets one more element. Any
    /// other value becomes the first element of a new list.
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
    /// Writes `nil`, `17`, `"text"` with escaped control characters, or `[4, 17]`.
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

/// Serializes a boolean or a number as such, not as a text.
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
                f.write_str("null, a number, a boolean, a text, or a list of these")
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
                    .ok_or_else(|| E::custom("the number has more than 64 bits; write it as a text"))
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
