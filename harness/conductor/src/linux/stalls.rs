//! Stalls: a thread loses its turn for a simulated time before a call that would not wait, as if it were preempted.
//!
//! Another order of the threads that can run finds few races, because a request is mostly handled to its end before the next one
//! arrives. Time must pass. So short stalls are a part of every run, and a fault makes them long and frequent. Such a fault leaves
//! a program alone for two thirds of its time, and spares Go's scheduler and the receipt of messages, where a stall would only
//! repeat a pause or a delay.

use std::os::unix::fs::FileTypeExt;

use crate::{StallChoice, StallPlace, Stalls, Wait, WaitReason};

use super::Program;
use super::checkpoints::Checkpoints;
use super::classes::name_of;
use super::ptrace;
use super::random::{Random, mix};
use super::thread::{Event, Handled, Thread};
use super::time_page::TimePage;

/// The longest stall without a fault, and the number of calls among which one has such a stall.
const USUAL_NS_MAX: u64 = 1_000_000;
const USUAL_ONE_IN: u64 = 128;
/// The number of octaves below the longest stall, over which the lengths are spread evenly.
const OCTAVES: u64 = 3;
/// The number of calls and readings of clocks among which one is compared with the chosen places.
const CALLS_PER_LOOK: u64 = 4;
/// The time without stalls that follows one, as a multiple of its length.
const REST_PER_STALL: u64 = 2;
/// The most bytes that the words for a stall show of what the thread is about to write.
const SHOWN_BYTES_MAX: u64 = 40;

/// The stalls of a program.
#[derive(Debug)]
pub(super) struct Staller {
    /// The fault that acts now.
    fault: Option<Stalls>,
    random: Random,
    /// True if the limit in the time page is a reading at which a thread may stall.
    awaits_reading: bool,
    /// The end and the length of the last stall that a fault has caused.
    last: (u64, u64),
    checkpoints: Checkpoints,
}

impl Staller {
    /// Returns the number of calls among which one is considered for a stall of the fault; `None` while the program rests.
    fn one_in(&self, now_ns: u64) -> Option<u64> {
        let (end_ns, length_ns) = self.last;
        match self.fault.filter(|_| now_ns >= end_ns + REST_PER_STALL * length_ns)?.choice {
            StallChoice::Calls(one_in) => Some(one_in),
            StallChoice::Places(_) => Some(CALLS_PER_LOOK),
        }
    }

    /// Notes the sync of a file. Returns true if it is the first behind a checkpoint that the stall of a fault has met.
    pub(super) fn note_sync(&mut self, now_ns: u64, file: Option<u64>) -> bool {
        self.checkpoints.note_sync(now_ns, file)
    }

    fn draw_length_ns(&mut self, longest_ns: u64) -> u64 {
        let least_ns = (longest_ns >> (1 + self.random.below(OCTAVES))).max(1);
        least_ns + self.random.below(least_ns)
    }
}

impl Program {
    /// Lets the threads of the program stall, as its seed and the [faults of its machine](crate::SealedMachine::set_stalls) decide.
    #[doc(hidden)]
    pub fn allow_stalls(&mut self) {
        assert!(self.machine.is_some(), "only a sealed machine has faults");
        let random = Random::new(mix(self.seed));
        self.staller = Some(Staller {
            fault: None,
            random,
            awaits_reading: false,
            last: (0, 0),
            checkpoints: Checkpoints::default(),
        });
    }

    /// Lets the [activity](crate::SealedMachine::take_activity) of the program's machine have every stall and sync, with its stack.
    #[doc(hidden)]
    pub fn describe_spans(&mut self) {
        self.describes_spans = true;
    }

    /// Takes over the fault of the machine, and chooses the next reading of a clock at which a thread may stall.
    pub(super) fn plan_stalls(&mut self) {
        let (Some(staller), Some(machine)) = (&mut self.staller, &self.machine) else { return };
        let fault = machine.stalls();
        if fault != staller.fault {
            // So the stalls of one fault do not depend on those of another.
            staller.random = Random::new(fault.map_or(self.now_ns, |fault| fault.key) ^ self.seed);
            staller.fault = fault;
        }
        staller.awaits_reading = staller.one_in(self.now_ns).is_some_and(|one_in| {
            // Each further reading has the same chance, however often the program rests in between.
            let readings = (1..).find(|_| staller.random.below(one_in) == 0);
            self.time.stop_at_reading(readings.unwrap_or(1))
        });
    }

    /// Lets a thread stall before its call, if it is the turn of that call.
    pub(super) fn stall(&mut self, thread: &Thread) -> Option<Handled> {
        let is_reading = TimePage::is_reading_stop(&thread.registers);
        let staller = self.staller.as_ref()?;
        if staller.fault.is_none() {
            return self.stall_as_usual(thread);
        }
        if !(if is_reading {
            staller.awaits_reading
        } else {
            is_stalling_place(thread) && !is_receiving(thread)
        }) {
            return None;
        }
        let stalled = self.stall_by_fault(thread, is_reading);
        if !is_reading {
            return stalled;
        }
        self.time.pass(0);
        self.plan_stalls();
        // This stop was only for a look, so the thread keeps its turn.
        stalled.or_else(|| Some(thread.skip(0)))
    }

    fn stall_as_usual(&mut self, thread: &Thread) -> Option<Handled> {
        let staller = self.staller.as_mut()?;
        if self.threads.is_empty() || !is_stalling_place(thread) || staller.random.below(USUAL_ONE_IN) != 0 {
            return None;
        }
        let length_ns = staller.draw_length_ns(USUAL_NS_MAX);
        if self.describes_spans {
            self.note_stall(thread, false, length_ns);
        }
        Some(Event::Stall.until(self.time.now_ns() + length_ns))
    }

    fn stall_by_fault(&mut self, thread: &Thread, is_reading: bool) -> Option<Handled> {
        let (staller, now_ns) = (self.staller.as_mut()?, self.time.now_ns());
        let (one_in, Stalls { key, longest_ns, choice }) = (staller.one_in(now_ns)?, staller.fault?);
        if !is_reading && staller.random.below(one_in) != 0 {
            return None;
        }
        let place = mix(self.stacks.of(thread).place()? ^ key) ^ thread.registers.orig_rax;
        if matches!(choice, StallChoice::Places(one_in) if !mix(place).is_multiple_of(one_in)) {
            return None;
        }
        let length_ns = staller.draw_length_ns(longest_ns);
        staller.last = (now_ns + length_ns, length_ns);
        // A crash behind a stalled message would only repeat its loss.
        if is_reading || !self.is_sending(thread) {
            self.staller.as_mut()?.checkpoints.note_stall(now_ns + length_ns);
        }
        self.note_stall(thread, true, length_ns);
        Some(Event::Stall.until(now_ns + length_ns))
    }

    /// Returns true if a thread that stalls at a call is about to write to a socket.
    fn is_sending(&mut self, thread: &Thread) -> bool {
        let written = self.copy_descriptor(thread.process, thread.registers.rdi);
        let file = written.filter(|_| thread.call() != libc::SYS_futex).and_then(|file| file.metadata().ok());
        file.is_some_and(|file| file.file_type().is_socket())
    }

    fn note_stall(&mut self, thread: &Thread, is_by_fault: bool, length_ns: u64) {
        let [descriptor, address, length, ..] = thread.arguments();
        let before = match thread.call() {
            _ if TimePage::is_reading_stop(&thread.registers) => StallPlace::ClockReading,
            libc::SYS_futex => StallPlace::Waking,
            libc::SYS_write if descriptor <= 2 => {
                let bytes = ptrace::read_bytes(thread.id, address, length.min(SHOWN_BYTES_MAX));
                StallPlace::Output { text: bytes.trim_ascii().escape_ascii().to_string() }
            }
            _ => StallPlace::Call { name: name_of(thread.registers.orig_rax).to_owned() },
        };
        self.note_wait(thread, WaitReason::Stall { is_by_fault, before }, length_ns);
    }

    /// Notes that a thread begins to wait.
    pub(super) fn note_wait(&mut self, thread: &Thread, reason: WaitReason, length_ns: u64) {
        let stack = if self.describes_spans { self.stacks.of(thread).names() } else { Vec::new() };
        let machine = self.machine.as_ref().expect("only a sealed machine has stalls and syncs");
        machine.disk().waits.push(Wait { thread: thread.own_id as u32, length_ns, reason, stack });
    }
}

/// Returns true for the calls that mostly take a message.
fn is_receiving(thread: &Thread) -> bool {
    matches!(thread.call(), libc::SYS_read | libc::SYS_readv | libc::SYS_recvfrom | libc::SYS_recvmsg)
}

/// Returns true for the calls that move data or wake other threads.
fn is_stalling_place(thread: &Thread) -> bool {
    match thread.call() {
        libc::SYS_futex => {
            thread.registers.rsi as libc::c_int & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAKE
        }
        libc::SYS_read | libc::SYS_readv | libc::SYS_pread64 | libc::SYS_recvfrom | libc::SYS_recvmsg => true,
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwrite64 | libc::SYS_sendto | libc::SYS_sendmsg => {
            true
        }
        _ => false,
    }
}
