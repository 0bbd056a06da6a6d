//! An etcd store that tracks the set of possible entries for each key and supports undo.
//!
//! When one write is chosen per revision, each key has a single possible entry and the store is exact. When all
//! candidate writes are applied at once, the store over-approximates every exact store, so one contradiction refutes
//! them all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::facts::{Branch, Entry, Fact, ShownRange};
use crate::sort::SharedSort;

/// The distinct possible entries of a key. `None` means that the key is absent.
type Contents = Vec<Option<Entry>>;

const ABSENT: &[Option<Entry>] = &[None];

/// How a request's observation or effect contradicts the store.
#[derive(Clone, Debug)]
pub(super) enum Contradiction {
    /// The key must hold one of the given entries.
    Key(Arc<str>, Contents),
    /// The number of keys in the range must lie between the given minimum and maximum.
    Count(usize, usize),
    /// A transaction took its failure branch although all its conditions hold.
    Conditions,
    /// The lease does not exist.
    Lease(i64),
}

#[derive(Debug)]
enum Change {
    Key(Arc<str>, Option<Contents>),
    /// A lease was granted or revoked.
    Lease(i64),
}

#[derive(Debug, Default)]
pub(super) struct Store {
    /// The keys that may be present.
    keys: BTreeMap<Arc<str>, Contents>,
    /// The leases that may exist.
    leases: BTreeSet<i64>,
    /// The undo log, or `None` if undo is disabled.
    trail: Option<Vec<Change>>,
    /// The number of entries examined so far.
    pub(super) work: u64,
}

impl Store {
    /// Creates a store with the given leases and no keys.
    pub(super) fn new(leases: &BTreeSet<i64>, can_undo: bool) -> Self {
        Self { leases: leases.clone(), trail: can_undo.then(Vec::new), ..Self::default() }
    }

    pub(super) fn contents(&self, key: &str) -> &[Option<Entry>] {
        self.keys.get(key).map_or(ABSENT, Vec::as_slice)
    }

    /// Returns the current undo log position, to be passed to [`Store::undo`].
    pub(super) fn mark(&self) -> usize {
        self.trail.as_ref().map_or(0, Vec::len)
    }

    pub(super) fn undo(&mut self, mark: usize) {
        let changes = self.trail.as_mut().expect("the store keeps its changes").split_off(mark);
        for change in changes.into_iter().rev() {
            match change {
                Change::Key(key, Some(contents)) => drop(self.keys.insert(key, contents)),
                Change::Key(key, None) => drop(self.keys.remove(&key)),
                Change::Lease(lease) if self.leases.remove(&lease) => {}
                Change::Lease(lease) => drop(self.leases.insert(lease)),
            }
        }
    }

    fn set(&mut self, key: &Arc<str>, mut contents: Contents) {
        contents.sort_shared();
        contents.dedup();
        if contents != self.contents(key) {
            let old = if contents == ABSENT {
                self.keys.remove(key)
            } else {
                self.keys.insert(Arc::clone(key), contents)
            };
            self.trail.iter_mut().for_each(|trail| trail.push(Change::Key(Arc::clone(key), old.clone())));
        }
    }

    /// Returns the keys that the observation or write `fact` may modify or conflict with.
    pub(super) fn keys_of(&self, fact: &Fact) -> Vec<Arc<str>> {
        match fact {
            _ if fact.key().is_some() => fact.key().into_iter().cloned().collect(),
            Fact::Range(range) => {
                let unknown =
                    range.shown.iter().map(|shown| &shown.key).filter(|key| !self.keys.contains_key(*key));
                self.keys
                    .range::<str, _>(range.bounds())
                    .map(|(key, _)| key)
                    .chain(unknown)
                    .cloned()
                    .collect()
            }
            Fact::Expire(lease) | Fact::Revoke(lease) => {
                let has_lease =
                    |contents: &Contents| contents.iter().flatten().any(|entry| entry.lease == *lease);
                self.keys
                    .iter()
                    .filter(|(_, contents)| *lease != 0 && has_lease(contents))
                    .map(|(key, _)| key)
                    .cloned()
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the possible entries of `key` after applying `fact`.
    fn after(&self, fact: &Fact, key: &str, revision: i64) -> Contents {
        self.contents(key).iter().filter_map(|entry| fact.after(key, entry.as_ref(), revision)).collect()
    }

    /// Checks the parts of `fact` that do not concern a single key, and returns the contradiction, if any.
    fn non_key_contradiction(&self, fact: &Fact) -> Option<Contradiction> {
        match fact {
            Fact::Put { lease, .. } if *lease != 0 && !self.leases.contains(lease) => {
                Some(Contradiction::Lease(*lease))
            }
            Fact::Fails(conditions) if conditions.len() != 1 => {
                let mut conditions = conditions.iter();
                let is_true =
                    conditions.all(|it| self.contents(&it.key).iter().all(|entry| it.holds(entry.as_ref())));
                is_true.then_some(Contradiction::Conditions)
            }
            Fact::Range(range @ ShownRange { shown, count, .. }) if shown.len() < *count => {
                let keys = || self.keys.range::<str, _>(range.bounds());
                let (least, most) =
                    (keys().filter(|(_, contents)| !contents.contains(&None)).count(), keys().count());
                (!(least..=most).contains(count)).then_some(Contradiction::Count(least, most))
            }
            _ => None,
        }
    }

    /// Applies `fact`, using `revision` for puts, and drops the possible entries that contradict it.
    pub(super) fn execute(&mut self, fact: &Fact, revision: i64) -> Result<(), Contradiction> {
        self.work += 1;
        for key in self.keys_of(fact) {
            self.work += self.contents(&key).len() as u64;
            let contents = self.after(fact, &key, revision);
            if contents.is_empty() {
                let contents = self.contents(&key).to_vec();
                return Err(Contradiction::Key(key, contents));
            }
            self.set(&key, contents);
        }
        let changed = match fact {
            Fact::Grant(lease) => self.leases.insert(*lease).then_some(*lease),
            Fact::Revoke(lease) | Fact::Expire(lease) => self.leases.take(lease),
            _ => None,
        };
        self.trail.iter_mut().for_each(|trail| trail.extend(changed.map(Change::Lease)));
        self.non_key_contradiction(fact).map_or(Ok(()), Err)
    }

    /// Returns true if `branch` can be taken in this state and could modify a key.
    pub(super) fn allows(&self, branch: &Branch) -> bool {
        let fits = |fact: &Fact| {
            self.non_key_contradiction(fact).is_none()
                && fact.key().is_none_or(|key| !self.after(fact, key, 0).is_empty())
        };
        let changes =
            |fact: &Fact| fact.writes() || self.keys_of(fact).iter().any(|key| self.keys.contains_key(key));
        branch.guards.iter().chain(&branch.writes).all(fits) && branch.writes.iter().any(changes)
    }

    /// Widens each key's possible entries with the results of all `branches`, keeping the existing entries.
    pub(super) fn admit(&mut self, branches: &[&Branch], revision: i64) {
        let mut added: BTreeMap<Arc<str>, Contents> = BTreeMap::new();
        for branch in branches {
            for key in branch.writes.iter().flat_map(|fact| self.keys_of(fact)) {
                let written = |entry: &Option<Entry>| {
                    branch
                        .writes
                        .iter()
                        .try_fold(entry.clone(), |entry, fact| fact.after(&key, entry.as_ref(), revision))
                };
                let contents: Contents = self.contents(&key).iter().filter_map(written).collect();
                added.entry(key).or_default().extend(contents);
            }
        }
        for (key, mut contents) in added {
            self.work += contents.len() as u64;
            contents.extend_from_slice(self.contents(&key));
            self.set(&key, contents);
        }
    }
}
