//! Mutation testing: measures how quickly the harness finds each planted bug, alongside a bug-free control.
//!
//! Each search looks for one bug in one mode, seed by seed. It uses the workload that best exposes the bug, with either
//! all faults or a named scenario. The bug is found when a run is invalid. The control runs the same seeds without bugs
//! and must stay valid.

mod baseline;
mod bug_setups;
mod tutorials;

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use squall_checker::Verdict;
use squall_cluster::bugs::{Bug, Mode};
use squall_engine::trial::{RunSpec, Simulator};
use squall_pipeline::clocks::{thread_cpu_time, thread_cpu_us_since};
use squall_pipeline::experiment::{
    Experiment, ExperimentConfig, ExperimentError, Scenario, TestedSystem, parse_mode,
};
use squall_pipeline::shrink::{Cause, RUNS_MAX, ShrinkOptions, plan_size, shrink_plan};
use squall_pipeline::workers::in_parallel;
use squall_report::PlanSize;

use crate::soak::{Panicked, Percentiles, VerdictCounts};

pub use baseline::{Baseline, BaselineError, BaselineLine};
pub use bug_setups::QUICK;
pub use tutorials::{Lesson, planted_failures};

/// The number of seeds in each control task.
const CONTROL_TASK_SEEDS: usize = 10;
/// The maximum number of failing control seeds to report.
const CONTROL_FAILURES_MAX: usize = 10;
/// The maximum tolerated percentage of vacuous control seeds.
const CONTROL_VACUOUS_PERCENT_MAX: f64 = 5.0;

/// The mutation testing settings: the bugs to search for, the seeds and the limits.
#[derive(Clone, Debug)]
pub struct MutantSettings {
    /// The base configuration for all runs. Each search overrides the mode, workload, bugs and often the faults.
    pub base: ExperimentConfig,
    /// The planted bug searches. Searches for the same bug are adjacent.
    pub hunts: Vec<Hunt>,
    /// The seeds used by every search and by the control.
    pub seeds: Range<u64>,
    /// Whether to also run the seeds without any bug, as a control.
    pub has_control: bool,
    /// A search stops after this many runs have detected its bug.
    pub finds_max: usize,
    /// The simulators to measure. Every search runs once in each simulator.
    pub simulators: Vec<Simulator>,
    /// Whether to shrink the plan of the first run that detects a bug.
    pub shrink: bool,
    /// The number of worker threads that run tasks.
    pub jobs: usize,
}

/// A search for one planted bug in one mode, with the settings that best expose the bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hunt {
    /// The name of the planted bug to search for.
    pub bug: &'static str,
    /// The name of the mode in which the bug is searched for.
    pub mode: &'static str,
    /// The name of the workload that best exposes the bug.
    pub workload: &'static str,
    /// The scenario that triggers the bug, or `None` to use random faults of every kind.
    pub scenario: Option<&'static Scenario>,
    /// The names of the checks that are expected to find the bug; empty if any check may find it.
    pub expected: &'static [&'static str],
}

/// The first run that detected a bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Find {
    /// The seed of the run that detected the bug.
    pub seed: u64,
    /// The check that found the violation, and the kind of anomaly.
    pub cause: Cause,
}

/// The result of one bug search in one simulator.
#[derive(Clone, Debug)]
pub struct HuntResult {
    /// The bug and the mode that were searched.
    pub hunt: Hunt,
    /// The first run that detected the bug, or `None` if no run did.
    pub find: Option<Find>,
    /// The simulator that executed the runs.
    pub simulator: Simulator,
    /// For each detection, the number of seeds since the previous detection.
    pub seeds_per_find: Vec<u64>,
    /// For each detection, the CPU time since the previous detection, in microseconds.
    pub cpu_us_per_find: Vec<u64>,
    /// The number of seeds that the search ran.
    pub seeds: u64,
    /// The result of shrinking the first failing run, if shrinking was requested.
    pub shrunk: Option<ShrunkFind>,
    /// The shrunk failing plan, if shrinking was performed.
    pub shrunk_plan: Option<RunSpec>,
}

/// The size of a bug's shrunk plan, and the cost of shrinking it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrunkFind {
    /// The number of servers, clients, operations and faults in the shrunk plan.
    pub size: PlanSize,
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// The CPU time that shrinking took, in microseconds.
    pub cpu_us: u64,
    /// True if nothing more can be removed from the plan.
    pub is_minimal: bool,
    /// True if the plan was shrunk in the event loop and fails in the same way under turmoil.
    pub holds_under_turmoil: bool,
}

/// The results of all searches for one planted bug.
#[derive(Clone, Debug)]
pub struct BugResult {
    /// The name of the planted bug that was searched for.
    pub bug: &'static str,
    /// The search results, sorted by mode and simulator.
    pub hunts: Vec<HuntResult>,
}

/// The results of the control: runs of the same seeds and configurations without any bug.
#[derive(Clone, Debug, Default)]
pub struct Control {
    /// The number of control runs by verdict.
    pub verdicts: VerdictCounts,
    /// The number of seeds that every configuration ran.
    pub seeds: u64,
    /// Descriptions of the first failing runs, each with its seed, command and violation.
    pub failures: Vec<String>,
}

/// Mutation testing results: how quickly each planted bug was found, plus the control runs.
#[derive(Clone, Debug)]
pub struct MutantResults {
    /// The results of the runs without bugs.
    pub control: Control,
    /// The results for each planted bug, in the order requested.
    pub bugs: Vec<BugResult>,
}

impl BugResult {
    /// Returns true if every search found the bug.
    pub fn is_found(&self) -> bool {
        !self.hunts.is_empty() && self.hunts.iter().all(|hunt| hunt.find.is_some())
    }
}

/// Returns percentiles of the cost per detection across these searches: seeds first, then CPU microseconds.
pub fn cost_per_find(hunts: &[HuntResult]) -> [Percentiles; 2] {
    let costs: [fn(&HuntResult) -> &Vec<u64>; 2] =
        [|hunt| &hunt.seeds_per_find, |hunt| &hunt.cpu_us_per_find];
    costs.map(|cost| Percentiles::from_numbers(&hunts.iter().flat_map(cost).copied().collect::<Vec<_>>()))
}

impl Control {
    /// Returns the worst verdict of the control runs, ignoring a small fraction of vacuous runs.
    pub fn verdict(&self) -> Verdict {
        self.verdicts.verdict(CONTROL_VACUOUS_PERCENT_MAX)
    }
}

impl MutantResults {
    /// Returns true if every bug was found and the bug-free control runs are valid.
    pub fn is_good(&self) -> bool {
        self.control.verdict() == Verdict::Valid && self.bugs.iter().all(BugResult::is_found)
    }
}

impl Hunt {
    /// Returns the built-in cluster bug and mode that this search targets, or `None` for a user's system.
    pub fn built_in(&self) -> Option<(Bug, Mode)> {
        Bug::parse(self.bug).zip(parse_mode(self.mode).ok())
    }

    /// Returns the configuration for this search: `base` plus the bug and the mode, workload and faults that expose it.
    pub fn requested(&self, base: &ExperimentConfig) -> ExperimentConfig {
        ExperimentConfig {
            mode: Some(self.mode.into()),
            workload: Some(self.workload.into()),
            bugs: vec![self.bug.into()],
            // The Paxos replica count does not apply to other modes.
            nodes: base.nodes.filter(|_| self.built_in().is_none_or(|(_, mode)| mode == Mode::Paxos)),
            nemesis: base.nemesis.clone().filter(|_| self.scenario.is_none()),
            scenario: self.scenario.filter(|_| base.plan.is_none()).map(|scenario| scenario.name.into()),
            ..base.clone()
        }
    }
}

/// Returns one search for each mode in which the planted bug can be observed.
pub fn hunts_of(bug: Bug) -> Vec<Hunt> {
    bug.modes().iter().filter_map(|mode| Hunt::new(bug, *mode)).collect()
}

/// Returns the searches for the bugs planted in a user's system.
pub fn user_bug_searches(experiment: &Experiment) -> Vec<Hunt> {
    // The names must be `'static`. Leaking them is fine, because a process measures only one system.
    let lasting = |name: &str| &*name.to_owned().leak();
    let (mode, workload) =
        (lasting(experiment.settings().mode.name()), lasting(&experiment.settings().workload));
    let hunt = |bug: &String| Hunt { bug: lasting(bug), mode, workload, scenario: None, expected: &[] };
    experiment.system().bugs().iter().map(hunt).collect()
}

/// A unit of mutation testing work that runs on one thread.
#[derive(Debug)]
pub enum MutantTask {
    /// A bug search, run in the experiment's simulator.
    Hunt(Hunt, Experiment),
    /// A batch of control runs: the flags of a bug-free configuration, its experiment and a seed range.
    Control(String, Experiment, Range<u64>),
}

enum TaskResult {
    Hunt(Box<HuntResult>),
    /// The verdict of each control run, with a description of its violation, if any.
    Control(Vec<(Verdict, Option<String>)>),
}

/// Returns the mutation testing tasks to pass to [`measure`].
///
/// # Errors
///
/// Returns an error if the configuration is invalid.
pub fn tasks(settings: &MutantSettings) -> Result<Vec<MutantTask>, ExperimentError> {
    tasks_on(&TestedSystem::built_in(), settings)
}

/// Like [`tasks`], but for the given system.
pub fn tasks_on(
    system: &TestedSystem,
    settings: &MutantSettings,
) -> Result<Vec<MutantTask>, ExperimentError> {
    let mut tasks = Vec::new();
    let mut controls: Vec<(String, Experiment)> = Vec::new();
    for &hunt in &settings.hunts {
        let requested = hunt.requested(&settings.base);
        let experiment = system.experiment(&requested)?;
        let clean = ExperimentConfig { bugs: Vec::new(), ..requested };
        let flags = clean.flags();
        if settings.has_control && controls.iter().all(|(known, _)| *known != flags) {
            controls.push((flags, system.experiment(&clean)?.with_simulator(settings.simulators[0])));
        }
        for simulator in &settings.simulators {
            tasks.push(MutantTask::Hunt(hunt, experiment.clone().with_simulator(*simulator)));
        }
    }
    for (flags, experiment) in controls {
        for from in settings.seeds.clone().step_by(CONTROL_TASK_SEEDS) {
            let seeds = from..settings.seeds.end.min(from + CONTROL_TASK_SEEDS as u64);
            tasks.push(MutantTask::Control(flags.clone(), experiment.clone(), seeds));
        }
    }
    Ok(tasks)
}

/// Runs all tasks. `on_result` is called as each task finishes, with the result if the task was a bug search.
///
/// # Errors
///
/// Returns an error if Squall itself panics.
pub fn measure(
    settings: &MutantSettings,
    tasks: &[MutantTask],
    on_result: &mut dyn FnMut(Option<&HuntResult>),
) -> Result<MutantResults, Panicked> {
    let next = AtomicUsize::new(0);
    let next_task = || tasks.get(next.fetch_add(1, Ordering::Relaxed));
    let mut control = Control { seeds: settings.seeds.end - settings.seeds.start, ..Control::default() };
    let mut bugs: Vec<BugResult> =
        settings.hunts.iter().map(|hunt| BugResult { bug: hunt.bug, hunts: Vec::new() }).collect();
    in_parallel(settings.jobs, &next_task, &|task| task.run(settings), &mut |task, result| {
        match result.map_err(|message| Panicked { task: task.name(), message })? {
            TaskResult::Hunt(result) => {
                on_result(Some(&result));
                let bug = bugs.iter_mut().find(|known| known.bug == result.hunt.bug).expect("requested");
                bug.hunts.push(*result);
            }
            TaskResult::Control(runs) => {
                on_result(None);
                for (verdict, failure) in runs {
                    control.verdicts.add(verdict);
                    control.failures.extend(failure);
                }
            }
        }
        Ok(())
    })?;
    // The results must not depend on the order in which the tasks ended.
    for bug in &mut bugs {
        bug.hunts
            .sort_by_key(|result| (result.hunt.built_in().map(|(_, mode)| mode), result.simulator.name()));
    }
    bugs.retain(|bug| !bug.hunts.is_empty());
    control.failures.sort();
    control.failures.truncate(CONTROL_FAILURES_MAX);
    Ok(MutantResults { control, bugs })
}

impl MutantTask {
    /// Describes the task in an error message.
    fn name(&self) -> String {
        match self {
            Self::Hunt(hunt, _) => format!("bug {} in {} mode", hunt.bug, hunt.mode),
            Self::Control(flags, _, seeds) => format!("squall soak{flags} --seeds {seeds:?}"),
        }
    }

    fn run(&self, settings: &MutantSettings) -> TaskResult {
        match self {
            Self::Hunt(hunt, experiment) => {
                TaskResult::Hunt(Box::new(run_search(*hunt, experiment, settings)))
            }
            Self::Control(flags, experiment, seeds) => {
                let run = |seed: u64| {
                    let outcome = experiment.execute(&experiment.spec(seed));
                    let failure = outcome.first_violation().map(|violation| {
                        let (check, message) = (&violation.check, &violation.message);
                        let again =
                            experiment.system().invocation().command(&format!("run{flags} --seed {seed}"));
                        format!("seed {seed:#x} ({again}): {check}: {message}")
                    });
                    (outcome.verdict(), failure)
                };
                TaskResult::Control(seeds.clone().map(run).collect())
            }
        }
    }
}

fn run_search(hunt: Hunt, experiment: &Experiment, settings: &MutantSettings) -> HuntResult {
    let mut result = HuntResult {
        hunt,
        find: None,
        simulator: experiment.options().simulator,
        seeds_per_find: Vec::new(),
        cpu_us_per_find: Vec::new(),
        seeds: 0,
        shrunk: None,
        shrunk_plan: None,
    };
    let mut seeds_since_find = 0;
    let mut cpu_began = thread_cpu_time();
    for seed in settings.seeds.clone() {
        if result.seeds_per_find.len() >= settings.finds_max {
            break;
        }
        let outcome = experiment.execute(&experiment.spec(seed));
        result.seeds += 1;
        seeds_since_find += 1;
        if let (Verdict::Invalid, Some(cause)) = (outcome.verdict(), Cause::from_result(&outcome)) {
            result.cpu_us_per_find.push(thread_cpu_us_since(cpu_began));
            result.seeds_per_find.push(seeds_since_find);
            (seeds_since_find, cpu_began) = (0, thread_cpu_time());
            result.find.get_or_insert(Find { seed, cause });
        }
    }
    if let Some(find) = result.find.as_ref()
        && settings.shrink
    {
        (result.shrunk, result.shrunk_plan) = shrunk_find(experiment, find.seed).unzip();
    }
    result
}

/// Shrinks the plan of a failing seed on the calling thread. Returns `None` if the plan does not fail.
fn shrunk_find(experiment: &Experiment, seed: u64) -> Option<(ShrunkFind, RunSpec)> {
    let cpu_began = thread_cpu_time();
    let options =
        ShrinkOptions { jobs: 1, runs_max: RUNS_MAX, should_stop: &|| false, on_progress: &|_, _| {} };
    let shrunk = shrink_plan(experiment, &experiment.spec(seed), &options)?;
    let find = ShrunkFind {
        size: plan_size(&shrunk.plan),
        runs: shrunk.runs,
        cpu_us: thread_cpu_us_since(cpu_began),
        is_minimal: shrunk.is_minimal,
        holds_under_turmoil: shrunk.simulator == Simulator::EventLoop,
    };
    Some((find, shrunk.plan))
}
