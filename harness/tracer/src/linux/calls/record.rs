//! Records a program's system calls: a count, a digest, and an optional log that includes return values.
//!
//! The log also covers syscalls that are not normally trapped. Enabling it affects neither scheduling nor the digest.

use std::collections::BTreeMap;

use libc::pid_t;

use crate::linux::random::mix;
use crate::linux::threads::thread::Thread;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace;

use super::requests::Request;
use super::{Call, arguments_of};

/// The maximum number of buffer bytes shown in a log line. Longer buffers are also hashed.
const SHOWN_BYTES_MAX: usize = 80;
/// Tags that represent non-syscall events in the digest.
const NEW_THREAD: u64 = 1;
const BLOCKED_CALL: u64 = 3;

/// A program's syscall digest, ptrace stop count and optional syscall log.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallRecord {
    digest: u64,
    stops: u64,
    log: Option<Log>,
}

/// The syscalls logged since the log was last drained.
#[derive(Clone, Debug, Default)]
struct Log {
    lines: Vec<String>,
    /// Each thread's in-progress syscall, keyed by the thread ID that the program sees.
    begun: BTreeMap<pid_t, Call>,
}

impl CallRecord {
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn stops(&self) -> u64 {
        self.stops
    }

    pub(crate) fn count_stop(&mut self) {
        self.stops += 1;
    }

    /// Adds a syscall's number and first argument to the digest.
    pub(crate) fn note_call(&mut self, call: &Call) {
        assert!(self.stops > 0, "a call is handled only after its stop was counted");
        if call.number() != libc::SYS_clock_gettime {
            self.add_to_digest(call.registers.orig_rax, call.registers.rdi);
        }
    }

    /// Records in the digest that a syscall blocked.
    pub(crate) fn note_blocked(&mut self, call: &Call) {
        self.add_to_digest(BLOCKED_CALL, call.registers.orig_rax);
    }

    /// Records a thread creation in the digest, along with the number of threads now waiting to be scheduled.
    pub(crate) fn note_new_thread(&mut self, threads: usize) {
        self.add_to_digest(NEW_THREAD, threads as u64);
    }

    fn add_to_digest(&mut self, event: u64, argument: u64) {
        self.digest = mix(self.digest ^ mix(event ^ argument.rotate_left(17)));
    }

    pub(crate) fn begin_log(&mut self) {
        self.log.get_or_insert_default();
    }

    /// Returns true if logging is enabled, which requires threads to stop at every syscall entry and exit.
    pub(crate) fn is_logging(&self) -> bool {
        self.log.is_some()
    }

    /// Drains the log and returns its lines.
    pub(crate) fn take_lines(&mut self) -> Vec<String> {
        self.log.as_mut().map(|log| std::mem::take(&mut log.lines)).unwrap_or_default()
    }

    /// Logs a thread's syscall-entry or syscall-exit stop.
    pub(crate) fn log_boundary(&mut self, thread: &Thread) {
        let Some(log) = &mut self.log else { return };
        let call = Call::read(thread.id);
        if ptrace::is_before_call(thread.id) {
            log.begun.insert(thread.own_id, call);
        } else {
            self.log_result(thread, call.result());
        }
    }

    /// Logs the return value of the thread's in-progress syscall.
    pub(crate) fn log_result(&mut self, thread: &Thread, result: i64) {
        let Some(log) = &mut self.log else { return };
        let Some(call) = log.begun.remove(&thread.own_id) else { return };
        let bytes = content(&call, thread.memory(), result.max(0) as u64);
        let shown = match bytes.split_at_checked(SHOWN_BYTES_MAX) {
            _ if bytes.is_empty() => String::new(),
            Some((first, [_, ..])) => {
                let hash = bytes.iter().fold(0, |hash, byte| mix(!hash ^ u64::from(*byte)));
                format!(" \"{}\"... #{:08x}", first.escape_ascii(), hash as u32)
            }
            _ => format!(" \"{}\"", bytes.escape_ascii()),
        };
        let [a, b, c, ..] = arguments_of(&call.registers);
        log.lines.push(format!(
            "[{}] {}({a:#x}, {b:#x}, {c:#x}) = {result}{shown}",
            thread.own_id,
            call.name()
        ));
    }
}

/// Returns the data to log for a syscall: its path argument, or the `count` bytes it transferred. Most of these
/// syscalls are not simulated, so they have no decoded request.
fn content(call: &Call, memory: Memory, count: u64) -> Vec<u8> {
    let [a, b, c, ..] = arguments_of(&call.registers).map(Address);
    match call.number() {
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
        | libc::SYS_sendmsg => transferred(call, memory, count),
        libc::SYS_readlink => memory.read_available(b, count),
        libc::SYS_readlinkat => memory.read_available(c, count),
        libc::SYS_open
        | libc::SYS_stat
        | libc::SYS_access
        | libc::SYS_mkdir
        | libc::SYS_unlink
        | libc::SYS_rename => memory.read_text(a).unwrap_or_default(),
        libc::SYS_openat
        | libc::SYS_openat2
        | libc::SYS_newfstatat
        | libc::SYS_statx
        | libc::SYS_mkdirat
        | libc::SYS_unlinkat
        | libc::SYS_renameat => memory.read_text(b).unwrap_or_default(),
        _ => Vec::new(),
    }
}

fn transferred(call: &Call, memory: Memory, count: u64) -> Vec<u8> {
    let (Request::Read(transfer) | Request::Write(transfer)) = call.request else {
        unreachable!("{} is decoded as a transfer", call.name())
    };
    let mut bytes = Vec::new();
    for buffer in transfer.data.buffers(memory).unwrap_or_default() {
        bytes.extend(memory.read_available(buffer.address, buffer.length.min(count - bytes.len() as u64)));
    }
    bytes
}
