//! The threads of a program, and what each one waits for.

use libc::{c_int, c_long, pid_t, user_regs_struct};

use super::blocking::Blocked;
use super::disk::PendingSync;
use super::futex::FutexKey;
use super::ptrace::{self, Stop};

/// A thread of a program. It is stopped unless it has its turn.
#[derive(Debug)]
pub(super) struct Thread {
    /// The number of the thread, as the conductor sees it.
    pub(super) id: pid_t,
    /// The number of the thread, as the program sees it.
    pub(super) own_id: pid_t,
    /// The number of the first thread of its process.
    pub(super) process: pid_t,
    /// The registers at the system call before which the thread is stopped.
    pub(super) registers: user_regs_struct,
    pub(super) state: State,
    /// True if a signal may have been sent to the thread since the conductor looked.
    pub(super) may_have_signal: bool,
    /// The number of times that the thread was interrupted in its computation since its last simulated call.
    pub(super) interruptions: u64,
}

/// The way in which a stopped thread continues.
#[derive(Debug)]
pub(super) enum State {
    /// It can go on, with this signal if it is not 0.
    Ready(c_int),
    /// Its system call returns this result without being executed.
    Returning(i64),
    /// The conductor has not handled its system call yet.
    AtCall,
    /// It has come to this stop, which the conductor has not handled yet.
    Stopped(Stop),
    /// It waits for something that the conductor simulates.
    Waiting(Wait),
    /// Its system call would block in the kernel.
    Blocked(Box<Blocked>),
    /// It waits in the kernel until this process, which it has created, executes a program or ends.
    InKernel(pid_t),
    /// It has ended, and is gone when all other threads of its process have.
    Ended,
}

/// The condition for a thread to continue.
#[derive(Debug)]
pub(super) struct Wait {
    pub(super) event: Event,
    /// The time at which the thread continues in any case, since the start of the run; `u64::MAX` for never.
    pub(super) deadline_ns: u64,
}

/// The event for which a thread waits.
#[derive(Debug)]
pub(super) enum Event {
    /// Nothing but time, in a call that sleeps.
    Time,
    /// Nothing but time, in the sleep of Go's monitor. It ends early when another thread holds the processor.
    Nap,
    /// Nothing but time, for a thread that was interrupted while it computed.
    Pause,
    /// Nothing but time, before a call that the conductor has not handled yet.
    Stall,
    /// The end of a sync, behind the call that has begun it.
    Sync(PendingSync),
    /// Another thread wakes the waiters of this futex, if they have one of the bits in common.
    Wake { key: FutexKey, address: u64, expected: u32, bits: u32 },
}

impl Event {
    /// Returns true if a signal ends the wait.
    pub(super) fn is_interruptible(&self) -> bool {
        matches!(self, Self::Time | Self::Nap | Self::Wake { .. })
    }

    /// Ends the turn of a thread, which waits for this event until a deadline.
    pub(super) fn until(self, deadline_ns: u64) -> Handled {
        Handled::Stops(State::Waiting(Wait { event: self, deadline_ns }))
    }
}

/// The way in which a thread continues at a system call.
#[derive(Debug)]
pub(super) enum Handled {
    /// It goes on at once.
    Continues,
    /// It goes on at once, from this state.
    Becomes(State),
    /// Its turn is over.
    Stops(State),
    /// It has ended.
    Ends,
}

impl Thread {
    /// Returns the number of the system call.
    pub(super) fn call(&self) -> c_long {
        self.registers.orig_rax.cast_signed()
    }

    /// Returns the arguments of the system call.
    pub(super) fn arguments(&self) -> [u64; 6] {
        let user_regs_struct { rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    /// Returns the same thread in another state.
    pub(super) fn with(&self, state: State) -> Self {
        Self { state, ..*self }
    }

    /// Lets the thread's system call return a result without being executed.
    pub(super) fn skip(&self, result: i64) -> Handled {
        ptrace::skip_call(self.id, &self.registers, result);
        Handled::Continues
    }

    /// Lets the thread's system call fail without being executed.
    pub(super) fn fail(&self, error: c_int) -> Handled {
        self.skip(-i64::from(error))
    }

    pub(super) fn can_run(&self) -> bool {
        matches!(self.state, State::Ready(_) | State::Returning(_) | State::AtCall | State::Stopped(_))
    }

    /// Returns true if the thread waits where Go's scheduler does not expect it, so that its monitor must start another one.
    pub(super) fn holds_processor(&self) -> bool {
        match &self.state {
            State::Waiting(wait) => matches!(wait.event, Event::Pause | Event::Stall | Event::Sync(_)),
            State::Blocked(_) => !matches!(self.call(), libc::SYS_epoll_wait | libc::SYS_epoll_pwait),
            _ => matches!(self.state, State::AtCall | State::Returning(_) | State::InKernel(_)),
        }
    }

    /// Returns true if the thread was killed while it was stopped.
    pub(super) fn is_dying(&self) -> bool {
        !matches!(self.state, State::InKernel(_) | State::Ended) && ptrace::is_dying(self.id)
    }

    /// Returns the time at which the thread continues in any case; `u64::MAX` for never.
    pub(super) fn deadline_ns(&self) -> u64 {
        match &self.state {
            State::Waiting(wait) => wait.deadline_ns,
            State::Blocked(blocked) => blocked.deadline_ns,
            _ => u64::MAX,
        }
    }
}
