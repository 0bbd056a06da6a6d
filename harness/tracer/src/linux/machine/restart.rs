//! Starts a container again within one boot.
//!
//! Docker gives each start new namespaces and new tmpfs mounts. A sandbox keeps its own, because the unsynced writes on its
//! disk must outlive a killed process, so it empties them instead.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirEntryExt, MetadataExt, symlink};
use std::ptr::null_mut;
use std::sync::atomic::Ordering;

use libc::{c_int, pid_t};

use crate::linux::snapshot::numbers::PidAllocator;

use super::layout::init::{INIT_DIRECTORY, MAIN_LINK};
use super::sandbox::Sandbox;

impl Sandbox {
    /// Removes the state that ends with a container: its files in `/dev` and tmpfs mounts, and its System V IPC objects.
    ///
    /// # Errors
    ///
    /// If something cannot be removed.
    pub fn reset_container(&self) -> io::Result<()> {
        if self.boot().main_process().is_none() {
            return Ok(());
        }
        self.clear_memory_files()?;
        let namespace = File::open(self.boot().about("ns/ipc"))?;
        let remover = std::thread::Builder::new().spawn(move || remove_ipc_objects(&namespace))?;
        remover.join().expect("the thread does not panic")
    }

    fn clear_memory_files(&self) -> io::Result<()> {
        let (_, volatile_fs) = self.boot().file_systems();
        // tmpfs numbers its inodes in creation order. The older files are devices and mount points.
        let last_kept = fs::metadata(volatile_fs.join(INIT_DIRECTORY))?.ino();
        let mut directories = vec![volatile_fs.join("dev")];
        directories.extend(self.disk().places().volatile.iter().map(|(name, _)| volatile_fs.join(name)));
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()? {
                let is_directory = entry.file_type()?.is_dir();
                if entry.ino() <= last_kept {
                    directories.extend(is_directory.then(|| entry.path()));
                } else if is_directory {
                    fs::remove_dir_all(entry.path())?;
                } else {
                    fs::remove_file(entry.path())?;
                }
            }
        }
        Ok(())
    }

    /// Makes the next program get the PIDs of the sandbox's first one, so that a stale pid file names a live process.
    ///
    /// # Errors
    ///
    /// If the kernel does not let Squall choose PIDs.
    pub fn reuse_process_ids(&self) -> io::Result<()> {
        let boot = self.boot();
        let is_new = boot.number() == 0 && boot.began_ns.get().is_none();
        if is_new { Ok(()) } else { PidAllocator::of(self)?.set_last(1) }
    }

    /// Shows `process` at `/proc/1`, and makes it the receiver of signals for PID 1.
    pub(crate) fn set_main_process(&self, process: pid_t) -> io::Result<()> {
        let boot = self.boot();
        let (_, volatile_fs) = boot.file_systems();
        let link = volatile_fs.join(INIT_DIRECTORY).join(MAIN_LINK);
        if boot.main_process.swap(process, Ordering::Relaxed) != 0 {
            fs::remove_file(&link)?;
        }
        symlink(format!("../{process}"), link)
    }
}

/// Moves the current thread into an IPC namespace, and removes all System V objects there.
fn remove_ipc_objects(namespace: &File) -> io::Result<()> {
    // SAFETY: the call takes no pointers.
    if unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWIPC) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let ids = |kind: &str| -> Vec<c_int> {
        // A kernel without System V IPC has no such table.
        let table = fs::read_to_string(format!("/proc/sysvipc/{kind}")).unwrap_or_default();
        table.lines().filter_map(|line| line.split_whitespace().nth(1)?.parse().ok()).collect()
    };
    // SAFETY: `IPC_RMID` ignores the pointer.
    let is_empty = unsafe {
        ids("shm").into_iter().all(|id| libc::shmctl(id, libc::IPC_RMID, null_mut()) == 0)
            && ids("msg").into_iter().all(|id| libc::msgctl(id, libc::IPC_RMID, null_mut()) == 0)
            && ids("sem").into_iter().all(|id| libc::semctl(id, 0, libc::IPC_RMID) == 0)
    };
    if is_empty { Ok(()) } else { Err(io::Error::last_os_error()) }
}
