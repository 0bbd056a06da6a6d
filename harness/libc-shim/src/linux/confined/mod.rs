//! Confined runs, which simulate each node's files, sockets and threads, and detect attempts to escape the simulation.
//!
//! ```text
//! std, tokio, C libraries ─► functions (replaced by name) ─┐
//! the C library itself, rustix ─► filter (seccomp) ────────┴─► answers ─► paths, descriptor_calls, futex ─► squall-host
//! ```
//!
//! All threads of a run execute on one kernel thread (`context`), so they share their state without locks.

mod addresses;
mod allocations;
mod attributes;
mod call;
mod context;
mod descriptor_calls;
mod descriptors;
mod dispatch;
mod exits;
mod files;
mod filter;
mod functions;
mod futex;
mod hashers;
mod hidden_entries;
mod locks;
mod mappings;
mod paths;
mod pipes;
mod place;
mod polling;
mod preemption;
mod socket_options;
mod sockets;
mod statics;
mod stopping;
mod supervision;
mod thread_locals;
mod threads;
mod wakeups;
mod world;

use std::ffi::c_long;
use std::fmt::Display;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use crate::confinement::{Caveat, Escape};

use super::system_call::fail;

use call::Syscall;
use threads::with_thread;
use world::{World, is_inside, with_world};

pub use allocations::interrupt_allocations;
pub use futex::{has_met_static_thread, lock_waits};
pub use hashers::seed_hashers_at_startup;
pub use hidden_entries::{can_write_working_directory, hide_entries};
pub use statics::StaticVariables;
pub(super) use stopping::before_clock_read;
pub use supervision::confine;
pub use thread_locals::notice_thread_locals;
pub use threads::Process;

/// Returns true if the current thread belongs to a confined run.
pub fn is_confined() -> bool {
    with_world(|world| world.is_some())
}

/// Sends a heartbeat to the watchdog, to show that the current run is making progress.
pub fn heartbeat() {
    if let Some(slot) = with_world(|world| world.map(World::slot)) {
        let heartbeats = &slot.heartbeats;
        heartbeats.store(heartbeats.load(Relaxed) + 1, Relaxed);
    }
}

/// Sets whether the current thread is running node code directly. If so, using real files or sockets is an escape.
pub fn watch(is_watching: bool) {
    with_world(|world| {
        if let Some(world) = world {
            world.is_watching.set(is_watching);
        }
    });
}

/// Returns the first escape from the simulation that was detected in the current run.
pub fn escape() -> Option<Escape> {
    with_world(|world| {
        let world = world?;
        if world.slot().has_external_wakeup.load(Relaxed) {
            world.note_fault();
        }
        world.escape.borrow().clone()
    })
}

/// Returns the caveats that may explain a failure of the current run.
pub fn caveats() -> Vec<Caveat> {
    with_world(|world| {
        let Some(world) = world else { return Vec::new() };
        let mut caveats = world.caveats.borrow().clone();
        caveats.extend(world.wakeups.caveat());
        caveats
    })
}

/// Returns the current source location in the user's code. It displays as an empty string if unknown.
pub fn place() -> Rc<dyn Display> {
    Rc::new(place::CallSite::here())
}

/// Sleeps in simulated time. Returns false if the current thread does not belong to a node.
pub(super) fn sleep(length_ns: u64) -> bool {
    !is_inside() && with_thread(|thread| thread.sleep(length_ns)).is_some()
}

/// Handles a call to libc's `syscall` function. Returns `None` if it should go to the real kernel.
///
/// # Safety
///
/// `arguments` must be valid for system call `number`.
pub(super) unsafe fn answer(number: c_long, arguments: [c_long; 6]) -> Option<c_long> {
    // SAFETY: the caller passes valid arguments.
    let answer = dispatch::answer(&unsafe { Syscall::new(number, arguments) })?;
    Some(answer.unwrap_or_else(|errno| fail(errno.0).into()))
}
