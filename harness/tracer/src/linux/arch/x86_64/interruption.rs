//! Interrupts and restarts syscalls.
//!
//! The kernel decides whether to restart a syscall after the ptrace stop, from the restart code in the result register.
//! All state of an interrupted syscall is therefore in the registers.

use libc::pid_t;

use super::registers::Registers;
use crate::linux::tracing::ptrace::{self, Stop};
use crate::linux::tracing::status::SleepingCall;

/// Runs the syscall that a thread is entering, without letting it sleep, and returns its result or restart code. The
/// thread stops just before signal delivery. Returns `Err` if another stop intervenes.
pub(crate) fn run(thread: pid_t, _entry: &Registers) -> Result<i64, Stop> {
    match ptrace::run_with_interrupt(thread, ptrace::resume) {
        Stop::Interrupted => Ok(Registers::read(thread).result()),
        stop => Err(stop),
    }
}

/// Returns the registers with which an interrupted thread enters a syscall again.
pub(crate) fn restarting(entry: Registers, code: i64) -> Registers {
    entry.with_result(code)
}

/// Returns the registers with which a syscall ends. `result` may be a restart code if a signal is about to be delivered.
pub(crate) fn finishing(entry: Registers, result: i64) -> Registers {
    entry.with_result(result)
}

/// Returns the registers at syscall entry, and the result or restart code, of a thread that was interrupted in its sleep.
pub(crate) fn after_sleep(
    thread: pid_t,
    _stop: Stop,
    _call: Option<SleepingCall>,
) -> Result<(Registers, i64), Stop> {
    let registers = Registers::read(thread);
    Ok((registers, registers.result()))
}

/// Reads a thread's registers, at any stop, in order to restore them later.
pub(crate) fn save(thread: pid_t) -> Result<Registers, Stop> {
    Ok(Registers::read(thread))
}

/// Interrupts the blocking syscall in `entry`, so that the thread stops where it can take the `saved` registers.
pub(crate) fn prepare_restore(thread: pid_t, entry: Registers, _saved: &Registers) -> Result<(), Stop> {
    entry.write(thread);
    run(thread, &entry).map(drop)
}
