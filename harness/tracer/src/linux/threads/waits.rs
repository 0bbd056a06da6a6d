//! Reports the stalls and syncs of a program to its machine, where the test takes them.

use libc::pid_t;

use crate::linux::machine::sealed::SealedMachine;
use crate::linux::stacks::Stacks;
use crate::{Wait, WaitReason};

use super::thread::Thread;

/// The reporter of the waits of a program, with the means to find the place of a thread in its code.
#[derive(Debug)]
pub(crate) struct WaitReporter {
    machine: Option<SealedMachine>,
    /// The code as it is known for places, and for names. Each learns of new libraries after a number of stacks. Places decide
    /// about stalls, so they must not depend on how many stacks a run has named.
    places: Stacks,
    names: Stacks,

    /// True if every stall and sync is reported, with its stack. Otherwise only the stalls of faults are, because unwinding is slow.
    describes_all: bool,
}

impl WaitReporter {
    pub(crate) fn new(machine: Option<SealedMachine>) -> Self {
        Self { machine, places: Stacks::default(), names: Stacks::default(), describes_all: false }
    }

    pub(crate) fn describe_all(&mut self) {
        self.describes_all = true;
    }

    pub(crate) fn describes_all(&self) -> bool {
        self.describes_all
    }

    /// Returns a number for the place of a thread in its code. `None` if it is only in a runtime, such as Go's scheduler.
    pub(super) fn place_of(&mut self, thread: &Thread) -> Option<u64> {
        self.places.of(thread).place()
    }

    /// Returns the names of the functions in which a thread is, the innermost first.
    pub(crate) fn stack_of(&mut self, thread: &Thread) -> Vec<String> {
        self.names.of(thread).names()
    }

    /// Forgets the code of a process, which has ended or has executed another program.
    pub(crate) fn forget(&mut self, process: pid_t) {
        self.places.forget(process);
        self.names.forget(process);
    }

    /// Reports that a thread begins to wait.
    pub(crate) fn report(&mut self, thread: &Thread, reason: WaitReason, length_ns: u64) {
        let stack = if self.describes_all { self.stack_of(thread) } else { Vec::new() };
        let machine = self.machine.as_ref().expect("only a sandbox has stalls and syncs");
        machine.disk().waits.push(Wait { thread: thread.own_id as u32, length_ns, reason, stack });
    }

    /// Returns a reporter that knows the same code, for processes with other numbers on another machine.
    pub(crate) fn copy(&self, machine: Option<SealedMachine>, process: &dyn Fn(pid_t) -> pid_t) -> Self {
        Self { machine, places: self.places.copy(process), names: self.names.copy(process), ..*self }
    }
}
