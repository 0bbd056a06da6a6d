//! The beginning and the end of threads and processes.
//!
//! The kernel keeps a traced thread until the conductor has waited for it, and reports the first thread of a process last.

use std::collections::VecDeque;

use libc::pid_t;

use crate::End;

use super::ptrace::{self, Stop};
use super::status::Status;
use super::thread::{Handled, State, Thread};
use super::{Process, Program, launch, loaded};

impl Program {
    /// Adds a thread that has just been created, in a known process or in a new one.
    pub(super) fn begin_thread(&mut self, id: pid_t) {
        ptrace::wait(id);
        self.add_thread(id);
        self.add_to_digest(1, self.threads.len() as u64);
    }

    pub(super) fn add_thread(&mut self, id: pid_t) {
        let status = Status::read(id);
        let (own_id, process) = (status.own_id().unwrap_or(id), status.process().unwrap_or(id));
        self.processes.entry(process).or_insert(Process { own_id, handle: None });
        let (registers, state) = (ptrace::registers(id), State::Ready(0));
        self.threads.push_back(Thread {
            id,
            own_id,
            process,
            registers,
            state,
            may_have_signal: false,
            interruptions: 0,
        });
    }

    /// Prepares a program that a process has just loaded. If that fails, the whole program ends.
    pub(super) fn begin_program(&mut self, thread: &Thread) -> Handled {
        // The other threads of the process are gone.
        self.threads.retain(|other| other.process != thread.process);
        self.timers.forget_posix(thread.process);
        self.stacks.forget(thread.process);
        self.release_parent(thread.process);
        match loaded::prepare(thread.process, &self.time, &mut self.random) {
            Ok(()) => Handled::Continues,
            Err(error) => {
                self.end_unsupported(thread, &format!("a program that cannot be prepared ({error})"))
            }
        }
    }

    /// Lets the thread go on that waited in the kernel for this process, which it had created.
    fn release_parent(&mut self, child: pid_t) {
        for thread in &mut self.threads {
            if matches!(thread.state, State::InKernel(awaited) if awaited == child) {
                thread.state = State::Stopped(ptrace::wait(thread.id));
            }
        }
    }

    /// Lets the other threads of a process end that the kernel has killed. `execve` waits for them.
    pub(super) fn release_dying(&mut self, process: pid_t) {
        self.threads.retain_mut(|thread| {
            if thread.process != process || !thread.is_dying() {
                return true;
            }
            if thread.id != process {
                launch::wait_for_end(thread.id);
                return false;
            }
            // The number of the first thread passes to the one that executes a program.
            ptrace::wait(thread.id);
            ptrace::resume(thread.id, 0);
            thread.state = State::Ended;
            true
        });
    }

    /// Finds the thread that has executed a program, and so has the number of its process now.
    pub(super) fn find_executing(&mut self, thread: &mut Thread) -> Handled {
        let Some(process) = self.processes.get(&thread.process).filter(|_| thread.id != thread.process)
        else {
            return Handled::Ends;
        };
        (thread.id, thread.own_id) = (thread.process, process.own_id);
        self.threads.retain(|other| other.id != thread.id);
        Handled::Becomes(State::Stopped(ptrace::wait(thread.id)))
    }

    /// Ends the program for this reason while a thread has its turn.
    pub(super) fn give_up(&mut self, thread: &Thread, reason: String) {
        // Like all others, it must be waited for.
        self.threads.push_back(thread.with(State::Ended));
        self.finish(End::Stuck(reason));
    }

    /// Notes the end of a thread, and of its process if it was the last one.
    pub(super) fn end_thread(&mut self, thread: &Thread, end: End) {
        let is_last = |other: &Thread| other.process != thread.process || matches!(other.state, State::Ended);
        if thread.id == thread.process || self.threads.iter().all(is_last) {
            return self.end_process(thread.process, end);
        }
        // The kernel has cleared a word in memory, for those that wait for the end of the thread.
        self.wake_joining();
    }

    /// Ends a process whose thread is about to end it.
    pub(super) fn end_with_process(&mut self, thread: &Thread, end: End) {
        ptrace::resume(thread.id, 0);
        self.threads.push_back(thread.with(State::Ended));
        self.end_process(thread.process, end);
    }

    /// Notes the end of a process, whose threads are all gone or going.
    pub(super) fn end_process(&mut self, process: pid_t, end: End) {
        if process == self.process {
            return self.finish(end);
        }
        let (gone, others) =
            std::mem::take(&mut self.threads).into_iter().partition(|thread| thread.process == process);
        self.threads = others;
        wait_for_ends(gone);
        self.processes.remove(&process);
        self.timers.forget(process);
        self.stacks.forget(process);
        self.release_parent(process);
        // The kernel has signalled the parent, and children that have asked for it. It has also released robust futexes.
        self.threads.iter_mut().for_each(|thread| thread.may_have_signal = true);
        self.wake_joining();
        self.end_killed(process);
    }

    /// Ends the whole program.
    pub(super) fn finish(&mut self, end: End) {
        self.output.collect();
        self.errors.collect();
        self.end.get_or_insert(end);
        self.kill();
    }

    /// Ends the program, if it still runs, and waits until all of its threads are gone.
    pub(super) fn kill(&mut self) {
        for process in std::mem::take(&mut self.processes).into_keys() {
            if self.threads.iter().any(|thread| thread.process == process) {
                self.keep_written_through(process);
                // SAFETY: the call has no pointers. The process has not been waited for, so the number is its own.
                unsafe { libc::kill(process, libc::SIGKILL) };
            }
        }
        wait_for_ends(std::mem::take(&mut self.threads));
        self.ancestors.drain(..).for_each(launch::end);
    }
}

/// Waits until threads that were killed are gone.
fn wait_for_ends(threads: VecDeque<Thread>) {
    let mut threads = Vec::from(threads);
    threads.sort_by_key(|thread| thread.id == thread.process);
    for thread in threads {
        if matches!(thread.state, State::Stopped(Stop::Dying(_))) {
            ptrace::resume(thread.id, 0);
        }
        launch::wait_for_end(thread.id);
    }
}
