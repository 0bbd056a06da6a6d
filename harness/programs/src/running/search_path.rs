//! The `PATH` that programs get, and the search for a program in it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The length of a program's `PATH` is a multiple of this.
const LENGTH_BYTES: usize = 2_048;
/// The beginning of the entry that fills it up.
const FILLER: &str = "/nonexistent";

/// Returns the `PATH` of Squall with a last entry that leads nowhere, so that its length is the same in every shell.
///
/// A runtime copies its environment. One more directory would move its garbage collections, and a stored run would not repeat.
pub fn search_path() -> OsString {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    if !path.is_empty() {
        path.push(":");
    }
    path.push(FILLER);
    path.push("/".repeat(path.len().next_multiple_of(LENGTH_BYTES) - path.len()));
    path
}

/// Returns the file behind a word of a command: one that it names, or a program in `PATH`.
pub fn find_program(word: &str) -> Option<PathBuf> {
    let path = Path::new(word);
    if path.is_file() {
        return Some(path.to_owned());
    }
    let folders = std::env::var_os("PATH")?;
    std::env::split_paths(&folders)
        .map(|folder| folder.join(word))
        .find(|path| !word.contains('/') && path.is_file())
}
