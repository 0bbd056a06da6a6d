//! Interposes libc's `syscall` function, which makes system calls by number.
//!
//! Rust's standard library uses it for futexes, and older versions of the `getrandom` crate use it for random numbers.

#![expect(clippy::cast_possible_truncation, reason = "arguments and results have the width of a register")]

use std::ffi::{c_int, c_long, c_uint};

use libc::{clockid_t, timespec};

use crate::simulated::{self, Clock};

use super::arch::enter_kernel;
use super::{clock_gettime, getrandom, real_clock_gettime, to_ns, to_timespec};

/// The largest errno value that a system call can return.
const ERRNO_MAX: c_long = 4_095;

/// Sets `errno` and returns -1, following the libc convention.
pub(super) fn fail(errno: c_int) -> c_int {
    // SAFETY: the C library returns the address of this thread's `errno`.
    unsafe { *libc::__errno_location() = errno };
    -1
}

/// Makes a system call. Returns -1 and sets `errno` if it fails.
///
/// # Safety
///
/// `arguments` must be valid for system call `number`.
pub(super) unsafe fn system_call(number: c_long, arguments: [c_long; 6]) -> c_long {
    // SAFETY: the caller passes valid arguments.
    let result = unsafe { raw(number, arguments) };
    if (-ERRNO_MAX..0).contains(&result) { fail(-result as c_int).into() } else { result }
}

/// Makes a raw system call. Returns the negated errno on failure.
///
/// # Safety
///
/// `arguments` must be valid for system call `number`.
pub(super) unsafe fn raw(number: c_long, arguments: [c_long; 6]) -> c_long {
    // SAFETY: the caller passes valid arguments.
    unsafe { enter_kernel(number, &arguments) }
}

/// Returns the address range of the stub through which this crate makes system calls. The seccomp filter exempts it.
#[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
pub(super) fn raw_range() -> std::ops::Range<usize> {
    let start = enter_kernel as *const () as usize;
    start..start + super::arch::ENTER_KERNEL_BYTES
}

/// Replaces libc's `syscall`, and either simulates the call or forwards it to the kernel.
// SAFETY: this symbol overrides a C function, and upholds its contract.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn syscall(number: c_long, mut arguments: ...) -> c_long {
    // SAFETY: like libc, this reads six arguments. Omitted ones hold arbitrary values from the saved registers or the
    // caller's stack frame, and the kernel ignores them.
    let [a, b, c, d, e, f] = std::array::from_fn(|_| unsafe { arguments.next_arg::<c_long>() });
    #[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
    // SAFETY: the arguments are the caller's.
    if let Some(result) = unsafe { super::confined::answer(number, [a, b, c, d, e, f]) } {
        return result;
    }
    if simulated::is_in_run() {
        match number {
            libc::SYS_getrandom => {
                // SAFETY: the caller passes valid syscall arguments, and the libc function takes the same ones.
                return unsafe { getrandom(a as *mut _, b as usize, c as c_uint) as c_long };
            }
            libc::SYS_clock_gettime => {
                // SAFETY: as above.
                return unsafe { clock_gettime(a as clockid_t, b as *mut _).into() };
            }
            libc::SYS_futex if d != 0 => {
                // SAFETY: as above, and the fourth argument is a pointer or ignored.
                return unsafe { wait([a, b, c, d, e, f]) };
            }
            _ => {}
        }
    }
    // SAFETY: the arguments are the caller's.
    unsafe { system_call(number, [a, b, c, d, e, f]) }
}

/// Performs a futex wait with a simulated deadline, converted to the kernel's real clock. On timeout, advances the
/// simulated clocks to the deadline, because the caller would otherwise wait again.
///
/// # Safety
///
/// The arguments must be valid for the `futex` system call, and the fourth must be a pointer.
unsafe fn wait(mut arguments: [c_long; 6]) -> c_long {
    let flags = arguments[1] as c_int;
    let (clock, id) = if flags & libc::FUTEX_CLOCK_REALTIME == 0 {
        (Clock::Monotonic, libc::CLOCK_MONOTONIC)
    } else {
        (Clock::Wall, libc::CLOCK_REALTIME)
    };
    let is_end = match flags & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => false,
        libc::FUTEX_WAIT_BITSET => true,
        // SAFETY: the arguments are the caller's. Other operations have no timeout, or are not used by Rust.
        _ => return unsafe { system_call(libc::SYS_futex, arguments) },
    };
    // SAFETY: for these operations, the fourth argument points to a `timespec`.
    let time_ns = to_ns(unsafe { (arguments[3] as *const timespec).read() });
    let length_ns = if is_end { time_ns.saturating_sub(simulated::peek(clock)).max(0) } else { time_ns };
    let mut end = to_timespec(0);
    if is_end {
        // SAFETY: `end` is a writable `timespec`.
        unsafe { real_clock_gettime(id, &raw mut end) };
        end = to_timespec(to_ns(end).saturating_add(length_ns));
        arguments[3] = (&raw const end) as c_long;
    }
    // SAFETY: the arguments are the caller's, except for the timeout, which outlives the call.
    let result = unsafe { raw(libc::SYS_futex, arguments) };
    if result == -c_long::from(libc::ETIMEDOUT) {
        simulated::pass(u64::try_from(length_ns).unwrap_or(0));
    }
    if result < 0 { fail(-result as c_int).into() } else { result }
}
