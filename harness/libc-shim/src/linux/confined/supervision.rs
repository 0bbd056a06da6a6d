//! Runs a function on a confined thread, and gives it up if it stops to make progress.
//!
//! A signal freezes such a thread at any instruction, also in the middle of the allocator. So the handler neither allocates nor
//! locks. It only lends its stack, and the supervising thread takes the backtrace there, with its own thread-local storage.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::os::unix::thread::JoinHandleExt;
use std::panic::resume_unwind;
use std::sync::Mutex;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use crate::confinement::{Confinement, Stall, Termination};

use super::context::{Loan, Registers};
use super::exits::claim_process;
use super::filter;
use super::place::Place;
use super::world::{World, is_inside, slot_of, take_slot, with_world};

/// The time between two looks at a run. Looks are counted, so a stop in a debugger counts as one.
const LOOK: Duration = Duration::from_millis(100);
/// The number of attempts to freeze a run outside the C library, where it may hold locks of the whole program.
const GENTLE_ATTEMPTS: u32 = 200;

thread_local! {
    static IS_FROZEN: Cell<bool> = const { Cell::new(false) };
}

/// Leaves the world when the function of a run returns or panics.
struct Membership;

impl Drop for Membership {
    fn drop(&mut self) {
        // SAFETY: the thread belongs to no world afterwards.
        unsafe { World::set_current(std::ptr::null()) }
    }
}

fn run_confined<T>(run: u64, rules: Confinement, act: impl FnOnce() -> T) -> T {
    claim_process();
    let has_filter = filter::install();
    let world = World {
        run,
        rules,
        driver: Default::default(),
        threads: Default::default(),
        descriptors: Default::default(),
        own_futexes: Default::default(),
        is_watching: false.into(),
        escape: None.into(),
    };
    world.driver.claim();
    if !has_filter && !world.allows("system-calls") {
        let remedy = "Use a system with seccomp, or accept that with .allow_escape(\"system-calls\")";
        world.escape("may make system calls that Squall does not see", remedy);
    }
    let _membership = Membership;
    // SAFETY: the membership ends before the world.
    unsafe { World::set_current(&raw const world) };
    act()
}

/// Calls `act` on a new thread with a stack of this size. The thread and the nodes that it starts are confined.
///
/// # Errors
///
/// If `act` has not called [`beat`](super::beat) for the time that the rules allow. Its thread then never runs again.
pub fn confine<T: Send>(
    rules: Confinement,
    stack_bytes: usize,
    act: impl FnOnce() -> T + Send,
) -> Result<T, Stall> {
    let run = take_slot();
    let (slot, looks_max) = (slot_of(run), rules.stall_max.as_millis() / LOOK.as_millis());
    let (alive, ended) = mpsc::channel::<()>();
    let confined = move || {
        let _alive = alive;
        run_confined(run, rules, act)
    };
    // SAFETY: this function returns only after the thread has ended or is frozen for ever, so its borrows are not used later.
    let thread = unsafe { thread::Builder::new().stack_size(stack_bytes).spawn_unchecked(confined) };
    let thread = thread.expect("the system has threads");
    let (mut beats, mut looks, mut attempts) = (0, 0, 0);
    while ended.recv_timeout(if looks > looks_max { LOOK / 20 } else { LOOK })
        == Err(RecvTimeoutError::Timeout)
    {
        // SAFETY: a frozen thread never leaves the function that has this value, and only this thread uses it from now on.
        if let Some(frozen) = unsafe { slot.frozen.swap(std::ptr::null_mut(), Acquire).as_ref() } {
            let place = Place::from(frozen.backtrace()).to_string();
            return Err(Stall { node: frozen.node, place, termination: frozen.termination });
        }
        let now = slot.beats.load(Relaxed);
        (looks, attempts) =
            if std::mem::replace(&mut beats, now) == now { (looks + 1, attempts) } else { (0, 0) };
        if looks > looks_max {
            attempts += 1;
            slot.must_freeze.store(attempts > GENTLE_ATTEMPTS, Relaxed);
            // SAFETY: the thread has not been joined, and has a handler for the signal.
            unsafe { libc::pthread_kill(thread.as_pthread_t(), libc::SIGSYS) };
        }
    }
    let result = thread.join();
    slot.release();
    Ok(result.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// A thread that was stopped for ever in its signal handler.
#[derive(Debug)]
pub(super) struct Frozen {
    node: Option<usize>,
    termination: Option<Termination>,
    loan: Loan,
    /// The registers of the supervising thread, while it is on the frozen stack.
    supervisor: Registers,
    /// Only the supervising thread uses this, on either stack.
    backtrace: Mutex<Option<Backtrace>>,
}

impl Frozen {
    /// Returns the calls in which the thread was frozen.
    fn backtrace(&self) -> Backtrace {
        self.loan.wait_until_lent();
        self.supervisor.claim();
        // SAFETY: the frozen thread has lent its registers in `give_up`, which then only calls `capture`.
        unsafe { self.supervisor.borrow_stack(&self.loan.registers) };
        self.backtrace.lock().expect("no panic in `capture`").take().expect("`capture` has run")
    }

    /// Runs on the frozen stack, but in the supervising thread. It is not inlined, so that it finds the storage of that thread.
    #[inline(never)]
    fn capture(&self) -> ! {
        *self.backtrace.lock().expect("no panic before this") = Some(Backtrace::force_capture());
        // SAFETY: the supervising thread has saved its registers in `backtrace`.
        unsafe { self.loan.registers.switch_to(&self.supervisor) };
        unreachable!("a frozen stack is borrowed once")
    }
}

/// Stops the current thread for ever, in a signal handler, if that is safe or can wait no longer.
pub(super) fn freeze(is_in_library: bool) {
    with_world(|world| {
        let Some(world) = world else { return };
        let is_safe = !is_in_library && !is_inside();
        if (is_safe || world.slot().must_freeze.load(Relaxed)) && !IS_FROZEN.get() {
            give_up(world, None);
        }
    });
}

/// Stops the current thread for ever, and with it the run.
pub(super) fn give_up(world: &World, termination: Option<Termination>) -> ! {
    IS_FROZEN.set(true);
    // Other runs need not wait for this turn.
    world.slot().turns.store(0, Relaxed);
    let frozen = Frozen {
        node: (world.rules.node)(),
        termination,
        loan: Loan::new(),
        supervisor: Registers::default(),
        backtrace: Mutex::new(None),
    };
    world.slot().frozen.store(std::ptr::from_ref(&frozen).cast_mut(), Release);
    frozen.loan.lend();
    frozen.capture()
}
