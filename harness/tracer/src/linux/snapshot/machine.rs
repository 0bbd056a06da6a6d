//! Saves and restores a machine's tracer state and kernel state, excluding its programs.

use std::collections::BTreeMap;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use libc::{c_int, pid_t};

use super::kernel::{checked, on_temporary_thread};
use super::numbers::PidAllocator;
use super::segments::{self, Segment};
use super::sockets::Binding;
use super::sources::Files;
use super::store::Store;
use super::tree::Tree;
use crate::linux::Sandbox;
use crate::linux::machine::layout::TRACKED;
use crate::linux::machine::saved::SavedMachine;
use crate::linux::machine::steps::text;
use crate::linux::tracing::copies::own;

pub(super) struct MachineImage {
    known: SavedMachine,
    /// The tracer's path to the machine's root when the snapshot was taken.
    pub(super) root: PathBuf,
    disk: Tree,
    volatile_fs: Tree,
    /// A sample path for each device number, because the same mounts get different numbers after a restore.
    devices: BTreeMap<u64, PathBuf>,
    /// The inode numbers of a container's modified files, keyed by path.
    inodes: BTreeMap<PathBuf, u64>,
    segments: Vec<Segment>,
    pub(super) last_number: pid_t,
}

impl MachineImage {
    pub(super) fn save(machine: &Sandbox, store: &mut Store) -> io::Result<Self> {
        store.charge(machine.disk().durable_bytes())?;
        let known = SavedMachine::of(machine);
        let (disk, volatile_fs) = machine.boot().file_systems();
        let newest = |device| known.times.newest_inode(device);
        let (disk, volatile_fs) =
            (Tree::save(&disk, newest, store)?, Tree::save(&volatile_fs, newest, store)?);
        if machine.is_storage() && disk.has_socket() {
            return super::refuse("a Unix socket in a shared volume");
        }
        // overlayfs reports a separate device number for modified files.
        let tracked = disk.regular_files().filter_map(|path| path.strip_prefix(TRACKED).ok());
        let in_overlays = known.disk.places().in_overlays(tracked);
        let inode = |path: &PathBuf| {
            Some((path.clone(), file_at(machine, path).filter(fs::Metadata::is_file)?.ino()))
        };
        let inodes = in_overlays.iter().filter(|_| machine.users().is_some()).filter_map(inode).collect();
        let paths = known.times.examples().iter().cloned().chain(in_overlays);
        Ok(Self {
            root: machine.path("/".as_ref()),
            devices: paths.filter_map(|path| Some((device_at(machine, &path)?, path))).collect(),
            segments: segments::save(machine, store)?,
            last_number: PidAllocator::of(machine)?.last()?,
            inodes,
            known,
            disk,
            volatile_fs,
        })
    }

    pub(super) fn restore(
        &self,
        earlier: &[Sandbox],
        bindings: &[Binding<'_>],
        files: &mut Files<'_>,
        store: &Store,
    ) -> io::Result<Sandbox> {
        let machine = self.known.boot(earlier)?;
        let (root, (disk, volatile_fs)) = (machine.path("/".as_ref()), machine.boot().file_systems());
        let mut devices = BTreeMap::new();
        for (tree, path) in [(&self.disk, disk), (&self.volatile_fs, volatile_fs)] {
            tree.restore((&path, &root), bindings, files, store)?;
            devices.insert(tree.device, fs::metadata(path)?.dev());
        }
        if machine.users().is_some() && !bindings.is_empty() {
            on_temporary_thread(|| forget_lookups(&root))?;
        }
        devices
            .extend(self.devices.iter().filter_map(|(old, path)| Some((*old, device_at(&machine, path)?))));
        machine.lock_times().move_to(&devices);
        for (path, former) in &self.inodes {
            if let Some(file) = file_at(&machine, path) {
                machine.lock_times().keep_inode(&file, *former);
            }
        }
        segments::restore(&self.segments, &machine, store)?;
        Ok(machine)
    }
}

/// Clears the directory cache of a container's root, by remounting it unchanged.
///
/// A socket is bound while the other files are still missing. If its path leads through a link such as `/var/run`,
/// overlayfs would remember that `/var` has no modified files. An unprivileged user can remount only from a mount
/// namespace of its own, which the current thread enters for good.
fn forget_lookups(root: &Path) -> io::Result<()> {
    const FSPICK_CLOEXEC: c_int = 1;
    const FSCONFIG_CMD_RECONFIGURE: c_int = 7;
    // SAFETY: the call takes no pointers.
    checked("unshare", unsafe { libc::unshare(libc::CLONE_NEWNS) })?;
    // SAFETY: the path is NUL-terminated, and the call returns a new descriptor.
    let mount =
        unsafe { own(libc::syscall(libc::SYS_fspick, libc::AT_FDCWD, text(root).as_ptr(), FSPICK_CLOEXEC)) };
    let (mount, null) = (mount.ok_or_else(io::Error::last_os_error)?, std::ptr::null::<u8>());
    // SAFETY: this command takes neither a key nor a value.
    let result = unsafe {
        libc::syscall(libc::SYS_fsconfig, mount.as_raw_fd(), FSCONFIG_CMD_RECONFIGURE, null, null, 0)
    };
    checked("fsconfig", result).map(drop)
}

fn device_at(machine: &Sandbox, path: &Path) -> Option<u64> {
    file_at(machine, path).map(|file| file.dev())
}

fn file_at(machine: &Sandbox, path: &Path) -> Option<fs::Metadata> {
    fs::symlink_metadata(machine.path(path)).ok()
}
