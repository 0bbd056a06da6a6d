//! The message type and disk codec for sans-IO nodes and their clients. Neither serializes its values.

use std::fmt::{self, Debug};

use squall_workloads::OpError;

use crate::facts::TraceEvent;
use crate::sim::{Flow, Payload, RecordCodec};

use super::{OperationOf, RequestId, ResultOf, SansIoNode};

/// A message's sequence number on the link from its sender to its receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct MessageNumber {
    /// The sender's boot count.
    pub(super) incarnation: u64,
    /// The sequence number within the incarnation, starting at 1.
    pub(super) number: u64,
}

/// A message between two nodes, or between a client and a node.
pub(super) enum SansIoMessage<N: SansIoNode> {
    /// A message between two nodes. On ordered links it carries a sequence number.
    Peer { number: MessageNumber, message: N::Message },
    /// A client requests an operation.
    Request(RequestId, OperationOf<N>),
    /// A node returns the result of an operation.
    Reply(RequestId, Result<ResultOf<N>, OpError>),
}

impl<N: SansIoNode> Clone for SansIoMessage<N> {
    fn clone(&self) -> Self {
        match self {
            Self::Peer { number, message } => Self::Peer { number: *number, message: message.clone() },
            Self::Request(id, operation) => Self::Request(*id, operation.clone()),
            Self::Reply(id, result) => Self::Reply(*id, result.clone()),
        }
    }
}

impl<N: SansIoNode> Debug for SansIoMessage<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peer { message, .. } => message.fmt(f),
            Self::Request(RequestId(id), operation) => write!(f, "request {id:#x}: {operation:?}"),
            Self::Reply(RequestId(id), result) => write!(f, "reply {id:#x}: {result:?}"),
        }
    }
}

impl<N: SansIoNode> Payload for SansIoMessage<N> {
    fn kind(&self) -> &'static str {
        match self {
            Self::Peer { message, .. } => N::kind(message),
            Self::Request(..) => "request",
            Self::Reply(..) => "reply",
        }
    }

    fn traced(&self) -> TraceEvent {
        match self {
            Self::Peer { message, .. } => {
                TraceEvent { content: N::content(message), ..TraceEvent::default() }
            }
            Self::Reply(id, Err(error)) => TraceEvent {
                requests: vec![id.in_trace()],
                words: format!("error: {}", error.message()),
                ..TraceEvent::default()
            },
            Self::Request(id, _) | Self::Reply(id, Ok(_)) => {
                TraceEvent { requests: vec![id.in_trace()], ..TraceEvent::default() }
            }
        }
    }

    fn flow(&self) -> Flow {
        if let Self::Peer { message, .. } = self { N::message_flow(message) } else { Flow::Link }
    }

    /// Appends the bytes that the node chooses to include in the run digest, since messages are not serialized.
    fn encode_onto(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Peer { message, .. } => N::digest(message, bytes),
            Self::Request(..) | Self::Reply(..) => bytes.extend_from_slice(self.kind().as_bytes()),
        }
    }
}

/// A codec for records that cannot be serialized. It keeps them in memory and writes only their indices to disk.
#[derive(Debug)]
pub(super) struct KeptRecords<R>(Vec<R>);

impl<R> Default for KeptRecords<R> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<R: Clone + Debug> RecordCodec<R> for KeptRecords<R> {
    fn encode(&mut self, record: &R, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&(self.0.len() as u64).to_le_bytes());
        self.0.push(record.clone());
    }

    fn decode(&self, bytes: &[u8]) -> Option<R> {
        let number = u64::from_le_bytes(bytes.try_into().ok()?);
        self.0.get(usize::try_from(number).ok()?).cloned()
    }
}
