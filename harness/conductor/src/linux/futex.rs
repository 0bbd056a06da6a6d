//! Futexes: threads that wait until another one wakes them by an address.
//!
//! The kernel never sees these calls. So wake-ups have an order, and a waiting thread costs nothing.

use libc::{c_int, pid_t};

use super::mappings::{SharedPlace, shared_place};
use super::thread::{Event, Handled, State, Thread, Wait};
use super::transfers::FUTEX_LOCK_PI2;
use super::{Program, ptrace};

const AGAIN: i64 = -(libc::EAGAIN as i64);

/// The identity of a futex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FutexKey {
    /// An address in the memory of one process.
    Private(pid_t, u64),
    /// A place in memory that processes share, each at an address of its own.
    Shared(SharedPlace),
}

impl Program {
    /// Handles a call of `futex`.
    pub(super) fn handle_futex(&mut self, thread: &Thread) -> Handled {
        let registers = thread.registers;
        let (address, operation) = (registers.rdi, registers.rsi as c_int);
        let (count, expected) = (registers.rdx, registers.rdx as u32);
        let process = thread.id;
        let key = |address| {
            let may_be_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
            let shared = may_be_shared.then(|| shared_place(thread.id, address)).flatten();
            shared.map_or(FutexKey::Private(thread.process, address), FutexKey::Shared)
        };
        let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
        let result = match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                if ptrace::read_u32(process, address) != expected {
                    return thread.skip(AGAIN);
                }
                let has_bits = command == libc::FUTEX_WAIT_BITSET;
                let clock = if operation & libc::FUTEX_CLOCK_REALTIME != 0 {
                    libc::CLOCK_REALTIME
                } else {
                    libc::CLOCK_MONOTONIC
                };
                let deadline_ns = match registers.r10 {
                    0 => u64::MAX,
                    time if has_bits => self.time.since_start_ns(clock, ptrace::read_time(process, time, 1)),
                    time => self.time.now_ns().saturating_add(ptrace::read_time(process, time, 1)),
                };
                let bits = if has_bits { registers.r9 as u32 } else { u32::MAX };
                return Event::Wake { key: key(address), address, expected, bits }.until(deadline_ns);
            }
            libc::FUTEX_WAKE => self.wake(key(address), count, u32::MAX),
            libc::FUTEX_WAKE_BITSET => self.wake(key(address), count, registers.r9 as u32),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                let is_compared = command == libc::FUTEX_CMP_REQUEUE;
                if is_compared && ptrace::read_u32(process, address) != registers.r9 as u32 {
                    return thread.skip(AGAIN);
                }
                let woken = self.wake(key(address), count, u32::MAX);
                woken + self.requeue(key(address), key(registers.r8), registers.r10)
            }
            libc::FUTEX_WAKE_OP => {
                let (second, encoded) = (registers.r8, registers.r9 as u32);
                let old = ptrace::read_u32(process, second);
                ptrace::write(process, second, &operate(encoded, old).to_ne_bytes());
                let woken = self.wake(key(address), count, u32::MAX);
                let is_true = compare(encoded, old);
                woken + if is_true { self.wake(key(second), registers.r10, u32::MAX) } else { 0 }
            }
            // Locks that inherit priorities. The kernel handles them.
            libc::FUTEX_LOCK_PI | FUTEX_LOCK_PI2 => return self.wait_in_call(thread),
            libc::FUTEX_WAIT_REQUEUE_PI => {
                return self.end_unsupported(thread, "the futex operation FUTEX_WAIT_REQUEUE_PI");
            }
            _ => return Handled::Continues,
        };
        thread.skip(result)
    }

    /// Wakes up to `count` threads that wait at an address, in the order of waiting. Returns their number.
    fn wake(&mut self, key: FutexKey, count: u64, bits: u32) -> i64 {
        // The kernel takes the count for a number of 32 bits.
        let count = count as u32 as usize;
        let is_waiting = |thread: &&mut Thread| {
            matches!(&thread.state, State::Waiting(Wait { event: Event::Wake { key: at, bits: own, .. }, .. })
                    if *at == key && own & bits != 0)
        };
        let mut woken = 0;
        for thread in self.threads.iter_mut().filter(is_waiting).take(count) {
            thread.state = State::Returning(0);
            woken += 1;
        }
        woken
    }

    /// Lets up to `count` threads that wait at one address wait at another. Returns their number.
    fn requeue(&mut self, from: FutexKey, to: FutexKey, count: u64) -> i64 {
        let mut moved = 0;
        for thread in &mut self.threads {
            if let State::Waiting(Wait { event: Event::Wake { key, .. }, .. }) = &mut thread.state
                && *key == from
                && moved < count as u32
            {
                *key = to;
                moved += 1;
            }
        }
        moved.into()
    }

    /// Wakes the threads whose word in memory has changed: the kernel clears one when a thread ends.
    pub(super) fn wake_joining(&mut self) {
        for thread in &mut self.threads {
            if let State::Waiting(Wait { event: Event::Wake { address, expected, .. }, .. }) = thread.state
                && ptrace::read_u32(thread.id, address) != expected
            {
                thread.state = State::Returning(0);
            }
        }
    }
}

/// Applies the operation that is encoded in a call of `FUTEX_WAKE_OP`: see futex(2).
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

/// Evaluates the comparison that is encoded in a call of `FUTEX_WAKE_OP`.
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
