//! Represents an etcd request as a list of facts: its per-key observations of the store and its effects on it.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

/// The value and metadata stored under a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    /// The value, or `None` if it appears in no response. All unobserved values are treated as equal.
    pub(super) value: Option<Arc<str>>,
    /// The revision of the last put, or [`UNNAMED_REVISION`].
    pub(super) revision: i64,
    /// The number of puts since the key was created.
    pub(super) version: i64,
    pub(super) lease: i64,
}

/// Placeholder for a revision that appears in no response or condition. All such revisions are treated as equal.
pub(super) const UNNAMED_REVISION: i64 = i64::MIN;

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{value:?}")?,
            None => f.write_str("the value of an indeterminate put")?,
        }
        if self.revision != UNNAMED_REVISION {
            write!(f, " of revision {}", self.revision)?;
        }
        write!(f, " (version {})", self.version)
    }
}

/// A key-value pair as returned in a response.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ShownKey {
    pub(super) key: Arc<str>,
    /// The value, or `None` for a keys-only request.
    pub(super) value: Option<Arc<str>>,
    pub(super) revision: i64,
    /// The key's version, or `None` if the report does not record versions.
    pub(super) version: Option<i64>,
}

/// A transaction's compare condition. An absent key has revision 0.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Condition {
    pub(super) key: Arc<str>,
    pub(super) revision: i64,
    /// The expected version. If positive, it is compared instead of the revision.
    pub(super) version: i64,
}

impl Condition {
    pub(super) fn holds(&self, entry: Option<&Entry>) -> bool {
        match self.version {
            1.. => entry.is_some_and(|entry| entry.version == self.version),
            _ => entry.map_or(0, |entry| entry.revision) == self.revision,
        }
    }
}

/// A range query and its response.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ShownRange {
    pub(super) start: Arc<str>,
    pub(super) end: Bound<Arc<str>>,
    /// The returned keys: a prefix of the range, in ascending order.
    pub(super) shown: Vec<ShownKey>,
    /// The total number of keys in the range.
    pub(super) count: usize,
}

impl ShownRange {
    pub(super) fn bounds(&self) -> (Bound<&str>, Bound<&str>) {
        (Bound::Included(&self.start), self.end.as_ref().map(|end| &**end))
    }

    /// Looks up `key` in the response. Returns `Some(None)` if the key is known to be absent, and `None` if the
    /// response does not cover it.
    pub(super) fn observation(&self, key: &str) -> Option<Option<&ShownKey>> {
        match self.shown.binary_search_by(|shown| (*shown.key).cmp(key)) {
            Ok(index) => Some(Some(&self.shown[index])),
            Err(index) if index == self.shown.len() && index < self.count => None,
            Err(_) => std::ops::RangeBounds::<str>::contains(&self.bounds(), key).then_some(None),
        }
    }
}

/// A single observation or effect of an etcd request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Fact {
    Range(ShownRange),
    Holds(Condition),
    /// At least one of the conditions is false.
    Fails(Vec<Condition>),
    Put {
        key: Arc<str>,
        value: Option<Arc<str>>,
        lease: i64,
    },
    /// Deletes a key. `existed` is `None` if the request is indeterminate.
    Delete {
        key: Arc<str>,
        existed: Option<bool>,
    },
    /// Deletes the keys attached to a lease.
    Expire(i64),
    /// Revokes a lease that has no keys left.
    Revoke(i64),
    Grant(i64),
}

impl Fact {
    /// Returns the key if this fact concerns a single key.
    pub(super) fn key(&self) -> Option<&Arc<str>> {
        match self {
            Self::Range(ShownRange { start, end: Bound::Included(_), .. }) => Some(start),
            Self::Holds(Condition { key, .. }) | Self::Put { key, .. } | Self::Delete { key, .. } => {
                Some(key)
            }
            Self::Fails(conditions) if conditions.len() == 1 => Some(&conditions[0].key),
            _ => None,
        }
    }

    /// Returns true if this fact is a write that definitely creates a revision.
    pub(super) fn writes(&self) -> bool {
        matches!(self, Self::Put { .. } | Self::Delete { existed: Some(true), .. })
    }

    /// Applies this fact to `key` and returns the resulting entry, using `revision` for puts. Returns `None` if `entry`
    /// contradicts the fact.
    pub(super) fn after(&self, key: &str, entry: Option<&Entry>, revision: i64) -> Option<Option<Entry>> {
        let has = |lease: &i64| entry.is_some_and(|entry| entry.lease == *lease && *lease != 0);
        let fits = match self {
            _ if self.key().is_some_and(|own| **own != *key) => true,
            Self::Range(range) => match (range.observation(key), entry) {
                (None, _) | (Some(None), None) => true,
                (Some(Some(shown)), Some(entry)) => {
                    (shown.value.is_none() || shown.value == entry.value)
                        && shown.revision == entry.revision
                        && shown.version.is_none_or(|version| version == entry.version)
                }
                (Some(_), _) => false,
            },
            Self::Holds(condition) => condition.holds(entry),
            Self::Fails(conditions) => !conditions.iter().all(|it| *it.key == *key && it.holds(entry)),
            Self::Put { value, lease, .. } => {
                let version = entry.map_or(0, |entry| entry.version) + 1;
                return Some(Some(Entry { value: value.clone(), revision, version, lease: *lease }));
            }
            Self::Delete { existed, .. } => {
                return existed.is_none_or(|it| it == entry.is_some()).then_some(None);
            }
            Self::Expire(lease) if has(lease) => return Some(None),
            Self::Revoke(lease) => !has(lease),
            Self::Expire(_) | Self::Grant(_) => true,
        };
        fits.then(|| entry.cloned())
    }
}

/// A request branch that can create a revision: `writes` are applied if the store satisfies `guards`.
#[derive(Clone, Debug)]
pub(super) struct Branch {
    pub(super) guards: Vec<Fact>,
    pub(super) writes: Vec<Fact>,
}
