//! Stalls: a thread loses its turn for a simulated time before a call that would not wait, as if it were preempted.
//!
//! Another order of the threads that can run finds few races, because a request is mostly handled to its end before the next one
//! arrives. Time must pass. So short stalls are a part of every run, and a fault makes them long and frequent.

use crate::Stalls;

use super::Program;
use super::classes::name_of;
use super::random::{Random, mix};
use super::thread::{Event, Handled, Thread};
use super::time_page::TimePage;

/// The stalls without a fault.
const USUAL: Stalls = Stalls { key: 0, longest_ns: 1_000_000, one_in: 128 };
/// The number of octaves below the longest stall, over which the lengths are spread evenly.
const OCTAVES: u64 = 5;
/// The factor by which readings of clocks stall less often than calls.
const READINGS_PER_CALL: u64 = 3;

/// The stalls of a program.
#[derive(Debug)]
pub(super) struct Staller {
    /// The fault that acts now.
    fault: Option<Stalls>,
    random: Random,
    /// True if the limit in the time page is a reading at which a thread stalls.
    awaits_reading: bool,
}

impl Program {
    /// Lets the threads of the program stall, as its seed and the [faults of its machine](crate::SealedMachine::set_stalls) decide.
    #[doc(hidden)]
    pub fn allow_stalls(&mut self) {
        assert!(self.machine.is_some(), "only a sealed machine has faults");
        self.staller =
            Some(Staller { fault: None, random: Random::new(mix(self.seed)), awaits_reading: false });
    }

    /// Takes over the fault of the machine, and chooses the next reading of a clock at which a thread stalls.
    pub(super) fn plan_stalls(&mut self) {
        let (Some(staller), Some(machine)) = (&mut self.staller, &self.machine) else { return };
        let fault = machine.stalls();
        if fault != staller.fault {
            // So the stalls of one fault do not depend on those of another.
            staller.random = Random::new(fault.map_or(self.now_ns, |fault| fault.key) ^ self.seed);
            staller.fault = fault;
        }
        staller.awaits_reading = fault.is_some_and(|fault| {
            // Each further reading has the same chance, however often the program rests in between.
            let readings = (1..).find(|_| staller.random.below(fault.one_in * READINGS_PER_CALL) == 0);
            self.time.stop_at_reading(readings.unwrap_or(1))
        });
    }

    /// Lets a thread stall before its call, if it is the turn of that call.
    pub(super) fn stall(&mut self, thread: &Thread) -> Option<Handled> {
        let is_reading = TimePage::is_reading_stop(&thread.registers);
        let staller = self.staller.as_mut()?;
        let Stalls { longest_ns, one_in, .. } = staller.fault.unwrap_or(USUAL);
        let has_rivals = staller.fault.is_some() || !self.threads.is_empty();
        let is_due = if is_reading {
            staller.awaits_reading
        } else {
            has_rivals && is_stalling_place(thread) && staller.random.below(one_in) == 0
        };
        if !is_due {
            return None;
        }
        let least_ns = (longest_ns >> (1 + staller.random.below(OCTAVES))).max(1);
        let length_ns = least_ns + staller.random.below(least_ns);
        if staller.fault.is_some() {
            let place =
                if is_reading { "a reading of the clock" } else { name_of(thread.registers.orig_rax) };
            let (id, length_ms) = (thread.own_id, length_ns as f64 / 1e6);
            let words = format!("thread {id} stalls for {length_ms:.1} ms at {place}");
            self.machine.iter().for_each(|machine| machine.disk().activity.stalls.push(words.clone()));
        }
        if is_reading {
            self.time.pass(0);
            self.plan_stalls();
        }
        Some(Event::Stall.until(self.time.now_ns() + length_ns))
    }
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
