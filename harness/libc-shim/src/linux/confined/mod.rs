//! Confined runs: the files, sockets and threads of their nodes are simulated, and what leaves the simulation is noticed.
//!
//! ```text
//! std, tokio, C libraries ─► functions (replaced by name) ─┐
//! the C library itself, rustix ─► filter (seccomp) ────────┴─► answers ─► paths, descriptor_calls, futex ─► squall-host
//! ```
//!
//! All threads of a run execute on one kernel thread (`context`), so they share their state without locks.

mod addresses;
mod allocations;
mod answers;
mod call;
mod context;
mod descriptor_calls;
mod descriptors;
mod exits;
mod files;
mod filter;
mod functions;
mod futex;
mod mappings;
mod paths;
mod place;
mod polling;
mod preemption;

mod sockets;
mod statics;
mod supervision;
mod thread_locals;
mod threads;
mod world;

use std::ffi::c_long;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use crate::confinement::Escape;

use super::system_call::fail;

use call::Call;
use threads::with_thread;
use world::{World, is_inside, with_world};

pub use allocations::interrupt_allocations;
pub use futex::{has_met_static_thread, lock_waits};
pub use statics::StaticVariables;
pub use supervision::confine;
pub use thread_locals::notice_thread_locals;
pub use threads::Process;

/// Returns true if the current thread belongs to a confined run.
pub fn is_confined() -> bool {
    with_world(|world| world.is_some())
}

/// Shows that the run of the current thread makes progress.
pub fn beat() {
    if let Some(slot) = with_world(|world| world.map(World::slot)) {
        let beats = &slot.beats;
        beats.store(beats.load(Relaxed) + 1, Relaxed);
    }
}

/// Sets whether the current thread itself runs the software of nodes, which then must not reach real files and sockets.
pub fn watch(is_watching: bool) {
    with_world(|world| {
        if let Some(world) = world {
            world.is_watching.set(is_watching);
        }
    });
}

/// Returns the first escape in the run of the current thread.
pub fn escape() -> Option<Escape> {
    with_world(|world| {
        let world = world?;
        if world.slot().is_disturbed.load(Relaxed) {
            world.note_disturbance();
        }
        world.escape.borrow().clone()
    })
}

/// Returns the place in the user's code that runs now. Its text is empty if the place is unknown.
pub fn place() -> Rc<dyn Display> {
    Rc::new(place::Place::here())
}

/// Lets simulated time pass for the current thread. Returns false if it is no thread of a node.
pub(super) fn sleep(length_ns: u64) -> bool {
    !is_inside() && with_thread(|thread| thread.sleep(length_ns)).is_some()
}

/// Answers a call of the C function `syscall`; `None` if the real system is to do so.
///
/// # Safety
///
/// The arguments must be valid for this system call.
pub(super) unsafe fn answer(number: c_long, arguments: [c_long; 6]) -> Option<c_long> {
    // SAFETY: the caller passes valid arguments.
    let answer = answers::answer(&unsafe { Call::new(number, arguments) })?;
    Some(answer.unwrap_or_else(|errno| fail(errno.0).into()))
}
