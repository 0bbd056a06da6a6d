//! Interposed libc functions. They return simulated results on a run's threads, and call the original on all other
//! threads.
//!
//! They may be called before `main`, in signal handlers and during thread teardown, so they neither allocate nor lock.

#![expect(clippy::cast_possible_truncation, reason = "results of system calls have the width of a register")]

mod arch;
#[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
pub(crate) mod confined;
mod original;
mod system_call;

use std::ffi::{CStr, c_int, c_long, c_uint, c_void};

use libc::{clockid_t, size_t, ssize_t, timespec, timeval, timezone};

use crate::NotSimulated;
use crate::simulated::{self, Clock};

#[cfg(not(all(target_env = "gnu", not(target_feature = "crt-static"))))]
pub(crate) use crate::unconfined as confined;

use original::{CLOCK_GETTIME, CLOCK_NANOSLEEP, GETENTROPY, GETRANDOM, NANOSLEEP};
use system_call::{fail, system_call};

/// A human-readable summary of what is and is not simulated on this platform.
pub const COVERAGE: &str = "\
Simulated on a run's thread: system randomness (HashMap order, rand, getrandom, \
uuid) and the clocks (Instant, SystemTime, sleep). With glibc, also the files, sockets and threads of nodes on Squall's hosts.
Not simulated: clocks and random numbers that bypass libc (rustix, Go, assembly); \
the CPU timestamp counter (rdtsc); addresses used as keys or for ordering; process IDs; \
an allocator that reads the clock and so advances it, such as mimalloc (Instant then differs by less than a microsecond); \
kernel timeouts (a tokio runtime on a run's thread needs a paused clock).";

const NS_PER_S: i64 = 1_000_000_000;

fn to_timespec(ns: i64) -> timespec {
    timespec { tv_sec: ns.div_euclid(NS_PER_S), tv_nsec: ns.rem_euclid(NS_PER_S) }
}

fn to_ns(time: timespec) -> i64 {
    time.tv_sec.saturating_mul(NS_PER_S).saturating_add(time.tv_nsec)
}

/// Returns the simulated clock for a libc clock ID. CPU-time clocks are not simulated.
fn simulated_clock(clock: clockid_t) -> Option<Clock> {
    match clock {
        _ if !simulated::is_in_run() => None,
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => Some(Clock::Wall),
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_BOOTTIME => Some(Clock::Monotonic),
        _ => None,
    }
}

/// Sleeps in simulated time. A node's thread yields to the scheduler; any other thread just advances the clocks.
fn sleep(length_ns: i64) {
    let length_ns = u64::try_from(length_ns).unwrap_or(0);
    #[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
    if confined::sleep(length_ns) {
        return;
    }
    simulated::pass(length_ns);
}

/// Fills a buffer with the run's deterministic random bytes.
///
/// # Safety
///
/// `buffer` must be valid for writing `length` bytes.
unsafe fn fill(buffer: *mut u8, length: usize) {
    let mut written = 0;
    while written < length {
        let word = simulated::next_word().to_le_bytes();
        let count = word.len().min(length - written);
        // SAFETY: `written + count` is at most `length`, and `count` is at most the length of `word`.
        unsafe { std::ptr::copy_nonoverlapping(word.as_ptr(), buffer.add(written), count) };
        written += count;
    }
}

// SAFETY: this symbol overrides a C function with the same signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: size_t, flags: c_uint) -> ssize_t {
    if simulated::is_in_run() {
        // SAFETY: the caller of `getrandom` passes a buffer of `length` bytes.
        unsafe { fill(buffer.cast(), length) };
        return length.cast_signed();
    }
    match GETRANDOM.get() {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        Some(original) => unsafe { original(buffer, length, flags) },
        // SAFETY: as above; the system call has the same arguments.
        None => unsafe {
            system_call(libc::SYS_getrandom, [buffer as c_long, length as c_long, flags.into(), 0, 0, 0])
                as ssize_t
        },
    }
}

// SAFETY: this symbol overrides a C function with the same signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn getentropy(buffer: *mut c_void, length: size_t) -> c_int {
    if !simulated::is_in_run()
        && let Some(original) = GETENTROPY.get()
    {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        return unsafe { original(buffer, length) };
    }
    if length > 256 {
        return fail(libc::EIO);
    }
    // SAFETY: the caller of `getentropy` passes a buffer of this length. Requests of up to 256 bytes are never short.
    if unsafe { getrandom(buffer, length, 0) } == length.cast_signed() { 0 } else { -1 }
}

// SAFETY: this symbol overrides a C function with the same signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    if let Some(clock) = simulated_clock(clock) {
        #[cfg(all(target_env = "gnu", not(target_feature = "crt-static")))]
        if clock == Clock::Monotonic {
            confined::before_clock_read();
        }
        // SAFETY: the caller of `clock_gettime` passes a writable `timespec`.
        unsafe { time.write(to_timespec(simulated::read(clock))) };
        return 0;
    }
    // SAFETY: as above.
    unsafe { real_clock_gettime(clock, time) }
}

/// Reads a real system clock.
///
/// # Safety
///
/// `time` must be valid for writing.
unsafe fn real_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    match CLOCK_GETTIME.get() {
        // SAFETY: the caller passes a writable `timespec`.
        Some(original) => unsafe { original(clock, time) },
        // SAFETY: as above; the system call has the same arguments.
        None => unsafe {
            system_call(libc::SYS_clock_gettime, [clock.into(), time as c_long, 0, 0, 0, 0]) as c_int
        },
    }
}

// SAFETY: this symbol overrides a C function with the same signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(time: *mut timeval, zone: *mut timezone) -> c_int {
    let mut now = to_timespec(0);
    // SAFETY: `now` is a writable `timespec`.
    if unsafe { clock_gettime(libc::CLOCK_REALTIME, &raw mut now) } != 0 {
        return -1;
    }
    if !time.is_null() {
        // SAFETY: the caller of `gettimeofday` passes a writable `timeval` or null.
        unsafe { time.write(timeval { tv_sec: now.tv_sec, tv_usec: now.tv_nsec / 1_000 }) };
    }
    if !zone.is_null() {
        // SAFETY: the caller passes a writable `timezone` or null. libc also writes zeros.
        unsafe { zone.write_bytes(0, 1) };
    }
    0
}

// SAFETY: this symbol overrides a C function with the same signature and contract. `time_t` is 64 bits wide here.
#[unsafe(no_mangle)]
unsafe extern "C" fn time(time: *mut i64) -> i64 {
    let mut now = to_timespec(0);
    // SAFETY: `now` is a writable `timespec`. libc also reads the coarse clock, which never fails.
    unsafe { clock_gettime(libc::CLOCK_REALTIME_COARSE, &raw mut now) };
    if !time.is_null() {
        // SAFETY: the caller of `time` passes a writable `time_t` or null.
        unsafe { time.write(now.tv_sec) };
    }
    now.tv_sec
}

// SAFETY: this symbol overrides a C function with the same signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(length: *const timespec, rest: *mut timespec) -> c_int {
    if simulated::is_in_run() {
        // SAFETY: the caller of `nanosleep` passes a valid duration.
        sleep(to_ns(unsafe { length.read() }));
        return 0;
    }
    match NANOSLEEP.get() {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        Some(original) => unsafe { original(length, rest) },
        // SAFETY: as above; the system call has the same arguments.
        None => unsafe {
            system_call(libc::SYS_nanosleep, [length as c_long, rest as c_long, 0, 0, 0, 0]) as c_int
        },
    }
}

// SAFETY: this symbol overrides a C function with the same signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: clockid_t,
    flags: c_int,
    time: *const timespec,
    rest: *mut timespec,
) -> c_int {
    if let Some(clock) = simulated_clock(clock) {
        // SAFETY: the caller of `clock_nanosleep` passes a valid duration or deadline.
        let time_ns = to_ns(unsafe { time.read() });
        let is_end = flags & libc::TIMER_ABSTIME != 0;
        let length_ns = if is_end { time_ns.saturating_sub(simulated::peek(clock)) } else { time_ns };
        sleep(length_ns);
        return 0;
    }
    match CLOCK_NANOSLEEP.get() {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        Some(original) => unsafe { original(clock, flags, time, rest) },
        None => {
            let arguments = [clock.into(), flags.into(), time as c_long, rest as c_long, 0, 0];
            // SAFETY: as above. Unlike the other functions here, this one returns the error number.
            unsafe { system_call::raw(libc::SYS_clock_nanosleep, arguments) }.wrapping_neg() as c_int
        }
    }
}

/// Checks that the program is linked to the interposed functions. The current thread must belong to a run.
#[expect(clippy::disallowed_methods, reason = "the check reads the clock as the software under test does")]
pub(crate) fn self_check() -> Result<(), NotSimulated> {
    let linking = |function| Err(NotSimulated::Linking { function });
    let before = std::time::Instant::now();
    if before.elapsed().as_nanos() != u128::from(simulated::CLOCK_READ_NS) {
        return linking("clock_gettime");
    }
    if cfg!(all(target_feature = "crt-static", target_env = "musl")) {
        return Ok(()); // A static executable does not look up symbols at run time.
    }
    // Shared libraries and the `getrandom` crate look up functions by name, and get the first definition. With a static
    // glibc they find none, and read /dev/urandom instead.
    let functions: [(&'static CStr, *const ()); 8] = [
        (c"getrandom", getrandom as *const ()),
        (c"getentropy", getentropy as *const ()),
        (c"syscall", system_call::syscall as *const ()),
        (c"clock_gettime", clock_gettime as *const ()),
        (c"gettimeofday", gettimeofday as *const ()),
        (c"time", time as *const ()),
        (c"nanosleep", nanosleep as *const ()),
        (c"clock_nanosleep", clock_nanosleep as *const ()),
    ];
    for (name, address) in functions {
        // SAFETY: `name` is NUL-terminated.
        let first = unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) };
        if first.cast_const().cast() != address {
            return linking(name.to_str().expect("a name of ASCII letters"));
        }
    }
    Ok(())
}
