//! Durable file and directory operations whose errors include the path.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use super::below::{below, checked};
use crate::results::StoreError;
use crate::{FileKind, Staged};

/// Checks that [`write_file`] would lose nothing but an earlier file of this kind, so that a command can refuse early.
///
/// # Errors
///
/// Returns an error if `path` holds anything else.
pub fn check_output(path: &Path, kind: FileKind) -> Result<(), StoreError> {
    crate::check(path, kind).map_err(StoreError::refused("write", path))
}

/// Writes a file at a path of the user's choice. It replaces only a file of the same kind that Squall wrote.
///
/// # Errors
///
/// Returns an error, and leaves an existing file as it is, if that is another file or the write fails.
pub fn write_file(path: &Path, kind: FileKind, bytes: &[u8]) -> Result<(), StoreError> {
    crate::write(path, kind, bytes).map_err(StoreError::refused("write", path))
}

/// Writes a file that must not exist.
///
/// # Errors
///
/// Returns an error if the file exists or cannot be written.
pub fn create_file(path: &Path, bytes: &[u8]) -> Result<(), StoreError> {
    crate::create(path, bytes).map_err(StoreError::refused("write", path))
}

/// Creates or replaces a file in the directory of a run or soak that this process is writing.
///
/// # Errors
///
/// Returns an error, and leaves an existing file as it is, if the write fails.
pub fn write_result(directory: &Path, name: &str, bytes: &[u8]) -> Result<(), StoreError> {
    let path = below(directory, name)?;
    crate::rewrite(&path, bytes).map_err(StoreError::refused("write", &path))
}

/// Creates and fsyncs a file inside a staged directory.
pub fn write_new(path: &Path, bytes: &[u8]) -> Result<(), StoreError> {
    crate::write_new(path, bytes).map_err(StoreError::refused("write", path))
}

/// Creates a hidden directory that can later be published as `target`.
pub fn stage(target: &Path) -> Result<Staged, StoreError> {
    Staged::directory(target).map_err(StoreError::refused("write", target))
}

/// Gives a staged directory its final name, which must be free.
pub fn publish(staged: Staged, target: &Path) -> Result<(), StoreError> {
    staged.publish(target).map_err(StoreError::refused("write", target))
}

/// Checks that `output` is not the same file or directory as `input`, including through links.
///
/// # Errors
///
/// Returns an error if they are the same.
pub fn ensure_different(output: &Path, input: &Path) -> Result<(), StoreError> {
    let same = crate::is_same_file(output, input);
    if same { Err(StoreError::ReplacesInput { path: output.to_owned() }) } else { Ok(()) }
}

/// Appends text to a file, which is created if it does not exist.
///
/// # Errors
///
/// Returns an error if the file cannot be written.
pub fn append_file(path: &Path, text: &str) -> Result<(), StoreError> {
    let opened = File::options().append(true).create(true).open(path);
    opened.and_then(|mut file| file.write_all(text.as_bytes())).map_err(StoreError::refused("write", path))
}

/// Creates a directory and its missing parents.
pub fn create_directory(path: &Path) -> Result<(), StoreError> {
    if path.is_file() {
        return Err(StoreError::NotAFolder { path: path.to_owned() });
    }
    fs::create_dir_all(path).map_err(StoreError::refused("create the directory", path))
}

/// Returns the last component of a path, or an empty string if there is none.
pub fn file_name(path: &Path) -> Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

/// Recursively lists the files in a directory, up to `depth_max` levels deep. Skips hidden entries.
pub fn files_below(directory: &Path, depth_max: usize) -> Result<Vec<PathBuf>, StoreError> {
    let refused = || StoreError::refused("list", directory);
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).map_err(refused())? {
        let path = entry.map_err(refused())?.path();
        if file_name(&path).starts_with('.') {
            continue;
        }
        let path = checked(path)?;
        if !path.is_dir() {
            files.push(path);
        } else if depth_max > 0 {
            files.extend(files_below(&path, depth_max - 1)?);
        }
    }
    Ok(files)
}

/// Fsyncs a directory to make its entries durable.
#[cfg(unix)]
pub fn sync_directory(path: &Path) -> Result<(), StoreError> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(StoreError::refused("sync", path))
}

/// Does nothing: on this platform directories cannot be opened, and their entries are durable when they are created.
#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "fails on other platforms")]
pub fn sync_directory(_path: &Path) -> Result<(), StoreError> {
    Ok(())
}

/// Lists the immediate subdirectories of `parent`, sorted by name. Skips symlinks.
pub fn directories(parent: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let refused = || StoreError::refused("list", parent);
    let mut found = Vec::new();
    for entry in fs::read_dir(parent).map_err(refused())? {
        let entry = entry.map_err(refused())?;
        if entry.file_type().map_err(refused())?.is_dir() {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}
