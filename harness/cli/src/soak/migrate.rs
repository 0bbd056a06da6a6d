//! Merges the `--guided` soaks of releases before 0.1.2, whose lines have too few fields for a seed's record.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use squall_checker::Verdict;
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::record::SCHEMA;
use squall_soak::guided::GuidedRun;
use squall_soak::soak::{
    FAILURES_MAX, GuidedTally, GuidedTotals, MergedRecords, Seeds, Shortfall, SoakConfig, config_of,
};
use squall_soak::store::{MergedDirectory, SoakPages, SoakSource, read_failures};

use super::GUIDED_VACUOUS_PERCENT_MAX;
use super::output::print_shortfall;
use crate::console::Console;
use crate::exit::Exit;

/// The summary of a guided search. JSON keys are serialized in field order.
#[derive(Serialize)]
struct GuidedSummary<'a> {
    schema: u32,
    verdict: Verdict,
    seed_first: u64,
    #[serde(flatten)]
    totals: GuidedTotals,
    failures: &'a [String],
    #[serde(skip_serializing_if = "Shortfall::is_empty")]
    incomplete: Shortfall,
}

impl GuidedSummary<'_> {
    fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("a summary is plain data") + "\n"
    }
}

/// Returns true if a soak has the lines of such a release, which name no seed.
pub(crate) fn has_early_lines(source: &SoakSource) -> anyhow::Result<bool> {
    let mut is_early = false;
    source.lines(&mut |offset, text| {
        is_early |= offset == 0
            && serde_json::from_str::<Map<String, Value>>(text).is_ok_and(|line| !line.contains_key("seed"));
        Ok(())
    })?;
    Ok(is_early)
}

/// Returns the worst verdict of some runs.
fn verdict_of(runs: &BTreeMap<u64, GuidedRun>, is_incomplete: bool) -> Verdict {
    let (vacuous, others): (Vec<_>, Vec<_>) =
        runs.values().map(|run| run.verdict).partition(|verdict| *verdict == Verdict::Vacuous);
    let is_vacuous =
        runs.is_empty() || vacuous.len() * 100 > runs.len() * GUIDED_VACUOUS_PERCENT_MAX as usize;
    let further = [is_incomplete.then_some(Verdict::Unknown), is_vacuous.then_some(Verdict::Vacuous)];
    others.into_iter().chain(further.into_iter().flatten()).max().unwrap_or(Verdict::Valid)
}

/// Converts a shard-local run number to a number that is unique across all shards.
fn number_among_all(seeds: &Seeds, number: u64) -> u64 {
    let first = seeds.nth(0).map_or(0, |first| first - seeds.range.start);
    number.saturating_mul(seeds.shard.count).saturating_add(first)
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
    let (mut tally, mut copies) = (GuidedTally::default(), Vec::new());
    for run in runs.values() {
        tally.add(run.number, &run.coverage.states);
        directory.add_line(&serde_json::to_string(run).expect("a line is plain data"))?;
    }
    for (name, (from, record)) in failures.iter().take(FAILURES_MAX) {
        let copy = directory.copy_failure_as(name, system.invocation(), from, record)?.display().to_string();
        console.say(format!("  failure:   {copy}"));
        copies.push(copy);
    }
    let incomplete = records.shortfall(config, runs.len() as u64);
    let verdict = verdict_of(&runs, requires_complete && incomplete.lacks_seeds());
    let summary = GuidedSummary {
        schema: SCHEMA,
        verdict,
        seed_first: config.seeds.range.start,
        totals: tally.totals(runs.len() as u64),
        failures: &copies,
        incomplete,
    };
    console.verdict(
        verdict,
        &format!("{verdict}: {} runs reached {} cluster states", summary.totals.runs, summary.totals.states),
    );
    console.say(format!("  results:   {}", path.display()));
    print_shortfall(&summary.incomplete);
    directory.finish(&SoakPages { summary: Some(summary.text()), others: Vec::new() })?;
    if is_json {
        console.json(&summary)?;
    }
    if verdict == Verdict::Invalid {
        return Ok(verdict.into());
    }
    let Some(number) = differing else { return Ok(verdict.into()) };
    console.say(format!("  not deterministic: two directories differ in run {number}"));
    Ok(Exit::NotDeterministic)
}
