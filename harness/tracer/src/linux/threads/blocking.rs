//! The generic mechanism for blocking syscalls. It also works for syscalls that the tracer does not simulate.
//!
//! An *attempt* runs a syscall with `PTRACE_INTERRUPT` pending. The kernel does whatever it can without blocking, and
//! reports an interruption where it would otherwise sleep. The thread then stays stopped just before signal delivery,
//! and retries when something has changed. From that stop, the kernel either restarts the syscall or delivers a signal,
//! so it handles `SA_RESTART` itself.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use libc::{c_int, pid_t};

use crate::linux::arch::{ERESTART_RESTARTBLOCK, ERESTARTNOHAND, ERESTARTNOINTR, ERESTARTSYS, interruption};
use crate::linux::calls::Call;
use crate::linux::calls::record::CallRecord;
use crate::linux::calls::requests::{Awaited, Request};
use crate::linux::files::paths;
use crate::linux::snapshot::Translation;
use crate::linux::time::clock::Clock;
use crate::linux::tracing::copies::{Watched, option};
use crate::linux::tracing::memory::BadAddress;
use crate::linux::tracing::ptrace::{self, Stop};
use crate::linux::tracing::status::Status;

use super::progress::Progress;
use super::scheduler::Scheduler;
use super::thread::{Handled, Handling, State, Thread};

/// The state of a blocked syscall.
#[derive(Debug)]
pub(crate) struct Blocked<D = File> {
    deadline_ns: u64,
    cause: Cause<D>,
    /// True if the syscall returns only after transferring all its bytes or messages.
    is_whole: bool,
    /// The number of bytes or messages that earlier attempts transferred.
    done: u64,
    /// The restart code from the last attempt, or `None` if the thread is still at syscall entry.
    restart: Option<i64>,
}

/// The condition under which a blocked syscall is worth retrying. A signal always triggers a retry.
#[derive(Debug)]
pub(crate) enum Cause<D = File> {
    /// Retry after any activity, that is, once the program's progress counter differs from this value.
    Progress(u64),
    /// Retry when one of these descriptors is ready.
    Descriptors(Vec<Watched<D>>),
    /// Retry only after a signal or a process exit.
    Signal,
}

/// The program state that is borrowed to attempt blocking syscalls.
#[derive(Debug)]
pub(crate) struct Attempts<'a> {
    clock: &'a Clock,
    progress: &'a mut Progress,
    record: &'a mut CallRecord,
}

impl<'a> Attempts<'a> {
    pub(crate) fn new(clock: &'a Clock, progress: &'a mut Progress, record: &'a mut CallRecord) -> Self {
        Self { clock, progress, record }
    }

    pub(crate) fn clock(&self) -> &'a Clock {
        self.clock
    }

    /// Returns the retry condition to use when the tracer cannot tell what a syscall is waiting for.
    pub(crate) fn any_progress(&self) -> Cause {
        Cause::Progress(self.progress.events())
    }

    /// Handles a syscall that may block on something other than a file descriptor.
    pub(crate) fn wait_in_call(&mut self, thread: &Thread, awaited: Awaited) -> Handling {
        let cause = match awaited {
            Awaited::Signal | Awaited::Child { .. } => Cause::Signal,
            Awaited::Other => self.any_progress(),
        };
        Ok(self.first(thread, Blocked::new(thread, cause, self.clock)?))
    }

    /// Attempts a syscall and parks the thread if it would block.
    pub(crate) fn first(&mut self, thread: &Thread, mut blocked: Blocked) -> Handled {
        assert_eq!(blocked.done, 0, "nothing is transferred before the first attempt");
        match self.attempt_with_signals(thread, &mut blocked) {
            Some(state) => Handled::Becomes(state),
            None => {
                self.record.note_blocked(&thread.call);
                blocked.park()
            }
        }
    }

    /// Attempts a syscall. If the initial attempt is interrupted, makes a second one so that pending signals are
    /// noticed.
    fn attempt_with_signals(&mut self, thread: &Thread, blocked: &mut Blocked) -> Option<State> {
        let is_first = blocked.restart.is_none();
        let state = self.attempt(thread, blocked);
        if state.is_none() && is_first { self.attempt(thread, blocked) } else { state }
    }

    /// Retries a blocked thread's syscall and checks for pending signals. Returns true if the thread is now runnable.
    pub(super) fn again(&mut self, thread: &mut Thread) -> bool {
        let State::Blocked(mut blocked) = std::mem::replace(&mut thread.state, State::Ended) else {
            unreachable!("only blocked threads make attempts")
        };
        let state = self.attempt_with_signals(thread, &mut blocked);
        thread.state = state.unwrap_or(State::Blocked(blocked));
        thread.can_run()
    }

    /// Retries a blocked thread if its retry condition holds or its timeout has expired. Returns true if it is now
    /// runnable.
    pub(super) fn retry(&mut self, thread: &mut Thread) -> bool {
        let State::Blocked(blocked) = &mut thread.state else { return false };
        let has_cause = match &mut blocked.cause {
            Cause::Progress(tried) => {
                let events = self.progress.events();
                assert!(*tried <= events, "progress never goes back");
                std::mem::replace(tried, events) != events
            }
            Cause::Descriptors(watched) => Watched::is_any_ready(watched),
            Cause::Signal => false,
        };
        if !has_cause && blocked.deadline_ns > self.clock.tracer_ns() {
            return false;
        }
        // Most waits can be resolved without attempting the syscall.
        thread.state = match (has_cause, blocked.restart) {
            (true, None) if is_splice(&thread.call) => State::AtCall,
            (true, Some(_)) if is_splice(&thread.call) => State::Ready(0),
            (true, None) if !blocked.is_whole && !thread.call.reports_rest() => State::Ready(0),
            (false, None) => {
                thread.call.report_rest(thread.memory(), 0);
                State::Returning(thread.call.time_out(thread.memory()))
            }
            _ => return self.again(thread),
        };
        true
    }

    /// Runs a syscall as far as it can go without blocking. Returns the thread's next state, or `None` if it is still
    /// blocked.
    fn attempt(&mut self, thread: &Thread, blocked: &mut Blocked) -> Option<State> {
        assert!(blocked.done == 0 || blocked.is_whole, "only a whole transfer continues after a part");
        let (call, memory) = (&thread.call, thread.memory());
        let mut rest = if blocked.done == 0 { None } else { call.rest(memory, blocked.done) };
        let (result, signal) = loop {
            let result = match run_interrupted(thread.id, rest.as_ref().unwrap_or(call), blocked.restart) {
                Ok(result) => result,
                Err(Stop::Signal(signal)) => break (blocked.result_for_handler(), signal),
                Err(stop) => return Some(State::Stopped(stop)),
            };
            if let Some(code) = restart_code(result) {
                blocked.restart = Some(code);
                if blocked.deadline_ns > self.clock.tracer_ns() {
                    return None;
                }
                break (call.time_out(memory), 0);
            }
            let may_be_partial = blocked.is_whole && result > 0;
            rest = if may_be_partial { call.rest(memory, blocked.done + result as u64) } else { None };
            if rest.is_none() {
                break (result, 0);
            }
            blocked.done += result as u64;
            blocked.restart = Some(ERESTARTSYS);
            // The transfer may unblock the other end, even though this thread was not scheduled.
            self.progress.note_event();
            self.progress.note_slice();
            self.progress.note_write();
        };
        let result = if blocked.done > 0 { blocked.done as i64 + result.max(0) } else { result };
        call.report_rest(memory, blocked.deadline_ns.saturating_sub(self.clock.now_ns()));
        if result > 0 {
            call.hide_usage(memory);
        }
        self.record.log_result(thread, result);
        call.finish(thread.id, result);
        Some(State::Ready(signal))
    }

    /// Wakes threads that are blocked opening the other end of the FIFO that this thread is opening. A failed attempt
    /// is rolled back, so two opens would never rendezvous. The returned file holds both ends open until this thread
    /// has made its attempt.
    pub(crate) fn pair_fifo(&mut self, thread: &Thread, scheduler: &mut Scheduler) -> Option<File> {
        let own = FifoEnd::opened_by(thread)?;
        let is_other_end = |other: &&mut Thread| {
            matches!(other.state, State::Blocked(_))
                && FifoEnd::opened_by(other)
                    .is_some_and(|other| other.fifo == own.fifo && other.mode != own.mode)
        };
        let others: Vec<&mut Thread> = scheduler.threads_mut().filter(is_other_end).collect();
        if others.is_empty() {
            return None;
        }
        let both_ends = File::options().read(true).write(true).open(paths::path_of(&own.handle)).ok()?;
        for other in others {
            self.again(other);
        }
        Some(both_ends)
    }
}

/// The end of a FIFO that a thread is opening.
struct FifoEnd {
    handle: File,
    /// The FIFO's device and inode numbers.
    fifo: (u64, u64),
    /// The access mode, such as `O_RDONLY`.
    mode: c_int,
}

impl FifoEnd {
    fn opened_by(thread: &Thread) -> Option<Self> {
        let opened = paths::opened_by(thread.id, &thread.call)?;
        let handle = paths::find(thread.id, &opened.path)?;
        let fifo = handle.metadata().ok().filter(|file| file.file_type().is_fifo())?;
        Some(Self { handle, fifo: (fifo.dev(), fifo.ino()), mode: opened.flags & libc::O_ACCMODE })
    }
}

impl<D> Blocked<D> {
    pub(super) fn translate<E>(&self, by: &Translation<'_, D, E>) -> io::Result<Blocked<E>> {
        let Self { deadline_ns, ref cause, is_whole, done, restart } = *self;
        let cause = match cause {
            Cause::Progress(events) => Cause::Progress(*events),
            Cause::Descriptors(all) => {
                Cause::Descriptors(all.iter().map(|one| one.translate(by)).collect::<io::Result<_>>()?)
            }
            Cause::Signal => Cause::Signal,
        };
        Ok(Blocked { deadline_ns, cause, is_whole, done, restart })
    }
}

impl Blocked {
    /// Creates the blocking state for a thread that is stopped at syscall entry.
    pub(crate) fn new(thread: &Thread, cause: Cause, clock: &Clock) -> Result<Self, BadAddress> {
        let deadline_ns = clock.deadline_ns(thread.call.timeout(), thread.memory())?;
        // A zero timeout expires immediately, even if the program's clock is ahead of the simulation.
        let deadline_ns = if deadline_ns <= clock.now_ns() { 0 } else { deadline_ns };
        Ok(Self { deadline_ns, cause, is_whole: false, done: 0, restart: None })
    }

    /// Creates the blocking state for a syscall that waits on one descriptor. For a socket, the timeout is read from
    /// `timeout_option`.
    pub(crate) fn on_descriptor(watched: Watched, timeout_option: c_int, clock: &Clock) -> Self {
        let [seconds, microseconds] = option(&watched.descriptor, timeout_option);
        let length_ns = seconds.saturating_mul(1_000_000_000).saturating_add(microseconds * 1_000);
        let deadline_ns = if length_ns == 0 { u64::MAX } else { clock.after_ns(length_ns) };
        Self {
            deadline_ns,
            cause: Cause::Descriptors(vec![watched]),
            is_whole: false,
            done: 0,
            restart: None,
        }
    }

    /// Creates the blocking state for a thread that was interrupted while sleeping in the kernel. Returns `None` if the
    /// kernel should finish the syscall.
    pub(crate) fn after_sleep(thread: &Thread, result: i64, attempts: &Attempts<'_>) -> Option<Self> {
        let restart = restart_code(result)?;
        if thread.call.number() < 0 || is_splice(&thread.call) {
            return None;
        }
        let blocked = Self::new(thread, attempts.any_progress(), attempts.clock).ok()?;
        Some(Self { restart: Some(restart), ..blocked })
    }

    pub(crate) fn with_cause(self, cause: Cause) -> Self {
        Self { cause, ..self }
    }

    /// Keeps the syscall blocked until all its bytes or messages are transferred.
    pub(crate) fn until_whole(self) -> Self {
        Self { is_whole: true, ..self }
    }

    /// Parks the thread in this syscall, which ends its time slice.
    pub(crate) fn park(self) -> Handled {
        Handled::Stops(State::Blocked(Box::new(self)))
    }

    pub(crate) fn deadline_ns(&self) -> u64 {
        self.deadline_ns
    }

    /// Returns true if the timeout had already expired when the syscall started.
    pub(crate) fn is_late(&self) -> bool {
        self.deadline_ns == 0
    }

    /// Returns the restart code to use when a signal handler interrupts the syscall. Syscalls with a timeout are never
    /// restarted.
    fn result_for_handler(&self) -> i64 {
        match self.restart {
            Some(ERESTARTSYS) if self.deadline_ns != u64::MAX => ERESTARTNOHAND,
            restart => restart.unwrap_or(ERESTARTNOHAND),
        }
    }
}

/// Runs a syscall with an interrupt pending, so that it cannot sleep, and returns its result. `restart` is set if the
/// thread is stopped after an earlier attempt. Returns `Err` with the stop if a non-ignored signal or the thread's exit
/// intervenes.
fn run_interrupted(id: pid_t, call: &Call, restart: Option<i64>) -> Result<i64, Stop> {
    assert_eq!(restart, restart.and_then(restart_code), "a parked syscall has a valid restart code");
    let entry = call.without_timeout();
    restart.map_or(entry, |code| interruption::restarting(entry, code)).write(id);
    if restart.is_some() {
        loop {
            ptrace::resume_to_boundary(id, 0);
            match ptrace::wait(id) {
                Stop::Boundary => break,
                // A tracee stops even for signals that it ignores.
                Stop::Signal(signal) if Status::read(id).ignores(signal) => {}
                Stop::Interrupted => {}
                stop => return Err(stop),
            }
        }
    }
    interruption::run(id, &entry)
}

/// Returns the restart code for parking an interrupted syscall: one that neither exposes the interruption nor keeps a
/// real-time deadline.
fn restart_code(result: i64) -> Option<i64> {
    match result {
        ERESTARTSYS | ERESTARTNOINTR => Some(result),
        ERESTARTNOHAND | ERESTART_RESTARTBLOCK => Some(ERESTARTNOHAND),
        _ => (result == -i64::from(libc::EINTR)).then_some(ERESTARTNOHAND),
    }
}

/// Returns true for `splice`-like syscalls. A pending interrupt aborts them before they do any work, so they are run
/// only once their descriptors are ready.
fn is_splice(call: &Call) -> bool {
    matches!(call.request(), Request::Splice(_))
}
