//! Files and directories that are hidden until they are complete, and the removal of those whose process was killed.
//!
//! Their names end with the number of their process. The process also locks them, because a process in another container
//! may have the same number; the operating system releases the lock when the process ends.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process;
use std::sync::Mutex;

use super::error::StoreError;
use super::files::file_name;
use super::{NAMES_MAX, numbered};

/// The beginning of the names of hidden files and directories.
const PREFIX: &str = ".unfinished-";

/// Held while this process creates and removes hidden entries, so that no thread removes one that is not locked yet.
static CREATION: Mutex<()> = Mutex::new(());

/// A file or directory under a hidden name. It is deleted when this value is dropped before [`Unfinished::finish`].
#[derive(Debug)]
pub(super) struct Unfinished {
    path: PathBuf,
    /// The open file or directory with its lock. Some platforms cannot open directories.
    file: Option<File>,
}

impl Unfinished {
    /// Creates a hidden file beside `target`.
    pub(super) fn file(target: &Path) -> Result<Self, StoreError> {
        Self::create(target, |path| File::create_new(path).map(Some))
    }

    /// Creates a hidden directory beside `target`.
    pub(super) fn folder(target: &Path) -> Result<Self, StoreError> {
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
        // Without a lock, as on some network disks, the number of the process protects alone.
        let _ = file.as_ref().map(File::try_lock);
        Ok(Self { path, file })
    }

    /// Returns the hidden path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the contents of a hidden file and waits until they are durable.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let file = self.file.as_mut().expect("a hidden file is open");
        file.write_all(bytes)?;
        file.sync_all()
    }

    /// Moves the file or directory to its final path. A file replaces an existing one; a directory only an empty one.
    pub(super) fn finish(mut self, target: &Path) -> Result<(), StoreError> {
        fs::rename(&self.path, target).map_err(StoreError::refused("write", target))?;
        // The hidden name is free for others now, so nothing may be deleted there.
        self.path.clear();
        Ok(())
    }

    /// Moves the directory to its final path and deletes the directory that is there. One of the two is always there.
    #[cfg(feature = "soaks")]
    pub(super) fn replace(self, target: &Path) -> Result<(), StoreError> {
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{CWD, RenameFlags, renameat_with};
            // The old directory gets the hidden path, which is deleted when `self` is dropped.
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

impl Drop for Unfinished {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

/// Creates a link to `to`, or replaces an existing one. The link to a new result has a hidden name like no other.
#[cfg(unix)]
pub(super) fn replace_link(link: &Path, to: &Path) -> io::Result<()> {
    let _creation = CREATION.lock().expect("no panic while it is held");
    let path = hidden(&link.with_file_name(to.file_name().unwrap_or_default()));
    let replaced = std::os::unix::fs::symlink(to, &path).and_then(|()| fs::rename(&path, link));
    replaced.inspect_err(|_| remove(&path))
}

/// Returns the hidden path beside `target` that only this process uses.
fn hidden(target: &Path) -> PathBuf {
    target.with_file_name(format!("{PREFIX}{}-{}", file_name(target), process::id()))
}

/// Returns the directory of a path.
pub(super) fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Removes the hidden files and directories of processes that have ended from a directory. Whatever cannot be removed stays: it is
/// never taken for a result.
pub(super) fn remove_leftovers(folder: &Path) {
    let _creation = CREATION.lock().expect("no panic while it is held");
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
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
