//! Isolation levels, the anomalies of transactions, and which anomaly violates which level.
//!
//! Two definitions are in use. Adya ("Weak Consistency", MIT 1999) forbids anomalies, which have the names that Elle prints
//! here (Kingsbury and Alvaro, VLDB 2020). Biswas and Enea ("On the Complexity of Checking Transactional Consistency", OOPSLA
//! 2019) say which transactions a read must not miss, and also count the order in which a process issued its transactions. Where
//! they differ, the name of a level says it. Transactions name their keys. A list is a value like any other: a read of it
//! observes the transaction that appended its last element.
//!
//! | level | definition | forbids, beside what the weaker levels forbid |
//! |---|---|---|
//! | read-uncommitted | Adya, PL-1 | G0; elements that no transaction wrote, or that a list holds too often |
//! | read-committed | Adya, PL-2 | G1a, G1b, G1c; lists that contradict each other |
//! | monotonic-reads | Terry and others | a read of a key misses what its process observed of the key before |
//! | monotonic-writes | Terry and others | the writes of a process change places |
//! | read-your-writes | Terry and others | a read misses the last write of its process to the key |
//! | writes-follow-reads | Terry and others | a write comes before what its process had observed |
//! | biswas-enea-read-committed | Biswas and Enea | a read misses a transaction that its own transaction has observed before |
//! | read-atomic | Bailis and others | reads that contradict their own transaction; fractured reads |
//! | biswas-enea-read-atomic | Biswas and Enea | also: a read misses an earlier transaction of its process |
//! | causal | Biswas and Enea | a read misses a transaction that led to it, over processes and reads |
//! | snapshot-isolation | Adya | G-single, G-nonadjacent, lost updates |
//! | repeatable-read, serializable | Adya | G2-item, so every cycle of dependencies (the two differ only for predicates) |
//! | strong-session-serializable | | cycles of dependencies and session order (`-process`) |
//! | strict-serializable | | cycles of dependencies, session order and real-time order (`-realtime`) |
//!
//! The four session guarantees are those of Terry and others ("Session Guarantees for Weakly Consistent Replicated Data", PDIS
//! 1994), on top of read committed. Read atomic is from Bailis and others ("Scalable Atomic Visibility with RAMP Transactions",
//! SIGMOD 2014). [`ConsistencyLevel`] has these levels and the further ones that Elle names. An [`IsolationLevel`] names one of
//! those in the table, and converts to it.

mod level;
mod statuses;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::quote::UnknownName;
pub use level::ConsistencyLevel;
pub use statuses::LevelStatuses;

/// An isolation level that a history of transactions can be checked against. No level is weaker than one before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IsolationLevel {
    /// The writes of two transactions are never interleaved (PL-1).
    ReadUncommitted,
    /// Transactions read committed values only, and no two depend on each other (PL-2).
    ReadCommitted,
    /// Read committed, and what a process observes of a key never goes back.
    MonotonicReads,
    /// Read committed, and the writes of a process keep their order.
    MonotonicWrites,
    /// Read committed, and a process observes its own writes.
    ReadYourWrites,
    /// Read committed, and the writes of a process are ordered after the writes that it has read.
    WritesFollowReads,
    /// Read committed as Biswas and Enea define it: a transaction that has observed another one misses none of its writes
    /// from then on. The order in which a process issued its transactions counts.
    BiswasEneaReadCommitted,
    /// A transaction reads its own writes, and all or none of the writes of another transaction.
    ReadAtomic,
    /// Read atomic as Biswas and Enea define it: a process also observes its own earlier transactions.
    BiswasEneaReadAtomic,
    /// A transaction observes all that led to what it observes, and to its process.
    Causal,
    /// Each transaction reads from one snapshot, and of two concurrent transactions only one writes a key.
    SnapshotIsolation,
    /// No transaction overwrites a value that another one read before that other one is done (PL-2.99).
    RepeatableRead,
    /// A serial order explains all reads (PL-3).
    Serializable,
    /// A serial order that keeps session order explains all reads.
    StrongSessionSerializable,
    /// A serial order that keeps real-time order explains all reads.
    #[default]
    StrictSerializable,
}

impl IsolationLevel {
    /// All levels. None is weaker than one before it.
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

    /// Returns the level's name, as printed and as read from the command line.
    pub fn name(self) -> &'static str {
        ConsistencyLevel::from(self).name()
    }

    /// Returns a description of the level in one line, with the source of its definition.
    pub fn description(self) -> &'static str {
        ConsistencyLevel::from(self).description()
    }

    /// Returns true if a commit order decides the level: an order of the transactions that says which versions a read may
    /// observe, although the transactions need not run in that order.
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

    /// Returns true if every history of this level also has the level `weaker`. A level implies itself. Snapshot
    /// isolation and repeatable read do not imply each other.
    #[inline]
    pub fn implies(self, weaker: Self) -> bool {
        IMPLIED[self as usize] & (1 << weaker as u32) != 0
    }
}

/// For each level, the set of those that it implies. Checks ask for it at every read.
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
    /// Also session order: the order in which one process issued its transactions.
    SessionOrder,
    /// Also real-time order: one transaction finished before the other began.
    RealTimeOrder,
}

/// An anomaly of a history of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// A list holds an element more often than it was appended.
    DuplicateElements,
    /// A read observed a value that no transaction wrote.
    PhantomElement,
    /// A read observed a value that an aborted transaction wrote.
    AbortedRead,
    /// A read observed a state from the middle of another transaction.
    IntermediateRead,
    /// A committed append stands behind the append of an aborted transaction.
    DirtyUpdate,
    /// Two reads observed lists of which neither is a prefix of the other.
    IncompatibleOrder,
    /// A transaction observed a value that it wrote only later.
    FutureRead,
    /// Committed appends changed their places in a list, whatever was undone.
    RewrittenList,
    /// The reads of a transaction contradict its own earlier reads and writes.
    Internal,
    /// A read missed a write that this level lets no such read miss, or would do so in every order of the transactions.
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

    /// Returns the kinds of edges that the anomaly needs. An anomaly without a cycle needs none beyond dependencies.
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

    /// Returns the same anomaly among dependencies alone.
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
