//! The threads of a program, and what each one waits for.

use std::fs::File;
use std::rc::Rc;

use libc::{c_int, pid_t};

use crate::Cutoff;
use crate::linux::calls::Call;
use crate::linux::files::disk::PendingSync;
use crate::linux::tracing::copies::DescriptorTable;
use crate::linux::tracing::memory::{Address, BadAddress, Memory};
use crate::linux::tracing::ptrace::{self, Stop};

use super::blocking::Blocked;
use super::futex::FutexKey;
use super::spins::Spin;

/// A thread of a program. It is stopped unless it has its turn.
#[derive(Debug)]
pub(crate) struct Thread {
    /// The number of the thread, as the tracer sees it.
    pub(crate) id: pid_t,
    /// The number of the thread, as the program sees it.
    pub(crate) own_id: pid_t,
    /// The number of the first thread of its process.
    pub(crate) process: pid_t,
    descriptors: Rc<DescriptorTable>,
    /// The system call at which the thread has stopped last.
    pub(crate) call: Call,
    pub(crate) state: State,
    /// True if a signal may have been sent to the thread since the tracer looked.
    pub(crate) may_have_signal: bool,
    /// The number of times that the thread was interrupted in its computation since its last simulated call.
    pub(crate) interruptions: u64,
    pub(crate) spin: Spin,
}

/// The way in which a stopped thread continues.
#[derive(Debug)]
pub(crate) enum State<D = File> {
    /// It can go on, with this signal if it is not 0.
    Ready(c_int),
    /// Its system call returns this result without being executed.
    Returning(i64),
    /// The tracer has not handled its system call yet.
    AtCall,
    /// It has come to this stop, which the tracer has not handled yet.
    Stopped(Stop),
    /// It waits for something that the tracer simulates.
    Waiting(Wait),
    /// Its system call would block in the kernel.
    Blocked(Box<Blocked<D>>),
    /// It waits in the kernel until this process, which it has created, executes a program or ends.
    InKernel(pid_t),
    /// It has ended, and is gone when all other threads of its process have.
    Ended,
}

/// The condition for a thread to continue.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) event: Event,
    /// The time at which the thread continues in any case, since the start of the run; `u64::MAX` for never.
    pub(crate) deadline_ns: u64,
}

/// The event for which a thread waits.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// Nothing but time, in a call that sleeps.
    Time,
    /// Nothing but time, in the sleep of Go's monitor. It ends early when another thread holds the CPU.
    Nap,
    /// Nothing but time, for a thread that was interrupted while it computed.
    Pause,
    /// Nothing but time, before a call that the tracer has not handled yet.
    Stall,
    /// The end of a sync, behind the call that has begun it.
    Sync(PendingSync),
    /// Another thread wakes the waiters of this futex, if they have one of the bits in common.
    Wake { key: FutexKey, word: Address, expected: u32, bits: u32 },
}

impl Event {
    /// Returns true if a signal ends the wait.
    pub(crate) fn is_interruptible(&self) -> bool {
        matches!(self, Self::Time | Self::Nap | Self::Wake { .. })
    }

    /// Ends the turn of a thread, which waits for this event until a deadline.
    pub(crate) fn until(self, deadline_ns: u64) -> Handled {
        Handled::Stops(State::Waiting(Wait { event: self, deadline_ns }))
    }
}

/// The way in which a thread continues at a system call.
#[derive(Debug)]
pub(crate) enum Handled {
    /// It goes on at once.
    Continues,
    /// It goes on at once, from this state.
    Becomes(State),
    /// Its turn is over.
    Stops(State),
    /// It has begun a sync, and waits for its end.
    Syncs(PendingSync),
    /// It has slept in the kernel, and was interrupted there.
    Slept,
    /// It has ended.
    Ends,
    /// It uses this thing, which the tracer cannot simulate. The program ends without a verdict.
    Unsupported(String),
    /// It has passed a limit, for this reason. The program ends.
    Stuck(String),
    /// It was interrupted while it computed, at a place that differs from run to run. It pauses for so many nanoseconds.
    Preempted(u64),
    /// The program ends without a verdict, although it has done nothing wrong.
    CutOff(Cutoff),
}

/// The result of a step in the handling of a call. An error ends the handling early, and says how the thread continues.
pub(crate) type Handling<T = Handled> = Result<T, Handled>;

impl From<BadAddress> for Handled {
    fn from(_: BadAddress) -> Self {
        Self::Becomes(State::failing(libc::EFAULT))
    }
}

impl State {
    /// Returns the state of a thread whose call fails without being executed.
    pub(crate) fn failing(error: c_int) -> Self {
        assert!(error > 0, "the numbers of errors are positive");
        Self::Returning(-i64::from(error))
    }
}

impl Thread {
    /// Returns a thread that has stopped before its first instruction.
    pub(super) fn new(id: pid_t, own_id: pid_t, process: pid_t, descriptors: Rc<DescriptorTable>) -> Self {
        let call = Call::read(id);
        Self {
            id,
            own_id,
            process,
            descriptors,
            call,
            state: State::Ready(0),
            may_have_signal: false,
            interruptions: 0,
            spin: Spin::default(),
        }
    }

    /// Returns true for the first thread of a process.
    pub(crate) fn is_first(&self) -> bool {
        self.id == self.process
    }

    pub(crate) fn memory(&self) -> Memory {
        Memory::of(self.id)
    }

    /// Copies a descriptor of the thread's process. `None` if it has no such descriptor.
    pub(crate) fn copy_descriptor(&self, descriptor: c_int) -> Option<File> {
        self.descriptors.copy(descriptor)
    }

    /// Returns the same thread in another state.
    pub(crate) fn with(&self, state: State) -> Self {
        Self { state, descriptors: Rc::clone(&self.descriptors), ..*self }
    }

    /// Lets the thread's system call return a result without being executed.
    pub(crate) fn skip(&self, result: i64) -> Handled {
        self.call.skip(self.id, result);
        Handled::Continues
    }

    /// Lets the thread's system call fail without being executed. With the error 0, it succeeds.
    pub(crate) fn fail(&self, error: c_int) -> Handled {
        assert!(error >= 0, "the numbers of errors are positive");
        self.skip(-i64::from(error))
    }

    pub(crate) fn can_run(&self) -> bool {
        matches!(self.state, State::Ready(_) | State::Returning(_) | State::AtCall | State::Stopped(_))
    }

    /// Returns true if the thread waits where Go's scheduler does not expect it, so that its monitor must start another one.
    pub(crate) fn holds_processor(&self) -> bool {
        match &self.state {
            State::Waiting(wait) => matches!(wait.event, Event::Pause | Event::Stall | Event::Sync(_)),
            State::Blocked(_) => !matches!(self.call.number(), libc::SYS_epoll_wait | libc::SYS_epoll_pwait),
            _ => matches!(self.state, State::AtCall | State::Returning(_) | State::InKernel(_)),
        }
    }

    /// Returns true if the thread was killed while it was stopped.
    pub(crate) fn is_dying(&self) -> bool {
        !matches!(self.state, State::InKernel(_) | State::Ended) && ptrace::is_dying(self.id)
    }

    /// Returns the time at which the thread continues in any case; `u64::MAX` for never.
    pub(crate) fn deadline_ns(&self) -> u64 {
        match &self.state {
            State::Waiting(wait) => wait.deadline_ns,
            State::Blocked(blocked) => blocked.deadline_ns(),
            _ => u64::MAX,
        }
    }
}
