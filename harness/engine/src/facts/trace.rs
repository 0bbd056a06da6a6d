//! The trace of a run: every message and event as data, with the requests of clients that it is about.
//!
//! Only runs that failed are recorded, when they are repeated. The explanation of a failure is found in the trace, and needs no
//! knowledge of the protocol for it.

use std::borrow::Cow;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_model::ids::{ClientId, TransactionId};

use crate::nemesis::FaultId;

/// The maximum number of messages and events in the trace.
pub(crate) const TRACE_EVENTS_MAX: usize = 400_000;
/// The largest size of a stored trace before compression, in bytes.
const TRACE_BYTES_MAX: usize = 64 << 20;

/// One message or event in the full trace of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceEvent {
    /// The simulated time of the message or event, in microseconds.
    pub time: u64,
    pub what: TraceStep,
    /// The name of the node that sent or received the message, or had the event.
    pub node: String,
    /// The node at the other end of a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The kind of the message or event, such as `reply` or `executed`.
    pub kind: Cow<'static, str>,
    /// The requests of clients that the message carries or the event is about.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        serialize_with = "as_texts",
        deserialize_with = "from_texts"
    )]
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
    /// The full content of the message or event, for people.
    pub detail: String,
    /// The parts of that content on which the rules of explanations depend.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<Content>,
}

/// The kind of an entry of the trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum TraceStep {
    Send,
    Receive,
    /// A fault loses a message that was in flight.
    Drop,
    /// A server reports an event.
    #[default]
    Event,
    /// A client has the answer to its operation, by the message that it received last.
    Answer,
    /// The event before this entry breaks an invariant.
    Breach,
}

/// The content of a message or an event, as far as a rule of explanations depends on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// A client opens a connection to a server.
    ClientConnection { connection: [u64; 3] },
    /// Bytes on a connection between two machines.
    Bytes { connection: [u64; 3], excerpt: Excerpt },
    /// A datagram between two machines.
    Datagram { excerpt: Excerpt },
    /// The decision about a transaction of several groups.
    Decision { commits: bool },
    /// A view, with the names of its primary and its backup.
    View { members: Vec<String> },
    /// An event about one shard.
    Shard { number: u32 },
}

/// The text in the bytes of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The number of all bytes.
    pub bytes: usize,
    pub text: String,
    /// True if the message has more text.
    pub is_cut: bool,
}

impl std::fmt::Display for Excerpt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", self.text, if self.is_cut { "…" } else { "" })
    }
}

impl TraceStep {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl TraceEvent {
    /// Returns true if the message or event has one of these kinds.
    pub fn is_one_of(&self, kinds: &[&str]) -> bool {
        kinds.contains(&&*self.kind)
    }
}

fn as_texts<S: Serializer>(requests: &[TransactionId], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(requests.iter().map(ToString::to_string))
}

/// Reads the ids of requests, which are written as `CLIENT.CONNECTION:NUMBER`.
fn from_texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<TransactionId>, D::Error> {
    let parse = |text: &str| {
        let (client, seq) = text.split_once(':')?;
        let (client, connection) = client.split_once('.')?;
        let client =
            u64::from(client.parse::<u32>().ok()?) << 32 | u64::from(connection.parse::<u32>().ok()?);
        Some(TransactionId { client: ClientId(client), seq: seq.parse().ok()? })
    };
    let request = |text: &String| {
        parse(text).ok_or_else(|| D::Error::custom(format!("{text:?} is not a request such as \"2.0:7\"")))
    };
    Vec::<String>::deserialize(deserializer)?.iter().map(request).collect()
}

/// Returns a trace as JSON Lines, compressed by Zstandard, and the number of entries that were left out after 64 MiB.
pub fn packed_events(trace: &[TraceEvent]) -> (Vec<u8>, u64) {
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
