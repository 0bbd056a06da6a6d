//! Tracks file ownership in a container. Files are keyed by path, because overlayfs changes a file's inode on copy-up.
//!
//! A path keeps its owner after the file is deleted, because a power loss may bring the file back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::{ContainerFiles, Mount};

/// The UID and GID of each file, keyed by path.
type ByPath = BTreeMap<PathBuf, (u32, u32)>;

#[derive(Clone, Debug)]
pub(crate) struct Owners {
    of_image: Arc<ByPath>,
    /// The mount points that hide files in the image.
    covered: Vec<PathBuf>,
    changed: ByPath,
}

impl Owners {
    pub(super) fn new(files: &ContainerFiles) -> Self {
        let covering = files.mounts.iter().filter(|(_, mount)| **mount != Mount::Directory);
        let covered = covering.map(|(path, _)| path.clone()).collect();
        Self { of_image: Arc::clone(&files.owners), covered, changed: ByPath::new() }
    }

    pub(super) fn get(&self, path: &Path) -> Option<(u32, u32)> {
        let is_shown = !self.covered.iter().any(|mount| path.starts_with(mount));
        self.changed.get(path).or_else(|| self.of_image.get(path).filter(|_| is_shown)).copied()
    }

    pub(super) fn set(&mut self, path: &Path, owner: (u32, u32)) {
        self.changed.insert(path.to_owned(), owner);
    }

    /// Moves the ownership records of a renamed file and its descendants. overlayfs never renames directories that come
    /// from the image.
    pub(crate) fn rename(&mut self, from: &Path, to: &Path) {
        let moved =
            |(path, owner): (&PathBuf, &(u32, u32))| Some((to.join(path.strip_prefix(from).ok()?), *owner));
        let mut all: Vec<_> = self.changed.range(from.to_owned()..).map_while(moved).collect();
        all.extend(self.get(from).map(|owner| (to.to_owned(), owner)));
        self.changed.extend(all);
    }

    pub(crate) fn forget_changes(&mut self) {
        self.changed.clear();
    }
}
