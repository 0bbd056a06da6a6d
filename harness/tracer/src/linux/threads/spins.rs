//! Threads that wait for others in a loop, without a system call. Such a thread must lose its turn, at the same place in every run.
//!
//! Real time decides when the tracer looks at a thread that computes. It then follows the thread for some instructions:
//!
//! 1. **The loop changes nothing**: all registers repeat, instruction by instruction. The number of rounds then does not matter.
//!    The thread pauses at one state of the loop, which is the same wherever the look began.
//! 2. **The loop counts something.** After seconds, the tracer puts a breakpoint into it, and the thread pauses whenever it has
//!    passed that [`HITS_MAX`] times. If it leaves the loop right after such a pause, it has waited. The run must then begin again,
//!    with the breakpoint in place from that time on, so that the rounds are the same in every run.

use std::collections::BTreeMap;
use std::path::PathBuf;

use libc::pid_t;

use crate::WaitingLoop;
use crate::linux::random::mix;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace::{self, BREAKPOINTS_MAX, REGISTERS, Stop};

/// The times that a thread passes a breakpoint without a system call, before it pauses.
const HITS_MAX: u32 = 200;

/// The most times that a thread which has waited still passes it when its wait is over.
const LAST_HITS_MAX: u32 = 2;

/// The first pause of a thread in a loop. Each further one is twice as long, up to 64 ms.
const PAUSE_NS: u64 = 1_000_000;
const DOUBLINGS_MAX: u32 = 6;

/// The pauses after which a loop that is on trial counts as a computation.
const TRIAL_PAUSES_MAX: u32 = 8;

/// The number of times that a trace must show a round of a loop.
const ROUNDS_MIN: usize = 3;

/// The flags that show the result of arithmetic. They betray a counter that no register holds.
const RESULT_FLAGS: u64 = 0x8d5;

/// The state of a thread before an instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Moment {
    instruction: u64,
    stack: u64,
    /// A hash of the general registers.
    registers: u64,
    flags: u64,
}

/// What a look at a computing thread has shown.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// It is in a loop that changes nothing, and now stands at the first state of that.
    Idling,
    /// It changes something. It has passed this instruction several times, if any.
    Computing(Option<u64>),
}

/// Follows a thread that was interrupted, for about so many instructions. The error is a stop to which it has come meanwhile.
pub(super) fn examine(thread: pid_t, spin: &Spin, steps: usize) -> Result<Seen, Stop> {
    // A step would otherwise unblock its signal, and remove the program's handler.
    let blocked = ptrace::blocked_signals(thread);
    ptrace::block_signals(thread, blocked & !(1 << (libc::SIGTRAP - 1)));
    // A step must not swallow the signal of a breakpoint.
    let can_step = spin.addresses().map(|address| (address, false)).collect();
    let seen = Follower { thread, can_step }.examine(steps);
    ptrace::block_signals(thread, blocked);
    seen
}

struct Follower {
    thread: pid_t,
    /// Whether the instructions at some addresses can be executed alone.
    can_step: BTreeMap<u64, bool>,
}

impl Follower {
    fn examine(mut self, steps: usize) -> Result<Seen, Stop> {
        let registers = ptrace::registers(self.thread);
        if registers.orig_rax.cast_signed() >= 0 {
            // The thread is in a call that the filter lets pass, whose instruction has two bytes.
            return Ok(Seen::Computing(Some(registers.rip.wrapping_sub(2))));
        }
        let mut trace = vec![self.moment()];
        while let Some(&last) = trace.last().filter(|_| trace.len() < steps) {
            let Some(next) = self.step(last)? else { return Ok(Seen::Computing(Some(last.instruction))) };
            trace.push(next);
        }
        let length = period(&trace);
        // The flags of a counter in memory repeat too, but only after many rounds.
        let without_flags: Vec<_> = trace.iter().map(|moment| Moment { flags: 0, ..*moment }).collect();
        let repeats = length * ROUNDS_MIN <= trace.len() && period(&without_flags) == length;
        if repeats && self.go_to_first(&trace[trace.len() - length..])? {
            return Ok(Seen::Idling);
        }
        Ok(Seen::Computing(outermost_instruction(&trace)))
    }

    /// Lets a thread at the end of a round make another one, and then go to the least state of the round. Returns false if it does
    /// something else, or if its vector registers have changed.
    fn go_to_first(&mut self, round: &[Moment]) -> Result<bool, Stop> {
        let least = (0..round.len()).min_by_key(|index| round[*index]).expect("a round has a state");
        let vectors = ptrace::vector_registers(self.thread);
        Ok(self.follow(round, round.len())?
            && ptrace::vector_registers(self.thread) == vectors
            && self.follow(round, least + 1)?)
    }

    /// Lets a thread at the end of a round execute so many instructions. Returns false if they are not those of the round.
    fn follow(&mut self, round: &[Moment], steps: usize) -> Result<bool, Stop> {
        let mut last = *round.last().expect("a round has a state");
        for expected in &round[..steps] {
            if self.step(last)? != Some(*expected) {
                return Ok(false);
            }
            last = *expected;
        }
        Ok(true)
    }

    /// Executes the instruction before which the thread stands. `None` for one that would notice that, or enter the kernel.
    fn step(&mut self, Moment { instruction, .. }: Moment) -> Result<Option<Moment>, Stop> {
        let code = || Memory::of(self.thread).read_available(Address(instruction), 2);
        // syscall, pushf, int3, int
        let is_plain = || !matches!(code()[..], [0x0f, 0x05] | [0x9c | 0xcc | 0xcd, ..]);
        if !*self.can_step.entry(instruction).or_insert_with(is_plain) {
            return Ok(None);
        }
        ptrace::try_step(self.thread)?;
        Ok(Some(self.moment()))
    }

    fn moment(&self) -> Moment {
        let mut all = ptrace::registers(self.thread);
        let flags = all.eflags & RESULT_FLAGS;
        let registers =
            (0..REGISTERS).fold(0, |hash, number| mix(!hash ^ *ptrace::register(&mut all, number)));
        Moment { instruction: all.rip, stack: all.rsp, registers, flags }
    }
}

/// Returns the least distance at which a trace repeats itself; its length if it does not (Knuth, Morris and Pratt, 1977).
fn period<T: PartialEq>(trace: &[T]) -> usize {
    // The length of the longest beginning that also ends at each place.
    let mut borders = vec![0; trace.len()];
    for at in 1..trace.len() {
        let mut border = borders[at - 1];
        while border > 0 && trace[at] != trace[border] {
            border = borders[border - 1];
        }
        borders[at] = border + usize::from(trace[at] == trace[border]);
    }
    trace.len() - borders.last().unwrap_or(&0)
}

/// Returns the first of the repeated instructions in the outermost function of a trace. Other code seldom passes it.
fn outermost_instruction(trace: &[Moment]) -> Option<u64> {
    let mut counts = BTreeMap::new();
    for moment in trace {
        *counts.entry((std::cmp::Reverse(moment.stack), moment.instruction)).or_insert(0) += 1;
    }
    counts.into_iter().find(|(_, count)| *count >= ROUNDS_MIN).map(|((_, instruction), _)| instruction)
}

/// The breakpoints of a thread, and what it has done in loops since its last system call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spin {
    /// The addresses of the expected loops; 0 for none.
    expected: [u64; BREAKPOINTS_MAX],
    /// The number of the program's loops that were considered for them.
    considered: usize,
    /// The loop of which it is not known yet whether the thread waits there, and the time at which it was found.
    trial: Option<(u64, u64)>,
    /// The times that the thread has passed a breakpoint since its last pause.
    hits: u32,
    pauses: u32,
}

impl Spin {
    /// Gives a thread the breakpoints of those loops that are in its executable.
    pub(crate) fn expect(&mut self, thread: pid_t, loops: &[WaitingLoop]) {
        if std::mem::replace(&mut self.considered, loops.len()) == loops.len() {
            return;
        }
        let executable = executable(thread);
        let own = loops.iter().filter(|one| one.executable == executable);
        self.expected.iter_mut().zip(own).for_each(|(address, one)| *address = one.address);
        self.arm(thread);
    }

    /// Puts a loop on trial, if the CPU has a breakpoint left for it. Returns true if so.
    pub(super) fn begin_trial(&mut self, thread: pid_t, address: u64, now_ns: u64) -> bool {
        if !self.expected.contains(&0) {
            return false;
        }
        (self.trial, self.hits, self.pauses) = (Some((address, now_ns)), 0, 0);
        if !self.arm(thread) {
            self.trial = None;
        }
        self.trial.is_some()
    }

    pub(super) fn end_trial(&mut self, thread: pid_t) {
        if self.trial.take().is_some() {
            self.arm(thread);
        }
    }

    fn addresses(&self) -> impl Iterator<Item = u64> {
        self.expected
            .into_iter()
            .filter(|address| *address != 0)
            .chain(self.trial.map(|(address, _)| address))
    }

    pub(super) fn arm(&self, thread: pid_t) -> bool {
        ptrace::set_breakpoints(thread, &self.addresses().take(BREAKPOINTS_MAX).collect::<Vec<_>>()).is_ok()
    }

    /// Returns true if a thread that has got `SIGTRAP` stands at one of its breakpoints.
    pub(super) fn is_at_breakpoint(&self, thread: pid_t) -> bool {
        self.addresses().any(|address| address == ptrace::registers(thread).rip)
    }

    pub(super) fn is_on_trial(&self) -> bool {
        self.trial.is_some()
    }

    /// Counts that a thread passes a breakpoint. Returns true if it is to pause there.
    pub(super) fn count_hit(&mut self, thread: pid_t) -> bool {
        if self.pauses >= TRIAL_PAUSES_MAX && self.hits > LAST_HITS_MAX {
            self.end_trial(thread);
        }
        self.hits += 1;
        self.hits >= HITS_MAX
    }

    /// Notes that the thread pauses in a loop, and returns the length of that pause.
    pub(super) fn pause_ns(&mut self) -> u64 {
        (self.hits, self.pauses) = (0, self.pauses.saturating_add(1));
        PAUSE_NS << (self.pauses - 1).min(DOUBLINGS_MAX)
    }

    /// Notes that a thread has come to a system call. Returns the loop on trial if the thread has waited there.
    pub(crate) fn note_call(&mut self, thread: pid_t) -> Option<WaitingLoop> {
        let has_waited = std::mem::take(&mut self.pauses) > 0 && self.hits <= LAST_HITS_MAX;
        self.hits = 0;
        let (address, from_ns) = self.trial?;
        self.end_trial(thread);
        has_waited.then(|| WaitingLoop { executable: executable(thread), address, from_ns })
    }

    pub(super) fn has_breakpoints(&self) -> bool {
        self.is_on_trial() || self.expected.iter().any(|address| *address != 0)
    }
}

fn executable(thread: pid_t) -> PathBuf {
    std::fs::read_link(format!("/proc/{thread}/exe")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::period;

    #[test]
    fn the_period_is_the_least_distance_at_which_all_of_a_trace_repeats() {
        assert_eq!([&b"abaabaab"[..], b"aaaa", b"abaabb", b"a"].map(period), [3, 1, 6, 1]);
    }
}
