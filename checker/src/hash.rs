//! Hash maps for keys that come from recorded histories.
//!
//! A crafted file could make all keys collide, so that every lookup scans them all. The hasher is therefore randomly
//! seeded in each process. Results stay deterministic because nothing depends on the iteration order of a [`HashMap`]
//! or [`HashSet`]. An [`IndexMap`] iterates in insertion order.

/// A randomly seeded hasher, so that input files cannot force collisions.
pub(crate) type KeyedState = foldhash::fast::RandomState;

/// A hash map. Results must not depend on its iteration order.
#[expect(clippy::disallowed_types, reason = "no result depends on its order")]
pub(crate) type HashMap<K, V> = std::collections::HashMap<K, V, KeyedState>;
/// A hash set. Results must not depend on its iteration order.
#[expect(clippy::disallowed_types, reason = "no result depends on its order")]
pub(crate) type HashSet<K> = std::collections::HashSet<K, KeyedState>;
/// A map that preserves insertion order.
pub(crate) type IndexMap<K, V> = indexmap::IndexMap<K, V, KeyedState>;
/// A set that preserves insertion order.
pub(crate) type IndexSet<K> = indexmap::IndexSet<K, KeyedState>;

/// A hasher that is the same in every process, for keys that the checker makes itself.
pub(crate) type FixedState = foldhash::fast::FixedState;
/// A hash map with [`FixedState`]. It is never iterated.
#[expect(clippy::disallowed_types, reason = "no result depends on its order")]
pub(crate) type FixedMap<K, V> = std::collections::HashMap<K, V, FixedState>;
/// A hash set with [`FixedState`]. It is never iterated.
#[expect(clippy::disallowed_types, reason = "no result depends on its order")]
pub(crate) type FixedSet<K> = std::collections::HashSet<K, FixedState>;
