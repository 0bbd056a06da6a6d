//! A system call of the software under test: its arguments, the memory behind them, and its result.
//!
//! An [`Argument`] is only a number. The code that knows the number of a [`Call`] also knows which memory its manual promises, and
//! turns the argument into a slice or a [`Pointer`]. That one step is unsafe, and its result cannot outlive the argument.

use std::ffi::{CStr, c_int, c_long};
use std::io::{self, ErrorKind};
use std::marker::PhantomData;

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

/// A C type that consists of numbers and raw pointers.
///
/// # Safety
///
/// Any bytes must be a valid value of the type.
pub(super) unsafe trait Plain: Copy {}

macro_rules! plain {
    ($($name:ty),*) => {
        // SAFETY: the types below have no references, enums or other fields with invalid values.
        $(unsafe impl Plain for $name {})*
    };
}

plain!(i16, i32, u32, u64, [i32; 2]);
plain!(libc::stat, libc::statx, libc::statfs, libc::timespec, libc::pollfd, libc::epoll_event);
plain!(libc::iovec, libc::msghdr, libc::addrinfo, libc::sigaction, libc::sigset_t);

/// An argument of a system call: a number, or an address.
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

    /// Returns a place in a file, or a length.
    pub(super) fn offset(self) -> Result<u64, Errno> {
        self.0.try_into().map_err(|_| Errno(libc::EINVAL))
    }

    pub(super) fn has(self, flags: c_int) -> bool {
        self.int() & flags != 0
    }

    /// Returns the place of a C structure at this address, which may be null.
    ///
    /// # Safety
    ///
    /// Unless the address is null, it must be valid for those reads and writes of a `T` that are made through the result.
    pub(super) unsafe fn pointer<T: Plain>(&self) -> Pointer<'_, T> {
        Pointer { address: self.0 as *mut T, argument: PhantomData }
    }

    /// Returns the places of the elements of an array at this address.
    ///
    /// # Safety
    ///
    /// As for [`pointer`](Self::pointer), for each of `count` elements.
    pub(super) unsafe fn array<T: Plain>(
        &self,
        count: usize,
    ) -> impl Iterator<Item = Pointer<'_, T>> + Clone {
        let first = self.0 as *mut T;
        // All elements of a null array are null.
        let step = usize::from(!first.is_null());
        (0..count)
            .map(move |index| Pointer { address: first.wrapping_add(step * index), argument: PhantomData })
    }

    /// # Safety
    ///
    /// This many bytes at the address must be readable, and must not change while the result lives.
    pub(super) unsafe fn bytes(&self, length: usize) -> &[u8] {
        // SAFETY: the caller promises these bytes.
        if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(self.0 as *const u8, length) } }
    }

    /// # Safety
    ///
    /// This many bytes at the address must be writable, and nothing else may use them while the result lives.
    pub(super) unsafe fn buffer(&mut self, length: usize) -> &mut [u8] {
        if length == 0 {
            return &mut [];
        }
        // SAFETY: the caller promises these bytes.
        unsafe { std::slice::from_raw_parts_mut(self.0 as *mut u8, length) }
    }

    /// # Safety
    ///
    /// The address must be null, or that of a text which ends with a zero and does not change while the result lives.
    pub(super) unsafe fn text(&self) -> Result<&str, Errno> {
        // SAFETY: the caller promises this text.
        let text = (self.0 != 0).then(|| unsafe { CStr::from_ptr(self.0 as *const _) });
        text.ok_or(Errno(libc::EFAULT))?.to_str().map_err(|_| Errno(libc::EILSEQ))
    }
}

/// The place of a C structure that the caller of a system call has passed, or null.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pointer<'a, T> {
    address: *mut T,
    argument: PhantomData<&'a Argument>,
}

impl<T: Plain> Pointer<'_, T> {
    /// Reads the structure; `None` at the null address.
    pub(super) fn read(self) -> Option<T> {
        // SAFETY: the creator of the pointer has promised a `T` there, and any bytes are one.
        (!self.address.is_null()).then(|| unsafe { self.address.read_unaligned() })
    }

    /// Writes the structure, unless the address is null.
    pub(super) fn write(self, value: T) {
        if !self.address.is_null() {
            // SAFETY: the creator of the pointer has promised room for a `T` there.
            unsafe { self.address.write_unaligned(value) }
        }
    }
}

/// A system call whose arguments are valid: the memory that its manual describes is there for as long as this value lives.
#[derive(Debug)]
pub(super) struct Call {
    number: c_long,
    arguments: [Argument; 6],
    /// True if the C library makes the call by itself.
    pub(super) is_of_library: bool,
}

impl Call {
    /// # Safety
    ///
    /// The arguments must be valid for this system call while the result lives.
    pub(super) unsafe fn new(number: c_long, arguments: [c_long; 6]) -> Self {
        Self { number, arguments: arguments.map(Argument), is_of_library: false }
    }

    pub(super) fn number(&self) -> c_long {
        self.number
    }

    pub(super) fn arguments(&self) -> [Argument; 6] {
        self.arguments
    }

    /// Returns another call of the same caller. The arguments that are not given are zero.
    ///
    /// # Safety
    ///
    /// As for [`new`](Self::new).
    pub(super) unsafe fn like(&self, number: c_long, given: &[Argument]) -> Self {
        let mut arguments = [Argument::ZERO; 6];
        arguments[..given.len()].copy_from_slice(given);
        Self { number, arguments, is_of_library: self.is_of_library }
    }

    /// Makes the call in the real system.
    pub(super) fn pass(&self) -> Answer {
        // SAFETY: the arguments are valid for the call.
        match unsafe { raw(self.number, self.arguments.map(Argument::long)) } {
            error @ -4_095..0 => Err(Errno(-error as c_int)),
            result => Ok(result),
        }
    }
}

/// Returns a C structure in which every byte is zero.
pub(super) fn zeroed<T: Plain>() -> T {
    // SAFETY: any bytes are a `T`.
    unsafe { std::mem::zeroed() }
}
