//! Reads and writes the sources of Rust packages.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use squall_files::parent;
use squall_files::results::{StoreError, create_directory, files_below, publish, stage, write_new};

/// The maximum directory depth at which source files are read.
const DEPTH_MAX: usize = 16;

/// File contents, keyed by relative path.
pub type SourceFiles = BTreeMap<PathBuf, String>;

/// Reads a package's manifest and all files under `src`.
pub fn read_sources(package: &Path) -> Result<SourceFiles, StoreError> {
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).map_err(StoreError::refused("read", &path))?;
        Ok((path.strip_prefix(package).expect("a file of the package").to_owned(), text))
    };
    files_below(&package.join("src"), DEPTH_MAX)?
        .into_iter()
        .chain([package.join("Cargo.toml")])
        .map(read)
        .collect()
}

/// Atomically creates a directory containing `files`. Does nothing if the directory exists.
pub fn write_sources(directory: &Path, files: &SourceFiles) -> Result<(), StoreError> {
    if directory.is_dir() {
        return Ok(());
    }
    create_directory(parent(directory))?;
    let unfinished = stage(directory)?;
    for (path, text) in files {
        let path = unfinished.path().join(path);
        create_directory(parent(&path))?;
        write_new(&path, text.as_bytes())?;
    }
    // Another process may have written the same directory in the meantime.
    publish(unfinished, directory).or_else(|error| if directory.is_dir() { Ok(()) } else { Err(error) })
}
