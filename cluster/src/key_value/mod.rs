//! The replicated application: a map from keys to integer lists, with single-key and multi-key operations.
//!
//! An [`Operation`] declares all its keys up front, and its result depends only on their values
//! ([`Operation::resolve`]). The same definition therefore works for a store that holds all the keys and for a
//! coordinator that collects the values from several groups. Registers, counters and accounts are single-element lists.

mod resolve;
mod store;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::configuration::{Administration, Configuration, Refusal};
use crate::digest::Digest;

pub use resolve::Resolution;
pub use store::Store;

/// A key in the store.
pub type Key = Arc<str>;
/// The value of a key: a list of integers. A register is a list with one element.
pub type Value = Arc<[i64]>;

/// The initial balance of every account. Accounts exist implicitly, so the total balance never changes.
pub const OPENING_BALANCE: i64 = 100;

/// An operation that a client can request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Operation {
    /// Reads the value of a key.
    Get {
        /// The key to read.
        key: Key,
    },
    /// Replaces the value of a key.
    Put {
        /// The key to write.
        key: Key,
        /// The value to write.
        value: Value,
    },
    /// Appends one element to a list. An absent list counts as empty.
    Append {
        /// The key of the list.
        key: Key,
        /// The element to append.
        element: i64,
    },
    /// Compare-and-set: replaces the value of a key if it equals the expected one.
    Cas {
        /// The key to compare and write.
        key: Key,
        /// The expected value, or `None` if the key must be absent.
        expected: Option<Value>,
        /// The value to write.
        new: Value,
    },
    /// Removes a key.
    Delete {
        /// The key to remove.
        key: Key,
    },
    /// Adds an amount to a counter. An absent counter counts as zero.
    Add {
        /// The key of the counter.
        key: Key,
        /// The amount to add.
        amount: i64,
    },
    /// Reads the values of several keys atomically.
    MultiGet {
        /// The keys to read.
        keys: Arc<[Key]>,
    },
    /// Replaces the values of several keys atomically.
    MultiPut {
        /// The keys and their new values. If a key occurs twice, the last value wins.
        pairs: Arc<[(Key, Value)]>,
    },
    /// Exchanges the values of two keys. If one is absent, the other is absent afterwards.
    Swap {
        /// The first key, which gets the value of the second.
        first: Key,
        /// The second key, which gets the value of the first.
        second: Key,
    },
    /// Moves an amount from one account to another, if the balance is sufficient.
    Transfer {
        /// The account to debit.
        from: Key,
        /// The account to credit.
        to: Key,
        /// The amount to move.
        amount: u32,
    },
    /// Reads and appends to lists atomically. Each read sees the earlier appends of the same transaction.
    Transaction {
        /// The reads and appends, in order.
        steps: Arc<[MicroOperation]>,
    },
    /// A request to the controller of a sharded cluster. It touches no key.
    Administer(Administration),
}

/// A single read or append within a transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MicroOperation {
    /// Reads a list.
    Read {
        /// The key of the list.
        key: Key,
    },
    /// Appends one element to a list. An absent list counts as empty.
    Append {
        /// The key of the list.
        key: Key,
        /// The element to append.
        element: i64,
    },
}

impl MicroOperation {
    /// Returns the key that the step reads or appends to.
    pub fn key(&self) -> &Key {
        match self {
            Self::Read { key } | Self::Append { key, .. } => key,
        }
    }
}

impl Operation {
    /// Returns the keys that the operation reads or writes, sorted and without duplicates.
    pub fn keys(&self) -> Vec<&Key> {
        let mut keys: Vec<&Key> = match self {
            Self::Get { key }
            | Self::Put { key, .. }
            | Self::Append { key, .. }
            | Self::Cas { key, .. }
            | Self::Delete { key }
            | Self::Add { key, .. } => return [key].into(),
            Self::MultiGet { keys } => keys.iter().collect(),
            Self::MultiPut { pairs } => pairs.iter().map(|(key, _)| key).collect(),
            Self::Swap { first, second } => [first, second].into(),
            Self::Transfer { from, to, .. } => [from, to].into(),
            Self::Transaction { steps } => steps.iter().map(MicroOperation::key).collect(),
            Self::Administer(_) => Vec::new(),
        };
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Returns the keys that the operation can write, sorted and without duplicates.
    pub fn written_keys(&self) -> Vec<&Key> {
        match self {
            Self::Get { .. } | Self::MultiGet { .. } => Vec::new(),
            Self::Transaction { steps } => {
                let appended = steps.iter().filter(|step| matches!(step, MicroOperation::Append { .. }));
                let mut keys: Vec<&Key> = appended.map(MicroOperation::key).collect();
                keys.sort_unstable();
                keys.dedup();
                keys
            }
            _ => self.keys(),
        }
    }

    /// Returns true if the operation can modify the store. This includes a compare-and-set that fails, because its
    /// reply is cached like any other mutation's.
    pub fn is_mutation(&self) -> bool {
        match self {
            Self::Get { .. } | Self::MultiGet { .. } => false,
            Self::Transaction { steps } => {
                steps.iter().any(|step| matches!(step, MicroOperation::Append { .. }))
            }
            Self::Administer(administration) => matches!(administration, Administration::Change(_)),
            _ => true,
        }
    }

    /// Returns a digest of the operation that is stable across processes.
    pub fn digest(&self) -> u64 {
        let one = |key: &Key| Digest::new(1).bytes(key.as_bytes());
        let several = |kind: u64, count: usize| Digest::new(10).word(kind).word(count as u64);
        match self {
            Self::Get { key } => one(key).word(0),
            Self::Put { key, value } => values(one(key).word(1), value),
            Self::Append { key, element } => one(key).word(2).number(*element),
            Self::Cas { key, expected, new } => values(optional(one(key).word(3), expected.as_ref()), new),
            Self::Delete { key } => one(key).word(4),
            Self::Add { key, amount } => one(key).word(5).number(*amount),
            Self::MultiGet { keys } => {
                keys.iter().fold(several(0, keys.len()), |digest, key| digest.bytes(key.as_bytes()))
            }
            Self::MultiPut { pairs } => pairs.iter().fold(several(1, pairs.len()), |digest, (key, value)| {
                values(digest.bytes(key.as_bytes()), value)
            }),
            Self::Swap { first, second } => several(2, 2).bytes(first.as_bytes()).bytes(second.as_bytes()),
            Self::Transfer { from, to, amount } => {
                several(3, 2).bytes(from.as_bytes()).bytes(to.as_bytes()).word(u64::from(*amount))
            }
            Self::Transaction { steps } => {
                steps.iter().fold(several(4, steps.len()), |digest, step| match step {
                    MicroOperation::Read { key } => digest.bytes(key.as_bytes()).word(0),
                    MicroOperation::Append { key, element } => {
                        digest.bytes(key.as_bytes()).word(1).number(*element)
                    }
                })
            }
            Self::Administer(administration) => several(5, 0).word(administration.digest()),
        }
        .finish()
    }

    /// Returns an upper bound on the encoded size in bytes, up to a constant.
    pub fn size_bytes(&self) -> usize {
        let numbers = |count: usize| count * 10;
        let parts = match self {
            Self::Get { key } | Self::Delete { key } => key.len(),
            Self::Append { key, .. } | Self::Add { key, .. } => key.len() + numbers(1),
            Self::Put { key, value } => key.len() + numbers(value.len()),
            Self::Cas { key, expected, new } => {
                key.len() + numbers(expected.as_ref().map_or(0, |value| value.len()) + new.len())
            }
            Self::MultiGet { keys } => keys.iter().map(|key| key.len() + 5).sum(),
            Self::MultiPut { pairs } => {
                pairs.iter().map(|(key, value)| key.len() + numbers(value.len() + 1)).sum()
            }
            Self::Swap { first, second } => first.len() + second.len() + 5,
            Self::Transfer { from, to, .. } => from.len() + to.len() + numbers(1),
            Self::Transaction { steps } => steps.iter().map(|step| step.key().len() + numbers(2)).sum(),
            Self::Administer(administration) => administration.size_bytes(),
        };
        parts + 16
    }
}

/// A reply from the key-value store or the controller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Reply {
    /// The value read, or `None` if the key is absent.
    Value(Option<Value>),
    /// The write succeeded.
    Done,
    /// The compare-and-set failed. Contains the key's actual value.
    Mismatch(Option<Value>),
    /// The values read, in the order of the request.
    Values(Arc<[Option<Value>]>),
    /// The source account has insufficient funds, so nothing was transferred.
    InsufficientFunds,
    /// A configuration of a sharded cluster.
    Configuration(Arc<Configuration>),
    /// The controller rejected the request and changed nothing.
    Refused(Refusal),
}

impl Reply {
    /// Returns the approximate encoded size of the reply, in bytes.
    pub fn size_bytes(&self) -> usize {
        let size = |value: &Option<Value>| value.as_ref().map_or(1, |value| 4 + value.len() * 10);
        match self {
            Self::Value(value) | Self::Mismatch(value) => 4 + size(value),
            Self::Values(values) => 4 + values.iter().map(size).sum::<usize>(),
            Self::Configuration(configuration) => 4 + configuration.size_bytes(),
            Self::Done | Self::InsufficientFunds | Self::Refused(_) => 4,
        }
    }

    /// Returns a digest of the reply that is stable across processes.
    pub fn digest(&self) -> u64 {
        let digest = Digest::new(2);
        match self {
            Self::Value(value) => optional(digest.word(0), value.as_ref()),
            Self::Done => digest.word(1),
            Self::Mismatch(value) => optional(digest.word(2), value.as_ref()),
            Self::Values(values) => {
                values.iter().fold(digest.word(3).word(values.len() as u64), |digest, value| {
                    optional(digest, value.as_ref())
                })
            }
            Self::InsufficientFunds => digest.word(4),
            Self::Configuration(configuration) => digest.word(5).word(configuration.digest()),
            Self::Refused(refusal) => digest.word(6).word(*refusal as u64),
        }
        .finish()
    }
}

fn values(digest: Digest, value: &Value) -> Digest {
    value.iter().fold(digest.word(value.len() as u64), |digest, element| digest.number(*element))
}

fn optional(digest: Digest, value: Option<&Value>) -> Digest {
    match value {
        None => digest.word(0),
        Some(value) => values(digest.word(1), value),
    }
}
