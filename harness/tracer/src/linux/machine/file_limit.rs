//! Shows programs the same limit on open files on every host. Servers size their tables by it, so it changes their runs.
//!
//! The host may allow fewer files. A process then has the host's hard limit, and reads it back as [`SHOWN`].

use std::io;
use std::ptr::null;

use crate::linux::threads::thread::{Handling, Thread};
use crate::linux::tracing::memory::Address;

/// The soft and hard limit that programs start with. Some databases refuse to start with less.
const SHOWN: u64 = 65_536;
/// Linux's default for `fs.nr_open`, above which no process can raise its open file limit.
pub(crate) const NR_OPEN: u64 = 1 << 20;

/// Returns the limit that the kernel enforces in place of [`SHOWN`].
pub(super) fn real() -> u64 {
    exchange(0, None).map_or(SHOWN, |[_, hard]| hard.min(SHOWN))
}

/// Handles a syscall that reads or sets the limit. A request for more than [`SHOWN`] succeeds, and gets that much.
pub(crate) fn handle(thread: &Thread, new: Address, old: Address) -> Handling {
    let wanted: Option<[u64; 2]> = if new.is_null() { None } else { Some(thread.memory().read_words(new)?) };
    if wanted.is_some_and(|[soft, hard]| soft.max(hard) > NR_OPEN) {
        return Ok(thread.fail(libc::EPERM));
    }
    let real = real();
    match exchange(thread.process, wanted.map(|limits| limits.map(|limit| limit.min(real)))) {
        Ok(_) if old.is_null() => {}
        Ok(limits) => thread
            .memory()
            .write_words(old, &limits.map(|limit| if limit == real { SHOWN } else { limit }))?,
        Err(error) => return Ok(thread.fail(error.raw_os_error().unwrap_or(libc::EPERM))),
    }
    Ok(thread.skip(0))
}

/// Returns the soft and hard limit of a process, and replaces them if `new` is given.
fn exchange(process: libc::pid_t, new: Option<[u64; 2]>) -> io::Result<[u64; 2]> {
    let (place, mut old) = (new.as_ref().map_or(null(), |new| new.as_ptr()), [0_u64; 2]);
    // SAFETY: both arrays have the layout of an `rlimit`, and outlive the call.
    let result =
        unsafe { libc::syscall(libc::SYS_prlimit64, process, libc::RLIMIT_NOFILE, place, old.as_mut_ptr()) };
    if result == 0 { Ok(old) } else { Err(io::Error::last_os_error()) }
}
