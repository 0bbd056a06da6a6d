//! Gives a program away: a process can have only one debugger, and the conductor is one.

use libc::user_regs_struct;

use crate::End;

use super::thread::State;
use super::{Program, ptrace};

impl Program {
    /// Ends the simulation of the program, and leaves its processes stopped as they are, so that a debugger can attach to them.
    /// Returns their numbers, that of the first process first. They end when the program is dropped.
    #[doc(hidden)]
    pub fn give_to_debugger(&mut self) -> Vec<u32> {
        // Threads that cannot be stopped stay with the conductor.
        self.threads.retain(|thread| {
            if matches!(thread.state, State::InKernel(_) | State::Ended) {
                return true;
            }
            // The thread must not execute the call before which it stands.
            let registers = user_regs_struct { orig_rax: u64::MAX, ..ptrace::registers(thread.id) };
            ptrace::set_registers(thread.id, &registers);
            // SAFETY: the call has no pointers. The thread is traced, so the number is its own.
            unsafe { libc::tgkill(thread.process, thread.id, libc::SIGSTOP) };
            ptrace::detach(thread.id);
            false
        });
        self.end.get_or_insert(End::Stuck("a debugger has taken it over".into()));
        let others = self.processes.keys().filter(|process| **process != self.process);
        [&self.process].into_iter().chain(others).map(|process| process.cast_unsigned()).collect()
    }
}
