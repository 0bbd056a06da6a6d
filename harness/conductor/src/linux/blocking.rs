//! The rule for calls that block, which also holds for calls that the conductor does not know.
//!
//! An *attempt* executes a call while `PTRACE_INTERRUPT` is pending. The kernel then does all that it can do at once, and returns
//! "interrupted" where it would sleep. The thread stays stopped on its way to its signal handlers, and makes another attempt when
//! something has happened. From there the kernel either restarts the call or delivers a signal, so it handles `SA_RESTART` itself.

use libc::{pid_t, user_regs_struct};

use super::classes::{Class, Handler, classify};
use super::descriptors::Watched;
use super::ptrace::{self, Stop};
use super::status::Status;
use super::thread::{Handled, State, Thread};
use super::{Program, transfers};

/// The results by which the kernel marks an interrupted call. They decide whether it restarts after a signal handler.
const RESTART_IF_ASKED: i64 = -512;
const RESTART_ALWAYS: i64 = -513;
const RESTART_WITHOUT_HANDLER: i64 = -514;
const RESTART_WITH_DEADLINE: i64 = -516;

/// A call that cannot finish yet.
#[derive(Debug)]
pub(super) struct Blocked {
    /// The registers with which the program made the call.
    call: user_regs_struct,
    /// The number of the thread, as the program sees it.
    own_id: pid_t,
    pub(super) deadline_ns: u64,
    pub(super) cause: Cause,
    /// True if the call returns only when all its bytes or messages are through.
    pub(super) is_whole: bool,
    /// The bytes or messages that earlier attempts have transferred.
    done: u64,
    /// The result of the last attempt; `None` while the thread stands before the call.
    restart: Option<i64>,
}

/// The event after which another attempt is worth its cost. A signal always is one.
#[derive(Debug)]
pub(super) enum Cause {
    /// Anything: the progress of the program differs from this one.
    Progress(u64),
    /// One of these descriptors is ready.
    Descriptors(Vec<Watched>),
    /// Only a signal, or the end of a process.
    Signal,
}

impl Program {
    /// Returns the call before which a thread stands, as one that may block.
    pub(super) fn blocked(&self, thread: &Thread, cause: Cause) -> Box<Blocked> {
        let deadline_ns = transfers::deadline_ns(thread.id, thread.registers, &self.time);
        // A timeout of zero does not wait until the conductor has caught up with the program's time.
        let deadline_ns = if deadline_ns <= self.time.now_ns() { 0 } else { deadline_ns };
        Box::new(Blocked {
            call: thread.registers,
            own_id: thread.own_id,
            deadline_ns,
            cause,
            is_whole: false,
            done: 0,
            restart: None,
        })
    }

    /// Handles a call that may wait for something other than a descriptor.
    pub(super) fn wait_in_call(&mut self, thread: &Thread) -> Handled {
        let cause = match thread.call() {
            libc::SYS_pause | libc::SYS_rt_sigsuspend | libc::SYS_rt_sigtimedwait => Cause::Signal,
            libc::SYS_wait4 | libc::SYS_waitid => Cause::Signal,
            _ => Cause::Progress(self.progress),
        };
        self.first_attempt(thread, self.blocked(thread, cause))
    }

    /// Handles a thread that slept in the kernel and was interrupted. If the call can finish after all, nothing shows that.
    pub(super) fn take_out(&mut self, thread: &mut Thread) -> Handled {
        thread.registers = ptrace::registers(thread.id);
        let restart = restart_code(thread.registers.rax.cast_signed());
        if thread.call() < 0 || restart.is_none() || is_splice(&thread.registers) {
            return Handled::Continues;
        }
        let mut blocked = self.blocked(thread, Cause::Progress(self.progress));
        blocked.restart = restart;
        self.settle_network();
        let _both_ends = self.pair_fifo(thread);
        self.first_attempt(thread, blocked)
    }

    /// Attempts a call, and parks the thread if it blocks.
    pub(super) fn first_attempt(&mut self, thread: &Thread, mut blocked: Box<Blocked>) -> Handled {
        let Some(state) = self.attempt_with_signals(thread.id, &mut blocked) else {
            self.add_to_digest(3, blocked.call.orig_rax);
            return Handled::Stops(State::Blocked(blocked));
        };
        Handled::Becomes(state)
    }

    /// Attempts a call. One that is interrupted at its beginning gets a second attempt, in which it sees a pending signal.
    fn attempt_with_signals(&mut self, id: pid_t, blocked: &mut Blocked) -> Option<State> {
        let is_first = blocked.restart.is_none();
        self.attempt(id, blocked).or_else(|| if is_first { self.attempt(id, blocked) } else { None })
    }

    /// Lets the blocked thread at this index see its signals. Returns true if it can run now.
    pub(super) fn attempt_for_signal(&mut self, index: usize) -> bool {
        let thread = &mut self.threads[index];
        let State::Blocked(mut blocked) = std::mem::replace(&mut thread.state, State::Ended) else {
            unreachable!("only blocked threads make attempts")
        };
        let id = thread.id;
        let state = self.attempt_with_signals(id, &mut blocked);
        self.threads[index].state = state.unwrap_or(State::Blocked(blocked));
        self.threads[index].can_run()
    }

    /// Lets the blocked thread at this index try again, if it has a cause or is late. Returns true if it can run now.
    pub(super) fn retry(&mut self, index: usize) -> bool {
        let thread = &mut self.threads[index];
        let State::Blocked(blocked) = &mut thread.state else { return false };
        let has_cause = match &mut blocked.cause {
            Cause::Progress(tried) => std::mem::replace(tried, self.progress) != self.progress,
            Cause::Descriptors(watched) => Watched::is_any_ready(watched),
            Cause::Signal => false,
        };
        if !has_cause && blocked.deadline_ns > self.now_ns {
            return false;
        }
        // Most waits need no attempt.
        thread.state = match (has_cause, blocked.restart) {
            (true, None) if is_splice(&blocked.call) => State::AtCall,
            (true, Some(_)) if is_splice(&blocked.call) => State::Ready(0),
            (true, None) if !blocked.is_whole && !transfers::reports_rest(&blocked.call) => State::Ready(0),
            (false, None) => {
                transfers::report_rest(thread.id, blocked.call, 0);
                State::Returning(transfers::time_out(thread.id, blocked.call))
            }
            _ => return self.attempt_for_signal(index),
        };
        true
    }

    /// Executes as much of a call as is possible now. Returns the way in which the thread continues; `None` if it still blocks.
    fn attempt(&mut self, id: pid_t, blocked: &mut Blocked) -> Option<State> {
        let call = blocked.call;
        let mut next =
            if blocked.done == 0 { call } else { transfers::rest(id, &call, blocked.done).unwrap_or(call) };
        let (result, signal) = loop {
            let result = match run_interrupted(id, &transfers::without_timeout(next), blocked.restart) {
                Ok(result) => result,
                Err(Stop::Signal(signal)) => break (blocked.result_for_handler(), signal),
                Err(stop) => return Some(State::Stopped(stop)),
            };
            if let Some(code) = restart_code(result) {
                blocked.restart = Some(code);
                if blocked.deadline_ns > self.now_ns {
                    return None;
                }
                break (transfers::time_out(id, call), 0);
            }
            let is_partial = blocked.is_whole && result > 0;
            match is_partial.then(|| transfers::rest(id, &call, blocked.done + result as u64)).flatten() {
                Some(rest) => next = rest,
                None => break (result, 0),
            }
            (blocked.done, blocked.restart) = (blocked.done + result as u64, Some(RESTART_IF_ASKED));
            // The other end may continue, although this thread has no turn.
            (self.progress, self.turns, self.has_written) = (self.progress + 1, self.turns + 1, true);
        };
        let result = if blocked.done > 0 { blocked.done as i64 + result.max(0) } else { result };
        transfers::report_rest(id, call, blocked.deadline_ns.saturating_sub(self.time.now_ns()));
        if call.orig_rax.cast_signed() == libc::SYS_wait4 && result > 0 {
            // The resources that the child has used differ from run to run.
            ptrace::write_words(id, call.r10, &[0; 18]);
        }
        self.log_result(id, blocked.own_id, result);
        ptrace::set_registers(id, &user_regs_struct { rax: result.cast_unsigned(), ..call });
        Some(State::Ready(signal))
    }
}

impl Blocked {
    /// Returns the result with which the call meets a signal handler. A call with a timeout is never restarted.
    fn result_for_handler(&self) -> i64 {
        match self.restart {
            Some(RESTART_IF_ASKED) if self.deadline_ns != u64::MAX => RESTART_WITHOUT_HANDLER,
            restart => restart.unwrap_or(RESTART_WITHOUT_HANDLER),
        }
    }
}

/// Executes a call that cannot sleep, and returns its result. With a code in `restart`, the thread stands behind an earlier
/// attempt. The error is the stop that came in between: a signal that the program notices, or its end.
fn run_interrupted(id: pid_t, call: &user_regs_struct, restart: Option<i64>) -> Result<i64, Stop> {
    let rax = restart.map_or(call.rax, i64::cast_unsigned);
    ptrace::set_registers(id, &user_regs_struct { rax, ..*call });
    if restart.is_some() {
        loop {
            ptrace::resume_to_boundary(id, 0);
            match ptrace::wait(id) {
                Stop::Boundary => break,
                // A traced thread also receives the signals that it ignores.
                Stop::Signal(signal) if Status::read(id).ignores(signal) => {}
                Stop::Interrupted => {}
                stop => return Err(stop),
            }
        }
    }
    // Every stop clears the pending interruption, also that of the filter.
    loop {
        ptrace::interrupt(id);
        ptrace::resume(id, 0);
        match ptrace::wait(id) {
            Stop::Call => {}
            Stop::Interrupted => return Ok(ptrace::registers(id).rax.cast_signed()),
            stop => return Err(stop),
        }
    }
}

/// Returns the code with which an interrupted call is parked: one that neither shows the interruption nor keeps a real deadline.
fn restart_code(result: i64) -> Option<i64> {
    match result {
        RESTART_IF_ASKED | RESTART_ALWAYS => Some(result),
        RESTART_WITHOUT_HANDLER | RESTART_WITH_DEADLINE => Some(RESTART_WITHOUT_HANDLER),
        _ => (result == -i64::from(libc::EINTR)).then_some(RESTART_WITHOUT_HANDLER),
    }
}

/// Returns true for the calls that give up before they begin if they are interrupted. They run when their descriptors are ready.
fn is_splice(call: &user_regs_struct) -> bool {
    matches!(classify(call.orig_rax), Some((_, Class::Simulated(Handler::Splice))))
}
