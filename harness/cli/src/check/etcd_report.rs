//! Finds etcd robustness test reports, which are directories with one `client-N/operations.json` file per client.
//!
//! The files in a report form a single history. They are concatenated in name order, so line numbers continue across
//! files.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

/// Returns the per-client operation files in a directory. Symlinks are not followed.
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

/// Returns true if `path` is an etcd robustness report directory.
pub(super) fn is_report(path: &Path) -> bool {
    !client_files(path).is_empty()
}

/// Returns an error if `file` is one client's part of a multi-client report. Checked on its own, it would appear to
/// read values that were never written.
pub(super) fn ensure_whole(file: &Path) -> anyhow::Result<()> {
    let absolute = fs::canonicalize(file).ok().filter(|_| file.ends_with("operations.json"));
    let Some((file, report)) = absolute.as_deref().and_then(|file| Some((file, file.parent()?.parent()?)))
    else {
        return Ok(());
    };
    let files = client_files(report);
    anyhow::ensure!(
        files.len() < 2 || !files.iter().any(|client| client == file),
        "{} contains the requests of only one client of {}; pass the whole report directory, {}",
        file.display(),
        files.len(),
        report.display()
    );
    Ok(())
}

/// Reads and concatenates the operation files of all clients in a report.
pub(super) fn read(report: &Path) -> anyhow::Result<Vec<u8>> {
    let mut joined = Vec::new();
    for file in client_files(report) {
        joined.extend(fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?);
    }
    Ok(joined)
}
