//! Tracks the files that a program reads or executes. If a run later fails to reproduce, one of them may have changed.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use crate::linux::files::paths::path_of;

/// The maximum number of files recorded per program.
const FILES_MAX: usize = 10_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct HostReads {
    /// The device and inode numbers of the files recorded so far.
    known: BTreeSet<(u64, u64)>,
    paths: Vec<PathBuf>,
}

impl HostReads {
    /// Records a regular file. Empty files are skipped, which excludes `/proc` files because they report a size of 0.
    pub(crate) fn note(&mut self, file: &File, metadata: &Metadata) {
        if metadata.len() > 0
            && self.known.len() < FILES_MAX
            && self.known.insert((metadata.dev(), metadata.ino()))
        {
            self.paths.extend(fs::read_link(path_of(file)));
        }
    }

    /// Returns the paths of the files that the program read or executed, as the program sees them.
    pub(crate) fn paths(&self) -> &[PathBuf] {
        &self.paths
    }
}
