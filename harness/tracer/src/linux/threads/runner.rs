//! Runs the current thread to its next ptrace stop, under a watchdog.
//!
//! A thread may never stop, because it is blocked in an untrapped syscall or is CPU-bound. The tracer checks for this
//! on every real-time tick and interrupts the thread if necessary. Only preempting a CPU-bound thread is
//! nondeterministic, and [`spins`] avoids that for most spin loops.

use libc::c_int;

use crate::linux::arch::{Registers, interruption};
use crate::linux::calls::Call;
use crate::linux::calls::record::CallRecord;
use crate::linux::code::breakpoints::Breakpoints;
use crate::linux::files::paths;
use crate::linux::time::calibration::Calibration;
use crate::linux::time::clock::Clock;
use crate::linux::time::timers::Timers;
use crate::linux::tracing::ptrace::{self, Stop};
use crate::linux::tracing::status::{SleepingCall, Status};
use crate::linux::tracing::ticker::TICK_NS;
use crate::{Cutoff, are_programs_interrupted};

use super::host_speed;
use super::processes::Processes;
use super::scheduler::Scheduler;
use super::spins::{self, Seen};
use super::thread::{Event, Handled, Handling, State, Thread};

/// The CPU time after which a busy thread is first checked for a spin loop, and the number of instructions
/// single-stepped in that check. Both double each time, so the checks add little overhead to a long computation.
const FIRST_EXAMINATION_NS: u64 = 8_000_000;
const FIRST_STEPS: usize = 32;

/// The CPU time after which a busy thread is preempted if there are other threads. It is long because the preemption
/// point is nondeterministic, and the JVM computes for half a second at startup.
const COMPUTING_NS_MAX: u64 = 2_000_000_000;
/// The maximum CPU time that a program may use without reaching a ptrace stop.
const ENDLESS_NS: u64 = 60_000_000_000;
/// How long a preempted thread pauses in simulated time, in case it is waiting for a sleeping thread.
const PAUSE_NS: u64 = 20_000_000;
/// The number of ticks between memory checks while a thread runs without stopping. This is 100 ms, too short to fill
/// much memory.
const TICKS_PER_MEMORY_CHECK: u64 = 20;
/// The maximum real time that a thread may spend in uninterruptible sleep.
const UNINTERRUPTIBLE_NS_MAX: u64 = 60_000_000_000;

/// The program state that is borrowed to run a thread.
#[derive(Debug)]
pub(crate) struct Runner<'a> {
    scheduler: &'a mut Scheduler,
    record: &'a mut CallRecord,
    processes: &'a Processes,
    clock: &'a Clock,
    timers: &'a Timers,
    breakpoints: &'a mut Breakpoints,
    /// `None` if the run cannot be restarted when a calibration loop is found.
    calibration: Option<&'a mut Calibration>,
}

/// Watchdog state while the tracer waits for a thread's next stop.
#[derive(Debug, Default)]
struct Watch {
    ticks: u64,
    /// The number of consecutive ticks at which the thread was not running.
    idle_ticks: u64,
    /// The thread's CPU time at the first watchdog check.
    used_ns: Option<u64>,
    /// True if the tracer interrupted the thread because it was blocked in the kernel.
    has_slept: bool,
    sleeping_call: Option<SleepingCall>,
    /// How many times the thread has been interrupted for a spin loop check. `is_examined` is true while such a check
    /// is pending.
    examinations: u32,
    is_examined: bool,
    /// True if the thread has been CPU-bound for too long.
    has_computed: bool,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(
        scheduler: &'a mut Scheduler,
        record: &'a mut CallRecord,
        processes: &'a Processes,
        clock: &'a Clock,
        timers: &'a Timers,
        breakpoints: &'a mut Breakpoints,
        calibration: Option<&'a mut Calibration>,
    ) -> Self {
        Self { scheduler, record, processes, clock, timers, breakpoints, calibration }
    }

    pub(crate) fn clock(&self) -> &'a Clock {
        self.clock
    }

    /// Resumes a thread and waits for its next stop. A nonzero `signal` is delivered to it.
    pub(crate) fn run_to_stop(&mut self, thread: &mut Thread, signal: c_int) -> Handled {
        self.resume(thread, signal);
        self.await_stop(thread, false)
    }

    /// Runs the thread's syscall in the kernel and returns its result. Returns `Err` if the syscall blocks or the
    /// thread exits.
    pub(crate) fn execute(&mut self, thread: &mut Thread) -> Handling<i64> {
        self.execute_and_amend(thread, |_| ())
    }

    /// Like [`execute`](Self::execute), but passes the result to `amend`, which may change the syscall's output before it
    /// is logged.
    pub(crate) fn execute_and_amend(
        &mut self,
        thread: &mut Thread,
        amend: impl FnOnce(i64),
    ) -> Handling<i64> {
        ptrace::resume_to_boundary(thread.id, 0);
        match self.await_stop(thread, true) {
            Handled::Becomes(State::Stopped(Stop::Boundary)) => {
                let result = Registers::read(thread.id).result();
                amend(result);
                self.record.log_boundary(thread);
                Ok(result)
            }
            handled => Err(handled),
        }
    }

    /// Waits for a running thread's next stop, interrupting it if it blocks in the kernel or computes for too long.
    /// `is_executing` is true when waiting for a syscall-exit stop.
    fn await_stop(&mut self, thread: &mut Thread, is_executing: bool) -> Handled {
        let mut watch = Watch::default();
        loop {
            let goes_on = match ptrace::wait_until_tick(thread.id) {
                Some(stop @ (Stop::Interrupted | Stop::Boundary)) if watch.has_slept => {
                    return slept(thread, stop, watch.sleeping_call);
                }
                Some(Stop::Boundary) if !is_executing => {
                    self.record.log_boundary(thread);
                    // Any ptrace stop cancels a pending interrupt.
                    if watch.is_examined && !ptrace::is_before_call(thread.id) {
                        ptrace::interrupt(thread.id);
                    }
                    Ok(())
                }
                Some(Stop::Interrupted) if watch.is_examined => self.examine(thread, &mut watch),
                Some(Stop::Signal(libc::SIGTRAP)) if thread.spin.is_at_breakpoint(thread.id) => {
                    self.pass_breakpoint(thread)
                }
                Some(stop) => return stopped(stop),
                None => match self.check_thread(thread, &mut watch, is_executing) {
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

    /// Checks whether an interrupted CPU-bound thread is in a spin loop. `Err` ends its time slice.
    fn examine(&mut self, thread: &mut Thread, watch: &mut Watch) -> Handling<()> {
        watch.is_examined = false;
        // An interrupt can overtake the signal of a breakpoint, and a single step would take that signal for its own.
        if ptrace::pending_signals(thread.id, false).iter().any(|signal| signal[0] == libc::SIGTRAP as u8) {
            return Ok(());
        }
        let (id, process) = (thread.id, thread.process);
        let steps = FIRST_STEPS << (watch.examinations - 1);
        match spins::examine(id, &thread.spin, steps, &mut |address| {
            self.breakpoints.uncover(process, id, address)
        }) {
            Err(stop) => Err(stopped(stop)),
            Ok(Seen::Idling) => {
                let length_ns = self.pause(thread)?;
                Err(Event::Pause.until(self.clock.after_ns(length_ns)))
            }
            Ok(Seen::Computing(_)) if !watch.has_computed => Ok(()),
            Ok(Seen::Computing(place)) => {
                let now_ns = self.clock.tracer_ns();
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

    /// Handles a breakpoint hit in a spin loop. `Err` ends the thread's time slice.
    fn pass_breakpoint(&mut self, thread: &mut Thread) -> Handling<()> {
        let (id, process) = (thread.id, thread.process);
        thread
            .spin
            .leave_breakpoint(id, &mut |address| self.breakpoints.uncover(process, id, address))
            .map_err(stopped)?;
        if !thread.spin.count_hit(thread.id) {
            return Ok(());
        }
        let length_ns = self.pause(thread)?;
        if thread.spin.is_on_trial() {
            return Err(Handled::Preempted(length_ns));
        }
        Err(Event::Pause.until(self.clock.after_ns(length_ns)))
    }

    /// Moves a spinning thread to the point of its next pause, and returns the duration in nanoseconds.
    fn pause(&mut self, thread: &mut Thread) -> Handling<u64> {
        let (id, process) = (thread.id, thread.process);
        thread.spin.pause(id, &mut |address| self.breakpoints.uncover(process, id, address)).map_err(stopped)
    }

    /// Runs the watchdog check on a thread that has not stopped since the last tick. `Err` terminates the program.
    fn check_thread(&mut self, thread: &Thread, watch: &mut Watch, is_executing: bool) -> Handling<()> {
        if are_programs_interrupted() {
            return Err(Handled::CutOff(Cutoff::Interrupt));
        }
        let state = Status::read(thread.id).state();
        watch.ticks += 1;
        watch.idle_ticks = if state == Some('R') { 0 } else { watch.idle_ticks + 1 };
        match state {
            Some('S') if !waits_for_lease(thread) => {
                watch.has_slept = true;
                watch.sleeping_call = SleepingCall::read(thread.id);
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
        if watch.ticks.is_multiple_of(TICKS_PER_MEMORY_CHECK)
            && let Some(reason) = self.processes.runaway()
        {
            return Err(Handled::Stuck(reason));
        }
        let now_ns = ptrace::cpu_time_ns(thread.id);
        if let Some(calibration) = &mut self.calibration
            && let Some(found) = calibration.watch(thread, self.clock, now_ns)
        {
            return Err(Handled::CutOff(Cutoff::Loop(found)));
        }
        let used_ns = now_ns.saturating_sub(*watch.used_ns.get_or_insert(now_ns)) / host_speed::slowdown();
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

/// Records the syscall in which a thread slept until the tracer interrupted it.
fn slept(thread: &mut Thread, stop: Stop, call: Option<SleepingCall>) -> Handled {
    interruption::after_sleep(thread.id, stop, call).map_or_else(stopped, |(registers, result)| {
        thread.call = Call::new(registers);
        Handled::Slept(result)
    })
}

fn stopped(stop: Stop) -> Handled {
    Handled::Becomes(State::Stopped(stop))
}

/// Returns true if the thread is blocked opening a regular file. It is then waiting for something outside the program,
/// such as a lease holder, and will unblock by itself in real time.
fn waits_for_lease(thread: &Thread) -> bool {
    let file = || {
        let call = thread.call.sleeping_after(thread.id)?;
        let opened = paths::opened_by(thread.id, &call)?;
        paths::find(thread.id, &opened.path)?.metadata().ok()
    };
    file().is_some_and(|file| file.is_file())
}
