//! Signals between the threads of a program. The kernel delivers them; the conductor only ends the waits that they interrupt.
//!
//! Sending marks the threads that may be meant. A marked thread wakes if a signal is pending that it neither blocks nor ignores.

use libc::{c_int, pid_t};

use crate::End;

use super::status::Status;
use super::thread::{Event, Handled, State, Thread};
use super::{Program, ptrace};

impl Program {
    /// Sends a signal to the first process of the program, which notices it when it runs.
    #[doc(hidden)]
    pub fn signal(&mut self, signal: i32) {
        if self.end.is_none() {
            // SAFETY: the call has no pointers. The process has not been waited for, so the number is its own.
            unsafe { libc::kill(self.process, signal) };
            self.mark_process(self.process);
        }
    }

    /// Handles a call that sends a signal.
    pub(super) fn send_signal(&mut self, sender: &mut Thread) -> Handled {
        let [first, second, third, ..] = sender.arguments().map(|argument| argument as c_int);
        let process = self.processes.iter().find(|(_, process)| process.own_id == first).map(|(id, _)| *id);
        let (thread, process, signal) = match sender.call() {
            libc::SYS_tkill => (Some(first), None, second),
            libc::SYS_tgkill | libc::SYS_rt_tgsigqueueinfo => (Some(second), None, third),
            libc::SYS_pidfd_send_signal => (None, None, second),
            _ => (None, process, second),
        };
        let is_meant = |other: &&mut Thread| {
            signal != 0
                && thread.is_none_or(|thread| other.own_id == thread)
                && process.is_none_or(|process| other.process == process)
        };
        self.threads.iter_mut().filter(is_meant).for_each(|other| other.may_have_signal = true);
        if signal != libc::SIGKILL {
            return Handled::Continues;
        }
        // This signal takes effect at once, also on stopped threads.
        if let Err(handled) = self.execute(sender) {
            return handled;
        }
        self.threads.push_back(sender.with(State::Ended));
        self.end_killed(sender.process);
        if self.end.is_some() {
            return Handled::Ends;
        }
        self.threads.retain(|thread| thread.id != sender.id);
        Handled::Continues
    }

    /// Notes the end of the processes that `SIGKILL` has reached, except for one.
    pub(super) fn end_killed(&mut self, except: pid_t) {
        let is_killed = |thread: &&Thread| thread.process != except && thread.is_dying();
        while let Some(process) = self.threads.iter().find(is_killed).map(|thread| thread.process) {
            self.end_process(process, End::Killed(libc::SIGKILL));
        }
    }

    /// Marks the threads of a process, to which a signal was sent.
    pub(super) fn mark_process(&mut self, process: pid_t) {
        let threads = self.threads.iter_mut().filter(|thread| thread.process == process);
        threads.for_each(|thread| thread.may_have_signal = true);
    }

    /// Returns the index of a waiting thread that a signal wakes. Like the kernel, this prefers the first thread of a process.
    pub(super) fn signalled_thread(&mut self) -> Option<usize> {
        loop {
            let marked = self.threads.iter().enumerate().filter(|(_, thread)| thread.may_have_signal);
            let (index, _) = marked.min_by_key(|(_, thread)| thread.id != thread.process)?;
            self.threads[index].may_have_signal = false;
            if self.interrupt(index) {
                return Some(index);
            }
        }
    }

    /// Ends the wait of the thread at this index if it has a signal. Returns true if it has.
    fn interrupt(&mut self, index: usize) -> bool {
        let thread = &mut self.threads[index];
        let wait = match &thread.state {
            State::Blocked(_) => return self.attempt_for_signal(index),
            State::Waiting(wait) if wait.event.is_interruptible() => wait,
            _ => return false,
        };
        if !Status::read(thread.id).has_signal() {
            return false;
        }
        if matches!(wait.event, Event::Time | Event::Nap) {
            let [_, second, _, fourth, ..] = thread.arguments();
            let rest = match thread.call() {
                libc::SYS_nanosleep => second,
                _ if second as c_int & libc::TIMER_ABSTIME == 0 => fourth,
                _ => 0,
            };
            ptrace::write_time(thread.id, rest, wait.deadline_ns.saturating_sub(self.time.now_ns()), 1);
        }
        // The kernel knows whether a wait without a timeout is restarted after the handler.
        let is_endless = thread.call() == libc::SYS_futex && wait.deadline_ns == u64::MAX;
        thread.state = if is_endless { State::Ready(0) } else { State::Returning(-i64::from(libc::EINTR)) };
        true
    }
}
