//! The built-in HTTP client: builds requests from the cluster file's templates and interprets the responses.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, Unexpected, Visitor};
use serde_json::{Value as Json, json};
use squall_checker::Value;

use crate::calls::{Call, Reply, register_value, shortened, unquoted};
use crate::http_conditions::{Conditions, Pointer, Response};
use crate::http_headers::Headers;
use crate::http_response::ResponseReader;
use crate::workloads::SERVED_WORKLOADS;

/// Optional requests, which the `register` workload uses if the cluster file defines them.
const OPTIONAL: [&str; 3] = ["cas", "create", "delete"];
const PLACEHOLDERS: [&str; 6] = ["key", "value", "from", "to", "amount", "version"];

/// HTTP request templates, keyed by function name. `create` is a compare-and-set that expects the key to be absent.
#[derive(Clone, Debug, Default)]
pub struct HttpProtocol {
    /// Headers sent with every request.
    headers: Headers,
    requests: BTreeMap<String, HttpRequest>,
}

impl<'de> Deserialize<'de> for HttpProtocol {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ProtocolVisitor)
    }
}

/// Deserializes the table key by key. With `serde(flatten)`, errors would lose their line and key.
struct ProtocolVisitor;

impl<'de> Visitor<'de> for ProtocolVisitor {
    type Value = HttpProtocol;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table of requests")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut table: A) -> Result<HttpProtocol, A::Error> {
        let mut protocol = HttpProtocol::default();
        while let Some(key) = table.next_key::<String>()? {
            if key == "kind" {
                table.next_value::<IgnoredAny>()?;
            } else if key == "headers" {
                protocol.headers = table.next_value()?;
            } else if let Some(request) = table.next_value_seed(RequestVisitor { name: &key })? {
                protocol.requests.insert(key, request);
            }
        }
        Ok(protocol)
    }
}

/// Deserializes a request, or `false` for an optional request that the servers do not support.
struct RequestVisitor<'a> {
    name: &'a str,
}

impl<'de> DeserializeSeed<'de> for RequestVisitor<'_> {
    type Value = Option<HttpRequest>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RequestVisitor<'_> {
    type Value = Option<HttpRequest>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a request such as { get = \"/keys/{key}\" }")
    }

    fn visit_bool<E: Error>(self, is_supported: bool) -> Result<Self::Value, E> {
        if is_supported || !OPTIONAL.contains(&self.name) {
            return Err(E::invalid_value(Unexpected::Bool(is_supported), &self));
        }
        Ok(None)
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Self::Value, A::Error> {
        HttpRequest::deserialize(MapAccessDeserializer::new(table)).map(Some)
    }
}

/// Deserializes a JSON body. A string is the body itself, and any other TOML value is converted to JSON.
fn json_body<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Json::deserialize(deserializer).map(|body| Some(plain(&body)))
}

/// An HTTP request template, and the rules for interpreting its response.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct HttpRequest {
    /// The path of a GET request.
    get: Option<String>,
    /// The path of a PUT request.
    put: Option<String>,
    /// The path of a POST request.
    post: Option<String>,
    /// The path of a DELETE request.
    delete: Option<String>,
    /// Additional headers for this request. They override common headers with the same name.
    headers: Headers,
    /// A form-encoded request body.
    form: Option<String>,
    /// A JSON request body, as a string or a table.
    #[serde(deserialize_with = "json_body")]
    json: Option<String>,
    /// A JSON Pointer to the value in the response. If unset, the whole body is the value.
    value: Option<Pointer>,
    /// True if the returned value is base64-encoded.
    base64: bool,
    /// A JSON Pointer to the key's version in a read response.
    version: Option<Pointer>,
    /// Matches responses that mean the key does not exist.
    missing: Conditions,
    /// Matches responses that mean the call's precondition did not hold.
    refused: Conditions,
    /// Matches responses that mean the call definitely had no effect.
    failed: Conditions,
    /// Matches responses that report an error despite a success status.
    error: Conditions,
}

/// What follows an HTTP response: another request, or the call's final reply.
#[derive(Debug, PartialEq)]
pub enum HttpStep {
    /// The call needs this follow-up request.
    Request(Vec<u8>),
    Reply(Reply),
}

impl HttpProtocol {
    /// Returns true if the cluster file defines a request for `function`.
    pub fn has(&self, function: &str) -> bool {
        self.requests.contains_key(function)
    }

    /// Validates each request template. Returns an error message, or `None` if they are valid.
    pub fn request_mistake(&self) -> Option<String> {
        let required = SERVED_WORKLOADS.iter().flat_map(|(_, functions)| functions.iter().copied());
        let known: Vec<_> = required.chain(OPTIONAL).collect();
        for (name, request) in &self.requests {
            if !known.contains(&name.as_str()) {
                return Some(format!("client.{name} is unknown; the requests are {}", known.join(", ")));
            }
            let count = request.targets().count();
            if count != 1 {
                return Some(format!(
                    "client.{name} needs one path, as in {{ get = \"/keys/{{key}}\" }}, not {count}"
                ));
            }
            let is_misspelt = |place: &&str| {
                request.fill(|_| Some(String::new())).any(|text| text.contains(&format!("{{{place}:")))
            };
            if let Some(place) = PLACEHOLDERS.into_iter().find(is_misspelt) {
                return Some(format!("client.{name} has an unknown encoding; write {{{place}:base64}}"));
            }
            let has_version = self.requests.get("read").is_some_and(|read| read.version.is_some());
            if request.needs_version() && (name != "cas" || !has_version) {
                return Some(format!(
                    "client.{name} has {{version}}, which is allowed only in cas, and only if \
                     client.read sets `version`"
                ));
            }
        }
        None
    }

    /// Like `request_mistake`, but also requires all the requests of a workload.
    pub fn mistake(&self) -> Option<String> {
        self.request_mistake().or_else(|| self.missing_request())
    }

    fn missing_request(&self) -> Option<String> {
        let has_one = |functions: &[&str]| functions.iter().any(|function| self.has(function));
        let mut begun = SERVED_WORKLOADS.iter().filter(|(_, functions)| has_one(functions)).peekable();
        if begun.peek().is_none() {
            return Some("[client] needs the requests of a workload, such as read and write".into());
        }
        begun.find_map(|(workload, functions)| {
            let lacking = functions.iter().find(|function| !self.has(function))?;
            Some(format!("client.{lacking} is missing, which the workload {workload} needs"))
        })
    }

    /// Returns each key that has no effect, with the reason.
    pub fn unused_keys(&self) -> Vec<(String, &'static str)> {
        const NO_VALUE: &str = "this request returns no value";
        let mut unused = Vec::new();
        for (name, request) in &self.requests {
            let reads = name.starts_with("read") || name == "poll" || name == "txn";
            let returns_data = reads || name == "send";
            let rules = [
                ("", name == "create" && !self.has("cas"), "there is no request for cas"),
                ("", name == "delete", "no workload of servers deletes keys"),
                (".json", request.json.is_some() && request.form.is_some(), "`form` is the body"),
                (".value", request.value.is_some() && !returns_data, NO_VALUE),
                (".base64", request.base64 && !returns_data, NO_VALUE),
                (".version", request.version.is_some() && name != "read", "only read returns a version"),
                (".missing", !request.missing.is_empty() && !reads, "it applies only to reads"),
            ];
            for (key, is_unused, reason) in rules {
                if is_unused {
                    unused.push((format!("client.{name}{key}"), reason));
                }
            }
        }
        unused
    }

    fn request_for(&self, call: &Call) -> Option<&HttpRequest> {
        self.requests.get(if matches!(call, Call::Cas { from: Value::Nil, .. }) {
            "create"
        } else {
            call.function()
        })
    }

    /// Builds the first HTTP request for a call. Returns `None` if the cluster file defines no template for it.
    pub fn request(&self, call: &Call) -> Option<Vec<u8>> {
        let request = self.request_for(call)?;
        Some(if request.needs_version() { self.requests.get("read")? } else { request }.bytes(
            call,
            None,
            &self.headers,
        ))
    }

    /// Interprets the response to a call's first request (or its second, if `is_second`) and returns the next step.
    /// Returns `None` if the response is incomplete.
    pub fn step(&self, call: &Call, is_second: bool, received: &ResponseReader) -> Option<HttpStep> {
        let request = self.request_for(call)?;
        if let Some(error) = received.error() {
            return Some(HttpStep::Reply(Reply::Info(format!("the answer is not HTTP: {error}"))));
        }
        let response = Response::new(received.status()?, String::from_utf8_lossy(received.body()?).into());
        Some(match (call, request.reply(call, &response)) {
            (Call::Cas { key, from, .. }, _) if request.needs_version() && !is_second => {
                let read = self.requests.get("read")?;
                let version = read.version.as_ref()?.find(&response);
                HttpStep::Reply(match (read.reply(&Call::Read(key.clone()), &response), version) {
                    (Reply::Ok(value), version) => match (register_value(&value), version) {
                        (Some(value), _) if value != *from => Reply::Ok(json!(false)),
                        (Some(_), Some(version)) => {
                            return Some(HttpStep::Request(request.bytes(
                                call,
                                Some(version),
                                &self.headers,
                            )));
                        }
                        _ => Reply::Unusable(format!(
                            "found no value with a version in {}; see `value` and `version` of client.read",
                            shortened(&response.body)
                        )),
                    },
                    (Reply::Info(error), _) => Reply::Fail(error),
                    (other, _) => other,
                })
            }
            // A newer version may hold the same value, so this failure says nothing about the value.
            (_, Reply::Ok(Json::Bool(false))) if is_second => {
                HttpStep::Reply(Reply::Declined("the version has changed".into()))
            }
            (_, reply) => HttpStep::Reply(reply),
        })
    }
}

/// Substitutes each placeholder in `text` for which `text_of` returns a value.
fn filled(text: &str, text_of: &impl Fn(&str) -> Option<String>) -> String {
    PLACEHOLDERS.iter().fold(text.to_owned(), |text, place| match text_of(place) {
        Some(own) => text
            .replace(&format!("{{{place}}}"), &own)
            .replace(&format!("{{{place}:base64}}"), &BASE64.encode(&own)),
        None => text,
    })
}

/// Formats a JSON string without quotes, and any other value as JSON.
fn plain(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}

impl HttpRequest {
    /// Returns the configured (HTTP method, path) pairs.
    fn targets(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let targets =
            [("GET", &self.get), ("PUT", &self.put), ("POST", &self.post), ("DELETE", &self.delete)];
        targets.into_iter().filter_map(|(method, path)| Some((method, path.as_ref()?)))
    }

    /// Returns the path and body, substituting each placeholder for which `text_of` returns a value.
    fn fill(&self, text_of: impl Fn(&str) -> Option<String>) -> impl Iterator<Item = String> {
        let texts = self.targets().map(|(_, path)| path).chain(self.form.as_ref().or(self.json.as_ref()));
        texts.map(move |text| filled(text, &text_of))
    }

    fn needs_version(&self) -> bool {
        let mut texts = self.fill(|_| None).chain(self.headers.values().map(str::to_owned));
        texts.any(|text| text.contains("{version}") || text.contains("{version:base64}"))
    }

    fn bytes(&self, call: &Call, version: Option<&Json>, common: &Headers) -> Vec<u8> {
        let text_of = |place: &str| match (place, call) {
            ("key", _) => call.key().map(ToString::to_string),
            ("value", Call::Cas { to, .. }) | ("to", Call::Transfer { to, .. }) => Some(unquoted(to)),
            ("from", Call::Cas { from, .. } | Call::Transfer { from, .. }) => Some(unquoted(from)),
            ("from", Call::Poll(_, offset)) => Some(offset.to_string()),
            ("amount", Call::Transfer { amount, .. }) => Some(amount.to_string()),
            ("value", _) if !call.value().is_null() => Some(plain(&call.value())),
            ("value" | "from", _) => Some(String::new()),
            ("version", _) => version.map(plain),
            _ => None,
        };
        let mut texts = self.fill(text_of);
        let (path, body) = (texts.next().unwrap_or_default(), texts.next().unwrap_or_default());
        let (method, _) = self.targets().next().expect("the file was checked");
        let kind = match (&self.form, &self.json) {
            (Some(_), _) => Some("application/x-www-form-urlencoded"),
            (None, Some(_)) => Some("application/json"),
            (None, None) => None,
        };
        let headers = filled(&Headers::usual(kind).with(common).with(&self.headers).to_string(), &text_of);
        format!("{method} {path} HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len()).into()
    }

    fn reply(&self, call: &Call, response: &Response) -> Reply {
        let text = || format!("status {}: {}", response.status, shortened(&response.body));
        // Some servers report a missing key as an error.
        let is_named_missing = call.is_read() && self.missing.hold_by_content(response);
        let all = [&self.missing, &self.refused, &self.failed, &self.error];
        if self.failed.hold(response) {
            Reply::Fail(text())
        } else if self.error.hold(response) && !is_named_missing {
            Reply::Info(text())
        } else if self.refused.hold(response) {
            if call.has_condition() { Reply::Ok(json!(false)) } else { Reply::Fail(text()) }
        } else if call.is_read() && self.missing.hold(response) {
            Reply::Ok(Json::Null)
        } else if !response.is_success()
            || response.json.is_none() && all.into_iter().any(Conditions::need_json)
        {
            Reply::Info(text())
        } else if call.returns_data() {
            self.returned(call, response)
        } else if response.json == Some(json!(false)) {
            Reply::Unusable(format!(
                "got false for {}; if it had no effect, add refused = {{ is = false }}",
                call.function()
            ))
        } else {
            Reply::Ok(json!(true))
        }
    }

    /// Extracts the return value of `call` from a successful HTTP response.
    fn returned(&self, call: &Call, response: &Response) -> Reply {
        // Keep the value as a string unless it parses as a JSON array, object or null.
        let parsed = |text: &str| match serde_json::from_str(text) {
            Ok(json @ (Json::Array(_) | Json::Object(_) | Json::Null)) => json,
            _ => json!(text.trim()),
        };
        let found = match &self.value {
            None => parsed(&response.body),
            Some(place) => match place.find(response) {
                Some(found) => found.clone(),
                None => {
                    return Reply::Info(format!("the response has no value: {}", shortened(&response.body)));
                }
            },
        };
        if !self.base64 || found.is_null() {
            return Reply::Ok(found);
        }
        match found.as_str().and_then(|text| BASE64.decode(text).ok()) {
            Some(bytes) => Reply::Ok(parsed(&String::from_utf8_lossy(&bytes))),
            None => Reply::Unusable(format!(
                "got {} for {}, which is not base64; see its `value` and `base64`",
                shortened(&found.to_string()),
                call.function()
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ETCD: &str = r#"
        read = { get = "/v2/keys/{key}", value = "/node/value", missing = 404 }
        write = { put = "/v2/keys/{key}", form = "value={value}" }
        cas = { put = "/v2/keys/{key}?prevValue={from}", form = "value={value}", refused = [404, 412] }
    "#;
    const IN_BODIES: &str = r#"
        read = { post = "/r", json = '{"key":"{key:base64}"}', value = "/kvs/0", base64 = true, missing = { lacks = "/kvs" }, error = { has = "/error" } }
        write = { post = "/w", failed = [429, { status = 503, contains = "no leader" }, { has = "/code", is = 7 }] }
        cas = { post = "/c", refused = { lacks = "/succeeded" } }
    "#;
    const VERSIONS: &str = r#"
        read = { get = "/{key}", value = "/0/Value", version = "/0/Index", missing = 404 }
        write = { put = "/{key}" }
        cas = { put = "/{key}?cas={version}", json = "{value}", refused = { is = false } }
    "#;

    fn http(text: &str) -> HttpProtocol {
        toml::from_str(text).expect("a description")
    }

    fn read() -> Call {
        Call::Read("x".into())
    }

    fn write() -> Call {
        Call::Write("x".into(), 1.into())
    }

    fn cas(from: Value) -> Call {
        Call::Cas { key: "x".into(), from, to: 2.into() }
    }

    fn step(text: &str, call: &Call, is_second: bool, status: u16, body: &str) -> HttpStep {
        let response = format!("HTTP/1.0 {status} X\r\n\r\n{body}");
        let mut reader = ResponseReader::default();
        reader.read(response.as_bytes());
        reader.note_end();
        http(text).step(call, is_second, &reader).expect("it is complete")
    }

    /// Returns the value of a successful reply, or the variant name of any other reply.
    fn reply(text: &str, call: &Call, status: u16, body: &str) -> String {
        match step(text, call, false, status, body) {
            HttpStep::Reply(Reply::Ok(value)) => value.to_string(),
            HttpStep::Reply(other) => format!("{other:?}").split('(').next().expect("a name").into(),
            HttpStep::Request(bytes) => String::from_utf8_lossy(&bytes).into(),
        }
    }

    #[test]
    fn requests_are_filled_in() {
        let request = http(ETCD).request(&cas(1.into())).expect("a request");
        assert_eq!(
            String::from_utf8(request).expect("valid UTF-8"),
            "PUT /v2/keys/x?prevValue=1 HTTP/1.1\r\nHost: squall\r\nConnection: keep-alive\r\n\
             Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 7\r\n\r\nvalue=2"
        );
        assert_eq!(http(ETCD).request(&cas(Value::Nil)), None, "there is no `create`");
        assert!(http(IN_BODIES).request(&read()).expect("a request").ends_with(br#"{"key":"eA=="}"#));
    }

    #[test]
    fn statuses_and_bodies_say_what_has_happened() {
        let cas = cas(1.into());
        for (text, call, status, body, expected) in [
            (ETCD, &read(), 404, "", "null"),
            (ETCD, &cas, 412, "", "false"),
            (ETCD, &cas, 200, "false", "Unusable"),
            (ETCD, &write(), 500, "", "Info"),
            (IN_BODIES, &read(), 200, r#"{"kvs":["Nw=="]}"#, "\"7\""),
            (IN_BODIES, &read(), 200, r#"{"kvs":["7!"]}"#, "Unusable"),
            (IN_BODIES, &read(), 200, "{}", "null"),
            (IN_BODIES, &read(), 503, "{}", "Info"),
            (IN_BODIES, &read(), 200, r#"{"error":"later"}"#, "Info"),
            (IN_BODIES, &write(), 503, "no leader", "Fail"),
            (IN_BODIES, &write(), 503, "timeout", "Info"),
            (IN_BODIES, &write(), 200, r#"{"code":7}"#, "Fail"),
            (IN_BODIES, &write(), 200, r#"{"code":0}"#, "true"),
            (IN_BODIES, &cas, 200, "{}", "false"),
            (IN_BODIES, &cas, 200, r#"{"succeeded":true}"#, "true"),
            (IN_BODIES, &cas, 200, r#"{"hea"#, "Info"),
        ] {
            assert_eq!(reply(text, call, status, body), expected, "{call:?}: {status} {body}");
        }
    }

    #[test]
    fn a_cas_by_version_reads_first() {
        let cas = cas(1.into());
        assert!(http(VERSIONS).request(&cas).expect("a request").starts_with(b"GET /x "));
        assert!(reply(VERSIONS, &cas, 200, r#"[{"Value":1,"Index":9}]"#).starts_with("PUT /x?cas=9 "));
        assert_eq!(reply(VERSIONS, &cas, 200, r#"[{"Value":3,"Index":9}]"#), "false");
        assert_eq!(reply(VERSIONS, &cas, 200, r#"[{"Value":1}]"#), "Unusable");
        assert_eq!(reply(VERSIONS, &cas, 500, ""), "Fail");
        assert_eq!(step(VERSIONS, &cas, true, 200, "true"), HttpStep::Reply(Reply::Ok(json!(true))));
        assert!(matches!(step(VERSIONS, &cas, true, 200, "false"), HttpStep::Reply(Reply::Declined(_))));
    }

    #[test]
    fn mistakes_are_described() {
        for (text, expected) in [
            ("read = { value = '/a' }", "client.read needs one path"),
            ("read = { get = '/' }", "client.write is missing"),
            ("reed = { get = '/' }", "client.reed is unknown"),
            ("", "needs the requests of a workload"),
            ("read = { get = '/{key:b64}' }", "write {key:base64}"),
            ("cas = { put = '/{version}' }", "only if client.read sets `version`"),
            ("read = { get = '/', value = 'a.b' }", "not a JSON Pointer"),
            ("read = { get = '/', missing = { lack = '/a' } }", "unknown field `lack`"),
            ("read = { get = '/', missing = {} }", "a condition needs"),
        ] {
            let mistake = toml::from_str(text)
                .map_or_else(|error| Some(error.to_string()), |http: HttpProtocol| http.mistake());
            assert!(
                mistake.as_ref().is_some_and(|mistake| mistake.contains(expected)),
                "{text}: {mistake:?}"
            );
        }
    }
}
