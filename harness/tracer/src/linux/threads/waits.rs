//! Reports a program's stalls and fsyncs to its machine, where the simulator collects them.

use libc::pid_t;

use crate::linux::machine::sandbox::Sandbox;
use crate::linux::stacks::Stacks;
use crate::{Wait, WaitReason};

use super::thread::Thread;

/// Reports a program's stalls and fsyncs, and unwinds stacks to find where they occur.
#[derive(Debug)]
pub(crate) struct WaitReporter {
    machine: Option<Sandbox>,
    /// Separate unwinder caches for call site hashes and for function names. Each refreshes its mappings after a fixed
    /// number of uses. Call sites determine stalls, so they must not depend on how many stacks were symbolized.
    places: Stacks,
    names: Stacks,

    /// True if every stall and fsync is reported with a stack trace. Otherwise only fault-induced stalls are reported,
    /// because unwinding is slow.
    describes_all: bool,
}

impl WaitReporter {
    pub(crate) fn new(machine: Option<Sandbox>) -> Self {
        Self { machine, places: Stacks::default(), names: Stacks::default(), describes_all: false }
    }

    pub(crate) fn describe_all(&mut self) {
        self.describes_all = true;
    }

    pub(crate) fn describes_all(&self) -> bool {
        self.describes_all
    }

    /// Returns a hash of the thread's call site, or `None` if all frames are in a runtime, such as the Go scheduler.
    pub(super) fn place_of(&mut self, thread: &Thread) -> Option<u64> {
        self.places.of(thread).place()
    }

    /// Returns the function names on the thread's stack, innermost first.
    pub(crate) fn stack_of(&mut self, thread: &Thread) -> Vec<String> {
        self.names.of(thread).names()
    }

    /// Drops the cached mappings of a process that has exited or called `execve`.
    pub(crate) fn forget(&mut self, process: pid_t) {
        self.places.forget(process);
        self.names.forget(process);
    }

    /// Reports that a thread has started to wait.
    pub(crate) fn report(&mut self, thread: &Thread, reason: WaitReason, length_ns: u64) {
        let stack = if self.describes_all { self.stack_of(thread) } else { Vec::new() };
        let machine = self.machine.as_ref().expect("only sandboxed programs report stalls and fsyncs");
        machine.disk().waits.push(Wait { thread: thread.own_id as u32, length_ns, reason, stack });
    }

    /// Copies the reporter and its caches for another machine, translating PIDs with `process`.
    pub(crate) fn copy(&self, machine: Option<Sandbox>, process: &dyn Fn(pid_t) -> pid_t) -> Self {
        Self { machine, places: self.places.copy(process), names: self.names.copy(process), ..*self }
    }
}
