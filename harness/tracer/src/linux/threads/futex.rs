//! Futex emulation.
//!
//! The tracer handles waits and wakes without involving the kernel, so the wake-up order is deterministic and a waiting
//! thread costs nothing.

use libc::pid_t;

use crate::linux::calls::requests::{Awaited, Futex, FutexOperation};
use crate::linux::tracing::mappings::{FilePlace, shared_place};
use crate::linux::tracing::memory::Address;

use super::blocking::Attempts;
use super::scheduler::Scheduler;
use super::thread::{Event, Handled, Handling, State, Thread, Wait};

/// The bitset that matches every waiter.
const FUTEX_BITSET_MATCH_ANY: u32 = u32::MAX;

/// The number of time slices in which a thread may wake the same futex without blocking, before it must yield.
const WAKING_SLICES_MAX: u32 = 8;

/// Detects a thread that starves the waiters of a mutex. If a loop's time slices all end while it holds the mutex, for
/// example in a clock read, it wakes a waiter in each slice but takes the mutex again before the waiter runs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Starvation {
    /// The futex of the first wake in each of the last `slices` time slices that had one.
    word: Option<Address>,
    slices: u32,
    has_woken: bool,
}

impl Starvation {
    /// Records that the thread has woken a waiter. Returns true if it must let the waiter run.
    fn note_wake(&mut self, word: Address) -> bool {
        if std::mem::replace(&mut self.has_woken, true) {
            return false;
        }
        self.slices = if self.word.replace(word) == Some(word) { self.slices.saturating_add(1) } else { 1 };
        self.slices >= WAKING_SLICES_MAX
    }

    /// Records that the thread's time slice has ended in `state`.
    pub(super) fn end_slice(&mut self, state: &State) {
        let is_preempted = matches!(
            state,
            State::AtCall
                | State::Returning(_)
                | State::Waiting(Wait { event: Event::Pause | Event::Stall, .. })
        );
        *self = if is_preempted { Self { has_woken: false, ..*self } } else { Self::default() };
    }
}

/// Identifies a futex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FutexKey {
    /// A process-private futex, identified by PID and address.
    Private(pid_t, Address),
    /// A futex in shared memory, identified by file and offset because its address may differ between processes.
    Shared(FilePlace),
}

/// Handles the `futex` syscall.
pub(crate) fn handle(
    thread: &mut Thread,
    futex: Futex,
    scheduler: &mut Scheduler,
    attempts: &mut Attempts<'_>,
) -> Handling {
    let Futex { word, is_private, operation } = futex;
    let memory = thread.memory();
    let key = |word| {
        let shared = if is_private { None } else { shared_place(thread.id, word) };
        shared.map_or(FutexKey::Private(thread.process, word), FutexKey::Shared)
    };
    let count = match operation {
        FutexOperation::Wait { expected, bits, timeout } => {
            if memory.read_u32(word)? != expected {
                return Ok(thread.fail(libc::EAGAIN));
            }
            let deadline_ns = attempts.clock().deadline_ns(timeout, memory)?;
            return Ok(Event::Wake { key: key(word), word, expected, bits }.until(deadline_ns));
        }
        FutexOperation::Wake { count, bits } => {
            let woken = wake(scheduler, key(word), count, bits.unwrap_or(FUTEX_BITSET_MATCH_ANY));
            if woken > 0 && thread.spin.starvation.note_wake(word) {
                return Ok(Handled::Stops(State::Returning(woken.into())));
            }
            woken
        }
        FutexOperation::Requeue { woken_max, moved_max, target, expected } => {
            if let Some(expected) = expected
                && memory.read_u32(word)? != expected
            {
                return Ok(thread.fail(libc::EAGAIN));
            }
            let woken = wake(scheduler, key(word), woken_max, FUTEX_BITSET_MATCH_ANY);
            woken + requeue(scheduler, key(word), key(target), moved_max)
        }
        FutexOperation::WakeOp { count, second, second_count, encoded } => {
            let old = memory.read_u32(second)?;
            memory.write(second, &operate(encoded, old).to_ne_bytes())?;
            let mut woken = wake(scheduler, key(word), count, FUTEX_BITSET_MATCH_ANY);
            if compare(encoded, old) {
                woken += wake(scheduler, key(second), second_count, FUTEX_BITSET_MATCH_ANY);
            }
            woken
        }
        // The kernel tracks the owners of priority-inheritance futexes.
        FutexOperation::LockPi => return attempts.wait_in_call(thread, Awaited::Other),
        FutexOperation::WaitRequeuePi => {
            return Ok(Handled::Unsupported("the futex operation FUTEX_WAIT_REQUEUE_PI".into()));
        }
        FutexOperation::Other => return Ok(Handled::Continues),
    };
    Ok(thread.skip(count.into()))
}

/// Wakes up to `count` waiters on a futex in FIFO order. Returns the number woken.
fn wake(scheduler: &mut Scheduler, futex: FutexKey, count: u32, wanted_bits: u32) -> u32 {
    let mut woken = 0;
    for thread in scheduler.threads_mut() {
        if let State::Waiting(Wait { event: Event::Wake { key, bits, .. }, .. }) = thread.state
            && key == futex
            && bits & wanted_bits != 0
            && woken < count
        {
            thread.state = State::Returning(0);
            woken += 1;
        }
    }
    woken
}

/// Moves up to `count` waiters from one futex to another. Returns the number moved.
fn requeue(scheduler: &mut Scheduler, from: FutexKey, to: FutexKey, count: u32) -> u32 {
    let mut moved = 0;
    for thread in scheduler.threads_mut() {
        if let State::Waiting(Wait { event: Event::Wake { key, .. }, .. }) = &mut thread.state
            && *key == from
            && moved < count
        {
            *key = to;
            moved += 1;
        }
    }
    moved
}

/// Wakes waiters whose futex word has changed or been unmapped. The kernel clears such a word when a thread exits.
pub(crate) fn wake_joining(scheduler: &mut Scheduler) {
    for thread in scheduler.threads_mut() {
        if let State::Waiting(Wait { event: Event::Wake { word, expected, .. }, .. }) = thread.state
            && thread.memory().read_u32(word) != Ok(expected)
        {
            thread.state = State::Returning(0);
        }
    }
}

/// Applies the operation encoded in a `FUTEX_WAKE_OP` argument. See futex(2).
fn operate(encoded: u32, old: u32) -> u32 {
    let argument = encoded >> 12 & 0xfff;
    let argument = if encoded >> 31 == 1 { 1 << (argument & 31) } else { argument };
    match encoded >> 28 & 7 {
        0 => argument,
        1 => old.wrapping_add(argument),
        2 => old | argument,
        3 => old & !argument,
        _ => old ^ argument,
    }
}

/// Evaluates the comparison encoded in a `FUTEX_WAKE_OP` argument.
fn compare(encoded: u32, old: u32) -> bool {
    let (old, argument) = (old.cast_signed(), (encoded & 0xfff).cast_signed());
    match encoded >> 24 & 0xf {
        0 => old == argument,
        1 => old != argument,
        2 => old < argument,
        3 => old <= argument,
        4 => old > argument,
        _ => old >= argument,
    }
}

#[cfg(test)]
mod tests {
    use super::{compare, operate};

    #[test]
    fn wake_op_is_decoded_as_the_kernel_does() {
        // FUTEX_OP(FUTEX_OP_SET, 0, FUTEX_OP_CMP_GT, 1), as glibc uses it for condition variables.
        let encoded = 4 << 24 | 1;
        assert_eq!(operate(encoded, 7), 0);
        assert!(compare(encoded, 2) && !compare(encoded, 1));
        // FUTEX_OP(FUTEX_OP_OR | FUTEX_OP_OPARG_SHIFT, 3, FUTEX_OP_CMP_LT, 5)
        let encoded = (2 | 8) << 28 | 2 << 24 | 3 << 12 | 5;
        assert_eq!(operate(encoded, 1), 9);
        assert!(compare(encoded, 4) && !compare(encoded, 5));
    }
}
