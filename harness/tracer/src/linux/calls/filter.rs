//! Builds the seccomp filter from the syscall table. Each syscall is trapped, failed immediately, or allowed.
//!
//! The kernel caches which syscalls are always allowed, so they incur no filter overhead.

use libc::{c_int, c_long, sock_filter};

use crate::Command;
use crate::linux::arch::numbers;
use crate::linux::time::page::DESCRIPTOR;

use super::classes::Class;
use super::table::TABLE;
use super::user_calls;

/// The seccomp event data that flags a syscall from another ABI, where syscall numbers differ.
pub(crate) const FOREIGN: u32 = 1;

/// The syscalls that could close the time page's file descriptor before the next `execve`.
const CLOSING: [c_long; 3] = [numbers::SYS_close, numbers::SYS_fcntl, numbers::SYS_ioctl];

/// Syscalls that are trapped only if an argument has certain bits set, as (syscall, argument index, bit mask).
const CONDITIONS: &[(c_long, u32, c_int)] = &[
    (numbers::SYS_epoll_wait, 3, !0),
    (numbers::SYS_epoll_pwait, 3, !0),
    (numbers::SYS_mmap, 3, libc::MAP_SHARED),
    (numbers::SYS_mprotect, 2, libc::PROT_WRITE),
    (numbers::SYS_pkey_mprotect, 2, libc::PROT_WRITE),
    (numbers::SYS_open, 1, CHANGING | WRITING),
    (numbers::SYS_openat, 2, CHANGING | WRITING),
];
/// The `open` flags that may create or modify a file.
pub(crate) const CHANGING: c_int = libc::O_CREAT | libc::O_TRUNC | libc::O_TMPFILE & !libc::O_DIRECTORY;
/// The `open` flags that allow writes.
pub(crate) const WRITING: c_int = libc::O_WRONLY | libc::O_RDWR;

/// File and memory syscalls that are trapped only when stalls may be injected at any syscall.
const STALLING: [c_long; 10] = [
    numbers::ACCESS,
    numbers::SYS_close,
    numbers::SYS_fcntl,
    numbers::SYS_getdents64,
    numbers::SYS_lseek,
    numbers::SYS_madvise,
    numbers::SYS_mremap,
    numbers::SYS_munmap,
    numbers::SYS_open,
    numbers::SYS_openat,
];

/// Socket options that would start a real-time kernel timer. Setting them succeeds but has no effect.
const TIMED_OPTIONS: [(c_int, c_int); 2] =
    [(libc::IPPROTO_TCP, libc::TCP_CORK), (libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT)];

/// The socket options whose timers are simulated.
pub(super) const KEEPALIVE: (c_int, c_int) = (libc::SOL_SOCKET, libc::SO_KEEPALIVE);
pub(super) const USER_TIMEOUT: (c_int, c_int) = (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT);
/// The socket option that would show times that the kernel has measured.
pub(super) const TCP_INFO: (c_int, c_int) = (libc::IPPROTO_TCP, libc::TCP_INFO);

/// The offsets of the syscall number, architecture and first argument in `seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const ARGUMENTS: u32 = 16;

const LOAD: u16 = 0x20;
const JUMP_IF_EQUAL: u16 = 0x15;
const JUMP_IF_GREATER: u16 = 0x25;
const JUMP_IF_ANY_BIT: u16 = 0x45;
const RETURN: u16 = 0x06;

/// Builds the seccomp filter as a BPF program.
pub(crate) fn filter(is_in_container: bool, command: &Command) -> Vec<sock_filter> {
    let mut filter = vec![
        statement(LOAD, ARCHITECTURE),
        jump(JUMP_IF_EQUAL, numbers::AUDIT_ARCH, 1, 0),
        statement(RETURN, libc::SECCOMP_RET_TRACE | FOREIGN),
        statement(LOAD, NUMBER),
    ];
    // Always trap executable mappings, regardless of the other arguments.
    filter.extend([
        jump(JUMP_IF_EQUAL, numbers::SYS_mmap as u32, 0, 4),
        statement(LOAD, ARGUMENTS + 16),
        jump(JUMP_IF_ANY_BIT, libc::PROT_EXEC as u32, 0, 1),
        statement(RETURN, libc::SECCOMP_RET_TRACE),
        statement(LOAD, NUMBER),
    ]);
    if command.stalls_anywhere {
        for call in STALLING {
            filter.extend([
                jump(JUMP_IF_EQUAL, call as u32, 0, 4),
                statement(LOAD, ARGUMENTS),
                jump(JUMP_IF_EQUAL, DESCRIPTOR as u32, 1, 0),
                statement(RETURN, libc::SECCOMP_RET_TRACE),
                statement(LOAD, NUMBER),
            ]);
        }
    }
    let ignored = TIMED_OPTIONS.map(|option| (numbers::SYS_setsockopt, option, fail_with(0)));
    let trapped = [numbers::SYS_setsockopt, numbers::SYS_getsockopt]
        .into_iter()
        .flat_map(|call| [KEEPALIVE, USER_TIMEOUT].map(|option| (call, option, libc::SECCOMP_RET_TRACE)))
        .chain([(numbers::SYS_getsockopt, TCP_INFO, libc::SECCOMP_RET_TRACE)]);
    for (call, (level, name), action) in ignored.into_iter().chain(trapped) {
        filter.extend([
            jump(JUMP_IF_EQUAL, call as u32, 0, 6),
            statement(LOAD, ARGUMENTS + 8),
            jump(JUMP_IF_EQUAL, level as u32, 0, 3),
            statement(LOAD, ARGUMENTS + 16),
            jump(JUMP_IF_EQUAL, name as u32, 0, 1),
            statement(RETURN, action),
            statement(LOAD, NUMBER),
        ]);
    }
    filter.extend(file_limit_traps().filter(|_| command.has_fixed_file_limit));
    filter.extend(without_packet_times().into_iter().filter(|_| is_in_container));
    let mut by_argument = |call: c_long, argument: u32, test: u16, value: c_int, action: u32| {
        filter.extend([
            jump(JUMP_IF_EQUAL, call as u32, 0, 4),
            statement(LOAD, ARGUMENTS + 8 * argument),
            jump(test, value as u32, 0, 1),
            statement(RETURN, action),
            statement(RETURN, libc::SECCOMP_RET_ALLOW),
        ]);
    };
    for call in CLOSING {
        by_argument(call, 0, JUMP_IF_EQUAL, DESCRIPTOR, fail_with(0));
    }
    for (call, argument, bits) in CONDITIONS {
        by_argument(*call, *argument, JUMP_IF_ANY_BIT, *bits, libc::SECCOMP_RET_TRACE);
    }
    if is_in_container {
        by_argument(numbers::SYS_socket, 2, JUMP_IF_EQUAL, libc::IPPROTO_ICMP, libc::SECCOMP_RET_TRACE);
        by_argument(numbers::SYS_prlimit64, 2, JUMP_IF_ANY_BIT, !0, libc::SECCOMP_RET_TRACE);
        by_argument(numbers::SYS_getsockopt, 2, JUMP_IF_EQUAL, libc::SO_PEERCRED, libc::SECCOMP_RET_TRACE);
    }
    for (last, action) in ranges(is_in_container) {
        filter.extend([jump(JUMP_IF_GREATER, last, 1, 0), statement(RETURN, action)]);
    }
    filter.push(statement(RETURN, fail_with(libc::ENOSYS)));
    assert!(filter.len() <= libc::BPF_MAXINSNS as usize, "the filter exceeds the kernel's length limit");
    filter
}

fn statement(code: u16, k: u32) -> sock_filter {
    jump(code, k, 0, 0)
}

fn jump(code: u16, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { code, jt, jf, k }
}

/// Returns the rules that trap every access to the limit on open files.
fn file_limit_traps() -> impl Iterator<Item = sock_filter> {
    let calls = [(numbers::SYS_getrlimit, 0), (numbers::SYS_setrlimit, 0), (numbers::SYS_prlimit64, 1)];
    calls.into_iter().flat_map(|(call, argument)| {
        [
            jump(JUMP_IF_EQUAL, call as u32, 0, 4),
            statement(LOAD, ARGUMENTS + 8 * argument),
            jump(JUMP_IF_EQUAL, libc::RLIMIT_NOFILE as _, 0, 1),
            statement(RETURN, libc::SECCOMP_RET_TRACE),
            statement(LOAD, NUMBER),
        ]
    })
}

/// Returns the rules that hide the kernel's packet timestamps, which are in real time. `ping` then reads the clock.
fn without_packet_times() -> [sock_filter; 12] {
    const SIOCGSTAMP: u32 = 0x8906;
    [
        jump(JUMP_IF_EQUAL, numbers::SYS_setsockopt as u32, 0, 6),
        statement(LOAD, ARGUMENTS + 8),
        jump(JUMP_IF_EQUAL, libc::SOL_SOCKET as u32, 0, 3),
        statement(LOAD, ARGUMENTS + 16),
        jump(JUMP_IF_EQUAL, libc::SO_TIMESTAMP as u32, 0, 1),
        statement(RETURN, fail_with(0)),
        statement(LOAD, NUMBER),
        jump(JUMP_IF_EQUAL, numbers::SYS_ioctl as u32, 0, 4),
        statement(LOAD, ARGUMENTS + 8),
        jump(JUMP_IF_EQUAL, SIOCGSTAMP, 0, 1),
        statement(RETURN, fail_with(libc::ENOENT)),
        statement(LOAD, NUMBER),
    ]
}

/// Groups consecutive syscall numbers that share a seccomp action. Each range is identified by its last number.
fn ranges(is_in_container: bool) -> Vec<(u32, u32)> {
    let mut ranges: Vec<(u32, u32)> = Vec::new();
    for (number, _, class) in TABLE.iter() {
        let action = match class {
            _ if is_in_container && user_calls::request((*number).into(), [0; 6]).is_some() => {
                libc::SECCOMP_RET_TRACE
            }
            Class::Passes => libc::SECCOMP_RET_ALLOW,
            Class::Simulated(_) | Class::Unsupported => libc::SECCOMP_RET_TRACE,
            Class::Ignored => fail_with(0),
            Class::Missing => fail_with(libc::ENOSYS),
            Class::Forbidden => fail_with(libc::EPERM),
        };
        assert!(ranges.last().is_none_or(|(last, _)| last < number), "the table is sorted by syscall number");
        if ranges.last().is_some_and(|(last, _)| last + 1 < *number) {
            ranges.push((number - 1, fail_with(libc::ENOSYS)));
        }
        ranges.pop_if(|(_, before)| *before == action);
        ranges.push((*number, action));
    }
    ranges
}

fn fail_with(error: c_int) -> u32 {
    libc::SECCOMP_RET_ERRNO | error.cast_unsigned()
}
