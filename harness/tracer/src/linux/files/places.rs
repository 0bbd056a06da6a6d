//! Maps a disk's top-level directories to their mount points in the sandbox.
//!
//! Most are mounted directly. The rest are overlayfs upper directories that hold changes to a host directory.

use std::path::{Path, PathBuf};

use crate::linux::machine::layout::DATA_DIRECTORY;

#[derive(Clone, Debug, Default)]
pub(crate) struct Places {
    on_disk: Vec<Place>,
    /// The directories cleared on every boot, as (name on the volatile file system, path in the sandbox).
    pub(crate) volatile: Vec<(PathBuf, PathBuf)>,
    /// The mount points of shared volumes.
    pub(crate) shared: Vec<PathBuf>,
}

#[derive(Clone, Debug)]
struct Place {
    /// The name of the directory on the disk.
    directory: PathBuf,
    /// The directory's mount point in the sandbox.
    path: PathBuf,
    is_overlay: bool,
}

impl Places {
    pub(crate) fn add(&mut self, directory: &str, path: &Path) {
        self.on_disk.push(Place { directory: directory.into(), path: path.into(), is_overlay: false });
    }

    pub(crate) fn add_overlay(&mut self, directory: impl Into<PathBuf>, path: &Path) {
        self.on_disk.push(Place { directory: directory.into(), path: path.into(), is_overlay: true });
    }

    /// Translates a path on the disk to the path in the sandbox.
    pub(super) fn shown(&self, on_disk: &Path) -> PathBuf {
        let shown = |place: &Place| Some(place.path.join(on_disk.strip_prefix(&place.directory).ok()?));
        self.on_disk.iter().find_map(shown).unwrap_or_else(|| "/".into()).components().collect()
    }

    /// Returns the disk path that holds changes to a host file, or `None` if the file is not under an overlay.
    pub(super) fn changed(&self, shown: &Path) -> Option<PathBuf> {
        // Later mounts shadow earlier ones.
        let changed = |place: &Place| Some(place.directory.join(shown.strip_prefix(&place.path).ok()?));
        self.on_disk
            .iter()
            .rev()
            .filter(|place| place.is_overlay)
            .find_map(changed)
            .map(|path| path.components().collect())
    }

    /// Returns the mount points of overlays and shared volumes, which have their own device numbers.
    pub(crate) fn mount_points(&self) -> impl Iterator<Item = &PathBuf> {
        self.on_disk.iter().filter(|place| place.is_overlay).map(|place| &place.path).chain(&self.shared)
    }

    /// Returns the [mount points](Self::mount_points), and the sandbox paths of the given disk files that are in an overlay.
    pub(crate) fn in_overlays<'a>(&self, on_disk: impl Iterator<Item = &'a Path>) -> Vec<PathBuf> {
        let overlays = || self.on_disk.iter().filter(|place| place.is_overlay);
        let changed = on_disk.filter(|path| overlays().any(|place| path.starts_with(&place.directory)));
        changed.map(|path| self.shown(path)).chain(self.mount_points().cloned()).collect()
    }
}

/// Formats a sandbox path for messages: relative to the data directory if inside it, otherwise absolute.
pub(super) fn name_of(shown: &Path) -> String {
    shown.strip_prefix(DATA_DIRECTORY).unwrap_or(shown).display().to_string()
}
