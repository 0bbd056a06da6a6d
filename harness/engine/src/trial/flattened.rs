//! Reads a struct whose JSON object also contains the fields of nested structs.
//!
//! With `#[serde(flatten)]` alone, a misspelled field is reported as a missing one, without the list of valid names, and
//! the error for a wrong type points at the end of the object. People edit plan files, so both matter.

use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Error, MapAccess};
use serde_json::{Map, Value};

type Names = &'static [&'static str];

/// Yields the outer struct's fields, and stores those listed in `names` in `nested`.
pub(super) struct OuterFields<'a, A, N> {
    all: A,
    names: Names,
    /// The names of all nested structs, for the error about an unknown field.
    all_names: &'static [Names],
    seen: Map<String, Value>,
    nested: &'a mut N,
}

impl<'a, A, N> OuterFields<'a, A, N> {
    pub(super) fn new(all: A, names: Names, all_names: &'static [Names], nested: &'a mut N) -> Self {
        Self { all, names, all_names, seen: Map::new(), nested }
    }
}

impl<'de, A: MapAccess<'de>, N: DeserializeOwned> MapAccess<'de> for OuterFields<'_, A, N> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(key) = self.all.next_key::<String>()? {
            let Some(name) = self.names.iter().find(|name| **name == key) else {
                let with_all_names = |unknown: de::value::Error| {
                    Error::custom(format!("{unknown}, `{}`", self.all_names.concat().join("`, `")))
                };
                return seed.deserialize(StrDeserializer::new(&key)).map(Some).map_err(with_all_names);
            };
            if self.seen.insert(key, self.all.next_value()?).is_some() {
                return Err(Error::duplicate_field(name));
            }
            // Convert after every field, so that an error points at that field.
            *self.nested = N::deserialize(&self.seen).map_err(Error::custom)?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.all.next_value_seed(seed)
    }
}

/// Implements serde's traits for a struct that derives them with `remote = "Self"`, and marks some fields
/// `flatten, skip_deserializing`. The type of each lists its `FIELDS`, all of which have defaults.
macro_rules! serde_with_flattened {
    ($outer:ident, $($field:ident: $nested:ty),+) => {
        impl serde::Serialize for $outer {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                $outer::serialize(self, serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $outer {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                use serde::de::{MapAccess, Visitor, value::MapAccessDeserializer};
                use $crate::trial::flattened::OuterFields;

                const ALL_NAMES: &[&[&str]] = &[$(<$nested>::FIELDS),+];

                struct Object;

                impl<'de> Visitor<'de> for Object {
                    type Value = $outer;

                    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        f.write_str("an object")
                    }

                    fn visit_map<A: MapAccess<'de>>(self, all: A) -> Result<$outer, A::Error> {
                        $(
                            let mut $field = <$nested>::default();
                            let all = OuterFields::new(all, <$nested>::FIELDS, ALL_NAMES, &mut $field);
                        )+
                        let outer = $outer::deserialize(MapAccessDeserializer::new(all))?;
                        Ok($outer { $($field,)+ ..outer })
                    }
                }

                deserializer.deserialize_map(Object)
            }
        }
    };
}

pub(super) use serde_with_flattened;
