//! Stages files and directories under hidden names until they are complete, and cleans up those left by killed
//! processes.
//!
//! Staging names end with the owner's PID. The owner also holds a file lock, because a process in another container may
//! have the same PID. The OS releases the lock when the process exits.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process;
use std::sync::Mutex;

use super::error::StoreError;
use super::files::{file_name, sync_directory};
use super::{NAMES_MAX, numbered};

/// The name prefix of staging files and directories.
const PREFIX: &str = ".unfinished-";

/// Held while creating or cleaning up staging entries, so that no thread removes an entry that is not locked yet.
static CREATION: Mutex<()> = Mutex::new(());

/// A staging file or directory with a hidden name. It is deleted on drop unless [`StagingEntry::finish`] was called.
#[derive(Debug)]
pub(super) struct StagingEntry {
    path: PathBuf,
    /// The open handle that holds the lock. `None` for a directory on platforms that cannot open directories.
    file: Option<File>,
}

impl StagingEntry {
    /// Creates a hidden file beside `target`.
    pub(super) fn file(target: &Path) -> Result<Self, StoreError> {
        Self::create(target, |path| File::create_new(path).map(Some))
    }

    /// Creates a hidden directory beside `target`.
    pub(super) fn directory(target: &Path) -> Result<Self, StoreError> {
        Self::create(target, |path| fs::create_dir(path).map(|()| File::open(path).ok()))
    }

    fn create(target: &Path, create: fn(&Path) -> io::Result<Option<File>>) -> Result<Self, StoreError> {
        remove_leftovers(parent(target));
        let _creation = CREATION.lock().expect("no panic while it is held");
        let attempts = (1..=NAMES_MAX).map(|attempt| {
            let path = hidden(&target.with_file_name(numbered(&file_name(target), attempt)));
            create(&path).map(|file| (path, file))
        });
        let is_taken = |error: &io::Error| error.kind() == io::ErrorKind::AlreadyExists;
        let created = attempts.into_iter().find(|created| !created.as_ref().is_err_and(is_taken));
        let created =
            created.ok_or_else(|| StoreError::NamesTaken { path: target.to_owned(), tried: NAMES_MAX })?;
        let (path, file) = created.map_err(StoreError::refused("write", target))?;
        // Where locking is unsupported, as on some network file systems, the PID is the only protection.
        let _ = file.as_ref().map(File::try_lock);
        Ok(Self { path, file })
    }

    /// Returns the hidden staging path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes and fsyncs the contents of a staging file.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let file = self.file.as_mut().expect("a hidden file is open");
        file.write_all(bytes)?;
        file.sync_all()
    }

    /// Renames the entry to its final path. A file replaces an existing file, but a directory replaces only an empty
    /// directory.
    pub(super) fn finish(mut self, target: &Path) -> Result<(), StoreError> {
        fs::rename(&self.path, target).map_err(StoreError::refused("write", target))?;
        // The staging name can now be reused, so `drop` must not delete it.
        self.path.clear();
        Ok(())
    }

    /// Moves the files of a staging directory into an existing one, ending with the file named `last`.
    pub(super) fn move_files_into(self, target: &Path, last: &str) -> Result<(), StoreError> {
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let mut entries = entries.map_err(StoreError::refused("write", target))?;
        entries.sort_by_key(|entry| entry.file_name() == last);
        for entry in entries {
            let path = target.join(entry.file_name());
            fs::rename(entry.path(), &path).map_err(StoreError::refused("write", &path))?;
        }
        sync_directory(target)
    }

    /// Replaces the directory at `target` with this one, atomically if the file system supports it, and deletes the old
    /// one.
    #[cfg(feature = "soaks")]
    pub(super) fn replace(self, target: &Path) -> Result<(), StoreError> {
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{CWD, RenameFlags, renameat_with};
            // The exchange moves the old directory to the staging path, which is deleted when `self` is dropped.
            if renameat_with(CWD, &self.path, CWD, target, RenameFlags::EXCHANGE).is_ok() {
                return Ok(());
            }
        }
        // Some file systems cannot exchange directories. If the process is killed here, the old one keeps this name.
        let replaced = target.with_file_name(format!(".replaced-{}", file_name(target)));
        remove(&replaced);
        fs::rename(target, &replaced).map_err(StoreError::refused("replace", target))?;
        if let Err(error) = self.finish(target) {
            let _ = fs::rename(&replaced, target);
            return Err(error);
        }
        remove(&replaced);
        Ok(())
    }
}

impl Drop for StagingEntry {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

/// Atomically creates or replaces a symlink to `to`. The staging name is derived from `to`, which makes it unique.
#[cfg(unix)]
pub(super) fn replace_link(link: &Path, to: &Path) -> io::Result<()> {
    let _creation = CREATION.lock().expect("no panic while it is held");
    let path = hidden(&link.with_file_name(to.file_name().unwrap_or_default()));
    let replaced = std::os::unix::fs::symlink(to, &path).and_then(|()| fs::rename(&path, link));
    replaced.inspect_err(|_| remove(&path))
}

/// Returns a staging path next to `target` that is unique to this process.
fn hidden(target: &Path) -> PathBuf {
    target.with_file_name(format!("{PREFIX}{}-{}", file_name(target), process::id()))
}

/// Returns a path's parent directory, or `.` if it has none.
pub(super) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Removes the staging entries of exited processes from a directory. Errors are ignored, because a leftover is never
/// mistaken for a result.
pub(super) fn remove_leftovers(directory: &Path) {
    let _creation = CREATION.lock().expect("no panic while it is held");
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| is_leftover(path)).for_each(|path| remove(&path));
}

fn is_leftover(path: &Path) -> bool {
    let name = file_name(path);
    let number = name.strip_prefix(PREFIX).and_then(|name| name.rsplit_once('-')?.1.parse::<u32>().ok());
    let Some(number) = number else { return false };
    let is_running = number != process::id() && Path::new("/proc").join(number.to_string()).exists();
    let is_unlocked = || File::open(path).is_ok_and(|file| file.try_lock().is_ok());
    let Ok(kind) = fs::symlink_metadata(path) else { return false };
    // Links cannot be locked.
    !is_running && (kind.is_symlink() || ((kind.is_file() || kind.is_dir()) && is_unlocked()))
}

/// Deletes a file, a link or a directory, if possible.
fn remove(path: &Path) {
    let _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
}

/// Deletes a stored run if it exists. It is hidden first, so that no part of it is ever left as a result.
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub fn remove_run(directory: &Path) -> Result<(), StoreError> {
    if directory.exists() {
        let unfinished = StagingEntry::directory(directory)?;
        fs::rename(directory, unfinished.path().join("run"))
            .map_err(StoreError::refused("remove", directory))?;
    }
    Ok(())
}
