//! Runs many seeds on several threads and summarizes the results.
//!
//! The seed alone determines a run, including its mode and workload if the soak covers several. Shards, resumed soaks
//! and `squall run --seed` therefore agree without coordination. The thread count affects only the order of results and
//! which of many equivalent failures are rerun, stored and diagnosed.
//! The caller handles files, output and exit codes.

pub(crate) mod account;
mod activity;
pub(crate) mod assertions;
mod campaign;
mod check_totals;
mod config;
mod confirmations;
mod coverage;
mod crash_point_reach;
mod distribution;
mod evidence;
mod failure_details;
mod failure_groups;
mod failure_quota;
mod failure_tally;
mod gaps;
mod guided_tally;
mod in_progress;
mod journal;
mod known_causes;
mod known_files;
mod merge;
mod merged_records;
mod needed_faults;
mod next_step;
mod observations;
mod obstacle;
pub(crate) mod reached_events;
mod recovery;
mod refused_merge;
mod result;
mod seed_queue;
mod seed_record;
mod seed_result;
mod seeds;
mod shortfall;
mod speed;
mod statistics;
mod stored_seed;
pub mod throughput;
pub(crate) mod usage;
mod verdict_counts;
mod workaround;
mod workaround_trial;

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use squall_checker::Verdict;
use squall_engine::facts::Check;
use squall_engine::trial::{RunResult, RunSpec, SnapshotUse};
use squall_pipeline::clocks::{Stopwatch, thread_cpu_time, thread_cpu_us_since};
use squall_pipeline::record::RunLine;
use squall_pipeline::workers::{JOBS_MAX, in_parallel_until};

pub use account::Tolerance;
pub(crate) use assertions::UnmetAssertion;
pub use campaign::{ALL, Campaign, CampaignExperiment};
pub use check_totals::CheckTotal;
pub use config::SoakConfig;
use confirmations::{Confirmations, Symptom};
pub use coverage::CoverageTable;
pub(crate) use crash_point_reach::CrashPointReach;
pub use distribution::{Distribution, Percentiles};
pub use failure_details::{Condition, FailureDetails};
pub use failure_groups::{FailureExample, FailureGroup, StoredFailure};
pub use failure_quota::{FAILURES_MAX, FAILURES_PER_CAUSE_MAX, FailureQuota};
pub use guided_tally::{GuidedTally, GuidedTotals};
pub use in_progress::AbandonedSeeds;
use in_progress::SeedsInProgress;
pub use journal::{Resumption, SoakJournal};
pub use known_causes::KnownCauses;
pub use known_files::needs_lost_data;
pub use merge::{MergeFailure, MergeResult, common_config, config_of, merge_for, stored_failures};
pub use merged_records::MergedRecords;
pub use needed_faults::FaultKinds;
pub use observations::SuspicionGroup;
pub use reached_events::ReachedEvents;
pub use recovery::RecoveryLine;
pub use result::{ConfigurationLine, FailureLine, SoakResult};
use seed_queue::{SeedQueue, Turn};
pub use seed_record::GuidedFields;
pub use seed_record::SeedRecord;
pub use seed_result::SeedResult;
pub use seeds::{FinishedSeeds, Seeds, Shard};
pub use shortfall::Shortfall;
pub use speed::{SimulatorSpeed, SimulatorsDiffer, measure_simulators};
pub use statistics::SoakTally;
pub use usage::CpuTime;
pub use verdict_counts::VerdictCounts;
pub use workaround_trial::WorkaroundTrial;

/// The seeds of a soak, their experiments, and the number of threads.
#[derive(Debug)]
pub struct SoakSettings {
    /// The experiments to run. Each seed selects one.
    pub campaign: Campaign,
    /// The seed range, and this process's shard of it.
    pub seeds: Seeds,
    /// The seeds that an earlier process has finished; they are skipped.
    pub finished: FinishedSeeds,
    /// The number of threads that run seeds.
    pub jobs: usize,
    /// True if every seed is run twice and the runs are compared.
    pub check_determinism: bool,
    /// True if every failure is rerun, however often one like it has been.
    pub confirms_all: bool,
}

/// A panic in Squall's own code on a worker thread, which aborts a soak or measurement.
#[derive(Debug, thiserror::Error)]
#[error("panic while running {task}: {message}")]
pub struct Panicked {
    /// The task that panicked: a seed, or the search for a planted bug.
    pub task: String,
    /// The panic message.
    pub message: String,
}

/// Runs all unfinished seeds and passes each result to `take` as soon as it is ready. Returns the seeds that were
/// abandoned once `is_interrupted` returned true.
///
/// No seed starts once `should_stop` returns true. Its argument says whether a seed has been invalid, which `take` would learn
/// too late. `on_failure` gets the first run of each failure, before that is confirmed.
///
/// # Errors
///
/// Returns the first error from `take`, or an error if Squall itself panics.
pub fn soak_seeds_until<E: From<Panicked>>(
    settings: SoakSettings,
    should_stop: impl Fn(bool) -> bool + Send + Sync + 'static,
    on_failure: impl Fn(&RunSpec, &RunResult) + Send + Sync + 'static,
    is_interrupted: &dyn Fn() -> bool,
    take: &mut dyn FnMut(SeedResult) -> Result<(), E>,
) -> Result<AbandonedSeeds, E> {
    let jobs = settings.jobs;
    assert!(jobs <= JOBS_MAX, "a soak has at most {JOBS_MAX} threads");
    let (settings, queue) = (Arc::new(settings), Arc::new(SeedQueue::default()));
    let has_failed = Arc::new(AtomicBool::new(false));
    let next = {
        let (settings, queue, has_failed) =
            (Arc::clone(&settings), Arc::clone(&queue), Arc::clone(&has_failed));
        move || {
            if should_stop(has_failed.load(Ordering::Relaxed)) {
                None
            } else {
                queue.next(&settings.seeds, &settings.finished).map(Cell::new)
            }
        }
    };
    let in_progress = Arc::new(SeedsInProgress::default());
    let work = {
        let (settings, in_progress) = (Arc::clone(&settings), Arc::clone(&in_progress));
        let confirmations = Confirmations::default();
        move |turn: &Cell<Turn>| {
            // The permission to start a seed passes to the next one, or a short soak might run none.
            while must_wait(&settings, &queue, &in_progress, turn.get()) {
                turn.set(queue.next(&settings.seeds, &settings.finished)?);
            }
            let result = run_seed(&settings, &on_failure, (&in_progress, &confirmations), turn.get().seed);
            has_failed.fetch_or(result.record.run.verdict == Verdict::Invalid, Ordering::Relaxed);
            Some(result)
        }
    };
    in_parallel_until(is_interrupted, jobs, next, work, &mut |turn, report| {
        let seed = turn.get().seed;
        let Some(report) = report.transpose() else { return Ok(()) };
        in_progress.end(seed);
        let report = report.map_err(|message| Panicked { task: format!("seed {seed:#x}"), message })?;
        take(report)
    })?;
    Ok(in_progress.abandon())
}

/// Puts a seed back if it needs an aged store too early. Asking may calibrate the system, so the seed is in progress meanwhile.
fn must_wait(settings: &SoakSettings, queue: &SeedQueue, in_progress: &SeedsInProgress, turn: Turn) -> bool {
    let experiment = &settings.campaign.experiment_for(turn.seed).experiment;
    queue.postpone(turn, || {
        if experiment.system().is_interrupted() {
            return None;
        }
        in_progress.begin(turn.seed);
        let opening = experiment.seeds_before_aging(turn.seed);
        in_progress.end(turn.seed);
        opening
    })
}

fn run_seed(
    settings: &SoakSettings,
    on_failure: &dyn Fn(&RunSpec, &RunResult),
    (in_progress, confirmations): (&SeedsInProgress, &Confirmations),
    seed: u64,
) -> SeedResult {
    let CampaignExperiment { experiment, flags } = settings.campaign.experiment_for(seed);
    if !experiment.system().is_interrupted() {
        in_progress.begin(seed);
    }
    let (stopwatch, cpu_began) = (Stopwatch::start(), thread_cpu_time());
    let guide = settings.campaign.guide;
    let (plan, is_changed) = settings.campaign.plan(experiment, seed);
    let purpose = experiment.purpose(seed);
    let first = experiment.observe(&plan, SnapshotUse::Boot, settings.check_determinism);
    let cpu_us = thread_cpu_us_since(cpu_began);
    let command = if is_changed { format!("soak --guided{flags}") } else { format!("run{flags}") };
    let replay = experiment.system().invocation().command(&format!("{command} --seed {seed}"));
    let wall_ms = stopwatch.wall_ms();
    let record_of = |outcome: &RunResult| {
        let record = SeedRecord::new(
            RunLine::from_result(&plan.config, seed, outcome, wall_ms, replay.clone()),
            outcome,
            cpu_us,
        );
        let guided = guide.and(settings.seeds.position(seed)).map(|number| GuidedFields {
            number,
            is_changed,
            states: outcome.coverage.states.iter().copied().collect(),
        });
        SeedRecord { crash_points: CrashPointReach::of(&plan, outcome, &purpose), guided, ..record }
    };
    let outcome = &first.outcome;
    let mut report =
        SeedResult { record: record_of(outcome), failure: None, suspected: None, is_rerun: true };
    let may_spare =
        !settings.confirms_all && !settings.check_determinism && outcome.verdict() == Verdict::Invalid;
    let symptom = may_spare.then(|| Symptom::of(&plan, outcome)).flatten();
    let faults = FaultKinds::injected_in(outcome);
    if symptom.as_ref().is_some_and(|symptom| confirmations.name_by_analogy(symptom, &faults, &mut report)) {
        return SeedResult { failure: Some(Box::new((plan, first.outcome))), ..report };
    }
    if outcome.verdict() == Verdict::Invalid && !experiment.system().is_interrupted() {
        in_progress.keep_failure(
            SeedResult { failure: Some(Box::new((plan.clone(), outcome.clone()))), ..report.clone() },
            false,
        );
        on_failure(&plan, outcome);
    }
    let resumed = outcome.needs_confirmation().then(|| (outcome.digest.clone(), outcome.verdict()));
    let (recorded, difference) = experiment.run_again(&plan, first, settings.check_determinism);
    let is_snapshot_wrong = recorded.activity.is_some_and(|activity| activity.differs_from_snapshot);
    if is_snapshot_wrong
        || resumed.is_some_and(|resumed| resumed != (recorded.digest.clone(), recorded.verdict()))
    {
        report.record = record_of(&recorded);
    }
    if let Some(state) = recorded.check_results.get(&Check::Determinism) {
        report.record.checks.set(Check::Determinism, state.clone());
    }
    let can_test = difference.is_none() && !recorded.uses_snapshots;
    if let Some(difference) = difference {
        report.record.note_difference(&difference.to_string());
    }
    if report.record.cause().is_some() && !experiment.system().is_interrupted() {
        report.set_failure(plan, recorded);
        report.suspected = report.suspected.filter(|_| can_test);
        in_progress.keep_failure(report.clone(), true);
    }
    if let Some(symptom) = symptom {
        confirmations.note(symptom, faults, &report);
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_experiments::requested;

    fn soak<E: From<Panicked>>(
        jobs: usize,
        seeds: &Seeds,
        finished: &FinishedSeeds,
        take: &mut dyn FnMut(SeedResult) -> Result<(), E>,
    ) -> Result<(), E> {
        let requested = requested("--nodes 3 --clients 3 --duration 300ms --bug no-deduplication");
        let settings = SoakSettings {
            campaign: Campaign::new(&requested).expect("possible"),
            seeds: seeds.clone(),
            finished: finished.clone(),
            jobs,
            check_determinism: true,
            confirms_all: true,
        };
        soak_seeds_until(settings, |_| false, |_, _| (), &|| false, take).map(drop)
    }

    /// Runs a small soak and returns its records in seed order, with timings cleared.
    fn lines(jobs: usize, seeds: &Seeds, finished: &FinishedSeeds) -> Vec<SeedRecord> {
        let mut lines = Vec::new();
        let mut take = |SeedResult { record: mut line, .. }| {
            assert_eq!(line.differs, None);
            (line.run.elapsed_ms, line.cpu_us) = (0, 0);
            lines.push(line);
            Ok::<_, Panicked>(())
        };
        soak(jobs, seeds, finished, &mut take).expect("no error");
        lines.sort_by_key(|line| line.run.seed);
        lines
    }

    #[test]
    fn results_do_not_depend_on_the_number_of_threads() {
        let seeds = Seeds::all(5..17);
        let alone = lines(1, &seeds, &FinishedSeeds::default());
        assert_eq!(alone.iter().map(|line| line.run.seed).collect::<Vec<_>>(), (5..17).collect::<Vec<_>>());
        assert_eq!(alone, lines(3, &seeds, &FinishedSeeds::default()));
    }

    #[test]
    fn finished_seeds_and_seeds_of_other_shards_are_not_run() {
        let seeds = Seeds { range: 0..12, shard: Shard { index: 1, count: 3 } };
        let mut finished = FinishedSeeds::default();
        finished.insert(seeds.position(4).expect("in the share"));
        let ran: Vec<u64> = lines(2, &seeds, &finished).iter().map(|line| line.run.seed).collect();
        assert_eq!(ran, [1, 7, 10]);
    }

    #[test]
    fn an_error_of_the_caller_ends_the_soak() {
        let mut taken = 0;
        let mut take = |_| {
            taken += 1;
            if taken == 3 { Err(anyhow::anyhow!("enough")) } else { Ok(()) }
        };
        let error = soak(2, &Seeds::all(0..u64::MAX), &FinishedSeeds::default(), &mut take);
        let error = error.expect_err("an error").to_string();
        assert_eq!((error.as_str(), taken), ("enough", 3));
    }
}
