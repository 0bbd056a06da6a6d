//! Duplicates a tracee's file descriptors into the tracer.
//!
//! A duplicate shares the original's open file description, including its offset and flags. The tracer can therefore
//! query it, or bind or connect it on the program's behalf.

use std::cell::OnceCell;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};

use libc::{c_int, c_short, pid_t, pollfd};

use crate::linux::snapshot::Translation;

/// Provides access to a process's file descriptor table.
#[derive(Debug)]
pub(crate) struct DescriptorTable {
    process: pid_t,
    /// A pidfd for the process, opened on first use.
    handle: OnceCell<File>,
}

impl DescriptorTable {
    pub(crate) fn of(process: pid_t) -> Self {
        Self { process, handle: OnceCell::new() }
    }

    /// Duplicates the process's open descriptors, one at a time.
    pub(crate) fn copies(&self) -> impl Iterator<Item = File> {
        open_numbers(self.process).into_iter().filter_map(|number| self.copy(number))
    }

    /// Duplicates a descriptor into the tracer. Returns `None` if it is not open in the process.
    pub(crate) fn copy(&self, descriptor: c_int) -> Option<File> {
        let handle = match self.handle.get() {
            Some(handle) => handle,
            None => {
                // SAFETY: the call takes no pointers and returns a new descriptor.
                let opened = unsafe { own(libc::syscall(libc::SYS_pidfd_open, self.process, 0)) }?;
                self.handle.get_or_init(|| opened)
            }
        };
        // SAFETY: the call takes no pointers and returns a new descriptor.
        unsafe { own(libc::syscall(libc::SYS_pidfd_getfd, handle.as_raw_fd(), descriptor, 0)) }
    }
}

/// A file descriptor that a thread is waiting on.
#[derive(Debug)]
pub(crate) struct Watched<D = File> {
    /// The tracer's duplicate of the descriptor.
    pub(crate) descriptor: D,
    /// The `poll` events to wait for.
    pub(crate) events: c_short,
}

impl<D> Watched<D> {
    pub(crate) fn translate<E>(&self, by: &Translation<'_, D, E>) -> std::io::Result<Watched<E>> {
        Ok(Watched { descriptor: (by.descriptor)(&self.descriptor)?, events: self.events })
    }
}

impl Watched {
    /// Returns true if one of the descriptors is ready.
    pub(crate) fn is_any_ready(all: &[Self]) -> bool {
        let entry = |one: &Self| pollfd { fd: one.descriptor.as_raw_fd(), events: one.events, revents: 0 };
        let mut entries: Vec<_> = all.iter().map(entry).collect();
        while !entries.is_empty() {
            // SAFETY: the count matches `entries`. With a timeout of 0, the call does not block.
            let count = unsafe { libc::poll(entries.as_mut_ptr(), entries.len() as libc::nfds_t, 0) };
            if count >= 0 || std::io::Error::last_os_error().kind() != std::io::ErrorKind::Interrupted {
                return count != 0;
            }
        }
        false
    }

    pub(crate) fn is_ready(&self) -> bool {
        Self::is_any_ready(std::slice::from_ref(self))
    }
}

/// Lists a thread's open file descriptors.
pub(crate) fn open_numbers(thread: pid_t) -> Vec<c_int> {
    let Ok(entries) = fs::read_dir(format!("/proc/{thread}/fd")) else { return Vec::new() };
    entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// Returns a descriptor's access mode and status flags.
pub(crate) fn open_flags(descriptor: &File) -> c_int {
    // SAFETY: the descriptor is open.
    unsafe { libc::fcntl(descriptor.as_raw_fd(), libc::F_GETFL) }
}

/// Returns true if I/O on `descriptor` with these `MSG_*` flags can block.
pub(crate) fn may_wait(descriptor: &File, flags: c_int) -> bool {
    flags & (libc::MSG_DONTWAIT | libc::MSG_ERRQUEUE) == 0 && open_flags(descriptor) & libc::O_NONBLOCK == 0
}

/// Reads a `SOL_SOCKET` option. Returns zeros if the descriptor is not a socket.
pub(crate) fn option(socket: &File, name: c_int) -> [u64; 2] {
    option_at(socket, libc::SOL_SOCKET, name)
}

/// Like [`option`], but for an option at any level.
pub(crate) fn option_at(socket: &File, level: c_int, name: c_int) -> [u64; 2] {
    let (mut value, mut length) = ([0_u64; 2], 16);
    let place = value.as_mut_ptr().cast();
    // SAFETY: `length` is the size of `value`.
    unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, place, &raw mut length) };
    value
}

/// Reads up to `bytes_max` bytes of an option.
pub(crate) fn option_bytes(
    socket: &File,
    level: c_int,
    name: c_int,
    bytes_max: usize,
) -> io::Result<Vec<u8>> {
    let (mut value, mut length) = (vec![0_u8; bytes_max], bytes_max as libc::socklen_t);
    // SAFETY: `length` matches the buffer.
    if unsafe {
        libc::getsockopt(socket.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut length)
    } != 0
    {
        return Err(io::Error::last_os_error());
    }
    value.truncate(length as usize);
    Ok(value)
}

/// Takes ownership of a descriptor returned by a system call. Returns `None` if the call failed.
///
/// # Safety
///
/// `descriptor` must be negative, or an open descriptor that nothing else owns.
pub(crate) unsafe fn own(descriptor: libc::c_long) -> Option<File> {
    // SAFETY: the caller transfers ownership of the descriptor.
    (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor as c_int) })
}

/// Opens a close-on-exec socket in the tracer.
pub(crate) fn open_socket(family: c_int, kind: c_int, protocol: c_int) -> std::io::Result<File> {
    // SAFETY: the call takes no pointers and returns a new descriptor.
    let socket = unsafe { own(libc::socket(family, kind | libc::SOCK_CLOEXEC, protocol).into()) };
    socket.ok_or_else(std::io::Error::last_os_error)
}
