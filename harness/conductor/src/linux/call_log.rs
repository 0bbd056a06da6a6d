//! The log of all system calls of a program, with their results. It changes neither the order of turns nor the digest.

use std::collections::BTreeMap;

use libc::user_regs_struct;

use super::classes::name_of;
use super::thread::Thread;
use super::{Program, ptrace};

/// The most bytes of a buffer that a line shows.
const SHOWN_BYTES_MAX: u64 = 80;

/// The calls of a program since they were taken last.
#[derive(Debug, Default)]
pub(super) struct CallLog {
    lines: Vec<String>,
    /// The call that each thread has begun, by the number of the thread in the program.
    begun: BTreeMap<libc::pid_t, user_regs_struct>,
}

impl Program {
    /// Logs all system calls from now on, also those at which the program does not stop otherwise.
    #[doc(hidden)]
    pub fn log_calls(&mut self) {
        self.call_log.get_or_insert_default();
    }

    /// Returns a line for each system call that has returned since the last call.
    #[doc(hidden)]
    pub fn take_logged_calls(&mut self) -> Vec<String> {
        self.call_log.as_mut().map(|log| std::mem::take(&mut log.lines)).unwrap_or_default()
    }

    /// Logs the beginning or the end of a call, at which a thread has stopped.
    pub(super) fn log_boundary(&mut self, thread: &Thread) {
        let Some(log) = &mut self.call_log else { return };
        let registers = ptrace::registers(thread.id);
        if ptrace::is_before_call(thread.id) {
            log.begun.insert(thread.own_id, registers);
        } else {
            self.log_result(thread.id, thread.own_id, registers.rax.cast_signed());
        }
    }

    /// Logs the result of the call that a thread has begun.
    pub(super) fn log_result(&mut self, id: libc::pid_t, own_id: libc::pid_t, result: i64) {
        let Some(log) = &mut self.call_log else { return };
        let Some(user_regs_struct { orig_rax, rdi, rsi, rdx, .. }) = log.begun.remove(&own_id) else {
            return;
        };
        let bytes = match orig_rax.cast_signed() {
            libc::SYS_read
            | libc::SYS_pread64
            | libc::SYS_recvfrom
            | libc::SYS_write
            | libc::SYS_pwrite64
            | libc::SYS_sendto => ptrace::read_bytes(id, rsi, (result.max(0) as u64).min(SHOWN_BYTES_MAX)),
            libc::SYS_open
            | libc::SYS_stat
            | libc::SYS_access
            | libc::SYS_mkdir
            | libc::SYS_unlink
            | libc::SYS_rename => ptrace::read_text(id, rdi),
            libc::SYS_openat
            | libc::SYS_newfstatat
            | libc::SYS_statx
            | libc::SYS_mkdirat
            | libc::SYS_unlinkat
            | libc::SYS_renameat => ptrace::read_text(id, rsi),
            _ => Vec::new(),
        };
        let shown = if bytes.is_empty() { String::new() } else { format!(" \"{}\"", bytes.escape_ascii()) };
        log.lines.push(format!(
            "[{own_id}] {}({rdi:#x}, {rsi:#x}, {rdx:#x}) = {result}{shown}",
            name_of(orig_rax)
        ));
    }
}
