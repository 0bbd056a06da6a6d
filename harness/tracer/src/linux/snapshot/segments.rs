//! Saves and restores a machine's System V shared memory. Segments outlive their processes, and PostgreSQL uses them to
//! detect whether an old server is still running.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

use libc::c_int;

use super::kernel::{checked, number, on_temporary_thread, read_text};
use super::refuse;
use super::store::{Content, Store};
use crate::linux::Sandbox;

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
    on_machine(machine, || {
        for (table, what) in [("sem", "System V semaphores"), ("msg", "System V message queues")] {
            if read_text(format!("/proc/sysvipc/{table}"))?.lines().count() > 1 {
                return refuse(what);
            }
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
    on_machine(machine, || segments.iter().try_for_each(|segment| segment.restore(store)))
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

fn on_machine<T: Send>(machine: &Sandbox, act: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let namespace = File::open(machine.boot().about("ns/ipc"))?;
    on_temporary_thread(|| {
        // SAFETY: the call takes no pointers.
        checked("setns", unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWIPC) })?;
        act()
    })
}
