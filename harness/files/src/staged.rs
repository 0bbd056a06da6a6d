//! Keeps a file or directory in a hidden temporary directory until it is complete, or from when its removal begins.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::temporary::{TemporaryDirectory, remove_abandoned};
use crate::{parent, write_new};

/// A file or directory that is still hidden. It is deleted on drop, unless it has been published.
#[derive(Debug)]
pub struct Staged(TemporaryDirectory);

impl Staged {
    pub(crate) fn beside(target: &Path) -> io::Result<Self> {
        remove_abandoned(parent(target));
        TemporaryDirectory::hidden_in(parent(target)).map(Self)
    }

    pub(crate) fn file(target: &Path, bytes: &[u8]) -> io::Result<Self> {
        let staged = Self::beside(target)?;
        write_new(&staged.path(), bytes).map(|()| staged)
    }

    /// Creates an empty directory that can later be published as `target`.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created.
    pub fn directory(target: &Path) -> io::Result<Self> {
        let staged = Self::beside(target)?;
        fs::create_dir(staged.path()).map(|()| staged)
    }

    /// Returns the hidden path.
    pub fn path(&self) -> PathBuf {
        self.0.path().join("staged")
    }

    /// Gives the file or directory its final name.
    ///
    /// # Errors
    ///
    /// Returns an error if that name is taken.
    pub fn publish(self, target: &Path) -> io::Result<()> {
        // If another process publishes a directory right after this check, `rename` fails, because it is not empty.
        if target.symlink_metadata().is_ok() {
            Err(io::ErrorKind::AlreadyExists.into())
        } else {
            self.replace(target)
        }
    }

    pub(crate) fn replace(self, target: &Path) -> io::Result<()> {
        fs::rename(self.path(), target)
    }

    /// Moves the files of a staged run into the directory of its earlier state, ending with the file named `last`.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be moved.
    pub fn update(self, target: &Path, last: &str) -> io::Result<()> {
        let mut entries = fs::read_dir(self.path())?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(|entry| entry.file_name() == last);
        entries.iter().try_for_each(|entry| fs::rename(entry.path(), target.join(entry.file_name())))
    }
}

/// Removes a directory if `is_own` accepts its contents, and returns true if it did. No part of it stays visible.
///
/// # Errors
///
/// Returns an error if the directory cannot be read or moved.
pub fn remove_directory(
    directory: &Path,
    is_own: impl FnOnce(&Path) -> io::Result<bool>,
) -> io::Result<bool> {
    if !fs::symlink_metadata(directory)?.is_dir() || !is_own(directory)? {
        return Ok(false);
    }
    let hidden = Staged::beside(directory)?;
    fs::rename(directory, hidden.path()).map(|()| true)
}

/// Points a symbolic link at `target`. An existing link is replaced if `is_own` accepts its target.
///
/// # Errors
///
/// Returns an error if anything else has the link's name, or the link cannot be created.
#[cfg(unix)]
pub fn replace_link(link: &Path, target: &Path, is_own: impl FnOnce(&Path) -> bool) -> io::Result<()> {
    if link.symlink_metadata().is_ok() && !fs::read_link(link).is_ok_and(|old| is_own(&old)) {
        return Err(io::Error::other("it exists, and is not a link that Squall wrote"));
    }
    let staged = Staged::beside(link)?;
    std::os::unix::fs::symlink(target, staged.path())?;
    staged.replace(link)
}
