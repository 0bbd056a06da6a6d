//! The stand-ins for confined runs where there are none: on other platforms, and with a C library that is linked statically.

use std::fmt::Display;
use std::panic::resume_unwind;
use std::rc::Rc;
use std::thread;

use crate::confinement::{Confinement, Escape, Stall};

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
}
