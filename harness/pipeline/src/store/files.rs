//! Durable file and directory operations whose errors include the path.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use super::below::checked;
use super::error::StoreError;
use super::unfinished::StagingEntry;

/// Writes and fsyncs a file, atomically replacing any existing one.
///
/// # Errors
///
/// Returns an error, and leaves an existing file as it is, if the file cannot be written completely.
pub fn write_file(path: &Path, bytes: &[u8]) -> Result<(), StoreError> {
    let refused = || StoreError::refused("write", path);
    let existing = fs::metadata(path).ok();
    let is_file = existing.as_ref().map_or(!path.is_symlink(), fs::Metadata::is_file);
    // Write devices and pipes directly, since they have no contents to lose. /dev/stdout may point to a file that the
    // shell opened.
    if !is_file || path.starts_with("/dev") {
        return fs::write(path, bytes).map_err(refused());
    }
    // Preserve a user-specified symlink and replace its target.
    let target = if path.is_symlink() { fs::canonicalize(path).map_err(refused())? } else { path.to_owned() };
    let mut unfinished = StagingEntry::file(&target)?;
    if let Some(existing) = existing {
        // Do not replace a file that is not writable.
        File::options().write(true).open(&target).map_err(refused())?;
        fs::set_permissions(unfinished.path(), existing.permissions()).map_err(refused())?;
    }
    unfinished.write(bytes).map_err(refused())?;
    unfinished.finish(&target)
}

/// Creates and fsyncs a file inside a hidden staging directory.
pub(super) fn write_new(path: &Path, bytes: &[u8]) -> Result<(), StoreError> {
    let written = File::create_new(path).and_then(|mut file| {
        file.write_all(bytes)?;
        file.sync_all()
    });
    written.map_err(StoreError::refused("write", path))
}

/// Checks that `output` is not the same file as `input`, including through links.
///
/// # Errors
///
/// Returns an error if `output` and `input` are the same file.
pub fn ensure_different(output: &Path, input: &Path) -> Result<(), StoreError> {
    let same = is_same_file(output, input);
    if same { Err(StoreError::ReplacesInput { path: output.to_owned() }) } else { Ok(()) }
}

#[cfg(unix)]
fn is_same_file(one: &Path, other: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let identity =
        |path| fs::metadata(path).ok().filter(fs::Metadata::is_file).map(|file| (file.dev(), file.ino()));
    identity(one).is_some_and(|one| Some(one) == identity(other))
}

#[cfg(not(unix))]
fn is_same_file(one: &Path, other: &Path) -> bool {
    fs::canonicalize(one).is_ok_and(|one| fs::canonicalize(other).is_ok_and(|other| one == other))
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
pub(super) fn create_directory(path: &Path) -> Result<(), StoreError> {
    if path.is_file() {
        return Err(StoreError::NotAFolder { path: path.to_owned() });
    }
    fs::create_dir_all(path).map_err(StoreError::refused("create the directory", path))
}

/// Returns the last component of a path, or an empty string if there is none.
pub(super) fn file_name(path: &Path) -> Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

/// Recursively lists the files in a directory, up to `depth_max` levels deep. Skips hidden entries.
pub(super) fn files_below(directory: &Path, depth_max: usize) -> Result<Vec<PathBuf>, StoreError> {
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
pub(super) fn sync_directory(path: &Path) -> Result<(), StoreError> {
    File::open(path).and_then(|directory| directory.sync_all()).map_err(StoreError::refused("sync", path))
}

/// Does nothing: on this platform directories cannot be opened, and their entries are durable when they are created.
#[cfg(not(unix))]
#[expect(clippy::unnecessary_wraps, reason = "fails on other platforms")]
pub(super) fn sync_directory(_path: &Path) -> Result<(), StoreError> {
    Ok(())
}

/// Lists the immediate subdirectories of `parent`, sorted by name. Skips symlinks.
pub(super) fn directories(parent: &Path) -> Result<Vec<PathBuf>, StoreError> {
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
