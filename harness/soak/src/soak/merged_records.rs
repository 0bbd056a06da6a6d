//! Unites the records of the soaks in a merge, after checking that their programs have read the same files.

use std::collections::BTreeSet;

use squall_files::results::StoreError;
use squall_pipeline::store::have_other_files;

use super::config::SoakConfig;
use super::merge::{MergeFailure, config_of};
use super::shortfall::Shortfall;
use super::usage::{CpuTime, ShardUsage, SoakUsage};
use crate::store::soak_host::{SoakHost, named_files};
use crate::store::{MergedDirectory, SoakSource};

/// The united `host.json` and `usage.json` of several soaks.
#[derive(Debug, Default)]
pub struct MergedRecords {
    host: Option<SoakHost>,
    usage: SoakUsage,
    /// Warnings about files that could not be compared, or that differ without preventing the merge.
    pub warnings: Vec<String>,
    /// The files that have changed while one of the soaks ran.
    pub changed_files: BTreeSet<String>,
}

impl MergedRecords {
    /// Reads and compares the records of all sources.
    ///
    /// # Errors
    ///
    /// Returns an error if a record cannot be read, or two sources differ in a file that is not a system library.
    pub fn read(sources: &[SoakSource]) -> Result<Self, MergeFailure> {
        let (mut records, mut libraries, mut unchecked) = (Self::default(), BTreeSet::new(), Vec::new());
        for (number, source) in sources.iter().enumerate() {
            let (config, host) = (config_of(source)?, SoakHost::read(source.path())?);
            // Only the build id of programs has a part for their files.
            if have_other_files(&config.build, "") && host.as_ref().is_none_or(|host| host.is_in_real_time) {
                unchecked.push(source.path());
            }
            records.changed_files.extend(host.iter().flat_map(SoakHost::mixed).cloned());
            match (&mut records.host, host) {
                (Some(all), Some(host)) => {
                    if difference(&host, all).is_some() {
                        find_other_system(&sources[..number], source, &host)?;
                    }
                    libraries.append(&mut host.conflicts(all).libraries);
                    all.unite(&host);
                }
                (all, host) => *all = all.take().or(host),
            }
            records.usage.unite(SoakUsage::read(source.path())?.unwrap_or_else(|| {
                let (shard, is_finished) = (config.seeds.shard, source.is_finished());
                let usage = ShardUsage { shard, is_finished, elapsed_ms: 0, cpu_time: CpuTime::default() };
                SoakUsage {
                    soaks: [(format!("{}/{}-{is_finished}", shard.index, shard.count), usage)].into(),
                }
            }));
        }
        if !libraries.is_empty() {
            records
                .warnings
                .push(format!("the soaks ran with different system libraries: {}", named_files(&libraries)));
        }
        if let Some(first) = unchecked.first()
            && sources.len() > 1
        {
            records.warnings.push(format!(
                "{} has no record of the files that its programs read, because it used --real-time or an earlier \
                 release; make sure that all soaks tested the same system",
                first.display()
            ));
        }
        Ok(records)
    }

    /// Returns what is missing from a merge that has results for `found` of its seeds.
    pub fn shortfall(&self, config: &SoakConfig, found: u64) -> Shortfall {
        let shards: Vec<_> =
            self.usage.soaks.values().map(|usage| (usage.shard, usage.is_finished)).collect();
        Shortfall::of_merge(config, found, &shards)
    }

    /// Returns the CPU time of all soaks. `seeds_ms` is the sum in the lines of their seeds.
    pub fn cpu_time(&self, seeds_ms: u64) -> CpuTime {
        let mut all = CpuTime::default();
        self.usage.soaks.values().for_each(|usage| all.add(&usage.cpu_time));
        all.covering(seeds_ms)
    }

    /// Writes the records, so that the merged directory can be merged again.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be written.
    pub fn write(&self, into: &MergedDirectory) -> Result<(), StoreError> {
        self.host.iter().try_for_each(|host| host.write(&into.staging_path()))?;
        self.usage.write(&into.staging_path())
    }
}

/// Describes what makes two systems different, if anything does.
fn difference(one: &SoakHost, other: &SoakHost) -> Option<String> {
    if one.is_in_real_time != other.is_in_real_time {
        return Some("--real-time".into());
    }
    Some(&one.conflicts(other).own).filter(|paths| !paths.is_empty()).map(named_files)
}

/// Returns an error that names the first of the `earlier` soaks whose system differs from that of `source`.
fn find_other_system(
    earlier: &[SoakSource],
    source: &SoakSource,
    host: &SoakHost,
) -> Result<(), MergeFailure> {
    for one in earlier {
        if let Some(difference) = SoakHost::read(one.path())?.and_then(|own| difference(host, &own)) {
            let (one, other) = (one.path().to_owned(), source.path().to_owned());
            return Err(MergeFailure::OtherSystem { one, other, difference });
        }
    }
    Ok(())
}
