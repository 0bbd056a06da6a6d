//! The turn of one thread: it runs from stop to stop until it waits, ends, or has made many system calls.

use libc::pid_t;

use crate::End;

use super::classes::name_of;
use super::ptrace::{self, Stop};
use super::status::Status;
use super::thread::{Event, Handled, State, Thread};
use super::ticker::TICK_NS;
use super::{Program, paths};

/// The number of stops after which a thread's turn ends although it does not wait.
const STOPS_MAX: u32 = 512;
/// The number of stops after which time passes for a thread that does not wait.
const STOPS_PER_MOMENT: u32 = 64;
/// The time that passes then. It doubles with each turn that ends without waiting.
const MOMENT_NS: u64 = 50_000;
const DOUBLINGS_MAX: u32 = 8;
/// The processor time after which a computing thread is interrupted if there are others. It is long, because the place of the
/// interruption is not the same in every run, and short enough for a thread that waits for another one in a loop. Java computes
/// for half a second when it starts.
const COMPUTING_NS_MAX: u64 = 2_000_000_000;
/// The processor time that a program may compute without a stop.
const ENDLESS_NS: u64 = 60_000_000_000;
/// The size of a page of memory on this platform.
const PAGE_BYTES: u64 = 4096;
/// The simulated time for which an interrupted thread pauses, because it may wait for one that sleeps.
const PAUSE_NS: u64 = 20_000_000;
/// The number of ticks between two looks at the memory and the processor time of a thread that does not stop.
const TICKS_PER_LOOK: u64 = 20;
/// The real time that a thread may sleep in the kernel where nothing can interrupt it.
const UNINTERRUPTIBLE_NS_MAX: u64 = 60_000_000_000;

/// The conductor's wait for the next stop of a thread.
#[derive(Debug, Default)]
struct Watch {
    ticks: u64,
    /// The number of ticks in a row at which the thread did not run.
    idle_ticks: u64,
    /// The processor time of the thread at the first look.
    used_ns: Option<u64>,
    /// True if the conductor has interrupted the thread because it slept in the kernel.
    has_slept: bool,
    /// True if the conductor has interrupted the thread because it computed for too long.
    has_computed: bool,
}

impl Program {
    /// Lets a thread run until its turn is over. Returns the thread, unless it has ended.
    pub(super) fn take_turn(&mut self, mut thread: Thread) -> Option<Thread> {
        let mut stops = 0;
        let mut handled = Handled::Becomes(std::mem::replace(&mut thread.state, State::Ready(0)));
        loop {
            handled = match handled {
                Handled::Continues => self.run_to_stop(&mut thread, 0),
                Handled::Becomes(State::Ready(signal)) => self.run_to_stop(&mut thread, signal),
                Handled::Becomes(State::Returning(result)) => thread.skip(result),
                Handled::Becomes(State::AtCall) => self.handle_call(&mut thread),
                Handled::Becomes(State::Stopped(Stop::Call)) => {
                    stops += 1;
                    self.count_call(&mut thread, stops)
                }
                Handled::Becomes(State::Stopped(stop)) => self.handle_stop(&mut thread, stop),
                Handled::Becomes(state) | Handled::Stops(state) => return Some(Thread { state, ..thread }),
                Handled::Ends => return None,
            };
        }
    }

    fn run_to_stop(&mut self, thread: &mut Thread, signal: libc::c_int) -> Handled {
        let resume = if self.call_log.is_some() { ptrace::resume_to_boundary } else { ptrace::resume };
        resume(thread.id, signal);
        self.await_stop(thread, false)
    }

    /// Lets the kernel execute the call of a thread, and returns the result. The error is the way in which the thread continues
    /// if the call blocks or the thread ends.
    pub(super) fn execute(&mut self, thread: &mut Thread) -> Result<i64, Handled> {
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
        let stop = loop {
            match ptrace::wait_until_tick(thread.id) {
                Some(Stop::Boundary) if !watch.has_slept => {
                    self.log_boundary(thread);
                    if is_executing {
                        break Stop::Boundary;
                    }
                    ptrace::resume_to_boundary(thread.id, 0);
                }
                Some(stop) => break stop,
                None => {
                    if let Some(ended) = self.look(thread, &mut watch) {
                        return ended;
                    }
                }
            }
        };
        match stop {
            Stop::Interrupted | Stop::Boundary if watch.has_slept => self.take_out(thread),
            Stop::Interrupted if watch.has_computed => {
                (self.was_interrupted, thread.interruptions) = (true, thread.interruptions + 1);
                Event::Pause.until(self.time.now_ns() + PAUSE_NS)
            }
            _ => Handled::Becomes(State::Stopped(stop)),
        }
    }

    /// Looks at a thread that has not stopped since the last tick. Returns something only if the program was ended.
    fn look(&mut self, thread: &Thread, watch: &mut Watch) -> Option<Handled> {
        let state = Status::read(thread.id).state();
        watch.ticks += 1;
        watch.idle_ticks = if state == Some('R') { 0 } else { watch.idle_ticks + 1 };
        match state {
            Some('S') if !waits_for_lease(thread) => {
                watch.has_slept = true;
                ptrace::interrupt(thread.id);
            }
            Some('D' | 'Z') => self.release_dying(thread.process),
            _ => {}
        }
        if watch.idle_ticks * TICK_NS > UNINTERRUPTIBLE_NS_MAX {
            let name = name_of(sleeping(thread).map_or(u64::MAX, |thread| thread.registers.orig_rax));
            return Some(
                self.end_unsupported(
                    thread,
                    &format!("a system call ({name}) that has blocked for a minute"),
                ),
            );
        }
        if !watch.ticks.is_multiple_of(TICKS_PER_LOOK) {
            return None;
        }
        let now_ns = ptrace::processor_time_ns(thread.id);
        let used_ns = now_ns.saturating_sub(*watch.used_ns.get_or_insert(now_ns));
        let endless = || {
            (used_ns + thread.interruptions * COMPUTING_NS_MAX > ENDLESS_NS)
                .then(|| "it has computed for a minute without waiting".into())
        };
        if let Some(reason) = self.excess().or_else(endless) {
            self.give_up(thread, reason);
            return Some(Handled::Ends);
        }
        let has_others = !self.threads.is_empty() || self.timers.next_deadline_ns() != u64::MAX;
        if used_ns > COMPUTING_NS_MAX && has_others {
            watch.has_computed = true;
            ptrace::interrupt(thread.id);
        }
        None
    }

    /// Counts the stop before a system call, which is the given one of its turn. Time passes for a thread that makes many.
    fn count_call(&mut self, thread: &mut Thread, stops: u32) -> Handled {
        (self.stops, thread.interruptions) = (self.stops + 1, 0);
        thread.registers = ptrace::registers(thread.id);
        if stops.is_multiple_of(STOPS_PER_MOMENT) {
            self.time.pass(MOMENT_NS << self.busy_turns.min(DOUBLINGS_MAX));
        }
        if stops == STOPS_MAX {
            self.busy_turns += 1;
            return Handled::Stops(State::AtCall);
        }
        self.stall(thread).unwrap_or(Handled::Becomes(State::AtCall))
    }

    fn handle_stop(&mut self, thread: &mut Thread, stop: Stop) -> Handled {
        match stop {
            Stop::NewThread(id) | Stop::NewProcess(id) => self.begin_thread(id),
            Stop::NewProcessAwaited(id) => {
                self.begin_thread(id);
                ptrace::resume(thread.id, 0);
                return Handled::Stops(State::InKernel(id));
            }
            Stop::Executed => return self.begin_program(thread),
            Stop::Vanished => return self.find_executing(thread),
            Stop::Call | Stop::Boundary | Stop::Interrupted | Stop::Passing => {}
            Stop::Suspended => {
                return self.end_unsupported(thread, "job control (a signal has stopped a process)");
            }
            Stop::Signal(libc::SIGSEGV) if self.read_counter(thread) => {}
            Stop::Signal(signal) => return Handled::Becomes(State::Ready(signal)),
            Stop::Dying(signal) => self.end_with_process(thread, End::Killed(signal)),
            Stop::Exited(code) => self.end_thread(thread, End::Exited(code)),
            Stop::Killed(signal) => self.end_process(thread.process, End::Killed(signal)),
        }
        if matches!(stop, Stop::Dying(_) | Stop::Exited(_) | Stop::Killed(_)) {
            Handled::Ends
        } else {
            Handled::Continues
        }
    }

    /// Returns a sentence if the program uses more memory than it may.
    pub(super) fn excess(&self) -> Option<String> {
        let used: u64 = self.processes.keys().map(|id| resident_bytes(*id)).sum();
        let is_too_large = used > self.memory_bytes_max;
        is_too_large.then(|| format!("it uses more than {} MB of memory", self.memory_bytes_max >> 20))
    }

    /// Answers a thread that has read the processor's counter. Returns false if the signal had another reason.
    fn read_counter(&mut self, thread: &Thread) -> bool {
        let mut registers = ptrace::registers(thread.id);
        let mut code = [0; 3];
        ptrace::read(thread.id, registers.rip, &mut code);
        let length = match code {
            [0x0f, 0x31, _] => 2,    // rdtsc
            [0x0f, 0x01, 0xf9] => 3, // rdtscp
            _ => return false,
        };
        // A processor of three gigahertz.
        let counter = self.time.read_ns() * 3;
        (registers.rax, registers.rdx) = (counter & u64::from(u32::MAX), counter >> 32);
        registers.rip += length;
        if length == 3 {
            registers.rcx = 0;
        }
        ptrace::set_registers(thread.id, &registers);
        true
    }
}

/// Returns a running thread with the call in which it sleeps, and the first three arguments of that.
fn sleeping(thread: &Thread) -> Option<Thread> {
    let text = std::fs::read_to_string(format!("/proc/{}/syscall", thread.id)).ok()?;
    let (number, rest) = text.split_once(" 0x")?;
    let mut arguments = rest.split(" 0x").map_while(|argument| u64::from_str_radix(argument, 16).ok());
    let (orig_rax, rdi, rsi, rdx) =
        (number.parse().ok()?, arguments.next()?, arguments.next()?, arguments.next()?);
    Some(Thread {
        registers: libc::user_regs_struct { orig_rax, rdi, rsi, rdx, ..thread.registers },
        ..thread.with(State::AtCall)
    })
}

/// Returns true if a thread sleeps while it opens a regular file. It then waits for something outside of its program, such as the
/// holder of a lease, which ends by itself in real time.
fn waits_for_lease(thread: &Thread) -> bool {
    let file = || paths::find(thread.id, &paths::opened(&sleeping(thread)?)?.0)?.metadata().ok();
    file().is_some_and(|file| file.is_file())
}

/// Returns the memory that a process uses.
fn resident_bytes(process: pid_t) -> u64 {
    let statistics = std::fs::read_to_string(format!("/proc/{process}/statm")).unwrap_or_default();
    let pages: Option<u64> = statistics.split(' ').nth(1).and_then(|pages| pages.parse().ok());
    pages.unwrap_or_default() * PAGE_BYTES
}
