//! A periodic timer that interrupts the tracer's `waitpid`, so that it can check on a thread that is CPU-bound or
//! blocked in the kernel.
//!
//! The tracee receives no signal, and its behavior never depends on when a tick occurs.

use std::marker::PhantomData;
use std::ptr::null_mut;

use libc::c_int;

use super::signal_mask::{mask, signal_set};

/// The timer's signal number, which no known program uses.
pub(super) const TICK: c_int = 62;
/// The tick interval. Detecting that an untrapped syscall has blocked takes this much real time.
pub(crate) const TICK_NS: u64 = 5_000_000;

/// A guard that lets ticks interrupt the current thread's syscalls. Ticks are masked at other times, because they would
/// make calls such as `connect` fail.
#[derive(Debug)]
pub(crate) struct Ticking(PhantomData<*const ()>);

impl Ticking {
    pub(crate) fn begin() -> Self {
        thread_local!(static TIMER: Timer = Timer::start());
        TIMER.with(|_| {});
        mask(libc::SIG_UNBLOCK, signal_set(&[TICK]));
        Self(PhantomData)
    }
}

impl Drop for Ticking {
    fn drop(&mut self) {
        mask(libc::SIG_BLOCK, signal_set(&[TICK]));
    }
}

/// A per-thread tick timer.
struct Timer(libc::timer_t);

impl Timer {
    fn start() -> Self {
        extern "C" fn interrupt(_: c_int) {}
        let time = libc::timespec { tv_sec: 0, tv_nsec: TICK_NS as i64 };
        let times = libc::itimerspec { it_interval: time, it_value: time };
        // SAFETY: all zeros is valid for the structs, and they outlive the calls. The handler does nothing.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = interrupt as extern "C" fn(c_int) as usize;
            libc::sigaction(TICK, &raw const action, null_mut());
            let mut event: libc::sigevent = std::mem::zeroed();
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, TICK);
            event.sigev_notify_thread_id = libc::gettid();
            let mut timer = null_mut();
            let created = libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer);
            assert_eq!(created, 0, "cannot create the tracer's timer: {}", std::io::Error::last_os_error());
            libc::timer_settime(timer, 0, &raw const times, null_mut());
            Self(timer)
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        // SAFETY: this is the timer created in `start`.
        unsafe { libc::timer_delete(self.0) };
    }
}
