//! Request and response types for the server guarantee workloads, and their JSON encoding for clients and histories.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use squall_checker::Value;

use super::leases::LEASE_SECONDS;

/// A request together with the key it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuaranteeOp {
    pub key: Arc<str>,
    pub request: Request,
    pub occasion: Occasion,
}

/// Why an operation was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Occasion {
    /// A script step, issued `at_ms` milliseconds after the clients started.
    Scripted { at_ms: u64 },
    /// A probe that tests whether the servers are available.
    Probe,
    /// A final read. `further_max` limits its follow-up reads, so that the run ends even if a server keeps returning
    /// data.
    Final { further_max: usize },
}

/// A client request and its arguments, excluding the key. Values, holder ids and messages are unique within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    Put {
        value: i64,
    },
    Get,
    Remove,
    Watch {
        after: i64,
    },
    /// Reads from the client process's open watch. If it has none, it opens one that starts after revision `after`.
    PollWatch {
        after: i64,
    },
    Acquire {
        holder: i64,
    },
    Renew {
        holder: i64,
    },
    Release {
        holder: i64,
    },
    Enqueue {
        message: i64,
    },
    Dequeue {
        acknowledges: bool,
    },
    /// Receives a message, which the client process may acknowledge once `delay_ms` have passed.
    Defer {
        delay_ms: u64,
    },
    /// Acknowledges one of the client process's deferred messages, if one is due.
    AckDeferred,
    Write {
        value: i64,
    },
    Read,
}

/// The result of a request. Stored data can be any [`Value`], so that corrupt data is reported as a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The request succeeded and returns no value.
    Done,
    /// The key is absent, or the queue is empty.
    Nothing,
    /// The version that a put created.
    Version(i64),
    Entry {
        value: Value,
        version: i64,
    },
    Removed {
        existed: bool,
    },
    /// The key existed, and its removal created this revision.
    RemovedAt(i64),
    /// The events delivered by a watch, as (revision, value) pairs. The value of a removal is nil.
    Events(Vec<(i64, Value)>),
    /// The next events of an open watch, which had reached revision `after`.
    Polled {
        after: i64,
        events: Vec<(i64, Value)>,
    },
    /// The server has compacted away the events up to this revision.
    Compacted(i64),
    /// A lease was acquired or renewed, optionally with a fencing token.
    Granted {
        token: Option<i64>,
    },
    /// Another client holds the lease, or the requester has lost it.
    Denied,
    /// A message was dequeued. `is_confirmed` is true if the server confirmed its acknowledgement.
    Delivered {
        message: Value,
        is_confirmed: bool,
    },
    Value(Value),
}

impl Request {
    pub fn function(self) -> &'static str {
        match self {
            Self::Put { .. } => "put",
            Self::Get => "get",
            Self::Remove => "remove",
            Self::Watch { .. } => "watch",
            Self::PollWatch { .. } => "poll_watch",
            Self::Acquire { .. } => "acquire",
            Self::Renew { .. } => "renew",
            Self::Release { .. } => "release",
            Self::Enqueue { .. } => "enqueue",
            Self::Dequeue { .. } => "dequeue",
            Self::Defer { .. } => "defer",
            Self::AckDeferred => "ack_deferred",
            Self::Write { .. } => "write",
            Self::Read => "read",
        }
    }

    /// Returns the arguments as JSON: null for none, a single value for one, or an array for several.
    pub fn arguments(self) -> Json {
        match self {
            Self::Put { value } | Self::Write { value } => json!(value),
            Self::Watch { after } | Self::PollWatch { after } => json!(after),
            Self::Acquire { holder } | Self::Renew { holder } => json!([holder, LEASE_SECONDS]),
            Self::Release { holder } => json!(holder),
            Self::Enqueue { message } => json!(message),
            Self::Dequeue { acknowledges } => json!(acknowledges),
            Self::Defer { delay_ms } => json!(delay_ms),
            Self::Get | Self::Remove | Self::AckDeferred | Self::Read => Json::Null,
        }
    }

    /// Returns true if the request is read-only.
    pub fn is_read(self) -> bool {
        matches!(self, Self::Get | Self::Watch { .. } | Self::PollWatch { .. } | Self::Read)
    }

    /// Returns true if the request returns a value instead of just [`Answer::Done`].
    pub fn has_result(self) -> bool {
        !matches!(self, Self::Release { .. } | Self::Enqueue { .. } | Self::Write { .. })
    }

    /// Returns the value that the request stores.
    pub fn stored(self) -> Option<Value> {
        match self {
            Self::Put { value } | Self::Write { value } | Self::Enqueue { message: value } => {
                Some(value.into())
            }
            _ => None,
        }
    }
}

impl Answer {
    /// Returns the revision that a put or a removal created.
    pub(super) fn created_revision(&self) -> Option<i64> {
        match self {
            Self::Version(revision) | Self::RemovedAt(revision) => Some(*revision),
            _ => None,
        }
    }

    /// Returns the events that a watch delivered. Other responses have none.
    pub(super) fn events(&self) -> &[(i64, Value)] {
        match self {
            Self::Events(events) | Self::Polled { events, .. } => events,
            _ => &[],
        }
    }

    /// Returns true if a removal found its key.
    pub(super) fn has_removed(&self) -> bool {
        matches!(self, Self::Removed { existed: true } | Self::RemovedAt(_))
    }

    /// Returns the response in the JSON form that clients output, or `None` if it carries no value.
    pub fn to_json(&self) -> Option<Json> {
        Some(match self {
            Self::Done => return None,
            Self::Nothing => Json::Null,
            Self::Version(number) | Self::Compacted(number) | Self::Granted { token: Some(number) } => {
                json!(number)
            }
            Self::Entry { value, version } => json!([value, version]),
            Self::Removed { existed } => json!(existed),
            Self::RemovedAt(revision) => json!([true, revision]),
            Self::Events(events) => json!(events),
            Self::Polled { after, events } => json!([after, events]),
            Self::Granted { token: None } => json!(true),
            Self::Denied => json!(false),
            Self::Delivered { message, is_confirmed } => json!([message, is_confirmed]),
            Self::Value(value) => json!(value),
        })
    }
}
