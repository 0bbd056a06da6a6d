//! `squall soak --guided`: a search that changes plans which reached new coverage.
//!
//! The search is reproduced by its first seed and the number of its runs. One line stores what the search learned from a
//! run. A resumed search reads these lines instead of running the plans again.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use squall_checker::Verdict;

use crate::clocks::{Stopwatch, Timestamp};
use crate::experiment::{ClusterPlan, Experiment};
use crate::guided::{GuidedRun, GuidedSearch};
use crate::pipeline::FinishedRun;
use crate::soak::{CoverageTable, FAILURES_MAX, SoakConfig};
use crate::store::{RunPlace, SoakFolder, SoakPages, Store};
use crate::trial::record::SCHEMA;

use super::SoakJob;
use super::upload::PeriodicUpload;
use crate::cli::exit::Exit;
use crate::cli::run_output::print_run;
use crate::cli::signals;

/// The summary of a guided search. The order of the fields is the order of the JSON keys.
#[derive(Serialize)]
struct GuidedSummary<'a> {
    schema: u32,
    verdict: Verdict,
    seed_first: u64,
    runs: u64,
    corpus: usize,
    states: usize,
    #[serde(flatten)]
    covered: Option<&'a CoverageTable>,
    failures: &'a [String],
}

/// A guided search, with the verdicts and failures of its runs.
struct GuidedTally {
    search: GuidedSearch,
    runs: u64,
    worst: Verdict,
    vacuous: u64,
    failures: Vec<String>,
}

impl GuidedTally {
    fn add(&mut self, verdict: Verdict) {
        self.runs += 1;
        match verdict {
            Verdict::Vacuous => self.vacuous += 1,
            other => self.worst = self.worst.max(other),
        }
    }

    /// Returns the worst verdict. Changed plans are often vacuous, so up to a quarter of all runs may be.
    fn verdict(&self) -> Verdict {
        let is_vacuous = self.worst == Verdict::Valid && self.vacuous * 4 > self.runs;
        if is_vacuous { Verdict::Vacuous } else { self.worst }
    }
}

/// Runs the search until it has made as many runs as there are seeds, or its time is over.
pub(super) fn run(job: SoakJob<'_>, store: &Store) -> anyhow::Result<Exit> {
    let experiment = job.system.experiment(&job.requested)?;
    let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
    let config = SoakConfig { guided: true, vacuous_percent_max: 0.0, ..job.config() };
    let (mut known, mut elapsed_ms) = (BTreeMap::new(), 0_u64);
    let mut folder = job.open(store, &began, &config, "runs", &mut |text| {
        let run: GuidedRun = serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())?;
        elapsed_ms = elapsed_ms.saturating_add(run.elapsed_ms);
        // A copy in an object store repeats lines that the disk had lost. A repeated run is identical.
        Ok(known.insert(run.number, run).is_none().into())
    })?;
    let mut upload = PeriodicUpload::begin(job.console, job.upload, &folder)?;
    let earlier = Duration::from_millis(elapsed_ms) / u32::try_from(job.jobs).expect("bounded");
    let is_over = || job.budget.is_some_and(|budget| earlier + stopwatch.wall() >= budget);
    let is_interrupted = || signals::caught().is_some();
    let search = GuidedSearch::new(experiment.clone(), job.seeds.range.start);
    let mut tally = GuidedTally { search, runs: 0, worst: Verdict::Valid, vacuous: 0, failures: Vec::new() };
    let runs_max = job.seeds.range.end - job.seeds.range.start;
    while tally.runs < runs_max && (known.contains_key(&tally.runs) || !is_over()) {
        let mut take = |run: &GuidedRun| -> anyhow::Result<()> {
            folder.add_line(&serde_json::to_string(run).expect("a line is plain data"))?;
            upload.update(stopwatch.wall());
            Ok(())
        };
        let batch = tally.search.step(job.jobs, &mut known, &is_interrupted, &mut take)?;
        if batch.is_empty() {
            break;
        }
        for (candidate, run) in batch {
            tally.add(run.verdict);
            let is_stored = run.verdict == Verdict::Invalid && tally.failures.len() < FAILURES_MAX;
            if is_stored && !is_interrupted() {
                let failure = store_failure(&job, &experiment, &folder, run.number, candidate.plan)?;
                tally.failures.push(failure);
            }
        }
    }
    finish(&job, folder, upload, &tally)
}

/// Runs a failing plan again with full recording, stores and prints it, and returns its folder. An earlier process may have
/// done so already.
fn store_failure(
    job: &SoakJob<'_>,
    experiment: &Experiment,
    folder: &SoakFolder,
    number: u64,
    plan: ClusterPlan,
) -> anyhow::Result<String> {
    let name = format!("run-{number}");
    if let Some(stored) = folder.failure(&name)? {
        return Ok(stored.display().to_string());
    }
    let outcome = experiment.run_traced(&plan);
    let run = FinishedRun::new(job.system, plan, (outcome, None), 0);
    let stored = run.store(RunPlace::Soak(folder, &name))?.0.display().to_string();
    print_run(job.console, &run, Some(&stored), None);
    Ok(stored)
}

/// Prints the summary of a guided search and writes it to `summary.json`.
fn finish(
    job: &SoakJob<'_>,
    folder: SoakFolder,
    upload: PeriodicUpload<'_>,
    tally: &GuidedTally,
) -> anyhow::Result<Exit> {
    let (search, verdict) = (&tally.search, tally.verdict());
    let (runs, corpus, states) = (tally.runs, search.corpus(), search.states());
    let text = format!(
        "{verdict}: {runs} runs reached {states} states of the cluster; {corpus} plans were kept for mutation"
    );
    job.console.verdict(verdict, &text);
    // The table has the events of the built-in protocols.
    let covered = job.system.traits().is_in_squall.then(|| search.covered());
    if let Some(table) = covered {
        job.console.say(table.text().trim_end());
    }
    job.console.say(format!("  results:   {}", folder.path().display()));
    let summary = GuidedSummary {
        schema: SCHEMA,
        verdict,
        seed_first: job.seeds.range.start,
        runs,
        corpus,
        states,
        covered,
        failures: &tally.failures,
    };
    let text = serde_json::to_string_pretty(&summary).expect("a summary is plain data") + "\n";
    let caught = job.finish(folder, upload, SoakPages { summary: Some(text), others: Vec::new() })?;
    if job.json {
        job.console.json(&summary)?;
    }
    Ok(caught.unwrap_or(verdict.into()))
}
