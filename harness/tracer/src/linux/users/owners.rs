//! The owners of the files in a container, by their paths. An overlay gives a file another inode when it is first changed.
//!
//! A path keeps its owner after the file has gone, because a power loss may bring the file back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::{ContainerFiles, Mount};

/// The user and the group of each file.
type ByPath = BTreeMap<PathBuf, (u32, u32)>;

#[derive(Clone, Debug)]
pub(crate) struct Owners {
    of_image: Arc<ByPath>,
    /// The paths at which mounts hide the files of the image.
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

    /// Notes that a file has a new name, and so has everything below it. An overlay renames no directory of the image.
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
