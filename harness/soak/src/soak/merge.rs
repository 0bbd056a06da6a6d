//! Merges the results of several soaks, typically shards, deduplicated and sorted by seed.
//!
//! A seed always produces the same run, so two records for one seed must agree; otherwise the seed is reported as
//! nondeterministic. Only file offsets are kept in memory, so the results can be larger than RAM.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use squall_files::results::{StoreError, below};
use squall_pipeline::experiment::{ExperimentError, TestedSystem, parse_mode};
use squall_pipeline::invocation::Invocation;
use squall_pipeline::record::RunRecord;
use squall_pipeline::replay::{self, ReplayError};
use squall_pipeline::shrink::Cause;

use super::campaign::Campaign;
use super::config::SoakConfig;
use super::failure_groups::StoredFailure;
use super::failure_quota::FailureQuota;
use super::known_causes::KnownCauses;
use super::refused_merge;
use super::seed_record::SeedRecord;
use super::seeds::{Seeds, Shard};
use super::statistics::SoakTally;
use crate::store::{MergedDirectory, SoakSource, read_failures};

/// The error returned when soaks cannot be merged.
#[derive(Debug, thiserror::Error)]
pub enum MergeFailure {
    /// A soak file cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The file `soak.json` cannot be parsed.
    #[error(
        "cannot read the configuration of the soak in {}: {message}; merge it with the version of squall that wrote it",
        path.display()
    )]
    SoakConfig {
        /// The soak directory that contains the file.
        path: PathBuf,
        /// The JSON parser's error message.
        message: String,
    },
    /// Two soaks have different configurations.
    #[error("cannot merge {} with {}: they differ in {explanation}", one.display(), other.display())]
    Differ {
        /// The directory of the first soak.
        one: PathBuf,
        /// The directory of the second soak.
        other: PathBuf,
        /// The name of the first setting that differs between the two soaks.
        difference: &'static str,
        /// The inputs or options that differ, and the remedy.
        explanation: String,
    },
    /// The programs of two soaks have read different files.
    #[error(
        "cannot merge {} with {}: they tested different systems, which differ in {difference}; run all shards \
         with the same files, or merge the results of each system separately",
        one.display(),
        other.display()
    )]
    OtherSystem { one: PathBuf, other: PathBuf, difference: String },
    /// This build cannot run the experiment of the soak.
    #[error(transparent)]
    Experiment(#[from] ExperimentError),
}

/// The totals of the merged soaks, plus any irregularities found in their files.
#[derive(Debug)]
pub struct MergeResult {
    /// The totals over all seeds of all sources.
    pub tally: SoakTally,
    /// The failures that are stored in the merged directory.
    pub stored: Vec<StoredFailure>,
    /// The number of duplicate seed records.
    pub repeated: u64,
    /// The soak directories whose `seeds.jsonl` ends in an incomplete line.
    pub torn: Vec<PathBuf>,
}

/// The location of a seed record: the index of its source soak and its byte offset in the file.
#[derive(Clone, Copy, Debug)]
struct LinePosition {
    source: usize,
    offset: u64,
}

/// Returns the configuration of a soak.
pub fn config_of(source: &SoakSource) -> Result<SoakConfig, MergeFailure> {
    let unreadable = |error: serde_json::Error| MergeFailure::SoakConfig {
        path: source.path().to_owned(),
        message: error.to_string(),
    };
    serde_json::from_slice(source.config().as_bytes()).map_err(unreadable)
}

/// Returns the configuration shared by all sources, with a seed range that covers them all.
pub fn common_config(sources: &[SoakSource]) -> Result<SoakConfig, MergeFailure> {
    let (first, others) = sources.split_first().expect("there is at least one source");
    let mut config = config_of(first)?;
    for other in others {
        let next = config_of(other)?;
        if let Some(difference) = config.difference(&next) {
            let (one, other) = (first.path().to_owned(), other.path().to_owned());
            let explanation = refused_merge::explain([&one, &other], [&config, &next], difference);
            return Err(MergeFailure::Differ { one, other, difference, explanation });
        }
        let (known, more) = (config.seeds.range.clone(), next.seeds.range);
        config.seeds.range = known.start.min(more.start)..known.end.max(more.end);
    }
    config.seeds = Seeds { shard: Shard::WHOLE, ..config.seeds };
    Ok(config)
}

/// Writes the seed records and failures of all sources to a new directory, and returns their totals.
///
/// Replay commands are built for `system`. Nothing is run, so it need not be the system that the soak
/// tested. The caller compares and writes the [`MergedRecords`](super::merged_records::MergedRecords).
pub fn merge_for(
    system: &TestedSystem,
    sources: &[SoakSource],
    config: &SoakConfig,
    known: &KnownCauses,
    into: &mut MergedDirectory,
) -> Result<MergeResult, MergeFailure> {
    // The mode and workload can vary by seed only in a soak of the built-in cluster.
    let (campaign, invocation) =
        (Campaign::on(&TestedSystem::built_in(), &config.requested), system.invocation());
    let mut index = LineIndex::default();
    for number in 0..sources.len() {
        index.add(sources, number)?;
    }
    let LineIndex { positions, contradictions, repeated, torn } = index;
    let mut tally = SoakTally::knowing(known);
    let stored = copy_failures(sources, into, invocation, &mut tally)?;
    let unlisted = unlisted_failures(sources, &positions)?.into_values().map(Ok);
    for record in positions
        .values()
        .map(|position| read_line(&sources[position.source], position.offset))
        .chain(unlisted)
    {
        let mut record = record?;
        let seed = record.run.seed;
        record.run.results = stored.get(&seed).map(|failure| failure.folder.clone());
        let flags = match parse_mode(&record.run.mode) {
            Ok(_) => campaign.as_ref().map_err(Clone::clone)?.experiment_for(seed).flags.clone(),
            Err(_) => config.requested.flags(),
        };
        record.run.replay = match &record.run.results {
            Some(directory) => invocation.replay(directory),
            None if record.guided.as_ref().is_some_and(|fields| fields.is_changed) => {
                invocation.command(&format!("soak --guided{flags} --seed {seed}"))
            }
            None => invocation.command(&format!("run{flags} --seed {seed}")),
        };
        tally.add_record(&record);
        into.add_line(&serde_json::to_string(&record).expect("a line is plain data"))?;
    }
    contradictions.into_iter().for_each(|seed| tally.add_not_deterministic(seed));
    Ok(MergeResult { tally, stored: stored.into_values().collect(), repeated, torn })
}

/// The location of every seed record, plus any irregularities found while indexing.
#[derive(Debug, Default)]
struct LineIndex {
    positions: BTreeMap<u64, LinePosition>,
    /// The seeds with two records that describe different runs.
    contradictions: BTreeSet<u64>,
    repeated: u64,
    torn: Vec<PathBuf>,
}

impl LineIndex {
    /// Indexes the records of one source. If a seed has several records, the first one wins.
    fn add(&mut self, sources: &[SoakSource], number: usize) -> Result<(), MergeFailure> {
        let mut take = |offset: u64, text: &str| -> Result<(), String> {
            let line: SeedRecord =
                serde_json::from_slice(text.as_bytes()).map_err(|error| error.to_string())?;
            let seed = line.run.seed;
            let Some(known) = self.positions.get(&seed) else {
                self.positions.insert(seed, LinePosition { source: number, offset });
                return Ok(());
            };
            self.repeated += 1;
            let known = read_line(&sources[known.source], known.offset).map_err(|error| error.to_string())?;
            if !known.is_same_run(&line) {
                self.contradictions.insert(seed);
            }
            Ok(())
        };
        if sources[number].lines(&mut take)? {
            self.torn.push(sources[number].path().to_owned());
        }
        Ok(())
    }
}

/// Returns records for the confirmed failures that have none, because their soak was stopped during their diagnosis.
fn unlisted_failures(
    sources: &[SoakSource],
    listed: &BTreeMap<u64, LinePosition>,
) -> Result<BTreeMap<u64, SeedRecord>, StoreError> {
    let mut records = BTreeMap::new();
    for source in sources {
        for (path, record) in read_failures(source.path())?
            .into_iter()
            .filter(|(_, record)| !listed.contains_key(&record.run.seed))
        {
            let recording = replay::read_files(&path)
                .and_then(|(_, plan, _)| replay::read_recording(&path, &plan, &record));
            let Some(recording) = recording.ok().filter(|recording| !recording.result.trace.is_empty())
            else {
                continue;
            };
            let cause_name = record.story.map(|explanation| explanation.name);
            records.insert(
                record.run.seed,
                SeedRecord { cause_name, ..SeedRecord::new(record.run, &recording.result, 0) },
            );
        }
    }
    Ok(records)
}

fn read_line(source: &SoakSource, offset: u64) -> Result<SeedRecord, StoreError> {
    let text = source.line_at(offset)?;
    serde_json::from_slice(text.as_bytes()).map_err(StoreError::malformed(source.path()))
}

/// Copies stored failures in seed order, up to the quota of a single soak. Returns them keyed by seed.
fn copy_failures(
    sources: &[SoakSource],
    into: &MergedDirectory,
    invocation: &Invocation,
    tally: &mut SoakTally,
) -> Result<BTreeMap<u64, StoredFailure>, MergeFailure> {
    let mut all: BTreeMap<u64, (PathBuf, RunRecord)> = BTreeMap::new();
    for source in sources {
        for (path, record) in read_failures(source.path())? {
            all.entry(record.run.seed).or_insert((path, record));
        }
    }
    let quota = FailureQuota::default();
    let mut stored = BTreeMap::new();
    for (seed, (path, record)) in all {
        let is_granted = |failure: &StoredFailure| match failure.shrunk {
            Some(_) => quota.grant_to_diagnosed(&failure.cause),
            None => quota.grant(&failure.cause),
        };
        if let Some(failure) = stored_failure(&path, &record).filter(is_granted) {
            tally.read_evidence(&failure);
            let directory = into.copy_failure(invocation, &path, &record)?.display().to_string();
            stored.insert(seed, StoredFailure { folder: directory, ..failure });
        }
    }
    Ok(stored)
}

/// Converts a stored run into a failure entry for the summary, or returns `None` if the run did not fail.
fn stored_failure(path: &Path, record: &RunRecord) -> Option<StoredFailure> {
    let violation = Cause::from_line(&record.run)?;
    let named =
        record.story.as_ref().map(|explanation| explanation.name.clone()).filter(|name| !name.is_empty());
    let shrunk = below(path, "shrunk").map_err(ReplayError::from).and_then(|path| replay::read_files(&path));
    // An unreadable shrunk plan counts as not shrunk.
    let shrunk = shrunk.ok().filter(|(_, plan, _)| plan.check().is_ok());
    Some(StoredFailure {
        seed: record.run.seed,
        mode: record.run.mode.clone(),
        cause: named.unwrap_or_else(|| violation.name()),
        story: shrunk.as_ref().and_then(|(.., record)| record.as_ref()).unwrap_or(record).story.clone(),
        message: record.run.violations.first().map_or_else(String::new, |first| first.message.clone()),
        folder: path.display().to_string(),
        shrunk: shrunk.map(|(_, plan, _)| plan),
    })
}

/// Reads the failures stored in a soak directory, for use in the summary.
///
/// # Errors
///
/// Returns an error if the record of a failure cannot be read or parsed.
pub fn stored_failures(soak: &Path) -> Result<Vec<StoredFailure>, StoreError> {
    Ok(read_failures(soak)?.iter().filter_map(|(path, record)| stored_failure(path, record)).collect())
}
