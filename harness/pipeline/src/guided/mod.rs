//! Coverage-guided search: plans that reach new coverage are added to a corpus and mutated.
//!
//! This is greybox fuzzing (Zalewski, "american fuzzy lop", 2013; Böhme et al., "Coverage-based greybox fuzzing as
//! Markov chain", 2016) applied to fault plans. New coverage is a new combination of event and active fault family, or
//! a new abstract cluster state. Mutated plans also receive faults that cycle through the protocol steps. A quarter of
//! the plans are generated directly from seeds, so that the search cannot get stuck. The search depends only on the
//! experiment and the first seed, not on the thread count.

mod mutate;
mod targeting;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;
use squall_workloads::Decide;
use squall_workloads::decide::Draw;

use crate::clocks::Stopwatch;
use crate::experiment::Experiment;
use crate::soak::{CoverageTable, Panicked, ReachedEvents, in_parallel_until};
use squall_engine::sim::Coverage;

use squall_engine::nemesis::{FaultSelection, PlannedFaultSpec};
use squall_engine::trial::{RunResult, RunSpec};
use targeting::FaultTargets;

#[doc(hidden)]
pub use crate::compat::{names::in_guided::*, soaks::Candidate};

/// The number of plans generated between coverage updates.
pub const BATCH: usize = 8;
/// The maximum corpus size. When it is exceeded, the most frequently mutated plan is evicted.
const CORPUS_MAX: usize = 512;
/// The fraction of plans that are mutated rather than generated from a seed, in parts per million.
const MUTATED_PPM: u32 = 750_000;
/// How many protocol steps are targeted with extra faults in a mutated plan.
const TARGETED_STEPS: RangeInclusive<u64> = 4..=16;

/// A plan that is kept in the corpus because it reached new coverage.
#[derive(Clone, Debug)]
struct CorpusEntry {
    plan: RunSpec,
    /// The number of events and states that no earlier run had reached.
    new_coverage: usize,
    /// The number of times that the plan was mutated.
    children: u64,
}

/// A plan that the guided search has generated but not yet run.
#[derive(Clone, Debug)]
pub struct GuidedPlan {
    /// The plan to run.
    pub plan: RunSpec,
    /// True if the plan was mutated, false if it was generated from a seed.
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
    /// True if the plan was mutated, false if it was generated from a seed.
    pub is_changed: bool,
    /// The wall time of the run, in milliseconds.
    pub elapsed_ms: u64,
    /// The coverage of the run.
    #[serde(flatten)]
    pub coverage: RunCoverage,
}

/// The state of a guided search: the corpus, the accumulated coverage and the source of randomness.
#[derive(Clone, Debug)]
pub struct GuidedSearch {
    experiment: Experiment,
    decide: Decide,
    seed_first: u64,
    /// The number of plans generated so far.
    made: u64,
    corpus: Vec<CorpusEntry>,
    covered: CoverageTable,
    /// Hashes of the abstract states that were reached.
    states: BTreeSet<u64>,
    fault_targets: FaultTargets,
    /// The failing runs of the last batch, by number.
    failures: BTreeMap<u64, (RunSpec, RunResult)>,
}

impl GuidedSearch {
    /// Creates an empty search. Unmutated plans are generated from consecutive seeds starting at `seed_first`.
    pub fn new(experiment: Experiment, seed_first: u64) -> Self {
        Self {
            covered: CoverageTable::new(experiment.mode()),
            fault_targets: FaultTargets::new(&experiment.settings().topology()),
            experiment,
            decide: Decide::new(seed_first).derive("guided", &[]),
            seed_first,
            made: 0,
            corpus: Vec::new(),
            states: BTreeSet::new(),
            failures: BTreeMap::new(),
        }
    }

    /// Generates the next [`BATCH`] plans.
    pub fn next_plans(&mut self) -> Vec<GuidedPlan> {
        (0..BATCH).map(|_| self.candidate()).collect()
    }

    fn candidate(&mut self) -> GuidedPlan {
        let number = self.made;
        self.made += 1;
        let mut draw = self.decide.at("candidate", &[number]);
        let drawn = self.experiment.spec(self.seed_first.wrapping_add(number));
        if !draw.chance(MUTATED_PPM) {
            return GuidedPlan { plan: drawn, is_changed: false };
        }
        let parents = self.parents(&mut draw);
        let topology = drawn.config.topology();
        let mut targeted: Vec<PlannedFaultSpec> = (0..draw.range(TARGETED_STEPS))
            .flat_map(|_| self.fault_targets.faults(&topology, &mut draw))
            .collect();
        if let Ok(selection) = drawn.config.nemesis.parse::<FaultSelection>() {
            selection.restrict(&mut targeted);
        }
        let parents = parents.map(|(first, second)| (&self.corpus[first].plan, &self.corpus[second].plan));
        match mutate::mutated(parents, &drawn, &targeted, &self.experiment, &mut draw) {
            Some(plan) => GuidedPlan { plan, is_changed: true },
            None => GuidedPlan { plan: drawn, is_changed: false },
        }
    }

    /// Picks a corpus plan to mutate and a second one to borrow faults from. Returns `None` if the corpus is empty.
    fn parents(&mut self, draw: &mut Draw) -> Option<(usize, usize)> {
        if self.corpus.is_empty() {
            return None;
        }
        // Pick the least-mutated of three random plans, breaking ties by the most new coverage.
        let order = |at: &usize| (self.corpus[*at].children, usize::MAX - self.corpus[*at].new_coverage, *at);
        let picks = (0..3).map(|_| draw.index(self.corpus.len()));
        let first = picks.min_by_key(order).expect("three were picked");
        self.corpus[first].children += 1;
        Some((first, draw.index(self.corpus.len())))
    }

    /// Returns a run's coverage, excluding states that were already reached.
    fn coverage(&self, coverage: &Coverage) -> RunCoverage {
        let states = coverage.states.iter().copied().filter(|state| !self.states.contains(state)).collect();
        RunCoverage { reached: ReachedEvents::from(coverage), states }
    }

    /// Adds the coverage of a run, and keeps its plan if the coverage is new. Runs must be added in the order of their plans.
    fn learn(&mut self, candidate: &GuidedPlan, coverage: &RunCoverage) {
        let mut new_coverage = self.covered.add(coverage.reached);
        new_coverage += coverage.states.iter().filter(|state| self.states.insert(**state)).count();
        if new_coverage == 0 {
            return;
        }
        self.corpus.push(CorpusEntry { plan: candidate.plan.clone(), new_coverage, children: 0 });
        if self.corpus.len() > CORPUS_MAX {
            let most = (0..self.corpus.len()).max_by_key(|at| (self.corpus[*at].children, *at));
            self.corpus.swap_remove(most.expect("a full corpus is not empty"));
        }
    }

    /// Returns the accumulated event coverage, grouped by active fault family.
    pub fn covered(&self) -> &CoverageTable {
        &self.covered
    }

    /// Returns the number of abstract states that the cluster reached in all runs.
    pub fn states(&self) -> usize {
        self.states.len()
    }

    /// Returns the number of plans in the corpus.
    pub fn corpus(&self) -> usize {
        self.corpus.len()
    }

    /// Drains and returns the failing runs of the last batch by number, even if that batch was interrupted.
    #[doc(hidden)]
    pub fn take_failures(&mut self) -> BTreeMap<u64, (RunSpec, RunResult)> {
        std::mem::take(&mut self.failures)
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
        self.failures.clear();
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
                if verdict == Verdict::Invalid {
                    self.failures.insert(number, (candidate.plan, outcome));
                }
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
        runs.iter().for_each(|(candidate, run)| self.learn(candidate, &run.coverage));
        Ok(runs)
    }
}

/// Returns how many runs it takes to find a failure, using guided search or consecutive seeds. Returns `None` if it
/// takes more than `runs_max`.
pub fn runs_to_find(experiment: &Experiment, seed_first: u64, runs_max: u64, is_guided: bool) -> Option<u64> {
    let is_found = |outcome: &RunResult| outcome.verdict() == Verdict::Invalid;
    if !is_guided {
        let found =
            |nth: &u64| is_found(&experiment.execute(&experiment.spec(seed_first.wrapping_add(*nth))));
        return (0..runs_max).find(found).map(|nth| nth + 1);
    }
    let mut search = GuidedSearch::new(experiment.clone(), seed_first);
    let mut runs = 0;
    while runs < runs_max {
        for candidate in search.next_plans() {
            let outcome = experiment.execute(&candidate.plan);
            runs += 1;
            if is_found(&outcome) {
                return Some(runs);
            }
            let coverage = search.coverage(&outcome.coverage);
            search.learn(&candidate, &coverage);
        }
    }
    None
}

#[cfg(test)]
mod tests;
