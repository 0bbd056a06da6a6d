//! The fsyncs that a user assumes, in order to look past a missing one. They go through the journal like any other.
//!
//! A write is recorded before the kernel executes it, so its fsync is deferred until just before the journal's next
//! change. The result is the same, because only changes to the journal are ordered against an fsync.
//!
//! While a fault makes fsyncs fail, the assumed ones wait. They must not save the pages that the program's own fsync is
//! about to lose.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use squall_durability::WHOLE;
use squall_model::machine::path_matches;

use crate::FailingSyncs;
use crate::linux::files::places;

use super::{Disk, Located};

#[derive(Clone, Debug, Default)]
pub(super) struct AssumedSyncs {
    patterns: Vec<String>,
    matched: BTreeSet<String>,
    /// The files that have changed since the last assumed fsyncs, whatever their names.
    changed: BTreeSet<u64>,
}

impl AssumedSyncs {
    pub(super) fn note_change(&mut self, file: u64) {
        if !self.patterns.is_empty() {
            self.changed.insert(file);
        }
    }
}

impl Disk {
    /// Sets the patterns, and syncs the paths that match them already.
    pub(crate) fn assume_fsyncs(&mut self, patterns: &[String]) -> io::Result<()> {
        if self.assumed.patterns == patterns {
            return Ok(());
        }
        self.assumed.patterns = patterns.to_vec();
        let paths = self.files.all()?;
        for (file, path) in &paths {
            if self.is_assumed(path) {
                self.sync_now(*file)?;
                ancestors(path, &paths).into_iter().try_for_each(|directory| self.sync_now(directory))?;
            }
        }
        self.close_files();
        Ok(())
    }

    pub(crate) fn matched_patterns(&self) -> Vec<String> {
        self.assumed.matched.iter().cloned().collect()
    }

    /// Returns true if a path matches a pattern, and remembers the patterns that it matches.
    fn is_assumed(&mut self, path: &Path) -> bool {
        let name = places::name_of(&self.files.shown(path));
        let matching: Vec<&String> =
            self.assumed.patterns.iter().filter(|pattern| path_matches(pattern, &name)).collect();
        self.assumed.matched.extend(matching.iter().copied().cloned());
        !matching.is_empty()
    }

    fn completes_syncs(&self) -> bool {
        let would_fail = match self.conditions.failing_syncs {
            None => false,
            Some(FailingSyncs::All) => true,
            Some(FailingSyncs::One(fault)) => self.spent_failure != Some(fault),
        };
        !would_fail && !self.conditions.syncs_lie
    }

    /// Syncs a file or a directory at once.
    pub(super) fn sync_now(&mut self, file: u64) -> io::Result<()> {
        self.files.begin(None);
        let ticket = self.journal.begin_sync(&mut self.files, file, &WHOLE, false)?;
        // No thread waits for the result.
        let _ = self.journal.finish_sync(&mut self.files, ticket);
        Ok(())
    }

    /// Performs the deferred fsyncs. That of `except` stays deferred.
    pub(super) fn sync_assumed_files(&mut self, except: Option<u64>) -> io::Result<()> {
        if self.completes_syncs() { self.sync_changed_files(except) } else { Ok(()) }
    }

    /// Performs the deferred fsyncs, and those of mapped files, whose changes are not recorded.
    pub(super) fn sync_before_power_loss(&mut self) -> io::Result<()> {
        for (file, _) in self.files.untracked.iter().filter(|(_, untracked)| untracked.is_mapped) {
            self.assumed.note_change(*file);
        }
        if self.conditions.syncs_lie { Ok(()) } else { self.sync_changed_files(None) }
    }

    fn sync_changed_files(&mut self, except: Option<u64>) -> io::Result<()> {
        let due: Vec<u64> =
            self.assumed.changed.iter().copied().filter(|file| Some(*file) != except).collect();
        self.assumed.changed.retain(|file| Some(*file) == except);
        if due.is_empty() {
            return Ok(());
        }
        let paths = self.files.all()?;
        for file in due {
            if paths.get(&file).is_some_and(|path| self.is_assumed(path)) {
                self.sync_now(file)?;
            }
        }
        Ok(())
    }

    /// Syncs a file that gets or loses an assumed name, as a careful program does before a rename. Returns the
    /// directories to sync once the names are recorded.
    pub(super) fn sync_before_naming(&mut self, names: &[(Located, &OsStr)]) -> io::Result<Vec<u64>> {
        if self.assumed.patterns.is_empty() {
            return Ok(Vec::new());
        }
        self.sync_assumed_files(None)?;
        let paths = self.files.all()?;
        let entries: Vec<(&PathBuf, PathBuf)> = names
            .iter()
            .filter_map(|(directory, name)| paths.get(&directory.metadata.ino()).zip(Some(name)))
            .map(|(directory, name)| (directory, directory.join(name)))
            .collect();
        let has_assumed_name = entries.iter().any(|(_, path)| self.is_assumed(path));
        let mut directories = Vec::new();
        for (directory, path) in entries {
            if has_assumed_name && let Ok(file) = fs::symlink_metadata(&path) {
                self.sync_now(file.ino())?;
            }
            if has_assumed_name || self.is_assumed(directory) {
                directories.extend(ancestors(&path, &paths));
            }
        }
        Ok(directories)
    }
}

/// Returns the directories that lead to a path.
fn ancestors(path: &Path, paths: &BTreeMap<u64, PathBuf>) -> Vec<u64> {
    let above = paths.iter().filter(|(_, other)| *other != path && path.starts_with(other));
    above.map(|(directory, _)| *directory).collect()
}
