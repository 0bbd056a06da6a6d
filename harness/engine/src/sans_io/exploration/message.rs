//! Wrappers that make a sans-IO node's messages and other values comparable and orderable.

use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use siphasher::sip128::{Hasher128, SipHasher13};

use crate::sans_io::SansIoNode;
use crate::sans_io::message::SansIoMessage;

/// A value that is compared by its 128-bit digest, so that its type need not implement `Ord`.
#[derive(Clone)]
pub(super) struct Digested<T> {
    digest: u128,
    pub(super) value: T,
}

impl<T> Digested<T> {
    /// Wraps a value. Two values must have equal keys if and only if they are equal.
    pub(super) fn new(key: &impl Hash, value: T) -> Self {
        let mut hasher = SipHasher13::new();
        key.hash(&mut hasher);
        Self { digest: hasher.finish128().as_u128(), value }
    }
}

impl<T: serde::Serialize> Digested<T> {
    /// Wraps an operation or a result, using its JSON encoding for comparisons.
    pub(super) fn from_data(value: T) -> Self {
        Self::new(&json(&value), value)
    }
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("operations and results are plain data")
}

impl<T> PartialEq for Digested<T> {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl<T> Eq for Digested<T> {}

impl<T> PartialOrd for Digested<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Digested<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.digest.cmp(&other.digest)
    }
}

impl<T> Hash for Digested<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.digest.hash(hasher);
    }
}

impl<T: Debug> Debug for Digested<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// A message that the model checker can deliver.
pub(super) enum Content<N: SansIoNode> {
    SansIo(SansIoMessage<N>),
    /// An fsync completed. Holds the node's incarnation and the fsync's sequence number within that incarnation.
    Synced(u64, u64),
}

pub(super) type Message<N> = Digested<Content<N>>;

impl<N: SansIoNode<Message: Hash>> From<Content<N>> for Message<N> {
    fn from(content: Content<N>) -> Self {
        let key = match &content {
            Content::SansIo(SansIoMessage::Peer { number, message }) => {
                Digested::new(&(0, number, message), ())
            }
            Content::SansIo(SansIoMessage::Request(id, operation)) => {
                Digested::new(&(1, id, json(operation)), ())
            }
            Content::SansIo(SansIoMessage::Reply(id, result)) => {
                Digested::new(&(2, id, result.as_ref().map(json).map_err(|error| format!("{error:?}"))), ())
            }
            Content::Synced(start, number) => Digested::new(&(3, start, number), ()),
        };
        Self { digest: key.digest, value: content }
    }
}

impl<N: SansIoNode> Clone for Content<N> {
    fn clone(&self) -> Self {
        match self {
            Self::SansIo(message) => Self::SansIo(message.clone()),
            Self::Synced(start, number) => Self::Synced(*start, *number),
        }
    }
}

impl<N: SansIoNode> Debug for Content<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SansIo(message) => message.fmt(f),
            Self::Synced(..) => f.write_str("its fsync completion"),
        }
    }
}
