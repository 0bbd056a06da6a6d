//! Preempts threads in a confined run after reads and writes, to expose races between critical sections.

use std::ffi::c_long;

use super::dispatch::WRITING_CALLS;
use super::threads::{NS_PER_MS, Thread, decide};

/// One in this many eligible system calls preempts its thread.
const CALLS_PER_PREEMPTION: u64 = 32;
/// The maximum time that a preempted thread is suspended, in milliseconds.
const PREEMPTION_MS_MAX: u64 = 3;

/// The system calls besides [`WRITING_CALLS`] that are preemption points. Others are excluded because libraries make
/// them only once per process, to probe kernel features.
const OTHER_CALLS: [c_long; 6] = [
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_pread64,
    libc::SYS_recvfrom,
    libc::SYS_renameat2,
    libc::SYS_unlinkat,
];

/// Randomly preempts the current thread after a simulated system call, as determined by the seed.
pub(super) fn after_call(thread: &Thread, number: c_long) {
    if !(WRITING_CALLS.contains(&number) || OTHER_CALLS.contains(&number)) || !thread.has_other_threads() {
        return;
    }
    let drawn = decide("host.preempt");
    if drawn.is_multiple_of(CALLS_PER_PREEMPTION) {
        thread.sleep(length_ms(drawn / CALLS_PER_PREEMPTION) * NS_PER_MS);
    }
}

/// Maps a random number to a preemption duration in milliseconds.
pub(super) fn length_ms(drawn: u64) -> u64 {
    1 + drawn % PREEMPTION_MS_MAX
}
