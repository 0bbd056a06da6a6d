//! Calibration loops, which repeat some work more and more often until it takes a measurable time.
//!
//! Computation takes no simulated time, so such a loop would never end. It shows as a [streak](super::page) of clock
//! reads, and the tracer tells it from other streaks in three ways:
//!
//! 1. **A number in the registers or on the stack grows geometrically.** That is the repetition count, and the clock
//!    advances in proportion to it. This depends only on the program's state, so it is deterministic.
//! 2. **A small number counts up next to a spin loop hint.** That may be the exponent of a busy wait with
//!    exponential backoff. It may also be a plain counter, so the clock advances only by a small, fixed step.
//! 3. **The CPU time between reads grows geometrically**, as in an interpreter that keeps the count on its heap. This
//!    depends on real time, so the run is restarted. The reads of that streak then take longer and longer.
//!
//! Examining a streak is invisible to the program, and other streaks keep their timing.

use crate::linux::arch::{Registers, debugging};
use crate::linux::random::mix;
use crate::linux::threads::spins::executable;
use crate::linux::threads::thread::Thread;
use crate::linux::tracing::mappings::Mappings;
use crate::linux::tracing::memory::Address;
use crate::{LoopPlace, SpinLoop};

use super::clock::Clock;
use super::page::STREAK_READS_MIN;

/// How much of the stack is searched for the repetition count.
const STACK_BYTES: u64 = 1_024;
/// The number of consecutive iterations over which a number must grow. An iteration has two clock reads.
const SAMPLES: usize = 4;
/// The limit on a repetition count in the oldest sample. It excludes hashes that happen to grow geometrically.
const FIRST_COUNT_MAX: u64 = 1 << 24;
/// The simulated duration of one repetition, and the limit for all repetitions between two reads.
const REPETITION_NS: u64 = 10;
const ADVANCE_NS_MAX: u64 = 1_000_000_000;
/// The limit on the exponent of a backoff, and the duration of each of its clock reads.
const EXPONENT_MAX: u32 = 31;
const BACKOFF_NS: u64 = 200_000;
/// How much of the stack is searched for return addresses, and how much code on each side of one for a spin loop hint.
const CALLER_STACK_BYTES: u64 = 256;
const CALLER_CODE_BYTES: u64 = 128;
/// For how many reads a streak stays under examination after a loop was seen in it. Calibrations are often repeated.
const WATCHED_READS: u64 = 16;
/// The CPU time between two reads at which growing gaps count as a calibration loop.
const GAP_NS_MIN: u64 = 400_000_000;
/// The reads of a streak that caused a restart take from 1 µs to 1 s, doubling each time, and then start over.
const FIRST_ADVANCE_NS: u64 = 1_000;
const DOUBLINGS: u64 = 21;
/// The number of reads of such a streak that take longer.
const EXPECTED_READS_MAX: u64 = 256;

/// Detects a program's calibration loops and advances its clock in them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Calibration {
    /// The number of streaks examined so far.
    streaks: u64,
    streak: Streak,
}

#[derive(Clone, Debug, Default)]
struct Streak {
    /// Identifies the streak across restarts of the run or of the program.
    id: u64,
    /// True if an earlier attempt at the run found a calibration loop in this streak.
    is_expected: bool,
    /// True if the streak is known to be a busy wait.
    is_busy_wait: bool,
    /// The thread's numbers in each of the last iterations, oldest first.
    samples: Vec<Vec<u32>>,
    /// The duration of the current iteration's work, or 0 outside a calibration loop.
    advance_ns: u64,
    watched_until: u64,
    /// The number of reads at the last watchdog check, and the thread's CPU time when that number was first seen.
    latest: Option<(u64, u64)>,
    /// The CPU time of the two gaps before the current one.
    gaps_ns: [u64; 2],
}

impl Calibration {
    /// Examines the current streak if it is due. The thread must be stopped in a clock read.
    pub(crate) fn examine(&mut self, thread: &Thread, clock: &Clock, expected: &[SpinLoop]) {
        if !clock.page().is_streak_due() {
            return;
        }
        let reads = clock.page().streak_reads();
        if reads == STREAK_READS_MIN {
            self.streaks += 1;
            let id = mix(self.streaks) ^ Registers::read(thread.id).stack_pointer();
            let is_expected = expected
                .iter()
                .any(|one| one.place == LoopPlace::ClockReads(id) && one.executable == executable(thread.id));
            self.streak = Streak { id, is_expected, ..Streak::default() };
        }
        let was_backing_off = self.streak.is_busy_wait && self.streak.advance_ns > 0;
        clock.page().stop_streak_at(reads.saturating_add(self.streak.note_read(thread, reads)));
        if self.streak.advance_ns > 0 {
            clock.pass(self.streak.advance_ns);
        } else if was_backing_off && clock.is_ahead(clock.now_ns()) {
            // Advancing the clock postpones the next yield, so repeated waits would never let another thread run.
            clock.page().stop_at_clock_read(1);
        }
    }

    /// Records the CPU time of a running thread. Returns its loop if that time reveals a new calibration loop.
    pub(crate) fn watch(&mut self, thread: &Thread, clock: &Clock, cpu_ns: u64) -> Option<SpinLoop> {
        let (reads, streak) = (clock.page().streak_reads(), &mut self.streak);
        if reads <= STREAK_READS_MIN || reads >= EXPECTED_READS_MAX || streak.is_expected {
            return None;
        }
        let (reads_before, since_ns) = *streak.latest.get_or_insert((reads, cpu_ns));
        let ([first_ns, second_ns], gap_ns) = (streak.gaps_ns, cpu_ns.saturating_sub(since_ns));
        if reads != reads_before {
            (streak.latest, streak.gaps_ns) = (Some((reads, cpu_ns)), [second_ns, gap_ns]);
            return None;
        }
        (gap_ns >= GAP_NS_MIN && grows(first_ns, second_ns) && grows(second_ns, gap_ns)).then(|| SpinLoop {
            executable: executable(thread.id),
            place: LoopPlace::ClockReads(streak.id),
            from_ns: 0,
        })
    }
}

impl Streak {
    /// Updates `advance_ns` for the streak's read number `reads`. Returns the number of reads until the next stop.
    fn note_read(&mut self, thread: &Thread, reads: u64) -> u64 {
        if self.is_expected && reads < EXPECTED_READS_MAX {
            self.advance_ns = FIRST_ADVANCE_NS << ((reads - STREAK_READS_MIN) % DOUBLINGS);
            return 1;
        }
        // Either read of an iteration may be the one that follows the work, so both advance the clock.
        if !reads.is_multiple_of(2) {
            return 1;
        }
        if self.samples.len() == SAMPLES {
            self.samples.remove(0);
        }
        self.samples.push(numbers(thread));
        self.advance_ns = 0;
        match self.work_ns(thread) {
            Some(work_ns) if self.samples.len() == SAMPLES => {
                self.advance_ns = work_ns;
                self.watched_until = reads.saturating_add(WATCHED_READS);
                1
            }
            None if reads >= self.watched_until => {
                self.samples.clear();
                reads
            }
            _ => 2,
        }
    }

    /// Returns the duration of an iteration's work, if the samples suggest that the work grows.
    fn work_ns(&mut self, thread: &Thread) -> Option<u64> {
        if let Some(repetitions) = growing_number(&self.samples) {
            return Some((repetitions * REPETITION_NS).min(ADVANCE_NS_MAX));
        }
        if !has_exponent(&self.samples) {
            return None;
        }
        self.is_busy_wait = self.is_busy_wait || is_busy_waiting(thread);
        self.is_busy_wait.then_some(BACKOFF_NS)
    }
}

/// Returns true if a small number counts the iterations of a loop that has one or two clock reads.
fn has_exponent(samples: &[Vec<u32>]) -> bool {
    let counts_by = |index: usize, step: u32| {
        samples.windows(2).all(|two| match (two[0].get(index), two[1].get(index)) {
            (Some(&before), Some(&after)) => after <= EXPONENT_MAX && after.checked_sub(before) == Some(step),
            _ => false,
        })
    };
    (0..samples.first().map_or(0, Vec::len)).any(|index| counts_by(index, 1) || counts_by(index, 2))
}

/// Returns true if a recent return address points close to the instruction that marks a busy wait.
fn is_busy_waiting(thread: &Thread) -> bool {
    let (memory, registers) = (thread.memory(), Registers::read(thread.id));
    let stack = memory.read_available(Address(registers.stack_pointer()), CALLER_STACK_BYTES);
    let is_near_hint = |address: &u64| {
        let start = Address(address.saturating_sub(CALLER_CODE_BYTES));
        debugging::has_spin_hint(&memory.read_available(start, 2 * CALLER_CODE_BYTES))
    };
    let is_code = |address: u64| {
        Mappings::read(thread.id)
            .iter()
            .any(|mapping| mapping.is_code && mapping.addresses.contains(&address))
    };
    let on_stack = stack.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
    on_stack.chain(registers.link()).filter(is_near_hint).any(is_code)
}

/// Returns the 32-bit numbers in a thread's general-purpose registers and at the top of its stack.
fn numbers(thread: &Thread) -> Vec<u32> {
    let registers = Registers::read(thread.id);
    let stack = thread.memory().read_available(Address(registers.stack_pointer()), STACK_BYTES);
    let in_registers = registers.general().map(|value| value as u32);
    in_registers.chain(stack.as_chunks().0.iter().copied().map(u32::from_ne_bytes)).collect()
}

/// Returns the latest value of the smallest number that grows by a constant factor, within 3%, in all samples.
fn growing_number(samples: &[Vec<u32>]) -> Option<u64> {
    let value = |sample: &Vec<u32>, index: usize| u64::from(sample.get(index).copied().unwrap_or(0));
    let is_geometric = |&index: &usize| {
        value(&samples[0], index) <= FIRST_COUNT_MAX
            && samples.windows(2).all(|two| grows(value(&two[0], index), value(&two[1], index)))
            && samples.windows(3).all(|three| {
                let square = value(&three[1], index).pow(2);
                square.abs_diff(value(&three[0], index) * value(&three[2], index)) <= square / 32
            })
    };
    let last = samples.last()?;
    (0..last.len()).filter(is_geometric).map(|index| value(last, index)).min()
}

/// Returns true if `after` is between 1.4 and 16 times as large as `before`.
fn grows(before: u64, after: u64) -> bool {
    before > 0 && 5 * after >= 7 * before && after <= 16 * before
}

#[cfg(test)]
mod tests {
    use super::growing_number;

    #[test]
    fn only_geometric_growth_is_a_repetition_count() {
        let series =
            [[16, 32, 64, 128], [100, 151, 227, 341], [200, 600, 1_000, 1_400], [3, 9, 20, 90], [0; 4]];
        let found = series.map(|values| growing_number(&values.map(|value| vec![7, value])));
        assert_eq!(found, [Some(128), Some(341), None, None, None]);
    }
}
