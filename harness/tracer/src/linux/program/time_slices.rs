//! The scheduling loop: picks a thread, runs it from stop to stop until its time slice ends, and repeats until all
//! threads are blocked.

use crate::linux::Sandbox;
use crate::linux::calls::Call;
use crate::linux::calls::requests::Request;
use crate::linux::calls::user_calls::{SetLimit, UserRequest};
use crate::linux::files::disk::PendingSync;
use crate::linux::files::tracker::{CLEAN_SYNC_NS, describe_sync};
use crate::linux::machine::file_limit;
use crate::linux::machine::launch;
use crate::linux::network::{isolation, keepalive, tcp_info};
use crate::linux::threads::blocking::Blocked;
use crate::linux::threads::signals;
use crate::linux::threads::thread::{Event, Handled, State, Thread};
use crate::linux::tracing::counter::CounterTrap;
use crate::linux::tracing::memory::Address;
use crate::linux::tracing::ptrace::Stop;
use crate::linux::tracing::ticker::Ticking;
use crate::{Cutoff, End, Preemption, are_programs_interrupted};

use super::{Ending, Program};

/// The number of time slices between memory usage checks. Each check reads one `/proc` file per process.
const SLICES_PER_MEMORY_CHECK: u64 = 1_000;

impl Program {
    /// Runs the program until all its threads are blocked, or its clock gets too far ahead of `now_ns`.
    ///
    /// `now_ns` is the simulated time since the start of the run. Time never goes backward: an earlier value is clamped
    /// to the latest one seen.
    pub fn run(&mut self, now_ns: u64) {
        self.clock.begin_run(now_ns);
        self.receive_signals();
        self.notice_other_programs();
        if let Some(staller) = &mut self.staller {
            staller.is_at_functions = self.breakpoints.can_stall();
            staller.plan(self.machine.as_ref().and_then(Sandbox::stalls), &self.clock);
        }
        let _descriptors = launch::keep_descriptors();
        // No thread runs in a third of these calls, and those need no watchdog.
        let mut guards = None;
        // A resumed thread may poll for incoming data without blocking.
        self.progress.note_event();
        if let Some(membership) = &mut self.membership {
            membership.expect_packets();
            membership.settle(&self.progress);
        }
        while self.ending.is_none() {
            self.streams.feed_input(&mut self.progress);
            let Some(index) = self.next_thread() else {
                self.scheduler.note_idle();
                break;
            };
            if self.clock.is_ahead(self.clock.now_ns()) {
                self.scheduler.postpone_slice(index);
                break;
            }
            guards.get_or_insert_with(|| (Ticking::begin(), CounterTrap::begin()));
            self.schedule_thread(index);
        }
        self.clock.end_run();
        if self.scheduler.is_syncing() {
            self.tracker.note_sync_in_flight();
        }
        self.streams.collect_if_written(&mut self.progress);
    }

    /// Returns the index of the next thread to run. In order of preference, this is a thread woken by a signal, the
    /// first runnable thread, or the first thread whose wait has finished.
    fn next_thread(&mut self) -> Option<usize> {
        if let Some(index) = signals::wake_signalled(&mut self.scheduler, attempts!(self)) {
            return Some(index);
        }
        let ready = self.scheduler.first_ready();
        if ready.is_some() && !self.scheduler.is_round_over() {
            return ready;
        }
        self.timers.fire(self.clock.tracer_ns(), &mut self.scheduler, &mut self.progress);
        // A partial transfer wakes no thread, but may unblock a thread that was retried earlier.
        loop {
            self.streams.collect_if_written(&mut self.progress);
            if let Some(membership) = &mut self.membership {
                membership.settle(&self.progress);
            }
            let events = self.progress.events();
            let woken = signals::wake_signalled(&mut self.scheduler, attempts!(self)).or_else(|| {
                self.scheduler.end_first_wait(attempts!(self), |sync| self.tracker.finish_sync(sync))
            });
            if woken.is_some() || events == self.progress.events() {
                return woken.or(ready);
            }
        }
    }

    fn schedule_thread(&mut self, index: usize) {
        let mut thread = self.scheduler.begin_slice(index, &self.clock);
        assert!(self.processes.own_id(thread.process).is_some(), "no thread outlives its process");
        self.progress.note_slice();
        self.clock.page().end_streak();
        if let Some(loops) = &self.expected_loops {
            let begun = loops.partition_point(|one| one.from_ns <= self.clock.tracer_ns());
            thread.spin.expect(thread.id, &loops[..begun]);
        }
        self.breakpoints.update(&thread, self.staller.as_ref(), self.clock.tracer_ns());
        let thread = match self.reached_limit() {
            Some(ending) => {
                self.give_up(&thread, ending);
                None
            }
            None => self.run_slice(thread),
        };
        assert!(self.ending.is_none() || thread.is_none(), "no thread outlives its program");
        self.scheduler.end_slice(thread, &self.clock);
        self.progress.note_event();
    }

    /// Returns the reason to terminate the program if it was interrupted or has exceeded a resource limit.
    fn reached_limit(&self) -> Option<Ending> {
        if are_programs_interrupted() {
            return Some(Cutoff::Interrupt.into());
        }
        if self.streams.written_bytes() > self.output_bytes_max {
            return Some(Cutoff::Output.into());
        }
        let is_check_due = self.progress.turns().is_multiple_of(SLICES_PER_MEMORY_CHECK);
        is_check_due.then(|| self.processes.excess())?.map(|reason| End::Stuck(reason).into())
    }

    /// Runs a thread for one time slice. Returns the thread, or `None` if it exited.
    fn run_slice(&mut self, mut thread: Thread) -> Option<Thread> {
        let mut handled = Handled::Becomes(std::mem::replace(&mut thread.state, State::Ready(0)));
        loop {
            handled = match handled {
                Handled::Continues => runner!(self).run_to_stop(&mut thread, 0),
                Handled::Becomes(State::Ready(signal)) => runner!(self).run_to_stop(&mut thread, signal),
                Handled::Becomes(State::Returning(result)) => thread.skip(result),
                Handled::Becomes(State::AtCall) => {
                    self.handle_call(&mut thread).unwrap_or_else(|early| early)
                }
                Handled::Becomes(State::Stopped(Stop::Call)) => self.arrive_at_call(&mut thread),
                Handled::Becomes(State::Stopped(stop)) => self.handle_stop(&mut thread, stop),
                Handled::Becomes(state) => unreachable!("a thread cannot resume from {state:?}"),
                Handled::Syncs(sync) => self.await_sync(&thread, sync),
                Handled::Slept(result) => self.take_out_of_kernel(&thread, result),
                Handled::Stops(state) => {
                    thread.state = state;
                    return Some(thread);
                }
                Handled::Ends => return None,
                Handled::Unsupported(what) => {
                    let end = End::Stuck(format!("it uses {what}, which Squall does not simulate"));
                    self.give_up(&thread, Ending { unsupported: Some(what), ..end.into() });
                    return None;
                }
                Handled::Stuck(reason) => {
                    self.give_up(&thread, End::Stuck(reason).into());
                    return None;
                }
                Handled::CutOff(cutoff) => {
                    self.give_up(&thread, cutoff.into());
                    return None;
                }
                Handled::Preempted(length_ns) => {
                    thread.call = Call::read(thread.id);
                    let stack = self.waits.stack_of(&thread);
                    self.preemption.get_or_insert(Preemption { thread: thread.own_id as u32, stack });
                    Event::Pause.until(self.clock.after_ns(length_ns))
                }
            };
        }
    }

    /// Decodes the syscall at a syscall-entry stop. The thread may be descheduled before the syscall is handled.
    fn arrive_at_call(&mut self, thread: &mut Thread) -> Handled {
        thread.call = Call::read(thread.id);
        // These stops only inform the tracer, so they affect neither scheduling nor the digest.
        match *thread.call.request() {
            Request::Yield if self.clock.page().is_streak_due() => {
                self.examine_streak(thread);
                return thread.skip(0);
            }
            Request::ReadFileLimit(old) if !thread.call.is_foreign(thread.id) => {
                return file_limit::handle(thread, Address(0), old).unwrap_or_else(|early| early);
            }
            Request::User(UserRequest::SetLimit(SetLimit { resource, new, old }))
                if self.has_fixed_file_limit
                    && matches!(resource as _, libc::RLIMIT_NOFILE)
                    && !thread.call.is_foreign(thread.id) =>
            {
                return file_limit::handle(thread, new, old).unwrap_or_else(|early| early);
            }
            Request::TcpTimer(timer, request) if !thread.call.is_foreign(thread.id) => {
                return keepalive::handle(thread, timer, request, self.nic().is_some())
                    .unwrap_or_else(|early| early);
            }
            Request::ReadTcpInfo(request) if !thread.call.is_foreign(thread.id) => {
                return tcp_info::handle(thread, request).unwrap_or_else(|early| early);
            }
            Request::ReadClock(_) => {}
            _ => self.clock.page().end_streak(),
        }
        self.record.count_stop();
        thread.interruptions = 0;
        if let Some(found) = thread.spin.note_call(thread.id)
            && self.expected_loops.is_some()
        {
            return Handled::CutOff(Cutoff::Loop(found));
        }
        if let Some(crash_points) = &mut self.crash_points
            && let Some(machine) = &self.machine
            && crash_points.note_stop(thread, machine, &mut self.waits)
        {
            self.clock.pass_step();
            return Handled::Stops(State::AtCall);
        }
        if !self.scheduler.count_stop(&self.clock) {
            return Handled::Stops(State::AtCall);
        }
        if let Some(staller) = &mut self.staller
            && let Some(stalled) =
                staller.stall(thread, self.scheduler.has_others(), &self.clock, &mut self.waits)
        {
            return stalled;
        }
        Handled::Becomes(State::AtCall)
    }

    /// Checks whether a thread that is reading a clock is in a calibration loop.
    pub(super) fn examine_streak(&mut self, thread: &Thread) {
        self.calibration.examine(thread, &self.clock, self.expected_loops.as_deref().unwrap_or_default());
    }

    /// Blocks a thread until its fsync completes.
    fn await_sync(&mut self, thread: &Thread, sync: PendingSync) -> Handled {
        let follows_stall =
            self.staller.as_mut().is_some_and(|staller| staller.note_sync(self.clock.now_ns(), sync.file));
        let length_ns = self.tracker.begin_wait(sync, follows_stall, self.sources.random());
        if self.waits.describes_all() {
            self.waits.report(thread, describe_sync(thread), length_ns);
        }
        if sync.is_clean() && length_ns <= CLEAN_SYNC_NS {
            // Any later deadline would be rounded up to the next simulation step.
            self.clock.pass(length_ns);
            return Event::Sync(sync).until(self.clock.tracer_ns());
        }
        Event::Sync(sync).until(self.clock.after_ns(length_ns))
    }

    /// Handles a thread that was interrupted while blocked in the kernel. If the syscall can complete after all, the
    /// interruption leaves no trace.
    fn take_out_of_kernel(&mut self, thread: &Thread, result: i64) -> Handled {
        let attempts = attempts!(self);
        let Some(blocked) = Blocked::after_sleep(thread, result, attempts) else { return Handled::Continues };
        if self.membership.is_some() {
            isolation::settle();
        }
        let _both_ends = attempts.pair_fifo(thread, &mut self.scheduler);
        attempts.first(thread, blocked)
    }
}
