//! Finds the files and directories below a directory that the user named.
//!
//! Results may come from elsewhere, such as the artifact of a pull request. Their texts and links must not lead a command
//! to other places, and a pipe among them must not stop it. Only the path that the user gives may itself be a link.
//!
//! These checks protect against what a directory holds, not against a process that changes the directory at the same time.

use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use super::error::StoreError;

/// The largest size of a stored file that is read at once, in bytes. The rest is ignored.
#[cfg(feature = "soaks")]
const BYTES_MAX: u64 = 256 << 20;

/// Returns the path of the file or directory with this name in `folder`, which need not exist yet.
///
/// # Errors
///
/// Returns an error if `name` is not a single plain name, or if it belongs to a link, a pipe or a device.
pub fn below(folder: &Path, name: &str) -> Result<PathBuf, StoreError> {
    if !Path::new(name).components().eq([Component::Normal(name.as_ref())]) {
        return Err(StoreError::NotAName { folder: folder.to_owned(), name: name.to_owned() });
    }
    checked(folder.join(name))
}

/// Returns the path, unless it is a link, a pipe or a device.
pub(super) fn checked(path: PathBuf) -> Result<PathBuf, StoreError> {
    match fs::symlink_metadata(&path) {
        Ok(found) if !found.is_file() && !found.is_dir() => Err(StoreError::Foreign { path }),
        Err(error) if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Err(StoreError::refused("read", &path)(error))
        }
        _ => Ok(path),
    }
}

/// Reads the file with this name in `folder`.
#[cfg(feature = "soaks")]
pub(crate) fn read_below(folder: &Path, name: &str) -> Result<Vec<u8>, StoreError> {
    use std::io::Read;

    let path = below(folder, name)?;
    let mut bytes = Vec::new();
    let read = fs::File::open(&path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(StoreError::refused("read", &path))?;
    Ok(bytes)
}
