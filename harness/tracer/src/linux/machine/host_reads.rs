//! The files that a program has read or executed. If a run cannot be repeated later, one of them may have changed.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use crate::linux::files::paths::path_of;

/// The most files that are noted for a program.
const FILES_MAX: usize = 10_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct HostReads {
    /// The device and the inode of each file.
    known: BTreeSet<(u64, u64)>,
    paths: Vec<PathBuf>,
}

impl HostReads {
    /// Notes a regular file. Those of `/proc` seem to be empty, and are left out.
    pub(crate) fn note(&mut self, file: &File, metadata: &Metadata) {
        if metadata.len() > 0
            && self.known.len() < FILES_MAX
            && self.known.insert((metadata.dev(), metadata.ino()))
        {
            self.paths.extend(fs::read_link(path_of(file)));
        }
    }

    /// Returns the paths as the program sees them.
    pub(crate) fn paths(&self) -> &[PathBuf] {
        &self.paths
    }
}
