//! The directories at the top of a disk, and the paths at which programs see them.
//!
//! Programs see most of them as they are. The others hold the changes to a directory of the host, which an overlay shows.

use std::path::{Path, PathBuf};

use crate::linux::machine::layout::DATA_DIRECTORY;

#[derive(Clone, Debug, Default)]
pub(crate) struct Places {
    on_disk: Vec<Place>,
    /// The directories that every boot empties: the name on the stage, and the path on the machine.
    pub(crate) volatile: Vec<(PathBuf, PathBuf)>,
}

#[derive(Clone, Debug)]
struct Place {
    /// The name of the directory on the disk.
    directory: PathBuf,
    /// Its path on the machine.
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

    /// Returns the path on the machine for one on the disk.
    pub(super) fn shown(&self, on_disk: &Path) -> PathBuf {
        let shown = |place: &Place| Some(place.path.join(on_disk.strip_prefix(&place.directory).ok()?));
        self.on_disk.iter().find_map(shown).unwrap_or_else(|| "/".into()).components().collect()
    }

    /// Returns the path at which the disk keeps the changes to a file of the host; `None` if no overlay shows that file.
    pub(super) fn changed(&self, shown: &Path) -> Option<PathBuf> {
        // Later mounts cover earlier ones.
        let changed = |place: &Place| Some(place.directory.join(shown.strip_prefix(&place.path).ok()?));
        self.on_disk
            .iter()
            .rev()
            .filter(|place| place.is_overlay)
            .find_map(changed)
            .map(|path| path.components().collect())
    }

    /// Returns the paths at which overlays show their own directories and these files of the disk.
    pub(crate) fn in_overlays<'a>(&self, on_disk: impl Iterator<Item = &'a Path>) -> Vec<PathBuf> {
        let overlays = || self.on_disk.iter().filter(|place| place.is_overlay);
        let changed = on_disk.filter(|path| overlays().any(|place| path.starts_with(&place.directory)));
        changed.map(|path| self.shown(path)).chain(overlays().map(|place| place.path.clone())).collect()
    }
}

/// Returns the name by which messages call the file at a path of a machine: the path below the data directory, or else all of it.
pub(super) fn name_of(shown: &Path) -> String {
    shown.strip_prefix(DATA_DIRECTORY).unwrap_or(shown).display().to_string()
}
