//! The temporary directories of runs, and the removal of those that a killed process has left.
//!
//! The owner locks its directory and then marks it. The OS releases the lock when the owner exits, so a directory that
//! is marked and unlocked has no owner.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use tempfile::TempDir;

const PREFIX: &str = "squall-";
/// The name of the file that marks a directory.
const MARK: &str = ".squall-temporary";

/// A directory that is removed on drop.
#[derive(Debug)]
pub(crate) struct TemporaryDirectory {
    directory: TempDir,
    /// `None` on a file system without locks, where the directory remains after a SIGKILL.
    _lock: Option<File>,
}

impl TemporaryDirectory {
    pub(crate) fn new(name: &str) -> io::Result<Self> {
        let directory = tempfile::Builder::new().prefix(&format!("{PREFIX}{name}-")).tempdir()?;
        let lock = try_lock(directory.path());
        if lock.is_some() {
            File::create(directory.path().join(MARK))?;
        }
        Ok(Self { directory, _lock: lock })
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }
}

fn try_lock(directory: &Path) -> Option<File> {
    File::open(directory).ok().filter(|file| file.try_lock().is_ok())
}

/// Removes the temporary directories of killed processes. After an error, the next process tries again.
pub fn remove_abandoned_directories() {
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        let is_marked = entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && entry.path().join(MARK).exists();
        if is_marked && let Some(_lock) = try_lock(&entry.path()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}
