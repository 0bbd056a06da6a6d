//! Safely resolves paths inside a user-specified directory.
//!
//! Results may be untrusted, such as a pull request's CI artifact. Names and symlinks in them must not escape the
//! directory, and a named pipe must not block a command. Only the user-supplied path may itself be a symlink.
//!
//! These checks guard against the directory's contents, not against concurrent modification by another process.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use crate::results::StoreError;

/// The maximum number of bytes read from a stored file. The rest is ignored.
const BYTES_MAX: u64 = 256 << 20;

/// Returns the path of the entry `name` in `directory`. The entry need not exist yet.
///
/// # Errors
///
/// Returns an error if `name` is not a single path component, or refers to a symlink, pipe or device.
pub fn below(directory: &Path, name: &str) -> Result<PathBuf, StoreError> {
    if !Path::new(name).components().eq([Component::Normal(name.as_ref())]) {
        return Err(StoreError::NotAName { folder: directory.to_owned(), name: name.to_owned() });
    }
    checked(directory.join(name))
}

/// Returns `path`, or an error if it is a symlink, pipe or device.
pub(super) fn checked(path: PathBuf) -> Result<PathBuf, StoreError> {
    match fs::symlink_metadata(&path) {
        Ok(found) if !found.is_file() && !found.is_dir() => Err(StoreError::Foreign { path }),
        Err(error) if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Err(StoreError::refused("read", &path)(error))
        }
        _ => Ok(path),
    }
}

/// Reads the file with this name in `directory`.
pub fn read_below(directory: &Path, name: &str) -> Result<Vec<u8>, StoreError> {
    use std::io::Read;

    let path = below(directory, name)?;
    let mut bytes = Vec::new();
    let read = fs::File::open(&path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(StoreError::refused("read", &path))?;
    Ok(bytes)
}
