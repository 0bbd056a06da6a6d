//! The stand-ins for confined runs where there are none: on other platforms, and with a C library that is linked statically.

use std::fmt::Display;
use std::panic::resume_unwind;
use std::rc::Rc;
use std::thread;

use crate::confinement::{Confinement, Escape, LockWait, NodeExit, Stall};

/// Calls `act` on a new thread with a stack of this size.
///
/// # Errors
///
/// None on this platform.
pub fn confine<T: Send>(
    _: Confinement,
    stack_bytes: usize,
    act: impl FnOnce() -> T + Send,
) -> Result<T, Stall> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(stack_bytes).spawn_scoped(scope, act);
        Ok(thread.expect("the system has threads").join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

/// Returns false: no run is confined.
pub fn is_confined() -> bool {
    false
}

/// Does nothing.
pub fn beat() {}

/// Does nothing.
pub fn watch(_: bool) {}

/// Does nothing: all software shares one thread.
pub fn notice_thread_locals(_: [&str; 2]) {}

/// Returns `None`: no escape is noticed.
pub fn escape() -> Option<Escape> {
    None
}

/// Returns false: no thread is watched.
pub fn has_met_static_thread() -> bool {
    false
}

/// Does nothing.
pub fn interrupt_allocations(_: fn() -> u64) {}

/// Returns no waits: no thread is watched.
pub fn lock_waits() -> Vec<LockWait> {
    Vec::new()
}

/// The values of static variables, which this platform does not read.
#[derive(Debug)]
pub struct StaticVariables(());

impl StaticVariables {
    /// Copies nothing.
    pub fn now() -> Self {
        Self(())
    }

    /// Returns no names.
    pub fn changed(&self, _: &[&str]) -> Vec<String> {
        Vec::new()
    }
}

/// Returns an unknown place.
pub fn place() -> Rc<dyn Display> {
    Rc::new("")
}

/// The threads of a node, which this platform does not have.
#[derive(Debug)]
pub struct Process(());

impl Process {
    /// Panics, because no run is confined.
    pub fn start(_: usize, _: u64, _: Box<dyn FnOnce()>) -> Self {
        panic!("a confined run starts processes")
    }

    /// Does nothing.
    pub fn run(&mut self, _: u64) {}

    /// Does nothing.
    pub fn write_back(&self) {}

    /// Returns `None`.
    pub fn take_exit(&self) -> Option<NodeExit> {
        None
    }
}
