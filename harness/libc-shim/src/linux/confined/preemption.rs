//! Interrupts the threads of a confined run after they have read or written, so that races between two critical sections happen.

use std::ffi::c_long;

use super::answers::WRITING_CALLS;
use super::threads::{NS_PER_MS, Thread, decide};

/// One in so many calls interrupts its thread.
const CALLS_PER_INTERRUPTION: u64 = 32;
/// The longest interruption, in milliseconds.
const INTERRUPTION_MS_MAX: u64 = 3;

/// The calls beside [`WRITING_CALLS`] that may interrupt. Libraries make others only once in a program, to see what the kernel has.
const OTHER_CALLS: [c_long; 6] = [
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_pread64,
    libc::SYS_recvfrom,
    libc::SYS_renameat2,
    libc::SYS_unlinkat,
];

/// Lets the seed decide whether the current thread is interrupted after a simulated call.
pub(super) fn after_call(thread: &Thread, number: c_long) {
    if !(WRITING_CALLS.contains(&number) || OTHER_CALLS.contains(&number)) || !thread.has_rivals() {
        return;
    }
    let drawn = decide("host.preempt");
    if drawn.is_multiple_of(CALLS_PER_INTERRUPTION) {
        thread.sleep(length_ms(drawn / CALLS_PER_INTERRUPTION) * NS_PER_MS);
    }
}

/// Returns the length of an interruption for a random number.
pub(super) fn length_ms(drawn: u64) -> u64 {
    1 + drawn % INTERRUPTION_MS_MAX
}
