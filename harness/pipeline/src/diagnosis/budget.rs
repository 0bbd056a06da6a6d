//! The budget of a diagnosis, in wall time, CPU time or runs. The last two do not depend on machine load.

use std::str::FromStr;
use std::sync::OnceLock;
use std::time::Duration;

use crate::clocks::Stopwatch;
use crate::experiment::Experiment;
use crate::shrink::PlanSize;

/// The default limit for programs: this much CPU time, or that of this many failing runs if that is more.
const CPU_LIMIT: (Duration, u32) = (Duration::from_secs(40), 12);
/// The part of the default limit that programs get once their plan is small, in the same form.
const POLISHING: (Duration, u32) = (Duration::from_secs(2), 2);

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

/// Measures the runs of one diagnosis against its limits.
pub(super) struct Budget {
    pub(super) limit: ShrinkLimit,
    /// A lower limit for work that only improves a small plan and its explanation.
    polishing: Option<Duration>,
    /// The CPU time that had been used when the plan became small.
    small_at: OnceLock<Duration>,
    wall_max: Option<Duration>,
    stopwatch: Stopwatch,
    /// Runs the plans, and counts only the runs of this diagnosis.
    pub(super) experiment: Experiment,
}

impl Budget {
    /// Starts a budget. `run_time` is the CPU time of the failing run.
    pub(super) fn start(
        experiment: Experiment,
        limit: Option<ShrinkLimit>,
        wall_max: Option<Duration>,
        run_time: Duration,
    ) -> Self {
        let scaled = |(time, runs): (Duration, u32)| time.max(run_time * runs);
        let (limit, polishing) = match limit {
            None if experiment.system().has_programs() => {
                (ShrinkLimit::Cpu(scaled(CPU_LIMIT)), Some(scaled(POLISHING)))
            }
            _ => (limit.unwrap_or(ShrinkLimit::USUAL), None),
        };
        Self {
            limit,
            polishing,
            small_at: OnceLock::new(),
            wall_max,
            stopwatch: Stopwatch::start(),
            experiment,
        }
    }

    pub(super) fn effort(&self) -> Effort {
        let (runs, cpu) = self.experiment.usage();
        Effort { wall: self.stopwatch.wall(), cpu, runs }
    }

    /// Returns the used percentage of the strictest limit that `applies` accepts.
    pub(super) fn percent(&self, applies: impl Fn(&ShrinkLimit) -> bool) -> u64 {
        let limits = [self.limit].into_iter().chain(self.wall_max.map(ShrinkLimit::Wall)).filter(applies);
        limits.map(|limit| limit.percent(self.effort())).max().unwrap_or(0)
    }

    /// Returns true if one more run of the average cost would end within a limit on time.
    pub(super) fn has_room_for_a_run(&self) -> bool {
        let Effort { wall, cpu, runs } = self.effort();
        let next = |time: Duration| time + time / u32::try_from(runs.max(1)).unwrap_or(u32::MAX);
        self.limit.percent(Effort { wall: next(wall), cpu: next(cpu), runs: 0 }) < 100
    }

    pub(super) fn note_size(&self, size: PlanSize) {
        if size.is_readable() {
            self.small_at.get_or_init(|| self.effort().cpu);
        }
    }

    pub(super) fn has_small_plan(&self) -> bool {
        self.small_at.get().is_some()
    }

    /// Returns true once a small plan has had its share of the default budget.
    pub(super) fn is_polished(&self) -> bool {
        self.polishing
            .zip(self.small_at.get())
            .is_some_and(|(time, since)| self.effort().cpu >= *since + time)
    }
}

impl ShrinkLimit {
    /// The default for systems other than programs.
    pub const USUAL: Self = Self::Wall(Duration::from_secs(20));

    /// Returns one of `parts` equal parts of this budget.
    pub fn divided(self, parts: u32) -> Self {
        match self {
            Self::Wall(time) => Self::Wall(time / parts),
            Self::Cpu(time) => Self::Cpu(time / parts),
            Self::Runs(runs) => Self::Runs(runs.div_ceil(parts.into())),
        }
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
