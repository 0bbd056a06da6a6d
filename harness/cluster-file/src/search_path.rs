//! Builds the `PATH` for programs under test, looks up executables in it, and finds the user's Python packages.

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

/// Returns the directory into which `pip install --user` has put packages, if it has. Programs have another home directory.
pub(crate) fn python_user_base() -> Option<PathBuf> {
    let usual = || Some(Path::new(&std::env::var_os("HOME")?).join(".local"));
    let base = std::env::var_os("PYTHONUSERBASE").map(PathBuf::from).or_else(usual)?;
    let mut libraries = std::fs::read_dir(base.join("lib")).ok()?.flatten();
    libraries.any(|entry| entry.path().join("site-packages").is_dir()).then_some(base)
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
