//! Maelstrom protocol messages: builds client requests and interprets the replies.

use std::collections::BTreeSet;
use std::sync::Mutex;

use serde_json::{Value as Json, json};
use squall_workloads::maelstrom::{MISMATCH, MaelstromOp};
use squall_workloads::{MaelstromTest, MaelstromWorkload, OpError};

/// The maximum number of distinct message types named in traces.
const KINDS_MAX: usize = 1_000;
/// The maximum length of a message type name in traces.
const KIND_BYTES_MAX: usize = 60;

/// Error codes that mean the operation definitely did not take effect. All other codes are indeterminate.
const DEFINITE: [i64; 9] = [1, 10, 11, 12, 14, NO_KEY, 21, OTHER_VALUE, 30];
/// The Maelstrom error code for a key that does not exist.
const NO_KEY: i64 = 20;
/// The Maelstrom error code for a compare-and-set whose precondition failed.
const OTHER_VALUE: i64 = 22;

/// Builds the request body for an operation. `name` uniquely identifies the request.
pub(crate) fn request(workload: MaelstromWorkload, op: &MaelstromOp, name: &str) -> Json {
    use MaelstromWorkload as W;
    let (key, value) = (op.key, &op.value);
    // A single-log operation has a key. A multi-log operation has a map or list of keys.
    let log = key.map(|key| key.to_string());
    let offsets = || log.as_ref().map_or_else(|| value.clone(), |log| json!({log: value}));
    match (workload, &*op.function) {
        (W::Echo, _) => json!({"type": "echo", "echo": format!("please echo {name}")}),
        (W::UniqueIds, _) => json!({"type": "generate"}),
        (W::Broadcast, "add") => json!({"type": "broadcast", "message": value}),
        (W::GSet, "add") => json!({"type": "add", "element": value}),
        (W::GCounter | W::PnCounter, "add") => json!({"type": "add", "delta": value}),
        (W::Kafka, "send") => json!({"type": "send", "key": log, "msg": value}),
        (W::Kafka, "poll") => json!({"type": "poll", "offsets": offsets()}),
        (W::Kafka, "commit") => json!({"type": "commit_offsets", "offsets": offsets()}),
        (W::Kafka, _) => {
            let keys = log.as_ref().map_or_else(|| value.clone(), |log| json!([log]));
            json!({"type": "list_committed_offsets", "keys": keys})
        }
        (W::TxnRwRegister | W::TxnListAppend, _) => json!({"type": "txn", "txn": value}),
        (W::LinKv, "write") => json!({"type": "write", "key": key, "value": value}),
        (W::LinKv, "cas") => json!({"type": "cas", "key": key, "from": value[0], "to": value[1]}),
        (W::LinKv, _) => json!({"type": "read", "key": key}),
        (W::Broadcast | W::GSet | W::GCounter | W::PnCounter, _) => json!({"type": "read"}),
    }
}

/// Takes a request and the result field of its reply. Returns the operation's result, or `None` if the field is
/// malformed.
type Convert = fn(&Json, &Json) -> Option<Json>;

/// Returns the name, expected format and converter of a reply's result field, or `None` for a plain acknowledgement.
fn field_of_reply(
    workload: MaelstromWorkload,
    request: &str,
) -> Option<(&'static str, &'static str, Convert)> {
    use MaelstromWorkload as W;
    let any: Convert = |_, value| Some(value.clone());
    Some(match (workload, request) {
        (_, "echo") => ("echo", "the text of the request", |request, text| {
            (*text == request["echo"]).then(|| text.clone())
        }),
        (_, "generate") => ("id", "a unique value", any),
        (W::Broadcast, "read") => ("messages", "a list", |_, value| list(value)),
        (W::GSet, "read") => ("value", "a list", |_, value| list(value)),
        (W::LinKv, "read") => ("value", "the value of the key", any),
        (_, "read") => ("value", "an integer", |_, value| value.as_i64().map(Json::from)),
        (_, "send") => ("offset", "an integer from 0", |_, value| value.as_u64().map(Json::from)),
        (_, "poll") => ("msgs", "a map from keys to lists of [offset, message]", records),
        (_, "list_committed_offsets") => ("offsets", "a map from keys to integers", committed_offsets),
        (_, "txn") => {
            ("txn", "the [function, key, value] of the request, with the value of each read", transaction)
        }
        _ => return None,
    })
}

/// Accepts a JSON array, or null, which is how Go and some other languages encode an empty list.
fn list(value: &Json) -> Option<Json> {
    if value.is_null() { Some(json!([])) } else { value.is_array().then(|| value.clone()) }
}

/// Applies `convert` to each value in `map`, omitting keys that were not requested. Treats null as an empty map.
fn converted_map(
    map: &Json,
    is_requested: impl Fn(&str) -> bool,
    convert: fn(&Json) -> Option<Json>,
) -> Option<Json> {
    let entries = map.as_object().into_iter().flatten().filter(|(key, _)| is_requested(key));
    let entries: Option<Json> = entries.map(|(key, value)| Some((key.clone(), convert(value)?))).collect();
    entries.filter(|_| map.is_object() || map.is_null())
}

fn records(request: &Json, polled: &Json) -> Option<Json> {
    converted_map(
        polled,
        |key| request["offsets"].get(key).is_some(),
        |records| {
            let is_record =
                |record: &Json| record[0].is_u64() && record.as_array().is_some_and(|pair| pair.len() == 2);
            list(records).filter(|records| records.as_array().into_iter().flatten().all(is_record))
        },
    )
}

fn committed_offsets(request: &Json, offsets: &Json) -> Option<Json> {
    let is_requested = |key: &str| request["keys"].as_array().into_iter().flatten().any(|asked| asked == key);
    converted_map(offsets, is_requested, |offset| offset.as_i64().map(Json::from))
}

fn transaction(request: &Json, done: &Json) -> Option<Json> {
    let (asked, parts) = (request["txn"].as_array()?, done.as_array()?);
    let fits = |(asked, part): (&Json, &Json)| {
        part[0] == asked[0] && part.as_array().is_some_and(|part| part.len() == 3)
    };
    (asked.len() == parts.len() && asked.iter().zip(parts).all(fits)).then(|| done.clone())
}

/// Extracts an operation's result from the reply body, given the original request.
///
/// # Errors
///
/// Returns a message with the malformed field and its expected format.
pub(crate) fn result(
    test: &MaelstromTest,
    op: &MaelstromOp,
    request: &Json,
    body: &Json,
) -> Result<Result<Json, OpError>, String> {
    if body["type"] == "error" {
        return Ok(error(op, body));
    }
    let kind = request["type"].as_str().expect("a request has a type");
    if body["type"] != format!("{kind}_ok") {
        return Err(format!("the field `type` must be \"{kind}_ok\" or \"error\""));
    }
    let field = field_of_reply(test.workload(), kind);
    if test.pace().is_some() {
        check_other_fields(body, field.map(|(name, ..)| name))?;
    }
    let Some((name, expected, convert)) = field else { return Ok(Ok(Json::Null)) };
    let value =
        body.get(name).ok_or_else(|| format!("the field `{name}` is missing; it must be {expected}"))?;
    let value = convert(request, value).ok_or_else(|| format!("the field `{name}` must be {expected}"))?;
    let of_log = |key: u64, absent: Json| value.get(key.to_string()).cloned().unwrap_or(absent);
    Ok(Ok(match (&*op.function, op.key) {
        ("poll", Some(key)) => of_log(key, json!([])),
        ("assign", Some(key)) => of_log(key, json!(0)),
        _ => value,
    }))
}

/// Checks that a reply contains only the standard fields and `own`. Maelstrom rejects replies with extra fields.
fn check_other_fields(body: &Json, own: Option<&str>) -> Result<(), String> {
    for (name, value) in body.as_object().into_iter().flatten() {
        match name.as_str() {
            "msg_id" if !value.is_i64() => {
                return Err("the field `msg_id` must be an integer, or absent".into());
            }
            "type" | "msg_id" | "in_reply_to" => {}
            name if Some(name) == own => {}
            name => return Err(format!("the field `{name}` does not belong in this reply")),
        }
    }
    Ok(())
}

/// Converts an error reply into an operation result.
fn error(op: &MaelstromOp, body: &Json) -> Result<Json, OpError> {
    let code = body["code"].as_i64().unwrap_or(-1);
    let text =
        body["text"].as_str().map_or_else(|| format!("error {code}"), |text| format!("error {code}: {text}"));
    match (&*op.function, code) {
        ("read", NO_KEY) if op.key.is_some() => Ok(Json::Null),
        // A node that cannot represent an absent value always reports a mismatch when null is expected.
        ("cas", OTHER_VALUE) if !op.value[0].is_null() => Ok(json!(MISMATCH)),
        ("cas", NO_KEY | OTHER_VALUE) => Err(OpError::Refused(text)),
        _ if op.is_read() || DEFINITE.contains(&code) => Err(OpError::Definite(text)),
        _ => Err(OpError::Indeterminate(text)),
    }
}

/// Returns a message's type as an interned `'static` string.
pub(crate) fn kind(body: &Json) -> &'static str {
    static KINDS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let name = match body["type"].as_str().unwrap_or_default() {
        // These names are reserved for client messages, which are counted separately.
        "request" => "request of a node",
        "reply" => "reply of a node",
        name => name,
    };
    let mut kinds = KINDS.lock().expect("no panic while the names are locked");
    if let Some(known) = kinds.get(name) {
        return known;
    }
    if kinds.len() >= KINDS_MAX || name.is_empty() || name.len() > KIND_BYTES_MAX {
        return "message";
    }
    let name = Box::leak(Box::from(name));
    kinds.insert(name);
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a reply and returns the operation's result, or the reason why the reply is malformed.
    fn reply(
        test: &str,
        function: &'static str,
        value: Json,
        body: Json,
    ) -> Result<Result<Json, OpError>, String> {
        let test: MaelstromTest = test.parse().expect("a test");
        let op = MaelstromOp { function: function.into(), key: None, value };
        result(&test, &op, &request(test.workload(), &op, "n1-1"), &body)
    }

    #[test]
    fn null_is_an_empty_list() {
        let read = reply("broadcast", "read", Json::Null, json!({"type": "read_ok", "messages": null}));
        assert_eq!(read, Ok(Ok(json!([]))));
        let poll = |msgs| {
            reply("kafka:revision=2", "poll", json!({"1": 0}), json!({"type": "poll_ok", "msgs": msgs}))
        };
        assert_eq!(
            (poll(json!({"1": null})), poll(Json::Null)),
            (Ok(Ok(json!({"1": []}))), Ok(Ok(json!({}))))
        );
    }

    #[test]
    fn only_listed_error_codes_are_definite() {
        let add = |code| reply("g-set", "add", json!(1), json!({"type": "error", "code": code}));
        for code in [0, 2, 13, 500, 1_000] {
            assert!(matches!(add(code), Ok(Err(OpError::Indeterminate(_)))), "{code}");
        }
        assert!(matches!(add(11), Ok(Err(OpError::Definite(_)))));
        let sum = reply("g-counter", "read", Json::Null, json!({"type": "error", "code": 20}));
        assert!(matches!(sum, Ok(Err(OpError::Definite(_)))), "a failed read shows no sum");
    }

    #[test]
    fn a_malformed_reply_is_explained_by_its_field() {
        let read =
            |body| reply("g-counter:revision=2,rate=5", "read", Json::Null, body).expect_err("malformed");
        assert_eq!(read(json!({"type": "ok"})), "the field `type` must be \"read_ok\" or \"error\"");
        assert_eq!(read(json!({"type": "read_ok"})), "the field `value` is missing; it must be an integer");
        assert_eq!(read(json!({"type": "read_ok", "value": "1"})), "the field `value` must be an integer");
        let extra = json!({"type": "read_ok", "value": 1, "sum": 1});
        assert_eq!(read(extra), "the field `sum` does not belong in this reply");
    }
}
