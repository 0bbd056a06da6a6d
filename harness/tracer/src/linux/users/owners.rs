//! Tracks file ownership in a container. Files are keyed by path, because overlayfs changes a file's inode on copy-up.
//!
//! A path keeps its owner after the file is deleted, because a power loss may bring the file back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;

use crate::linux::machine::sandbox::Sandbox;
use crate::linux::machine::storage::stored_path;
use crate::{ContainerFiles, ContainerOptions, Mount};

use super::Users;

/// The UID and GID of each file, keyed by path.
type ByPath = BTreeMap<PathBuf, (u32, u32)>;

#[derive(Clone, Debug)]
pub(crate) struct Owners {
    files: ContainerFiles,
    pub(super) options: ContainerOptions,
    changed: ByPath,
    /// The shared storage, which tracks the owners of its files.
    pub(super) storage: Option<Sandbox>,
}

impl Owners {
    pub(super) fn new(files: &ContainerFiles, options: &ContainerOptions) -> Self {
        Self { files: files.clone(), options: options.clone(), changed: ByPath::new(), storage: None }
    }

    /// Returns a file's path in the shared storage, if it is in a shared volume.
    fn stored(&self, path: &Path) -> Option<PathBuf> {
        self.storage.as_ref()?;
        let (Mount::Shared { volume, subpath, .. }, rest) = self.files.mount_of(path)? else { return None };
        Some(stored_path(*volume, &subpath.join(rest)))
    }

    fn of_storage(&self) -> MutexGuard<'_, Users> {
        self.storage.as_ref().and_then(Sandbox::users).expect("a shared volume is in the storage")
    }

    pub(super) fn get(&self, path: &Path) -> Option<(u32, u32)> {
        if let Some(stored) = self.stored(path) {
            return self.of_storage().owners.get(&stored);
        }
        let first = || match self.files.mount_of(path) {
            None | Some((Mount::Volume { .. }, _)) => self.files.owners.get(path).copied(),
            Some((Mount::Memory, _)) => self.options.memory.get(path).map(|memory| memory.owner),
            Some((Mount::Text { owner, .. }, _)) => Some(*owner),
            Some(_) => None,
        };
        self.changed.get(path).copied().or_else(first)
    }

    /// Returns the mounts that `/proc` shows besides the root.
    pub(crate) fn listed_mounts(&self) -> &BTreeMap<PathBuf, Mount> {
        &self.files.mounts
    }

    /// Returns the host path that keeps a container from changing the bound file at `path`, because it has another owner
    /// and no copy.
    pub(crate) fn foreign_source(&self, path: &Path) -> Option<&Path> {
        let copies = self.options.copies.values();
        let mut uncopied = copies.flat_map(|copy| copy.unreadable.iter().chain(&copy.skipped)).peekable();
        uncopied.peek()?;
        if self.files.mount_of(path)?.0.is_read_only() {
            return None;
        }
        let source = self.files.source_of(path)?;
        uncopied.find(|foreign| source.starts_with(foreign)).map(PathBuf::as_path)
    }

    pub(super) fn set(&mut self, path: &Path, owner: (u32, u32)) {
        if let Some(stored) = self.stored(path) {
            return self.of_storage().owners.set(&stored, owner);
        }
        self.changed.insert(path.to_owned(), owner);
    }

    /// Moves the ownership records of a renamed file and its descendants. overlayfs never renames directories that come
    /// from the image.
    pub(crate) fn rename(&mut self, from: &Path, to: &Path) {
        if let Some((from, to)) = self.stored(from).zip(self.stored(to)) {
            return self.of_storage().owners.rename(&from, &to);
        }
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
