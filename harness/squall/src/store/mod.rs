//! Writes the results of runs and soaks. No other part of the crate writes files.
//!
//! A folder is written under a hidden name, synced, and then renamed, so an incomplete one is never taken for a result.
//! Everything has a limit. The caller provides the time as text.

mod below;
mod downloaded_soaks;
mod error;
mod files;
mod lines;
mod merged_folder;
#[cfg(feature = "object-store")]
mod object_store_client;
mod plan_file;
mod remote_store;
mod soak_folder;
mod sources;
mod unfinished;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::sim::packed_trace;
use crate::trial::Outcome;
use crate::trial::record::RunRecord;
use crate::trial::run_summary::{replay_command, shell_quote};

pub use below::below;
pub use downloaded_soaks::DownloadedSoaks;
pub use error::{RemoteError, StoreError};
pub use files::{append_file, ensure_different, write_file};
use files::{create_folder, sync_folder, write_new};
pub use merged_folder::{MergedFolder, SoakSource};
pub use plan_file::plan_text;
pub use remote_store::{RemoteStore, SoakUpload};
use soak_folder::folders;
pub use soak_folder::{SoakFolder, SoakPages, read_failures};
pub(crate) use sources::{SourceFiles, read_sources, write_sources};
#[cfg(unix)]
use unfinished::replace_link;
use unfinished::{Unfinished, remove_leftovers};

/// The largest number that is appended to a name that is already taken.
const NAMES_MAX: u32 = 1_000;
/// The number of bytes that are read at once while a program is hashed.
const CHUNK_BYTES: usize = 1 << 16;

/// The folder that holds the results of all runs.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

/// The contents of the files that are written for one run.
#[derive(Clone, Copy)]
pub struct StoredRun<'a> {
    /// The contents of `run.json`, without its folder. Instead of the command that repeats the run, it has the command of the
    /// test that does so, or nothing for the built-in cluster.
    pub record: &'a RunRecord,
    /// The text of `plan.json`.
    pub plan: &'a str,
    /// The outcome of the run, from which its history and its trace are written.
    pub outcome: &'a Outcome,
    /// Returns the text of `report.html`. The argument is the command that replays the run.
    pub report: &'a dyn Fn(&str) -> String,
    /// The text of `replay.rs`, a test that replays the plan; only for shrunk plans.
    pub rust_test: Option<&'a str>,
    /// The names and texts of further plans, which show what the failure needs.
    pub changed_plans: &'a [(String, String)],
}

impl std::fmt::Debug for StoredRun<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredRun").field("record", self.record).finish_non_exhaustive()
    }
}

impl Store {
    /// Opens the store in a folder, which is created if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the folder cannot be created or written to.
    pub fn open(root: &Path) -> Result<Self, StoreError> {
        create_folder(root)?;
        let mut probe = Unfinished::file(&root.join("probe"))?;
        probe.write(b"squall").map_err(StoreError::refused("write to", root))?;
        // There is a folder for each soak, and one for the runs of each workload.
        folders(root)?.iter().for_each(|path| remove_leftovers(path));
        Ok(Self { root: root.to_owned() })
    }

    /// Stores a run under `<workload>/<stamp>-<mode>-<seed>` and updates the link `latest`.
    ///
    /// # Errors
    ///
    /// Returns an error, and leaves nothing behind, if the run cannot be written completely.
    pub fn write_run(&self, stamp: &str, run: &StoredRun<'_>) -> Result<(PathBuf, RunRecord), StoreError> {
        let line = &run.record.run;
        let parent = below(&self.root, &line.workload)?;
        let name = format!("{stamp}-{}-{:#x}", line.mode, line.seed);
        let (folder, record) = write_run_folder(&parent, &name, run)?;
        self.point_latest_at(&folder)?;
        Ok((folder, record))
    }

    /// Stores a shrunk run in the folder of the original run.
    ///
    /// # Errors
    ///
    /// Returns an error, and leaves nothing behind, if the run cannot be written completely.
    pub fn write_shrunk(folder: &Path, run: &StoredRun<'_>) -> Result<(PathBuf, RunRecord), StoreError> {
        write_run_folder(folder, "shrunk", run)
    }

    /// Replaces the report of a stored run by a changed copy. Does nothing if the run has no report.
    ///
    /// # Errors
    ///
    /// Returns an error, and leaves the report as it is, if it cannot be read or written.
    pub fn change_report(folder: &Path, change: &dyn Fn(&str) -> String) -> Result<(), StoreError> {
        let path = below(folder, "report.html")?;
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            read => write_file(&path, change(&read.map_err(StoreError::refused("read", &path))?).as_bytes()),
        }
    }

    /// Locks the choice between resuming a soak and beginning one, until the result is dropped.
    ///
    /// Without it, two processes that start at the same time would both find no soak to resume, and run the same one.
    ///
    /// # Errors
    ///
    /// Returns an error if the folder of the results cannot be locked.
    #[cfg(unix)]
    pub fn lock_choice(&self) -> Result<fs::File, StoreError> {
        let locked = fs::File::open(&self.root).and_then(|folder| folder.lock().map(|()| folder));
        locked.map_err(StoreError::refused("lock", &self.root))
    }

    /// Does nothing: folders cannot be locked on this platform.
    #[cfg(not(unix))]
    #[expect(clippy::unnecessary_wraps, reason = "fails on other platforms")]
    pub fn lock_choice(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Creates the folder of a new soak and writes its configuration. `config` is the text of `soak.json`.
    ///
    /// # Errors
    ///
    /// Returns an error if the folder cannot be created.
    pub fn begin_soak(&self, stamp: &str, config: &str) -> Result<SoakFolder, StoreError> {
        let folder = SoakFolder::begin(&self.root, &format!("soak-{stamp}"), config)?;
        self.point_latest_at(folder.path())?;
        Ok(folder)
    }

    /// Opens the newest soak with the same text of `soak.json` that has not ended.
    ///
    /// # Errors
    ///
    /// Returns an error if the results cannot be read, or another process runs the soak.
    pub fn resume_soak(&self, config: &str) -> Result<Option<SoakFolder>, StoreError> {
        let folder = SoakFolder::resume(&self.root, config)?;
        if let Some(folder) = &folder {
            self.point_latest_at(folder.path())?;
        }
        Ok(folder)
    }

    /// Downloads a soak with this configuration that has not ended, so that it can be resumed. Does nothing if there is
    /// none, or its folder exists already.
    ///
    /// # Errors
    ///
    /// Returns an error if the remote store refuses or the folder cannot be written.
    pub fn download_soak(&self, remote: &RemoteStore, config: &str) -> Result<(), RemoteError> {
        if let Some(name) = remote.unfinished(config)?.filter(|name| !self.root.join(name).exists()) {
            remote.download(&name, &self.root)?;
        }
        Ok(())
    }

    /// Returns a path below the results that a merged soak can use, because it does not exist yet.
    ///
    /// # Errors
    ///
    /// Returns an error if every numbered name exists already.
    pub fn merged_folder(&self, stamp: &str) -> Result<PathBuf, StoreError> {
        let name = format!("merged-{stamp}");
        let free = (1..=NAMES_MAX).map(|attempt| self.root.join(numbered(&name, attempt)));
        let free = free.into_iter().find(|path| !path.exists());
        free.ok_or_else(|| StoreError::NamesTaken { path: self.root.join(&name), tried: NAMES_MAX })
    }

    /// Saves a plan as `<folder>/<name>.json`, for regression tests. A different plan of the same name is never replaced.
    ///
    /// # Errors
    ///
    /// Returns an error if the plan cannot be written.
    pub fn save_plan(folder: &Path, name: &str, text: &str) -> Result<PathBuf, StoreError> {
        create_folder(folder)?;
        for attempt in 1..=NAMES_MAX {
            let path = below(folder, &format!("{}.json", numbered(name, attempt)))?;
            match fs::read(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    write_file(&path, text.as_bytes())?;
                    return Ok(path);
                }
                Err(error) => return Err(StoreError::refused("read", &path)(error)),
                Ok(known) if known == text.as_bytes() => return Ok(path),
                Ok(_) => {}
            }
        }
        Err(StoreError::NamesTaken { path: folder.join(name), tried: NAMES_MAX })
    }

    #[cfg(unix)]
    fn point_latest_at(&self, folder: &Path) -> Result<(), StoreError> {
        let target = folder.strip_prefix(&self.root).expect("results are below their root");
        let latest = self.root.join("latest");
        replace_link(&latest, target).map_err(StoreError::refused("create the link", &latest))
    }

    /// Does nothing: links need special rights on this platform.
    #[cfg(not(unix))]
    #[expect(clippy::unnecessary_wraps, reason = "fails on other platforms")]
    fn point_latest_at(&self, _folder: &Path) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Returns the name to try at an attempt: `name`, `name-2`, `name-3`, …
fn numbered(name: &str, attempt: u32) -> String {
    if attempt == 1 { name.to_owned() } else { format!("{name}-{attempt}") }
}

/// Creates a folder below `parent` under the first free name. `fill` writes its files while it is hidden; it gets the hidden
/// folder and the final one.
fn create_named_folder<T>(
    parent: &Path,
    name: &str,
    fill: &dyn Fn(&Path, &Path) -> Result<T, StoreError>,
) -> Result<(PathBuf, T), StoreError> {
    create_folder(parent)?;
    for attempt in 1..=NAMES_MAX {
        let folder = below(parent, &numbered(name, attempt))?;
        if folder.exists() {
            continue;
        }
        let unfinished = Unfinished::folder(&folder)?;
        let filled = fill(unfinished.path(), &folder)?;
        match unfinished.finish(&folder) {
            // Another process has just taken the name. A folder with contents is never replaced.
            Err(_) if folder.exists() => {}
            finished => {
                finished?;
                sync_folder(parent)?;
                return Ok((folder, filled));
            }
        }
    }
    Err(StoreError::NamesTaken { path: parent.join(name), tried: NAMES_MAX })
}

/// Writes the files of a run to a new folder below `parent`.
fn write_run_folder(
    parent: &Path,
    name: &str,
    run: &StoredRun<'_>,
) -> Result<(PathBuf, RunRecord), StoreError> {
    create_named_folder(parent, name, &|unfinished, folder| fill_run_folder(unfinished, folder, run))
}

fn fill_run_folder(unfinished: &Path, folder: &Path, run: &StoredRun<'_>) -> Result<RunRecord, StoreError> {
    let mut record = stored_record(run.record, folder);
    if !run.outcome.trace.is_empty() {
        let (bytes, omitted) = packed_trace(&run.outcome.trace);
        record.trace_omitted = omitted;
        write_new(&unfinished.join("trace.jsonl.zst"), &bytes)?;
    }
    write_new(&unfinished.join("plan.json"), run.plan.as_bytes())?;
    write_new(&unfinished.join("history.jsonl"), run.outcome.history_jsonl().as_bytes())?;
    write_new(&unfinished.join("history.txt"), run.outcome.history_text().as_bytes())?;
    write_new(&unfinished.join("report.html"), (run.report)(&record.run.replay).as_bytes())?;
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
    sync_folder(unfinished)?;
    Ok(record)
}

/// Returns what the nodes of a run have logged, each line with its simulated time and its node.
fn log_text(outcome: &Outcome) -> String {
    let lines = outcome.node_events.iter().filter(|event| event.kind == "log");
    lines
        .map(|event| {
            format!("{:>7} ms {} {}\n", event.time.0 / 1_000, outcome.nodes[event.server], event.detail)
        })
        .collect()
}

/// Returns a copy of a run's record that names its folder and the command that replays it.
fn stored_record(record: &RunRecord, folder: &Path) -> RunRecord {
    let mut record = record.clone();
    let folder = folder.display().to_string();
    record.run.replay = match record.run.replay.as_str() {
        "" => replay_command(&folder),
        test => format!("SQUALL_REPLAY={} {test}", shell_quote(&folder)),
    };
    record.run.results = Some(folder);
    record
}

/// Formats the record of a run as the text of `run.json`.
fn record_text(record: &RunRecord) -> String {
    serde_json::to_string_pretty(record).expect("a record is plain data") + "\n"
}

/// The files of the programs under test, if this process tests programs.
static TESTED_FILES: OnceLock<Vec<PathBuf>> = OnceLock::new();

/// Makes the files of a program under test a part of [`build_id`], which must not have been called before.
pub(crate) fn identify_program(files: Vec<PathBuf>) {
    // A process tests one program, so a second one changes nothing.
    let _ = TESTED_FILES.set(files);
}

/// Returns the identity of this build: its version, and the length and checksum of the running program and of those under test.
pub fn build_id() -> &'static str {
    static ID: OnceLock<String> = OnceLock::new();
    ID.get_or_init(|| {
        let checksum = |path| checksum_of_file(path).unwrap_or_else(|_| "unknown".into());
        let own = std::env::current_exe().map_or_else(|_| "unknown".into(), checksum);
        let tested = TESTED_FILES.get().into_iter().flatten().cloned().map(checksum);
        std::iter::once(env!("CARGO_PKG_VERSION").to_owned())
            .chain([own])
            .chain(tested)
            .collect::<Vec<_>>()
            .join("-")
    })
}

/// Returns true if a stored [`build_id`] names other files of programs under test than that of this process.
pub(crate) fn has_program_changed(stored: &str) -> bool {
    // The version, the length and the checksum of Squall itself come first.
    let tested = |id: &str| id.splitn(4, '-').nth(3).map(str::to_owned);
    tested(stored) != tested(build_id())
}

/// Returns the length and a checksum of a file, as text. Reads it in chunks, because a program can have a hundred
/// megabytes.
fn checksum_of_file(path: PathBuf) -> io::Result<String> {
    let mut file = BufReader::with_capacity(CHUNK_BYTES, File::open(path)?);
    let (mut hasher, mut bytes) = (crc32fast::Hasher::new(), 0);
    loop {
        let chunk = file.fill_buf()?;
        if chunk.is_empty() {
            return Ok(format!("{bytes:x}-{:08x}", hasher.finalize()));
        }
        hasher.update(chunk);
        let length = chunk.len();
        bytes += length;
        file.consume(length);
    }
}

#[cfg(test)]
mod tests;
