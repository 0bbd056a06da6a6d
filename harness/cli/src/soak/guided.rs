//! `squall soak --guided`: a coverage-guided search that mutates the plans that reached new coverage.
//!
//! A search is reproducible from its first seed and run count. Each run's feedback is stored as one line, and a resumed
//! search reads those lines instead of rerunning the plans. Each shard is an independent search.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use squall_checker::Verdict;

use squall_engine::trial::record::SCHEMA;
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, FinishedRun, ShrinkLimit};
use squall_pipeline::experiment::{Experiment, TestedSystem};
use squall_pipeline::guided::{GuidedRun, GuidedSearch};
use squall_pipeline::soak::{
    CoverageTable, FAILURES_MAX, MergedRecords, Seeds, Shortfall, SoakConfig, config_of,
};
use squall_pipeline::store::{
    MergedDirectory, RunPlace, SoakDirectory, SoakPages, SoakSource, Store, failure_path, read_failures,
};
use squall_pipeline::workers::unless_interrupted;

use super::job::{SoakJob, SoakOutput};
use super::output::print_caveats;
use super::upload::PeriodicUpload;
use crate::console::Console;
use crate::exit::Exit;
use crate::run::print_not_deterministic;
use crate::run_output::print_diagnosis;

/// The offset between the starting seeds of consecutive shards, large enough that shards never overlap.
const SEEDS_PER_SHARD: u64 = 1 << 40;

/// The summary of a guided search. JSON keys are serialized in field order.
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
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    can_resume: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    changed_files: BTreeSet<String>,
    #[serde(skip_serializing_if = "Shortfall::is_empty")]
    incomplete: Shortfall,
}

impl GuidedSummary<'_> {
    /// Prints the summary, and returns it as the text of `summary.json`.
    fn print(&self, console: &Console, directory: &Path) -> String {
        let Self { verdict, runs, corpus, states, .. } = *self;
        let text = format!(
            "{verdict}: {runs} runs reached {states} cluster states; {corpus} plans were kept for mutation"
        );
        console.verdict(verdict, &text);
        if let Some(table) = self.covered {
            console.say(table.text().trim_end());
        }
        console.say(format!("  results:   {}", directory.display()));
        print_caveats(&self.incomplete, &self.changed_files);
        serde_json::to_string_pretty(self).expect("a summary is plain data") + "\n"
    }
}

/// The verdicts and failures of the runs of a guided search.
#[derive(Default)]
struct GuidedTally {
    runs: u64,
    worst: Option<Verdict>,
    vacuous: u64,
    failures: Vec<String>,
    incomplete: Shortfall,
}

impl GuidedTally {
    fn add(&mut self, verdict: Verdict) {
        self.runs += 1;
        match verdict {
            Verdict::Vacuous => self.vacuous += 1,
            other => self.worst = self.worst.max(Some(other)),
        }
    }

    /// Returns the worst verdict. Mutated plans are often vacuous, so up to 25% vacuous runs are tolerated.
    fn verdict(&self, is_incomplete: bool) -> Verdict {
        let is_vacuous = self.runs == 0 || self.vacuous * 4 > self.runs;
        let worst = self.worst.max(is_incomplete.then_some(Verdict::Unknown));
        worst.unwrap_or(Verdict::Valid).max(if is_vacuous { Verdict::Vacuous } else { Verdict::Valid })
    }
}

/// Converts a shard-local run number to a number that is unique across all shards.
fn number_among_all(seeds: &Seeds, number: u64) -> u64 {
    let first = seeds.nth(0).map_or(0, |first| first - seeds.range.start);
    number.saturating_mul(seeds.shard.count).saturating_add(first)
}

/// Runs the guided search for as many runs as there are seeds, or until the time budget expires.
pub(super) fn run(job: SoakJob<'_>, store: &Store) -> anyhow::Result<Exit> {
    let (experiment, heartbeat) = (job.system.experiment(&job.requested)?, job.heartbeat());
    let config = SoakConfig { guided: true, vacuous_percent_max: 0.0, ..job.config() };
    let seed_first = job.seeds.range.start.wrapping_add(job.seeds.shard.index.wrapping_mul(SEEDS_PER_SHARD));
    let (mut known, mut elapsed_ms) = (BTreeMap::new(), 0_u64);
    // The first stored line belongs to the first batch, whose plans come from consecutive seeds.
    let origin = |number| (&experiment, seed_first.wrapping_add(number));
    let (directory, mut journal) = job.open(store, &config, &origin, &mut |text| {
        let run: GuidedRun = serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())?;
        elapsed_ms = elapsed_ms.saturating_add(run.elapsed_ms);
        // The object store may hold duplicates of lines that were lost locally and rerun. Such duplicates are
        // identical.
        Ok(known.insert(run.number, run).is_none().into())
    })?;
    journal.cover(Duration::from_millis(elapsed_ms) / u32::try_from(job.jobs).expect("bounded"), 0);
    let (earlier, stopwatch, journal) = (journal.earlier(), Stopwatch::start(), &RefCell::new(journal));
    let upload = PeriodicUpload::begin(job.console, job.upload, &directory)?;
    let mut output = SoakOutput { directory, journal, upload };
    let is_over = || job.budget.is_some_and(|budget| earlier.saturating_add(stopwatch.wall()) >= budget);
    let mut search = GuidedSearch::new(experiment.clone(), seed_first);
    let (mut tally, runs_max) = (GuidedTally::default(), job.seeds.count());
    while tally.runs < runs_max && (known.contains_key(&tally.runs) || !is_over()) && !job.poll(journal) {
        let mut take = |run: &GuidedRun| -> anyhow::Result<()> {
            job.note_verdict(run.verdict);
            Ok(output.add_line(&serde_json::to_string(run).expect("a line is plain data"))?)
        };
        let batch = search.run_batch(job.jobs, &mut known, &|| job.poll(journal), &mut take)?;
        let mut first_runs = search.take_failures();
        if batch.is_empty() {
            tally.incomplete.has_timed_out = job.deadline.has_timed_out();
        }
        for (candidate, run) in batch {
            tally.add(run.verdict);
            if run.verdict == Verdict::Invalid {
                let first = first_runs.remove(&run.number).map(|(_, outcome)| outcome);
                store_failure(
                    &job,
                    &experiment,
                    &output.directory,
                    (run.number, candidate.plan, first),
                    &mut tally,
                )?;
            }
        }
        for (number, (plan, outcome)) in first_runs {
            store_failure(&job, &experiment, &output.directory, (number, plan, Some(outcome)), &mut tally)?;
        }
    }
    job.end_work(heartbeat, false);
    let can_resume = job.deadline.has_timed_out() && tally.runs < runs_max && !is_over();
    if job.deadline.must_stop() {
        // These runs are stored, but their batch has not ended.
        known.values().for_each(|run| tally.add(run.verdict));
    }
    tally.incomplete.has_timed_out |= can_resume;
    finish(&job, output, &search, tally, can_resume)
}

/// Stores a failure's `first` result, reruns its plan with full tracing, tests its causes and prints it. If the soak was
/// resumed, the failure may already be stored.
fn store_failure(
    job: &SoakJob<'_>,
    experiment: &Experiment,
    directory: &SoakDirectory,
    (number, plan, first): (u64, RunSpec, Option<RunResult>),
    tally: &mut GuidedTally,
) -> anyhow::Result<()> {
    if tally.failures.len() >= FAILURES_MAX {
        return Ok(());
    }
    let path = failure_path(directory.path(), &format!("run-{}", number_among_all(&job.seeds, number)))?;
    if read_failures(directory.path())?
        .iter()
        .any(|(stored, record)| *stored == path && record.story.is_some())
    {
        tally.failures.push(path.display().to_string());
        return Ok(());
    }
    let mut first = first.map(|first| FinishedRun::unconfirmed(job.system, &plan, &first));
    first.iter_mut().try_for_each(|run| run.store(RunPlace::At(&path)))?;
    let (experiment, deadline) = (experiment.clone(), job.deadline.clone());
    let diagnosis = unless_interrupted(&|| job.deadline.must_stop(), move || {
        let run = Some(FinishedRun::execute(&experiment, plan.clone())).filter(|_| !deadline.must_stop())?;
        let options = DiagnosisOptions {
            is_interrupted: &|| deadline.must_stop(),
            ..DiagnosisOptions::new(1, Some(ShrinkLimit::Runs(0)))
        };
        Some(Diagnosis::of_run(run, Some(RunPlace::At(&path)), options))
    });
    let unconfirmed =
        || first.inspect(|run| tally.incomplete.unconfirmed_seeds.push(run.plan.seed)).map(Into::into);
    let Some(diagnosis) = diagnosis.flatten().or_else(unconfirmed) else { return Ok(()) };
    print_diagnosis(job.console, &diagnosis);
    print_not_deterministic(&diagnosis.run);
    tally.failures.extend(diagnosis.run.results());
    Ok(())
}

/// Prints the summary of a guided search and writes it to `summary.json`.
fn finish(
    job: &SoakJob<'_>,
    output: SoakOutput<'_>,
    search: &GuidedSearch,
    tally: GuidedTally,
    can_resume: bool,
) -> anyhow::Result<Exit> {
    let verdict = tally.verdict(tally.incomplete.lacks_seeds());
    let summary = GuidedSummary {
        schema: SCHEMA,
        verdict,
        seed_first: job.seeds.range.start,
        runs: tally.runs,
        corpus: search.corpus(),
        states: search.states(),
        // The coverage table lists only events of the built-in protocols.
        covered: job.system.description().is_in_squall.then(|| search.covered()),
        failures: &tally.failures,
        can_resume,
        changed_files: output.journal.borrow_mut().find_changed_files()?,
        incomplete: tally.incomplete,
    };
    let pages =
        SoakPages { summary: Some(summary.print(job.console, output.directory.path())), others: Vec::new() };
    let caught = job.finish(output, pages, &summary.incomplete, can_resume)?;
    if job.json {
        job.console.json(&summary)?;
    }
    Ok(caught.unwrap_or(verdict.into()))
}

/// Parses one result line of a guided soak. In files from release 9e9413f, a line holds a whole batch of runs.
fn runs_in_line(line: &[u8]) -> serde_json::Result<Vec<GuidedRun>> {
    #[derive(Deserialize)]
    struct Batch {
        runs_before: u64,
        runs: Vec<Map<String, Value>>,
    }
    let Ok(Batch { runs_before, runs }) = serde_json::from_slice(line) else {
        return Ok(vec![serde_json::from_slice(line)?]);
    };
    let numbered = |(number, mut run): (u64, Map<String, Value>)| {
        run.extend([("number".into(), number.into()), ("elapsed_ms".into(), 0.into())]);
        serde_json::from_value(run.into())
    };
    (runs_before..=u64::MAX).zip(runs).map(numbered).collect()
}

/// Merges the shards of a guided search into one directory. If `is_json` is true, also prints the summary as JSON.
/// If `requires_complete` is set, missing runs fail the merge.
pub(crate) fn merge(
    (console, is_json): (&Console, bool),
    system: &TestedSystem,
    sources: &[SoakSource],
    config: &SoakConfig,
    (mut directory, path): (MergedDirectory, &Path),
    (records, requires_complete): (&MergedRecords, bool),
) -> anyhow::Result<Exit> {
    let (mut runs, mut failures) = (BTreeMap::new(), BTreeMap::new());
    let (mut divisions, mut differing) = (BTreeSet::new(), None);
    for source in sources {
        let seeds = config_of(source)?.seeds;
        divisions.insert((seeds.range.start, seeds.shard.count));
        source.lines(&mut |_, text| {
            for run in runs_in_line(text.as_bytes()).map_err(|error| error.to_string())? {
                let number = number_among_all(&seeds, run.number);
                let known = runs.entry(number).or_insert_with(|| GuidedRun { number, ..run.clone() });
                differing = differing.or((known.digest != run.digest).then_some(number));
            }
            Ok(())
        })?;
        let named = |(from, record): (std::path::PathBuf, _)| {
            Some((from.file_name()?.to_str()?.to_owned(), (from, record)))
        };
        failures.extend(read_failures(source.path())?.into_iter().filter_map(named));
    }
    anyhow::ensure!(
        divisions.len() == 1,
        "these guided soaks differ in their first seed or their number of shards; merge the shards of one soak"
    );
    let (mut tally, mut states, mut corpus) = (GuidedTally::default(), BTreeSet::new(), 0);
    for run in runs.values() {
        tally.add(run.verdict);
        corpus += usize::from(!run.coverage.states.is_empty());
        states.extend(&run.coverage.states);
        directory.add_line(&serde_json::to_string(run).expect("a line is plain data"))?;
    }
    for (name, (from, record)) in failures.iter().take(FAILURES_MAX) {
        let copy = directory.copy_failure_as(name, system.invocation(), from, record)?.display().to_string();
        console.say(format!("  failure:   {copy}"));
        tally.failures.push(copy);
    }
    let incomplete = records.shortfall(config, tally.runs);
    let (verdict, states): (_, BTreeSet<&u64>) =
        (tally.verdict(requires_complete && incomplete.lacks_seeds()), states);
    let (seed_first, failures) = (config.seeds.range.start, &tally.failures[..]);
    let summary = GuidedSummary {
        schema: SCHEMA,
        verdict,
        seed_first,
        runs: tally.runs,
        corpus,
        states: states.len(),
        covered: None,
        failures,
        can_resume: false,
        changed_files: BTreeSet::new(),
        incomplete,
    };
    directory.finish(&SoakPages { summary: Some(summary.print(console, path)), others: Vec::new() })?;
    if is_json {
        console.json(&summary)?;
    }
    let Some(number) = differing.filter(|_| verdict != Verdict::Invalid) else { return Ok(verdict.into()) };
    console.say(format!("  not deterministic: two directories differ in run {number}"));
    Ok(Exit::NotDeterministic)
}
