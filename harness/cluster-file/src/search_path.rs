//! Builds the `PATH` for programs under test, and looks up executables in it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// A program's `PATH` is padded to a multiple of this length.
const LENGTH_BYTES: usize = 2_048;
/// The prefix of the dummy entry that pads `PATH`.
const FILLER: &str = "/nonexistent";

/// Returns Squall's `PATH`, padded with a nonexistent entry so that its length is the same in every shell.
///
/// Language runtimes copy their environment, so a longer `PATH` would shift garbage collections and make stored runs
/// irreproducible.
pub fn search_path() -> OsString {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    if !path.is_empty() {
        path.push(":");
    }
    path.push(FILLER);
    path.push("/".repeat(path.len().next_multiple_of(LENGTH_BYTES) - path.len()));
    path
}

/// Resolves a command argument to a file, either directly as a path or by searching `PATH`.
pub fn find_program(word: &str) -> Option<PathBuf> {
    let path = Path::new(word);
    if path.is_file() {
        return Some(path.to_owned());
    }
    let directories = std::env::var_os("PATH")?;
    std::env::split_paths(&directories)
        .map(|directory| directory.join(word))
        .find(|path| !word.contains('/') && path.is_file())
}
