//! The file system and user configuration of a container: a sandbox whose root is an unpacked image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A container's file system. No other host files are visible inside the container.
#[derive(Clone, Debug, Default)]
pub struct ContainerFiles {
    /// The directory of the unpacked image, which is never modified. It must contain the directories `dev`, `proc`,
    /// `sys` and `squall`, and the regular files `etc/hosts`, `etc/hostname` and `etc/resolv.conf`.
    pub root: PathBuf,
    /// The UID and GID of each file in the image, keyed by absolute path.
    pub owners: Arc<BTreeMap<PathBuf, (u32, u32)>>,
    /// The mounts on top of the image, keyed by absolute paths that contain no symbolic links.
    pub mounts: BTreeMap<PathBuf, Mount>,
    /// All shared volumes of the cluster if this container mounts one of them, and otherwise none.
    pub shared: Arc<[SharedVolume]>,
}

/// The details of a container's file system that depend on the user who runs Squall, or on mount options.
#[derive(Clone, Debug, Default)]
pub struct ContainerOptions {
    /// The options of the [in-memory directories](Mount::Memory), keyed by mount point.
    pub memory: BTreeMap<PathBuf, MemoryOptions>,
    /// The copies of the bind sources that need one, keyed by the source's host path.
    pub copies: Arc<BTreeMap<PathBuf, HostCopy>>,
}

/// The options of a tmpfs mount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryOptions {
    /// The UID and GID of the top directory.
    pub owner: (u32, u32),
    /// Its permissions. Docker's default is those of the image's directory, or else 1777.
    pub mode: Option<u32>,
}

/// How containers use a host path that they bind. All paths are relative to it.
#[derive(Clone, Debug, Default)]
pub struct BindAccess {
    /// True if a container may write to it.
    pub is_writable: bool,
    /// The paths that must exist for further mounts, or as a working directory.
    pub mount_points: Vec<PathBuf>,
    /// The paths that further mounts hide in every container.
    pub hidden: Vec<PathBuf>,
}

/// A private copy of the files in a bind source that a sandbox could not change otherwise.
#[derive(Clone, Debug, Default)]
pub struct HostCopy {
    /// The directory with the copies, if there are any. If the source is a file, it has one entry of the same name.
    pub layer: Option<PathBuf>,
    /// True if the layer replaces the source, instead of lying on top of it.
    pub is_complete: bool,
    /// The host paths that the user cannot read.
    pub unreadable: Vec<PathBuf>,
    /// The other host paths that need a copy and have none.
    pub skipped: Vec<PathBuf>,
}

/// The initial state of a file or directory that several containers mount.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SharedVolume {
    /// The host path of the initial contents, which is never modified. `None` for an empty directory.
    pub contents: Option<PathBuf>,
    /// The UID and GID of each file, keyed by its path relative to the volume.
    pub owners: BTreeMap<PathBuf, (u32, u32)>,
}

/// A file or directory mounted on top of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mount {
    /// A directory that is created if it is missing, and hides nothing.
    Directory,
    /// A volume on the simulated disk, initialized with the image's contents at that path.
    Volume {
        /// True if the mount is read-only.
        is_read_only: bool,
    },
    /// An initially empty directory on the simulated disk.
    Empty {
        /// True if the mount is read-only.
        is_read_only: bool,
    },
    /// A volume that other containers mount too. It is not on the simulated disk.
    Shared {
        /// The volume's index in [`ContainerFiles::shared`].
        volume: usize,
        /// The mounted directory, relative to the volume. It is empty if the whole volume is mounted.
        subpath: PathBuf,
        /// The path on the host, for a bind mount.
        source: Option<PathBuf>,
        /// True if the mount is read-only.
        is_read_only: bool,
    },
    /// An in-memory directory that is cleared whenever the container starts.
    Memory,
    /// A host file or directory. Changes go to the simulated disk and never reach the host.
    Host {
        /// The path on the host.
        source: PathBuf,
        /// True if the mount is read-only.
        is_read_only: bool,
    },
    /// A read-only file.
    Text {
        /// Its contents.
        text: String,
        /// Its permissions, unless they are the usual ones.
        mode: Option<u32>,
        /// Its UID and GID.
        owner: (u32, u32),
    },
}

impl Mount {
    /// Returns the host path of a bind mount.
    pub fn source(&self) -> Option<&Path> {
        match self {
            Self::Host { source, .. } => Some(source),
            Self::Shared { source, .. } => source.as_deref(),
            _ => None,
        }
    }

    /// Returns true if the container cannot write to the mount.
    pub fn is_read_only(&self) -> bool {
        match self {
            Self::Directory | Self::Memory => false,
            Self::Text { .. } => true,
            Self::Volume { is_read_only }
            | Self::Empty { is_read_only }
            | Self::Shared { is_read_only, .. }
            | Self::Host { is_read_only, .. } => *is_read_only,
        }
    }
}

impl ContainerFiles {
    /// Returns the host path that is mounted at `path`, if any.
    pub fn source_of(&self, path: &Path) -> Option<PathBuf> {
        let (mount, rest) = self.mount_of(path)?;
        Some(mount.source()?.join(rest).components().collect())
    }

    /// Returns the innermost mount that contains `path`, and the path relative to that mount.
    pub(crate) fn mount_of<'a>(&self, path: &'a Path) -> Option<(&Mount, &'a Path)> {
        let mut innermost_first = self.mounts.iter().rev().filter(|(_, mount)| **mount != Mount::Directory);
        innermost_first.find_map(|(target, mount)| Some((mount, path.strip_prefix(target).ok()?)))
    }

    /// Returns the host path of the image's file at `path`, which must contain no symbolic links.
    pub fn in_image(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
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
