//! Thread stalls: deschedules a thread for some simulated time before a non-blocking syscall, as if it had been
//! preempted.
//!
//! Merely reordering runnable threads finds few races, because a request usually completes before the next one arrives;
//! time has to pass. Every run therefore includes short stalls, and a stall fault makes them long and frequent. The
//! fault leaves the program undisturbed for two thirds of the time. It skips the Go scheduler and message receives,
//! where a stall would only duplicate a process pause or a network delay.
//!
//! A race may contain no syscall. A fault can therefore stall threads at [function entries](crate::linux::code) instead.

use std::os::unix::fs::FileTypeExt;

use crate::linux::calls::Call;
use crate::linux::calls::requests::{Data, Futex, FutexOperation, Request, Transfer};
use crate::linux::random::{Random, mix};
use crate::linux::time::clock::Clock;
use crate::linux::time::page::TimePage;
use crate::{StallChoice, StallPlace, Stalls, WaitReason};

use super::checkpoints::Checkpoints;
use super::thread::{Event, Handled, Thread};
use super::waits::WaitReporter;

/// The maximum stall duration when no fault is active.
const USUAL_NS_MAX: u64 = 1_000_000;
/// When no fault is active, one in this many eligible syscalls is stalled.
const USUAL_ONE_IN: u64 = 128;
/// Stall durations are spread evenly over this many powers of two below the maximum.
const OCTAVES: u64 = 3;
/// One in this many syscalls and clock reads is checked against the targeted call sites, because each check unwinds the
/// stack.
const CALLS_PER_CHECK: u64 = 4;
/// A thread stalls at one in this many hits of the function entries that a fault has selected.
const HITS_PER_STALL: u64 = 4;
/// The cooldown after a stall, as a multiple of its duration. This limits stalls to a third of the time.
const COOLDOWN_FACTOR: u64 = 2;
/// The maximum number of bytes of pending output that are quoted in a stall's description.
const SHOWN_BYTES_MAX: u64 = 40;

/// Injects thread stalls into a program.
#[derive(Clone, Debug)]
pub(crate) struct Staller {
    seed: u64,
    /// True if a fault may also stall syscalls that neither transfer data nor wake a thread.
    is_anywhere: bool,
    /// The active stall fault, if any.
    fault: Option<Stalls>,
    /// True if that fault stalls threads at function entries instead of syscalls and clock reads.
    pub(crate) is_at_functions: bool,
    random: Random,
    /// True if the time page's limit is set to trap a clock read at which a thread may stall.
    awaits_clock_read: bool,
    /// The end of the cooldown after the most recent fault-induced stall.
    cooldown_end_ns: u64,
    checkpoints: Checkpoints,
    /// True if stalls are sampled as usual but not injected.
    pub(crate) skips: bool,
}

impl Staller {
    /// Creates a stall injector for the program with this seed. Its machine's faults control the stalls.
    pub(crate) fn new(seed: u64, is_anywhere: bool) -> Self {
        Self {
            seed,
            is_anywhere,
            fault: None,
            is_at_functions: false,
            random: Random::new(mix(seed)),
            awaits_clock_read: false,
            cooldown_end_ns: 0,
            checkpoints: Checkpoints::default(),
            skips: false,
        }
    }

    /// Applies the machine's current stall fault, and picks the next clock read at which a thread may stall.
    pub(crate) fn plan(&mut self, fault: Option<Stalls>, clock: &Clock) {
        if fault != self.fault {
            // Reseed, so that one fault's stalls are independent of other faults.
            self.random = Random::new(fault.map_or(clock.tracer_ns(), |fault| fault.key) ^ self.seed);
            self.fault = fault;
        }
        self.awaits_clock_read = self.one_in(clock.tracer_ns()).is_some_and(|one_in| {
            // The geometric distribution is memoryless, so it does not matter how often the program goes idle.
            let mut clock_reads = 1;
            while self.random.below(one_in) != 0 {
                clock_reads += 1;
            }
            clock.page().stop_at_clock_read(clock_reads)
        });
    }

    /// Decides whether to stall a thread before its syscall. Returns `None` if the syscall should be handled now.
    pub(crate) fn stall(
        &mut self,
        thread: &Thread,
        has_others: bool,
        clock: &Clock,
        waits: &mut WaitReporter,
    ) -> Option<Handled> {
        let Some(fault) = self.fault else {
            assert!(!self.awaits_clock_read, "only a fault can stall a clock read");
            let may_stall = has_others && is_stalling_place(&thread.call);
            return if may_stall { self.stall_as_usual(thread, clock, waits) } else { None };
        };
        if fault.choice == StallChoice::Messages {
            let is_message = matches!(thread.call.request(), Request::Write(_)) && is_sending(thread);
            let stalls = is_message && self.random.below(3) > 0;
            return stalls
                .then(|| Event::Stall.until(clock.after_ns(self.sample_length_ns(fault.longest_ns))));
        }
        if !TimePage::is_clock_read_stop(&thread.call) {
            let may_stall = (is_stalling_place(&thread.call)
                || self.is_anywhere && !is_waiting(&thread.call))
                && !is_receiving(&thread.call);
            return if may_stall { self.stall_by_fault(thread, fault, clock, waits) } else { None };
        }
        if !self.awaits_clock_read {
            return None;
        }
        let stalled = self.stall_by_fault(thread, fault, clock, waits);
        // Reset the time page's limit to its default.
        clock.pass(0);
        self.plan(self.fault, clock);
        // The read was trapped only to consider a stall, so the thread keeps its time slice.
        stalled.or_else(|| Some(thread.skip(0)))
    }

    /// Returns the key of the active fault.
    pub(crate) fn key(&self) -> Option<u64> {
        self.fault.map(|fault| fault.key)
    }

    /// Returns true if the cooldown after the last stall has ended.
    pub(crate) fn is_ready(&self, now_ns: u64) -> bool {
        now_ns >= self.cooldown_end_ns
    }

    /// Decides whether to stall a thread at the entry of a selected function. Returns `None` if it should continue.
    pub(crate) fn stall_at_function(
        &mut self,
        thread: &mut Thread,
        name: String,
        clock: &Clock,
        waits: &mut WaitReporter,
    ) -> Option<Handled> {
        let fault = self.fault.filter(|_| self.is_ready(clock.now_ns()))?;
        if self.random.below(HITS_PER_STALL) != 0 {
            return None;
        }
        // Stack traces start from these registers.
        thread.call = Call::read(thread.id);
        let end_ns = self.begin_stall(thread, fault, StallPlace::Function { name }, clock, waits)?;
        Some(Event::Pause.until(end_ns))
    }

    /// Records an fsync. Returns true if it is the first one after a checkpoint that overlapped a fault-induced stall.
    pub(crate) fn note_sync(&mut self, now_ns: u64, file: Option<u64>) -> bool {
        self.checkpoints.note_sync(now_ns, file)
    }

    fn stall_as_usual(
        &mut self,
        thread: &Thread,
        clock: &Clock,
        waits: &mut WaitReporter,
    ) -> Option<Handled> {
        if self.random.below(USUAL_ONE_IN) != 0 {
            return None;
        }
        let length_ns = self.sample_length_ns(USUAL_NS_MAX);
        if self.skips {
            return None;
        }
        if waits.describes_all() {
            waits.report(
                thread,
                WaitReason::Stall { is_by_fault: false, before: next_step(thread) },
                length_ns,
            );
        }
        Some(Event::Stall.until(clock.after_ns(length_ns)))
    }

    fn stall_by_fault(
        &mut self,
        thread: &Thread,
        fault: Stalls,
        clock: &Clock,
        waits: &mut WaitReporter,
    ) -> Option<Handled> {
        let one_in = self.one_in(clock.now_ns())?;
        // Clock reads were already sampled in `plan`.
        if !TimePage::is_clock_read_stop(&thread.call) && self.random.below(one_in) != 0 {
            return None;
        }
        let place = mix(waits.place_of(thread)? ^ fault.key) ^ thread.call.number().cast_unsigned();
        if matches!(fault.choice, StallChoice::Places(one_in) if !mix(place).is_multiple_of(one_in)) {
            return None;
        }
        self.begin_stall(thread, fault, next_step(thread), clock, waits)
            .map(|end_ns| Event::Stall.until(end_ns))
    }

    /// Starts a fault's stall and its cooldown. Returns the end of the stall, or `None` if stalls are skipped.
    fn begin_stall(
        &mut self,
        thread: &Thread,
        fault: Stalls,
        before: StallPlace,
        clock: &Clock,
        waits: &mut WaitReporter,
    ) -> Option<u64> {
        let length_ns = self.sample_length_ns(fault.longest_ns);
        let end_ns = clock.after_ns(length_ns);
        self.cooldown_end_ns = end_ns.saturating_add(COOLDOWN_FACTOR * length_ns);
        // A crash after a stalled send would be equivalent to losing the message.
        if matches!(before, StallPlace::Function { .. }) || !is_sending(thread) {
            self.checkpoints.note_stall(end_ns);
        }
        if self.skips {
            return None;
        }
        waits.report(thread, WaitReason::Stall { is_by_fault: true, before }, length_ns);
        Some(end_ns)
    }

    /// Returns N such that the fault considers one in N syscalls for a stall. Returns `None` if none are sampled, as
    /// during the cooldown.
    fn one_in(&self, now_ns: u64) -> Option<u64> {
        match self.fault.filter(|_| self.is_ready(now_ns) && !self.is_at_functions)?.choice {
            StallChoice::Calls(one_in) => Some(one_in),
            StallChoice::Places(_) => Some(CALLS_PER_CHECK),
            StallChoice::Messages => None,
        }
    }

    fn sample_length_ns(&mut self, longest_ns: u64) -> u64 {
        let least_ns = (longest_ns >> (1 + self.random.below(OCTAVES))).max(1);
        let length_ns = least_ns + self.random.below(least_ns);
        assert!(length_ns <= longest_ns.max(1), "a stall of {length_ns} ns is longer than its bound");
        length_ns
    }

    pub(crate) fn reseed(&mut self, seed: u64) {
        (self.seed, self.random) = (seed, Random::new(mix(seed)));
    }
}

/// Describes the operation that a thread is about to perform.
fn next_step(thread: &Thread) -> StallPlace {
    match thread.call.request() {
        _ if TimePage::is_clock_read_stop(&thread.call) => StallPlace::ClockReading,
        Request::Futex(_) => StallPlace::Waking,
        Request::Write(Transfer { descriptor: 0..=2, data: Data::Buffer(buffer), .. })
            if thread.call.number() == libc::SYS_write =>
        {
            let bytes = thread.memory().read_available(buffer.address, buffer.length.min(SHOWN_BYTES_MAX));
            StallPlace::Output { text: bytes.trim_ascii().escape_ascii().to_string() }
        }
        _ => StallPlace::Call { name: thread.call.name().to_owned() },
    }
}

/// Returns true if the thread is about to read from or write to a socket.
fn is_sending(thread: &Thread) -> bool {
    let (Request::Read(transfer) | Request::Write(transfer)) = thread.call.request() else { return false };
    let file = thread.copy_descriptor(transfer.descriptor).and_then(|file| file.metadata().ok());
    file.is_some_and(|file| file.file_type().is_socket())
}

/// Returns true for syscalls that wait, yield or exit anyway.
fn is_waiting(call: &Call) -> bool {
    use Request::{ExitProcess, ExitThread, Futex, Poll, Sleep, Wait, Yield};
    matches!(
        call.request(),
        ExitProcess { .. } | ExitThread | Futex(_) | Poll(_) | Sleep(_) | Wait(_) | Yield
    )
}

/// Returns true for syscalls that typically receive a message.
fn is_receiving(call: &Call) -> bool {
    matches!(call.number(), libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom | libc::SYS_recvmsg)
}

/// Returns true for syscalls that transfer data or wake other threads.
fn is_stalling_place(call: &Call) -> bool {
    match call.number() {
        libc::SYS_read | libc::SYS_readv | libc::SYS_pread64 | libc::SYS_recvfrom | libc::SYS_recvmsg => true,
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwrite64 | libc::SYS_sendto | libc::SYS_sendmsg => {
            true
        }
        _ => matches!(
            call.request(),
            Request::Futex(Futex { operation: FutexOperation::Wake { bits: None, .. }, .. })
        ),
    }
}
