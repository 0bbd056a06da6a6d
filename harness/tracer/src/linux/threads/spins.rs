//! Spin loop detection. A thread that busy-waits without making system calls must be preempted at a deterministic
//! point.
//!
//! A real-time timer decides when the tracer inspects a CPU-bound thread. The tracer then single-steps it and
//! distinguishes two cases:
//!
//! 1. **The loop changes no state**: the registers repeat exactly, instruction by instruction, so the iteration count
//!    does not matter. The thread is paused at a canonical state of the loop, regardless of where the inspection began.
//! 2. **The loop has a counter.** After a few seconds, the tracer sets a breakpoint in it and pauses the thread every
//!    [`HITS_MAX`] hits. If the thread leaves the loop right after a pause, it was spinning. The run must then be
//!    restarted, with the breakpoint set from that simulated time on, so that the iteration count is deterministic.
//!
//! A loop may take and release a lock that the awaited thread needs. Successive pauses therefore happen before different
//! atomic instructions of the loop. One of them acquires the lock, which is free at that point.

use std::collections::BTreeMap;
use std::path::PathBuf;

use libc::pid_t;

use crate::linux::arch::debugging::{self, STEPS_TO_SETTLE};
use crate::linux::arch::registers::vector_registers;
use crate::linux::arch::{BREAKPOINTS_MAX, Registers};
use crate::linux::random::mix;
use crate::linux::tracing::memory::Memory;
use crate::linux::tracing::ptrace::{self, Stop};

use super::futex::Starvation;
use super::host_speed;
use crate::{LoopPlace, SpinLoop};

/// The number of breakpoint hits without a system call after which a thread is paused.
const HITS_MAX: u32 = 200;

/// A loop counts as a spin loop if the thread leaves it within this many breakpoint hits after a pause.
const LAST_HITS_MAX: u32 = 2;

/// The length of a spinning thread's first pause. It doubles each time, up to 64 ms.
const PAUSE_NS: u64 = 1_000_000;
const DOUBLINGS_MAX: u32 = 6;

/// The number of pauses after which a suspected spin loop is classified as real computation.
const TRIAL_PAUSES_MAX: u32 = 8;

/// The number of atomic instructions of a loop at which a thread is paused in turn, and the maximum number of
/// instructions that are single-stepped to reach one.
const ATOMICS_MAX: u32 = 6;
const STEPS_TO_ATOMIC_MAX: usize = 2_048;

/// The minimum number of iterations that an instruction trace must contain to identify a loop.
const ROUNDS_MIN: usize = 3;

/// A thread's CPU state before it executes an instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CpuState {
    instruction: u64,
    stack: u64,
    /// A hash of the general-purpose registers.
    registers: u64,
    /// The condition flags, which reveal a loop counter that is kept in memory.
    flags: u64,
}

/// The result of single-stepping a CPU-bound thread.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// The thread is in a loop that changes no state, and is now stopped at the loop's canonical state.
    Idling,
    /// The thread is changing state. Holds the address of a repeatedly executed instruction, if one was found.
    Computing(Option<u64>),
}

/// Called with the address of an instruction before it is inspected, to remove a code coverage breakpoint from it.
pub(super) type Uncover<'a> = &'a mut dyn FnMut(u64);

/// Single-steps an interrupted thread for about `steps` instructions to detect a spin loop. Returns `Err` if another
/// stop intervenes.
pub(super) fn examine(thread: pid_t, spin: &Spin, steps: usize, uncover: Uncover<'_>) -> Result<Seen, Stop> {
    single_step(thread, spin, uncover, |stepper| stepper.examine(steps))
}

fn single_step<R>(
    thread: pid_t,
    spin: &Spin,
    uncover: Uncover<'_>,
    act: impl FnOnce(SingleStepper<'_>) -> R,
) -> R {
    // Single-stepping with `SIGTRAP` blocked would unblock it and reset the program's handler.
    let blocked = ptrace::blocked_signals(thread);
    ptrace::block_signals(thread, blocked & !(1 << (libc::SIGTRAP - 1)));
    // Do not step over a breakpoint, which would swallow its `SIGTRAP`.
    let can_step = spin.addresses().map(|address| (address, false)).collect();
    let result = act(SingleStepper { thread, can_step, uncover });
    ptrace::block_signals(thread, blocked);
    result
}

struct SingleStepper<'a> {
    thread: pid_t,
    /// Caches whether the instruction at each address is safe to single-step.
    can_step: BTreeMap<u64, bool>,
    uncover: Uncover<'a>,
}

impl SingleStepper<'_> {
    fn examine(mut self, steps: usize) -> Result<Seen, Stop> {
        let registers = Registers::read(self.thread);
        if registers.number() >= 0 {
            // The thread is in an untrapped syscall.
            return Ok(Seen::Computing(Some(debugging::breakpoint_near(registers.rewound().instruction()))));
        }
        let before_ns = ptrace::cpu_time_ns(self.thread);
        let mut trace = vec![self.cpu_state()];
        while let Some(&last) = trace.last()
            && trace.len() < STEPS_TO_SETTLE + steps
        {
            let Some(next) = self.step(last)? else {
                return Ok(Seen::Computing(Some(debugging::breakpoint_near(last.instruction))));
            };
            trace.push(next);
        }
        host_speed::note_steps(trace.len(), ptrace::cpu_time_ns(self.thread).saturating_sub(before_ns));
        trace.drain(..STEPS_TO_SETTLE);
        let length = period(&trace);
        // With a counter in memory, the flags also repeat, but only after many iterations.
        let without_flags: Vec<_> =
            trace.iter().map(|cpu_state| CpuState { flags: 0, ..*cpu_state }).collect();
        let repeats = length * ROUNDS_MIN <= trace.len() && period(&without_flags) == length;
        if repeats && self.go_to_first(&trace[trace.len() - length..])? {
            return Ok(Seen::Idling);
        }
        Ok(Seen::Computing(outermost_instruction(&trace)))
    }

    /// Steps through one more loop iteration, then on to the iteration's smallest state, which is the canonical one.
    /// Returns false if the thread deviates or its vector registers change.
    fn go_to_first(&mut self, round: &[CpuState]) -> Result<bool, Stop> {
        let least = (0..round.len()).min_by_key(|index| round[*index]).expect("an iteration is not empty");
        let vectors = vector_registers(self.thread);
        Ok(self.follow(round, round.len())?
            && vector_registers(self.thread) == vectors
            && self.follow(round, least + 1)?)
    }

    /// Steps to the `nth` atomic instruction from here, counting from 1, but through at most one loop iteration.
    fn go_to_atomic(mut self, nth: u32) -> Result<(), Stop> {
        let start = self.cpu_state();
        // If there is a breakpoint here, it has already been hit.
        self.can_step.remove(&start.instruction);
        let (mut last, mut atomics) = (start, 0);
        for _ in 0..STEPS_TO_ATOMIC_MAX {
            let Some(next) = self.step(last)? else { break };
            atomics += u32::from(self.is_atomic(next.instruction));
            if atomics == nth || next.instruction == start.instruction {
                break;
            }
            last = next;
        }
        Ok(())
    }

    fn is_atomic(&mut self, address: u64) -> bool {
        (self.uncover)(address);
        debugging::is_atomic(Memory::of(self.thread), address)
    }

    /// Single-steps `steps` instructions from the end of a loop iteration. Returns false if the states differ from
    /// `round`.
    fn follow(&mut self, round: &[CpuState], steps: usize) -> Result<bool, Stop> {
        let mut last = *round.last().expect("an iteration is not empty");
        for expected in &round[..steps] {
            if self.step(last)? != Some(*expected) {
                return Ok(false);
            }
            last = *expected;
        }
        Ok(true)
    }

    /// Single-steps the next instruction. Returns `None` instead if it could observe being stepped or would enter the
    /// kernel.
    fn step(&mut self, CpuState { instruction, .. }: CpuState) -> Result<Option<CpuState>, Stop> {
        let is_plain = || {
            (self.uncover)(instruction);
            debugging::can_step(Memory::of(self.thread), instruction)
        };
        if !*self.can_step.entry(instruction).or_insert_with(is_plain) {
            return Ok(None);
        }
        debugging::step(self.thread, instruction)?;
        Ok(Some(self.cpu_state()))
    }

    fn cpu_state(&self) -> CpuState {
        let all = Registers::read(self.thread);
        let registers = all.general().fold(0, |hash, value| mix(!hash ^ value));
        CpuState { instruction: all.instruction(), stack: all.stack_pointer(), registers, flags: all.flags() }
    }
}

/// Returns the shortest period of `trace`, or its length if it is not periodic (Knuth, Morris and Pratt, 1977).
fn period<T: PartialEq>(trace: &[T]) -> usize {
    // The KMP failure function: the longest proper prefix that is also a suffix at each position.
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

/// Returns the first repeated instruction in the outermost function of a trace. Unrelated code rarely executes it.
fn outermost_instruction(trace: &[CpuState]) -> Option<u64> {
    let mut counts = BTreeMap::new();
    for cpu_state in trace {
        *counts.entry((std::cmp::Reverse(cpu_state.stack), cpu_state.instruction)).or_insert(0) += 1;
    }
    counts.into_iter().find(|(_, count)| *count >= ROUNDS_MIN).map(|((_, instruction), _)| instruction)
}

/// Per-thread spin loop state: breakpoints, and the hits and pauses since the last system call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spin {
    /// The breakpoint addresses of known spin loops. Unused slots are 0.
    expected: [u64; BREAKPOINTS_MAX],
    /// How many of the program's known spin loops have been considered for `expected`.
    considered: usize,
    /// A suspected but unconfirmed spin loop, as (address, time of discovery).
    trial: Option<(u64, u64)>,
    /// The number of breakpoint hits since the last pause.
    hits: u32,
    pauses: u32,
    /// The atomic instruction before which the thread pauses next, or 0 for none. System calls do not reset it, because
    /// releasing a contended mutex makes one.
    atomic: u32,
    pub(super) starvation: Starvation,
}

impl Spin {
    /// Sets breakpoints for the known spin loops that are in the thread's executable.
    pub(crate) fn expect(&mut self, thread: pid_t, loops: &[SpinLoop]) {
        if std::mem::replace(&mut self.considered, loops.len()) == loops.len() {
            return;
        }
        let executable = executable(thread);
        let own = loops.iter().filter_map(|one| match one.place {
            LoopPlace::Instruction(address) if one.executable == executable => Some(address),
            _ => None,
        });
        self.expected.iter_mut().zip(own).for_each(|(slot, address)| *slot = address);
        self.arm(thread);
    }

    /// Sets a breakpoint in a suspected spin loop. Returns false if no hardware breakpoint is available.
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
        debugging::set_breakpoints(thread, &self.addresses().take(BREAKPOINTS_MAX).collect::<Vec<_>>())
            .is_ok()
    }

    /// Returns true if a thread that received `SIGTRAP` is stopped at one of its breakpoints.
    pub(super) fn is_at_breakpoint(&self, thread: pid_t) -> bool {
        self.addresses().any(|address| address == Registers::read(thread).instruction())
            && debugging::executed_breakpoint(thread).is_none()
    }

    /// Lets a thread continue from the breakpoint that it has hit. Returns `Err` if another stop intervenes.
    pub(super) fn leave_breakpoint(&self, thread: pid_t, uncover: Uncover<'_>) -> Result<(), Stop> {
        if !debugging::HITS_BREAKPOINT_AGAIN {
            return Ok(());
        }
        let address = Registers::read(thread).instruction();
        uncover(address);
        // This fails if the thread has been killed, which the step reports.
        let _ = debugging::set_breakpoints(thread, &[]);
        let stepped = debugging::step(thread, address);
        self.arm(thread);
        stepped?;
        // A fault may have put a breakpoint instruction at the same address.
        debugging::executed_breakpoint(thread).map_or(Ok(()), |_| Err(Stop::Signal(libc::SIGTRAP)))
    }

    pub(super) fn is_on_trial(&self) -> bool {
        self.trial.is_some()
    }

    /// Counts a breakpoint hit. Returns true if the thread should pause.
    pub(super) fn count_hit(&mut self, thread: pid_t) -> bool {
        if self.pauses >= TRIAL_PAUSES_MAX && self.hits > LAST_HITS_MAX {
            self.end_trial(thread);
        }
        self.hits += 1;
        self.hits >= HITS_MAX
    }

    /// Moves a spinning thread to the point of its next pause, and returns the duration in nanoseconds. Returns `Err` if
    /// another stop intervenes.
    pub(super) fn pause(&mut self, thread: pid_t, uncover: Uncover<'_>) -> Result<u64, Stop> {
        let nth = self.atomic;
        self.atomic = (nth + 1) % (ATOMICS_MAX + 1);
        if nth > 0 {
            single_step(thread, self, uncover, |stepper| stepper.go_to_atomic(nth))?;
        }
        (self.hits, self.pauses) = (0, self.pauses.saturating_add(1));
        Ok(PAUSE_NS << (self.pauses - 1).min(DOUBLINGS_MAX))
    }

    /// Records that the thread reached a system call. Returns the suspected loop if it turned out to be a spin loop.
    pub(crate) fn note_call(&mut self, thread: pid_t) -> Option<SpinLoop> {
        let has_waited = std::mem::take(&mut self.pauses) > 0 && self.hits <= LAST_HITS_MAX;
        self.hits = 0;
        let (address, from_ns) = self.trial?;
        self.end_trial(thread);
        has_waited.then(|| SpinLoop {
            executable: executable(thread),
            place: LoopPlace::Instruction(address),
            from_ns,
        })
    }

    pub(super) fn has_breakpoints(&self) -> bool {
        self.is_on_trial() || self.expected.iter().any(|address| *address != 0)
    }
}

pub(crate) fn executable(thread: pid_t) -> PathBuf {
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
