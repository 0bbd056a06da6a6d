//! Repeats a run of a Rust test in a new process, because addresses and process IDs are the same within one.
//!
//! The new process executes the test again up to the same trial, makes only that run, and answers in a file. It has its
//! own temporary directory, which keeps its fixtures apart from those of the test.

use std::path::PathBuf;
use std::process::{self, Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use serde::{Deserialize, Serialize};
use squall_engine::trial::{RunResult, RunSpec};
use squall_files::results::create_file;

use crate::determinism::Mismatch;
use crate::store::spec_text;

/// The environment variable that holds the [`Repetition`] of a new process.
const VARIABLE: &str = "SQUALL_REPETITION";
/// The time limit of the new process: a fixed part, and a multiple of the run's CPU time.
const START_MAX: Duration = Duration::from_mins(1);
const CPU_TIME_FACTOR: u32 = 30;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The request to repeat a run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Repetition {
    /// The number of earlier trials in the test.
    pub trial: u32,
    /// The seed of the run.
    pub seed: u64,
    plan_checksum: u32,
    digest: String,
    answer_file: PathBuf,
}

/// Why a run could not be repeated.
#[derive(Debug, thiserror::Error)]
pub enum NotRepeated {
    /// The process could not be started.
    #[error("{0}")]
    Start(#[from] std::io::Error),
    /// The process gave no digest.
    #[error(
        "the test, when executed again, did not finish the same trial; if it cannot run twice at once, add \
         .repeated_seeds(0) to the trial"
    )]
    NoAnswer,
}

fn checksum(plan: &RunSpec) -> u32 {
    crc32fast::hash(spec_text(plan).as_bytes())
}

impl Repetition {
    /// Returns the request for which this process was started, if any.
    pub fn of_this_process() -> Option<Self> {
        serde_json::from_str(&env::var(VARIABLE).ok()?).ok()
    }

    /// Makes the run by calling `run`, answers with its digest, and ends the process.
    pub fn answer(&self, plan: &RunSpec, run: &dyn Fn() -> RunResult) -> ! {
        if checksum(plan) == self.plan_checksum {
            // A library may act differently on its first use, which the other process has behind it.
            let outcome = Some(run()).filter(|first| first.digest == self.digest).unwrap_or_else(run);
            if outcome.is_repeatable {
                let _ = create_file(&self.answer_file, outcome.digest.as_bytes());
            }
        }
        process::exit(0)
    }

    /// Repeats a run in a new process, which `command` starts. Returns the difference, if there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if the process does not make the run within its time limit.
    pub fn compare(
        command: &[String],
        trial: u32,
        plan: &RunSpec,
        outcome: &RunResult,
    ) -> Result<Option<Box<Mismatch>>, NotRepeated> {
        let directory = squall_files::TemporaryDirectory::new("scratch")?;
        let (digest, answer_file) = (outcome.digest.clone(), directory.path().join("squall-digest"));
        let request = Self { trial, seed: plan.seed, plan_checksum: checksum(plan), digest, answer_file };
        let child = Command::new(&command[0])
            .args(&command[1..])
            .env(VARIABLE, serde_json::to_string(&request).map_err(std::io::Error::from)?)
            .env("TMPDIR", directory.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        wait(child, START_MAX + outcome.cpu_time * CPU_TIME_FACTOR);
        let other = fs::read_to_string(&request.answer_file).map_err(|_| NotRepeated::NoAnswer)?;
        Ok((other != request.digest).then(|| Box::new(Mismatch::between_processes([request.digest, other]))))
    }
}

/// Waits until a process has exited, and kills it after `limit`.
fn wait(mut child: Child, limit: Duration) {
    for _ in 0..limit.as_millis() / POLL_INTERVAL.as_millis() {
        if !matches!(child.try_wait(), Ok(None)) {
            break;
        }
        thread::sleep(POLL_INTERVAL);
    }
    let _ = child.kill();
    let _ = child.wait();
}
