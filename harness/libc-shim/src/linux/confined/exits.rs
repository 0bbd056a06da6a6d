//! The calls that end a process. In a run they end a node, and never the test.
//!
//! Such a call cannot return, and cannot unwind. So its thread never runs again, like one that a crash has abandoned.

use std::io::Write;
use std::rc::Rc;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::atomic::{AtomicU32, AtomicUsize};

use crate::confinement::{NodeExit, Termination};

use super::filter::variables;
use super::place::Place;
use super::supervision::give_up;
use super::world::{SLOTS, Slot, inside, with_world};

/// The id of the process that has runs. A child that a node may start has another, and really ends.
static PROCESS: AtomicU32 = AtomicU32::new(0);

/// Notes that the current process has runs.
pub(super) fn claim_process() {
    PROCESS.store(std::process::id(), Relaxed);
}

fn has_runs() -> bool {
    PROCESS.load(Relaxed) == std::process::id()
}

/// Ends the node or the run of the current thread. Returns if the thread belongs to none.
pub(super) fn terminate(termination: Termination) {
    with_world(|world| {
        let Some(world) = world.filter(|_| has_runs()) else { return };
        if termination == Termination::Exit {
            release_guard();
        }
        let Some(thread) = world.current_thread() else { give_up(world, Some(termination)) };
        // A thread that outlives a crash often ends so, because all its syncs fail.
        thread.exit(|| inside(|| NodeExit { termination, place: Rc::new(Place::here()) }))
    });
}

/// Returns the status with which the program ends. A thread that Squall does not control must not end a trial as if it had passed.
pub(super) fn status_outside_of_runs(status: i32) -> i32 {
    // SAFETY: the call has no arguments.
    let is_main = unsafe { libc::gettid() }.cast_unsigned() == std::process::id();
    if status != 0 || is_main || !has_runs() || !SLOTS.iter().any(Slot::is_used) {
        return status;
    }
    let words = "error: a thread that Squall does not control has called exit(0) during a trial, which so has no verdict";
    let _ = writeln!(std::io::stderr(), "{words}");
    1
}

/// Ends a node whose thread the standard library has sent to sleep, because another thread was in `std::process::exit`.
pub(super) fn notice_pause() {
    if with_world(|world| world.is_some()) && Place::alone().is_within(&["std::process::exit"]) {
        terminate(Termination::Exit);
    }
}

/// Lets other threads call `std::process::exit` after this one.
///
/// That function stores the address of its thread's `errno` in a private static variable, and sends all later callers to sleep for
/// ever. The end of `main` is one of them. No other static variable has that address, so it is found by its value.
fn release_guard() {
    // SAFETY: the function has no requirements.
    let own = unsafe { libc::__errno_location() } as usize;
    let words = variables().flat_map(|range| (range.start.next_multiple_of(8)..range.end & !7).step_by(8));
    // SAFETY: the words are aligned, and in memory that stays mapped. One that has this value is writable.
    let mut words = words.map(|address| unsafe { AtomicUsize::from_ptr(address as *mut usize) });
    if let Some(guard) = words.find(|word| word.load(Relaxed) == own) {
        guard.store(0, Release);
    }
}
