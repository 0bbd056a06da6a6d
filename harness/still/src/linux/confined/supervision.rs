//! Runs a function on a confined thread, and gives it up if it stops to make progress.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::os::unix::thread::JoinHandleExt;
use std::panic::resume_unwind;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use crate::confinement::{Confinement, Stall};

use super::filter;
use super::place::Place;
use super::world::{World, inside, is_inside, slot_of, take_slot, world};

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
        if let Some((node, backtrace)) = slot.frozen.lock().ok().and_then(|mut frozen| frozen.take()) {
            return Err(Stall { node, place: Place::from(backtrace).to_string() });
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

/// Stops the current thread for ever, in a signal handler, if that is safe or can wait no longer.
pub(super) fn freeze(is_in_library: bool) {
    let Some(world) = world() else { return };
    let slot = world.slot();
    if (is_in_library || is_inside()) && !slot.must_freeze.load(Relaxed) || IS_FROZEN.replace(true) {
        return;
    }
    inside(|| {
        // Other runs need not wait for this turn.
        slot.turns.store(0, Relaxed);
        let frozen = ((world.rules.node)(), Backtrace::force_capture());
        slot.frozen.lock().map(|mut place| place.replace(frozen)).ok();
        loop {
            // SAFETY: without descriptors and a time, the call only waits.
            unsafe { super::super::system_call::raw(libc::SYS_ppoll, [0; 6]) };
        }
    });
}
