//! The files of a machine whose root is an unpacked image, and the users of its programs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The files of a container. It shows nothing else of the host.
#[derive(Clone, Debug)]
pub struct ContainerFiles {
    /// The directory with the image, which is never written. It must have the directories `dev`, `proc`, `sys` and `squall`, and the
    /// regular files `etc/hosts`, `etc/hostname` and `etc/resolv.conf`.
    pub root: PathBuf,
    /// The user and the group of each file of the image, by its absolute path.
    pub owners: Arc<BTreeMap<PathBuf, (u32, u32)>>,
    /// The things that are added to the image, by absolute paths that lead through no symbolic link.
    pub mounts: BTreeMap<PathBuf, Mount>,
}

/// A thing that is added to an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mount {
    /// A directory on the disk. It begins with what the image has there.
    Directory,
    /// A directory that every boot empties.
    Memory,
    /// A file or a directory of the host. Changes to it stay on the disk of the machine.
    Host {
        /// Its path on the host.
        source: PathBuf,
        /// True if programs cannot change it.
        is_read_only: bool,
    },
    /// A file with this text, which programs cannot change.
    Text(String),
}

impl ContainerFiles {
    /// Returns the file of the host that a mount shows at this path.
    pub fn source_of(&self, path: &Path) -> Option<PathBuf> {
        // The innermost mount comes last.
        let source = |(target, mount): (&PathBuf, &Mount)| {
            let Mount::Host { source, .. } = mount else { return None };
            Some(source.join(path.strip_prefix(target).ok()?).components().collect())
        };
        self.mounts.iter().rev().find_map(source)
    }
}

/// The user under which a program of a container starts. The default is root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The number of the user.
    pub user: u32,
    /// The number of the group.
    pub group: u32,
    /// The numbers of all its groups.
    pub groups: Vec<u32>,
}
