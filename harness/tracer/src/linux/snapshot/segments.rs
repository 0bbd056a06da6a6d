//! Saves and restores a machine's System V shared memory. Segments outlive their processes, and PostgreSQL uses them to
//! detect whether an old server is still running.

use std::os::fd::AsRawFd;
use std::path::Path;
use std::{fs, io};

use libc::c_int;

use super::kernel::{checked, in_namespace, number, read_text};
use super::refuse;
use super::store::{Content, Store};
use crate::linux::Sandbox;
use crate::linux::files::paths::path_of;
use crate::linux::tracing::copies::own;

/// The maximum number of segments to create and remove while trying to obtain the original segment ID.
const ATTEMPTS_MAX: usize = 10_000;
/// The permission bits of a segment's mode. A higher bit marks the segment as removed.
const PERMISSIONS: u64 = 0o777;

pub(super) struct Segment {
    key: libc::key_t,
    id: c_int,
    mode: c_int,
    length: usize,
    content: Content,
}

pub(super) fn save(machine: &Sandbox, store: &mut Store) -> io::Result<Vec<Segment>> {
    in_namespace(machine, "ns/ipc", || {
        for (table, what) in [("sem", "System V semaphores"), ("msg", "System V message queues")] {
            if read_text(format!("/proc/sysvipc/{table}"))?.lines().count() > 1 {
                return refuse(what);
            }
        }
        if has_message_queues()? {
            return refuse("a POSIX message queue");
        }
        let mut segments = Vec::new();
        for line in read_text("/proc/sysvipc/shm")?.lines().skip(1) {
            let mut words = line.split_whitespace();
            let key = words.next().unwrap_or_default().parse().map_err(io::Error::other)?;
            let id = number(words.next(), 10)? as c_int;
            let (mode, length) = (number(words.next(), 8)?, number(words.next(), 10)?);
            if mode > PERMISSIONS {
                return refuse("System V shared memory that is removed or locked");
            }
            let read = |_, room: &mut [u8]| attached(id, room.len(), |bytes| room.copy_from_slice(bytes));
            let content = store.keep(std::iter::once(0..length), read)?;
            segments.push(Segment { key, id, mode: mode as c_int, length: length as usize, content });
        }
        segments.sort_by_key(|segment| segment.id);
        Ok(segments)
    })
}

pub(super) fn restore(segments: &[Segment], machine: &Sandbox, store: &Store) -> io::Result<()> {
    if segments.is_empty() {
        return Ok(());
    }
    in_namespace(machine, "ns/ipc", || segments.iter().try_for_each(|segment| segment.restore(store)))
}

impl Segment {
    fn restore(&self, store: &Store) -> io::Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            // SAFETY: the call takes no pointers.
            let id = checked("shmget", unsafe {
                libc::shmget(self.key, self.length, self.mode | libc::IPC_CREAT)
            })?;
            if id == self.id.into() {
                let write =
                    |_, bytes: &[u8]| attached(self.id, self.length, |room| room.copy_from_slice(bytes));
                return store.give(&self.content, write);
            }
            // SAFETY: `IPC_RMID` ignores the buffer argument.
            unsafe { libc::shmctl(id as c_int, libc::IPC_RMID, std::ptr::null_mut()) };
        }
        refuse("System V shared memory whose ID cannot be restored")
    }
}

/// Attaches a segment of `length` bytes and passes its memory to `act`.
fn attached(id: c_int, length: usize, act: impl FnOnce(&mut [u8])) -> io::Result<()> {
    // SAFETY: the kernel chooses the address, the length is the segment's size, and all attached processes are stopped.
    unsafe {
        let start = libc::shmat(id, std::ptr::null(), 0);
        checked("shmat", start as i64)?;
        act(std::slice::from_raw_parts_mut(start.cast(), length));
        libc::shmdt(start);
    }
    Ok(())
}

/// Returns true if the current IPC namespace has a POSIX message queue. A queue outlives its descriptors, and only a
/// mount of its file system lists it. Mounting needs a mount namespace, which the current thread enters for good.
fn has_message_queues() -> io::Result<bool> {
    const FSCONFIG_CMD_CREATE: c_int = 6;
    /// Both `FSOPEN_CLOEXEC` and `FSMOUNT_CLOEXEC`.
    const CLOEXEC: c_int = 1;
    if !Path::new("/proc/sys/fs/mqueue").exists() {
        return Ok(false);
    }
    // SAFETY: the only pointer that is not null is the NUL-terminated name. `own` receives new descriptors.
    let mount = unsafe {
        checked("unshare", libc::unshare(libc::CLONE_NEWNS))?;
        let context = own(libc::syscall(libc::SYS_fsopen, c"mqueue".as_ptr(), CLOEXEC));
        let context = context.ok_or_else(io::Error::last_os_error)?;
        checked(
            "fsconfig",
            libc::syscall(libc::SYS_fsconfig, context.as_raw_fd(), FSCONFIG_CMD_CREATE, 0_usize, 0_usize, 0),
        )?;
        own(libc::syscall(libc::SYS_fsmount, context.as_raw_fd(), CLOEXEC, 0))
            .ok_or_else(io::Error::last_os_error)?
    };
    Ok(fs::read_dir(path_of(&mount))?.next().is_some())
}
