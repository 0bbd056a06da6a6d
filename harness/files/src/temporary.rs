//! Temporary directories, and the removal of those that a killed process has left.
//!
//! The owner locks its directory and then marks it. The OS releases the lock when the owner exits, so a directory that
//! is marked and unlocked has no owner.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};

/// The name of the file that marks a directory.
const MARK: &str = ".squall-temporary";
/// The number of random names that are tried.
const ATTEMPTS_MAX: u32 = 1_000;

/// A directory that is removed on drop.
#[derive(Debug)]
pub struct TemporaryDirectory {
    path: PathBuf,
    /// `None` on a file system without locks, where the directory remains after a SIGKILL.
    _lock: Option<File>,
}

impl TemporaryDirectory {
    /// Creates the directory `squall-NAME-…` in the system's directory for temporary files.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created.
    pub fn new(name: &str) -> io::Result<Self> {
        Self::create(&std::env::temp_dir(), &format!("squall-{name}-"))
    }

    /// Creates a hidden directory in `parent`.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created.
    pub fn hidden_in(parent: &Path) -> io::Result<Self> {
        Self::create(parent, ".unfinished-")
    }

    fn create(parent: &Path, prefix: &str) -> io::Result<Self> {
        let random = RandomState::new();
        for attempt in 0..ATTEMPTS_MAX {
            let path =
                parent.join(format!("{prefix}{:06x}", random.hash_one((attempt, std::process::id())) >> 40));
            match fs::create_dir(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                created => created?,
            }
            let lock = try_lock(&path);
            let is_locked = lock.is_some();
            let directory = Self { path, _lock: lock };
            if is_locked {
                File::create_new(directory.path.join(MARK))?;
            }
            return Ok(directory);
        }
        Err(io::Error::other("no name is free for a temporary directory"))
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        remove_marked(&self.path);
    }
}

fn try_lock(directory: &Path) -> Option<File> {
    File::open(directory).ok().filter(|file| file.try_lock().is_ok())
}

/// Removes a directory. Its mark goes last, so that the next process can finish after an error or a kill.
fn remove_marked(directory: &Path) {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut contents = entries.filter(|entry| entry.file_name() != MARK).map(|entry| entry.path());
    if contents.all(|path| fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).is_ok()) {
        let _ = fs::remove_dir_all(directory);
    }
}

/// Removes the temporary directories of killed processes from `parent`. After an error, the next process tries again.
pub fn remove_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        // The name only saves the search for the mark in every other directory.
        let is_marked = [".unfinished-", "squall-"]
            .iter()
            .any(|start| entry.file_name().to_string_lossy().starts_with(start))
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && entry.path().join(MARK).exists();
        if is_marked && let Some(_lock) = try_lock(&entry.path()) {
            remove_marked(&entry.path());
        }
    }
}
