//! The content of a field, before it is known which part of an operation the field holds.

use std::borrow::Cow;
use std::sync::Arc;

use crate::value::Value;

/// The content of a field. Texts stay in the source.
#[derive(Clone, Debug)]
pub(crate) enum Datum<'a> {
    /// Nil, a number, a boolean, a list or a set.
    Value(Value),
    /// A map, as [`Value::map`] returns it.
    Map(Value),
    /// A string or a symbol.
    Text(Cow<'a, str>),
    /// A keyword of EDN, with its colon.
    Keyword(&'a str),
    /// A pair that a tag marks as a key and its value, such as `#clojure.lang.MapEntry[6 nil]`.
    Pair(Option<Arc<str>>, Option<Value>),
    /// Something that no [`Value`] can hold, such as `#object[…]`.
    Unsupported,
}

impl<'a> Datum<'a> {
    /// The content of an empty field.
    pub(crate) const NIL: Self = Self::Value(Value::Nil);

    /// Returns the datum of a value that a parser has built.
    pub(crate) fn from_value(value: Option<Value>) -> Self {
        value.map_or(Self::Unsupported, Self::Value)
    }

    /// Returns the value. Keywords keep their colon, so that `:a` and `"a"` differ. `None` if no [`Value`] can hold it.
    pub(crate) fn to_value(&self) -> Option<Value> {
        match self {
            Self::Value(value) | Self::Map(value) => Some(value.clone()),
            Self::Text(text) => Some(Value::text(text.as_ref())),
            Self::Keyword(text) => Some(Value::text(*text)),
            Self::Pair(_, value) => value.clone(),
            Self::Unsupported => None,
        }
    }

    /// Returns the text of a string, a symbol, or a keyword without its colon.
    pub(crate) fn word(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Keyword(text) => Some(&text[1..]),
            _ => None,
        }
    }

    /// Returns a word, a number or a boolean as a text.
    pub(crate) fn scalar(&self) -> Option<Cow<'a, str>> {
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::Keyword(text) => Some(Cow::Borrowed(&text[1..])),
            Self::Value(value @ (Value::Int(_) | Value::Literal(_))) => Some(value.to_string().into()),
            _ => None,
        }
    }

    /// Returns true for nil.
    pub(crate) fn is_nil(&self) -> bool {
        matches!(self, Self::Value(Value::Nil))
    }

    /// Returns true for what a program writes into a field that it does not use, see [`is_zero`].
    pub(crate) fn is_zero(&self) -> bool {
        match self {
            Self::Value(value) | Self::Map(value) => is_zero(value),
            Self::Text(text) => text.is_empty(),
            Self::Keyword(_) | Self::Pair(..) | Self::Unsupported => false,
        }
    }

    /// Returns the truth of a boolean, of 0 and 1, or of words such as `yes`.
    pub(crate) fn flag(&self) -> Option<bool> {
        match self.scalar()?.to_ascii_lowercase().as_str() {
            "true" | "1" | "yes" | "y" | "t" => Some(true),
            "false" | "0" | "no" | "n" | "f" => Some(false),
            _ => None,
        }
    }
}

/// A datum that owns nothing, so that it is passed in registers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PlainDatum<'a> {
    Nil,
    Flag(bool),
    Int(i64),
    Text(&'a str),
    Keyword(&'a str),
}

impl<'a> From<PlainDatum<'a>> for Datum<'a> {
    #[inline]
    fn from(plain: PlainDatum<'a>) -> Self {
        match plain {
            PlainDatum::Nil => Self::NIL,
            PlainDatum::Flag(flag) => Self::Value(Value::boolean(flag)),
            PlainDatum::Int(number) => Self::Value(Value::Int(number)),
            PlainDatum::Text(text) => Self::Text(Cow::Borrowed(text)),
            PlainDatum::Keyword(text) => Self::Keyword(text),
        }
    }
}

/// Returns true for nil, 0, false, an empty text and an empty list: Go writes them for the unused fields of a struct.
pub(crate) fn is_zero(value: &Value) -> bool {
    match value {
        Value::Nil => true,
        Value::Int(number) => *number == 0,
        Value::Literal(literal) => &**literal == "false",
        Value::Text(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
    }
}
