//! The parts of a program that exist only in containers: standing in for PID 1, and waiting on shared volumes.

use std::io;

use libc::pid_t;

use crate::linux::calls::requests::{Receiver, Signal};
use crate::linux::threads::futex::FutexKey;
use crate::linux::threads::thread::{Event, Handled, Handling, State, Thread, Wait};

use super::Program;

impl Program {
    /// Makes this newly launched program the main process of its container.
    ///
    /// # Errors
    ///
    /// If the container's `/proc/1` cannot be updated.
    pub fn become_main(&self) -> io::Result<()> {
        let process = self.processes.own_id(self.processes.first()).expect("the program has not exited");
        self.machine.as_ref().expect("a container is a sandbox").set_main_process(process)
    }

    fn main_process(&self) -> Option<pid_t> {
        self.boot.as_ref()?.main_process()
    }

    /// Handles a syscall that sends a signal. Like Docker's init, a container's PID 1 forwards the signals that it can catch.
    pub(super) fn route_signal(&mut self, sender: &mut Thread, signal: Signal) -> Handling {
        let is_forwarded = matches!(signal.receiver, Receiver::Process(1))
            && ![0, libc::SIGKILL, libc::SIGSTOP].contains(&signal.number);
        let Some(main) = self.main_process().filter(|_| is_forwarded) else {
            return self.send_signal(sender, signal);
        };
        sender.call.redirect_signal(sender.id, main);
        self.send_signal(sender, Signal { receiver: Receiver::Process(main), ..signal })?;
        let result = runner!(self).execute(sender)?;
        sender.call.finish(sender.id, result);
        Ok(Handled::Continues)
    }

    /// Notices that other programs have written to this one's log through `/proc/1`, or changed a futex in a shared volume.
    pub(super) fn notice_other_programs(&mut self) {
        let Some(main) = self.main_process() else { return };
        if self.processes.find(main).is_some() {
            self.progress.note_write();
        }
        if self.machine.as_ref().is_none_or(|machine| machine.storage().is_none()) {
            return;
        }
        for thread in self.scheduler.threads_mut() {
            if let State::Waiting(Wait {
                event: Event::Wake { key: FutexKey::Shared(_), word, expected, .. },
                ..
            }) = thread.state
                && thread.memory().read_u32(word) != Ok(expected)
            {
                thread.state = State::Returning(0);
            }
        }
    }
}
