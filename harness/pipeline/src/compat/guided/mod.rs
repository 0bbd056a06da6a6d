//! The released search loop of `--guided`, which runs plans in batches. The command itself is an ordinary soak.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;
use squall_engine::sim::Coverage;
use squall_engine::trial::RunSpec;

use crate::clocks::Stopwatch;
use crate::experiment::Experiment;
use crate::guided::plan;
use crate::soak::{CoverageTable, Panicked, ReachedEvents, in_parallel_until};

/// The number of plans generated between coverage updates.
pub const BATCH: usize = 8;

/// A plan that the guided search has generated but not yet run.
#[derive(Clone, Debug)]
pub struct GuidedPlan {
    /// The plan to run.
    pub plan: RunSpec,
    /// True if the plan has more faults than its seed generates.
    pub is_changed: bool,
}

/// The coverage of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCoverage {
    /// The run's events, grouped by the fault family that was active at the time.
    pub reached: ReachedEvents,
    /// Hashes of abstract states that no run of an earlier batch had reached.
    pub states: Vec<u64>,
}

/// The result of one run. An interrupted search is restored from these results without running its plans again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuidedRun {
    /// The zero-based index of the run within the search.
    pub number: u64,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The digest of all events in the run.
    pub digest: String,
    /// True if the plan has more faults than its seed generates.
    pub is_changed: bool,
    /// The wall time of the run, in milliseconds.
    pub elapsed_ms: u64,
    /// The coverage of the run.
    #[serde(flatten)]
    pub coverage: RunCoverage,
}

/// The state of a guided search: its position and the accumulated coverage.
#[derive(Clone, Debug)]
pub struct GuidedSearch {
    experiment: Experiment,
    seed_first: u64,
    /// The number of plans generated so far.
    made: u64,
    /// The number of plans that have reached new coverage.
    corpus: usize,
    covered: CoverageTable,
    /// Hashes of the abstract states that were reached.
    states: BTreeSet<u64>,
}

impl GuidedSearch {
    /// Creates an empty search. Plans are generated from consecutive seeds starting at `seed_first`.
    pub fn new(experiment: Experiment, seed_first: u64) -> Self {
        Self {
            covered: CoverageTable::new(experiment.mode()),
            experiment,
            seed_first,
            made: 0,
            corpus: 0,
            states: BTreeSet::new(),
        }
    }

    /// Generates the next [`BATCH`] plans.
    pub fn next_plans(&mut self) -> Vec<GuidedPlan> {
        (0..BATCH).map(|_| self.candidate()).collect()
    }

    fn candidate(&mut self) -> GuidedPlan {
        let (plan, is_changed) = plan(&self.experiment, self.seed_first.wrapping_add(self.made));
        self.made += 1;
        GuidedPlan { plan, is_changed }
    }

    /// Returns a run's coverage, excluding states that were already reached.
    fn coverage(&self, coverage: &Coverage) -> RunCoverage {
        let states = coverage.states.iter().copied().filter(|state| !self.states.contains(state)).collect();
        RunCoverage { reached: ReachedEvents::from(coverage), states }
    }

    /// Adds the coverage of a run. Runs must be added in the order of their plans.
    fn learn(&mut self, coverage: &RunCoverage) {
        let new_states = coverage.states.iter().filter(|state| self.states.insert(**state)).count();
        self.corpus += usize::from(self.covered.add(coverage.reached) + new_states > 0);
    }

    /// Returns the accumulated event coverage, grouped by active fault family.
    pub fn covered(&self) -> &CoverageTable {
        &self.covered
    }

    /// Returns the number of abstract states that the cluster reached in all runs.
    pub fn states(&self) -> usize {
        self.states.len()
    }

    /// Returns the number of plans that have reached new coverage.
    pub fn corpus(&self) -> usize {
        self.corpus
    }

    /// Runs the next [`BATCH`] plans in parallel and records their coverage. Returns each plan with its result, in
    /// order, or an empty list if `is_interrupted` returned true before they all finished.
    ///
    /// Results saved by an earlier process are reused from `known`. Each new result is passed to `take` as soon as its
    /// run finishes. The results of an interrupted batch stay in `known`.
    ///
    /// # Errors
    ///
    /// Returns the first error from `take`, or an error if Squall itself panics.
    pub fn run_batch<E: From<Panicked>>(
        &mut self,
        jobs: usize,
        known: &mut BTreeMap<u64, GuidedRun>,
        is_interrupted: &dyn Fn() -> bool,
        take: &mut dyn FnMut(&GuidedRun) -> Result<(), E>,
    ) -> Result<Vec<(GuidedPlan, GuidedRun)>, E> {
        let batch: Vec<(u64, GuidedPlan)> = (self.made..).zip(self.next_plans()).collect();
        let missing: Vec<_> =
            batch.iter().filter(|(number, _)| !known.contains_key(number)).cloned().collect();
        let (missing, experiment) = (Mutex::new(missing.into_iter()), self.experiment.clone());
        let next = move || missing.lock().expect("no panic while it is held").next();
        let work = move |(_, candidate): &(u64, GuidedPlan)| {
            let stopwatch = Stopwatch::start();
            let outcome = experiment.execute_seed(&candidate.plan);
            let needs_boot = outcome.uses_snapshots && outcome.verdict() >= Verdict::Unknown;
            (if needs_boot { experiment.execute(&candidate.plan) } else { outcome }, stopwatch.wall_ms())
        };
        in_parallel_until::<_, _, E>(
            is_interrupted,
            jobs,
            next,
            work,
            &mut |(number, candidate), result| {
                let panicked = |message| Panicked { task: format!("run {number}"), message };
                let (outcome, elapsed_ms) = result.map_err(panicked)?;
                let coverage = self.coverage(&outcome.coverage);
                let (verdict, digest, is_changed) =
                    (outcome.verdict(), outcome.digest.clone(), candidate.is_changed);
                let run = GuidedRun { number, verdict, digest, is_changed, elapsed_ms, coverage };
                take(&run)?;
                known.insert(number, run);
                Ok(())
            },
        )?;
        if !batch.iter().all(|(number, _)| known.contains_key(number)) {
            return Ok(Vec::new());
        }
        let run = |(number, candidate)| Some((candidate, known.remove(&number)?));
        let runs: Vec<_> = batch.into_iter().map(run).collect::<Option<_>>().expect("all are known");
        runs.iter().for_each(|(_, run)| self.learn(&run.coverage));
        Ok(runs)
    }
}

#[cfg(test)]
mod tests;
