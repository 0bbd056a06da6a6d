//! Maps operations to calls, and responses to results, for the versions, watch, lease, queue and convergence workloads.

use serde_json::Value as Json;
use squall_checker::Value;
use squall_workloads::guarantees::{Answer, Guarantee, GuaranteeOp, Request};

use crate::clients::calls::{Call, integer, register_value};
use crate::clients::served_workloads::{Decoded, ServedWorkload, acknowledged};

/// The workloads that need a client program.
pub(super) const OF_PROGRAMS: [&str; 4] = ["versions", "watch", "lease", "queue"];
/// The name and required functions of the convergence workload, which every client type supports.
pub(super) const CONVERGENCE: (&str, &[&str]) = ("convergence", &["read", "write"]);

impl ServedWorkload for Guarantee {
    fn call(&self, op: &GuaranteeOp) -> Call {
        match op.request {
            Request::Read => Call::Read(op.key.clone()),
            Request::Write { value } => Call::Write(op.key.clone(), value.into()),
            request => Call::OfProgram(op.key.clone(), request),
        }
    }

    fn probe_write(&self, _: &Call, number: i64) -> Option<Call> {
        Some(self.call(&self.unrecorded_write(number)))
    }

    fn decode(&self, op: &GuaranteeOp, json: &Json) -> Decoded<Answer> {
        answer(op.request, json).map(Ok)
    }
}

/// Decodes a JSON response to `request`. On failure, returns a description of the expected format.
fn answer(request: Request, json: &Json) -> Result<Answer, &'static str> {
    match (request, json) {
        (Request::Release { .. }, _) => Ok(Answer::Done),
        (Request::Enqueue { .. } | Request::Write { .. }, _) => acknowledged(json, Answer::Done),
        (Request::Get | Request::Dequeue { .. }, Json::Null) => Ok(Answer::Nothing),
        (Request::Read, _) => match register_value(json).ok_or("an integer or null")? {
            Value::Nil => Ok(Answer::Nothing),
            value => Ok(Answer::Value(value)),
        },
        (Request::Put { .. }, _) => integer(json).map(Answer::Version).ok_or("the new version, an integer"),
        (Request::Get, _) => {
            let (value, version) = pair(json, register_value, integer).ok_or("[value, version] or null")?;
            Ok(Answer::Entry { value, version })
        }
        (Request::Remove, _) => {
            Ok(Answer::Removed { existed: json.as_bool().ok_or("true if the key existed, else false")? })
        }
        (Request::Watch { after }, _) => {
            let events = json
                .as_array()
                .and_then(|all| all.iter().map(|one| pair(one, integer, register_value)).collect());
            let compacted = integer(json).filter(|revision| *revision > after).map(Answer::Compacted);
            events
                .map(Answer::Events)
                .or(compacted)
                .ok_or("a list of [revision, value], or a later revision up to which events are dropped")
        }
        (Request::Acquire { .. } | Request::Renew { .. }, Json::Bool(true)) => {
            Ok(Answer::Granted { token: None })
        }
        (Request::Acquire { .. } | Request::Renew { .. }, Json::Bool(false)) => Ok(Answer::Denied),
        (Request::Acquire { .. }, _) => {
            Ok(Answer::Granted { token: Some(integer(json).ok_or("a token, true or false")?) })
        }
        (Request::Renew { .. }, _) => Err("true or false"),
        (Request::Dequeue { acknowledges }, _) => {
            let confirmation =
                |json: &Json| json.as_bool().filter(|is_confirmed| acknowledges || !is_confirmed);
            let (message, is_confirmed) = pair(json, register_value, confirmation).ok_or(
                "null, or the message and whether an acknowledgement was confirmed, such as [7, false]",
            )?;
            Ok(Answer::Delivered { message, is_confirmed })
        }
    }
}

/// Decodes a two-element JSON array.
fn pair<A, B>(
    json: &Json,
    first: impl Fn(&Json) -> Option<A>,
    second: impl Fn(&Json) -> Option<B>,
) -> Option<(A, B)> {
    let [one, other] = json.as_array()?.as_slice() else { return None };
    first(one).zip(second(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_answer_reads_back_and_another_shape_has_none() {
        for (request, right, wrong) in [
            (Request::Put { value: 1 }, json!([7]), json!([null, true])),
            (Request::Get, json!([null, [7, 2], ["junk", 2]]), json!([7, [7], [7, null]])),
            (Request::Remove, json!([true, false]), json!([null, 1])),
            (Request::Watch { after: 3 }, json!([[], [[4, 7]], 4]), json!([null, 3, [4, 7]])),
            (Request::Acquire { holder: 1 }, json!([0, true, false]), json!([null, "OK"])),
            (Request::Renew { holder: 1 }, json!([true, false]), json!([null, 0])),
            (Request::Dequeue { acknowledges: false }, json!([null, [7, false]]), json!([7, [7, true]])),
        ] {
            for json in right.as_array().unwrap() {
                assert_eq!(answer(request, json).unwrap().to_json().as_ref(), Some(json));
            }
            for json in wrong.as_array().unwrap() {
                assert!(answer(request, json).is_err(), "{request:?}: {json}");
            }
        }
    }
}
