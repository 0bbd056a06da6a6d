//! The protocols by which clients speak to servers: what a request looks like on the wire, and what its answer means.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use squall_checker::Value;
use squall_checker::kv::{KvOp, KvRet};
use squall_workloads::OpError;

use crate::assertions::is_library_output;

/// The most headers of an HTTP response.
const HEADERS_MAX: usize = 64;
/// The most characters of an answer that an error shows.
const SHOWN_MAX: usize = 120;

/// The protocol by which clients speak to the servers.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub(crate) enum ClientProtocol {
    /// HTTP, with a request for each function.
    Http(Box<HttpProtocol>),
    /// A program that gets each operation as a line of JSON, and answers with one.
    Command {
        /// The command that starts the program.
        command: Words,
    },
    /// The protocol of Redis, with the commands `GET`, `SET`, `DEL`, and a script for compare-and-set.
    Redis,
}

/// A command as words, the first of which names the program.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Words(Vec<String>);

impl Words {
    pub(crate) fn words(&self) -> &[String] {
        &self.0
    }
}

impl TryFrom<String> for Words {
    type Error = String;

    fn try_from(command: String) -> Result<Self, String> {
        let words = shlex::split(&command).filter(|words| !words.is_empty());
        words.map(Self).ok_or_else(|| format!("the command has no end of its quotes, or no words: {command}"))
    }
}

/// The HTTP requests of the functions.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HttpProtocol {
    read: HttpRequest,
    write: HttpRequest,
    cas: Option<HttpRequest>,
    /// The compare-and-set of a key that must be absent.
    create: Option<HttpRequest>,
    delete: Option<HttpRequest>,
}

/// An HTTP request with places for `{key}`, `{value}` and `{from}`, and the meaning of its response.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct HttpRequest {
    get: Option<String>,
    put: Option<String>,
    post: Option<String>,
    delete: Option<String>,
    /// The body, as a form.
    form: Option<String>,
    /// The body, as JSON.
    json: Option<String>,
    /// The place of the value in a response of JSON, such as `/node/value`. Without it, the body is the value.
    value: Option<String>,
    /// The statuses that say that the key is absent.
    missing: Statuses,
    /// The statuses that say that a compare-and-set found another value.
    refused: Statuses,
}

/// One status of HTTP, or several.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
enum Statuses {
    One(u16),
    Several(Vec<u16>),
}

impl Default for Statuses {
    fn default() -> Self {
        Self::Several(Vec::new())
    }
}

impl Statuses {
    fn has(&self, status: u16) -> bool {
        match self {
            Self::One(one) => *one == status,
            Self::Several(several) => several.contains(&status),
        }
    }
}

/// The result of an operation: what the client observed, or the reason why it knows nothing.
pub(crate) type Answer = Result<KvRet, OpError>;

impl ClientProtocol {
    /// Returns a sentence about a mistake in the description; `None` if there is none.
    pub(crate) fn mistake(&self) -> Option<String> {
        let Self::Http(http) = self else { return None };
        let requests = [Some(&http.read), Some(&http.write), http.cas.as_ref(), http.create.as_ref()];
        let names = ["read", "write", "cas", "create", "delete"];
        let requests = requests.into_iter().chain([http.delete.as_ref()]).zip(names);
        requests.filter_map(|(request, name)| Some((request?, name))).find_map(|(request, name)| {
            let targets = [&request.get, &request.put, &request.post, &request.delete];
            let count = targets.into_iter().flatten().count();
            (count != 1).then(|| {
                format!("client.{name} needs one path, as in {{ get = \"/keys/{{key}}\" }}, not {count}")
            })
        })
    }

    /// Returns the bytes of a request. `None` if the protocol has no such request.
    pub(crate) fn request(&self, op: &KvOp) -> Option<Vec<u8>> {
        match self {
            Self::Http(http) => http.request_for(op)?.bytes(op),
            Self::Command { .. } => command_request(op),
            Self::Redis => redis_request(op),
        }
    }

    /// Returns the result of an operation from the bytes received so far. `None` if more must come. `has_ended` is true if the
    /// server has closed the connection.
    pub(crate) fn answer(&self, op: &KvOp, received: &[u8], has_ended: bool) -> Option<Answer> {
        let answer = match self {
            Self::Http(http) => {
                http.request_for(op).and_then(|request| request.answer(op, received, has_ended))
            }
            Self::Command { .. } => command_answer(op, received),
            Self::Redis => redis_answer(op, received),
        };
        answer.or_else(|| has_ended.then(|| Err(uncertain(op, "the server closed the connection".into()))))
    }
}

/// Returns the error of an operation that may have taken effect if it writes.
pub(crate) fn uncertain(op: &KvOp, text: String) -> OpError {
    if matches!(op, KvOp::Get { .. }) { OpError::Definite(text) } else { OpError::Indeterminate(text) }
}

impl HttpProtocol {
    fn request_for(&self, op: &KvOp) -> Option<&HttpRequest> {
        match op {
            KvOp::Get { .. } => Some(&self.read),
            KvOp::Put { .. } => Some(&self.write),
            KvOp::Cas { expected: Value::Nil, .. } => self.create.as_ref(),
            KvOp::Cas { .. } => self.cas.as_ref(),
            KvOp::Delete { .. } => self.delete.as_ref(),
            KvOp::Append { .. } => None,
        }
    }
}

impl HttpRequest {
    fn bytes(&self, op: &KvOp) -> Option<Vec<u8>> {
        let (value, from) = match op {
            KvOp::Put { value, .. } => (value.to_string(), String::new()),
            KvOp::Cas { expected, new, .. } => (new.to_string(), expected.to_string()),
            _ => Default::default(),
        };
        let fill = |text: &String| {
            text.replace("{key}", op.key()).replace("{value}", &value).replace("{from}", &from)
        };
        let targets =
            [("GET", &self.get), ("PUT", &self.put), ("POST", &self.post), ("DELETE", &self.delete)];
        let (method, path) =
            targets.into_iter().find_map(|(method, path)| Some((method, fill(path.as_ref()?))))?;
        let form = self.form.as_ref().map(|form| (fill(form), "application/x-www-form-urlencoded"));
        let json = self.json.as_ref().map(|json| (fill(json), "application/json"));
        let (body, kind) = form.or(json).unwrap_or_default();
        let kind = if kind.is_empty() { String::new() } else { format!("Content-Type: {kind}\r\n") };
        // Responses to this version have no chunks, and end with the connection.
        let length = body.len();
        Some(
            format!(
                "{method} {path} HTTP/1.0\r\nHost: squall\r\n{kind}Content-Length: {length}\r\n\r\n{body}"
            )
            .into(),
        )
    }

    fn answer(&self, op: &KvOp, received: &[u8], has_ended: bool) -> Option<Answer> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let head = match response.parse(received) {
            Ok(httparse::Status::Complete(head)) => head,
            Ok(httparse::Status::Partial) => return None,
            Err(error) => return Some(Err(uncertain(op, format!("the answer is not HTTP: {error}")))),
        };
        let length =
            response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
        let length = length.and_then(|length| std::str::from_utf8(length.value).ok()?.trim().parse().ok());
        let body = match length {
            Some(length) => received[head..].get(..length)?,
            None if has_ended => &received[head..],
            None => return None,
        };
        let status = response.code.unwrap_or_default();
        Some(self.result(op, status, &String::from_utf8_lossy(body)))
    }

    fn result(&self, op: &KvOp, status: u16, body: &str) -> Answer {
        let is_read = matches!(op, KvOp::Get { .. });
        if self.refused.has(status) {
            return Ok(KvRet::Mismatch(None));
        }
        if is_read && self.missing.has(status) {
            return Ok(KvRet::Value(Value::Nil));
        }
        if !(200..300).contains(&status) {
            return Err(uncertain(op, format!("status {status}: {}", shortened(body))));
        }
        if !is_read {
            return Ok(KvRet::Done);
        }
        let found = match &self.value {
            None => Some(text_value(body.trim())),
            Some(place) => {
                serde_json::from_str::<Json>(body).ok().and_then(|json| json.pointer(place).map(json_value))
            }
        };
        let missing = || OpError::Definite(format!("the response has no value: {}", shortened(body)));
        found.map(KvRet::Value).ok_or_else(missing)
    }
}

/// Returns the value that a text stands for.
fn text_value(text: &str) -> Value {
    match text {
        "" | "null" => Value::Nil,
        _ => text.parse().map_or_else(|_| Value::Text(text.into()), Value::Int),
    }
}

/// Returns the line for a client's program: the operation as in a recorded history.
fn command_request(op: &KvOp) -> Option<Vec<u8>> {
    let (function, value) = match op {
        KvOp::Get { .. } => ("read", Json::Null),
        KvOp::Put { value, .. } => ("write", json!(value)),
        KvOp::Cas { expected, new, .. } => ("cas", json!([expected, new])),
        KvOp::Delete { .. } => ("delete", Json::Null),
        KvOp::Append { .. } => return None,
    };
    Some(format!("{}\n", json!({"type": "invoke", "f": function, "key": op.key(), "value": value})).into())
}

/// The line by which a client's program answers.
#[derive(Deserialize)]
struct CommandAnswer {
    #[serde(rename = "type")]
    kind: AnswerKind,
    #[serde(default)]
    value: Json,
    #[serde(default)]
    error: Option<String>,
}

/// The result of an operation, as in a recorded history.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AnswerKind {
    Ok,
    /// The operation certainly had no effect.
    Fail,
    /// The operation may have had an effect.
    Info,
}

/// Returns the finished lines of a client's program that are not empty.
fn output_lines(received: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    let lines = received.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    lines.map(|line| String::from_utf8_lossy(line.trim_ascii())).filter(|line| !line.is_empty())
}

/// Removes the lines that a library prints for its program from the beginning of a client's output.
pub(crate) fn remove_library_output(received: &mut Vec<u8>) {
    while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
        let line = String::from_utf8_lossy(received[..end].trim_ascii());
        if !line.is_empty() && !is_library_output(&line) {
            return;
        }
        received.drain(..=end);
    }
}

/// Describes the first line of a client's program that is no answer, or one more than the number that is expected.
pub(crate) fn stray_output(received: &[u8], expected: usize) -> Option<String> {
    output_lines(received).enumerate().find_map(|(nth, line)| {
        match serde_json::from_str::<CommandAnswer>(&line) {
            Err(error) => Some(format!("wrote a line that is no answer ({error}): {}", shortened(&line))),
            Ok(_) if nth >= expected => {
                Some(format!("wrote a second answer to an operation: {}", shortened(&line)))
            }
            Ok(_) => None,
        }
    })
}

fn command_answer(op: &KvOp, received: &[u8]) -> Option<Answer> {
    let line = output_lines(received).next()?;
    let answer: CommandAnswer = match serde_json::from_str(&line) {
        Ok(answer) => answer,
        Err(error) => {
            return Some(Err(uncertain(op, format!("{error} in the client's answer: {}", shortened(&line)))));
        }
    };
    let error = answer.error.unwrap_or_default();
    Some(match answer.kind {
        AnswerKind::Fail => Err(OpError::Definite(error)),
        AnswerKind::Info => Err(uncertain(op, error)),
        AnswerKind::Ok if matches!(op, KvOp::Get { .. }) => Ok(KvRet::Value(json_value(&answer.value))),
        AnswerKind::Ok => Ok(KvRet::Done),
    })
}

/// Returns the value that JSON stands for.
fn json_value(json: &Json) -> Value {
    match json {
        Json::String(text) => text_value(text),
        other => text_value(&other.to_string()),
    }
}

fn redis_request(op: &KvOp) -> Option<Vec<u8>> {
    const COMPARE_AND_SET: &str =
        "if redis.call('GET',KEYS[1])==ARGV[1] then redis.call('SET',KEYS[1],ARGV[2]) return 1 end return 0";
    let key = op.key().to_string();
    let words = match op {
        KvOp::Get { .. } => vec!["GET".into(), key],
        KvOp::Put { value, .. } => vec!["SET".into(), key, value.to_string()],
        KvOp::Delete { .. } => vec!["DEL".into(), key],
        KvOp::Cas { expected: Value::Nil, new, .. } => vec!["SET".into(), key, new.to_string(), "NX".into()],
        KvOp::Cas { expected, new, .. } => {
            vec![
                "EVAL".into(),
                COMPARE_AND_SET.into(),
                "1".into(),
                key,
                expected.to_string(),
                new.to_string(),
            ]
        }
        KvOp::Append { .. } => return None,
    };
    let words: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    let count = words.matches("\r\n").count() / 2;
    Some(format!("*{count}\r\n{words}").into())
}

fn redis_answer(op: &KvOp, received: &[u8]) -> Option<Answer> {
    let text = String::from_utf8_lossy(received);
    let (first, rest) = text.split_once("\r\n")?;
    let (kind, first) = first.split_at_checked(1)?;
    Some(match (kind, op) {
        ("-", _) if first.starts_with("READONLY") || first.starts_with("LOADING") => {
            Err(OpError::Definite(first.into()))
        }
        ("$", KvOp::Get { .. }) if first == "-1" => Ok(KvRet::Value(Value::Nil)),
        ("$", KvOp::Get { .. }) => {
            let length: usize = first.parse().ok()?;
            Ok(KvRet::Value(text_value(rest.get(..length).filter(|_| rest.len() >= length + 2)?)))
        }
        ("$", KvOp::Cas { .. }) | (":", KvOp::Cas { .. }) if matches!(first, "-1" | "0") => {
            Ok(KvRet::Mismatch(None))
        }
        ("+" | ":", _) => Ok(KvRet::Done),
        _ => Err(uncertain(op, shortened(first))),
    })
}

fn shortened(text: &str) -> String {
    text.trim().chars().take(SHOWN_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn http(text: &str) -> ClientProtocol {
        toml::from_str(&format!("kind = \"http\"\n{text}")).expect("a description")
    }

    const ETCD: &str = r#"
        read = { get = "/v2/keys/{key}", value = "/node/value", missing = 404 }
        write = { put = "/v2/keys/{key}", form = "value={value}" }
        cas = { put = "/v2/keys/{key}?prevValue={from}", form = "value={value}", refused = [404, 412] }
    "#;

    fn get() -> KvOp {
        KvOp::Get { key: "x".into() }
    }

    fn cas(expected: Value) -> KvOp {
        KvOp::Cas { key: "x".into(), expected, new: Value::Int(2) }
    }

    #[test]
    fn requests_are_filled_in() {
        let request = http(ETCD).request(&cas(Value::Int(1))).expect("a request");
        assert_eq!(
            String::from_utf8(request).expect("a text"),
            "PUT /v2/keys/x?prevValue=1 HTTP/1.0\r\nHost: squall\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: 7\r\n\r\nvalue=2"
        );
        assert_eq!(http(ETCD).request(&cas(Value::Nil)), None, "there is no `create`");
        assert_eq!(ClientProtocol::Redis.request(&get()), Some(b"*2\r\n$3\r\nGET\r\n$1\r\nx\r\n".to_vec()));
    }

    #[test]
    fn an_answer_is_complete_when_its_body_is() {
        let etcd = http(ETCD);
        let whole = "HTTP/1.0 200 OK\r\nContent-Length: 22\r\n\r\n{\"node\":{\"value\":\"7\"}}";
        for end in 0..whole.len() {
            assert_eq!(etcd.answer(&get(), &whole.as_bytes()[..end], false), None, "{end}");
        }
        assert_eq!(etcd.answer(&get(), whole.as_bytes(), false), Some(Ok(KvRet::Value(Value::Int(7)))));
        let cut = etcd.answer(&get(), &whole.as_bytes()[..50], true);
        assert!(matches!(cut, Some(Err(OpError::Definite(_)))), "{cut:?}");
        let redis = ClientProtocol::Redis;
        assert_eq!(redis.answer(&get(), b"$1\r\n7", false), None);
        assert_eq!(redis.answer(&get(), b"$1\r\n7\r\n", false), Some(Ok(KvRet::Value(Value::Int(7)))));
    }

    #[test]
    fn statuses_say_what_has_happened() {
        let etcd = http(ETCD);
        let answer = |op: &KvOp, status: &str| {
            etcd.answer(op, format!("HTTP/1.0 {status}\r\nContent-Length: 0\r\n\r\n").as_bytes(), false)
        };
        assert_eq!(answer(&get(), "404 Not Found"), Some(Ok(KvRet::Value(Value::Nil))));
        assert_eq!(answer(&cas(Value::Int(1)), "412 No"), Some(Ok(KvRet::Mismatch(None))));
        let write = KvOp::Put { key: "x".into(), value: Value::Int(1) };
        assert!(matches!(answer(&write, "500 Oh"), Some(Err(OpError::Indeterminate(_)))));
        assert!(matches!(answer(&get(), "500 Oh"), Some(Err(OpError::Definite(_)))));
    }

    #[test]
    fn programs_answer_as_in_a_recorded_history() {
        let client: ClientProtocol =
            toml::from_str("kind = 'command'\ncommand = 'c'").expect("a description");
        let request = client.request(&cas(Value::Int(1))).expect("a request");
        assert_eq!(request.last(), Some(&b'\n'));
        let request: Json = serde_json::from_slice(&request).expect("JSON");
        assert_eq!(request, json!({"type": "invoke", "f": "cas", "key": "x", "value": [1, 2]}));
        let answer = |op: &KvOp, line: &str| client.answer(op, line.as_bytes(), false);
        assert_eq!(answer(&get(), r#"{"type": "ok", "value": 7}"#), None, "the line has no end");
        assert_eq!(
            answer(&get(), "{\"type\": \"ok\", \"value\": 7}\n"),
            Some(Ok(KvRet::Value(Value::Int(7))))
        );
        assert_eq!(answer(&get(), "{\"type\": \"ok\"}\n"), Some(Ok(KvRet::Value(Value::Nil))));
        let op = cas(Value::Int(1));
        assert!(matches!(answer(&op, "{\"type\": \"fail\"}\n"), Some(Err(OpError::Definite(_)))));
        assert!(matches!(answer(&op, "{\"type\": \"info\"}\n"), Some(Err(OpError::Indeterminate(_)))));
        assert!(matches!(answer(&op, "yes\n"), Some(Err(OpError::Indeterminate(_)))));
    }

    #[test]
    fn a_request_without_a_path_is_a_mistake() {
        let mistake = http("read = { value = \"/a\" }\nwrite = { put = \"/\" }").mistake();
        assert_eq!(
            mistake.as_deref(),
            Some("client.read needs one path, as in { get = \"/keys/{key}\" }, not 0")
        );
    }
}
