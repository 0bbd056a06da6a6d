//! The queue of a program's threads, and the policy by which they take turns.
//!
//! The policy is round robin: the first thread that can run gets a turn, and goes to the end of the queue afterwards. It uses no
//! random numbers. The variety of schedules comes from the times at which input arrives, and from [stalls](super::stalls).
//!
//! A turn takes no simulated time, so a thread that polls would wait for ever for one that sleeps. Three rules prevent that:
//!
//! 1. Time passes within a turn that has many stops, and the turn ends after [`STOPS_MAX`] of them.
//! 2. Time passes with each turn if the program has not come to rest for [`FREE_TURNS_MAX`] turns.
//! 3. The waiting threads are looked at in every round, even if others can run.

use std::collections::VecDeque;

use libc::pid_t;

use crate::linux::files::disk::PendingSync;
use crate::linux::machine::launch;
use crate::linux::time::clock::Clock;
use crate::linux::time::sleep::SLEEP_NS_MIN;
use crate::linux::tracing::ptrace::{self, Stop};

use super::blocking::Attempts;
use super::thread::{Event, State, Thread, Wait};

/// The number of stops after which a thread's turn ends although it does not wait.
const STOPS_MAX: u32 = 512;
/// The number of stops after which time passes for a thread that does not wait.
const STOPS_PER_MOMENT: u32 = 64;
/// The time that passes then. It doubles with each turn that ends without waiting, up to 12.8 ms, so that a loop which polls for
/// seconds needs thousands of stops, not millions.
const MOMENT_NS: u64 = 50_000;
const DOUBLINGS_MAX: u32 = 8;
/// The number of turns without rest after which each further one takes time, and that time. So time passes for threads that keep
/// each other busy, but not for those that hand one request to each other.
const FREE_TURNS_MAX: u64 = 256;
const TURN_NS: u64 = 50_000;
/// The number of turns after which the waiting threads are looked at although others can run. A look costs a system call for each
/// blocked thread, which is too much for every turn.
const TURNS_PER_ROUND: u64 = 32;

/// The threads of a program.
#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    /// All threads but the one that has its turn, in the order of their turns.
    queue: VecDeque<Thread>,
    /// `None` between turns.
    turn: Option<Turn>,
    /// The number of turns in a row that ended without waiting.
    pub(super) busy_turns: u32,
    /// The number of turns since all threads have waited.
    pub(super) restless_turns: u64,
}

/// The turn that a thread has now.
#[derive(Debug)]
struct Turn {
    thread: pid_t,
    stops: u32,
}

impl Scheduler {
    /// Returns the threads that do not have their turn, in the order of the queue.
    pub(crate) fn threads(&self) -> impl ExactSizeIterator<Item = &Thread> {
        self.queue.iter()
    }

    pub(crate) fn threads_mut(&mut self) -> impl Iterator<Item = &mut Thread> {
        self.queue.iter_mut()
    }

    /// Returns true if the program has a thread besides the one that has its turn.
    pub(crate) fn has_others(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns true if a process has a thread in the queue.
    pub(crate) fn has_thread_of(&self, process: pid_t) -> bool {
        self.queue.iter().any(|thread| thread.process == process)
    }

    /// Adds a thread at the end of the queue.
    pub(crate) fn add(&mut self, thread: Thread) {
        self.queue.push_back(thread);
    }

    /// Forgets the threads that are not to be kept.
    pub(crate) fn retain(&mut self, is_kept: impl FnMut(&Thread) -> bool) {
        self.queue.retain(is_kept);
    }

    /// Returns the index of the first thread that can run.
    pub(crate) fn first_ready(&self) -> Option<usize> {
        self.queue.iter().position(Thread::can_run)
    }

    /// Returns true if the waiting threads must be looked at before the next turn.
    pub(crate) fn is_round_over(&self) -> bool {
        self.busy_turns > 0 || (self.restless_turns + 1).is_multiple_of(TURNS_PER_ROUND)
    }

    /// Ends the first wait that is over, and returns the index of its thread. `finish_sync` returns false if a sync has failed.
    pub(crate) fn end_first_wait(
        &mut self,
        attempts: &mut Attempts<'_>,
        finish_sync: impl Fn(PendingSync) -> bool,
    ) -> Option<usize> {
        let now_ns = attempts.clock().conductor_ns();
        self.queue.iter_mut().position(|thread| {
            let State::Waiting(wait) = &thread.state else { return attempts.retry(thread) };
            if wait.deadline_ns > now_ns {
                return false;
            }
            thread.state = match wait.event {
                Event::Time | Event::Nap => State::Returning(0),
                Event::Sync(sync) if finish_sync(sync) => State::Ready(0),
                Event::Sync(_) => State::failing(libc::EIO),
                Event::Stall => State::AtCall,
                Event::Pause => State::Ready(0),
                Event::Wake { .. } => State::failing(libc::ETIMEDOUT),
            };
            true
        })
    }

    /// Notes that no thread can go on.
    pub(crate) fn note_rest(&mut self) {
        assert!(self.first_ready().is_none(), "a program rests only when no thread can run");
        self.restless_turns = 0;
    }

    /// Moves the thread at an index to the front, so that it keeps its right to the next turn.
    pub(crate) fn postpone_turn(&mut self, index: usize) {
        let thread = self.take_ready(index);
        self.queue.push_front(thread);
    }

    /// Takes the thread at an index out of the queue, for its turn.
    pub(crate) fn begin_turn(&mut self, index: usize, clock: &Clock) -> Thread {
        let thread = self.take_ready(index);
        self.turn = Some(Turn { thread: thread.id, stops: 0 });
        self.restless_turns += 1;
        if self.restless_turns > FREE_TURNS_MAX {
            clock.pass(TURN_NS);
        }
        thread
    }

    fn take_ready(&mut self, index: usize) -> Thread {
        assert!(self.turn.is_none(), "only one thread has a turn at a time");
        let thread = &self.queue[index];
        assert!(thread.can_run(), "a thread that waits gets no turn: {:?}", thread.state);
        self.queue.remove(index).expect("the index of a thread")
    }

    /// Counts a stop of the thread that has its turn. Returns false if its turn is over.
    pub(crate) fn count_stop(&mut self, clock: &Clock) -> bool {
        let Turn { stops, .. } = self.turn.as_mut().expect("only the thread that has its turn stops");
        assert!(*stops < STOPS_MAX, "a turn ends at its last stop");
        *stops += 1;
        if stops.is_multiple_of(STOPS_PER_MOMENT) {
            clock.pass(MOMENT_NS << self.busy_turns.min(DOUBLINGS_MAX));
        }
        if *stops == STOPS_MAX {
            self.busy_turns += 1;
            return false;
        }
        true
    }

    /// Ends the current turn. Its thread goes to the end of the queue, unless it has ended.
    pub(crate) fn end_turn(&mut self, thread: Option<Thread>, clock: &Clock) {
        assert!(self.turn.is_some(), "only a turn that has begun can end");
        self.turn = None;
        let Some(thread) = thread else { return };
        if !matches!(thread.state, State::AtCall) {
            self.busy_turns = 0;
        }
        if thread.holds_processor() {
            self.end_naps(clock);
        }
        self.queue.push_back(thread);
    }

    /// Returns the thread whose turn a panic has cut short, unless it is in the queue again.
    pub(crate) fn abandon_turn(&mut self) -> Option<pid_t> {
        let Turn { thread: id, .. } = self.turn.take()?;
        self.queue.iter().all(|thread| thread.id != id).then_some(id)
    }

    /// Lets naps end as soon as any other sleep.
    fn end_naps(&mut self, clock: &Clock) {
        for thread in &mut self.queue {
            if let State::Waiting(Wait { event: Event::Nap, deadline_ns }) = &mut thread.state {
                *deadline_ns = (*deadline_ns).min(clock.after_ns(SLEEP_NS_MIN));
            }
        }
    }

    /// Returns the first time at which a thread continues; `u64::MAX` for never. One that can run does so at `ready_ns`.
    pub(crate) fn next_deadline_ns(&self, ready_ns: u64) -> u64 {
        let deadline = |thread: &Thread| if thread.can_run() { ready_ns } else { thread.deadline_ns() };
        self.queue.iter().map(deadline).min().unwrap_or(u64::MAX)
    }

    /// Returns true if a thread waits for the end of a sync.
    pub(crate) fn is_syncing(&self) -> bool {
        self.queue
            .iter()
            .any(|thread| matches!(thread.state, State::Waiting(Wait { event: Event::Sync(_), .. })))
    }

    /// Lets the thread go on that waited in the kernel for this process, which it had created.
    pub(crate) fn release_parent(&mut self, child: pid_t) {
        for thread in &mut self.queue {
            if matches!(thread.state, State::InKernel(awaited) if awaited == child) {
                thread.state = State::Stopped(ptrace::wait(thread.id));
            }
        }
    }

    /// Lets the other threads of a process end that the kernel has killed. `execve` waits for them.
    pub(super) fn release_dying(&mut self, process: pid_t) {
        self.queue.retain_mut(|thread| {
            if thread.process != process || !thread.is_dying() {
                return true;
            }
            if !thread.is_first() {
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

    /// Stops to trace the threads, and leaves them stopped: a process can have only one debugger, and the tracer is one.
    pub(crate) fn detach_all(&mut self) {
        self.queue.retain(|thread| {
            // Threads that cannot be stopped stay with the tracer.
            if matches!(thread.state, State::InKernel(_) | State::Ended) {
                return true;
            }
            // The thread must not execute the call before which it stands.
            let registers = libc::user_regs_struct { orig_rax: u64::MAX, ..ptrace::registers(thread.id) };
            ptrace::set_registers(thread.id, &registers);
            // SAFETY: the call has no pointers. The thread is traced, so the number is its own.
            unsafe { libc::tgkill(thread.process, thread.id, libc::SIGSTOP) };
            ptrace::detach(thread.id);
            false
        });
    }

    /// Removes threads that were killed, and waits until they are gone.
    pub(crate) fn reap(&mut self, is_killed: impl Fn(&Thread) -> bool) {
        let (killed, others) = std::mem::take(&mut self.queue).into_iter().partition(is_killed);
        self.queue = others;
        let mut killed = Vec::from(killed);
        // The kernel reports the first thread of a process last.
        killed.sort_by_key(Thread::is_first);
        for thread in killed {
            if matches!(thread.state, State::Stopped(Stop::Dying(_))) {
                ptrace::resume(thread.id, 0);
            }
            launch::wait_for_end(thread.id);
        }
    }
}
