//! Makes the CPU's time stamp counter trap in the tracer as it does in its tracees, because that makes stops cheaper.
//!
//! On x86-64, the kernel writes a control register whenever it switches between threads that differ in this setting. In a
//! virtual machine, the two writes can cost more than the rest of a stop.
//!
//! The tracer itself may still read the counter, for example when its allocator asks for the time. That raises `SIGSEGV`,
//! whose handler lifts the trap until the next wait. The process would end if that happened in another handler that
//! blocks `SIGSEGV`, or if a second signal overflowed the alternate stack. Other signals therefore wait for the trap's end.

use std::cell::Cell;
use std::marker::PhantomData;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use libc::{c_int, c_void, siginfo_t};

use super::signal_mask::{mask, signal_set};
use super::ticker::TICK;

type Handler = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// The action that `SIGSEGV` had before, which still gets every other fault.
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();

/// The signals that cannot wait: faults, the two that libc reserves for its threads, and ticks.
const URGENT: u64 = signal_set(&[
    libc::SIGSEGV,
    libc::SIGBUS,
    libc::SIGILL,
    libc::SIGFPE,
    libc::SIGTRAP,
    libc::SIGSYS,
    32,
    33,
    TICK,
]);

thread_local! {
    static STATE: Cell<State> = const { Cell::new(State::Readable) };
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Readable,
    Trapping,
    /// The thread has a guard, but has needed the counter since its last wait.
    Lifted,
}

/// A guard during which the counter traps in the current thread. New threads and processes would inherit that, so the
/// thread must start none.
#[derive(Debug)]
pub(crate) struct CounterTrap {
    /// The signals that only this guard blocks.
    deferred: u64,
    thread: PhantomData<*const ()>,
}

impl CounterTrap {
    /// Returns `None` if a trap would gain nothing, or would not reach the handler.
    pub(crate) fn begin() -> Option<Self> {
        if !cfg!(target_arch = "x86_64") || !install_handler() {
            return None;
        }
        let blocked = mask(libc::SIG_BLOCK, !URGENT);
        let guard = Self { deferred: !URGENT & !blocked, thread: PhantomData };
        (blocked & signal_set(&[libc::SIGSEGV]) == 0).then(|| {
            enter(State::Trapping);
            guard
        })
    }
}

impl Drop for CounterTrap {
    fn drop(&mut self) {
        enter(State::Readable);
        mask(libc::SIG_UNBLOCK, self.deferred);
    }
}

/// Restores a trap that the handler has lifted.
pub(crate) fn renew_trap() {
    if STATE.get() == State::Lifted {
        enter(State::Trapping);
    }
}

fn enter(state: State) {
    let mode = if state == State::Trapping { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: the call takes no pointers. If it fails, the counter stays readable, which only costs time.
    unsafe { libc::prctl(libc::PR_SET_TSC, mode as libc::c_ulong) };
    STATE.set(state);
}

/// Installs the handler once. Returns false if the process has replaced it since.
fn install_handler() -> bool {
    let handler = on_fault as Handler as usize;
    // SAFETY: all zeros is valid for the structs, they outlive the calls, and the handler matches its flags.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        PREVIOUS.get_or_init(|| {
            let mut previous = action;
            // A stack overflow can only be reported on the alternate stack.
            (action.sa_sigaction, action.sa_flags) = (handler, libc::SA_SIGINFO | libc::SA_ONSTACK);
            libc::sigaddset(&raw mut action.sa_mask, TICK);
            libc::sigaction(libc::SIGSEGV, &raw const action, &raw mut previous);
            previous
        });
        libc::sigaction(libc::SIGSEGV, null(), &raw mut action);
        action.sa_sigaction == handler
    }
}

/// Lifts the trap and lets the instruction run again. If it then faults again, the counter was not the cause.
extern "C" fn on_fault(signal: c_int, details: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes valid details, and the previous handler is called as its flags demand.
    unsafe {
        if STATE.get() == State::Trapping && (*details).si_code == libc::SI_KERNEL {
            return enter(State::Lifted);
        }
        let Some(previous) = PREVIOUS.get() else { return };
        if previous.sa_flags & libc::SA_SIGINFO != 0 && previous.sa_sigaction > libc::SIG_IGN {
            std::mem::transmute::<usize, Handler>(previous.sa_sigaction)(signal, details, context);
        } else {
            libc::sigaction(signal, previous, null_mut());
            libc::raise(signal);
        }
    }
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use std::arch::x86_64::_rdtsc;
    use std::hint::black_box;
    use std::os::unix::process::ExitStatusExt;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::linux::tracing::ticker::Ticking;

    fn is_trapping() -> bool {
        let mut mode: c_int = 0;
        // SAFETY: the kernel writes one integer.
        unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) };
        mode == libc::PR_TSC_SIGSEGV
    }

    #[test]
    fn the_tracer_can_read_the_counter_and_the_trap_ends_with_its_guard() {
        let trap = CounterTrap::begin();
        assert!(is_trapping());
        // SAFETY: the instruction has no operands.
        assert!(unsafe { _rdtsc() } > 0 && !is_trapping());
        renew_trap();
        assert!(is_trapping());
        drop(trap);
        renew_trap();
        assert!(!is_trapping());
    }

    /// A profiler's handler may read the clock while it blocks every signal.
    #[test]
    fn other_handlers_run_after_the_trap() {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        extern "C" fn read_counter(_: c_int) {
            // SAFETY: the instruction has no operands.
            COUNT.store(unsafe { _rdtsc() }, Ordering::Relaxed);
        }
        let trap = CounterTrap::begin().expect("a trap");
        // SAFETY: all zeros is valid for the action, and its handler only stores a number.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = read_counter as extern "C" fn(c_int) as usize;
            libc::sigfillset(&raw mut action.sa_mask);
            libc::sigaction(libc::SIGPROF, &raw const action, null_mut());
            libc::raise(libc::SIGPROF);
        }
        drop(trap);
        assert!(COUNT.load(Ordering::Relaxed) > 0);
    }

    /// An alternate stack is only guaranteed to have room for one signal.
    #[test]
    fn no_tick_overflows_the_stack_of_the_handler() {
        // SAFETY: the stack is never freed, and the instruction has no operands.
        unsafe {
            let frame_bytes = (libc::getauxval(libc::AT_MINSIGSTKSZ) as usize).max(libc::MINSIGSTKSZ);
            let stack = vec![0_u8; frame_bytes + 2_048].leak();
            let stack = libc::stack_t { ss_sp: stack.as_mut_ptr().cast(), ss_flags: 0, ss_size: stack.len() };
            assert_eq!(libc::sigaltstack(&raw const stack, null_mut()), 0);
            let _guards = (Ticking::begin(), CounterTrap::begin().expect("a trap"));
            for _ in 0..30_000 {
                renew_trap();
                assert!(_rdtsc() > 0 && !is_trapping());
            }
        }
    }

    #[test]
    fn a_thread_that_blocks_the_signal_gets_no_trap() {
        let signals = signal_set(&[libc::SIGSEGV, libc::SIGUSR1]);
        let blocked = mask(libc::SIG_BLOCK, signals) | signals;
        assert!(CounterTrap::begin().is_none() && !is_trapping());
        assert_eq!(mask(libc::SIG_BLOCK, 0), blocked);
    }

    #[test]
    fn other_faults_end_the_process_as_before() {
        fn recurse(depth: u64) -> u64 {
            if black_box(true) { black_box(recurse(depth + 1)) } else { depth }
        }
        if let Ok(fault) = std::env::var("FAULT") {
            let _trap = CounterTrap::begin().expect("a trap");
            match fault.as_str() {
                "overflow" => _ = recurse(0),
                // SAFETY: no memory can have this address, so the read only faults, with the same code as the counter.
                _ => _ = unsafe { std::ptr::without_provenance::<u8>(1 << 63).read_volatile() },
            }
            return;
        }
        for (fault, signal, words) in
            [("overflow", libc::SIGABRT, "overflowed its stack"), ("address", libc::SIGSEGV, "")]
        {
            let output = std::process::Command::new("sh")
                .args(["-c", "ulimit -c 0; exec \"$0\" other_faults_end_the_process_as_before"])
                .arg(std::env::current_exe().expect("a path"))
                .env("FAULT", fault)
                .output()
                .expect("it runs");
            let errors = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.signal() == Some(signal) && errors.contains(words), "{fault}: {output:?}");
        }
    }
}
