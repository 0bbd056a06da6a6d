//! The stable functions that merge soaks, and their error.

use std::path::PathBuf;

use crate::experiment::{ExperimentError, TestedSystem};
use crate::soak::{MergeFailure, MergeResult, MergedRecords, SoakConfig, common_config, merge_for};
use crate::store::{MergedDirectory, SoakSource, StoreError};

/// The error returned when soaks cannot be merged.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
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
    #[error(
        "cannot merge {} with {}: they differ in {difference}; pass only results of `squall soak` with \
         the same options, made by the same build",
        one.display(),
        other.display()
    )]
    Differ {
        /// The directory of the first soak.
        one: PathBuf,
        /// The directory of the second soak.
        other: PathBuf,
        /// The name of the first setting that differs between the two soaks.
        difference: &'static str,
    },
    /// A source is a guided soak, in which every run depends on the runs before it.
    #[error("cannot merge {}: it holds results of `squall soak --guided`, which only `squall merge` combines", path.display())]
    Guided {
        /// The directory of the guided soak.
        path: PathBuf,
    },
    /// This build cannot run the experiment of the soak.
    #[error(transparent)]
    Experiment(#[from] ExperimentError),
}

impl From<MergeFailure> for MergeError {
    fn from(failure: MergeFailure) -> Self {
        match failure {
            MergeFailure::Store(error) => Self::Store(error),
            MergeFailure::SoakConfig { path, message } => Self::SoakConfig { path, message },
            MergeFailure::Differ { one, other, difference, .. } => Self::Differ { one, other, difference },
            MergeFailure::OtherSystem { one, other, .. } => {
                Self::Differ { one, other, difference: "the files that their programs read" }
            }
            MergeFailure::Experiment(error) => Self::Experiment(error),
        }
    }
}

/// Returns the configuration shared by all sources, with a seed range that covers them all.
///
/// # Errors
///
/// Returns an error if the sources are not results of the same soak.
pub fn merged_config(sources: &[SoakSource]) -> Result<SoakConfig, MergeError> {
    let config = common_config(sources)?;
    if config.guided { Err(MergeError::Guided { path: sources[0].path().to_owned() }) } else { Ok(config) }
}

/// Writes the seed records and failures of all sources to a new directory, and returns their totals.
///
/// # Errors
///
/// Returns an error if a source cannot be read or the directory cannot be written.
pub fn merge(
    sources: &[SoakSource],
    config: &SoakConfig,
    into: &mut MergedDirectory,
) -> Result<MergeResult, MergeError> {
    MergedRecords::read(sources)?.write(into)?;
    Ok(merge_for(&TestedSystem::implied(), sources, config, &Default::default(), into)?)
}
