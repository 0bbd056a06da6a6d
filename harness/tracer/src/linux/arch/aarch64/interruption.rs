//! Interrupts and restarts syscalls.
//!
//! The kernel rewinds an interrupted syscall *before* the ptrace stop, and keeps the restart code where a tracer cannot
//! read or change it. If the thread is still at the syscall instruction when a signal handler starts, that hidden code
//! decides whether the syscall fails with `EINTR` instead.
//!
//! The tracer therefore reads the code one stop earlier, at syscall exit, and replaces it with one that lets the kernel
//! honor `SA_RESTART`. Where the real code forbids a restart, the tracer returns `EINTR` itself.
//!
//! The kernel also clears the syscall number before the stop. The tracer sets it again while the syscall is blocked, so
//! that a snapshot can tell such a thread from one that has yet to execute the instruction.

use libc::{c_long, pid_t};

use super::instructions::INSTRUCTION_BYTES;
use super::registers::Registers;
use crate::linux::arch::{ERESTART_RESTARTBLOCK, ERESTARTNOHAND, ERESTARTNOINTR, ERESTARTSYS};
use crate::linux::tracing::ptrace::{self, Stop};
use crate::linux::tracing::status::SleepingCall;

const EINTR: i64 = -(libc::EINTR as i64);

/// Runs the syscall that a thread is entering, without letting it sleep, and returns its result or restart code. The
/// thread stops just before signal delivery. Returns `Err` if another stop intervenes.
pub(crate) fn run(thread: pid_t, entry: &Registers) -> Result<i64, Stop> {
    let exit = run_to_exit(thread, entry)?;
    let is_blocked = exit.result() == EINTR || (ERESTART_RESTARTBLOCK..=ERESTARTSYS).contains(&exit.result());
    if is_blocked {
        exit.with_result(hidden_code(entry.number())).write(thread);
    }
    leave_exit(thread)?;
    if is_blocked {
        entry.rewound().write(thread);
    }
    Ok(exit.result())
}

/// Returns the restart code that the kernel holds while a syscall is blocked.
fn hidden_code(number: c_long) -> i64 {
    // The futexes that wait in the kernel are priority-inheritance locks, which always restart.
    if number == libc::SYS_futex { ERESTARTNOINTR } else { ERESTARTSYS }
}

fn run_to_exit(thread: pid_t, entry: &Registers) -> Result<Registers, Stop> {
    // After a sleep, the kernel may have substituted `restart_syscall`, which keeps a real-time deadline.
    entry.write(thread);
    match ptrace::run_with_interrupt(thread, ptrace::resume_to_boundary) {
        Stop::Boundary => Ok(Registers::read(thread)),
        stop => Err(stop),
    }
}

/// Moves a thread from syscall exit to the stop just before signal delivery, where all its registers are accessible.
fn leave_exit(thread: pid_t) -> Result<(), Stop> {
    match ptrace::run_with_interrupt(thread, ptrace::resume) {
        Stop::Interrupted => Ok(()),
        stop => Err(stop),
    }
}

/// Returns the registers with which an interrupted thread enters a syscall again.
pub(crate) fn restarting(entry: Registers, _code: i64) -> Registers {
    entry.rewound()
}

/// Returns the registers with which a syscall ends. `result` may be a restart code if a signal is about to be delivered.
pub(crate) fn finishing(entry: Registers, result: i64) -> Registers {
    match result {
        ERESTARTSYS | ERESTARTNOINTR => entry.rewound(),
        ERESTARTNOHAND => entry.without_call().with_result(EINTR),
        _ => entry.without_call().with_result(result),
    }
}

/// Returns the registers at syscall entry, and the result or restart code, of a thread that was interrupted in its sleep.
/// `call` is the syscall in which it was last seen.
pub(crate) fn after_sleep(
    thread: pid_t,
    stop: Stop,
    call: Option<SleepingCall>,
) -> Result<(Registers, i64), Stop> {
    if stop == Stop::Boundary {
        leave_exit(thread)?;
    }
    let now = Registers::read(thread);
    // The thread may have woken up by itself and moved on. It then simply continues.
    let Some(call) = call.filter(|call| call.arguments[1..] == now.arguments()[1..]) else {
        return Ok((now, 0));
    };
    let entry = now.with_call(call.number, call.arguments).at(call.return_address);
    Ok(if now.words == entry.rewound().words {
        // The kernel holds the real restart code, and applies it if a signal is already pending.
        (entry, ERESTARTSYS)
    } else if now.instruction() == call.return_address {
        (entry, now.result())
    } else {
        (now, 0)
    })
}

/// Reads a thread's registers, at any stop, in order to restore them later.
pub(crate) fn save(thread: pid_t) -> Result<Registers, Stop> {
    if ptrace::signal_code(thread).is_ok_and(|code| code == ptrace::BOUNDARY_SIGNAL) {
        leave_exit(thread)?;
    }
    Ok(Registers::read(thread))
}

/// Interrupts the blocking syscall in `entry`, so that the thread stops where it can take the `saved` registers.
pub(crate) fn prepare_restore(thread: pid_t, entry: Registers, saved: &Registers) -> Result<(), Stop> {
    let exit = run_to_exit(thread, &entry)?;
    if saved.number() >= 0 {
        // Make the kernel believe that it has interrupted the saved syscall.
        let return_address = saved.instruction().wrapping_add(INSTRUCTION_BYTES);
        exit.at(return_address).with_result(hidden_code(saved.number())).write(thread);
    }
    leave_exit(thread)
}
