//! The file system and user configuration of a container: a sandbox whose root is an unpacked image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A container's file system. No other host files are visible inside the container.
#[derive(Clone, Debug)]
pub struct ContainerFiles {
    /// The directory of the unpacked image, which is never modified. It must contain the directories `dev`, `proc`,
    /// `sys` and `squall`, and the regular files `etc/hosts`, `etc/hostname` and `etc/resolv.conf`.
    pub root: PathBuf,
    /// The UID and GID of each file in the image, keyed by absolute path.
    pub owners: Arc<BTreeMap<PathBuf, (u32, u32)>>,
    /// The mounts on top of the image, keyed by absolute paths that contain no symbolic links.
    pub mounts: BTreeMap<PathBuf, Mount>,
}

/// A file or directory mounted on top of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mount {
    /// A volume on the simulated disk, initialized with the image's contents at that path.
    Directory,
    /// An in-memory directory that is cleared on every boot.
    Memory,
    /// A host file or directory. Changes go to the simulated disk and never reach the host.
    Host {
        /// The path on the host.
        source: PathBuf,
        /// True if the mount is read-only.
        is_read_only: bool,
    },
    /// A read-only file with the given contents.
    Text(String),
}

impl ContainerFiles {
    /// Returns the host path that is mounted at `path`, if any.
    pub fn source_of(&self, path: &Path) -> Option<PathBuf> {
        // The innermost mount comes last.
        let source = |(target, mount): (&PathBuf, &Mount)| {
            let Mount::Host { source, .. } = mount else { return None };
            Some(source.join(path.strip_prefix(target).ok()?).components().collect())
        };
        self.mounts.iter().rev().find_map(source)
    }
}

/// The credentials that a program in a container starts with. Defaults to root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The user ID.
    pub user: u32,
    /// The primary group ID.
    pub group: u32,
    /// The IDs of all groups that the user belongs to.
    pub groups: Vec<u32>,
}
