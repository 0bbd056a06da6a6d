//! A timer that interrupts the tracer's wait for a thread, so that it can look at one that computes or sleeps in the kernel.
//!
//! The program gets no signal, and what it does never depends on the moment of a tick.

use std::marker::PhantomData;
use std::ptr::null_mut;

use libc::c_int;

/// The signal of the timer, which no program is known to use.
const TICK: c_int = 62;
/// The time between two ticks. A call that blocks without a stop costs this much real time before the tracer notices it.
pub(crate) const TICK_NS: u64 = 5_000_000;

/// Lets ticks interrupt the calls of the current thread for as long as it lives. At other times, `connect` and others would fail.
#[derive(Debug)]
pub(crate) struct Ticking(PhantomData<*const ()>);

impl Ticking {
    pub(crate) fn begin() -> Self {
        thread_local!(static TIMER: Timer = Timer::start());
        TIMER.with(|_| {});
        mask(libc::SIG_UNBLOCK);
        Self(PhantomData)
    }
}

impl Drop for Ticking {
    fn drop(&mut self) {
        mask(libc::SIG_BLOCK);
    }
}

fn mask(how: c_int) {
    let signals = 1_u64 << (TICK - 1);
    // SAFETY: the set has the given size, and is only read.
    unsafe { libc::syscall(libc::SYS_rt_sigprocmask, how, &raw const signals, 0, size_of::<u64>()) };
}

/// The timer of a thread.
struct Timer(libc::timer_t);

impl Timer {
    fn start() -> Self {
        extern "C" fn interrupt(_: c_int) {}
        let time = libc::timespec { tv_sec: 0, tv_nsec: TICK_NS as i64 };
        let times = libc::itimerspec { it_interval: time, it_value: time };
        // SAFETY: the structures are valid with zeros and outlive the calls. The handler does nothing.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = interrupt as extern "C" fn(c_int) as usize;
            libc::sigaction(TICK, &raw const action, null_mut());
            let mut event: libc::sigevent = std::mem::zeroed();
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, TICK);
            event.sigev_notify_thread_id = libc::gettid();
            let mut timer = null_mut();
            let created = libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer);
            assert_eq!(created, 0, "the tracer has no timer: {}", std::io::Error::last_os_error());
            libc::timer_settime(timer, 0, &raw const times, null_mut());
            Self(timer)
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        // SAFETY: this is the timer of `start`.
        unsafe { libc::timer_delete(self.0) };
    }
}
