//! Stalls: a thread loses its turn for a simulated time before a call that would not wait, as if it were preempted.
//!
//! Another order of the threads that can run finds few races, because a request is mostly handled to its end before the next one
//! arrives. Time must pass. So short stalls are a part of every run, and a fault makes them long and frequent. Such a fault leaves
//! a program alone for two thirds of its time, and spares Go's scheduler and the receipt of messages, where a stall would only
//! repeat a pause or a delay.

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

/// The longest stall without a fault, and the number of calls among which one has such a stall.
const USUAL_NS_MAX: u64 = 1_000_000;
const USUAL_ONE_IN: u64 = 128;
/// The number of octaves below the longest stall, over which the lengths are spread evenly.
const OCTAVES: u64 = 3;
/// The number of calls and readings of clocks among which one is compared with the chosen places. Each comparison unwinds a stack.
const CALLS_PER_LOOK: u64 = 4;
/// The time without stalls that follows one, as a multiple of its length. So a fault takes at most a third of the time.
const REST_PER_STALL: u64 = 2;
/// The most bytes that the words for a stall show of what the thread is about to write.
const SHOWN_BYTES_MAX: u64 = 40;

/// The stalls of a program.
#[derive(Clone, Debug)]
pub(crate) struct Staller {
    seed: u64,
    /// True if a fault also stalls the calls that neither move data nor wake a thread.
    is_anywhere: bool,
    /// The fault that acts now.
    fault: Option<Stalls>,
    random: Random,
    /// True if the limit in the time page is a reading at which a thread may stall.
    awaits_reading: bool,
    /// The time until which the program runs freely after the last stall of a fault.
    rest_end_ns: u64,
    checkpoints: Checkpoints,
    /// True if stalls are drawn as usual, and then left out.
    pub(crate) skips: bool,
}

impl Staller {
    /// Returns the stalls of the program with this seed, which follow the faults of its machine.
    pub(crate) fn new(seed: u64, is_anywhere: bool) -> Self {
        Self {
            seed,
            is_anywhere,
            fault: None,
            random: Random::new(mix(seed)),
            awaits_reading: false,
            rest_end_ns: 0,
            checkpoints: Checkpoints::default(),
            skips: false,
        }
    }

    /// Takes over the fault of the machine, and chooses the next reading of a clock at which a thread may stall.
    pub(crate) fn plan(&mut self, fault: Option<Stalls>, clock: &Clock) {
        if fault != self.fault {
            // So the stalls of one fault do not depend on those of another.
            self.random = Random::new(fault.map_or(clock.conductor_ns(), |fault| fault.key) ^ self.seed);
            self.fault = fault;
        }
        self.awaits_reading = self.one_in(clock.conductor_ns()).is_some_and(|one_in| {
            // Each further reading has the same chance, however often the program rests in between.
            let mut readings = 1;
            while self.random.below(one_in) != 0 {
                readings += 1;
            }
            clock.page().stop_at_reading(readings)
        });
    }

    /// Lets a thread stall before its call, if it is the turn of that call. `None` if the call is to be handled now.
    pub(crate) fn stall(
        &mut self,
        thread: &Thread,
        has_others: bool,
        clock: &Clock,
        waits: &mut WaitReporter,
    ) -> Option<Handled> {
        let Some(fault) = self.fault else {
            assert!(!self.awaits_reading, "only a fault stalls a reading of a clock");
            let may_stall = has_others && is_stalling_place(&thread.call);
            return if may_stall { self.stall_as_usual(thread, clock, waits) } else { None };
        };
        if fault.choice == StallChoice::Messages {
            let is_message = matches!(thread.call.request(), Request::Write(_)) && is_sending(thread);
            let stalls = is_message && self.random.below(3) > 0;
            return stalls.then(|| Event::Stall.until(clock.after_ns(self.draw_length_ns(fault.longest_ns))));
        }
        if !TimePage::is_reading_stop(&thread.call) {
            let may_stall = (is_stalling_place(&thread.call)
                || self.is_anywhere && !is_waiting(&thread.call))
                && !is_receiving(&thread.call);
            return if may_stall { self.stall_by_fault(thread, fault, clock, waits) } else { None };
        }
        if !self.awaits_reading {
            return None;
        }
        let stalled = self.stall_by_fault(thread, fault, clock, waits);
        // This gives the time page its usual limit again.
        clock.pass(0);
        self.plan(self.fault, clock);
        // This stop was only for a look, so the thread keeps its turn.
        stalled.or_else(|| Some(thread.skip(0)))
    }

    /// Notes the sync of a file. Returns true if it is the first behind a checkpoint that the stall of a fault has met.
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
        let length_ns = self.draw_length_ns(USUAL_NS_MAX);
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
        // The lot for a reading was drawn when it was planned.
        if !TimePage::is_reading_stop(&thread.call) && self.random.below(one_in) != 0 {
            return None;
        }
        let place = mix(waits.place_of(thread)? ^ fault.key) ^ thread.call.number().cast_unsigned();
        if matches!(fault.choice, StallChoice::Places(one_in) if !mix(place).is_multiple_of(one_in)) {
            return None;
        }
        let length_ns = self.draw_length_ns(fault.longest_ns);
        let end_ns = clock.after_ns(length_ns);
        self.rest_end_ns = end_ns.saturating_add(REST_PER_STALL * length_ns);
        // A crash behind a stalled message would only repeat its loss.
        if !is_sending(thread) {
            self.checkpoints.note_stall(end_ns);
        }
        if self.skips {
            return None;
        }
        waits.report(thread, WaitReason::Stall { is_by_fault: true, before: next_step(thread) }, length_ns);
        Some(Event::Stall.until(end_ns))
    }

    /// Returns the number of calls among which one is considered for a stall of the fault; `None` while the program rests.
    fn one_in(&self, now_ns: u64) -> Option<u64> {
        match self.fault.filter(|_| now_ns >= self.rest_end_ns)?.choice {
            StallChoice::Calls(one_in) => Some(one_in),
            StallChoice::Places(_) => Some(CALLS_PER_LOOK),
            StallChoice::Messages => None,
        }
    }

    fn draw_length_ns(&mut self, longest_ns: u64) -> u64 {
        let least_ns = (longest_ns >> (1 + self.random.below(OCTAVES))).max(1);
        let length_ns = least_ns + self.random.below(least_ns);
        assert!(length_ns <= longest_ns.max(1), "a stall of {length_ns} ns is longer than its bound");
        length_ns
    }

    pub(crate) fn reseed(&mut self, seed: u64) {
        (self.seed, self.random) = (seed, Random::new(mix(seed)));
    }
}

/// Returns the step that a thread is about to take.
fn next_step(thread: &Thread) -> StallPlace {
    match thread.call.request() {
        _ if TimePage::is_reading_stop(&thread.call) => StallPlace::ClockReading,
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

/// Returns true if a thread that stalls is about to use a socket.
fn is_sending(thread: &Thread) -> bool {
    let (Request::Read(transfer) | Request::Write(transfer)) = thread.call.request() else { return false };
    let file = thread.copy_descriptor(transfer.descriptor).and_then(|file| file.metadata().ok());
    file.is_some_and(|file| file.file_type().is_socket())
}

/// Returns true for the calls that wait or end in any case.
fn is_waiting(call: &Call) -> bool {
    use Request::{ExitProcess, ExitThread, Futex, Poll, Sleep, Wait, Yield};
    matches!(
        call.request(),
        ExitProcess { .. } | ExitThread | Futex(_) | Poll(_) | Sleep(_) | Wait(_) | Yield
    )
}

/// Returns true for the calls that mostly take a message.
fn is_receiving(call: &Call) -> bool {
    matches!(call.number(), libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom | libc::SYS_recvmsg)
}

/// Returns true for the calls that move data or wake other threads.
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
