//! A system call of the software under test: its arguments, the memory behind them, and its result.

use std::ffi::{CStr, c_int, c_long};
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU32, Ordering};

use super::super::system_call::raw;

/// The number of an error, such as `libc::ENOENT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Errno(pub(super) c_int);

/// The result of a system call.
pub(super) type Answer = Result<c_long, Errno>;

impl From<io::Error> for Errno {
    fn from(error: io::Error) -> Self {
        Self(error.raw_os_error().unwrap_or(match error.kind() {
            ErrorKind::AddrInUse => libc::EADDRINUSE,
            ErrorKind::AddrNotAvailable => libc::EADDRNOTAVAIL,
            ErrorKind::AlreadyExists => libc::EEXIST,
            ErrorKind::BrokenPipe => libc::EPIPE,
            ErrorKind::ConnectionRefused => libc::ECONNREFUSED,
            ErrorKind::ConnectionReset => libc::ECONNRESET,
            ErrorKind::DirectoryNotEmpty => libc::ENOTEMPTY,
            ErrorKind::HostUnreachable => libc::EHOSTUNREACH,
            ErrorKind::InvalidInput => libc::EINVAL,
            ErrorKind::IsADirectory => libc::EISDIR,
            ErrorKind::NetworkDown => libc::ENETDOWN,
            ErrorKind::NotADirectory => libc::ENOTDIR,
            ErrorKind::NotConnected => libc::ENOTCONN,
            ErrorKind::NotFound => libc::ENOENT,
            ErrorKind::PermissionDenied => libc::EPERM,
            ErrorKind::StorageFull => libc::ENOSPC,
            ErrorKind::TimedOut => libc::ETIMEDOUT,
            _ => libc::EIO,
        }))
    }
}

/// An argument of a system call. If it is an address, the caller has promised the memory that the manual of the call describes.
/// Only that memory may be read or written through it, and only until the call returns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Argument(c_long);

impl Argument {
    pub(super) const ZERO: Self = Self(0);
    pub(super) const WORKING_DIRECTORY: Self = Self(libc::AT_FDCWD as c_long);

    /// Returns an argument that is a number, or an address within the memory of the call.
    pub(super) fn new(value: impl TryInto<c_long>) -> Self {
        Self(value.try_into().unwrap_or(-1))
    }

    pub(super) fn int(self) -> c_int {
        self.0 as c_int
    }

    pub(super) fn long(self) -> c_long {
        self.0
    }

    pub(super) fn size(self) -> usize {
        self.0 as usize
    }

    /// Returns a place in a file, or a length.
    pub(super) fn offset(self) -> Result<u64, Errno> {
        self.0.try_into().map_err(|_| Errno(libc::EINVAL))
    }

    pub(super) fn has(self, flags: c_int) -> bool {
        self.int() & flags != 0
    }

    /// Returns the address of an element of the array at this address.
    pub(super) fn element<T>(self, index: usize) -> Self {
        Self::new(self.size() + index * size_of::<T>())
    }

    /// Reads a C structure; `None` at the null address.
    pub(super) fn read<T: Copy>(self) -> Option<T> {
        // SAFETY: the caller of the system call has put a `T` there.
        (self.0 != 0).then(|| unsafe { (self.0 as *const T).read_unaligned() })
    }

    /// Reads a word that other threads may change.
    pub(super) fn futex(self) -> u32 {
        // SAFETY: the caller of the system call has passed the address of an aligned word, which lives while it waits.
        unsafe { AtomicU32::from_ptr(self.0 as *mut u32) }.load(Ordering::Relaxed)
    }

    /// Writes a C structure, unless the address is null.
    pub(super) fn write<T: Copy>(self, value: T) {
        if self.0 != 0 {
            // SAFETY: the caller of the system call has room for a `T` there.
            unsafe { (self.0 as *mut T).write_unaligned(value) }
        }
    }

    pub(super) fn bytes<'a>(self, length: usize) -> &'a [u8] {
        // SAFETY: the caller of the system call has passed a buffer of this length.
        if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(self.0 as *const u8, length) } }
    }

    pub(super) fn buffer<'a>(self, length: usize) -> &'a mut [u8] {
        if length == 0 {
            return &mut [];
        }
        // SAFETY: the caller of the system call has passed a buffer of this length, and does not use it meanwhile.
        unsafe { std::slice::from_raw_parts_mut(self.0 as *mut u8, length) }
    }

    /// Returns the buffers of an array of `iovec`, each as its address and its length.
    pub(super) fn buffers(self, count: usize) -> Vec<(Self, usize)> {
        let vectors = (0..count).filter_map(|index| self.element::<libc::iovec>(index).read::<libc::iovec>());
        vectors.map(|vector| (Self::new(vector.iov_base as usize), vector.iov_len)).collect()
    }

    pub(super) fn text<'a>(self) -> Result<&'a str, Errno> {
        // SAFETY: the caller of the system call has passed a text that ends with a zero.
        let text = (self.0 != 0).then(|| unsafe { CStr::from_ptr(self.0 as *const _) });
        text.ok_or(Errno(libc::EFAULT))?.to_str().map_err(|_| Errno(libc::EILSEQ))
    }
}

/// A system call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) number: c_long,
    pub(super) arguments: [Argument; 6],
    /// True if the C library makes the call by itself.
    pub(super) is_of_library: bool,
}

impl Call {
    /// # Safety
    ///
    /// The arguments must be valid for this system call.
    pub(super) unsafe fn new(number: c_long, arguments: [c_long; 6]) -> Self {
        Self { number, arguments: arguments.map(Argument), is_of_library: false }
    }

    /// Returns a call that does the same with these arguments.
    pub(super) fn like(self, number: c_long, given: &[Argument]) -> Self {
        let mut arguments = [Argument::ZERO; 6];
        arguments[..given.len()].copy_from_slice(given);
        Self { number, arguments, ..self }
    }

    /// Makes the call in the real system.
    pub(super) fn pass(self) -> Answer {
        // SAFETY: the arguments are valid for the call.
        match unsafe { raw(self.number, self.arguments.map(Argument::long)) } {
            error @ -4_095..0 => Err(Errno(-error as c_int)),
            result => Ok(result),
        }
    }
}

/// Returns a C structure in which every byte is zero.
pub(super) fn zeroed<T: Copy>() -> T {
    // SAFETY: this module's callers name only structures of numbers and raw pointers.
    unsafe { std::mem::zeroed() }
}
