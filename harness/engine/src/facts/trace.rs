//! The trace of a run: every message and event, tagged with the client requests that it belongs to.
//!
//! A trace is recorded only when a failed run is replayed. Failure explanations are derived from the trace and need no
//! knowledge of the protocol.

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_model::ids::{ClientId, TransactionId};

use super::disk_record::DiskRecord;
use super::topic::{LogEntry, Recovered, Topic};
use super::trace_kind::TraceKind;
use crate::nemesis::FaultId;

/// The maximum length of a message label, in characters.
const LABEL_CHARS_MAX: usize = 60;

/// One message or event in the full trace of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TraceEvent {
    /// The simulated time of the message or event, in microseconds.
    pub time: u64,
    pub what: TraceStep,
    /// The name of the node that sent or received the message, or reported the event.
    pub node: String,
    /// The receiver of a sent message, or the sender of a received one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The kind of the message or event, such as `reply` or `executed`.
    pub kind: TraceKind,
    /// The client requests that the message or event belongs to.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        serialize_with = "as_strings",
        deserialize_with = "from_strings"
    )]
    pub requests: Vec<TransactionId>,
    /// The times at which a sent message arrives, in microseconds; empty if it is lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arrivals: Vec<u64>,
    /// The faults that dropped, delayed, duplicated or corrupted the message.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultId>,
    /// A description of the event, without the node name: `becomes leader in ballot 2.n1`. A message of the
    /// built-in cluster has its fields here: `ballot 2.n1, slot 3`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub words: String,
    /// The server's data version (its mutation count) after the event, if the event changed the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// A log position and the server's state digest at that position. All servers must have the same state at the same
    /// position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<(String, u64)>,
    /// The name and new value of the state variable that the event changes, such as `role` and `leader in 2.n1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shows: Option<(String, String)>,
    /// The full content of the message or event, in human-readable form.
    pub detail: String,
    /// The structured fields that failure explanations need.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<Content>,
    /// What a message or event of the built-in cluster is about.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
    /// The input that a state machine was handling when it sent this message or reported this event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt: Option<Prompt>,
}

/// The input of a state machine's step. Its outputs can appear much later in the trace, because they wait for an fsync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Prompt {
    /// The message whose arrival has this index in the trace.
    Message(usize),
    Timer,
}

/// The kind of a trace entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum TraceStep {
    Send,
    Receive,
    /// A fault drops an in-flight message.
    Drop,
    /// A server reports an event.
    #[default]
    Event,
    /// The last message that a client received completes its operation.
    Answer,
    /// The preceding trace event violated an invariant.
    Breach,
}

/// The structured fields of a message or event that failure explanations need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// A client opens a connection to a server.
    ClientConnection { connection: [u64; 3] },
    /// Bytes on a connection between two machines.
    Bytes { connection: [u64; 3], excerpt: Excerpt },
    /// A datagram between two machines.
    Datagram { excerpt: Excerpt },
    /// The [written values](super::traceable) in the socket data of a Rust system, sorted.
    Payload { values: Vec<u32> },
    /// The commit or abort decision for a cross-group transaction.
    Decision { commits: bool },
    /// A view, with the names of its primary and its backup.
    View { members: Vec<String> },
    /// An event about one shard.
    Shard { number: u32 },
    /// An execution has evicted the session of this client.
    Eviction { client: ClientId },
    /// The log entries in a message of the built-in cluster.
    Entries(Vec<LogEntry>),
    /// The state with which a built-in replica boots.
    Recovered(Box<Recovered>),
    /// The records that a built-in server reads when it restarts, in their order.
    Disk(Vec<DiskRecord>),
    /// A state that one built-in server sends to another: how many writes it reflects, and how many client sessions it has.
    State { writes: u64, sessions: usize },
    /// The time that a heartbeat or its acknowledgement carries for a lease, on the clock of the server that set it.
    Stamp { time_us: u64 },
}

/// An excerpt of the readable text in a message payload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The total payload size in bytes.
    pub bytes: usize,
    pub text: String,
    /// True if the excerpt is truncated.
    pub is_cut: bool,
    /// The byte offsets in `text` at which a second or later command, reply or line begins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub boundaries: Vec<usize>,
    /// The [written values](super::traceable) in the whole payload, sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<u32>,
    /// The message type, such as `POST /vote`, if the protocol's framing is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The data from which a label is decoded. Older results do not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub segment: Option<Box<Segment>>,
}

/// The raw data of a datagram, or of a part of a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Segment {
    /// A number that the trace entries for sending, retransmitting and receiving the same data share.
    pub id: usize,
    /// The position of the first byte in its stream.
    pub offset: u64,
    /// True if the sender is the end that accepted the connection.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_reply: bool,
    /// The first bytes in base64, for a user's decoder. Only the first trace entry with this id has them.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub head: String,
    /// A longer prefix, which is kept only until the run ends and its messages are labelled.
    #[serde(skip)]
    pub prefix: Vec<u8>,
}

impl Content {
    /// Returns the excerpt of a payload, after its connection if it is not a datagram.
    pub fn excerpt_mut(&mut self) -> Option<(Option<[u64; 3]>, &mut Excerpt)> {
        match self {
            Self::Bytes { connection, excerpt } => Some((Some(*connection), excerpt)),
            Self::Datagram { excerpt } => Some((None, excerpt)),
            _ => None,
        }
    }
}

impl Excerpt {
    /// Splits the text into its commands, replies or lines. One TCP segment can hold several.
    pub fn commands(&self) -> impl Iterator<Item = &str> {
        let starts = [0].into_iter().chain(self.boundaries.iter().copied());
        let ends = self.boundaries.iter().copied().chain([self.text.len()]);
        starts.zip(ends).filter_map(|(start, end)| Some(self.text.get(start..end)?.trim()))
    }

    /// Sets the label to a short prefix of `text`, without control characters.
    pub fn set_label(&mut self, text: &str) {
        let mut letters = text.trim().chars().map(|letter| if letter.is_control() { '·' } else { letter });
        let mut label: String = letters.by_ref().take(LABEL_CHARS_MAX).collect();
        label.extend(letters.next().map(|_| '…'));
        self.label = Some(label).filter(|label| !label.is_empty());
    }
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
    /// Returns the message type that was decoded from the payload.
    pub fn label(&self) -> Option<&str> {
        match &self.content {
            Some(Content::Bytes { excerpt, .. } | Content::Datagram { excerpt }) => excerpt.label.as_deref(),
            _ => None,
        }
    }

    /// Returns true if the kind of this message or event is in `kinds`.
    pub fn is_one_of(&self, kinds: &[TraceKind]) -> bool {
        kinds.contains(&self.kind)
    }
}

fn as_strings<S: Serializer>(requests: &[TransactionId], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(requests.iter().map(ToString::to_string))
}

/// Deserializes request ids of the form `CLIENT.CONNECTION:NUMBER`.
fn from_strings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<TransactionId>, D::Error> {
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

/// Returns a trace as Zstandard-compressed JSON Lines.
pub fn compressed_events(trace: &[TraceEvent]) -> Vec<u8> {
    let mut text = Vec::new();
    for entry in trace {
        serde_json::to_writer(&mut text, entry).expect("an entry is plain data");
        text.push(b'\n');
    }
    compress_to_vec(text.as_slice(), CompressionLevel::Fastest)
}
