//! Cluster file conditions that classify HTTP responses by status code and body.

use std::fmt;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value as Json;

use crate::http_response::StatusMeaning;

/// A complete response.
#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub body: String,
    /// The body, if it is JSON.
    pub json: Option<Json>,
}

impl Response {
    pub fn new(status: u16, body: String) -> Self {
        Self { status, json: serde_json::from_str(&body).ok(), body }
    }

    pub fn is_success(&self) -> bool {
        StatusMeaning::of(self.status) == StatusMeaning::Done
    }
}

/// A JSON Pointer, such as `/node/value`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub struct Pointer(String);

impl Pointer {
    pub fn find<'a>(&self, response: &'a Response) -> Option<&'a Json> {
        response.json.as_ref()?.pointer(&self.0)
    }
}

impl TryFrom<String> for Pointer {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.is_empty() || text.starts_with('/') {
            return Ok(Self(text));
        }
        Err(format!("{text:?} is not a JSON Pointer; write it with slashes, as in \"/node/value\""))
    }
}

/// A condition on an HTTP response. Every field that is set must match.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Condition {
    /// The expected status code. If unset, any 2xx status matches.
    status: Option<u16>,
    /// A JSON Pointer that must resolve to a non-null value in the body.
    has: Option<Pointer>,
    /// A JSON Pointer whose target must be absent or null in the body.
    lacks: Option<Pointer>,
    /// The expected value at `has`, or of the whole body if `has` is unset.
    is: Option<Json>,
    /// A substring that the body must contain.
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

/// Alternative conditions, any of which may match. Written as a status code, a table, or a list of either.
#[derive(Clone, Debug, Default)]
pub struct Conditions(Vec<Condition>);

impl Conditions {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn hold(&self, response: &Response) -> bool {
        self.0.iter().any(|condition| condition.holds(response))
    }

    /// Returns true if any condition matches, ignoring `lacks` conditions because they match every error response too.
    pub fn hold_by_content(&self, response: &Response) -> bool {
        self.0.iter().any(|condition| condition.lacks.is_none() && condition.holds(response))
    }

    /// Returns true if evaluating these conditions on a successful response requires a JSON body.
    pub fn need_json(&self) -> bool {
        let is_for_success = |condition: &Condition| condition.status.is_none_or(|status| status < 300);
        self.0.iter().any(|condition| condition.needs_json() && is_for_success(condition))
    }
}

impl<'de> Deserialize<'de> for Conditions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ConditionsVisitor).map(Self)
    }
}

/// Deserializes a status code, a table or a list. An untagged enum would hide errors inside a table.
struct ConditionsVisitor;

impl<'de> Visitor<'de> for ConditionsVisitor {
    type Value = Vec<Condition>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a status, a table such as { has = \"/error\" }, or a list of these")
    }

    fn visit_i64<E: Error>(self, status: i64) -> Result<Self::Value, E> {
        let status = status.try_into().map_err(|_| E::custom(format!("{status} is not a status code")))?;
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
