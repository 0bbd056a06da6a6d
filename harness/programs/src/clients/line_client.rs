//! The JSON Lines protocol between Squall and a client program: one line per call and one line per reply.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use squall_workloads::application::{ApplicationRet, FunctionKind, unwrap_numbers, wrap_numbers};

use crate::running::assertions::is_library_output;
use squall_clients::calls::{Call, Reply, shortened};

/// The maximum size of a response, in bytes.
pub(crate) const ANSWER_BYTES_MAX: usize = 16 << 20;
/// The maximum length of a failed assertion's description, in characters.
const VIOLATION_CHARS_MAX: usize = 2_000;

/// A response line from a client program.
#[derive(Deserialize)]
struct AnswerLine {
    #[serde(rename = "type")]
    kind: AnswerKind,
    error: Option<String>,
    #[serde(flatten)]
    fields: BTreeMap<String, Json>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AnswerKind {
    Ok,
    Fail,
    Info,
    Unsupported,
    /// The client has found a mistake in its own code.
    Mistake,
    /// The application responded, and declined to carry out the operation.
    Rejected,
    /// An assertion about the application has failed.
    Violation,
}

/// Encodes a call as a JSON line.
pub(crate) fn request(call: &Call) -> Vec<u8> {
    let line = match call {
        Call::Declared { kind: None, .. } => json!({"type": "ping"}),
        Call::Declared { op, history, .. } => {
            let mut line = json!({"type": "invoke", "f": op.function, "args": op.args});
            if let Some(history) = history {
                line["history"] = history.clone();
            }
            line
        }
        _ => json!({"type": "invoke", "f": call.function(), "key": call.key(), "value": call.value()}),
    };
    unwrap_numbers(&format!("{line}\n")).into()
}

/// Returns true if an error response says that the program will use a new connection for its next call.
pub(crate) fn reconnects(response: &[u8]) -> bool {
    serde_json::from_slice::<Json>(response).is_ok_and(|answer| answer["reconnects"] == true)
}

/// Returns the complete, non-empty lines in a client program's output.
fn output_lines(received: &[u8]) -> impl Iterator<Item = Cow<'_, str>> {
    let lines = received.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    lines.map(|line| String::from_utf8_lossy(line.trim_ascii())).filter(|line| !line.is_empty())
}

/// Strips leading lines of a client's output that were printed by a library rather than by the client itself.
pub(crate) fn remove_library_output(received: &mut Vec<u8>) {
    while let Some(end) = received.iter().position(|byte| *byte == b'\n') {
        let line = String::from_utf8_lossy(received[..end].trim_ascii());
        if !line.is_empty() && !is_library_output(&line) {
            return;
        }
        received.drain(..=end);
    }
}

/// Parses a client program's reply to `call`, the outstanding call if any. Returns `None` if no line is complete.
///
/// An extra line makes the client unusable, because later responses would be matched to the wrong calls.
pub(crate) fn reply(call: Option<&Call>, received: &mut Vec<u8>) -> Option<Reply> {
    const ADVICE: &str =
        "a client writes one answer per operation to its standard output, and logs to standard error";
    remove_library_output(received);
    let (mut call, mut reply) = (call, None);
    for line in output_lines(received) {
        let wrapped = matches!(call, Some(Call::Declared { .. })).then(|| wrap_numbers(&line));
        let complaint =
            match (serde_json::from_str::<AnswerLine>(wrapped.as_deref().unwrap_or(&line)), call.take()) {
                (Ok(answer), Some(call)) => {
                    reply = Some(answer.into_reply(call, &line));
                    continue;
                }
                (Ok(_), None) => "wrote a second answer to an operation".to_owned(),
                (Err(error), _) => format!("wrote a line that is no answer ({error})"),
            };
        return Some(Reply::Unusable(format!("{complaint}: {}; {ADVICE}", shortened(&line))));
    }
    reply
}

impl AnswerLine {
    fn into_reply(mut self, call: &Call, line: &str) -> Reply {
        let (function, error) = (call.function(), self.error.unwrap_or_default());
        let unusable = |how| Reply::Unusable(format!("answered {function} {how}: {}", shortened(line)));
        let mut differs = |field, asked| self.fields.remove(field).is_some_and(|named| named != asked);
        if differs("f", json!(function)) | differs("key", json!(call.key())) {
            return unusable("with another \"f\" or \"key\" than that of the request");
        }
        let declared = if let Call::Declared { kind, .. } = call { Some(*kind) } else { None };
        match (self.kind, self.fields.remove("value")) {
            (AnswerKind::Mistake, _) => Reply::Unusable(format!("has a mistake: {error}")),
            (kind @ (AnswerKind::Rejected | AnswerKind::Violation), _) => match (kind, declared) {
                (_, None) => unusable("with a type that only the application workload has"),
                // Until the setup has succeeded, the application is merely not ready.
                (_, Some(None | Some(FunctionKind::Setup))) => Reply::Fail(error),
                (AnswerKind::Violation, _) => {
                    let printable =
                        error.chars().map(|letter| if letter.is_control() { ' ' } else { letter });
                    Reply::Ok(json!(ApplicationRet::Violation(printable.take(VIOLATION_CHARS_MAX).collect())))
                }
                (_, Some(Some(FunctionKind::Operation))) => Reply::Declined(error),
                _ => Reply::Fail(error),
            },
            (AnswerKind::Fail, _) => Reply::Fail(error),
            (AnswerKind::Info, _) => Reply::Info(error),
            (AnswerKind::Unsupported, _) if function == "cas" => Reply::Unusable(
                "has no function cas; add it to the client, or write cas = false in [client]".into(),
            ),
            (AnswerKind::Unsupported, _) => Reply::Unusable(format!(
                "has no function {function}; add it to the client, or choose another --workload"
            )),
            (AnswerKind::Ok, _) if !error.is_empty() => unusable("with \"ok\" and an error"),
            (AnswerKind::Ok, value) if declared.is_some() => {
                if value.is_none() && !self.fields.is_empty() {
                    return unusable("without a \"value\"");
                }
                Reply::Ok(json!(ApplicationRet::Value(value.unwrap_or_default())))
            }
            (AnswerKind::Ok, Some(value)) => Reply::Ok(value),
            // Only a register read may omit the value, meaning absent. An unknown field may be a misnamed value.
            (AnswerKind::Ok, None)
                if call.returns_data() && !(matches!(call, Call::Read(_)) && self.fields.is_empty()) =>
            {
                unusable("without a \"value\"")
            }
            (AnswerKind::Ok, None) => Reply::Ok(Json::Null),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(call: &Call, line: &str) -> Option<Reply> {
        reply(Some(call), &mut line.into())
    }

    #[test]
    fn programs_answer_as_in_a_recorded_history() {
        let cas = Call::Cas { key: "x".into(), from: 1.into(), to: 2.into() };
        assert_eq!(request(&cas).last(), Some(&b'\n'));
        let line: Json = serde_json::from_slice(&request(&cas)).expect("JSON");
        assert_eq!(line, json!({"type": "invoke", "f": "cas", "key": "x", "value": [1, 2]}));
        let read = Call::Read("x".into());
        assert_eq!(answer(&read, r#"{"type": "ok", "value": 7}"#), None, "the line has no end");
        assert_eq!(answer(&read, "{\"type\": \"ok\", \"value\": 7}\n"), Some(Reply::Ok(json!(7))));
        assert_eq!(answer(&read, "{\"type\": \"ok\", \"f\": \"read\"}\n"), Some(Reply::Ok(Json::Null)));
        assert!(matches!(answer(&cas, "{\"type\": \"fail\"}\n"), Some(Reply::Fail(_))));
        assert!(matches!(answer(&cas, "{\"type\": \"info\"}\n"), Some(Reply::Info(_))));
    }

    #[test]
    fn ambiguous_lines_make_the_client_unusable() {
        let (read, list) = (Call::Read("x".into()), Call::ReadList("x".into()));
        for (call, line) in [
            (&read, "yes"),
            (&read, r#"{"type": "ok", "result": 7}"#),
            (&read, r#"{"type": "ok", "key": "y", "value": 7}"#),
            (&read, r#"{"type": "ok", "value": null, "error": "timeout"}"#),
            (&read, "{\"type\": \"ok\"}\n{\"type\": \"ok\"}"),
            (&list, r#"{"type": "ok"}"#),
            (&list, r#"{"type": "unsupported"}"#),
        ] {
            assert!(matches!(answer(call, &format!("{line}\n")), Some(Reply::Unusable(_))), "{line}");
        }
    }
}
