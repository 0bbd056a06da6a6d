//! Finds the reports of etcd's robustness tests: directories with a file `client-N/operations.json` for each client.
//!
//! All files of a report are one history. They are joined in the order of their names, so lines count through all of them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

/// Returns the files of the clients in a directory. Links are not followed.
fn client_files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let clients = entries.filter(|entry| {
        entry.file_name().to_string_lossy().starts_with("client-")
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
    });
    let files = clients.map(|entry| entry.path().join("operations.json"));
    let mut files: Vec<_> =
        files.filter(|file| fs::symlink_metadata(file).is_ok_and(|it| it.is_file())).collect();
    files.sort();
    files
}

/// Returns true if a path is the directory of a report.
pub(super) fn is_report(path: &Path) -> bool {
    !client_files(path).is_empty()
}

/// Returns an error for the file of one client among several. Alone, it would show the writes of the others as phantoms.
pub(super) fn ensure_whole(file: &Path) -> anyhow::Result<()> {
    let absolute = fs::canonicalize(file).ok().filter(|_| file.ends_with("operations.json"));
    let Some((file, report)) = absolute.as_deref().and_then(|file| Some((file, file.parent()?.parent()?)))
    else {
        return Ok(());
    };
    let files = client_files(report);
    anyhow::ensure!(
        files.len() < 2 || !files.iter().any(|client| client == file),
        "{} has the requests of one client of {}; give the directory of the whole report, {}",
        file.display(),
        files.len(),
        report.display()
    );
    Ok(())
}

/// Returns the operations of all clients of a report.
pub(super) fn read(report: &Path) -> anyhow::Result<Vec<u8>> {
    let mut joined = Vec::new();
    for file in client_files(report) {
        joined.extend(fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?);
    }
    Ok(joined)
}
