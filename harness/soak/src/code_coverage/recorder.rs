//! Stores the code coverage of a running soak, so that a soak that is killed and resumed keeps most of it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use squall_files::results::{StoreError, write_result};
use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::experiment::TestedSystem;

use super::{STORED, SoakCoverage};

/// After storing the coverage, a soak waits this many times as long as that took before it does so again.
const PAUSE_FACTOR: u32 = 500;

/// The code coverage of a running soak.
#[derive(Debug)]
pub struct CoverageRecorder {
    directory: PathBuf,
    system: TestedSystem,
    /// The coverage that earlier processes have stored, and the number of seeds that this one has measured.
    earlier: SoakCoverage,
    seeds: u64,
    since_write: Stopwatch,
    pause: Duration,
}

impl CoverageRecorder {
    /// Continues the coverage of the soak in `directory`.
    ///
    /// # Errors
    ///
    /// Returns an error if the stored coverage cannot be read or parsed.
    pub fn open(directory: &Path, system: &TestedSystem) -> Result<Self, StoreError> {
        Ok(Self {
            directory: directory.to_owned(),
            system: system.clone(),
            earlier: SoakCoverage::read(directory)?,
            seeds: 0,
            since_write: Stopwatch::start(),
            pause: Duration::ZERO,
        })
    }

    /// Counts a finished seed, and stores the coverage if that is due.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn add_seed(&mut self) -> Result<(), StoreError> {
        if !self.system.measures_coverage() {
            return Ok(());
        }
        self.seeds += 1;
        if self.since_write.wall() < self.pause {
            return Ok(());
        }
        self.since_write = Stopwatch::start();
        let coverage = self.coverage();
        if !coverage.is_empty() {
            write_result(&self.directory, STORED, coverage.json().as_bytes())?;
        }
        self.pause = self.since_write.wall() * PAUSE_FACTOR;
        Ok(())
    }

    /// Returns the coverage of all processes.
    pub fn coverage(&self) -> SoakCoverage {
        let mut all = self.earlier.clone();
        all.add(SoakCoverage { seeds: self.seeds, code: self.system.code_coverage() });
        all
    }
}
