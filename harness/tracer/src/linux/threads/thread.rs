//! Per-thread tracer state, including what each thread is waiting for.

use std::fs::File;
use std::rc::Rc;

use libc::{c_int, pid_t};

use crate::Cutoff;
use crate::linux::arch::numbers;
use crate::linux::calls::Call;
use crate::linux::files::disk::PendingSync;
use crate::linux::tracing::copies::DescriptorTable;
use crate::linux::tracing::memory::{Address, BadAddress, Memory};
use crate::linux::tracing::ptrace::{self, Stop};

use super::blocking::Blocked;
use super::futex::FutexKey;
use super::spins::Spin;

/// A traced thread. It is stopped except during its time slice.
#[derive(Debug)]
pub(crate) struct Thread {
    /// The thread ID as seen by the tracer.
    pub(crate) id: pid_t,
    /// The thread ID as seen by the program.
    pub(crate) own_id: pid_t,
    /// The PID of the thread's process, as seen by the tracer.
    pub(crate) process: pid_t,
    descriptors: Rc<DescriptorTable>,
    /// The system call at which the thread most recently stopped.
    pub(crate) call: Call,
    pub(crate) state: State,
    /// True if a signal may have been sent to the thread since the tracer last checked.
    pub(crate) may_have_signal: bool,
    /// How many times the thread has been preempted since its last simulated syscall.
    pub(crate) interruptions: u64,
    pub(crate) spin: Spin,
}

/// The scheduling state of a stopped thread.
#[derive(Debug)]
pub(crate) enum State<D = File> {
    /// The thread is runnable. A nonzero value is a signal to deliver on resume.
    Ready(c_int),
    /// The thread is runnable. Its syscall will be skipped and will return this value.
    Returning(i64),
    /// The thread is at the entry of a syscall that the tracer has not handled yet.
    AtCall,
    /// The thread has reached a ptrace stop that the tracer has not handled yet.
    Stopped(Stop),
    /// The thread is waiting for a simulated event.
    Waiting(Wait),
    /// The thread is parked because its syscall would block in the kernel.
    Blocked(Box<Blocked<D>>),
    /// The thread is blocked in `vfork` until this child calls `execve` or exits.
    InKernel(pid_t),
    /// The thread has exited, and will be reaped once the rest of its process has.
    Ended,
}

/// A wait for a simulated event, with a deadline.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) event: Event,
    /// The time at which the wait expires, measured from the start of the run, or `u64::MAX` for never.
    pub(crate) deadline_ns: u64,
}

/// What a thread is waiting for.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// The end of a sleep syscall.
    Time,
    /// The end of an extended sleep of Go's sysmon thread. The sleep is cut short if another thread blocks while
    /// holding the CPU.
    SysmonSleep,
    /// The end of a pause between two syscalls, in a CPU-bound thread or at a function entry.
    Pause,
    /// The end of a stall injected before a syscall that has not been handled yet.
    Stall,
    /// The completion of an fsync that the thread's syscall started.
    Sync(PendingSync),
    /// A wake on this futex whose bitset overlaps `bits`.
    Wake { key: FutexKey, word: Address, expected: u32, bits: u32 },
}

impl Event {
    /// Returns true if a signal can interrupt the wait.
    pub(crate) fn is_interruptible(&self) -> bool {
        matches!(self, Self::Time | Self::SysmonSleep | Self::Wake { .. })
    }

    /// Ends the thread's time slice and makes it wait for this event until `deadline_ns`.
    pub(crate) fn until(self, deadline_ns: u64) -> Handled {
        Handled::Stops(State::Waiting(Wait { event: self, deadline_ns }))
    }
}

/// What happens to a thread after the tracer has handled its system call.
#[derive(Debug)]
pub(crate) enum Handled {
    /// The thread resumes immediately.
    Continues,
    /// The thread continues immediately from the given state.
    Becomes(State),
    /// The thread's time slice ends, leaving it in the given state.
    Stops(State),
    /// The thread started an fsync and must wait for it to complete.
    Syncs(PendingSync),
    /// The thread blocked in the kernel, and the tracer interrupted it. Its syscall has this result or restart code.
    Slept(i64),
    /// The thread exited.
    Ends,
    /// The thread used this unsupported feature. The program is killed without a verdict.
    Unsupported(String),
    /// The thread exceeded the limit described by the string. The program is killed.
    Stuck(String),
    /// The thread was preempted at a nondeterministic point, and pauses for this many nanoseconds.
    Preempted(u64),
    /// The program is killed without a verdict, although it has not itself failed.
    CutOff(Cutoff),
}

/// The result of one step in handling a syscall. `Err` short-circuits the handler with the thread's outcome.
pub(crate) type Handling<T = Handled> = Result<T, Handled>;

impl From<BadAddress> for Handled {
    fn from(_: BadAddress) -> Self {
        Self::Becomes(State::failing(libc::EFAULT))
    }
}

impl State {
    /// Returns the state in which a thread's syscall is skipped and fails with `error`.
    pub(crate) fn failing(error: c_int) -> Self {
        assert!(error > 0, "errno values are positive");
        Self::Returning(-i64::from(error))
    }
}

impl Thread {
    /// Creates the state for a thread that is stopped before its first instruction.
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

    /// Returns true if this is the thread group leader.
    pub(crate) fn is_first(&self) -> bool {
        self.id == self.process
    }

    pub(crate) fn memory(&self) -> Memory {
        Memory::of(self.id)
    }

    pub(crate) fn descriptors(&self) -> &Rc<DescriptorTable> {
        &self.descriptors
    }

    /// Duplicates one of the thread's file descriptors into the tracer. Returns `None` if it is not open.
    pub(crate) fn copy_descriptor(&self, descriptor: c_int) -> Option<File> {
        self.descriptors.copy(descriptor)
    }

    /// Returns a copy of this thread with a different state.
    pub(crate) fn with(&self, state: State) -> Self {
        Self { state, descriptors: Rc::clone(&self.descriptors), ..*self }
    }

    /// Skips the thread's system call and makes it return `result`.
    pub(crate) fn skip(&self, result: i64) -> Handled {
        self.call.skip(self.id, result);
        Handled::Continues
    }

    /// Skips the thread's system call and makes it fail with `error`, or succeed if `error` is 0.
    pub(crate) fn fail(&self, error: c_int) -> Handled {
        assert!(error >= 0, "errno values are positive");
        self.skip(-i64::from(error))
    }

    pub(crate) fn can_run(&self) -> bool {
        matches!(self.state, State::Ready(_) | State::Returning(_) | State::AtCall | State::Stopped(_))
    }

    /// Returns true if the thread is blocked where the Go scheduler does not expect it, so that sysmon must start
    /// another thread.
    pub(crate) fn holds_cpu(&self) -> bool {
        match &self.state {
            State::Waiting(wait) => matches!(wait.event, Event::Pause | Event::Stall | Event::Sync(_)),
            State::Blocked(_) => {
                !matches!(self.call.number(), numbers::SYS_epoll_wait | numbers::SYS_epoll_pwait)
            }
            _ => matches!(self.state, State::AtCall | State::Returning(_) | State::InKernel(_)),
        }
    }

    /// Returns true if the thread was killed while it was stopped.
    pub(crate) fn is_dying(&self) -> bool {
        !matches!(self.state, State::InKernel(_) | State::Ended) && ptrace::is_dying(self.id)
    }

    /// Returns the time at which the thread's wait expires, or `u64::MAX` for never.
    pub(crate) fn deadline_ns(&self) -> u64 {
        match &self.state {
            State::Waiting(wait) => wait.deadline_ns,
            State::Blocked(blocked) => blocked.deadline_ns(),
            _ => u64::MAX,
        }
    }
}
