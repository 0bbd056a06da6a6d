//! Access to tracee memory. A program can pass any address, so every access can fail.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use libc::{c_void, iovec, pid_t};

const NS_PER_S: u64 = 1_000_000_000;

/// An address in a tracee. It is not valid in the tracer's address space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Address(pub(crate) u64);

impl Address {
    pub(crate) const NULL: Self = Self(0);

    pub(crate) fn is_null(self) -> bool {
        self == Self::NULL
    }

    /// Returns this address plus `bytes`, wrapping on overflow.
    pub(crate) fn plus(self, bytes: u64) -> Self {
        Self(self.0.wrapping_add(bytes))
    }
}

/// A byte range in tracee memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Buffer {
    pub(crate) address: Address,
    pub(crate) length: u64,
}

/// An invalid access to tracee memory. Linux reports this as `EFAULT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BadAddress;

impl From<BadAddress> for io::Error {
    fn from(_: BadAddress) -> Self {
        Self::from_raw_os_error(libc::EFAULT)
    }
}

/// The unit of the sub-second field in a time struct.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeUnit {
    /// Nanoseconds, as in `timespec`.
    Nanoseconds,
    /// Microseconds, as in `timeval`.
    Microseconds,
}

impl TimeUnit {
    fn ns(self) -> u64 {
        match self {
            Self::Nanoseconds => 1,
            Self::Microseconds => 1_000,
        }
    }
}

/// A handle to a traced thread's address space.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Memory(pid_t);

impl Memory {
    pub(crate) fn of(thread: pid_t) -> Self {
        Self(thread)
    }

    /// Reads up to `length` bytes, stopping at the first unreadable one.
    pub(crate) fn read_available(self, address: Address, length: u64) -> Vec<u8> {
        if length == 0 {
            return Vec::new();
        }
        let mut bytes = vec![0_u8; length as usize];
        let count = self.fill(address, &mut bytes);
        bytes.truncate(count);
        bytes
    }

    pub(crate) fn read_into(self, address: Address, room: &mut [u8]) -> Result<(), BadAddress> {
        if self.fill(address, room) == room.len() { Ok(()) } else { Err(BadAddress) }
    }

    /// Reads into `bytes` and returns the number of bytes read.
    fn fill(self, address: Address, bytes: &mut [u8]) -> usize {
        let local = iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        let remote = iovec { iov_base: address.0 as *mut c_void, iov_len: bytes.len() };
        // SAFETY: `local` describes a valid slice, and the kernel validates the remote address.
        let count = unsafe { libc::process_vm_readv(self.0, &raw const local, 1, &raw const remote, 1, 0) };
        usize::try_from(count).unwrap_or(0)
    }

    pub(crate) fn read(self, address: Address, length: u64) -> Result<Vec<u8>, BadAddress> {
        let bytes = self.read_available(address, length);
        if bytes.len() as u64 == length { Ok(bytes) } else { Err(BadAddress) }
    }

    /// Reads an array of 64-bit words.
    pub(crate) fn read_words<const N: usize>(self, address: Address) -> Result<[u64; N], BadAddress> {
        let bytes = self.read(address, 8 * N as u64)?;
        let (words, _) = bytes.as_chunks();
        Ok(std::array::from_fn(|index| u64::from_ne_bytes(words[index])))
    }

    pub(crate) fn read_u32(self, address: Address) -> Result<u32, BadAddress> {
        let bytes = self.read_available(address, 4);
        bytes.try_into().map(u32::from_ne_bytes).map_err(|_| BadAddress)
    }

    /// Reads a NUL-terminated string of at most `PATH_MAX` bytes.
    pub(crate) fn read_text(self, address: Address) -> Result<Vec<u8>, BadAddress> {
        let mut bytes = self.read_available(address, libc::PATH_MAX as u64);
        let length = bytes.iter().position(|byte| *byte == 0).ok_or(BadAddress)?;
        bytes.truncate(length);
        Ok(bytes)
    }

    /// Reads a `timespec` or `timeval` as nanoseconds. Negative times are clamped to 0.
    pub(crate) fn read_time(self, address: Address, unit: TimeUnit) -> Result<u64, BadAddress> {
        let [seconds, fraction] = self.read_words(address)?;
        if seconds.cast_signed() < 0 {
            return Ok(0);
        }
        Ok(seconds.saturating_mul(NS_PER_S).saturating_add(fraction.saturating_mul(unit.ns())))
    }

    /// Writes to tracee memory, respecting page protections.
    pub(crate) fn write(self, address: Address, bytes: &[u8]) -> Result<(), BadAddress> {
        if bytes.is_empty() {
            return Ok(());
        }
        let local = iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
        let remote = iovec { iov_base: address.0 as *mut c_void, iov_len: bytes.len() };
        // SAFETY: `local` is only read, and the kernel validates the remote address.
        let count = unsafe { libc::process_vm_writev(self.0, &raw const local, 1, &raw const remote, 1, 0) };
        if usize::try_from(count) == Ok(bytes.len()) { Ok(()) } else { Err(BadAddress) }
    }

    pub(crate) fn write_words(self, address: Address, words: &[u64]) -> Result<(), BadAddress> {
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        self.write(address, &bytes)
    }

    /// Writes a time as a `timespec` or `timeval`.
    pub(crate) fn write_time(self, address: Address, time_ns: u64, unit: TimeUnit) -> Result<(), BadAddress> {
        self.write_words(address, &[time_ns / NS_PER_S, time_ns % NS_PER_S / unit.ns()])
    }

    /// Writes to tracee memory regardless of page protections, for patching code.
    pub(crate) fn write_code(self, address: Address, bytes: &[u8]) -> io::Result<()> {
        let memory = File::options().write(true).open(format!("/proc/{}/mem", self.0))?;
        memory.write_all_at(bytes, address.0)
    }
}
