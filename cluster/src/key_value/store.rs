//! The store: a map from keys to values, with a digest of its contents.
//!
//! [`Store::apply`] is deterministic. The digest is updated with every change and depends only on the contents, so
//! two replicas with equal contents have equal digests, whatever their histories.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use super::{Key, Operation, Reply, Value, values};
use crate::digest::Digest;
use crate::vec_map::VecMap;

/// A value, together with the digest of its key-value pair.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct StoredValue {
    value: Value,
    digest: u64,
}

/// A copy-on-write map from keys to values. Only keys and values are serialized; digests are recomputed on
/// deserialization.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(from = "VecMap<Key, Value>")]
pub struct Store {
    entries: Arc<VecMap<Key, StoredValue>>,
    digest: u64,
}

impl Store {
    /// Executes an operation on the stored values and returns its reply.
    pub fn apply(&mut self, operation: &Operation) -> Reply {
        let resolution = operation.resolve(&|key| self.get(key).cloned());
        for (key, value) in resolution.writes {
            self.set(&key, value);
        }
        resolution.reply
    }

    /// Returns the reply that the operation would produce, without modifying the store.
    pub fn evaluate(&self, operation: &Operation) -> Reply {
        operation.resolve(&|key| self.get(key).cloned()).reply
    }

    /// Sets the value of a key, or removes the key if `value` is `None`.
    pub fn set(&mut self, key: &Key, value: Option<Value>) {
        let entries = Arc::make_mut(&mut self.entries);
        let old = match value {
            None => entries.remove(key),
            Some(value) => {
                let digest = values(Digest::new(3).bytes(key.as_bytes()), &value).finish();
                self.digest = self.digest.wrapping_add(digest);
                entries.insert(key.clone(), StoredValue { value, digest })
            }
        };
        self.digest = self.digest.wrapping_sub(old.map_or(0, |entry| entry.digest));
        assert!(!entries.is_empty() || self.digest == 0, "the digest of an empty store is 0");
    }

    /// Returns the value of a key, or `None` if the store does not hold it.
    pub fn get(&self, key: &Key) -> Option<&Value> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// Iterates over keys and values in ascending order of keys.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Value)> {
        self.entries.iter().map(|(key, entry)| (key, &entry.value))
    }

    /// Returns the digest of all keys and values. Equal contents have equal digests.
    pub fn digest(&self) -> u64 {
        self.digest
    }
}

impl From<VecMap<Key, Value>> for Store {
    fn from(contents: VecMap<Key, Value>) -> Self {
        let mut store = Self::default();
        for (key, value) in contents {
            store.set(&key, Some(value));
        }
        store
    }
}

impl Serialize for Store {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}
