//! Isolation levels, transaction anomalies, and which anomalies each level forbids.
//!
//! Two families of definitions are supported. Adya ("Weak Consistency", MIT 1999) defines levels by forbidden
//! anomalies, named here as in Elle (Kingsbury and Alvaro, VLDB 2020). Biswas and Enea ("On the Complexity of Checking
//! Transactional Consistency", OOPSLA 2019) define which transactions a read must not miss, and also take session order
//! into account. Where the two differ, the level's name says which applies. Transactions access explicit keys. A list
//! is treated like any other value: reading it observes the transaction that appended its last element.
//!
//! | level | definition | forbids, in addition to what weaker levels forbid |
//! |---|---|---|
//! | read-uncommitted | Adya, PL-1 | G0; elements that no transaction wrote, or that are duplicated in a list |
//! | read-committed | Adya, PL-2 | G1a, G1b, G1c; lists that contradict each other |
//! | monotonic-reads | Terry et al. | a read misses what its process previously observed for the key |
//! | monotonic-writes | Terry et al. | a process's writes are reordered |
//! | read-your-writes | Terry et al. | a read misses its process's last write to the key |
//! | writes-follow-reads | Terry et al. | a write is ordered before what its process had observed |
//! | biswas-enea-read-committed | Biswas and Enea | a read misses a transaction that its own transaction already observed |
//! | read-atomic | Bailis et al. | reads that contradict their own transaction; fractured reads |
//! | biswas-enea-read-atomic | Biswas and Enea | also: a read misses an earlier transaction of its process |
//! | causal | Biswas and Enea | a read misses a transaction that precedes it via session order and reads |
//! | snapshot-isolation | Adya | G-single, G-nonadjacent, lost updates |
//! | repeatable-read, serializable | Adya | G2-item, and thus every dependency cycle (the two differ only for predicates) |
//! | strong-session-serializable | | cycles of dependencies and session order (`-process`) |
//! | strict-serializable | | cycles of dependencies, session order and real-time order (`-realtime`) |
//!
//! The four session guarantees follow Terry et al. ("Session Guarantees for Weakly Consistent Replicated Data", PDIS
//! 1994), on top of read committed. Read atomic follows Bailis et al. ("Scalable Atomic Visibility with RAMP
//! Transactions", SIGMOD 2014). [`ConsistencyLevel`] covers these levels plus the others that Elle defines.
//! [`IsolationLevel`] covers only the table, and converts to `ConsistencyLevel`.

mod level;
mod statuses;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::quote::UnknownName;
pub use level::ConsistencyLevel;
pub use statuses::LevelStatuses;

/// An isolation level that a transaction history can be checked against. Each level is declared after all weaker
/// levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IsolationLevel {
    /// The writes of two transactions are never interleaved (PL-1).
    ReadUncommitted,
    /// Transactions read committed values only, and no two depend on each other (PL-2).
    ReadCommitted,
    /// Read committed, and a process's reads of a key never go back to an older version.
    MonotonicReads,
    /// Read committed, and a process's writes are applied in order.
    MonotonicWrites,
    /// Read committed, and a process observes its own writes.
    ReadYourWrites,
    /// Read committed, and the writes of a process are ordered after the writes that it has read.
    WritesFollowReads,
    /// Read committed as defined by Biswas and Enea: once a transaction has observed another, it misses none of that
    /// transaction's writes. Session order is taken into account.
    BiswasEneaReadCommitted,
    /// A transaction reads its own writes, and all or none of the writes of another transaction.
    ReadAtomic,
    /// Read atomic as Biswas and Enea define it: a process also observes its own earlier transactions.
    BiswasEneaReadAtomic,
    /// A transaction observes everything that causally precedes it, through reads or session order.
    Causal,
    /// Each transaction reads from one snapshot, and concurrent transactions never write the same key.
    SnapshotIsolation,
    /// A value read by a transaction is not overwritten by another until the reader finishes (PL-2.99).
    RepeatableRead,
    /// A serial order explains all reads (PL-3).
    Serializable,
    /// A serial order that respects session order explains all reads.
    StrongSessionSerializable,
    /// A serial order that respects real-time order explains all reads.
    #[default]
    StrictSerializable,
}

impl IsolationLevel {
    /// All levels, each listed after the levels weaker than it.
    pub const ALL: [Self; 15] = [
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::MonotonicReads,
        Self::MonotonicWrites,
        Self::ReadYourWrites,
        Self::WritesFollowReads,
        Self::BiswasEneaReadCommitted,
        Self::ReadAtomic,
        Self::BiswasEneaReadAtomic,
        Self::Causal,
        Self::SnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::StrongSessionSerializable,
        Self::StrictSerializable,
    ];

    /// Returns the level's name, as used in output and on the command line.
    pub fn name(self) -> &'static str {
        ConsistencyLevel::from(self).name()
    }

    /// Returns a one-line description of the level, including the source of its definition.
    pub fn description(self) -> &'static str {
        ConsistencyLevel::from(self).description()
    }

    /// Returns true if the level is defined by a commit order: an order that determines which versions a read may
    /// observe, although the transactions need not execute in that order.
    pub fn has_commit_order(self) -> bool {
        self <= Self::Causal
    }

    /// Returns the strongest levels that are weaker than this one.
    const fn next_weaker(self) -> &'static [Self] {
        match self {
            Self::ReadUncommitted => &[],
            Self::ReadCommitted => &[Self::ReadUncommitted],
            Self::MonotonicReads
            | Self::MonotonicWrites
            | Self::ReadYourWrites
            | Self::WritesFollowReads
            | Self::ReadAtomic => &[Self::ReadCommitted],
            Self::BiswasEneaReadCommitted => &[Self::MonotonicWrites, Self::WritesFollowReads],
            Self::BiswasEneaReadAtomic => {
                &[Self::BiswasEneaReadCommitted, Self::ReadAtomic, Self::ReadYourWrites]
            }
            Self::Causal => &[Self::BiswasEneaReadAtomic, Self::MonotonicReads],
            Self::SnapshotIsolation | Self::RepeatableRead => &[Self::ReadAtomic],
            Self::Serializable => &[Self::SnapshotIsolation, Self::RepeatableRead],
            Self::StrongSessionSerializable => &[Self::Serializable, Self::Causal],
            Self::StrictSerializable => &[Self::StrongSessionSerializable],
        }
    }

    /// Returns true if every history that satisfies this level also satisfies `weaker`. A level implies itself.
    /// Snapshot isolation and repeatable read are incomparable.
    #[inline]
    pub fn implies(self, weaker: Self) -> bool {
        IMPLIED[self as usize] & (1 << weaker as u32) != 0
    }
}

/// For each level, a bit set of the levels it implies. Precomputed because checks query it on every read.
const IMPLIED: [u32; IsolationLevel::ALL.len()] = {
    let (mut implied, mut level) = ([0; IsolationLevel::ALL.len()], 0);
    while level < implied.len() {
        let (mut weaker, own) =
            (IsolationLevel::ALL[level].next_weaker(), IsolationLevel::ALL[level] as usize);
        implied[own] = 1 << own;
        while let [next, others @ ..] = weaker {
            assert!(implied[*next as usize] != 0, "weaker levels come first");
            implied[own] |= implied[*next as usize];
            weaker = others;
        }
        level += 1;
    }
    implied
};

impl fmt::Display for IsolationLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for IsolationLevel {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let level = name.parse().ok().and_then(ConsistencyLevel::isolation_level);
        level.ok_or_else(|| UnknownName::new("level", name, &Self::ALL.map(Self::name)))
    }
}

static LEVELS: [IsolationLevel; IsolationLevel::ALL.len()] = IsolationLevel::ALL;

/// The kinds of edges that a cycle of transactions may use. Each scope includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleScope {
    /// Dependencies alone: write dependencies, read dependencies and anti-dependencies.
    Dependencies,
    /// Dependencies plus session order, the order in which a process issued its transactions.
    SessionOrder,
    /// Dependencies and session order plus real-time order: one transaction finished before the other began.
    RealTimeOrder,
}

/// An anomaly in a transaction history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// An element appears in a list more times than it was appended.
    DuplicateElements,
    /// A read observed a value that no transaction wrote.
    PhantomElement,
    /// A read observed a value that an aborted transaction wrote.
    AbortedRead,
    /// A read observed an intermediate state of another transaction.
    IntermediateRead,
    /// A committed append follows an aborted transaction's append in a list.
    DirtyUpdate,
    /// Two reads observed lists where neither is a prefix of the other.
    IncompatibleOrder,
    /// A transaction observed a value that it wrote only later.
    FutureRead,
    /// Committed appends were reordered in a list, in a way that no rollback explains.
    RewrittenList,
    /// A transaction's reads contradict its own earlier reads and writes.
    Internal,
    /// A read missed a write that this level requires it to see, or would miss one in every transaction order.
    MissedWrite(IsolationLevel),
    /// Two transactions read the same version of a key, and both overwrote it.
    LostUpdate,
    /// No read observed a committed append, not even one that began after the append had finished.
    LostAppend(CycleScope),
    /// A cycle of write dependencies only.
    G0(CycleScope),
    /// A cycle of write and read dependencies.
    G1c(CycleScope),
    /// A cycle with exactly one anti-dependency.
    GSingle(CycleScope),
    /// A cycle with several anti-dependencies, no two of them adjacent.
    GNonadjacent(CycleScope),
    /// Any other cycle with anti-dependencies.
    G2Item(CycleScope),
    /// No cycle was found, but a search tried every serial order and none explains the reads.
    NoSerialOrder(CycleScope),
}

impl Anomaly {
    /// Returns the anomaly's name as Elle prints it.
    pub fn name(self) -> &'static str {
        match self {
            Self::DuplicateElements => "duplicate-elements",
            Self::PhantomElement => "phantom-element",
            Self::AbortedRead => "G1a",
            Self::IntermediateRead => "G1b",
            Self::DirtyUpdate => "dirty-update",
            Self::IncompatibleOrder => "incompatible-order",
            Self::FutureRead => "future-read",
            Self::RewrittenList => "rewritten-list",
            Self::Internal => "internal",
            Self::MissedWrite(level) => match level {
                IsolationLevel::MonotonicReads => "non-monotonic-read",
                IsolationLevel::MonotonicWrites => "non-monotonic-write",
                IsolationLevel::ReadYourWrites => "missed-own-write",
                IsolationLevel::WritesFollowReads => "write-before-read",
                IsolationLevel::BiswasEneaReadCommitted => "non-monotonic-view",
                IsolationLevel::ReadAtomic => "fractured-read",
                IsolationLevel::BiswasEneaReadAtomic => "fractured-session",
                IsolationLevel::Causal => "missed-cause",
                _ => "missed-write",
            },
            Self::LostUpdate => "lost-update",
            Self::LostAppend(_) => "lost-append",
            Self::G0(scope) => ["G0", "G0-process", "G0-realtime"][scope as usize],
            Self::G1c(scope) => ["G1c", "G1c-process", "G1c-realtime"][scope as usize],
            Self::GSingle(scope) => ["G-single", "G-single-process", "G-single-realtime"][scope as usize],
            Self::GNonadjacent(scope) => {
                ["G-nonadjacent", "G-nonadjacent-process", "G-nonadjacent-realtime"][scope as usize]
            }
            Self::G2Item(scope) => ["G2-item", "G2-item-process", "G2-item-realtime"][scope as usize],
            Self::NoSerialOrder(scope) => {
                ["no-serial-order", "no-serial-order-process", "no-serial-order-realtime"][scope as usize]
            }
        }
    }

    /// Returns the edge kinds that the anomaly involves. Non-cyclic anomalies involve only dependencies.
    fn scope(self) -> CycleScope {
        match self {
            Self::LostAppend(scope)
            | Self::G0(scope)
            | Self::G1c(scope)
            | Self::GSingle(scope)
            | Self::GNonadjacent(scope)
            | Self::G2Item(scope)
            | Self::NoSerialOrder(scope) => scope,
            _ => CycleScope::Dependencies,
        }
    }

    /// Returns the same anomaly with its scope reset to dependencies only.
    fn without_scope(mut self) -> Self {
        if let Self::LostAppend(scope)
        | Self::G0(scope)
        | Self::G1c(scope)
        | Self::GSingle(scope)
        | Self::GNonadjacent(scope)
        | Self::G2Item(scope)
        | Self::NoSerialOrder(scope) = &mut self
        {
            *scope = CycleScope::Dependencies;
        }
        self
    }

    /// Returns the weakest levels that forbid the anomaly.
    pub fn forbidden_by(self) -> &'static [IsolationLevel] {
        match self.scope() {
            CycleScope::RealTimeOrder => &[IsolationLevel::StrictSerializable],
            CycleScope::SessionOrder => &[IsolationLevel::StrongSessionSerializable],
            CycleScope::Dependencies => match self {
                Self::DuplicateElements
                | Self::PhantomElement
                | Self::FutureRead
                | Self::RewrittenList
                | Self::G0(_) => &[IsolationLevel::ReadUncommitted],
                Self::AbortedRead
                | Self::IntermediateRead
                | Self::DirtyUpdate
                | Self::IncompatibleOrder
                | Self::G1c(_) => &[IsolationLevel::ReadCommitted],
                Self::Internal => &[IsolationLevel::ReadAtomic],
                Self::MissedWrite(level) => std::slice::from_ref(&LEVELS[level as usize]),
                Self::LostUpdate | Self::GSingle(_) | Self::GNonadjacent(_) | Self::LostAppend(_) => {
                    &[IsolationLevel::SnapshotIsolation, IsolationLevel::RepeatableRead]
                }
                Self::G2Item(_) | Self::NoSerialOrder(_) => &[IsolationLevel::RepeatableRead],
            },
        }
    }

    /// Returns true if a history with this anomaly violates the level.
    pub fn violates(self, level: IsolationLevel) -> bool {
        self.forbidden_by().iter().any(|weakest| level.implies(*weakest))
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The result of checking a history against one isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LevelStatus {
    /// The transactions satisfy the isolation level.
    Holds,
    /// The level is undecided: the version order is not fully known, or a bound was reached.
    Unknown,
    /// The history violates this level.
    Violated,
}
