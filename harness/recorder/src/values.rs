//! Turns the test's keys and values into those of the checker.
//!
//! A value is its JSON, except that the elements of a hash set are sorted. Serde passes a set on like a list, so only a
//! serializer can tell the two apart, by the type that asks it to collect a sequence.

use std::fmt::Display;
use std::sync::Arc;

use serde::ser::{self, Serializer};
use serde::{Deserialize, Serialize};
use serde_json::value::Serializer as JsonSerializer;
use serde_json::{Error, Value as Json};
use squall_checker::Value;

pub(crate) fn to_key(key: impl Display) -> Arc<str> {
    key.to_string().into()
}

#[track_caller]
pub(crate) fn to_value(value: impl Serialize) -> Value {
    match to_json(&value).and_then(|json| from_json(&json)) {
        Ok(value) => value,
        Err(error) => panic!("cannot record the value as JSON: {error}; an id or a string always works"),
    }
}

fn from_json(json: &Json) -> Result<Value, Error> {
    match json {
        Json::Array(items) => items.iter().map(from_json).collect::<Result<_, _>>().map(Value::List),
        Json::Object(fields) => {
            let entries =
                fields.iter().map(|(name, field)| Ok((Value::text(name.as_str()), from_json(field)?)));
            Ok(Value::map(entries.collect::<Result<_, Error>>()?).expect("names are unique"))
        }
        scalar => Value::deserialize(scalar),
    }
}

fn to_json<T: Serialize + ?Sized>(value: &T) -> Result<Json, Error> {
    value.serialize(SortingSets(JsonSerializer))
}

/// Returns true for the hash sets of `std`, `hashbrown` and `im`, and for references to them. Others wrap these.
fn is_hash_set<T>() -> bool {
    std::any::type_name::<T>().split('<').next().is_some_and(|name| name.ends_with("::HashSet"))
}

/// Wraps the serializer of JSON values, or one of its compound states, so that nested values come back to it.
struct SortingSets<T>(T);

macro_rules! scalars {
    ($($method:ident($($name:ident: $type:ty),*))*) => {
        $(fn $method(self, $($name: $type),*) -> Result<Json, Error> {
            self.0.$method($($name),*)
        })*
    };
}

macro_rules! compounds {
    ($($state:ident = $method:ident($($name:ident: $type:ty),*))*) => {
        $(type $state = SortingSets<<JsonSerializer as Serializer>::$state>;

        fn $method(self, $($name: $type),*) -> Result<Self::$state, Error> {
            self.0.$method($($name),*).map(SortingSets)
        })*
    };
}

impl Serializer for SortingSets<JsonSerializer> {
    type Ok = Json;
    type Error = Error;

    scalars! {
        serialize_bool(value: bool) serialize_char(value: char) serialize_str(value: &str) serialize_bytes(value: &[u8])
        serialize_i8(value: i8) serialize_i16(value: i16) serialize_i32(value: i32) serialize_i64(value: i64)
        serialize_u8(value: u8) serialize_u16(value: u16) serialize_u32(value: u32) serialize_u64(value: u64)
        serialize_i128(value: i128) serialize_u128(value: u128) serialize_f32(value: f32) serialize_f64(value: f64)
        serialize_none() serialize_unit() serialize_unit_struct(name: &'static str)
        serialize_unit_variant(name: &'static str, index: u32, variant: &'static str)
    }

    compounds! {
        SerializeSeq = serialize_seq(length: Option<usize>)
        SerializeTuple = serialize_tuple(length: usize)
        SerializeTupleStruct = serialize_tuple_struct(name: &'static str, length: usize)
        SerializeTupleVariant = serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, length: usize)
        SerializeMap = serialize_map(length: Option<usize>)
        SerializeStruct = serialize_struct(name: &'static str, length: usize)
        SerializeStructVariant = serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, length: usize)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Json, Error> {
        to_json(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<Json, Error> {
        to_json(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<Json, Error> {
        if name == "Result" {
            return Err(ser::Error::custom(
                "it is a Result, so unwrap it first, and `fail` or drop the operation after an error",
            ));
        }
        self.0.serialize_newtype_variant(name, index, variant, &to_json(value)?)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<Json, Error> {
        let mut items = items.into_iter().map(|item| to_json(&item)).collect::<Result<Vec<_>, _>>()?;
        if is_hash_set::<I>() {
            items.sort_by_cached_key(|item| from_json(item).ok());
        }
        Ok(Json::Array(items))
    }
}

macro_rules! states {
    ($($state:ident { $($method:ident($($name:ident: $type:ty)?))* })*) => {
        $(impl<S: ser::$state<Ok = Json, Error = Error>> ser::$state for SortingSets<S> {
            type Ok = Json;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: $type,)? value: &T) -> Result<(), Error> {
                self.0.$method($($name,)? &to_json(value)?)
            })*

            fn end(self) -> Result<Json, Error> {
                self.0.end()
            }
        })*
    };
}

states! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(name: &'static str) }
    SerializeStructVariant { serialize_field(name: &'static str) }
}
