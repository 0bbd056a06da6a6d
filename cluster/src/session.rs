//! Client sessions, which provide exactly-once execution.
//!
//! A client numbers its requests from 1, has one request outstanding, and keeps the number when it retries. Each shard
//! stores the last mutation of every client and its reply:
//!
//! ```text
//! request 7, last executed 6: execute, store the reply
//! request 7, last executed 7: return the stored reply
//! request 7, last executed 8: stale, ignore
//! ```
//!
//! Read results are not cached. This module is independent of how requests are replicated or ordered.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::digest::Digest;
use crate::ids::TransactionId;
use crate::key_value::{Key, Operation, Reply, Store, Value};
use crate::node::NodeId;
use crate::vec_map::VecMap;

pub use crate::ids::ClientId;

/// A client request with its sequence number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The id of the client that sends the request.
    pub client: ClientId,
    /// The sequence number, starting at 1. Retries reuse it.
    pub seq: u64,
    /// The operation to execute.
    pub operation: Operation,
}

impl Request {
    /// Returns the request's transaction id, which is the same for all attempts.
    pub fn id(&self) -> TransactionId {
        TransactionId { client: self.client, seq: self.seq }
    }

    /// Returns a digest of the request that is stable across processes.
    pub fn digest(&self) -> u64 {
        Digest::new(4).word(self.client.0).word(self.seq).word(self.operation.digest()).finish()
    }
}

/// A server's response to a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// The operation was executed. Only this outcome is final.
    Reply(Reply),
    /// Rejected because the server is not the leader. Rejections are never cached, so the client can retry with the
    /// same sequence number.
    NotLeader {
        /// The leader, if the server knows it.
        hint: Option<NodeId>,
    },
    /// Rejected because one of the keys is in a shard that this group does not currently own.
    WrongGroup,
    /// Rejected because a transaction has locked one of the keys, or because this transaction attempt was aborted.
    Locked,
}

impl Outcome {
    /// Returns a digest of the response that is stable across processes.
    pub fn digest(&self) -> u64 {
        match self {
            Self::Reply(reply) => reply.digest(),
            Self::NotLeader { .. } => Digest::new(5).finish(),
            Self::WrongGroup => Digest::new(28).finish(),
            Self::Locked => Digest::new(29).finish(),
        }
    }

    /// Returns the approximate encoded size of the response, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Reply(reply) => 8 + reply.size_bytes(),
            Self::NotLeader { .. } | Self::WrongGroup | Self::Locked => 8,
        }
    }
}

/// A client's most recently executed mutation, used to deduplicate retries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The sequence number of the mutation.
    pub seq: u64,
    /// The cached response. Only a planted bug caches rejections.
    pub outcome: Outcome,
}

impl Session {
    fn digest(&self, client: ClientId) -> u64 {
        Digest::new(6).word(client.0).word(self.seq).word(self.outcome.digest()).finish()
    }
}

/// The result of executing a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execution {
    /// The response to send, or `None` if the request is stale and should be ignored.
    pub outcome: Option<Outcome>,
    /// The version of the shard after a mutation, or `None` if nothing changed.
    pub version: Option<u64>,
    /// The client whose session was evicted to make room for this request's.
    pub evicted: Option<ClientId>,
}

/// A shard's data and client sessions, which are migrated and snapshotted together. Cloning is cheap. Digests are not
/// serialized; they are recomputed on deserialization.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "EncodedShard")]
pub struct Shard {
    data: Store,
    sessions: Arc<VecMap<ClientId, Session>>,
    #[serde(skip_serializing)]
    sessions_digest: u64,
    version: u64,
}

/// The serialized form of a shard, which omits the session digest.
#[derive(Deserialize)]
struct EncodedShard {
    data: Store,
    sessions: Arc<VecMap<ClientId, Session>>,
    version: u64,
}

impl From<EncodedShard> for Shard {
    fn from(EncodedShard { data, sessions, version }: EncodedShard) -> Self {
        let digests = sessions.iter().map(|(client, session)| session.digest(*client));
        let sessions_digest = digests.fold(0, u64::wrapping_add);
        Self { data, sessions, sessions_digest, version }
    }
}

/// The number of sessions that the planted bug [`Bug::SessionsEvicted`] keeps.
const EVICTION_SESSIONS_MAX: usize = 3;

impl Shard {
    /// Executes a client's request, unless the client's session shows that it ran before.
    pub fn execute(&mut self, request: &Request, bugs: Bugs) -> Execution {
        assert!(request.seq > 0, "requests are numbered from 1");
        let deduplicate = !bugs.has(Bug::NoDeduplication) && !bugs.has(Bug::DeduplicationBeforeLog);
        if deduplicate && let Some(outcome) = self.stored(request, bugs) {
            return Execution { outcome, version: None, evicted: None };
        }
        let reply = self.data.apply(&request.operation);
        if !request.operation.is_mutation() {
            return Execution { outcome: Some(Outcome::Reply(reply)), version: None, evicted: None };
        }
        self.version += 1;
        self.remember(request.client, request.seq, Outcome::Reply(reply.clone()));
        let evicted = if bugs.has(Bug::SessionsEvicted) { self.evict() } else { None };
        Execution { outcome: Some(Outcome::Reply(reply)), version: Some(self.version), evicted }
    }

    /// Applies this shard's part of a multi-shard operation that was resolved elsewhere. The writes always take effect,
    /// but the outcome is cached only if the client has not moved on to a later request (`marks` is false only under a
    /// planted bug). Returns the new version if anything was written, or if this is a mutation's home shard.
    pub fn commit(
        &mut self,
        request: &Request,
        outcome: &Outcome,
        writes: &[(Key, Option<Value>)],
        is_home: bool,
        marks: bool,
    ) -> Option<u64> {
        assert!(request.seq > 0, "requests are numbered from 1");
        for (key, value) in writes {
            self.data.set(key, value.clone());
        }
        let done = self.sessions.get(&request.client).map_or(0, |session| session.seq);
        if marks && request.seq > done {
            self.remember(request.client, request.seq, outcome.clone());
        }
        if writes.is_empty() && !(is_home && request.operation.is_mutation()) {
            return None;
        }
        self.version += 1;
        Some(self.version)
    }

    /// Returns the approximate encoded size of the shard, in bytes.
    pub fn size_bytes(&self) -> usize {
        let entry = |(key, value): (&Key, &Value)| 8 + key.len() + value.len() * 10;
        let sessions: usize = self.sessions.values().map(|session| 24 + session.outcome.size_bytes()).sum();
        32 + self.data.iter().map(entry).sum::<usize>() + sessions
    }

    /// Looks up an earlier execution of a request: `Some(Some(outcome))` if it was executed, `Some(None)` if the
    /// client has already sent a later request, `None` if the request is new.
    pub fn stored(&self, request: &Request, bugs: Bugs) -> Option<Option<Outcome>> {
        let session = self.sessions.get(&request.client).filter(|session| session.seq >= request.seq)?;
        if session.seq > request.seq {
            return Some(None);
        }
        let current = || Outcome::Reply(self.data.evaluate(&request.operation));
        Some(Some(if bugs.has(Bug::CurrentReply) { current() } else { session.outcome.clone() }))
    }

    /// Stores the outcome of a client's latest request.
    pub fn remember(&mut self, client: ClientId, seq: u64, outcome: Outcome) {
        let session = Session { seq, outcome };
        let digest = session.digest(client);
        let old = Arc::make_mut(&mut self.sessions).insert(client, session);
        let old_digest = old.map_or(0, |old| old.digest(client));
        self.sessions_digest = self.sessions_digest.wrapping_add(digest).wrapping_sub(old_digest);
        assert!(self.sessions.contains_key(&client), "an outcome just stored is there");
    }

    /// Returns the keys and values of this shard.
    pub fn data(&self) -> &Store {
        &self.data
    }

    /// Returns a client's most recently executed mutation and its cached response.
    pub fn session(&self, client: ClientId) -> Option<&Session> {
        self.sessions.get(&client)
    }

    /// Returns the number of clients that have a session.
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Returns the shard's version: the number of mutations that it has executed.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns a copy of the shard without its sessions. Used only by planted bugs.
    #[must_use]
    pub fn without_sessions(&self) -> Self {
        Self { sessions: Arc::default(), sessions_digest: 0, ..self.clone() }
    }

    /// Returns the digest of the shard's data and client sessions.
    pub fn digest(&self) -> u64 {
        Digest::new(7).word(self.data.digest()).word(self.sessions_digest).word(self.version).finish()
    }

    /// Evicts sessions until the table is within its bound, and returns the client of the last one.
    fn evict(&mut self) -> Option<ClientId> {
        let mut evicted = None;
        while self.sessions.len() > EVICTION_SESSIONS_MAX {
            let oldest = Arc::make_mut(&mut self.sessions).pop_first();
            let (client, session) = oldest.expect("a table above its bound is not empty");
            self.sessions_digest = self.sessions_digest.wrapping_sub(session.digest(client));
            evicted = Some(client);
        }
        evicted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(client: u64, seq: u64, element: i64) -> Request {
        let operation = Operation::Append { key: "k".into(), element };
        Request { client: ClientId(client), seq, operation }
    }

    fn get(client: u64, seq: u64) -> Request {
        Request { client: ClientId(client), seq, operation: Operation::Get { key: "k".into() } }
    }

    fn done(version: Option<u64>) -> Execution {
        Execution { outcome: Some(Outcome::Reply(Reply::Done)), version, evicted: None }
    }

    #[test]
    fn a_retried_request_runs_once() {
        let mut shard = Shard::default();
        assert_eq!(shard.execute(&append(1, 1, 7), Bugs::NONE), done(Some(1)));
        assert_eq!(shard.execute(&append(1, 1, 7), Bugs::NONE), done(None));
        assert_eq!(shard.data().get(&"k".into()).map(|value| value.to_vec()), Some(alloc::vec![7]));
    }

    /// A shard keeps one reply per client and one value per key, so its size does not depend on earlier contents.
    #[test]
    fn memory_depends_only_on_the_current_content() {
        let encoded = |shard: &Shard| postcard::to_vec(shard).expect("a shard can always be encoded").len();
        let put = |client, seq, size: usize| {
            let operation = Operation::Put { key: "k".into(), value: Value::from(alloc::vec![7; size]) };
            Request { client: ClientId(client), seq, operation }
        };
        let mut shard = Shard::default();
        shard.execute(&put(1, 1, 10_000), Bugs::NONE);
        assert!(encoded(&shard) > 10_000);
        for seq in 2..1_000 {
            shard.execute(&put(1, seq, 1), Bugs::NONE);
        }
        assert!(encoded(&shard) < 64, "{} bytes", encoded(&shard));
        for client in 2..100_000 {
            shard.execute(&put(client, 1, 1), Bugs::NONE);
        }
        let each = encoded(&shard) / shard.sessions.len();
        assert!(shard.sessions.len() < 100_000 && each < 16, "{each} bytes for each client");
    }

    #[test]
    fn stale_request_is_ignored() {
        let mut shard = Shard::default();
        shard.execute(&append(1, 2, 7), Bugs::NONE);
        assert_eq!(
            shard.execute(&append(1, 1, 8), Bugs::NONE),
            Execution { outcome: None, version: None, evicted: None }
        );
        assert_eq!(shard.version(), 1);
    }

    #[test]
    fn a_read_does_not_change_the_session() {
        let mut shard = Shard::default();
        shard.execute(&append(1, 1, 7), Bugs::NONE);
        let before = shard.clone();
        shard.execute(&get(1, 2), Bugs::NONE);
        assert_eq!(shard, before);
    }

    #[test]
    fn retry_gets_the_stored_reply() {
        let cas = Request {
            client: ClientId(1),
            seq: 1,
            operation: Operation::Cas { key: "k".into(), expected: None, new: [1].into() },
        };
        let mut shard = Shard::default();
        assert_eq!(shard.execute(&cas, Bugs::NONE), done(Some(1)));
        assert_eq!(shard.execute(&cas, Bugs::NONE), done(None));
        let wrong = shard.execute(&cas, Bugs::new(&[Bug::CurrentReply]));
        assert_eq!(wrong.outcome, Some(Outcome::Reply(Reply::Mismatch(Some([1].into())))));
    }

    #[test]
    fn different_states_have_different_digests() {
        let (mut first, mut second) = (Shard::default(), Shard::default());
        first.execute(&append(1, 1, 7), Bugs::NONE);
        second.execute(&append(2, 1, 7), Bugs::NONE);
        assert_eq!(first.data(), second.data());
        assert_ne!(first.digest(), second.digest());
    }

    #[test]
    fn a_decoded_shard_equals_the_original() {
        let mut shard = Shard::default();
        (1..=5).for_each(|client| drop(shard.execute(&append(client, 1, 7), Bugs::NONE)));
        let bytes = postcard::to_vec(&shard).expect("shards encode");
        let copy: Shard = postcard::from_bytes(&bytes).expect("shards decode");
        assert_eq!((&copy, copy.digest()), (&shard, shard.digest()));
        assert_ne!(shard.without_sessions().digest(), shard.digest());
    }

    #[test]
    fn bugs_of_sessions_repeat_mutations() {
        for bug in [Bug::NoDeduplication, Bug::DeduplicationBeforeLog] {
            let mut shard = Shard::default();
            shard.execute(&append(1, 1, 7), Bugs::new(&[bug]));
            assert_eq!(shard.execute(&append(1, 1, 7), Bugs::new(&[bug])), done(Some(2)), "{bug:?}");
        }
        let mut shard = Shard::default();
        for client in 1..=5 {
            shard.execute(&append(client, 1, 7), Bugs::new(&[Bug::SessionsEvicted]));
        }
        assert_eq!(
            shard.execute(&append(1, 1, 7), Bugs::new(&[Bug::SessionsEvicted])),
            Execution { evicted: Some(ClientId(1)), ..done(Some(6)) }
        );
    }
}
