//! Types for an intercepted system call: its arguments, the memory that they point to, and its result.
//!
//! An [`Argument`] is a raw integer. A handler that has matched a [`Syscall`] by number knows from the man page which
//! memory is valid, and converts the argument to a slice or a [`Pointer`]. Only that conversion is unsafe, and its
//! result cannot outlive the argument.

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_long};
use std::io::{self, ErrorKind};
use std::marker::PhantomData;

use super::super::system_call::raw;

thread_local! {
    /// The real descriptor from which the current thread is reading.
    pub(super) static REAL_READ: Cell<Option<c_int>> = const { Cell::new(None) };
}

/// An errno value, such as `libc::ENOENT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Errno(pub(super) c_int);

/// The result of a system call.
pub(super) type SyscallResult = Result<c_long, Errno>;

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
            ErrorKind::InvalidFilename => libc::ENAMETOOLONG,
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

/// A plain-old-data C type, containing only numbers and raw pointers.
///
/// # Safety
///
/// Every bit pattern must be a valid value of the type.
pub(super) unsafe trait Pod: Copy {}

macro_rules! plain {
    ($($name:ty),*) => {
        // SAFETY: the types below have no references, enums or other fields with invalid values.
        $(unsafe impl Pod for $name {})*
    };
}

plain!(i32, u32, u64, [i32; 2], [libc::timespec; 2], libc::flock, libc::utsname);
plain!(libc::stat, libc::statx, libc::statfs, libc::timespec, libc::pollfd, libc::epoll_event);
plain!(libc::iovec, libc::msghdr, libc::addrinfo, libc::sigaction, libc::sigevent, libc::sigset_t);

/// A raw system call argument: an integer or an address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Argument(c_long);

impl Argument {
    pub(super) const ZERO: Self = Self(0);
    pub(super) const WORKING_DIRECTORY: Self = Self(libc::AT_FDCWD as c_long);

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

    /// Interprets the argument as a file offset or length. Negative values fail with `EINVAL`.
    pub(super) fn offset(self) -> Result<u64, Errno> {
        self.0.try_into().map_err(|_| Errno(libc::EINVAL))
    }

    pub(super) fn has(self, flags: c_int) -> bool {
        self.int() & flags != 0
    }

    /// Interprets the argument as a nullable pointer to a C structure.
    ///
    /// # Safety
    ///
    /// The address must be null, or valid for every read and write of a `T` made through the result.
    pub(super) unsafe fn pointer<T: Pod>(&self) -> Pointer<'_, T> {
        Pointer { address: self.0 as *mut T, argument: PhantomData }
    }

    /// Interprets the argument as an array, and returns a pointer to each element.
    ///
    /// # Safety
    ///
    /// Each of the `count` elements must meet the requirements of [`pointer`](Self::pointer).
    pub(super) unsafe fn array<T: Pod>(&self, count: usize) -> impl Iterator<Item = Pointer<'_, T>> + Clone {
        let first = self.0 as *mut T;
        // All elements of a null array are null.
        let step = usize::from(!first.is_null());
        (0..count)
            .map(move |index| Pointer { address: first.wrapping_add(step * index), argument: PhantomData })
    }

    /// # Safety
    ///
    /// The address must point to `length` readable bytes that do not change while the result lives.
    pub(super) unsafe fn bytes(&self, length: usize) -> &[u8] {
        // SAFETY: the caller guarantees that these bytes are readable.
        if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(self.0 as *const u8, length) } }
    }

    /// # Safety
    ///
    /// The address must point to `length` writable bytes that nothing else uses while the result lives.
    pub(super) unsafe fn buffer(&mut self, length: usize) -> &mut [u8] {
        if length == 0 {
            return &mut [];
        }
        // SAFETY: the caller guarantees exclusive access to these bytes.
        unsafe { std::slice::from_raw_parts_mut(self.0 as *mut u8, length) }
    }

    /// # Safety
    ///
    /// The address must be null, or point to a NUL-terminated string that does not change while the result lives.
    pub(super) unsafe fn text(&self) -> Result<&str, Errno> {
        // SAFETY: the caller guarantees a valid C string.
        let text = (self.0 != 0).then(|| unsafe { CStr::from_ptr(self.0 as *const _) });
        text.ok_or(Errno(libc::EFAULT))?.to_str().map_err(|_| Errno(libc::EILSEQ))
    }
}

/// A nullable pointer to a C structure that was passed to a system call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pointer<'a, T> {
    address: *mut T,
    argument: PhantomData<&'a Argument>,
}

impl<T: Pod> Pointer<'_, T> {
    /// Reads the structure, or returns `None` if the pointer is null.
    pub(super) fn read(self) -> Option<T> {
        // SAFETY: the pointer's creator guaranteed a readable `T`, and every bit pattern is a valid `T`.
        (!self.address.is_null()).then(|| unsafe { self.address.read_unaligned() })
    }

    /// Writes `value` through the pointer, unless the pointer is null.
    pub(super) fn write(self, value: T) {
        if !self.address.is_null() {
            // SAFETY: the pointer's creator guaranteed that it is valid for writing a `T`.
            unsafe { self.address.write_unaligned(value) }
        }
    }
}

/// A system call whose pointer arguments are valid, as its man page requires, for the lifetime of this value.
#[derive(Debug)]
pub(super) struct Syscall {
    number: c_long,
    arguments: [Argument; 6],
    /// True if libc issued the system call internally.
    pub(super) is_of_library: bool,
}

impl Syscall {
    /// # Safety
    ///
    /// `arguments` must remain valid for system call `number` for the lifetime of the returned value.
    pub(super) unsafe fn new(number: c_long, arguments: [c_long; 6]) -> Self {
        Self { number, arguments: arguments.map(Argument), is_of_library: false }
    }

    pub(super) fn number(&self) -> c_long {
        self.number
    }

    pub(super) fn arguments(&self) -> [Argument; 6] {
        self.arguments
    }

    /// Builds a different system call on behalf of the same caller. Omitted arguments are zero.
    ///
    /// # Safety
    ///
    /// As for [`new`](Self::new).
    pub(super) unsafe fn like(&self, number: c_long, given: &[Argument]) -> Self {
        let mut arguments = [Argument::ZERO; 6];
        arguments[..given.len()].copy_from_slice(given);
        Self { number, arguments, is_of_library: self.is_of_library }
    }

    /// Passes the system call through to the real kernel.
    pub(super) fn pass(&self) -> SyscallResult {
        let reads = [libc::SYS_read, libc::SYS_readv, libc::SYS_recvfrom, libc::SYS_recvmsg];
        REAL_READ.set(reads.contains(&self.number).then(|| self.arguments[0].int()));
        // SAFETY: the arguments are valid for the call.
        let result = unsafe { raw(self.number, self.arguments.map(Argument::long)) };
        REAL_READ.set(None);
        match result {
            error @ -4_095..0 => Err(Errno(-error as c_int)),
            result => Ok(result),
        }
    }
}

/// Returns a zero-initialized C structure.
pub(super) fn zeroed<T: Pod>() -> T {
    // SAFETY: every bit pattern is a valid `T`.
    unsafe { std::mem::zeroed() }
}
