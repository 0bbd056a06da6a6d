//! The budget of a diagnosis, in wall time, CPU time or runs. The last two do not depend on machine load.

use std::fmt;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use squall_report::{FAULTS_FEW, PlanSize};

use super::DiagnosisOptions;
use crate::clocks::Stopwatch;
use crate::experiment::Experiment;
use crate::explanation::CONFIRMATION_RUNS;
use crate::shrink::RUNS_MAX;

/// The default limit for programs: this much CPU time, or that of this many failing runs if that is more.
const CPU_LIMIT: (Duration, u32) = (Duration::from_secs(40), 12);
/// The part of the default limit that programs get once their plan is small, in the same form.
const POLISHING: (Duration, u32) = (Duration::from_secs(2), 2);
/// The part that a nearly small plan gets for removing each further fault. It may need all of them, and would then spend
/// the whole limit on proving that.
const PER_FAULT: (Duration, u32) = (Duration::from_secs(10), 6);
/// The part that a plan with few faults gets for removing one, or a tenth of its operations. A failure that needs a long
/// log would otherwise spend the whole limit on removing none. Asking for more stops plans whose cause is confirmed only
/// once they are small.
const PER_PROGRESS: (Duration, u32) = (Duration::from_secs(10), 12);
/// The runs that shrinking leaves for counterfactual runs: one confirmation, and the suspects that are refuted first.
const RESERVED_RUNS: u32 = CONFIRMATION_RUNS + 9;

/// The budget for shrinking a failure and testing its suspected causes.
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
    /// The CPU time of the failing run, if the limit is the default for programs. Work that only improves a small plan
    /// and its explanation then has a lower limit.
    run_time: Option<Duration>,
    /// The size at which that lower limit was last set, and the CPU time at which it is reached.
    polishing: Mutex<Option<(PlanSize, Duration)>>,
    wall_max: Option<Duration>,
    share: Option<ShrinkLimit>,
    /// The runs that shrinking has made on several threads, and would not have made on one.
    speculative_runs: AtomicU64,
    stopwatch: Stopwatch,
    /// Runs the plans, and counts only the runs of this diagnosis.
    pub(super) experiment: Experiment,
}

impl Budget {
    /// Starts a budget. `run_time` is the CPU time of the failing run. The default is larger if it `has_suspects`.
    pub(super) fn start(
        experiment: Experiment,
        &DiagnosisOptions { limit, wall_max, share, .. }: &DiagnosisOptions<'_>,
        run_time: Duration,
        has_suspects: bool,
    ) -> Self {
        let is_default = limit.is_none() && experiment.system().has_programs();
        let runs = CPU_LIMIT.1 + if has_suspects { RESERVED_RUNS } else { 0 };
        let default = if is_default {
            ShrinkLimit::Cpu(scaled((CPU_LIMIT.0, runs), run_time))
        } else {
            ShrinkLimit::USUAL
        };
        let limit = limit.unwrap_or(default);
        // The steps divide the limit among themselves, so it must be the one that is reached first.
        let is_tighter = |share: &ShrinkLimit| share.is_zero() || share.time() < limit.time();
        Self {
            limit: share.filter(is_tighter).unwrap_or(limit),
            share,
            run_time: is_default.then_some(run_time),
            polishing: Mutex::new(None),
            wall_max,
            speculative_runs: AtomicU64::new(0),
            stopwatch: Stopwatch::start(),
            experiment,
        }
    }

    pub(super) fn effort(&self) -> Effort {
        let (runs, cpu) = self.experiment.usage();
        Effort {
            wall: self.stopwatch.wall(),
            cpu,
            runs: runs - self.speculative_runs.load(Ordering::Relaxed),
        }
    }

    /// Counts the runs so far as at most `runs`, so that the rest of the budget does not depend on the thread count.
    pub(super) fn recount(&self, runs: u64) {
        self.speculative_runs.store(self.experiment.usage().0.saturating_sub(runs), Ordering::Relaxed);
    }

    /// Returns the number of runs that shrinking may take. A limit on runs serves counterfactual runs first, if it can.
    /// A small plan of programs can have suspects that the original lacks, so a large limit always leaves room for them.
    pub(super) fn shrinking_runs(&self, has_suspects: bool) -> u64 {
        let (reserved, has_programs) = (u64::from(RESERVED_RUNS), self.experiment.system().has_programs());
        match self.limit {
            ShrinkLimit::Runs(runs) if has_suspects || has_programs && runs >= 3 * reserved => {
                runs.checked_sub(reserved).unwrap_or(runs)
            }
            ShrinkLimit::Runs(runs) => runs,
            ShrinkLimit::Wall(_) | ShrinkLimit::Cpu(_) => RUNS_MAX,
        }
    }

    /// Returns true if shrinking has had half of a limit on time, and the rest just suffices for counterfactual runs.
    pub(super) fn is_due_to_causes(&self) -> bool {
        let cost = self.average_cost().unwrap_or_default();
        !matches!(self.limit, ShrinkLimit::Runs(_))
            && self.limit.percent(self.effort()) >= 50
            && self.has_room_for(CONFIRMATION_RUNS, cost)
            && !self.has_room_for(RESERVED_RUNS, cost)
    }

    /// Returns the average CPU time of the runs so far, if there are any.
    pub(super) fn average_cost(&self) -> Option<Duration> {
        let (runs, cpu) = self.experiment.usage();
        cpu.checked_div(u32::try_from(runs).ok()?)
    }

    /// Returns true if the last of `count` runs that each take `cost` would start within the limit.
    pub(super) fn has_room_for(&self, count: u32, cost: Duration) -> bool {
        let (Effort { wall, cpu, runs }, before) = (self.effort(), count - 1);
        let time = cost * before;
        let effort = Effort { wall: wall + time, cpu: cpu + time, runs: runs + u64::from(before) };
        [self.limit].into_iter().chain(self.share).all(|limit| limit.percent(effort) < 100)
    }

    /// Returns the used percentage of the strictest limit that `applies` accepts.
    pub(super) fn percent(&self, applies: impl Fn(&ShrinkLimit) -> bool) -> u64 {
        let limits = [self.limit]
            .into_iter()
            .chain(self.share)
            .chain(self.wall_max.map(ShrinkLimit::Wall))
            .filter(applies);
        limits.map(|limit| limit.percent(self.effort())).max().unwrap_or(0)
    }

    /// Returns true if one more run of the average cost would end within a limit on time.
    pub(super) fn has_room_for_a_run(&self) -> bool {
        let Effort { wall, cpu, runs } = self.effort();
        let next = |time: Duration| time + time / u32::try_from(runs.max(1)).unwrap_or(u32::MAX);
        self.limit.percent(Effort { wall: next(wall), cpu: next(cpu), runs: 0 }) < 100
    }

    fn polishing(&self) -> MutexGuard<'_, Option<(PlanSize, Duration)>> {
        self.polishing.lock().expect("no panic while it is held")
    }

    /// Starts or restarts the lower limit, if a plan of this size has earned that.
    pub(super) fn note_size(&self, size: PlanSize) {
        let mut polishing = self.polishing();
        if let Some(part) = part_earned(polishing.map(|(earlier, _)| earlier), size) {
            *polishing = Some((size, self.effort().cpu + scaled(part, self.run_time.unwrap_or_default())));
        }
    }

    pub(super) fn has_small_plan(&self) -> bool {
        self.polishing().is_some_and(|(size, _)| size.is_readable())
    }

    /// Returns true once a plan with few faults has had its share of the default budget.
    pub(super) fn is_polished(&self) -> bool {
        self.run_time.is_some() && self.polishing().is_some_and(|(_, end)| self.effort().cpu >= end)
    }
}

/// Returns the further part of the default limit that a plan gets, if any. `earlier` is the size that got the last one.
fn part_earned(earlier: Option<PlanSize>, size: PlanSize) -> Option<(Duration, u32)> {
    let has_fewer_faults = earlier.is_none_or(|earlier| size.faults < earlier.faults);
    if earlier.is_some_and(PlanSize::is_readable) || size.faults > FAULTS_FEW as u64 {
        None
    } else if size.is_readable() {
        Some(POLISHING)
    } else if size.is_nearly_readable() {
        (has_fewer_faults || !earlier.is_some_and(PlanSize::is_nearly_readable)).then_some(PER_FAULT)
    } else {
        let is_shorter = earlier.is_some_and(|earlier| 10 * size.operations <= 9 * earlier.operations);
        (has_fewer_faults || is_shorter).then_some(PER_PROGRESS)
    }
}

/// Returns a time, or that of a number of runs if that is more.
fn scaled((time, runs): (Duration, u32), run_time: Duration) -> Duration {
    time.max(run_time * runs)
}

impl ShrinkLimit {
    /// The default for systems other than programs.
    pub const USUAL: Self = Self::Wall(Duration::from_secs(20));
    /// The default with which a soak of programs tries the workarounds for all its failures.
    pub const FOR_WORKAROUNDS: Self = Self::Cpu(CPU_LIMIT.0);

    /// Returns the time of this budget, unless it counts runs.
    fn time(self) -> Option<Duration> {
        match self {
            Self::Wall(time) | Self::Cpu(time) => Some(time),
            Self::Runs(_) => None,
        }
    }

    /// Returns one of `parts` equal parts of this budget.
    pub fn divided(self, parts: u32) -> Self {
        match self {
            Self::Wall(time) => Self::Wall(time / parts),
            Self::Cpu(time) => Self::Cpu(time / parts),
            Self::Runs(runs) => Self::Runs(runs.div_ceil(parts.into())),
        }
    }

    /// Returns this budget without one of `parts` equal parts.
    pub fn without_part(self, parts: u32) -> Self {
        match self {
            Self::Wall(time) => Self::Wall(time.saturating_sub(time / parts)),
            Self::Cpu(time) => Self::Cpu(time.saturating_sub(time / parts)),
            Self::Runs(runs) => Self::Runs(runs - runs / u64::from(parts)),
        }
    }

    /// Returns true if this budget allows no run at all.
    pub fn is_zero(self) -> bool {
        self.percent(Effort::default()) == 100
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

    /// Returns the part of `effort` that this budget covers.
    pub fn covered(self, effort: Effort) -> Effort {
        match self {
            Self::Wall(time) => Effort { wall: effort.wall.min(time), ..effort },
            Self::Cpu(time) => Effort { cpu: effort.cpu.min(time), ..effort },
            Self::Runs(runs) => Effort { runs: effort.runs.min(runs), ..effort },
        }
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

impl fmt::Display for ShrinkLimit {
    /// Writes the limit as the value of a flag.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |time: &Duration| humantime::format_duration(*time).to_string().replace(' ', "");
        match self {
            Self::Wall(wall) => f.write_str(&time(wall)),
            Self::Cpu(cpu) => write!(f, "{}-cpu", time(cpu)),
            Self::Runs(runs) => write!(f, "{runs}runs"),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_with_few_faults_earns_more_time_only_by_clear_progress() {
        let size = |(faults, operations)| PlanSize { nodes: 3, clients: 2, operations, faults };
        for (earlier, now, part) in [
            (None, (6, 900), None),
            (None, (5, 900), Some(PER_PROGRESS)),
            (Some((2, 900)), (2, 811), None),
            (Some((2, 900)), (2, 810), Some(PER_PROGRESS)),
            (Some((2, 900)), (1, 900), Some(PER_PROGRESS)),
            (Some((5, 40)), (5, 30), Some(PER_FAULT)),
            (Some((5, 30)), (5, 10), None),
            (Some((5, 30)), (4, 30), Some(PER_FAULT)),
            (Some((4, 30)), (3, 30), Some(POLISHING)),
            (Some((3, 30)), (1, 1), None),
        ] {
            assert_eq!(part_earned(earlier.map(size), size(now)), part, "{earlier:?} to {now:?}");
        }
    }
}
