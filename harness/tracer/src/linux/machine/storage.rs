//! The storage for volumes that containers share.
//!
//! It is a sandbox without programs, from which each container bind-mounts its volumes. All containers therefore use the
//! same inodes, and the kernel keeps data, mappings and locks coherent. The storage records the timestamps and owners of
//! its files, and is saved in snapshots like any other sandbox.
//!
//! It never loses power: a write that another container may have read cannot be undone while that container runs.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::linux::files::disk::Disk;
use crate::linux::users::Users;
use crate::{ContainerFiles, ContainerOptions, LaunchError, SharedVolume};

use super::layout::{Layout, identity};
use super::sandbox::Sandbox;
use super::steps::{Step, text};

/// The storage's host name. No container has a space in its name.
const NAME: &str = "shared storage";

/// A container's connection to the shared storage.
#[derive(Debug)]
pub(super) struct Storage {
    machine: Sandbox,
    /// The device numbers of all shared files.
    devices: Vec<u64>,
}

impl Storage {
    /// Makes a container's layout mount its shared volumes from `machine`.
    pub(super) fn connect(machine: Sandbox, layout: &mut [Step]) -> io::Result<Self> {
        for step in layout {
            if let Step::Import(import) = step {
                import.namespace = text(machine.boot().about("ns/mnt"));
            }
        }
        let mut devices = vec![machine.disk().device];
        for path in machine.disk().places().mount_points() {
            devices.push(fs::metadata(machine.path(path))?.dev());
        }
        Ok(Self { machine, devices })
    }
}

/// Returns the path in the storage of a file in a shared volume.
pub(crate) fn stored_path(volume: usize, subpath: &Path) -> PathBuf {
    Path::new(&format!("/{volume}")).join(subpath).components().collect()
}

impl Sandbox {
    /// Creates the storage for a run's shared volumes, which together have a quota of `disk_bytes`.
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn shared_storage(volumes: &[SharedVolume], disk_bytes: u64) -> Result<Self, LaunchError> {
        Self::shared_storage_with(volumes, &ContainerOptions::default(), disk_bytes)
    }

    /// Like [`shared_storage`](Self::shared_storage), but uses the copies of bind sources in `options`.
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn shared_storage_with(
        volumes: &[SharedVolume],
        options: &ContainerOptions,
        disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        let owners = volumes.iter().enumerate().flat_map(|(index, volume)| {
            volume.owners.iter().map(move |(path, owner)| (stored_path(index, path), *owner))
        });
        let files =
            ContainerFiles { owners: std::sync::Arc::new(owners.collect()), ..ContainerFiles::default() };
        let layout = Layout::of_storage(NAME, volumes, options, Disk::size_for(disk_bytes));
        Self::create(NAME, layout, 0, Some(Users::new(&files, options)), None)
    }

    pub(crate) fn is_storage(&self) -> bool {
        self.0.identity == identity(NAME)
    }

    /// Returns the shared storage, if this sandbox mounts a volume from it.
    pub(crate) fn storage(&self) -> Option<&Self> {
        Some(&self.0.storage.as_ref()?.machine)
    }

    /// Returns the shared storage, if it holds the files of `device`.
    pub(crate) fn storage_of(&self, device: u64) -> Option<&Self> {
        Some(&self.0.storage.as_ref().filter(|storage| storage.devices.contains(&device))?.machine)
    }
}
