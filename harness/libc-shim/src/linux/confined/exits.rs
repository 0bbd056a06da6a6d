//! Intercepts `exit` and `abort`, so that within a run they terminate the node instead of the test process.
//!
//! These calls can neither return nor unwind, so the calling thread is never scheduled again, like a thread abandoned
//! after a crash.

use std::io::Write;
use std::rc::Rc;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::atomic::{AtomicU32, AtomicUsize};

use crate::confinement::{NodeExit, Termination};

use super::filter::variables;
use super::place::CallSite;
use super::supervision::give_up;
use super::world::{SLOTS, Slot, inside, with_world};

/// The PID of the process that hosts the runs. A child forked by a node has a different PID, and exits normally.
static PROCESS: AtomicU32 = AtomicU32::new(0);

/// Records that the current process hosts simulated runs.
pub(super) fn claim_process() {
    PROCESS.store(std::process::id(), Relaxed);
}

fn has_runs() -> bool {
    PROCESS.load(Relaxed) == std::process::id()
}

/// Terminates the current thread's node or run. Returns only if the thread is not part of a run.
pub(super) fn terminate(termination: Termination) {
    with_world(|world| {
        let Some(world) = world.filter(|_| has_runs()) else { return };
        if termination == Termination::Exit {
            release_guard();
        }
        let Some(thread) = world.current_thread() else { give_up(world, Some(termination)) };
        // Threads that outlive a crash often exit this way, because all their fsyncs fail.
        thread.exit(|| inside(|| NodeExit { termination, place: Rc::new(CallSite::here()) }))
    });
}

/// Returns the exit status to use outside a run. It turns `exit(0)` from an uncontrolled thread during a trial into a
/// failure, so that the trial does not appear to pass.
pub(super) fn status_outside_of_runs(status: i32) -> i32 {
    // SAFETY: the call has no arguments.
    let is_main = unsafe { libc::gettid() }.cast_unsigned() == std::process::id();
    if status != 0 || is_main || !has_runs() || !SLOTS.iter().any(Slot::is_used) {
        return status;
    }
    let words = "error: a thread that Squall does not control called exit(0) during a trial, so the trial has no verdict";
    let _ = writeln!(std::io::stderr(), "{words}");
    1
}

/// Terminates a node whose thread is blocked in `std::process::exit` because another thread called it first.
pub(super) fn notice_pause() {
    if with_world(|world| world.is_some()) && CallSite::alone().is_within(&["std::process::exit"]) {
        terminate(Termination::Exit);
    }
}

/// Resets the guard in `std::process::exit`, so that other threads can still call it.
///
/// `std::process::exit` stores the address of the caller's `errno` in a private static, and blocks all later callers
/// forever, including a return from `main`. A scan for that address finds the guard. Every match is cleared, because
/// the uninitialized bytes of another static, such as the backtrace cache, can hold a stale copy.
fn release_guard() {
    // SAFETY: the function has no requirements.
    let own = unsafe { libc::__errno_location() } as usize;
    let words = variables().flat_map(|range| (range.start.next_multiple_of(8)..range.end & !7).step_by(8));
    // SAFETY: the words are aligned and stay mapped. A word that holds this value is writable.
    let words = words.map(|address| unsafe { AtomicUsize::from_ptr(address as *mut usize) });
    for word in words.filter(|word| word.load(Relaxed) == own) {
        // Another thread may have overwritten a stale copy with real data in the meantime.
        let _ = word.compare_exchange(own, 0, Release, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_copy_of_the_address_does_not_hide_the_guard() {
        static COPY_AND_GUARD: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];
        // SAFETY: the function has no requirements.
        let own = unsafe { libc::__errno_location() } as usize;
        for word in &COPY_AND_GUARD {
            word.store(own, Relaxed);
        }
        release_guard();
        assert_eq!(COPY_AND_GUARD[1].load(Relaxed), 0);
    }
}
