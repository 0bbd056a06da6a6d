//! The only code that replaces or deletes files outside a simulated machine. `harness/clippy.toml` keeps it so.
//!
//! It destroys only what it can show that Squall wrote: a file by its contents, and a directory by its mark or its
//! manifest. A name proves nothing. Every write is atomic, so an error or a kill leaves the earlier file as it was.
//!
//! This crate is internal to Squall; depend on `squall` instead.

#![expect(clippy::disallowed_methods, reason = "this crate is the one that may replace and delete")]

mod kind;
#[cfg(feature = "directories")]
mod manifest;
mod output;
pub mod results;
mod staged;
mod temporary;
#[cfg(feature = "text")]
mod text;

use std::io;
use std::path::Path;

pub use kind::FileKind;
#[cfg(feature = "directories")]
pub use manifest::{check_directory, publish_directory};
pub use output::{check, create, is_same_file, remove, rewrite, write};
#[cfg(unix)]
pub use staged::replace_link;
pub use staged::{Staged, remove_directory};
pub use temporary::{TemporaryDirectory, remove_abandoned};
#[cfg(feature = "text")]
pub use text::{decode, read_text};

/// Returns a path's parent directory, or `.` if it has none.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Creates a directory and its missing parents. Makes git ignore the directory if it is new.
///
/// # Errors
///
/// Returns an error if the directory cannot be created.
pub fn create_ignored_directory(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        // The process that created it may have been killed before it removed its temporary directory.
        remove_abandoned(parent(path));
        return Ok(());
    }
    std::fs::create_dir_all(parent(path))?;
    let staged = Staged::directory(path)?;
    ignore_in_git(&staged.path())?;
    // Another process may have created the directory in the meantime.
    staged.publish(path).or_else(|error| if path.is_dir() { Ok(()) } else { Err(error) })
}

/// Makes git ignore a directory that is still staged.
///
/// # Errors
///
/// Returns an error if the directory cannot be written to.
pub fn ignore_in_git(directory: &Path) -> io::Result<()> {
    write_new(&directory.join(".gitignore"), b"*\n")
}

/// Creates and fsyncs a file that must not exist. This is not atomic, so it is for files in a [`Staged`] directory.
///
/// # Errors
///
/// Returns an error if the file exists or cannot be written.
pub fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = std::fs::File::create_new(path)?;
    io::Write::write_all(&mut file, bytes)?;
    file.sync_all()
}

/// Returns the size and the checksum of a file's contents.
fn checksum(bytes: &[u8]) -> String {
    format!("{}-{:08x}", bytes.len(), crc32fast::hash(bytes))
}

#[cfg(test)]
mod tests;
