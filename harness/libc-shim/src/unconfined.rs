//! Stubs for targets that do not support confined runs: other platforms, and builds with a statically linked libc.

use std::fmt::Display;
use std::panic::resume_unwind;
use std::rc::Rc;
use std::thread;

use crate::confinement::{Caveat, Confinement, Escape, LockWait, NodeExit, Stall};

/// Calls `act` on a new thread with a stack of `stack_bytes` bytes.
///
/// # Errors
///
/// Never fails on this platform.
pub fn confine<T: Send>(
    _: Confinement,
    stack_bytes: usize,
    act: impl FnOnce() -> T + Send,
) -> Result<T, Stall> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(stack_bytes).spawn_scoped(scope, act);
        Ok(thread
            .expect("failed to spawn the simulation thread")
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

/// Always returns false, because this platform does not support confined runs.
pub fn is_confined() -> bool {
    false
}

/// Does nothing, because this platform has no watchdog.
pub fn heartbeat() {}

/// Does nothing, because this platform does not detect escapes.
pub fn watch(_: bool) {}

/// Does nothing, because all nodes share one thread on this platform.
pub fn notice_thread_locals(_: [&str; 2]) {}

/// Always returns `None`, because this platform does not detect escapes.
pub fn escape() -> Option<Escape> {
    None
}

/// Always returns an empty list, because this platform does not simulate system calls.
pub fn caveats() -> Vec<Caveat> {
    Vec::new()
}

/// Always returns false, because this platform does not track threads.
pub fn has_met_static_thread() -> bool {
    false
}

/// Does nothing, because this platform does not preempt threads.
pub fn interrupt_allocations(_: fn() -> u64) {}

/// Does nothing, because hashers keep their own seeds on this platform.
pub fn seed_hashers_at_startup<T>() {
    std::hint::black_box(std::any::type_name::<T>());
}

/// Does nothing.
pub fn hide_entries(_: &[String]) {}

/// Returns true.
pub fn can_write_working_directory() -> bool {
    true
}

/// Always returns an empty list, because this platform does not track threads.
pub fn lock_waits() -> Vec<LockWait> {
    Vec::new()
}

/// A stub for the snapshot of static variables, which this platform does not support.
#[derive(Debug)]
pub struct StaticVariables(());

impl StaticVariables {
    /// Returns an empty snapshot.
    pub fn now() -> Self {
        Self(())
    }

    /// Always returns an empty list on this platform.
    pub fn changed(&self, _: &[&str]) -> Vec<String> {
        Vec::new()
    }
}

/// Returns an empty source location.
pub fn place() -> Rc<dyn Display> {
    Rc::new("")
}

/// A stub for a node's simulated process, which this platform does not support.
#[derive(Debug)]
pub struct Process(());

impl Process {
    /// Always panics, because this platform does not support confined runs.
    pub fn start(_: usize, _: u64, _: Box<dyn FnOnce()>) -> Self {
        panic!("only a confined run can start processes")
    }

    /// Does nothing on this platform.
    pub fn run(&mut self, _: u64) {}

    /// Does nothing on this platform.
    pub fn write_back(&self) {}

    /// Always returns `None` on this platform.
    pub fn take_exit(&self) -> Option<NodeExit> {
        None
    }
}
