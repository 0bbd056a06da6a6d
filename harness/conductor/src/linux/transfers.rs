//! The arguments of calls that may block: where a timeout stands, what a late call returns, and how a partial transfer continues.
//!
//! These are the only things that the rule for blocking must know about a call.

use libc::{c_int, c_long, pid_t, user_regs_struct};

use super::ptrace;
use super::time_page::TimePage;

pub(super) const IO_PGETEVENTS: c_long = 333;
pub(super) const FUTEX_LOCK_PI2: c_int = 13;
/// The most pieces of a vector, the size of an entry of `sendmmsg`, and the most descriptors of `poll` and `select`.
const PIECES_MAX: u64 = 1_024;
pub(super) const MESSAGE_BYTES: u64 = 64;
pub(super) const DESCRIPTORS_MAX: u64 = 1 << 16;

/// The form of a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Milliseconds,
    /// The address of a length in seconds and in units of so many nanoseconds.
    Length(u64),
    /// The address of a time on this clock.
    Until(c_int),
}

/// Returns the register with the timeout of a call, its form, and the error of the call when it is over; 0 for none.
fn timeout(call: &mut user_regs_struct) -> Option<(&mut u64, Form, c_int)> {
    let (length, wall) = (Form::Length(1), Form::Until(libc::CLOCK_REALTIME));
    Some(match call.orig_rax.cast_signed() {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait => (&mut call.r10, Form::Milliseconds, 0),
        libc::SYS_poll => (&mut call.rdx, Form::Milliseconds, 0),
        libc::SYS_ppoll => (&mut call.rdx, length, 0),
        libc::SYS_epoll_pwait2 => (&mut call.r10, length, 0),
        libc::SYS_select => (&mut call.r8, Form::Length(1_000), 0),
        libc::SYS_pselect6 | libc::SYS_io_getevents | IO_PGETEVENTS => (&mut call.r8, length, 0),
        libc::SYS_rt_sigtimedwait => (&mut call.rdx, length, libc::EAGAIN),
        libc::SYS_semtimedop => (&mut call.r10, length, libc::EAGAIN),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => (&mut call.r8, wall, libc::ETIMEDOUT),
        libc::SYS_futex => {
            let is_steady = call.rsi as c_int & !libc::FUTEX_PRIVATE_FLAG == FUTEX_LOCK_PI2;
            let form = if is_steady { Form::Until(libc::CLOCK_MONOTONIC) } else { wall };
            (&mut call.r10, form, libc::ETIMEDOUT)
        }
        _ => return None,
    })
}

/// Returns the time since the start of the run at which the timeout of a call is over; `u64::MAX` for never.
pub(super) fn deadline_ns(thread: pid_t, mut call: user_regs_struct, time: &TimePage) -> u64 {
    let length_ns = match timeout(&mut call) {
        Some((value, Form::Milliseconds, _)) => {
            u64::try_from(*value as c_int).map_or(u64::MAX, |ms| ms * 1_000_000)
        }
        None | Some((0, ..)) => u64::MAX,
        Some((address, Form::Length(unit_ns), _)) => ptrace::read_time(thread, *address, unit_ns),
        Some((address, Form::Until(clock), _)) => {
            return time.since_start_ns(clock, ptrace::read_time(thread, *address, 1));
        }
    };
    time.now_ns().saturating_add(length_ns)
}

/// Returns the call without its timeout, which would run in real time.
pub(super) fn without_timeout(mut call: user_regs_struct) -> user_regs_struct {
    if let Some((register, form, _)) = timeout(&mut call) {
        *register = if form == Form::Milliseconds { u64::MAX } else { 0 };
    }
    // Interrupted after its first message, this call would leave an error in the socket.
    if call.orig_rax.cast_signed() == libc::SYS_recvmmsg {
        (call.r10, call.r8) = (call.r10 | libc::MSG_WAITFORONE as u64, 0);
    }
    call
}

/// Returns true if a call writes the rest of its timeout back.
pub(super) fn reports_rest(call: &user_regs_struct) -> bool {
    matches!(call.orig_rax.cast_signed(), libc::SYS_select | libc::SYS_pselect6 | libc::SYS_ppoll)
}

/// Writes the rest of the timeout back, if the call does so.
pub(super) fn report_rest(thread: pid_t, mut call: user_regs_struct, rest_ns: u64) {
    if reports_rest(&call)
        && let Some((address, Form::Length(unit_ns), _)) = timeout(&mut call)
    {
        ptrace::write_time(thread, *address, rest_ns, unit_ns);
    }
}

/// Writes what a call reports when its timeout is over, and returns its result.
pub(super) fn time_out(thread: pid_t, mut call: user_regs_struct) -> i64 {
    match call.orig_rax.cast_signed() {
        libc::SYS_select | libc::SYS_pselect6 => {
            let empty = vec![0; 8 * u64::from(call.rdi as u32).min(DESCRIPTORS_MAX).div_ceil(64) as usize];
            [call.rsi, call.rdx, call.r10].iter().for_each(|set| ptrace::write(thread, *set, &empty));
        }
        libc::SYS_poll | libc::SYS_ppoll => {
            let mut entries = ptrace::read_bytes(thread, call.rdi, 8 * call.rsi.min(DESCRIPTORS_MAX));
            entries.chunks_exact_mut(8).for_each(|entry| entry[6..].fill(0));
            ptrace::write(thread, call.rdi, &entries);
        }
        libc::SYS_connect => return -i64::from(libc::EINPROGRESS),
        _ => {}
    }
    // The others have the timeout of a socket.
    -i64::from(timeout(&mut call).map_or(libc::EAGAIN, |(.., error)| error))
}

/// Returns the flags of a call that sends or receives; 0 for other calls.
pub(super) fn message_flags(call: &user_regs_struct) -> c_int {
    match call.orig_rax.cast_signed() {
        libc::SYS_sendmsg | libc::SYS_recvmsg => call.rdx as c_int,
        libc::SYS_sendto | libc::SYS_recvfrom | libc::SYS_sendmmsg | libc::SYS_recvmmsg => call.r10 as c_int,
        _ => 0,
    }
}

/// Returns the address and the length of each piece of a vector.
pub(super) fn vector(thread: pid_t, address: u64, count: u64) -> Vec<(u64, u64)> {
    let bytes = ptrace::read_bytes(thread, address, 16 * count.min(PIECES_MAX));
    let word = |bytes: &[u8]| u64::from_ne_bytes(bytes.try_into().expect("eight bytes"));
    bytes.chunks_exact(16).map(|piece| (word(&piece[..8]), word(&piece[8..]))).collect()
}

/// Returns the address and the length of each buffer of a call that reads or writes.
pub(super) fn buffers(thread: pid_t, call: &user_regs_struct) -> Vec<(u64, u64)> {
    match call.orig_rax.cast_signed() {
        libc::SYS_readv | libc::SYS_preadv | libc::SYS_preadv2 => vector(thread, call.rsi, call.rdx),
        libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => vector(thread, call.rsi, call.rdx),
        libc::SYS_sendmsg | libc::SYS_recvmsg => {
            let [_, _, pieces, count] = ptrace::read_words(thread, call.rsi);
            vector(thread, pieces, count)
        }
        _ => vec![(call.rsi, call.rdx)],
    }
}

/// Returns the call that continues a transfer of which `done` bytes or messages are through; `None` if it is complete.
pub(super) fn rest(thread: pid_t, call: &user_regs_struct, done: u64) -> Option<user_regs_struct> {
    let number = match call.orig_rax.cast_signed() {
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 => libc::SYS_write,
        libc::SYS_sendto | libc::SYS_sendmsg => libc::SYS_sendto,
        libc::SYS_recvfrom | libc::SYS_recvmsg => libc::SYS_recvfrom,
        libc::SYS_sendmmsg | libc::SYS_recvmmsg if done < u64::from(call.rdx as u32).min(PIECES_MAX) => {
            return Some(user_regs_struct {
                rsi: call.rsi + MESSAGE_BYTES * done,
                rdx: call.rdx - done,
                ..*call
            });
        }
        _ => return None,
    };
    let mut before = done;
    let (rsi, rdx) = buffers(thread, call).into_iter().find_map(|(start, length)| {
        let rest = (before < length).then(|| (start + before, length - before));
        before = before.saturating_sub(length);
        rest
    })?;
    let r10 = message_flags(call) as u64;
    Some(user_regs_struct { orig_rax: number.cast_unsigned(), rsi, rdx, r10, r8: 0, r9: 0, ..*call })
}
