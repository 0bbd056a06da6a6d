//! The conditions by which a cluster file tells the responses of HTTP apart: by their status, and by their body.

use std::fmt;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value as Json;

/// A complete response.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: String,
    /// The body, if it is JSON.
    pub(crate) json: Option<Json>,
}

impl Response {
    pub(crate) fn new(status: u16, body: String) -> Self {
        Self { status, json: serde_json::from_str(&body).ok(), body }
    }

    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }
}

/// A JSON Pointer, such as `/node/value`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Pointer(String);

impl Pointer {
    pub(crate) fn find<'a>(&self, response: &'a Response) -> Option<&'a Json> {
        response.json.as_ref()?.pointer(&self.0)
    }
}

impl TryFrom<String> for Pointer {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.is_empty() || text.starts_with('/') {
            return Ok(Self(text));
        }
        Err(format!("{text:?} is no JSON Pointer; write it with slashes, as in \"/node/value\""))
    }
}

/// A condition, all parts of which must hold.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Condition {
    /// Without a status, any from 200 to 299.
    status: Option<u16>,
    /// A place at which the body has something else than null.
    has: Option<Pointer>,
    /// A place at which the body has nothing, or null.
    lacks: Option<Pointer>,
    /// The value at `has`, or that of the whole body.
    is: Option<Json>,
    /// A part of the body's text.
    contains: Option<String>,
}

impl Condition {
    fn holds(&self, response: &Response) -> bool {
        let find = |place: &Pointer| place.find(response).filter(|found| !found.is_null());
        self.status.map_or(response.is_success(), |status| status == response.status)
            && (response.json.is_some() || !self.needs_json())
            && self.has.as_ref().is_none_or(|place| find(place).is_some())
            && self.lacks.as_ref().is_none_or(|place| find(place).is_none())
            && self.is.as_ref().is_none_or(|value| find(&self.has.clone().unwrap_or_default()) == Some(value))
            && self.contains.as_ref().is_none_or(|part| response.body.contains(part))
    }

    fn needs_json(&self) -> bool {
        self.has.is_some() || self.lacks.is_some() || self.is.is_some()
    }
}

/// Conditions, one of which must hold. A file has a status, a table, or a list of these.
#[derive(Clone, Debug, Default)]
pub(crate) struct Conditions(Vec<Condition>);

impl Conditions {
    pub(crate) fn hold(&self, response: &Response) -> bool {
        self.0.iter().any(|condition| condition.holds(response))
    }

    /// Returns true if one of them holds by what the response has. What it lacks, every error lacks too.
    pub(crate) fn hold_by_content(&self, response: &Response) -> bool {
        self.0.iter().any(|condition| condition.lacks.is_none() && condition.holds(response))
    }

    /// Returns true if it takes a body of JSON to tell whether a successful response meets them.
    pub(crate) fn need_json(&self) -> bool {
        let is_for_success = |condition: &Condition| condition.status.is_none_or(|status| status < 300);
        self.0.iter().any(|condition| condition.needs_json() && is_for_success(condition))
    }
}

impl<'de> Deserialize<'de> for Conditions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ConditionsVisitor).map(Self)
    }
}

/// Reads the three forms. An untagged enum would hide the mistake in a table.
struct ConditionsVisitor;

impl<'de> Visitor<'de> for ConditionsVisitor {
    type Value = Vec<Condition>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a status, a table such as { has = \"/error\" }, or a list of these")
    }

    fn visit_i64<E: Error>(self, status: i64) -> Result<Self::Value, E> {
        let status = status.try_into().map_err(|_| E::custom(format!("{status} is no status")))?;
        Ok(vec![Condition { status: Some(status), ..Condition::default() }])
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        let condition = Condition::deserialize(MapAccessDeserializer::new(map))?;
        if condition.status.is_none() && condition.contains.is_none() && !condition.needs_json() {
            return Err(A::Error::custom("a condition needs status, has, lacks, is or contains"));
        }
        Ok(vec![condition])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut all = Vec::new();
        while let Some(Conditions(more)) = list.next_element()? {
            all.extend(more);
        }
        Ok(all)
    }
}
