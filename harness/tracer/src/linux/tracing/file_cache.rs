//! A process-wide cache of what has been derived from an executable or a library.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::sync::{Mutex, PoisonError};

/// Maps the inode number, length and modification time of a file to a value. The device number is left out, because it
/// differs between sandboxes for the same host file.
pub(crate) struct FileCache<T>(Mutex<BTreeMap<(u64, u64, i64), T>>);

impl<T: Clone> FileCache<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Returns the value for a file, and calls `derive` if there is none yet.
    pub(crate) fn get(&self, file: &Metadata, derive: impl FnOnce() -> T) -> T {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry((file.ino(), file.len(), file.mtime())).or_insert_with(derive).clone()
    }
}
