//! Records a program's system calls: a count, a digest, and an optional log that includes return values.
//!
//! The log also covers syscalls that are not normally trapped. Enabling it affects neither scheduling nor the digest.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::RangeInclusive;

use libc::{c_long, pid_t};
use squall_model::machine::{LoggedCall, LoggedKind};

use crate::linux::arch::numbers;
use crate::linux::random::mix;
use crate::linux::threads::thread::Thread;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace;

use super::Call;
use super::requests::Request;

/// The maximum number of syscalls that are logged between two drains, and the maximum size of their data.
const LINES_MAX: usize = 1_000_000;
const DATA_BYTES_MAX: usize = 64 << 20;
/// The results from `ERESTART_RESTARTBLOCK` to `ERESTARTSYS`, which the tracer's own interrupts can cause at any time.
const RESTARTS: RangeInclusive<i64> = -516..=-512;
/// Syscalls whose number may vary between equal runs. An interrupt shortens a directory listing, and memory management
/// depends on the length of any input, and on how the kernel merges mappings.
const INCIDENTAL: [c_long; 10] = [
    numbers::SYS_brk,
    numbers::SYS_clock_gettime,
    numbers::SYS_getdents,
    numbers::SYS_getdents64,
    numbers::SYS_madvise,
    numbers::SYS_mmap,
    numbers::SYS_mprotect,
    numbers::SYS_mremap,
    numbers::SYS_munmap,
    numbers::SYS_restart_syscall,
];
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
    lines: Vec<LoggedCall>,
    data_bytes: usize,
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
        if call.number() != numbers::SYS_clock_gettime {
            self.add_to_digest(call.number().cast_unsigned(), call.registers.arguments()[0]);
        }
    }

    /// Records in the digest that a syscall blocked.
    pub(crate) fn note_blocked(&mut self, call: &Call) {
        self.add_to_digest(BLOCKED_CALL, call.number().cast_unsigned());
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
    pub(crate) fn take_lines(&mut self) -> Vec<LoggedCall> {
        let Some(log) = &mut self.log else { return Vec::new() };
        log.data_bytes = 0;
        std::mem::take(&mut log.lines)
    }

    /// Logs a thread's syscall-entry or syscall-exit stop.
    pub(crate) fn log_boundary(&mut self, thread: &Thread) {
        let Some(log) = &mut self.log else { return };
        let call = Call::read(thread.id);
        if ptrace::is_before_call(thread.id) {
            log.begun.insert(thread.own_id, call);
        } else {
            self.log_result(thread, call.registers.result());
        }
    }

    /// Logs the return value of the thread's in-progress syscall.
    pub(crate) fn log_result(&mut self, thread: &Thread, result: i64) {
        let Some(log) = &mut self.log else { return };
        let Some(call) = log.begun.remove(&thread.own_id) else { return };
        if log.lines.len() < LINES_MAX {
            let mut line = describe(thread, &call, result);
            log.data_bytes += line.data.len();
            if log.data_bytes > DATA_BYTES_MAX {
                line.data = Vec::new();
            }
            log.lines.push(line);
        }
    }
}

fn describe(thread: &Thread, call: &Call, result: i64) -> LoggedCall {
    let (number, arguments) = (call.number(), call.registers.arguments());
    let data = content(call, thread.memory(), result.max(0) as u64);
    let is_input = matches!(call.request, Request::Read(_))
        || matches!(number, numbers::SYS_readlink | numbers::SYS_readlinkat);
    let (given, received) = if is_input { (None, Some(&data)) } else { (Some(&data), None) };
    let values: Vec<u32> = value_arguments(call).iter().map(|index| arguments[*index] as u32).collect();
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let is_incidental = INCIDENTAL.contains(&number) || RESTARTS.contains(&result);
    let [a, b, c, ..] = arguments;
    LoggedCall::new(
        if is_incidental { LoggedKind::Incidental } else { LoggedKind::Call },
        &format!("[{}] {}({a:#x}, {b:#x}, {c:#x}) = {result}", thread.own_id, call.name()),
        &data,
        hasher.hash_one((thread.own_id, number, values, given)),
        hasher.hash_one((result, received)),
    )
}

/// Returns the indexes of the arguments that are compared between runs. Other registers hold addresses or leftovers.
fn value_arguments(call: &Call) -> &'static [usize] {
    match call.number() {
        numbers::SYS_pread64 | numbers::SYS_pwrite64 | numbers::SYS_preadv | numbers::SYS_pwritev => &[0, 3],
        numbers::SYS_fallocate => &[0, 1, 2, 3],
        numbers::SYS_lseek | numbers::SYS_tgkill => &[0, 1, 2],
        numbers::SYS_fchmod
        | numbers::SYS_flock
        | numbers::SYS_ftruncate
        | numbers::SYS_kill
        | numbers::SYS_shutdown => &[0, 1],
        numbers::SYS_chmod | numbers::SYS_getrandom | numbers::SYS_truncate => &[1],
        numbers::SYS_close | numbers::SYS_fdatasync | numbers::SYS_fsync => &[0],
        _ if matches!(call.request, Request::Read(_) | Request::Write(_)) => &[0],
        _ => &[],
    }
}

/// Returns the data to log for a syscall: its path argument, or the `count` bytes it transferred. Most of these
/// syscalls are not simulated, so they have no decoded request.
fn content(call: &Call, memory: Memory, count: u64) -> Vec<u8> {
    let [a, b, c, ..] = call.registers.arguments().map(Address);
    match call.number() {
        numbers::SYS_read
        | numbers::SYS_pread64
        | numbers::SYS_readv
        | numbers::SYS_preadv
        | numbers::SYS_preadv2
        | numbers::SYS_recvfrom
        | numbers::SYS_recvmsg
        | numbers::SYS_write
        | numbers::SYS_pwrite64
        | numbers::SYS_writev
        | numbers::SYS_pwritev
        | numbers::SYS_pwritev2
        | numbers::SYS_sendto
        | numbers::SYS_sendmsg => transferred(call, memory, count),
        numbers::SYS_readlink => memory.read_available(b, count),
        numbers::SYS_readlinkat => memory.read_available(c, count),
        numbers::SYS_open
        | numbers::SYS_stat
        | numbers::SYS_lstat
        | numbers::SYS_chdir
        | numbers::SYS_creat
        | numbers::SYS_rmdir
        | numbers::SYS_access
        | numbers::SYS_mkdir
        | numbers::SYS_unlink
        | numbers::SYS_rename => memory.read_text(a).unwrap_or_default(),
        numbers::SYS_openat
        | numbers::SYS_openat2
        | numbers::SYS_newfstatat
        | numbers::SYS_statx
        | numbers::SYS_faccessat
        | numbers::SYS_faccessat2
        | numbers::SYS_renameat2
        | numbers::SYS_mkdirat
        | numbers::SYS_unlinkat
        | numbers::SYS_renameat => memory.read_text(b).unwrap_or_default(),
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
