//! The code coverage of a soak: its stored form, the union of several soaks, and its reports.
//!
//! Coverage only describes a soak. No verdict or exit code depends on it.

mod lcov;
mod recorder;
mod summary;
#[cfg(test)]
mod tests;

use std::path::Path;

use serde::{Deserialize, Serialize};
use squall_engine::trial::RunSpec;
use squall_files::results::{StoreError, below, read_below};
use squall_model::code_coverage::{CodeCoverage, CoveredExecutable};
use squall_pipeline::experiment::Experiment;

use crate::store::SoakSource;

pub use recorder::CoverageRecorder;
pub use summary::{CoverageSummary, ExecutableSummary, MissedFunctions};

/// The file from which a soak is resumed and merged, and the file for other tools.
const STORED: &str = "coverage.json";
const LCOV: &str = "coverage.lcov";

/// The code that some seeds of a soak have run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SoakCoverage {
    /// The number of seeds that were measured.
    pub seeds: u64,
    /// The union of the code that those seeds have run.
    pub code: CodeCoverage,
}

impl SoakCoverage {
    /// Reads the coverage of the soak in `directory`. It is empty if the soak has stored none.
    fn read(directory: &Path) -> Result<Self, StoreError> {
        let path = below(directory, STORED)?;
        if !path.exists() {
            return Ok(Self::default());
        }
        serde_json::from_slice(&read_below(directory, STORED)?).map_err(StoreError::malformed(&path))
    }

    /// Returns the union of the coverage of several soaks, which have `seeds` distinct seeds together.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be read or parsed.
    pub fn merge(sources: &[SoakSource], seeds: u64) -> Result<Self, StoreError> {
        let (mut all, mut unmeasured) = (Self::default(), 0);
        for source in sources {
            let (own, mut lines) = (Self::read(source.path())?, 0_u64);
            source.lines(&mut |_, _| {
                lines += 1;
                Ok(())
            })?;
            unmeasured += lines.saturating_sub(own.seeds);
            all.add(own);
        }
        Ok(Self { seeds: seeds.saturating_sub(unmeasured), ..all })
    }

    /// Returns the name and content of each file that a finished soak has.
    pub fn files(&self) -> Vec<(&'static str, String)> {
        let stored = (!self.is_empty()).then(|| (STORED, self.json()));
        let lcov = (!self.code.executables.is_empty()).then(|| (LCOV, lcov::text(&self.code)));
        stored.into_iter().chain(lcov).collect()
    }

    /// Returns true if no server has been seen.
    fn is_empty(&self) -> bool {
        self.code.executables.is_empty() && self.code.unmeasured.is_empty()
    }

    fn json(&self) -> String {
        serde_json::to_string(self).expect("coverage is plain data") + "\n"
    }

    /// Adds the coverage of other seeds.
    fn add(&mut self, other: Self) {
        self.seeds = self.seeds.saturating_add(other.seeds);
        self.code.unmeasured.extend(other.code.unmeasured);
        let executables = &mut self.code.executables;
        for executable in other.code.executables {
            match executables.iter_mut().find(|known| known.id == executable.id) {
                Some(known) => unite(known, &executable),
                None => executables.push(executable),
            }
        }
        // Code that only some of the seeds have measured would be reported as if it never ran.
        executables.retain(|executable| !self.code.unmeasured.contains_key(&executable.name));
        executables.sort_by(|one, other| (&one.name, &one.id).cmp(&(&other.name, &other.id)));
    }
}

/// Reruns a plan with breakpoints, and returns the code that it has reached as an lcov tracefile.
///
/// # Errors
///
/// Returns the reason why there is no coverage.
pub fn lcov_of_run(experiment: &Experiment, plan: &RunSpec) -> Result<String, String> {
    let coverage =
        experiment.system().can_measure_coverage().then(|| experiment.execute_covered(plan).code_coverage);
    let code = coverage.flatten().ok_or("only servers that run in simulated time have code coverage")?;
    if !code.executables.is_empty() {
        return Ok(lcov::text(&code));
    }
    let limits = SoakCoverage { seeds: 1, code }.summary(1).map(|summary| summary.limits().join("; "));
    Err(limits.unwrap_or_else(|| "no server has listened on a socket".into()))
}

/// Marks the code that has run in `other`, which lists the same code.
fn unite(executable: &mut CoveredExecutable, other: &CoveredExecutable) {
    for (file, other) in executable.files.iter_mut().zip(&other.files) {
        for (function, other) in file.functions.iter_mut().zip(&other.functions) {
            function.has_run |= other.has_run;
        }
        for (line, has_run) in &other.lines {
            *file.lines.entry(*line).or_default() |= has_run;
        }
    }
}
