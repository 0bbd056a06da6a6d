//! Thread and process creation and exit.
//!
//! A traced thread remains a zombie until the tracer reaps it, and the kernel reports a thread group leader's exit
//! last.

use libc::pid_t;

use crate::linux::arch::emulation;
use crate::linux::calls::requests::Signal;
use crate::linux::code::breakpoints::Trap;
use crate::linux::machine::loaded;
use crate::linux::threads::spins::Spin;
use crate::linux::threads::thread::{Handled, Handling, State, Thread};
use crate::linux::threads::{futex, signals};
use crate::linux::tracing::ptrace::{self, Stop};
use crate::{Cutoff, End, THREADS_MAX};

use super::{Ending, Program};

impl Program {
    /// Handles any ptrace stop other than a syscall entry.
    pub(super) fn handle_stop(&mut self, thread: &mut Thread, stop: Stop) -> Handled {
        match stop {
            Stop::NewThread(id) | Stop::NewProcess(id) => {
                self.begin_thread(thread, id);
                if self.scheduler.threads().len() < THREADS_MAX {
                    Handled::Continues
                } else {
                    Handled::CutOff(Cutoff::Threads)
                }
            }
            Stop::Vfork(id) => {
                self.begin_thread(thread, id);
                ptrace::resume(thread.id, 0);
                Handled::Stops(State::InKernel(id))
            }
            Stop::Executed => self.begin_program(thread),
            Stop::Vanished => self.find_executing(thread),
            Stop::Call => unreachable!("syscall-entry stops are handled separately"),
            Stop::Boundary | Stop::Interrupted | Stop::Passing => Handled::Continues,
            Stop::Suspended => Handled::Unsupported("job control (a signal has stopped a process)".into()),
            Stop::Signal(libc::SIGSEGV) if self.clock.read_counter(thread) => {
                self.examine_streak(thread);
                Handled::Continues
            }
            Stop::Signal(libc::SIGILL) if emulation::answer_random(thread.id, self.sources.random()) => {
                Handled::Continues
            }
            Stop::Signal(libc::SIGTRAP) => self.handle_trap(thread),
            Stop::Signal(signal) => Handled::Becomes(State::Ready(signal)),
            Stop::Dying(signal) => self.end_with_process(thread, End::Killed(signal)),
            Stop::Exited(code) => {
                self.end_thread(thread, End::Exited(code));
                Handled::Ends
            }
            Stop::Killed(signal) => {
                self.end_process(thread.process, End::Killed(signal));
                Handled::Ends
            }
        }
    }

    fn handle_trap(&mut self, thread: &mut Thread) -> Handled {
        match (self.breakpoints.handle_trap(thread, self.clock.tracer_ns()), &mut self.staller) {
            (Ok(Trap::OfProgram), _) => Handled::Becomes(State::Ready(libc::SIGTRAP)),
            (Ok(Trap::AtFunction(name)), Some(staller)) => staller
                .stall_at_function(thread, name, &self.clock, &mut self.waits)
                .unwrap_or(Handled::Continues),
            (Ok(_), _) => Handled::Continues,
            (Err(error), _) => {
                Handled::Unsupported(format!("code from which a breakpoint cannot be removed ({error})"))
            }
        }
    }

    /// Registers a newly created thread, in either an existing or a new process.
    fn begin_thread(&mut self, parent: &Thread, id: pid_t) {
        ptrace::wait(id);
        let thread = self.processes.adopt(id);
        self.breakpoints.fork(parent.process, thread.process);
        if let Some(nic) = self.nic() {
            nic.add_process(thread.descriptors());
        }
        if let Some(mut users) = self.tracker.users() {
            users.pass_on(parent, thread.own_id);
        }
        self.scheduler.add(thread);
        self.record.note_new_thread(self.scheduler.threads().len());
    }

    /// Sets up a process after `execve`. If that fails, the whole program is killed.
    fn begin_program(&mut self, thread: &mut Thread) -> Handled {
        // The kernel has removed the breakpoints.
        thread.spin = Spin::default();
        // `execve` has killed the process's other threads.
        self.scheduler.retain(|other| other.process != thread.process);
        self.timers.forget_posix(thread.process);
        self.waits.forget(thread.process);
        self.scheduler.release_parent(thread.process);
        self.breakpoints.load(thread.process);
        match loaded::prepare(thread.process, self.clock.page(), self.sources.random(), &mut self.reads) {
            Ok(()) => Handled::Continues,
            Err(error) => Handled::Unsupported(format!("a program that cannot be prepared ({error})")),
        }
    }

    /// Finds a non-leader thread after its `execve`, which changed its thread ID to the process ID.
    fn find_executing(&mut self, thread: &mut Thread) -> Handled {
        if thread.is_first() {
            return Handled::Ends;
        }
        let Some(own_id) = self.processes.own_id(thread.process) else {
            return Handled::Ends;
        };
        if let Some(mut users) = self.tracker.users() {
            users.pass_on(thread, own_id);
        }
        thread.id = thread.process;
        thread.own_id = own_id;
        self.scheduler.retain(|other| other.id != thread.id);
        Handled::Becomes(State::Stopped(ptrace::wait(thread.id)))
    }

    /// Handles `exit`, which terminates only the calling thread.
    pub(super) fn exit_thread(&self, thread: &Thread) -> Handled {
        if !thread.is_first() || !self.scheduler.has_thread_of(thread.process) {
            return Handled::Continues;
        }
        // A thread group leader remains a zombie until all other threads have exited.
        ptrace::resume(thread.id, 0);
        Handled::Stops(State::Ended)
    }

    /// Handles a syscall that sends a signal, which may kill processes.
    pub(super) fn send_signal(&mut self, sender: &mut Thread, signal: Signal) -> Handling {
        if signals::mark_receivers(&mut self.scheduler, &self.processes, sender, signal)
            && let Some(boot) = &self.boot
        {
            boot.note_signal();
        }
        if signal.number != libc::SIGKILL {
            return Ok(Handled::Continues);
        }
        // `SIGKILL` takes effect immediately, even on stopped threads.
        runner!(self).execute(sender)?;
        // If the whole program dies, the sender must be reaped along with the other threads.
        self.scheduler.add(sender.with(State::Ended));
        self.end_killed(sender.process);
        if self.ending.is_some() {
            return Ok(Handled::Ends);
        }
        self.scheduler.retain(|thread| thread.id != sender.id);
        Ok(Handled::Continues)
    }

    /// Checks for signals that other programs on the machine may have sent since the last check.
    pub(super) fn receive_signals(&mut self) {
        let sent = self.boot.as_ref().map_or(0, |boot| boot.signals());
        if std::mem::replace(&mut self.signals_seen, sent) != sent && self.ending.is_none() {
            signals::mark_all(&mut self.scheduler);
            self.end_killed(0);
        }
    }

    /// Cleans up all processes killed by `SIGKILL`, other than `except`.
    fn end_killed(&mut self, except: pid_t) {
        let is_killed = |thread: &&Thread| thread.process != except && thread.is_dying();
        loop {
            let Some(process) = self.scheduler.threads().find(is_killed).map(|thread| thread.process) else {
                return;
            };
            self.end_process(process, End::Killed(libc::SIGKILL));
        }
    }

    /// Records a thread's exit, and its process's exit if it was the last thread.
    fn end_thread(&mut self, thread: &Thread, end: End) {
        let is_left =
            |other: &Thread| other.process == thread.process && !matches!(other.state, State::Ended);
        if thread.is_first() || !self.scheduler.threads().any(is_left) {
            return self.end_process(thread.process, end);
        }
        // The kernel has cleared the `clear_child_tid` word that joining threads wait on.
        futex::wake_joining(&mut self.scheduler);
    }

    /// Resumes a thread that is about to terminate its whole process, and cleans up that process.
    pub(super) fn end_with_process(&mut self, thread: &Thread, end: End) -> Handled {
        ptrace::resume(thread.id, 0);
        self.scheduler.add(thread.with(State::Ended));
        self.end_process(thread.process, end);
        Handled::Ends
    }

    /// Records the exit of a process whose threads have all exited or are exiting.
    fn end_process(&mut self, process: pid_t, end: End) {
        let may_pass_on = self.may_go_to_background && end == End::Exited(0);
        if process == self.processes.first() && !(may_pass_on && self.processes.pass_on()) {
            // Writes through `mmap` can reach the disk quota without a syscall.
            let cutoff = (end != End::Exited(0) && self.tracker.is_at_limit()).then_some(Cutoff::Disk);
            return self.finish(Ending { cutoff, ..end.into() });
        }
        self.scheduler.reap(|thread| thread.process == process);
        self.processes.remove(process);
        self.timers.forget(process);
        self.waits.forget(process);
        self.breakpoints.forget(process);
        self.scheduler.release_parent(process);
        // The kernel has signalled the parent and any children that requested a parent-death signal. It has also
        // released robust futexes.
        signals::mark_all(&mut self.scheduler);
        futex::wake_joining(&mut self.scheduler);
        self.end_killed(process);
    }

    /// Terminates the program in the middle of a thread's time slice.
    pub(super) fn give_up(&mut self, thread: &Thread, ending: Ending) {
        // The running thread must be reaped too.
        self.scheduler.add(thread.with(State::Ended));
        self.finish(ending);
    }

    /// Records the exit reason and terminates the whole program.
    fn finish(&mut self, ending: Ending) {
        assert!(self.ending.is_none(), "a program ends once, and no thread runs afterwards");
        self.streams.collect();
        self.ending = Some(ending);
        self.kill();
    }

    /// Kills the program if it is still running, and reaps all its threads.
    pub(super) fn kill(&mut self) {
        for process in self.processes.take_all() {
            // If no traced thread remains, the PID may have been reused.
            if self.scheduler.has_thread_of(process) {
                ptrace::send_signal(process, libc::SIGKILL);
            }
        }
        self.scheduler.reap(|_| true);
        self.processes.end_ancestors();
    }
}
