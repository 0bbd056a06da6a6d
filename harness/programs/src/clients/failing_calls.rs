//! Detects client functions that always return an error, which usually means that the servers do not implement them.
//!
//! Errors are normal during an outage, so they count only if the cluster accepts other writes between them.

use std::collections::BTreeMap;

use squall_checker::Value;

use squall_clients::calls::{Call, Reply};

/// The number of errors, each followed by a successful write, that rule out bad luck such as asking a follower.
const ERRORS_MIN: u32 = 8;

/// The replies to each client function during one run.
#[derive(Debug, Default)]
pub(crate) struct FailingCalls(BTreeMap<String, Replies>);

#[derive(Debug, Default)]
struct Replies {
    has_succeeded: bool,
    /// True if the function has returned an error since the last successful write.
    has_new_error: bool,
    errors: u32,
}

impl FailingCalls {
    /// Records the reply to a call.
    pub(crate) fn note(&mut self, call: &Call, reply: &Reply) {
        // This is a different request, such as `SET … NX`, which a server without compare-and-set may take for a write.
        // An application's functions have a stricter check of their own.
        if matches!(call, Call::Cas { from: Value::Nil, .. } | Call::Declared { .. }) {
            return;
        }
        let replies = self.0.entry(call.function().into()).or_default();
        if matches!(reply, Reply::Fail(_) | Reply::Info(_)) {
            replies.has_new_error = true;
            return;
        }
        replies.has_succeeded = true;
        if !call.is_read() {
            for other in self.0.values_mut() {
                other.errors += u32::from(std::mem::take(&mut other.has_new_error));
            }
        }
    }

    /// Returns a note for each function that never worked. It omits details, so that all seeds of a soak share it.
    pub(crate) fn notes(&self) -> impl Iterator<Item = String> {
        let failing =
            self.0.iter().filter(|(_, replies)| !replies.has_succeeded && replies.errors >= ERRORS_MIN);
        failing.map(|(function, _)| match function.as_str() {
            "cas" => "every cas of an existing value returned an error; if the servers do not support \
                      compare-and-set, write cas = false in [client]"
                .into(),
            _ => format!("every {function} returned an error; history.jsonl has the messages"),
        })
    }
}
