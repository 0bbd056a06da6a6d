//! The tracer's copies of the descriptors of a program.
//!
//! A copy is the same open file as its original, with the same position and flags. So the tracer can ask the kernel about it, and
//! can bind or connect it in the program's place.

use std::cell::OnceCell;
use std::fs::{self, File};
use std::os::fd::{AsRawFd, FromRawFd};

use libc::{c_int, c_short, pid_t, pollfd};

use crate::linux::snapshot::Translation;

/// The table of descriptors of a process.
#[derive(Debug)]
pub(crate) struct DescriptorTable {
    process: pid_t,
    /// The handle of the process (a pidfd), from the first copy on.
    handle: OnceCell<File>,
}

impl DescriptorTable {
    pub(crate) fn of(process: pid_t) -> Self {
        Self { process, handle: OnceCell::new() }
    }

    /// Copies a descriptor. `None` if the process has no such descriptor.
    pub(crate) fn copy(&self, descriptor: c_int) -> Option<File> {
        let handle = match self.handle.get() {
            Some(handle) => handle,
            None => {
                // SAFETY: the call has no pointers, and returns a new descriptor.
                let opened = unsafe { own(libc::syscall(libc::SYS_pidfd_open, self.process, 0)) }?;
                self.handle.get_or_init(|| opened)
            }
        };
        // SAFETY: the call has no pointers, and returns a new descriptor.
        unsafe { own(libc::syscall(libc::SYS_pidfd_getfd, handle.as_raw_fd(), descriptor, 0)) }
    }
}

/// A descriptor for which a thread waits.
#[derive(Debug)]
pub(crate) struct Watched<D = File> {
    /// The tracer's copy.
    pub(crate) descriptor: D,
    /// The events of `poll`.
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
            // SAFETY: there are so many entries. With a timeout of 0, the call does not wait.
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

/// Returns the numbers of the descriptors that a thread has open.
pub(crate) fn open_numbers(thread: pid_t) -> Vec<c_int> {
    let Ok(entries) = fs::read_dir(format!("/proc/{thread}/fd")) else { return Vec::new() };
    entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// Returns the flags with which a descriptor was opened.
pub(crate) fn open_flags(descriptor: &File) -> c_int {
    // SAFETY: the descriptor is open.
    unsafe { libc::fcntl(descriptor.as_raw_fd(), libc::F_GETFL) }
}

/// Returns true if a call with these flags of a message may wait for a descriptor.
pub(crate) fn may_wait(descriptor: &File, flags: c_int) -> bool {
    flags & (libc::MSG_DONTWAIT | libc::MSG_ERRQUEUE) == 0 && open_flags(descriptor) & libc::O_NONBLOCK == 0
}

/// Returns an option of a socket; zeros for other descriptors.
pub(crate) fn option(socket: &File, name: c_int) -> [u64; 2] {
    let (mut value, mut length) = ([0_u64; 2], 16);
    let place = value.as_mut_ptr().cast();
    // SAFETY: the value has this length.
    unsafe { libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, name, place, &raw mut length) };
    value
}

/// Takes a descriptor that a system call has returned, if it has not failed.
///
/// # Safety
///
/// Unless it is negative, the number must be that of an open descriptor which nothing else owns.
pub(crate) unsafe fn own(descriptor: libc::c_long) -> Option<File> {
    // SAFETY: the caller gives the descriptor away.
    (descriptor >= 0).then(|| unsafe { File::from_raw_fd(descriptor as c_int) })
}

/// Opens a socket of the tracer, which the programs that it starts do not inherit.
pub(crate) fn open_socket(family: c_int, kind: c_int, protocol: c_int) -> std::io::Result<File> {
    // SAFETY: the call has no pointers, and returns a new descriptor.
    let socket = unsafe { own(libc::socket(family, kind | libc::SOCK_CLOEXEC, protocol).into()) };
    socket.ok_or_else(std::io::Error::last_os_error)
}
