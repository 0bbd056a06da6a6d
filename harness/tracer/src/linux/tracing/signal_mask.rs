//! The signal mask of the tracer's own threads, set without libc, which hides two signals and may be intercepted.

use libc::c_int;

/// Returns the kernel's form of a set of signals.
pub(crate) const fn signal_set(signals: &[c_int]) -> u64 {
    match signals {
        [] => 0,
        [first, rest @ ..] => 1 << (*first - 1) | signal_set(rest),
    }
}

/// Changes the current thread's mask as `sigprocmask` does. Returns the set that was blocked before.
pub(crate) fn mask(how: c_int, signals: u64) -> u64 {
    let mut blocked = 0_u64;
    // SAFETY: both sets have the given size.
    unsafe {
        libc::syscall(libc::SYS_rt_sigprocmask, how, &raw const signals, &raw mut blocked, size_of::<u64>())
    };
    blocked
}
