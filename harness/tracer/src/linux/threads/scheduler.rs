//! A program's run queue and scheduling policy.
//!
//! Scheduling is round-robin: the first runnable thread gets a time slice and then moves to the back of the queue. The
//! policy is not randomized. Different interleavings come from input timing and from [stalls](super::stalls).
//!
//! A time slice normally takes no simulated time, so a polling thread could wait forever for a sleeping one. Three
//! rules prevent that:
//!
//! 1. Time advances during a slice that has many syscall stops, and the slice ends after [`STOPS_MAX`] of them.
//! 2. Time advances with every slice once the program has run [`FREE_SLICES_MAX`] slices without going idle.
//! 3. Blocked threads are polled once per round, even if other threads are runnable.

use std::collections::VecDeque;

use libc::pid_t;

use crate::linux::arch::Registers;
use crate::linux::files::disk::PendingSync;
use crate::linux::machine::launch;
use crate::linux::time::clock::Clock;
use crate::linux::time::sleep::SLEEP_NS_MIN;
use crate::linux::tracing::ptrace::{self, Stop};

use super::blocking::Attempts;
use super::thread::{Event, State, Thread, Wait};

/// The number of syscall stops after which a thread's time slice ends even if it has not blocked.
const STOPS_MAX: u32 = 512;
/// The number of syscall stops between clock advances for a thread that does not block.
const STOPS_PER_ADVANCE: u32 = 64;
/// The amount by which a busy thread's clock advances. It doubles with each time slice that ends without blocking, up
/// to 12.8 ms, so that polling for seconds takes thousands of stops rather than millions.
const BUSY_ADVANCE_NS: u64 = 50_000;
const DOUBLINGS_MAX: u32 = 8;
/// The number of time slices without going idle after which each further slice costs `SLICE_NS`. Time thus advances for
/// threads that keep each other busy, but not for threads that hand off a single request.
const FREE_SLICES_MAX: u64 = 256;
const SLICE_NS: u64 = 50_000;
/// The number of time slices between polls of blocked threads while others are runnable. Polling costs one syscall per
/// blocked thread, which is too expensive to do on every slice.
const SLICES_PER_ROUND: u64 = 32;

/// The round-robin scheduler for a program's threads.
#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    /// All threads except the running one, in scheduling order.
    queue: VecDeque<Thread>,
    /// The current time slice, or `None` between slices.
    time_slice: Option<TimeSlice>,
    /// The number of consecutive time slices that ended without blocking.
    pub(super) busy_slices: u32,
    /// The number of time slices since the program was last idle.
    pub(super) slices_since_idle: u64,
}

/// The running thread's time slice.
#[derive(Debug)]
struct TimeSlice {
    thread: pid_t,
    stops: u32,
}

impl Scheduler {
    /// Returns all threads except the running one, in queue order.
    pub(crate) fn threads(&self) -> impl ExactSizeIterator<Item = &Thread> {
        self.queue.iter()
    }

    pub(crate) fn threads_mut(&mut self) -> impl Iterator<Item = &mut Thread> {
        self.queue.iter_mut()
    }

    /// Returns true if the program has any thread besides the running one.
    pub(crate) fn has_others(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns true if the run queue contains a thread of `process`.
    pub(crate) fn has_thread_of(&self, process: pid_t) -> bool {
        self.queue.iter().any(|thread| thread.process == process)
    }

    /// Adds a thread at the end of the queue.
    pub(crate) fn add(&mut self, thread: Thread) {
        self.queue.push_back(thread);
    }

    /// Keeps only the threads for which `is_kept` returns true.
    pub(crate) fn retain(&mut self, is_kept: impl FnMut(&Thread) -> bool) {
        self.queue.retain(is_kept);
    }

    /// Returns the index of the first runnable thread.
    pub(crate) fn first_ready(&self) -> Option<usize> {
        self.queue.iter().position(Thread::can_run)
    }

    /// Returns true if blocked threads must be polled before the next time slice.
    pub(crate) fn is_round_over(&self) -> bool {
        self.busy_slices > 0 || (self.slices_since_idle + 1).is_multiple_of(SLICES_PER_ROUND)
    }

    /// Wakes the first thread whose wait has finished, and returns its index. `finish_sync` completes an fsync and
    /// returns false if it failed.
    pub(crate) fn end_first_wait(
        &mut self,
        attempts: &mut Attempts<'_>,
        finish_sync: impl Fn(PendingSync) -> bool,
    ) -> Option<usize> {
        let now_ns = attempts.clock().tracer_ns();
        self.queue.iter_mut().position(|thread| {
            let State::Waiting(wait) = &thread.state else { return attempts.retry(thread) };
            if wait.deadline_ns > now_ns {
                return false;
            }
            thread.state = match wait.event {
                Event::Time | Event::SysmonSleep => State::Returning(0),
                Event::Sync(sync) if finish_sync(sync) => State::Ready(0),
                Event::Sync(_) => State::failing(libc::EIO),
                Event::Stall => State::AtCall,
                Event::Pause => State::Ready(0),
                Event::Wake { .. } => State::failing(libc::ETIMEDOUT),
            };
            true
        })
    }

    /// Records that the program is idle, with no runnable threads.
    pub(crate) fn note_idle(&mut self) {
        assert!(self.first_ready().is_none(), "an idle program has no runnable thread");
        self.slices_since_idle = 0;
    }

    /// Moves the thread at `index` to the front of the queue, so that it runs next.
    pub(crate) fn postpone_slice(&mut self, index: usize) {
        let thread = self.take_ready(index);
        self.queue.push_front(thread);
    }

    /// Dequeues the thread at `index` and starts its time slice.
    pub(crate) fn begin_slice(&mut self, index: usize, clock: &Clock) -> Thread {
        let thread = self.take_ready(index);
        self.time_slice = Some(TimeSlice { thread: thread.id, stops: 0 });
        self.slices_since_idle += 1;
        if self.slices_since_idle > FREE_SLICES_MAX {
            clock.pass(SLICE_NS);
        }
        thread
    }

    fn take_ready(&mut self, index: usize) -> Thread {
        assert!(self.time_slice.is_none(), "only one thread runs at a time");
        let thread = &self.queue[index];
        assert!(thread.can_run(), "cannot schedule a blocked thread: {:?}", thread.state);
        self.queue.remove(index).expect("the index of a thread")
    }

    /// Counts a syscall stop of the running thread. Returns false if its time slice is used up.
    pub(crate) fn count_stop(&mut self, clock: &Clock) -> bool {
        let TimeSlice { stops, .. } = self.time_slice.as_mut().expect("only the running thread can stop");
        assert!(*stops < STOPS_MAX, "a time slice ends at the stop limit");
        *stops += 1;
        if stops.is_multiple_of(STOPS_PER_ADVANCE) {
            clock.pass(BUSY_ADVANCE_NS << self.busy_slices.min(DOUBLINGS_MAX));
        }
        if *stops == STOPS_MAX {
            self.busy_slices += 1;
            return false;
        }
        true
    }

    /// Ends the current time slice and moves the thread to the back of the queue, unless it has exited.
    pub(crate) fn end_slice(&mut self, thread: Option<Thread>, clock: &Clock) {
        assert!(self.time_slice.is_some(), "a time slice is in progress");
        self.time_slice = None;
        let Some(mut thread) = thread else { return };
        thread.spin.starvation.end_slice(&thread.state);
        if !matches!(thread.state, State::AtCall) {
            self.busy_slices = 0;
        }
        if thread.holds_cpu() {
            self.shorten_sysmon_sleeps(clock);
        }
        self.queue.push_back(thread);
    }

    /// Clears a time slice that a panic aborted. Returns its thread ID, unless that thread is already back in the
    /// queue.
    pub(crate) fn abandon_slice(&mut self) -> Option<pid_t> {
        let TimeSlice { thread: id, .. } = self.time_slice.take()?;
        self.queue.iter().all(|thread| thread.id != id).then_some(id)
    }

    /// Cuts the extended sleeps of Go's sysmon threads down to the minimum sleep duration.
    fn shorten_sysmon_sleeps(&mut self, clock: &Clock) {
        for thread in &mut self.queue {
            if let State::Waiting(Wait { event: Event::SysmonSleep, deadline_ns }) = &mut thread.state {
                *deadline_ns = (*deadline_ns).min(clock.after_ns(SLEEP_NS_MIN));
            }
        }
    }

    /// Returns the earliest time at which any thread can run, or `u64::MAX` for never. Runnable threads count as
    /// `ready_ns`.
    pub(crate) fn next_deadline_ns(&self, ready_ns: u64) -> u64 {
        let deadline = |thread: &Thread| if thread.can_run() { ready_ns } else { thread.deadline_ns() };
        self.queue.iter().map(deadline).min().unwrap_or(u64::MAX)
    }

    /// Returns true if any thread is waiting for an fsync to complete.
    pub(crate) fn is_syncing(&self) -> bool {
        self.queue
            .iter()
            .any(|thread| matches!(thread.state, State::Waiting(Wait { event: Event::Sync(_), .. })))
    }

    /// Unblocks the thread that was waiting in `vfork` for `child`.
    pub(crate) fn release_parent(&mut self, child: pid_t) {
        for thread in &mut self.queue {
            if matches!(thread.state, State::InKernel(awaited) if awaited == child) {
                thread.state = State::Stopped(ptrace::wait(thread.id));
            }
        }
    }

    /// Lets a process's other threads finish exiting after the kernel has killed them. `execve` blocks until they are
    /// gone.
    pub(super) fn release_dying(&mut self, process: pid_t) {
        self.queue.retain_mut(|thread| {
            if thread.process != process || !thread.is_dying() {
                return true;
            }
            if !thread.is_first() {
                launch::wait_for_end(thread.id);
                return false;
            }
            // The thread that calls `execve` takes over the leader's thread ID.
            ptrace::wait(thread.id);
            ptrace::resume(thread.id, 0);
            thread.state = State::Ended;
            true
        });
    }

    /// Detaches from all threads and leaves them stopped for a debugger, since a process can have only one tracer.
    pub(crate) fn detach_all(&mut self) {
        self.queue.retain(|thread| {
            // Threads that cannot be stopped remain attached.
            if matches!(thread.state, State::InKernel(_) | State::Ended) {
                return true;
            }
            // Cancel the syscall at whose entry the thread is stopped.
            Registers::read(thread.id).without_call().write(thread.id);
            // SAFETY: the call takes no pointers. The thread is still traced, so its ID cannot have been reused.
            unsafe { libc::tgkill(thread.process, thread.id, libc::SIGSTOP) };
            ptrace::detach(thread.id);
            false
        });
    }

    /// Removes killed threads from the queue and reaps them.
    pub(crate) fn reap(&mut self, is_killed: impl Fn(&Thread) -> bool) {
        let (killed, others) = std::mem::take(&mut self.queue).into_iter().partition(is_killed);
        self.queue = others;
        let mut killed = Vec::from(killed);
        // The kernel reports a thread group leader's exit last.
        killed.sort_by_key(Thread::is_first);
        for thread in killed {
            if matches!(thread.state, State::Stopped(Stop::Dying(_))) {
                ptrace::resume(thread.id, 0);
            }
            launch::wait_for_end(thread.id);
        }
    }
}
