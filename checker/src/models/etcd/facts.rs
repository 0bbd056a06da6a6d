//! Facts: what the steps of a request show of the store and do to it, key by key.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

/// The content of a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    /// `None` for a value that no response shows. All such values are alike.
    pub(super) value: Option<Arc<str>>,
    /// The revision of the last put, or [`UNNAMED_REVISION`].
    pub(super) revision: i64,
    /// The number of puts since the key was created.
    pub(super) version: i64,
    pub(super) lease: i64,
}

/// Stands for a revision that no response and no condition names. All such revisions are alike.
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

/// A key as a response shows it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ShownKey {
    pub(super) key: Arc<str>,
    /// `None` if the request asked only for keys.
    pub(super) value: Option<Arc<str>>,
    pub(super) revision: i64,
    /// `None` in reports that have no versions.
    pub(super) version: Option<i64>,
}

/// A condition of a transaction. An absent key has revision 0.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Condition {
    pub(super) key: Arc<str>,
    pub(super) revision: i64,
    /// If it is above 0, it is compared instead of the revision.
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

/// A range of keys with the response to it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ShownRange {
    pub(super) start: Arc<str>,
    pub(super) end: Bound<Arc<str>>,
    /// The first keys of the range, in ascending order.
    pub(super) shown: Vec<ShownKey>,
    /// The number of all keys in the range.
    pub(super) count: usize,
}

impl ShownRange {
    pub(super) fn bounds(&self) -> (Bound<&str>, Bound<&str>) {
        (Bound::Included(&self.start), self.end.as_ref().map(|end| &**end))
    }

    /// Returns the key as the response shows it, or that it is absent. `None` if the response says nothing of the key.
    pub(super) fn sight(&self, key: &str) -> Option<Option<&ShownKey>> {
        match self.shown.binary_search_by(|shown| (*shown.key).cmp(key)) {
            Ok(index) => Some(Some(&self.shown[index])),
            Err(index) if index == self.shown.len() && index < self.count => None,
            Err(_) => std::ops::RangeBounds::<str>::contains(&self.bounds(), key).then_some(None),
        }
    }
}

/// A step of a request.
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
    /// `existed` is `None` for an indeterminate request.
    Delete {
        key: Arc<str>,
        existed: Option<bool>,
    },
    /// Deletes the keys of a lease.
    Expire(i64),
    /// Ends a lease that has no keys left.
    Revoke(i64),
    Grant(i64),
}

impl Fact {
    /// Returns the key of a fact that is about one key.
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

    /// Returns true if the fact makes a revision for certain.
    pub(super) fn writes(&self) -> bool {
        matches!(self, Self::Put { .. } | Self::Delete { existed: Some(true), .. })
    }

    /// Returns the content of a key after the fact, whose puts get `revision`. `None` if the content contradicts the fact.
    pub(super) fn after(&self, key: &str, entry: Option<&Entry>, revision: i64) -> Option<Option<Entry>> {
        let has = |lease: &i64| entry.is_some_and(|entry| entry.lease == *lease && *lease != 0);
        let fits = match self {
            _ if self.key().is_some_and(|own| **own != *key) => true,
            Self::Range(range) => match (range.sight(key), entry) {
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

/// A way in which a request can make a revision: if the store fits the guards, it writes.
#[derive(Clone, Debug)]
pub(super) struct Branch {
    pub(super) guards: Vec<Fact>,
    pub(super) writes: Vec<Fact>,
}
