//! Writes a run directory: the plan, run record, history, trace and report.

use std::path::{Path, PathBuf};

use squall_checker::Verdict;
use squall_engine::facts::{ServerEvent, ServerEventKind, compressed_events};
use squall_engine::trial::RunResult;
use squall_files::parent;
use squall_files::results::{
    Store, StoreError, below, create_named_directory, file_name, stage, sync_directory, write_new,
};

use super::host_file::{HOST, HostFacts};
use super::result_file::{HISTORY, RESULT, TRACE, compressed_result};
use crate::invocation::{Invocation, PAGE};
use crate::record::RunRecord;

/// The contents of the files that are written for one run.
#[derive(Clone, Copy)]
pub struct RunFiles<'a> {
    /// The contents of `run.json`, with the directory and replay command not yet filled in.
    pub record: &'a RunRecord,
    /// The text of `plan.json`.
    pub plan: &'a str,
    /// The outcome of the run, from which its history and its trace are written.
    pub outcome: &'a RunResult,
    /// The text of `history.txt`.
    pub history: &'a str,
    /// Returns the text of `report.html`. The argument is the command that replays the page.
    pub report: &'a dyn Fn(&str) -> String,
    /// The contents of `replay.rs`, a test that replays the plan. Present only for shrunk plans.
    pub rust_test: Option<&'a str>,
    /// File names and contents of plan variants that show which conditions the failure requires, of its conclusion, and of
    /// the name of its system.
    pub changed_plans: &'a [(String, String)],
}

impl std::fmt::Debug for RunFiles<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunFiles").field("record", self.record).finish_non_exhaustive()
    }
}

/// The file that names the tested programs of a run, for a report that is written without them.
pub const SYSTEM_NAME_FILE: &str = "system.txt";

/// Returns the name of the programs that the run in `directory` has tested, if it has stored one.
pub fn stored_system_name(directory: &Path) -> Option<String> {
    const CHARS_MAX: usize = 500;
    let bytes = squall_files::results::read_below(directory, SYSTEM_NAME_FILE).ok()?;
    Some(String::from_utf8_lossy(&bytes).trim_end().chars().take(CHARS_MAX).collect())
}

/// Where to store a run.
#[derive(Clone, Copy, Debug)]
pub enum RunPlace<'a> {
    /// A new directory `<workload>/<stamp>-<mode>-<seed>`. The `latest` symlink is updated to point to it.
    Results(&'a Store),
    /// The `shrunk` subdirectory of the original run's directory.
    Shrunk(&'a Path),
    /// Exactly this directory. If it holds an earlier state of the run, its files are replaced.
    At(&'a Path),
}

impl RunPlace<'_> {
    /// Writes all files of a run that started at `stamp`. Returns the directory and the stored record.
    pub fn write(
        self,
        stamp: &str,
        run: &RunFiles<'_>,
        invocation: &Invocation,
    ) -> Result<(PathBuf, RunRecord), StoreError> {
        let create = |parent: &Path, name: &str| {
            create_named_directory(parent, name, &|unfinished, directory| {
                fill_run_directory(unfinished, directory, run, invocation)
            })
        };
        match self {
            Self::Results(store) => {
                let line = &run.record.run;
                let name = format!("{stamp}-{}-{:#x}", line.mode, line.seed);
                let (directory, record) = create(&below(store.root(), &line.workload)?, &name)?;
                store.point_latest_at(&directory)?;
                Ok((directory, record))
            }
            Self::Shrunk(original) => create(original, "shrunk"),
            Self::At(directory)
                if directory.try_exists().map_err(StoreError::refused("read", directory))? =>
            {
                // All files are written before any is replaced, so a full disk leaves the earlier state intact.
                let unfinished = stage(directory)?;
                let record = fill_run_directory(&unfinished.path(), directory, run, invocation)?;
                unfinished.update(directory, "run.json").map_err(StoreError::refused("write", directory))?;
                sync_directory(directory)?;
                Ok((directory.to_owned(), record))
            }
            Self::At(directory) => create(parent(directory), &file_name(directory)),
        }
    }
}

/// Reads the record of a stored run.
pub fn read_record(directory: &Path) -> Result<RunRecord, StoreError> {
    let bytes = squall_files::results::read_below(directory, "run.json")?;
    serde_json::from_slice(&bytes).map_err(StoreError::malformed(&directory.join("run.json")))
}

fn fill_run_directory(
    unfinished: &Path,
    directory: &Path,
    run: &RunFiles<'_>,
    invocation: &Invocation,
) -> Result<RunRecord, StoreError> {
    let record = stored_record(run.record, directory, invocation);
    if !run.outcome.trace.is_empty() {
        write_new(&unfinished.join(TRACE), &compressed_events(&run.outcome.trace))?;
    }
    if run.outcome.verdict() == Verdict::Invalid || !run.outcome.trace.is_empty() {
        write_new(&unfinished.join(RESULT), &compressed_result(run.plan, run.outcome))?;
    }
    write_new(&unfinished.join("plan.json"), run.plan.as_bytes())?;
    write_new(&unfinished.join(HISTORY), run.outcome.history_jsonl().as_bytes())?;
    write_new(&unfinished.join("history.txt"), run.history.as_bytes())?;
    write_new(&unfinished.join("report.html"), (run.report)(&invocation.replay(PAGE)).as_bytes())?;
    if !run.outcome.files_read.is_empty() {
        write_new(&unfinished.join(HOST), HostFacts::new(&run.outcome.files_read).text().as_bytes())?;
    }
    let log = log_text(run.outcome);
    if !log.is_empty() {
        write_new(&unfinished.join("log.txt"), log.as_bytes())?;
    }
    if let Some(text) = run.rust_test {
        write_new(&unfinished.join("replay.rs"), text.as_bytes())?;
    }
    for (name, text) in run.changed_plans {
        write_new(&below(unfinished, name)?, text.as_bytes())?;
    }
    write_new(&unfinished.join("run.json"), record_text(&record).as_bytes())?;
    sync_directory(unfinished)?;
    Ok(record)
}

/// Deletes a stored run if it exists.
///
/// # Errors
///
/// Returns an error if the directory holds anything but the files of a run, or cannot be removed.
pub fn remove_run(directory: &Path) -> Result<(), StoreError> {
    if !directory.exists() {
        return Ok(());
    }
    match squall_files::remove_directory(directory, holds_only_a_run) {
        Ok(true) => Ok(()),
        Ok(false) => Err(std::io::Error::other("it has files that Squall did not write")),
        Err(error) => Err(error),
    }
    .map_err(StoreError::refused("remove", directory))
}

/// Returns true if a directory has the record of a run, and otherwise only files that go with such a record.
fn holds_only_a_run(directory: &Path) -> std::io::Result<bool> {
    use squall_files::FileKind::{Page, Plan};
    let others = ["history.txt", "log.txt", "replay.rs", "run.json", "conclusion.json", "workaround.json"];
    for entry in std::fs::read_dir(directory)? {
        let (path, kind) = entry.and_then(|entry| Ok((entry.path(), entry.file_type()?)))?;
        let is_listed = [TRACE, RESULT, HISTORY, HOST, SYSTEM_NAME_FILE]
            .iter()
            .chain(&others)
            .any(|name| path.ends_with(name));
        let is_own = match kind.is_dir() {
            true => holds_only_a_run(&path)?,
            false => kind.is_file() && (is_listed || Page.is_kind_of(&path)? || Plan.is_kind_of(&path)?),
        };
        if !is_own {
            return Ok(false);
        }
    }
    Ok(read_record(directory).is_ok())
}

/// Formats the nodes' log output, prefixing each line with the simulated time and node name.
fn log_text(outcome: &RunResult) -> String {
    let line = |event: &ServerEvent| {
        let label = match &event.what {
            ServerEventKind::Wait(_) | ServerEventKind::Waiting(_) => format!("INFO {}: ", event.what.kind()),
            other if other.is_log() => String::new(),
            _ => return None,
        };
        Some(format!(
            "{:>7} ms {} {label}{}\n",
            event.time_us / 1_000,
            outcome.nodes[event.server],
            event.what.detail()
        ))
    };
    outcome.node_events.iter().filter_map(line).collect()
}

/// Returns a copy of a run record with its directory and replay command filled in.
pub fn stored_record(record: &RunRecord, directory: &Path, invocation: &Invocation) -> RunRecord {
    let mut record = record.clone();
    let directory = directory.display().to_string();
    record.run.replay = invocation.replay(&directory);
    record.run.results = Some(directory);
    record
}

/// Formats the record of a run as the text of `run.json`.
pub fn record_text(record: &RunRecord) -> String {
    serde_json::to_string_pretty(record).expect("a record is plain data") + "\n"
}
