//! The result of a check for every level: which ones hold, which are violated, and which stay undecided.

use std::fmt;

use super::{Anomaly, IsolationLevel, Level, LevelStatus};

/// The result of checking a history against every isolation level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelStatuses {
    statuses: [LevelStatus; Level::COUNT],
    /// The level that was asked for. The text names it, and else only levels that are an [`IsolationLevel`].
    pub(crate) asked: Level,
}

impl LevelStatuses {
    /// Returns statuses in which every level is undecided.
    pub(crate) fn unknown(asked: Level) -> Self {
        Self { statuses: [LevelStatus::Unknown; Level::COUNT], asked }
    }

    /// Returns the status of one level.
    pub fn status(&self, level: IsolationLevel) -> LevelStatus {
        self.of(level.into())
    }

    /// Returns the status of any level, also of one that is no [`IsolationLevel`].
    pub fn of(&self, level: Level) -> LevelStatus {
        self.statuses[level.index()]
    }

    /// Marks every level that an anomaly violates.
    pub(crate) fn mark_violated(&mut self, anomaly: Anomaly) {
        for level in Level::all().filter(|level| level.forbids(anomaly)) {
            self.statuses[level.index()] = LevelStatus::Violated;
        }
    }

    /// Marks a level that does not hold, and every level that implies it.
    pub(crate) fn mark_broken(&mut self, weak: Level) {
        for level in Level::all().filter(|level| level.implies(weak)) {
            self.statuses[level.index()] = LevelStatus::Violated;
        }
    }

    /// Marks a level that holds, and every level that it implies.
    pub(crate) fn mark_held(&mut self, strong: Level) {
        for level in Level::all().filter(|level| strong.implies(*level)) {
            assert!(self.of(level) != LevelStatus::Violated, "{level} is violated, so {strong} cannot hold");
            self.statuses[level.index()] = LevelStatus::Holds;
        }
    }

    /// Returns the strongest levels that hold; several if they are not comparable.
    pub fn strongest_held(&self) -> Vec<IsolationLevel> {
        self.extremes(LevelStatus::Holds, None).into_iter().map(Level::base).collect()
    }

    /// Returns the weakest levels that are violated; several if they are not comparable.
    pub fn weakest_violated(&self) -> Vec<IsolationLevel> {
        self.extremes(LevelStatus::Violated, None).into_iter().map(Level::base).collect()
    }

    /// Returns the strongest levels that hold or the weakest that are violated, among all of [`IsolationLevel`] and `also`.
    fn extremes(&self, status: LevelStatus, also: Option<Level>) -> Vec<Level> {
        let is_candidate = |level: &Level| Level::from(level.base()) == *level || also == Some(*level);
        let all: Vec<Level> =
            Level::all().filter(is_candidate).filter(|level| self.of(*level) == status).collect();
        let exceeds = |other: Level, level: Level| match status {
            LevelStatus::Holds => other.implies(level),
            LevelStatus::Violated | LevelStatus::Unknown => level.implies(other),
        };
        let is_exceeded = |level: Level| all.iter().any(|other| *other != level && exceeds(*other, level));
        all.iter().copied().filter(|level| !is_exceeded(*level)).collect()
    }
}

impl fmt::Display for LevelStatuses {
    /// Writes `serializable holds; strict-serializable does not`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names =
            |levels: &[Level]| levels.iter().map(|level| level.name()).collect::<Vec<_>>().join(" and ");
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
