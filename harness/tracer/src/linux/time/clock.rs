//! Tracks program time and tracer time, and emulates the syscalls and instructions that read clocks.

use std::io;

use libc::c_int;

use crate::linux::arch::emulation;
use crate::linux::calls::requests::{ClockReading, Timeout};
use crate::linux::threads::thread::{Handling, Thread};
use crate::linux::tracing::memory::{BadAddress, Memory, TimeUnit};

use super::page::{LIMIT_NS, TimePage};

/// How far program time may run ahead of tracer time through clock reads or busy threads. This is one simulation step.
const AHEAD_NS_MAX: u64 = 1_000_000;
const _: () =
    assert!(LIMIT_NS > AHEAD_NS_MAX, "a thread that only reads clocks stops when it is too far ahead");

/// A program's own time and the tracer's time, in nanoseconds since the start of the run.
#[derive(Debug)]
pub(crate) struct Clock {
    page: TimePage,
    tracer_ns: u64,
    /// The program's time when it last stopped running.
    stopped_ns: u64,
}

impl Clock {
    pub(crate) fn new(now_ns: u64, monotonic_start_ns: i64) -> io::Result<Self> {
        let page = TimePage::new(monotonic_start_ns)?;
        page.set_ns(now_ns);
        Ok(Self { page, tracer_ns: now_ns, stopped_ns: now_ns })
    }

    pub(crate) fn page(&self) -> &TimePage {
        &self.page
    }

    /// Advances tracer time and program time to at least `now_ns`. Neither ever goes backward.
    pub(crate) fn begin_run(&mut self, now_ns: u64) {
        self.tracer_ns = self.tracer_ns.max(now_ns);
        self.page.set_ns(self.stopped_ns.max(self.tracer_ns));
    }

    pub(crate) fn end_run(&mut self) {
        self.stopped_ns = self.page.now_ns();
    }

    pub(crate) fn tracer_ns(&self) -> u64 {
        self.tracer_ns
    }

    /// Returns the program's current time.
    pub(crate) fn now_ns(&self) -> u64 {
        self.page.now_ns()
    }

    /// Returns the program's time when it last stopped running.
    pub(crate) fn stopped_ns(&self) -> u64 {
        self.stopped_ns
    }

    /// Returns true if `program_ns` is so far ahead that the program must wait for tracer time to catch up.
    pub(crate) fn is_ahead(&self, program_ns: u64) -> bool {
        program_ns > self.tracer_ns + AHEAD_NS_MAX
    }

    /// Returns the time `length_ns` from now.
    pub(crate) fn after_ns(&self, length_ns: u64) -> u64 {
        self.now_ns().saturating_add(length_ns)
    }

    /// Advances the program's time by `length_ns`.
    pub(crate) fn pass(&self, length_ns: u64) {
        self.page.set_ns(self.after_ns(length_ns));
    }

    /// Advances the program's time far enough that it cannot run again in this simulation step.
    pub(crate) fn pass_step(&self) {
        self.page.set_ns(self.now_ns().max(self.tracer_ns + 2 * AHEAD_NS_MAX));
    }

    /// Returns the current value of `clock` as seen by the program.
    pub(crate) fn show_ns(&self, clock: c_int) -> u64 {
        self.page.show_ns(clock, self.now_ns())
    }

    pub(crate) fn set_wall_offset_ns(&mut self, offset_ns: i64) {
        self.page.set_wall_offset_ns(offset_ns);
    }

    /// Converts a timeout that starts now into a deadline, or `u64::MAX` for never.
    pub(crate) fn deadline_ns(&self, timeout: Timeout, memory: Memory) -> Result<u64, BadAddress> {
        Ok(match timeout {
            Timeout::Never => u64::MAX,
            Timeout::Milliseconds(length_ms) => self.after_ns(u64::from(length_ms) * 1_000_000),
            Timeout::After { time, unit } => self.after_ns(memory.read_time(time, unit)?),
            Timeout::At { time, clock } => {
                self.page.since_start_ns(clock, memory.read_time(time, TimeUnit::Nanoseconds)?)
            }
        })
    }

    /// Handles a syscall that reads a clock.
    pub(crate) fn read(&self, thread: &Thread, reading: ClockReading) -> Handling {
        let memory = thread.memory();
        self.page.extend_streak(thread.call.registers().stack_pointer());
        let now_ns = self.page.read_ns();
        let wall_ns = self.page.show_ns(libc::CLOCK_REALTIME, now_ns);
        match reading {
            ClockReading::Nanoseconds { clock, place } => {
                memory.write_time(place, self.page.show_ns(clock, now_ns), TimeUnit::Nanoseconds)?;
            }
            ClockReading::Microseconds { place } if place.is_null() => {}
            ClockReading::Microseconds { place } => {
                memory.write_time(place, wall_ns, TimeUnit::Microseconds)?
            }
            ClockReading::Seconds { place } => {
                let seconds = wall_ns / 1_000_000_000;
                if !place.is_null() {
                    memory.write_words(place, &[seconds])?;
                }
                return Ok(thread.skip(seconds.cast_signed()));
            }
        }
        Ok(thread.skip(0))
    }

    /// Emulates a read of the CPU's counter for a thread that received `SIGSEGV`. Returns false if the signal had another
    /// cause.
    pub(crate) fn read_counter(&self, thread: &Thread) -> bool {
        emulation::answer_counter(thread.id, |registers| {
            self.page.extend_streak(registers.stack_pointer());
            self.page.read_ns()
        })
    }
}

/// The saved clock of a stopped program. The time page is not saved, because it is rewritten whenever the program runs.
#[expect(clippy::struct_field_names, reason = "the suffix is the unit")]
pub(crate) struct SavedClock {
    tracer_ns: u64,
    stopped_ns: u64,
    wall_offset_ns: i64,
    monotonic_start_ns: i64,
}

impl SavedClock {
    pub(crate) fn of(&Clock { ref page, tracer_ns, stopped_ns }: &Clock) -> Self {
        Self {
            tracer_ns,
            stopped_ns,
            wall_offset_ns: page.wall_offset_ns,
            monotonic_start_ns: page.monotonic_start_ns,
        }
    }

    pub(crate) fn restore(&self) -> io::Result<Clock> {
        let mut clock = Clock::new(self.stopped_ns, self.monotonic_start_ns)?;
        clock.set_wall_offset_ns(self.wall_offset_ns);
        Ok(Clock { tracer_ns: self.tracer_ns, ..clock })
    }
}
