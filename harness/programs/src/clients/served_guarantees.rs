//! Maps operations to calls, and responses to results, for the versions, watch, lease, queue and convergence workloads.

use serde_json::Value as Json;
use squall_checker::Value;
use squall_engine::trial::RunSettings;
use squall_workloads::guarantees::{Answer, Guarantee, GuaranteeOp, GuaranteeWorkload, Request};

use crate::clients::served_workloads::{Decoded, ServedWorkload, acknowledged};
use squall_clients::calls::{Call, integer, register_value};

impl ServedWorkload for GuaranteeWorkload {
    fn with_settings(&self, settings: &RunSettings) -> Self {
        let mut workload = *self;
        workload.capabilities.redelivery_timeout_s =
            settings.workload_settings.redelivery_timeout_s.unwrap_or(0);
        workload
    }

    fn allows_large_values(&self) -> bool {
        matches!(self.guarantee, Guarantee::Versions | Guarantee::Queue | Guarantee::Convergence)
    }

    fn call(&self, op: &GuaranteeOp) -> Call {
        match op.request {
            Request::Read => Call::Read(op.key.clone()),
            Request::Write { value } => Call::Write(op.key.clone(), value.into()),
            request => Call::OfProgram { key: op.key.clone(), request, stored: request.stored() },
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
        (
            Request::Get | Request::Dequeue { .. } | Request::Defer { .. } | Request::AckDeferred,
            Json::Null,
        ) => Ok(Answer::Nothing),
        (Request::Read, _) => match register_value(json).ok_or("an integer or null")? {
            Value::Nil => Ok(Answer::Nothing),
            value => Ok(Answer::Value(value)),
        },
        (Request::Put { .. }, _) => integer(json).map(Answer::Version).ok_or("the new version, an integer"),
        (Request::Get, _) => {
            let (value, version) = pair(json, register_value, integer).ok_or("[value, version] or null")?;
            Ok(Answer::Entry { value, version })
        }
        (Request::Remove, &Json::Bool(existed)) => Ok(Answer::Removed { existed }),
        (Request::Remove, _) => {
            let (existed, revision) = pair(json, Json::as_bool, integer)
                .ok_or("true if the key existed, else false, or a pair of that and the revision")?;
            Ok(if existed { Answer::RemovedAt(revision) } else { Answer::Removed { existed } })
        }
        (Request::PollWatch { .. }, _) => pair(json, integer, events)
            .map(|(after, events)| Answer::Polled { after, events })
            .or(integer(json).map(Answer::Compacted))
            .ok_or("[previous revision, events], or the revision up to which events are dropped"),
        (Request::Watch { after }, _) => {
            let compacted = integer(json).filter(|revision| *revision > after).map(Answer::Compacted);
            events(json)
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
        (Request::Dequeue { .. } | Request::Defer { .. } | Request::AckDeferred, _) => {
            let acknowledges =
                matches!(request, Request::Dequeue { acknowledges: true } | Request::AckDeferred);
            let confirmation =
                |json: &Json| json.as_bool().filter(|is_confirmed| acknowledges || !is_confirmed);
            let (message, is_confirmed) = pair(json, register_value, confirmation).ok_or(
                "null, or the message and whether an acknowledgement was confirmed, such as [7, false]",
            )?;
            Ok(Answer::Delivered { message, is_confirmed })
        }
    }
}

/// Decodes a list of `[revision, value]` pairs.
fn events(json: &Json) -> Option<Vec<(i64, Value)>> {
    json.as_array()?.iter().map(|event| pair(event, integer, register_value)).collect()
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
            (Request::Remove, json!([true, false, [true, 4]]), json!([null, 1, [1, 4]])),
            (Request::PollWatch { after: 3 }, json!([[1, []], [1, [[4, null]]], 2]), json!([[], [[4, 7]]])),
            (Request::Defer { delay_ms: 1 }, json!([null, [7, false]]), json!([7, [7, true]])),
            (Request::AckDeferred, json!([null, [7, true]]), json!([true])),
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
