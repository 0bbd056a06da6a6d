//! The table of all consistency levels. The exhaustive [`IsolationLevel`] enum covers the first entries.
//!
//! An *exact* level is checked directly: it uses the rules of its base level, and its scope says whether session order
//! or real-time order also applies. A *bracketed* level lies between two exact levels. It holds if the stronger one
//! holds, and is violated if the weaker one is violated or an anomaly that it forbids is found.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::CycleScope::{Dependencies, RealTimeOrder, SessionOrder};
use super::IsolationLevel::{
    BiswasEneaReadAtomic, BiswasEneaReadCommitted, Causal, MonotonicReads, MonotonicWrites, ReadAtomic,
    ReadCommitted, ReadUncommitted, ReadYourWrites, RepeatableRead, Serializable, SnapshotIsolation,
    StrictSerializable, StrongSessionSerializable, WritesFollowReads,
};
use super::{Anomaly, CycleScope, IsolationLevel};
use crate::quote::UnknownName;

/// A consistency level that a history can be checked against. A superset of [`IsolationLevel`]; see
/// [`ConsistencyLevel::all`].
///
/// ```
/// use squall_checker::isolation::{IsolationLevel, ConsistencyLevel};
/// let level: ConsistencyLevel = "strong-session-snapshot-isolation".parse()?;
/// assert!(level.implies(IsolationLevel::Causal.into()));
/// # Ok::<(), squall_checker::UnknownName>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ConsistencyLevel(usize);

/// The definition of a level.
struct LevelDefinition {
    name: &'static str,
    description: &'static str,
    /// The base level, whose rules for reads and writes apply. The other fields may add rules.
    base: IsolationLevel,
    /// The edge kinds that can be part of a forbidden cycle.
    scope: CycleScope,
    /// How to decide a bracketed level. `None` for a level that is checked exactly.
    bracket: Option<Bracket>,
}

/// Decides a level that has no exact check, by bounding it between its base and a stronger level.
struct Bracket {
    /// A stronger level that implies this one.
    proof: IsolationLevel,
    /// The anomalies that this level forbids in addition to those its base forbids.
    forbids: &'static [Anomaly],
}

const fn exact(
    name: &'static str,
    base: IsolationLevel,
    scope: CycleScope,
    description: &'static str,
) -> LevelDefinition {
    LevelDefinition { name, description, base, scope, bracket: None }
}

const fn bracketed(
    name: &'static str,
    (base, proof): (IsolationLevel, IsolationLevel),
    forbids: &'static [Anomaly],
    description: &'static str,
) -> LevelDefinition {
    LevelDefinition {
        name,
        description,
        base,
        scope: Dependencies,
        bracket: Some(Bracket { proof, forbids }),
    }
}

const LOST_UPDATE: &[Anomaly] = &[Anomaly::LostUpdate];
const G_SINGLE: &[Anomaly] = &[Anomaly::LostUpdate, Anomaly::GSingle(Dependencies)];
const COMMITTED_TO_SNAPSHOT: (IsolationLevel, IsolationLevel) = (ReadCommitted, SnapshotIsolation);
const ATOMIC_TO_SNAPSHOT: (IsolationLevel, IsolationLevel) = (ReadAtomic, SnapshotIsolation);

/// All levels, starting with [`IsolationLevel::ALL`] in the same order.
#[rustfmt::skip]
static DEFINITIONS: [LevelDefinition; 33] = [
    exact("read-uncommitted", ReadUncommitted, Dependencies,
        "the writes of two transactions are never interleaved (Adya, PL-1)"),
    exact("read-committed", ReadCommitted, Dependencies,
        "reads observe committed values, and no two transactions depend on each other (Adya, PL-2)"),
    exact("monotonic-reads", MonotonicReads, Dependencies,
        "read committed, and a process's reads of a key never go back to an older version"),
    exact("monotonic-writes", MonotonicWrites, Dependencies,
        "read committed, and the writes of a process keep their order"),
    exact("read-your-writes", ReadYourWrites, Dependencies,
        "read committed, and a process observes its own writes"),
    exact("writes-follow-reads", WritesFollowReads, Dependencies,
        "read committed, and the writes of a process are ordered after the writes that it has read"),
    exact("biswas-enea-read-committed", BiswasEneaReadCommitted, Dependencies,
        "read committed as Biswas and Enea define it: what was observed once is not missed later"),
    exact("read-atomic", ReadAtomic, Dependencies,
        "a transaction observes its own writes, and all or none of another's (Bailis et al.)"),
    exact("biswas-enea-read-atomic", BiswasEneaReadAtomic, Dependencies,
        "read atomic as Biswas and Enea define it: also observes earlier transactions of the process"),
    exact("causal", Causal, Dependencies,
        "a transaction observes everything that causally precedes it (Biswas and Enea)"),
    exact("snapshot-isolation", SnapshotIsolation, Dependencies,
        "reads come from one snapshot, and of two concurrent writes to a key one aborts (Adya)"),
    exact("repeatable-read", RepeatableRead, Dependencies,
        "no transaction overwrites what another one has read and still uses (Adya, PL-2.99)"),
    exact("serializable", Serializable, Dependencies,
        "a serial order explains all reads (Adya, PL-3)"),
    exact("strong-session-serializable", StrongSessionSerializable, SessionOrder,
        "a serial order that respects session order; also called sequential (Lamport)"),
    exact("strict-serializable", StrictSerializable, RealTimeOrder,
        "a serial order that respects real time; for single objects: linearizable"),
    exact("strong-session-snapshot-isolation", SnapshotIsolation, SessionOrder,
        "snapshot isolation in which a snapshot has all earlier transactions of its process (Daudjee and Salem)"),
    exact("strong-snapshot-isolation", SnapshotIsolation, RealTimeOrder,
        "snapshot isolation in which a snapshot has all transactions that had finished (Daudjee and Salem)"),
    exact("strong-session-read-committed", ReadCommitted, SessionOrder,
        "read committed, and no write or observed write contradicts the order of a process (Elle)"),
    exact("strong-read-committed", ReadCommitted, RealTimeOrder,
        "read committed, and no write or observed write contradicts real time (Elle)"),
    exact("strong-session-read-uncommitted", ReadUncommitted, SessionOrder,
        "read uncommitted, and no write contradicts the order of a process (Elle)"),
    exact("strong-read-uncommitted", ReadUncommitted, RealTimeOrder,
        "read uncommitted, and no write contradicts real time (Elle)"),
    bracketed("monotonic-atomic-view", (ReadCommitted, ReadAtomic), &[],
        "between read-committed and read-atomic (Bailis et al.); may be unknown"),
    bracketed("cursor-stability", COMMITTED_TO_SNAPSHOT, LOST_UPDATE,
        "read committed without lost updates (Adya, PL-CS); may be unknown"),
    bracketed("monotonic-view", COMMITTED_TO_SNAPSHOT, &[],
        "between read-committed and snapshot-isolation (Adya, PL-2L); may be unknown"),
    bracketed("monotonic-snapshot-read", COMMITTED_TO_SNAPSHOT, &[],
        "between read-committed and snapshot-isolation (Adya, PL-MSR); may be unknown"),
    bracketed("consistent-view", COMMITTED_TO_SNAPSHOT, G_SINGLE,
        "read committed without G-single (Adya, PL-2+); may be unknown"),
    bracketed("forward-consistent-view", COMMITTED_TO_SNAPSHOT, G_SINGLE,
        "between consistent-view and snapshot-isolation (Adya, PL-FCV); may be unknown"),
    bracketed("update-serializable", (ReadCommitted, Serializable), G_SINGLE,
        "between consistent-view and serializable (Adya, PL-3U); may be unknown"),
    bracketed("causal-cerone", ATOMIC_TO_SNAPSHOT, &[],
        "causal consistency without sessions (Cerone et al.); may be unknown"),
    bracketed("prefix", ATOMIC_TO_SNAPSHOT, &[],
        "snapshots of one order, in which writes may conflict (Cerone et al.); may be unknown"),
    bracketed("rola", ATOMIC_TO_SNAPSHOT, LOST_UPDATE,
        "read atomic without lost updates (Liu et al.); may be unknown"),
    bracketed("parallel-snapshot-isolation", ATOMIC_TO_SNAPSHOT, G_SINGLE,
        "snapshot isolation that allows long forks (Cerone et al.); may be unknown"),
    bracketed("pram", (ReadYourWrites, Causal), &[],
        "between read-your-writes and causal (Lipton and Sandberg); may be unknown"),
];

/// Lowercase level aliases, each with its canonical name.
const ALIASES: [(&str, &str); 23] = [
    ("1sr", "serializable"),
    ("session-serializable", "strong-session-serializable"),
    ("sequential", "strong-session-serializable"),
    ("linearizable", "strict-serializable"),
    ("strong-serializable", "strict-serializable"),
    ("conflict-serializable", "serializable"),
    ("view-serializable", "serializable"),
    ("pl-1", "read-uncommitted"),
    ("pl-2", "read-committed"),
    ("pl-2l", "monotonic-view"),
    ("pl-2+", "consistent-view"),
    ("pl-2.99", "repeatable-read"),
    ("pl-3", "serializable"),
    ("pl-3u", "update-serializable"),
    ("pl-cs", "cursor-stability"),
    ("pl-fcv", "forward-consistent-view"),
    ("pl-msr", "monotonic-snapshot-read"),
    ("pl-si", "snapshot-isolation"),
    ("pl-ss", "strict-serializable"),
    ("strong-session-pl-1", "strong-session-read-uncommitted"),
    ("strong-session-pl-2", "strong-session-read-committed"),
    ("strong-pl-1", "strong-read-uncommitted"),
    ("strong-pl-2", "strong-read-committed"),
];

/// The number of leading table entries that correspond to an [`IsolationLevel`].
const CLASSIC: usize = IsolationLevel::ALL.len();

/// For each level, a bit set of the levels that it implies.
static IMPLIED: LazyLock<Vec<u64>> = LazyLock::new(|| {
    let implied = |level: ConsistencyLevel| {
        ConsistencyLevel::all().filter(|weaker| level.entails(*weaker)).map(|weaker| 1 << weaker.0).sum()
    };
    ConsistencyLevel::all().map(implied).collect()
});

impl ConsistencyLevel {
    /// Snapshot isolation in which each snapshot includes the process's earlier transactions.
    pub const STRONG_SESSION_SNAPSHOT_ISOLATION: Self = Self(CLASSIC);
    /// Snapshot isolation in which each snapshot includes all transactions that finished before its transaction began.
    pub const STRONG_SNAPSHOT_ISOLATION: Self = Self(CLASSIC + 1);

    pub(super) const COUNT: usize = DEFINITIONS.len();

    /// Returns all levels.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        (0..Self::COUNT).map(Self)
    }

    pub(super) fn index(self) -> usize {
        self.0
    }

    fn definition(self) -> &'static LevelDefinition {
        &DEFINITIONS[self.0]
    }

    /// Returns the level's name, as used in output and on the command line.
    pub fn name(self) -> &'static str {
        self.definition().name
    }

    /// Returns a one-line description of the level, including the source of its definition.
    pub fn description(self) -> &'static str {
        self.definition().description
    }

    /// Returns true if the level depends on session order, and real-time order does not already imply it.
    pub fn has_sessions(self) -> bool {
        let guarantees =
            [MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads, BiswasEneaReadCommitted];
        self == self.without_real_time() && guarantees.into_iter().any(|weakest| self.implies(weakest.into()))
    }

    /// Returns the [`IsolationLevel`] that this level equals or extends.
    pub fn base(self) -> IsolationLevel {
        self.definition().base
    }

    /// Returns the equivalent [`IsolationLevel`], if there is one.
    pub(crate) fn isolation_level(self) -> Option<IsolationLevel> {
        IsolationLevel::ALL.get(self.0).copied()
    }

    /// Returns true if every history that satisfies this level also satisfies `weaker`. Covers only the implications
    /// that checks rely on. A level implies itself.
    pub fn implies(self, weaker: Self) -> bool {
        IMPLIED[self.0] >> weaker.0 & 1 == 1
    }

    fn entails(self, weaker: Self) -> bool {
        if let Some(bracket) = &weaker.definition().bracket {
            return self == weaker || self.base().implies(bracket.proof);
        }
        // Snapshot isolation is causal only if it also respects session order.
        let is_causal = self.base() == SnapshotIsolation && self.scope() >= SessionOrder;
        let has_rules = self.base().implies(weaker.base()) || (is_causal && Causal.implies(weaker.base()));
        has_rules && self.scope() >= weaker.scope()
    }

    /// Returns true if a history with this anomaly violates the level.
    pub fn forbids(self, anomaly: Anomaly) -> bool {
        let bracket = self.definition().bracket.as_ref();
        let weakest = anomaly.without_scope().forbidden_by();
        anomaly.scope() <= self.scope()
            && (weakest.iter().any(|weakest| self.implies((*weakest).into()))
                || bracket.is_some_and(|bracket| bracket.forbids.contains(&anomaly)))
    }

    /// Returns the edge kinds that can be part of a forbidden cycle.
    pub(crate) fn scope(self) -> CycleScope {
        self.definition().scope
    }

    /// Returns the stronger level that is checked to prove this one, or `None` if this level is checked exactly.
    pub(crate) fn proven_by(self) -> Option<Self> {
        self.definition().bracket.as_ref().map(|bracket| bracket.proof.into())
    }

    /// Returns the variant of serializability that respects the ordering in `scope`.
    pub(crate) fn serial(scope: CycleScope) -> Self {
        [Serializable, StrongSessionSerializable, StrictSerializable][scope as usize].into()
    }

    /// Returns the variant of snapshot isolation that respects the ordering in `scope`.
    pub(crate) fn snapshot(scope: CycleScope) -> Self {
        [SnapshotIsolation.into(), Self::STRONG_SESSION_SNAPSHOT_ISOLATION, Self::STRONG_SNAPSHOT_ISOLATION]
            [scope as usize]
    }

    /// Returns the narrowest scope that a serial order must respect to prove this level.
    pub(crate) fn scope_of_proof(self) -> CycleScope {
        let proves = |scope: &CycleScope| Self::serial(*scope).implies(self);
        [Dependencies, SessionOrder].into_iter().find(proves).unwrap_or(RealTimeOrder)
    }

    /// Weakens the level for a history without timestamps, replacing real-time order with session order.
    pub(crate) fn without_real_time(self) -> Self {
        let is_left = |level: &Self| level.scope() == SessionOrder && level.base() == self.base();
        match self.scope() {
            RealTimeOrder => Self::all().find(is_left).unwrap_or(Self::serial(SessionOrder)),
            Dependencies | SessionOrder => self,
        }
    }
}

impl From<IsolationLevel> for ConsistencyLevel {
    fn from(level: IsolationLevel) -> Self {
        Self(level as usize)
    }
}

impl fmt::Debug for ConsistencyLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConsistencyLevel({self})")
    }
}

impl fmt::Display for ConsistencyLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for ConsistencyLevel {
    type Err = UnknownName;

    /// Parses a level name, ignoring case. Also accepts Elle keywords such as `:PL-2+`.
    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let name = text.strip_prefix(':').unwrap_or(text).to_lowercase();
        let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name.as_str(), |(_, name)| name);
        let unknown = || UnknownName::new("level", text, &Self::all().map(Self::name).collect::<Vec<_>>());
        Self::all().find(|level| level.name() == name).ok_or_else(unknown)
    }
}

impl Serialize for ConsistencyLevel {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for ConsistencyLevel {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_isolation_level_converts_to_its_row_of_the_table() {
        for released in IsolationLevel::ALL {
            let level = ConsistencyLevel::from(released);
            assert_eq!((level.base(), level.isolation_level()), (released, Some(released)));
            assert_eq!(serde_json::to_value(released).unwrap(), level.name());
            for weaker in IsolationLevel::ALL {
                assert_eq!(level.implies(weaker.into()), released.implies(weaker), "{released}, {weaker}");
            }
        }
    }
}
