//! Lets the thread that has its turn run to its next stop, and watches it meanwhile.
//!
//! A thread may never get there: it sleeps in a call that the filter lets pass, or it computes. At each tick of real time, the
//! tracer looks at it and interrupts it if so. Only the interruption of a computation makes a run differ from the next, and
//! [`spins`] avoids that for most threads that wait in a loop.

use libc::c_int;

use crate::linux::calls::record::CallRecord;
use crate::linux::files::paths;
use crate::linux::time::clock::Clock;
use crate::linux::time::timers::Timers;
use crate::linux::tracing::ptrace::{self, Stop};
use crate::linux::tracing::status::Status;
use crate::linux::tracing::ticker::TICK_NS;
use crate::{Cutoff, are_programs_interrupted};

use super::processes::Processes;
use super::scheduler::Scheduler;
use super::spins::{self, Seen};
use super::thread::{Event, Handled, Handling, State, Thread};

/// The CPU time after which a computing thread is first examined, and the instructions for which it is followed then. Both
/// double with each further time, so that examining takes a small share of a long computation.
const FIRST_EXAMINATION_NS: u64 = 8_000_000;
const FIRST_STEPS: usize = 32;

/// The CPU time after which a computing thread is interrupted if there are others. It is long, because the place of the
/// interruption is not the same in every run. Java computes for half a second when it starts.
const COMPUTING_NS_MAX: u64 = 2_000_000_000;
/// The CPU time that a program may compute without a stop.
const ENDLESS_NS: u64 = 60_000_000_000;
/// The simulated time for which an interrupted thread pauses, because it may wait for one that sleeps.
const PAUSE_NS: u64 = 20_000_000;
/// The number of ticks between two looks at the memory of a thread that does not stop. That is a tenth of a
/// second, in which a program cannot fill much memory.
const TICKS_PER_LOOK: u64 = 20;
/// The real time that a thread may sleep in the kernel where nothing can interrupt it.
const UNINTERRUPTIBLE_NS_MAX: u64 = 60_000_000_000;

/// The means to let a thread run, borrowed from the parts of its program.
#[derive(Debug)]
pub(crate) struct Runner<'a> {
    scheduler: &'a mut Scheduler,
    record: &'a mut CallRecord,
    processes: &'a Processes,
    clock: &'a Clock,
    timers: &'a Timers,
}

/// The tracer's wait for the next stop of a thread.
#[derive(Debug, Default)]
struct Watch {
    ticks: u64,
    /// The number of ticks in a row at which the thread did not run.
    idle_ticks: u64,
    /// The CPU time of the thread at the first look.
    used_ns: Option<u64>,
    /// True if the tracer has interrupted the thread because it slept in the kernel.
    has_slept: bool,
    /// The number of times that the tracer has interrupted the thread in order to examine it, and true until it has done so.
    examinations: u32,
    is_examined: bool,
    /// True if the thread has computed for too long.
    has_computed: bool,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(
        scheduler: &'a mut Scheduler,
        record: &'a mut CallRecord,
        processes: &'a Processes,
        clock: &'a Clock,
        timers: &'a Timers,
    ) -> Self {
        Self { scheduler, record, processes, clock, timers }
    }

    pub(crate) fn clock(&self) -> &'a Clock {
        self.clock
    }

    /// Lets a thread go on, with a signal if it is not 0.
    pub(crate) fn run_to_stop(&mut self, thread: &mut Thread, signal: c_int) -> Handled {
        self.resume(thread, signal);
        self.await_stop(thread, false)
    }

    /// Lets the kernel execute the call of a thread, and returns the result. The handling ends early if the call blocks or the
    /// thread ends.
    pub(crate) fn execute(&mut self, thread: &mut Thread) -> Handling<i64> {
        ptrace::resume_to_boundary(thread.id, 0);
        match self.await_stop(thread, true) {
            Handled::Becomes(State::Stopped(Stop::Boundary)) => {
                Ok(ptrace::registers(thread.id).rax.cast_signed())
            }
            handled => Err(handled),
        }
    }

    /// Waits for the next stop of a running thread, and interrupts it if it sleeps in the kernel or computes for too long.
    /// `is_executing` says that the end of a call is the stop that is wanted.
    fn await_stop(&mut self, thread: &mut Thread, is_executing: bool) -> Handled {
        let mut watch = Watch::default();
        loop {
            let goes_on = match ptrace::wait_until_tick(thread.id) {
                Some(Stop::Interrupted | Stop::Boundary) if watch.has_slept => return Handled::Slept,
                Some(Stop::Boundary) => {
                    self.record.log_boundary(thread);
                    if is_executing { Err(stopped(Stop::Boundary)) } else { Ok(()) }
                }
                Some(Stop::Interrupted) if watch.is_examined => self.examine(thread, &mut watch),
                Some(Stop::Signal(libc::SIGTRAP)) if thread.spin.is_at_breakpoint(thread.id) => {
                    self.pass_breakpoint(thread)
                }
                Some(stop) => return stopped(stop),
                None => match self.look(thread, &mut watch, is_executing) {
                    Ok(()) => continue,
                    Err(ended) => return ended,
                },
            };
            match goes_on {
                Ok(()) => self.resume(thread, 0),
                Err(handled) => return handled,
            }
        }
    }

    fn resume(&self, thread: &Thread, signal: c_int) {
        let resume = if self.record.is_logging() { ptrace::resume_to_boundary } else { ptrace::resume };
        resume(thread.id, signal);
    }

    /// Examines a thread that was interrupted while it computed. An error ends its turn.
    fn examine(&self, thread: &mut Thread, watch: &mut Watch) -> Handling<()> {
        watch.is_examined = false;
        let steps = FIRST_STEPS << (watch.examinations - 1);
        match spins::examine(thread.id, &thread.spin, steps) {
            Err(stop) => Err(stopped(stop)),
            Ok(Seen::Idling) => Err(Event::Pause.until(self.clock.after_ns(thread.spin.pause_ns()))),
            Ok(Seen::Computing(_)) if !watch.has_computed => Ok(()),
            Ok(Seen::Computing(place)) => {
                let now_ns = self.clock.conductor_ns();
                let may_try = !thread.spin.is_on_trial();
                if may_try && place.is_some_and(|place| thread.spin.begin_trial(thread.id, place, now_ns)) {
                    thread.interruptions += 1;
                    *watch = Watch::default();
                    return Ok(());
                }
                thread.spin.end_trial(thread.id);
                thread.interruptions += 1;
                Err(Handled::Preempted(PAUSE_NS))
            }
        }
    }

    /// Handles a thread that has come to a breakpoint in a loop. An error ends its turn.
    fn pass_breakpoint(&self, thread: &mut Thread) -> Handling<()> {
        if !thread.spin.count_hit(thread.id) {
            return Ok(());
        }
        let length_ns = thread.spin.pause_ns();
        if thread.spin.is_on_trial() {
            return Err(Handled::Preempted(length_ns));
        }
        Err(Event::Pause.until(self.clock.after_ns(length_ns)))
    }

    /// Looks at a thread that has not stopped since the last tick. An error ends the program.
    fn look(&mut self, thread: &Thread, watch: &mut Watch, is_executing: bool) -> Handling<()> {
        if are_programs_interrupted() {
            return Err(Handled::CutOff(Cutoff::Interrupt));
        }
        let state = Status::read(thread.id).state();
        watch.ticks += 1;
        watch.idle_ticks = if state == Some('R') { 0 } else { watch.idle_ticks + 1 };
        match state {
            Some('S') if !waits_for_lease(thread) => {
                watch.has_slept = true;
                ptrace::interrupt(thread.id);
            }
            Some('D' | 'Z') => self.scheduler.release_dying(thread.process),
            _ => {}
        }
        if watch.idle_ticks * TICK_NS > UNINTERRUPTIBLE_NS_MAX {
            let name = thread.call.sleeping_after(thread.id).map_or("an unknown one", |call| call.name());
            return Err(Handled::Unsupported(format!(
                "a system call ({name}) that has blocked for a minute"
            )));
        }
        if watch.ticks.is_multiple_of(TICKS_PER_LOOK)
            && let Some(reason) = self.processes.runaway()
        {
            return Err(Handled::Stuck(reason));
        }
        let now_ns = ptrace::processor_time_ns(thread.id);
        let used_ns = now_ns.saturating_sub(*watch.used_ns.get_or_insert(now_ns));
        if used_ns + thread.interruptions * COMPUTING_NS_MAX > ENDLESS_NS {
            return Err(Handled::Stuck("it has computed for a minute without waiting".into()));
        }
        let has_others = self.scheduler.has_others() || self.timers.next_deadline_ns() != u64::MAX;
        let is_due = used_ns > FIRST_EXAMINATION_NS << watch.examinations;
        if is_due && has_others && !(is_executing || watch.has_slept || watch.is_examined) {
            watch.examinations += 1;
            (watch.is_examined, watch.has_computed) = (true, used_ns > COMPUTING_NS_MAX);
            ptrace::interrupt(thread.id);
        }
        Ok(())
    }
}

fn stopped(stop: Stop) -> Handled {
    Handled::Becomes(State::Stopped(stop))
}

/// Returns true if a thread sleeps while it opens a regular file. It then waits for something outside of its program, such as the
/// holder of a lease, which ends by itself in real time.
fn waits_for_lease(thread: &Thread) -> bool {
    let file = || {
        let call = thread.call.sleeping_after(thread.id)?;
        let opened = paths::opened_by(thread.id, &call)?;
        paths::find(thread.id, &opened.path)?.metadata().ok()
    };
    file().is_some_and(|file| file.is_file())
}
