//! Shrinking budgets in wall time, CPU time or runs. The last two make the result independent of machine load.

use std::str::FromStr;
use std::time::Duration;

use crate::clocks::Stopwatch;
use crate::experiment::TestedSystem;

/// The default budgets for programs, whose runs take seconds, and for all other systems.
const OF_PROGRAMS: ShrinkLimit = ShrinkLimit::Cpu(Duration::from_secs(40));
const USUAL: ShrinkLimit = ShrinkLimit::Wall(Duration::from_secs(20));

/// The budget for shrinking a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShrinkLimit {
    Wall(Duration),
    /// The total CPU time of all runs, including their child processes.
    Cpu(Duration),
    Runs(u64),
}

/// The time and runs that shrinking has used so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Effort {
    pub wall: Duration,
    pub cpu: Duration,
    pub runs: u64,
}

impl Effort {
    /// Returns the effort since `stopwatch` started. `before` is the system's run count and CPU time at that point.
    pub fn since(system: &TestedSystem, before: (u64, Duration), stopwatch: Stopwatch) -> Self {
        let (runs, cpu) = system.usage();
        Self { wall: stopwatch.wall(), cpu: cpu - before.1, runs: runs - before.0 }
    }
}

impl ShrinkLimit {
    /// Returns the default budget for a system.
    pub fn usual(system: &TestedSystem) -> Self {
        if system.has_programs() { OF_PROGRAMS } else { USUAL }
    }

    /// Returns the percentage of this budget that `effort` uses, capped at 100.
    pub fn percent(self, effort: Effort) -> u64 {
        let (used, all) = match self {
            Self::Wall(time) => (effort.wall.as_micros(), time.as_micros()),
            Self::Cpu(time) => (effort.cpu.as_micros(), time.as_micros()),
            Self::Runs(runs) => (effort.runs.into(), runs.into()),
        };
        (used * 100).checked_div(all).and_then(|percent| percent.try_into().ok()).unwrap_or(100).min(100)
    }

    /// Returns the budget that remains after `effort`.
    pub fn after(self, effort: Effort) -> Self {
        match self {
            Self::Wall(time) => Self::Wall(time.saturating_sub(effort.wall)),
            Self::Cpu(time) => Self::Cpu(time.saturating_sub(effort.cpu)),
            Self::Runs(runs) => Self::Runs(runs.saturating_sub(effort.runs)),
        }
    }
}

impl FromStr for ShrinkLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = |text: &str| humantime::parse_duration(text.trim()).map_err(|error| error.to_string());
        let limit = match (text.strip_suffix("runs"), text.strip_suffix("-cpu")) {
            (Some(runs), _) => runs.trim().parse().map(Self::Runs).map_err(|error| error.to_string()),
            (_, Some(text)) => time(text).map(Self::Cpu),
            _ => time(text).map(Self::Wall),
        };
        limit.map_err(|error| {
            format!("{error}; expected a time such as 10s or 40s-cpu, or runs such as 100runs")
        })
    }
}
