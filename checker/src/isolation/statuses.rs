//! Per-level check results: which levels hold, which are violated, and which are undecided.

use std::fmt;

use super::{Anomaly, ConsistencyLevel, IsolationLevel, LevelStatus};

/// The result of checking a history against every isolation level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelStatuses {
    statuses: [LevelStatus; ConsistencyLevel::COUNT],
    /// The requested level. `Display` considers only this level and the [`IsolationLevel`] variants.
    pub(crate) asked: ConsistencyLevel,
}

impl LevelStatuses {
    /// Returns statuses in which every level is undecided.
    pub(crate) fn unknown(asked: ConsistencyLevel) -> Self {
        Self { statuses: [LevelStatus::Unknown; ConsistencyLevel::COUNT], asked }
    }

    /// Returns the status of one level.
    pub fn status(&self, level: IsolationLevel) -> LevelStatus {
        self.status_of(level.into())
    }

    /// Returns the status of any level, including those that are not an [`IsolationLevel`].
    pub fn status_of(&self, level: ConsistencyLevel) -> LevelStatus {
        self.statuses[level.index()]
    }

    /// Marks every level that forbids `anomaly` as violated.
    pub(crate) fn mark_violated(&mut self, anomaly: Anomaly) {
        for level in ConsistencyLevel::all().filter(|level| level.forbids(anomaly)) {
            self.statuses[level.index()] = LevelStatus::Violated;
        }
    }

    /// Marks `weak` and every level that implies it as violated.
    pub(crate) fn mark_broken(&mut self, weak: ConsistencyLevel) {
        for level in ConsistencyLevel::all().filter(|level| level.implies(weak)) {
            self.statuses[level.index()] = LevelStatus::Violated;
        }
    }

    /// Marks `strong` and every level that it implies as holding.
    pub(crate) fn mark_held(&mut self, strong: ConsistencyLevel) {
        for level in ConsistencyLevel::all().filter(|level| strong.implies(*level)) {
            assert!(
                self.status_of(level) != LevelStatus::Violated,
                "{level} is violated, so {strong} cannot hold"
            );
            self.statuses[level.index()] = LevelStatus::Holds;
        }
    }

    /// Returns the strongest levels that hold; several if they are not comparable.
    pub fn strongest_held(&self) -> Vec<IsolationLevel> {
        self.extremes(LevelStatus::Holds, None).into_iter().map(ConsistencyLevel::base).collect()
    }

    /// Returns the weakest levels that are violated; several if they are not comparable.
    pub fn weakest_violated(&self) -> Vec<IsolationLevel> {
        self.extremes(LevelStatus::Violated, None).into_iter().map(ConsistencyLevel::base).collect()
    }

    /// Returns the strongest levels that hold or the weakest that are violated, among the [`IsolationLevel`] variants
    /// and `also`.
    fn extremes(&self, status: LevelStatus, also: Option<ConsistencyLevel>) -> Vec<ConsistencyLevel> {
        let is_candidate =
            |level: &ConsistencyLevel| level.isolation_level().is_some() || also == Some(*level);
        let all: Vec<ConsistencyLevel> = ConsistencyLevel::all()
            .filter(is_candidate)
            .filter(|level| self.status_of(*level) == status)
            .collect();
        let exceeds = |other: ConsistencyLevel, level: ConsistencyLevel| match status {
            LevelStatus::Holds => other.implies(level),
            LevelStatus::Violated | LevelStatus::Unknown => level.implies(other),
        };
        let is_exceeded =
            |level: ConsistencyLevel| all.iter().any(|other| *other != level && exceeds(*other, level));
        all.iter().copied().filter(|level| !is_exceeded(*level)).collect()
    }
}

impl fmt::Display for LevelStatuses {
    /// Formats a summary such as `serializable holds; strict-serializable does not`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = |levels: &[ConsistencyLevel]| {
            levels.iter().map(|level| level.name()).collect::<Vec<_>>().join(" and ")
        };
        let [held, violated] =
            [LevelStatus::Holds, LevelStatus::Violated].map(|status| self.extremes(status, Some(self.asked)));
        let do_not = if violated.len() > 1 { "do not" } else { "does not" };
        let holds = if held.len() > 1 { "hold" } else { "holds" };
        match (held.as_slice(), violated.as_slice()) {
            ([], []) => f.write_str("no level could be decided"),
            ([], _) => write!(f, "{} {do_not} hold", names(&violated)),
            (_, []) => write!(f, "{} {holds}", names(&held)),
            _ => write!(f, "{} {holds}; {} {do_not}", names(&held), names(&violated)),
        }
    }
}
