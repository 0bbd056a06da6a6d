//! Chooses the failure that stands for a stored soak, for commands that work on one run.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use squall_files::results::StoreError;

use super::soak_directory::{CONFIG, SUMMARY, read_failures, read_json};

/// The part of `summary.json` that ranks the failures. A guided soak of an earlier release has no groups.
#[derive(Default, Deserialize)]
struct RankedGroups {
    #[serde(default)]
    groups: Vec<RankedGroup>,
}

#[derive(Deserialize)]
struct RankedGroup {
    #[serde(default)]
    is_known: bool,
    example: Option<ExampleSeed>,
}

#[derive(Deserialize)]
struct ExampleSeed {
    seed: u64,
}

/// Returns true if `directory` holds a soak, which may be merged or unfinished.
pub fn is_soak(directory: &Path) -> bool {
    directory.join(CONFIG).exists()
}

/// Returns the directory of the first example in a soak's summary, which lists known causes last. Without a summary or
/// groups, returns the stored failure with the lowest seed.
///
/// # Errors
///
/// Returns an error if the summary or the record of a failure cannot be read or parsed.
pub fn first_failure(soak: &Path) -> Result<Option<PathBuf>, StoreError> {
    let RankedGroups { mut groups } = read_json::<RankedGroups>(soak, SUMMARY)?.unwrap_or_default();
    groups.sort_by_key(|group| group.is_known);
    let examples: Vec<u64> = groups.iter().filter_map(|group| Some(group.example.as_ref()?.seed)).collect();
    let rank = |seed: u64| examples.iter().position(|example| *example == seed).unwrap_or(examples.len());
    let first =
        read_failures(soak)?.into_iter().min_by_key(|(_, record)| (rank(record.run.seed), record.run.seed));
    Ok(first.map(|(directory, _)| directory))
}
