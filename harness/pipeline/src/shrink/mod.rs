//! Shrinks a failing plan to a smaller one that fails in the same way: the same check and the same kind of anomaly.
//!
//! This is delta debugging (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002) over every
//! dimension of a plan: duration, faults, clients, operations, servers, keys, network. Rounds of passes repeat until one
//! changes nothing; the plan is then 1-minimal, that is, no single step, fault or client can be removed.
//!
//! Two properties make shrinking converge. Randomness is keyed, so an edit does not change the random decisions in the
//! rest of the plan. Operations also keep their times when another one is removed, because a failure mostly depends on
//! which fault is active.
//!
//! Three techniques avoid large local minima:
//! - Snapshots become more frequent and batches smaller, so that a short log exposes a bug that needed a long one.
//! - Random subsets of the operations are tried with new random decisions, because a timing-dependent failure may
//!   vanish when any single operation is removed.
//! - Each round tries the smallest cluster first, while the plan still has many chances to trigger the bug.

mod along_the_path;
mod candidates;
mod cuts;
mod edits;
mod no_return;
mod passes;
pub mod regression;
mod retiming;
mod sizes;
mod timetable;
mod variations;
mod weaker;
mod window;

use squall_checker::{CheckKind, Verdict, ViolationKind};
use squall_engine::trial::{RunOptions, RunResult, RunSettings, RunSpec, Simulator};
use squall_report::PlanSize;

use crate::determinism::has_simulated_time;
use crate::experiment::{Experiment, Phase};
use crate::explanation::{CheckedExplanation, name_of_violation};
use crate::record::RunLine;
use candidates::CandidateRunner;
use timetable::Timetable;
use variations::VariantRunner;

pub use variations::PlanVariant;

/// The default limit on the number of runs that shrinking one plan may take.
pub const RUNS_MAX: u64 = 20_000;

/// A halving count that never stops early, so chunks shrink all the way to single items.
const ALL_SIZES: usize = usize::MAX;

/// The maximum number of failing unreplicated variants to shrink.
const UNREPLICATED_STARTS: usize = 3;

/// The cause of a failure: a check, and the kind of anomaly that it found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cause {
    /// The name of the check, such as `linearizable`.
    pub check: String,
    /// The name of the anomaly, such as `stale-read`.
    pub kind: String,
}

impl Cause {
    /// Returns the cause of the first violation of a run, or `None` if the run did not fail.
    pub fn from_result(outcome: &RunResult) -> Option<Self> {
        let first = outcome.first_violation()?;
        Some(Self { check: first.check.clone(), kind: first.kind.clone() })
    }

    /// Returns the cause of the first violation in a stored run record, or `None` if there is no violation.
    pub fn from_line(line: &RunLine) -> Option<Self> {
        let first = line.violations.first()?;
        Some(Self { check: first.check.clone(), kind: first.kind.clone() })
    }

    /// Returns the display name, such as `missed-write`.
    pub fn name(&self) -> String {
        name_of_violation(&self.check, &self.kind)
    }

    /// Returns true if any violation of the run has this cause.
    pub fn is_in(&self, outcome: &RunResult) -> bool {
        // A missed write is reported as lost or stale depending on whether a later read happens to return it, so treat
        // both alike.
        let misses = |kind: &str| {
            CheckKind::named(&self.check) == Some(CheckKind::Linearizable)
                && matches!(ViolationKind::named(kind), Some(ViolationKind::Stale | ViolationKind::Lost))
        };
        let same = |one: &squall_checker::Violation| {
            one.check == self.check && (one.kind == self.kind || misses(&one.kind) && misses(&self.kind))
        };
        outcome.verdict() == Verdict::Invalid && outcome.findings.violations().any(same)
    }
}

/// Returns a run's size as shown in its summary and report: the operations in the history and the faults that
/// fired.
pub(crate) fn run_size(config: &RunSettings, run: &RunLine) -> PlanSize {
    let (counts, faults) = (run.operations, run.faults.injected);
    let operations = counts.ok + counts.fail + counts.info;
    PlanSize { nodes: config.nodes, clients: config.clients, operations, faults }
}

/// Returns the size of a plan.
pub fn plan_size(plan: &RunSpec) -> PlanSize {
    PlanSize {
        nodes: plan.config.nodes,
        clients: plan.config.clients,
        operations: plan.script.iter().map(|script| script.steps.len() as u64).sum(),
        faults: plan.faults.len() as u64,
    }
}

/// The number of threads and the limits for shrinking one plan.
#[derive(Clone, Copy)]
pub struct ShrinkOptions<'a> {
    /// The number of threads that run candidate plans.
    pub jobs: usize,
    /// The maximum number of runs to spend on shrinking.
    pub runs_max: u64,
    /// Returns true to stop shrinking and keep the smallest plan found so far.
    pub should_stop: &'a (dyn Fn() -> bool + Sync),
    /// Called with the new size and the number of runs whenever the plan has become smaller.
    pub on_progress: &'a dyn Fn(PlanSize, u64),
}

impl std::fmt::Debug for ShrinkOptions<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShrinkOptions").field("jobs", &self.jobs).finish_non_exhaustive()
    }
}

/// A shrunk plan, with its run result and the cost of shrinking it.
#[derive(Clone, Debug)]
pub struct ShrunkPlan {
    /// The shrunk plan. It does not require a minimum number of operations or faults.
    pub plan: RunSpec,
    /// The fully traced result of the shrunk plan. For the built-in cluster, it comes from turmoil.
    pub outcome: RunResult,
    /// The failed check and anomaly kind, which are the same for the original and the shrunk plan.
    pub cause: Cause,
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// True if nothing more can be removed; false if a limit was reached first.
    pub is_minimal: bool,
    /// The simulator in which candidate plans ran.
    pub simulator: Simulator,
    /// True if the plan is for a user's system rather than the built-in cluster.
    pub is_own: bool,
}

impl ShrunkPlan {
    /// Explains the failure and runs plan variants to find the conditions it requires. Returns the explanation and the
    /// variants, or `None` if the run has no trace. Stops early once `should_stop` returns true.
    pub fn explain(
        &self,
        experiment: &Experiment,
        should_stop: &dyn Fn() -> bool,
    ) -> Option<(CheckedExplanation, Vec<PlanVariant>)> {
        let experiment = experiment
            .clone()
            .with_options(RunOptions { simulator: self.simulator, ..RunOptions::default() });
        VariantRunner::new(self, experiment, should_stop).explain()
    }
}

/// Shrinks a failing plan. Returns `None` if the plan does not fail, or if its programs run in real time.
///
/// `experiment` must be the one that ran the plan. If the system has a reference simulator (turmoil, for the built-in
/// cluster), the result is confirmed there, and a plan that fails only there is also shrunk there.
pub fn shrink_plan(
    experiment: &Experiment,
    plan: &RunSpec,
    options: &ShrinkOptions<'_>,
) -> Option<ShrunkPlan> {
    shrink_from(experiment, plan, None, options)
}

/// Like [`shrink_plan`], but programs start from the `known` result of the plan instead of running it again.
pub(crate) fn shrink_from(
    experiment: &Experiment,
    plan: &RunSpec,
    known: Option<&RunResult>,
    options: &ShrinkOptions<'_>,
) -> Option<ShrunkPlan> {
    let experiment = &experiment.in_phase(Phase::Shrinking);
    let (system, traits) = (experiment.system(), experiment.system().description());
    let simulators = match traits.reference_simulator {
        Some(second) => vec![system.simulator(), second],
        None => vec![experiment.options().simulator],
    };
    let confirming = *simulators.last().expect("there is a simulator");
    for simulator in simulators {
        let run_options = RunOptions { simulator, ..RunOptions::default() };
        let Some(mut shrinker) =
            Shrinker::new(plan, known, experiment.clone().with_options(run_options), options)
        else {
            continue;
        };
        let original = plan;
        let confirm = |plan: &RunSpec| match known {
            Some(known)
                if system.has_programs() && *plan == (RunSpec { minima: None, ..original.clone() }) =>
            {
                known.clone()
            }
            _ => {
                let experiment = experiment.for_spec(plan).expect("candidates are checked");
                experiment.with_simulator(confirming).execute_traced(plan)
            }
        };
        let (mut plan, cause) = (shrinker.run(), shrinker.cause.clone());
        let mut confirmed = confirm(&plan);
        if !cause.is_in(&confirmed) && shrinker.return_to_full_timeout(&confirm) {
            plan = shrinker.run();
            confirmed = confirm(&plan);
        }
        let (runs, is_minimal) = (shrinker.candidates.runs(), !shrinker.candidates.is_exhausted());
        if cause.is_in(&confirmed) {
            let is_own = !traits.is_in_squall;
            return Some(ShrunkPlan { plan, outcome: confirmed, cause, runs, is_minimal, simulator, is_own });
        }
        if shrinker.uses_snapshots && !system.is_interrupted() {
            experiment.give_up_snapshots(&plan);
            return shrink_from(experiment, original, known, options);
        }
    }
    None
}

/// The shrinker's state, including the smallest plan so far that fails with the original cause.
struct Shrinker<'a> {
    options: &'a ShrinkOptions<'a>,
    cause: Cause,
    plan: RunSpec,
    /// The times of operations and faults in the run of the current plan.
    timetable: Timetable,
    candidates: CandidateRunner<'a>,
    /// True if runs are slow enough that their number should be minimized.
    is_slow: bool,
    /// True if the run of the current plan resumed from a snapshot.
    uses_snapshots: bool,
    /// The plans that were replaced while candidates had a short recovery timeout, starting with the original.
    replaced: Vec<(RunSpec, Timetable)>,
}

impl<'a> Shrinker<'a> {
    /// Creates a shrinker, or returns `None` if the plan does not fail.
    fn new(
        plan: &RunSpec,
        known: Option<&RunResult>,
        experiment: Experiment,
        options: &'a ShrinkOptions<'a>,
    ) -> Option<Self> {
        let plan = RunSpec { minima: None, ..plan.clone() };
        let known = known.filter(|_| experiment.system().has_programs()).cloned();
        let outcome = known.unwrap_or_else(|| experiment.execute(&plan));
        let cause = Cause::from_result(&outcome).filter(|_| has_simulated_time(&outcome))?;
        // Once a cluster invariant is violated, the rest of the run does not matter.
        let run_options = RunOptions {
            until_breach: CheckKind::named(&cause.check) == Some(CheckKind::Monitor),
            ..experiment.options()
        };
        let is_slow = experiment.system().description().is_slow;
        let candidates = CandidateRunner::new(
            experiment.with_options(run_options),
            cause.clone(),
            (&plan, &outcome),
            options,
        );
        Some(Self {
            options,
            cause,
            timetable: Timetable::new(&plan, &outcome),
            plan,
            candidates,
            is_slow,
            uses_snapshots: false,
            replaced: Vec::new(),
        })
    }

    /// Shrinks the plan, and returns the result.
    ///
    /// A sharded cluster is first tried without replication, so that its diagram shows each group as one server. This
    /// must happen while the plan is still large: unreplicated groups are faster, which would break the exact timing
    /// that a small plan relies on.
    fn run(&mut self) -> RunSpec {
        let original = (self.plan.clone(), self.timetable.clone());
        let (mut starts, mut results) = (sizes::without_replication(&self.plan), Vec::new());
        let has_small = |results: &[RunSpec]| results.iter().any(|plan| plan_size(plan).is_small());
        while results.len() < UNREPLICATED_STARTS
            && !has_small(&results)
            && let Some(position) = self.take_first(starts.clone())
        {
            starts.drain(..=position);
            results.push(self.minimized());
        }
        if !has_small(&results) {
            (self.plan, self.timetable) = original;
            results.push(self.minimized());
        }
        results.into_iter().min_by_key(|plan| plan_size(plan).excess()).expect("one result")
    }

    /// Goes back to the last plan that hangs for its whole recovery timeout, after a short one has mistaken a slow
    /// recovery for the hang. Returns false if the timeout was not shortened.
    fn return_to_full_timeout(&mut self, run: &dyn Fn(&RunSpec) -> RunResult) -> bool {
        if self.candidates.recovery_ms.take().is_none() || self.replaced.is_empty() {
            return false;
        }
        let (mut failing, mut passing) = (0, self.replaced.len());
        while passing - failing > 1 {
            let middle = failing.midpoint(passing);
            if self.cause.is_in(&run(&self.replaced[middle].0)) {
                failing = middle;
            } else {
                passing = middle;
            }
        }
        (self.plan, self.timetable) = self.replaced.swap_remove(failing);
        true
    }

    /// Replaces the plan by the first candidate that still fails in the same way. Returns the candidate's position.
    fn take_first(&mut self, candidates: Vec<RunSpec>) -> Option<usize> {
        let (position, plan, outcome) = self.candidates.first_failing(candidates, plan_size(&self.plan))?;
        if self.candidates.recovery_ms.is_some() {
            self.replaced.push((self.plan.clone(), self.timetable.clone()));
        }
        self.timetable = Timetable::new(&plan, &outcome);
        (self.plan, self.uses_snapshots) = (plan, outcome.uses_snapshots);
        (self.options.on_progress)(plan_size(&self.plan), self.candidates.runs());
        Some(position)
    }

    /// Applies `edits` repeatedly, as long as one of the candidate plans that it produces still fails.
    fn try_each(&mut self, edits: impl Fn(&RunSpec, &Timetable) -> Vec<RunSpec>) {
        while !self.candidates.is_exhausted() {
            let mut candidates = edits(&self.plan, &self.timetable);
            candidates.retain(|candidate| *candidate != self.plan);
            if self.take_first(candidates).is_none() {
                return;
            }
        }
    }

    /// Removes items in chunks, halving the chunk size until it reaches one item or `sizes` sizes have been tried.
    /// `edit` returns the candidate plans without a given chunk.
    fn remove_chunks(
        &mut self,
        count: impl Fn(&RunSpec) -> usize,
        edit: impl Fn(&RunSpec, &Timetable, std::ops::Range<usize>) -> Vec<RunSpec>,
        sizes: usize,
    ) {
        let mut piece = count(&self.plan).max(1);
        for _ in 0..sizes {
            let mut from = 0;
            while from < count(&self.plan) && !self.candidates.is_exhausted() {
                let all = count(&self.plan);
                // Build candidates for all remaining chunks. `left_out` holds the start of the chunk that each one
                // removes.
                let starts = (from..all).step_by(piece);
                let mut left_out = Vec::new();
                let mut candidates = Vec::new();
                for start in starts {
                    for candidate in edit(&self.plan, &self.timetable, start..(start + piece).min(all)) {
                        if candidate != self.plan {
                            left_out.push(start);
                            candidates.push(candidate);
                        }
                    }
                }
                let Some(position) = self.take_first(candidates) else { break };
                // Earlier chunks have been tried. If the count is unchanged, the chunk was emptied in place.
                let moved_up = count(&self.plan) < all;
                from = if moved_up { left_out[position] } else { left_out[position] + piece };
            }
            if piece == 1 {
                return;
            }
            piece = piece.div_ceil(2);
        }
    }

    /// Bisects for the shortest chaos phase that still fails, to a precision of 1 ms or its duration divided by
    /// `parts`.
    fn end_earlier(&mut self, parts: u64) {
        let mut too_short = 0;
        loop {
            let now = self.plan.config.duration_ms;
            let middle = too_short + (now - too_short) / 2;
            if middle <= too_short || now - too_short < now / parts || self.candidates.is_exhausted() {
                return;
            }
            if self.take_first(vec![edits::ended_at(&self.plan, middle)]).is_none() {
                too_short = middle;
            }
        }
    }
}

#[cfg(test)]
mod tests;
