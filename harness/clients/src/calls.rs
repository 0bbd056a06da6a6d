//! Client calls and their replies: the common interface between workloads and client protocols.
//!
//! Each function has fixed semantics and a fixed result type, so a client never needs to know the workload.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use squall_checker::Value;
use squall_workloads::application::{ApplicationOp, FunctionKind};
use squall_workloads::guarantees::Request;
use squall_workloads::transactions::{MicroOp, TransactionOp};

/// The maximum number of characters of a response to quote in an error message.
const SHOWN_MAX: usize = 120;

/// A client request to a server: a function and its arguments.
#[derive(Clone, Debug)]
pub enum Call {
    Read(Arc<str>),
    Write(Arc<str>, Value),
    Cas { key: Arc<str>, from: Value, to: Value },
    Delete(Arc<str>),
    Append(Arc<str>, Value),
    ReadList(Arc<str>),
    Add(Arc<str>, Value),
    ReadSet(Arc<str>),
    Increment(Arc<str>, i64),
    ReadCounter(Arc<str>),
    Send(Arc<str>, Value),
    Poll(Arc<str>, u64),
    Transfer { from: Value, to: Value, amount: i64, opening_balance: i64 },
    ReadBalances { accounts: u32, opening_balance: i64 },
    Txn(TransactionOp),
    // Only client programs implement these functions. `stored` is the value to send, which may be large.
    OfProgram { key: Arc<str>, request: Request, stored: Option<Value> },
    // A function that the client program has declared. A ping has no kind, and only a final check has a history.
    Declared { op: ApplicationOp, kind: Option<FunctionKind>, is_read: bool, history: Option<Json> },
}

/// The outcome of a client call.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// The call returned this value. For `cas` and `transfer`, the value is true if the condition held.
    Ok(Json),
    /// The call definitely had no effect.
    Fail(String),
    /// The server responded but did not apply the call. This reveals nothing about the server's state.
    Declined(String),
    /// The outcome is indeterminate: the call may or may not have taken effect.
    Info(String),
    /// The client cannot make the call, or its response is malformed. The string completes the phrase "a client that".
    Unusable(String),
}

impl Call {
    /// Returns the name of the client function that this call invokes.
    pub fn function(&self) -> &str {
        match self {
            Self::Read(_) => "read",
            Self::Write(..) => "write",
            Self::Cas { .. } => "cas",
            Self::Delete(_) => "delete",
            Self::Append(..) => "append",
            Self::ReadList(_) => "read_list",
            Self::Add(..) => "add",
            Self::ReadSet(_) => "read_set",
            Self::Increment(..) => "increment",
            Self::ReadCounter(_) => "read_counter",
            Self::Send(..) => "send",
            Self::Poll(..) => "poll",
            Self::Transfer { .. } => "transfer",
            Self::ReadBalances { .. } => "read_balances",
            Self::Txn(_) => "txn",
            Self::OfProgram { request, .. } => request.function(),
            Self::Declared { op, .. } => &op.function,
        }
    }

    pub fn key(&self) -> Option<&Arc<str>> {
        match self {
            Self::Read(key)
            | Self::Write(key, _)
            | Self::Cas { key, .. }
            | Self::Delete(key)
            | Self::Append(key, _)
            | Self::ReadList(key)
            | Self::Add(key, _)
            | Self::ReadSet(key)
            | Self::Increment(key, _)
            | Self::ReadCounter(key)
            | Self::Send(key, _)
            | Self::OfProgram { key, .. }
            | Self::Poll(key, _) => Some(key),
            Self::Transfer { .. } | Self::ReadBalances { .. } | Self::Txn(_) | Self::Declared { .. } => None,
        }
    }

    /// Returns the call's arguments, excluding the key.
    pub fn value(&self) -> Json {
        let step = |step: &MicroOp| match step {
            MicroOp::Read { key } => json!(["r", key, null]),
            MicroOp::Append { key, element } => json!(["append", key, element]),
        };
        match self {
            Self::Write(_, value) | Self::Append(_, value) | Self::Add(_, value) | Self::Send(_, value) => {
                json!(value)
            }
            Self::Cas { from, to, .. } => json!([from, to]),
            Self::Increment(_, amount) => json!(amount),
            Self::Poll(_, offset) => json!(offset),
            Self::Transfer { from, to, amount, .. } => json!([from, to, amount]),
            Self::Txn(steps) => steps.iter().map(step).collect(),
            Self::OfProgram { stored: Some(value), .. } => json!(value),
            Self::OfProgram { request, .. } => request.arguments(),
            _ => Json::Null,
        }
    }

    /// Returns a call that writes `number` to the key that this call reads, or `None` if it has no dedicated key.
    pub fn write_beside(&self, number: i64) -> Option<Self> {
        let value = Value::Int(number);
        Some(match self.clone() {
            Self::Read(key) => Self::Write(key, value),
            Self::ReadList(key) => Self::Append(key, value),
            Self::ReadSet(key) => Self::Add(key, value),
            Self::ReadCounter(key) => Self::Increment(key, 1),
            Self::Poll(key, _) => Self::Send(key, value),
            Self::Txn(steps) => match &*steps {
                [MicroOp::Read { key }] => {
                    Self::Txn([MicroOp::Append { key: Arc::clone(key), element: number }].into())
                }
                _ => return None,
            },
            _ => return None,
        })
    }

    /// Returns true if all servers with the same data return the same for this call, whenever it is made.
    pub fn reads_only_stored_data(&self) -> bool {
        match self {
            Self::Poll(_, offset) => *offset == 0,
            Self::OfProgram { request, .. } => matches!(request, Request::Read | Request::Get),
            Self::Declared { .. } => false,
            _ => self.is_read(),
        }
    }

    /// Returns true if the call is read-only.
    pub fn is_read(&self) -> bool {
        match self {
            Self::Read(_)
            | Self::ReadList(_)
            | Self::ReadSet(_)
            | Self::ReadCounter(_)
            | Self::Poll(..)
            | Self::ReadBalances { .. } => true,
            Self::Txn(steps) => steps.iter().all(|step| matches!(step, MicroOp::Read { .. })),
            Self::OfProgram { request, .. } => request.is_read(),
            Self::Declared { is_read, .. } => *is_read,
            _ => false,
        }
    }

    /// Returns true if the call is conditional (`cas` or `transfer`).
    pub fn has_condition(&self) -> bool {
        matches!(self, Self::Cas { .. } | Self::Transfer { .. })
    }

    /// Returns true if the call returns data rather than just an acknowledgement.
    pub fn returns_data(&self) -> bool {
        match self {
            Self::Send(..) | Self::Txn(_) => true,
            Self::OfProgram { request, .. } => request.has_result(),
            _ => self.is_read(),
        }
    }
}

/// Parses an integer from a JSON number or numeric string.
pub fn integer(json: &Json) -> Option<i64> {
    json.as_i64().or_else(|| json.as_str()?.parse().ok())
}

/// Converts JSON to a register value. Any string is accepted, because a server may return corrupt data.
pub fn register_value(json: &Json) -> Option<Value> {
    match json {
        Json::Null => Some(Value::Nil),
        Json::String(text) if text.is_empty() || text == "null" => Some(Value::Nil),
        _ => integer(json).map(Value::Int).or_else(|| json.as_str().map(Value::text)),
    }
}

/// Formats a value for a request. A string gets no quotes.
pub fn unquoted(value: &Value) -> String {
    if let Value::Text(text) = value { text.to_string() } else { value.to_string() }
}

/// Truncates a response for use in an error message.
pub fn shortened(text: &str) -> String {
    text.trim().chars().take(SHOWN_MAX).collect()
}
