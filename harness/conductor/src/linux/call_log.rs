//! The log of all system calls of a program, with their results. It changes neither the order of turns nor the digest.

use std::collections::BTreeMap;

use libc::user_regs_struct;

use super::classes::name_of;
use super::random::mix;
use super::thread::Thread;
use super::{Program, ptrace, transfers};

/// The most bytes of a buffer that a line shows. A longer one also has a hash.
const SHOWN_BYTES_MAX: usize = 80;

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
        let Some(call @ user_regs_struct { orig_rax, rdi, rsi, rdx, .. }) = log.begun.remove(&own_id) else {
            return;
        };
        let count = result.max(0) as u64;
        let bytes = match orig_rax.cast_signed() {
            libc::SYS_read
            | libc::SYS_pread64
            | libc::SYS_readv
            | libc::SYS_preadv
            | libc::SYS_recvfrom
            | libc::SYS_recvmsg
            | libc::SYS_write
            | libc::SYS_pwrite64
            | libc::SYS_writev
            | libc::SYS_pwritev
            | libc::SYS_sendto
            | libc::SYS_sendmsg => transferred(id, &call, count),
            libc::SYS_readlink => ptrace::read_bytes(id, rsi, count),
            libc::SYS_readlinkat => ptrace::read_bytes(id, rdx, count),
            libc::SYS_open
            | libc::SYS_stat
            | libc::SYS_access
            | libc::SYS_mkdir
            | libc::SYS_unlink
            | libc::SYS_rename => ptrace::read_text(id, rdi),
            libc::SYS_openat
            | libc::SYS_openat2
            | libc::SYS_newfstatat
            | libc::SYS_statx
            | libc::SYS_mkdirat
            | libc::SYS_unlinkat
            | libc::SYS_renameat => ptrace::read_text(id, rsi),
            _ => Vec::new(),
        };
        let shown = match bytes.split_at_checked(SHOWN_BYTES_MAX) {
            _ if bytes.is_empty() => String::new(),
            Some((first, [_, ..])) => {
                let hash = bytes.iter().fold(0, |hash, byte| mix(!hash ^ u64::from(*byte)));
                format!(" \"{}\"... #{:08x}", first.escape_ascii(), hash as u32)
            }
            _ => format!(" \"{}\"", bytes.escape_ascii()),
        };
        log.lines.push(format!(
            "[{own_id}] {}({rdi:#x}, {rsi:#x}, {rdx:#x}) = {result}{shown}",
            name_of(orig_rax)
        ));
    }
}

/// Returns the bytes that a call has read or written, which are so many.
fn transferred(thread: libc::pid_t, call: &user_regs_struct, count: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (address, length) in transfers::buffers(thread, call) {
        bytes.extend(ptrace::read_bytes(thread, address, length.min(count - bytes.len() as u64)));
    }
    bytes
}
