//! Loads stored plans and compares a replay with the stored run.
//!
//! The same plan and build must produce the same digest, while a different build may not. The files may have been
//! edited by hand, so every error reports the file, the position and a fix.

mod recording;
mod unfired;

use std::path::{Path, PathBuf};
use std::{fs, io};

use squall_checker::Verdict;
use squall_engine::trial::{InvalidPlan, RunResult, RunSpec, SCHEMA_LATEST};
use squall_files::results::{StoreError, below};
use squall_report::{PageError, StoredPage};

use crate::experiment::{Experiment, ExperimentError, PlanText, TestedSystem};
use crate::record::RunRecord;
use crate::store::host_file::{HOST, HostFacts};

pub use recording::{Recording, read_recording};
pub use unfired::{failed_checks, note_unfired_faults, unfired_faults};

/// The maximum size of a plan file or run record, in bytes.
pub const BYTES_MAX: u64 = 256 << 20;

/// A plan that was read from a file, with the record of its run.
#[derive(Clone, Debug)]
pub struct LoadedPlan {
    /// The path of the plan file.
    pub path: PathBuf,
    /// The parsed plan.
    pub plan: RunSpec,
    /// The experiment that runs the plan.
    pub experiment: Experiment,
    /// The contents of `run.json` in the same directory, if the file exists.
    pub record: Option<RunRecord>,
    /// The run directory that contains the plan and its record, or `None` for a standalone plan file.
    pub directory: Option<PathBuf>,
    /// The digest of the run, if the plan was read from its page.
    pub page_digest: Option<String>,
}

impl LoadedPlan {
    /// Returns the [note](older_plan_note) for a plan of an earlier schema.
    pub fn older_plan_note(&self) -> Option<String> {
        older_plan_note(&self.plan, &read_text(&self.path).ok()?.text)
    }

    /// Compares a replay with the stored run. If they differ, the plan may be run once more.
    pub fn compare(&self, outcome: &RunResult) -> Comparison {
        match &self.page_digest {
            Some(digest) if *digest == outcome.digest => return Comparison::Same,
            Some(digest) => {
                return Comparison::OtherBuild(format!(
                    "the run differs from the one in the report, so Squall, the tested system or the host has changed; \
                     the verdict is {}, and the digest is {}, not {digest}",
                    outcome.verdict(),
                    outcome.digest
                ));
            }
            None => {}
        }
        let stored = self.record.as_ref().zip(self.directory.as_deref());
        compare_with_stored(self.experiment.system(), stored, outcome, &|| {
            self.experiment.execute(&self.plan)
        })
    }
}

/// The error returned when a stored plan or run record cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}; pass a plan.json, a directory that holds one, or a report.html", path.display())]
    Unreadable {
        /// The path of the unreadable file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A file exceeds the size limit.
    #[error("{} has {bytes} bytes, more than the limit of {BYTES_MAX}; expected {what}", path.display())]
    TooLarge {
        /// The path of the file that is too large.
        path: PathBuf,
        /// The size of the file, in bytes.
        bytes: u64,
        /// A description of what the file should contain.
        what: &'static str,
    },
    /// The file is not valid JSON of the expected kind.
    #[error("{}:{line}:{column}: {message}; expected {what} written by squall", path.display())]
    Malformed {
        /// The path of the file that cannot be parsed.
        path: PathBuf,
        /// The 1-based line of the error.
        line: usize,
        /// The 1-based column of the error.
        column: usize,
        /// The JSON parser's error message.
        message: String,
        /// A description of what the file should contain.
        what: &'static str,
    },
    /// The file is a page from which no plan can be read.
    #[error("{}: {source}", path.display())]
    Page {
        /// The path of the page.
        path: PathBuf,
        /// What is wrong with it.
        source: PageError,
    },
    /// The directory contains a symlink or pipe where a regular file was expected.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The plan was parsed, but this build cannot run it.
    #[error("{}: {source}", path.display())]
    Impossible {
        /// The path of the plan file.
        path: PathBuf,
        /// The reason why the plan cannot run.
        source: ExperimentError,
    },
    /// The run tested a user's system that is not linked into this binary.
    #[error("{} is a run of your own system, so reproduce it with its test: {command}", path.display())]
    OwnSystem {
        /// The path of the plan file.
        path: PathBuf,
        /// The command that runs the test with this plan.
        command: String,
    },
}

/// The result of comparing a new run with the stored record of the same plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The plan has no stored record.
    NothingStored,
    /// The new run and the stored one have the same digest and verdict.
    Same,
    /// The same build produced a different run. Contains a description of the difference.
    NotDeterministic(String),
    /// A different build or host produced a different run. Contains a description of the difference.
    OtherBuild(String),
}

/// Reads a stored plan for `system` or the built-in cluster, and the run record next to it. `path` is the run
/// directory, the plan file or the page.
pub fn read_for(system: &TestedSystem, path: &Path) -> Result<LoadedPlan, ReplayError> {
    let (path, mut plan, record) = read_files(path)?;
    system.add_rules_to(&mut plan);
    let directory = record.as_ref().and(path.parent()).map(Path::to_owned);
    let is_of_a_test = plan.config.needs_its_test();
    let experiment = if plan.config.rules.scripted && system.description().is_in_squall {
        Err(InvalidPlan::Contradiction("the built-in cluster has no scenario".into()).into())
    } else {
        system.experiment_of(&plan)
    };
    match experiment {
        Ok(experiment) => {
            let page_digest = read_page(&path)?.and_then(|page| page.digest);
            Ok(LoadedPlan { path, plan, experiment, record, directory, page_digest })
        }
        // Only the user's test binary contains this system.
        Err(_) if is_of_a_test => {
            let command = match record {
                Some(record) => record.run.replay,
                None => format!("SQUALL_REPLAY={} cargo test NAME", path.display()),
            };
            Err(ReplayError::OwnSystem { path, command })
        }
        Err(source) => Err(ReplayError::Impossible { path, source }),
    }
}

/// Reads a plan and the run record next to it. Also returns the path of the plan file.
pub fn read_files(path: &Path) -> Result<(PathBuf, RunSpec, Option<RunRecord>), ReplayError> {
    let path = plan_file(path)?;
    let plan = parse_plan(&path, read_text(&path)?.text.as_bytes())?;
    let directory = path.parent().unwrap_or(Path::new(""));
    // A record belongs to the file `plan.json`, not to other plans in the same directory.
    let has_record = path.file_name().is_some_and(|name| name == "plan.json");
    let mut record_path = has_record.then(|| below(directory, "run.json")).transpose()?;
    // Only a record that is known to be missing may be skipped.
    record_path.take_if(|path| matches!(path.try_exists(), Ok(false)));
    let record = record_path.map(|path| read_json(&path, "a run record")).transpose()?;
    Ok((path, plan, record))
}

/// Returns the plan in a run directory, or else `path` itself.
fn plan_file(path: &Path) -> Result<PathBuf, ReplayError> {
    let found =
        fs::metadata(path).map_err(|source| ReplayError::Unreadable { path: path.to_owned(), source })?;
    Ok(if found.is_dir() { below(path, "plan.json")? } else { path.to_owned() })
}

/// Runs a plan, given as the text of `plan.json`, and panics if it fails. This is for regression tests.
///
/// # Panics
///
/// Panics if the plan is malformed or cannot run, or if the verdict is not valid. The message describes the problem.
#[cfg(feature = "built-in")]
pub fn assert_valid(plan: &str) {
    let plan: RunSpec =
        serde_json::from_slice(plan.as_bytes()).unwrap_or_else(|error| panic!("invalid plan: {error}"));
    let experiment = TestedSystem::built_in()
        .experiment_of(&plan)
        .unwrap_or_else(|error| panic!("the plan cannot run: {error}"));
    let outcome = squall_engine::trial::outside_runtime(|| experiment.execute(&plan));
    let account = crate::summary::ResultSummary {
        config: &plan.config,
        seed: plan.seed,
        outcome: &outcome,
        results: None,
        shrunk: None,
        explanation: None,
    };
    assert!(outcome.verdict() == Verdict::Valid, "{account}");
}

/// Reads the page of a run. Returns `None` if `path` is a directory or a plan file.
pub fn read_page(path: &Path) -> Result<Option<StoredPage>, ReplayError> {
    // A plan may come through a pipe, which can be read only once.
    if path.is_file() { as_page(path, &read_file(path, "a plan")?) } else { Ok(None) }
}

fn as_page(path: &Path, text: &str) -> Result<Option<StoredPage>, ReplayError> {
    let page = StoredPage::is_page(text).then(|| StoredPage::parse(text));
    page.transpose().map_err(|source| ReplayError::Page { path: path.to_owned(), source })
}

/// Reads a plan file of either format, or the plan in a run directory or a page.
pub fn read_text(path: &Path) -> Result<PlanText, ReplayError> {
    let path = plan_file(path)?;
    let text = read_file(&path, "a plan")?;
    let text = as_page(&path, &text)?.map_or(text, |page| page.plan);
    Ok(PlanText { path: path.display().to_string(), text })
}

/// Deserializes only the schema version of a plan.
#[derive(serde::Deserialize)]
struct PlanHead {
    schema: u32,
}

/// Returns the note for a plan that was found in an earlier simulation. `text` is that of its file. The built-in cluster's
/// simulation has not changed.
pub fn older_plan_note(plan: &RunSpec, text: &str) -> Option<String> {
    let PlanHead { schema } = serde_json::from_str(text).ok()?;
    (schema < SCHEMA_LATEST && !plan.config.system().is_in_squall).then(|| {
        format!("this plan has schema {schema} and runs in today's simulation, so check that it still fails while its bug is present")
    })
}

/// Parses a JSON plan. Errors refer to it as `path`.
pub fn parse_plan(path: &Path, bytes: &[u8]) -> Result<RunSpec, ReplayError> {
    serde_json::from_slice(bytes).map_err(|error| match serde_json::from_slice::<PlanHead>(bytes) {
        Ok(PlanHead { schema }) if !(1..=SCHEMA_LATEST).contains(&schema) => {
            let source = ExperimentError::InvalidPlan(InvalidPlan::Schema { found: schema });
            ReplayError::Impossible { path: path.to_owned(), source }
        }
        _ => ReplayError::malformed(path, &error, "a plan"),
    })
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path, what: &'static str) -> Result<T, ReplayError> {
    serde_json::from_str(&read_file(path, what)?).map_err(|error| ReplayError::malformed(path, &error, what))
}

fn read_file(path: &Path, what: &'static str) -> Result<String, ReplayError> {
    let unreadable = |source| ReplayError::Unreadable { path: path.to_owned(), source };
    let bytes = fs::metadata(path).map_err(unreadable)?.len();
    if bytes > BYTES_MAX {
        return Err(ReplayError::TooLarge { path: path.to_owned(), bytes, what });
    }
    squall_files::read_text(path).map_err(unreadable)
}

/// Compares a replay with the stored run, given as its record and directory. The system is reported as nondeterministic
/// only if `run_again` differs yet again. Otherwise the result lists what has changed on the host.
pub fn compare_with_stored(
    system: &TestedSystem,
    stored: Option<(&RunRecord, &Path)>,
    outcome: &RunResult,
    run_again: &dyn Fn() -> RunResult,
) -> Comparison {
    let Some((record, directory)) = stored else { return Comparison::NothingStored };
    let changes = || host_changes(directory, outcome);
    match compare_for(system, Some(record), outcome) {
        Comparison::NotDeterministic(text) if run_again().digest != outcome.digest => {
            Comparison::NotDeterministic(text)
        }
        Comparison::NotDeterministic(_) => {
            let changes = changes();
            let unknown = "Squall does not know what has changed; the plan may have been edited, or the run may differ only rarely";
            Comparison::OtherBuild(format!(
                "the run differs from the stored one, although two runs here are equal; {}\n  {}",
                difference(record, outcome),
                if changes.is_empty() { unknown.into() } else { changes.join("\n  ") }
            ))
        }
        Comparison::OtherBuild(text) => Comparison::OtherBuild([vec![text], changes()].concat().join("\n  ")),
        same => same,
    }
}

/// Lists what has changed on the host since a run of programs was stored. Older releases did not store host
/// information.
fn host_changes(directory: &Path, outcome: &RunResult) -> Vec<String> {
    let stored =
        below(directory, HOST).ok().and_then(|path| read_json::<HostFacts>(&path, "host properties").ok());
    stored.map(|stored| HostFacts::new(&outcome.files_read).changes_since(&stored)).unwrap_or_default()
}

/// Describes how a replay differs from the stored run.
fn difference(record: &RunRecord, outcome: &RunResult) -> String {
    let stored = &record.run;
    let verdicts = match (stored.verdict, outcome.verdict()) {
        (Verdict::Invalid, Verdict::Invalid) => "it still fails".to_owned(),
        (Verdict::Invalid, now) => format!("it no longer fails: the verdict is {now}, not invalid"),
        (was, now) if was != now => format!("the verdict is {now}, not {was}"),
        (same, _) => format!("the verdict is still {same}"),
    };
    if outcome.digest == stored.digest {
        return format!("{verdicts}, although the digest is the same");
    }
    format!("{verdicts}; the digest is {}, not {}", outcome.digest, stored.digest)
}

/// Compares a replay with the stored record, attributing any difference to the system rather than the host.
pub fn compare_for(system: &TestedSystem, record: Option<&RunRecord>, outcome: &RunResult) -> Comparison {
    let Some(record) = record else { return Comparison::NothingStored };
    let stored = &record.run;
    // Earlier releases called some correct runs vacuous, and plans of the built-in cluster do not say which release it was.
    let is_corrected = record.build != system.build()
        && (stored.verdict, outcome.verdict()) == (Verdict::Vacuous, Verdict::Valid);
    if stored.digest == outcome.digest && (stored.verdict == outcome.verdict() || is_corrected) {
        return Comparison::Same;
    }
    let difference = difference(record, outcome);
    if record.build == system.build() {
        let text =
            format!("not deterministic: the run differs from the stored one of the same build; {difference}");
        return Comparison::NotDeterministic(text);
    }
    let stored = &record.build;
    Comparison::OtherBuild(format!("the run differs from the stored one of build {stored}; {difference}"))
}

impl ReplayError {
    /// Creates the error for a file that the JSON parser rejects.
    fn malformed(path: &Path, error: &serde_json::Error, what: &'static str) -> Self {
        let (line, column) = (error.line(), error.column());
        let text = error.to_string();
        let position = format!(" at line {line} column {column}");
        let message = text.strip_suffix(&position).unwrap_or(&text).to_owned();
        Self::Malformed { path: path.to_owned(), line, column, message, what }
    }
}
