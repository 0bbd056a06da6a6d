//! Writes a soak directory: `soak.json` first, then seed records and failures, and `summary.json` last.
//!
//! A soak can be killed at any time. Every finished seed then has a record, only the last line can be incomplete, and
//! the missing `summary.json` marks the soak as unfinished, as does a summary with `can_resume`. A later process with
//! the same configuration resumes it. A lock on `seeds.jsonl`, released by the OS on exit, prevents two processes from
//! writing to the same directory. Records are appended in completion order, so a slow seed does not delay others.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_files::results::{
    StoreError, below, create_named_directory, directories, file_name, read_below, sync_directory, write_new,
    write_result,
};
use squall_pipeline::record::RunRecord;
use squall_pipeline::store::run_directory::read_record;

use super::lines::{LinesEnd, read_lines};

/// The name of the configuration file.
pub(super) const CONFIG: &str = "soak.json";
/// The name of the file with one line per seed.
pub(super) const LINES: &str = "seeds.jsonl";
/// The name of the summary file, which is written last.
pub(super) const SUMMARY: &str = "summary.json";
/// The name of the file with the time that the soak has used.
pub(crate) const USAGE: &str = "usage.json";
/// The name of the subdirectory for fully stored failures.
pub(super) const FAILURES: &str = "failures";

/// The directory of a running soak, locked by this process.
#[derive(Debug)]
pub struct SoakDirectory {
    path: PathBuf,
    lines: File,
}

/// The contents of the files written at the end of a soak.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SoakPages {
    /// The text of `summary.json`; `None` leaves the soak unfinished, so that it can be resumed.
    pub summary: Option<String>,
    /// The names and contents of all other files.
    pub others: Vec<(&'static str, String)>,
}

impl SoakDirectory {
    /// Creates a new soak directory. It is renamed into place only after `soak.json` is written, so every soak has a
    /// configuration.
    pub(super) fn begin(root: &Path, name: &str, config: &str) -> Result<Self, StoreError> {
        let (path, lines) = create_named_directory(root, name, &|unfinished, _| {
            let lines = open_lines(unfinished)?;
            if lines.try_lock().is_err() {
                return Err(StoreError::InUse { path: unfinished.to_owned() });
            }
            write_new(&unfinished.join(CONFIG), config.as_bytes())?;
            Ok(lines)
        })?;
        Ok(Self { path, lines })
    }

    /// Opens the newest unfinished soak with this configuration. Fails if another process is running it.
    pub(super) fn resume(root: &Path, config: &str) -> Result<Option<Self>, StoreError> {
        let mut soaks = directories(root)?;
        soaks.retain(|path| file_name(path).starts_with("soak-"));
        for path in soaks.into_iter().rev() {
            let is_same = read_below(&path, CONFIG).is_ok_and(|text| text == config.as_bytes());
            if !is_same || is_finished(&path) {
                continue;
            }
            let lines = open_lines(&path)?;
            match lines.try_lock() {
                // The soak may have finished since the check above.
                Ok(()) if is_finished(&path) => {}
                Ok(()) => {
                    remove_unfinished(&path)?;
                    return Ok(Some(Self { path, lines }));
                }
                Err(TryLockError::WouldBlock) => return Err(StoreError::InUse { path }),
                Err(TryLockError::Error(error)) => {
                    return Err(StoreError::refused("lock", &path.join(LINES))(error));
                }
            }
        }
        Ok(None)
    }

    /// Returns the path of the soak's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Passes the records of finished seeds to `take` and truncates an incomplete last line. Returns true if it
    /// truncated one.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or `take` rejects a complete line.
    pub fn recover_lines(
        &mut self,
        take: &mut dyn FnMut(&str) -> Result<(), String>,
    ) -> Result<bool, StoreError> {
        let path = self.path.join(LINES);
        let LinesEnd { complete_bytes, is_torn } = read_lines(&path, &mut |_, line| take(line))?;
        if is_torn {
            self.lines.set_len(complete_bytes).map_err(StoreError::refused("shorten", &path))?;
        }
        Ok(is_torn)
    }

    /// Returns the first complete line of `seeds.jsonl`, if there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn first_line(&self) -> Result<Option<String>, StoreError> {
        let mut first = None;
        read_lines(&self.path.join(LINES), &mut |_, line| {
            first.get_or_insert_with(|| line.to_owned());
            Ok(())
        })?;
        Ok(first)
    }

    /// Removes the summary that a time limit has left, because more seeds follow.
    pub(crate) fn remove_summary(&self) -> Result<(), StoreError> {
        let path = self.path.join(SUMMARY);
        if path.exists() {
            squall_files::remove(&path, |path| Ok(can_resume(&fs::read(path)?)))
                .map_err(StoreError::refused("remove", &path))
        } else {
            Ok(())
        }
    }

    /// Appends the result of a seed, or of a batch of runs, to `seeds.jsonl`.
    ///
    /// # Errors
    ///
    /// Returns an error if the line cannot be written.
    pub fn add_line(&mut self, line: &str) -> Result<(), StoreError> {
        assert!(!line.contains('\n'), "each result has one line");
        let path = self.path.join(LINES);
        self.lines.write_all(format!("{line}\n").as_bytes()).map_err(StoreError::refused("write", &path))
    }

    /// Returns the directory of the stored failure with this name, or `None` if it is not stored.
    ///
    /// # Errors
    ///
    /// Returns an error if `name` would escape the soak directory.
    pub fn failure(&self, name: &str) -> Result<Option<PathBuf>, StoreError> {
        Ok(Some(failure_path(&self.path, name)?).filter(|directory| directory.exists()))
    }

    /// Finishes the soak by writing the reports and then the summary.
    ///
    /// # Errors
    ///
    /// Returns an error if the reports or the summary cannot be written.
    pub fn finish(self, pages: &SoakPages) -> Result<PathBuf, StoreError> {
        let lines = self.path.join(LINES);
        self.lines.sync_all().map_err(StoreError::refused("write", &lines))?;
        write_pages(&self.path, pages)?;
        Ok(self.path)
    }
}

/// Returns the directory for a soak's failure with this name.
pub fn failure_path(soak: &Path, name: &str) -> Result<PathBuf, StoreError> {
    below(&below(soak, FAILURES)?, name)
}

/// Returns true if a soak has a summary that does not allow resuming.
pub(super) fn is_finished(soak: &Path) -> bool {
    soak.join(SUMMARY).exists() && !read_below(soak, SUMMARY).is_ok_and(|summary| can_resume(&summary))
}

/// Returns true if the text of `summary.json` belongs to a soak that its time limit stopped with seeds left to run.
pub(super) fn can_resume(summary: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Head {
        can_resume: bool,
    }
    serde_json::from_slice(summary).is_ok_and(|Head { can_resume }| can_resume)
}

/// Reads a JSON file in a soak directory. Returns `None` if it does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(soak: &Path, name: &str) -> Result<Option<T>, StoreError> {
    let path = below(soak, name)?;
    if !path.try_exists().map_err(StoreError::refused("read", &path))? {
        return Ok(None);
    }
    serde_json::from_slice(&read_below(soak, name)?).map_err(StoreError::malformed(&path))
}

/// Creates or atomically replaces a JSON file in a soak directory.
pub(crate) fn write_json(soak: &Path, name: &str, value: &impl Serialize) -> Result<(), StoreError> {
    let text = serde_json::to_string_pretty(value).expect("plain data") + "\n";
    write_result(soak, name, text.as_bytes())
}

/// Writes a soak's report files, ending with the summary.
pub(super) fn write_pages(directory: &Path, pages: &SoakPages) -> Result<(), StoreError> {
    let others = pages.others.iter().map(|(name, text)| (*name, text));
    for (name, text) in others.chain(pages.summary.iter().map(|text| (SUMMARY, text))) {
        write_result(directory, name, text.as_bytes())?;
    }
    sync_directory(directory)
}

/// Reads the run records of the failures stored in a soak directory, sorted by name.
///
/// # Errors
///
/// Returns an error if a record cannot be read or parsed.
pub fn read_failures(soak: &Path) -> Result<Vec<(PathBuf, RunRecord)>, StoreError> {
    let failures = below(soak, FAILURES)?;
    if !failures.try_exists().map_err(StoreError::refused("read", &failures))? {
        return Ok(Vec::new());
    }
    let mut directories = directories(&failures)?;
    directories.retain(|path| !file_name(path).starts_with('.'));
    directories.into_iter().map(|path| read_record(&path).map(|record| (path, record))).collect()
}

fn open_lines(directory: &Path) -> Result<File, StoreError> {
    let path = below(directory, LINES)?;
    let opened = OpenOptions::new().append(true).create(true).open(&path);
    opened.map_err(StoreError::refused("write", &path))
}

/// Removes the incomplete runs that a killed process left in the directory of a soak.
fn remove_unfinished(soak: &Path) -> Result<(), StoreError> {
    let failures = below(soak, FAILURES)?;
    let runs = if failures.exists() { directories(&failures)? } else { Vec::new() };
    // A fully written failure directory may still contain a partially written shrunk run.
    runs.iter().chain([&failures]).for_each(|path| squall_files::remove_abandoned(path));
    Ok(())
}
