//! The trace of a run: every message and event as data, with the requests of clients that it is about.
//!
//! Only runs that failed are recorded, when they are repeated. The story of a failure is found in the trace, and needs no
//! knowledge of the protocol for it.

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde::{Serialize, Serializer};
use squall_model::ids::TransactionId;

use crate::nemesis::FaultId;

/// The maximum number of messages and events in the trace.
pub(super) const TRACE_ENTRIES_MAX: usize = 400_000;
/// The largest size of a stored trace before compression, in bytes.
const TRACE_BYTES_MAX: usize = 64 << 20;

/// One message or event in the full trace of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TraceEntry {
    /// The simulated time of the message or event, in microseconds.
    pub time: u64,
    /// The kind of the entry: `send`, `receive`, `drop`, `event`; `answer` if a client has the answer to its operation, by the
    /// message that it received last; `breach` if the event before it breaks an invariant.
    pub what: &'static str,
    /// The name of the node that sent or received the message, or had the event.
    pub node: String,
    /// The node at the other end of a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The kind of the message or event, such as `reply` or `executed`.
    pub kind: &'static str,
    /// The requests of clients that the message carries or the event is about.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "as_texts")]
    pub requests: Vec<TransactionId>,
    /// The times at which a sent message arrives, in microseconds; empty if it is lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arrivals: Vec<u64>,
    /// The faults that lost, delayed, doubled or damaged the message.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultId>,
    /// The event in plain English, without its node: `becomes leader in ballot 2.n1`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub words: String,
    /// The number of mutations in the server's data after the event, if it changed the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// A place in the order of the servers' states, and the digest of the server's state there. All servers must have the same
    /// state at a place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<(String, u64)>,
    /// A part of the server's state that the event changes, and its new value: `role` and `leader in 2.n1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shows: Option<(String, String)>,
    /// The full content of the message or event.
    pub detail: String,
}

fn as_texts<S: Serializer>(requests: &[TransactionId], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(requests.iter().map(ToString::to_string))
}

/// Returns a trace as JSON Lines, compressed by Zstandard, and the number of entries that were left out after 64 MiB.
pub fn packed_trace(trace: &[TraceEntry]) -> (Vec<u8>, u64) {
    let mut text = Vec::new();
    let mut omitted = 0;
    for (index, entry) in trace.iter().enumerate() {
        let end = text.len();
        serde_json::to_writer(&mut text, entry).expect("an entry is plain data");
        text.push(b'\n');
        if text.len() > TRACE_BYTES_MAX {
            text.truncate(end);
            omitted = (trace.len() - index) as u64;
            break;
        }
    }
    (compress_to_vec(text.as_slice(), CompressionLevel::Fastest), omitted)
}
