//! The socket's side of TCP keepalive and `TCP_USER_TIMEOUT`. The simulator decides when a connection times out.
//!
//! The kernel's timers run in real time, so `SO_KEEPALIVE` is only recorded in the socket's [`Mark`]. The options that
//! set its timeout reach the kernel, where they have no effect without it. A user timeout is stored with twelve days
//! added, so that it never expires there.

use std::fs::File;
use std::os::fd::AsRawFd;

use libc::{IPPROTO_TCP, c_int};

use crate::linux::calls::requests::{OptionAccess, SocketOption, TcpTimer};
use crate::linux::threads::thread::{Handling, Thread};
use crate::linux::tracing::copies::option_at;

use super::addresses::set_option;
use super::marks::Mark;

/// How often, and at what real-time interval, the tracer checks whether the kernel has timed a connection out.
/// This outlasts the kernel's longest retransmission interval.
const CHECKS_MAX: u32 = 6_500;
const CHECK_INTERVAL: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 20_000_000 };

const USER_TIMEOUT_OFFSET_MS: c_int = 1 << 30;

/// Handles a syscall that sets or gets a timer's option. Setting has no effect unless the machine has its own network.
pub(crate) fn handle(
    thread: &Thread,
    timer: TcpTimer,
    request: SocketOption,
    has_own_network: bool,
) -> Handling {
    let Some(socket) = thread.copy_descriptor(request.descriptor) else {
        return Ok(thread.fail(libc::EBADF));
    };
    let (memory, mark) = (thread.memory(), Mark::of(&socket));
    match request.access {
        OptionAccess::Set { length: ..4 } => return Ok(thread.fail(libc::EINVAL)),
        OptionAccess::Set { .. } if !has_own_network => {}
        OptionAccess::Set { .. } => match (timer, memory.read_u32(request.value)?.cast_signed()) {
            (TcpTimer::Keepalive, value) => Mark { has_keepalive: value != 0, ..mark }.apply(&socket),
            (TcpTimer::UserTimeout, ..0) => return Ok(thread.fail(libc::EINVAL)),
            (TcpTimer::UserTimeout, time_ms) => {
                set_option(
                    &socket,
                    IPPROTO_TCP,
                    libc::TCP_USER_TIMEOUT,
                    time_ms.saturating_add(USER_TIMEOUT_OFFSET_MS),
                );
            }
        },
        OptionAccess::Get { length } => {
            let value = match timer {
                TcpTimer::Keepalive => u32::from(mark.has_keepalive),
                TcpTimer::UserTimeout => user_timeout_ms(&socket).unwrap_or(0) as u32,
            };
            let count = memory.read_u32(length)?.min(4);
            memory.write(request.value, &value.to_ne_bytes()[..count as usize])?;
            memory.write(length, &count.to_ne_bytes())?;
        }
    }
    Ok(thread.skip(0))
}

/// Returns the `TCP_USER_TIMEOUT` that the program has set, if any.
pub(super) fn user_timeout_ms(socket: &File) -> Option<u64> {
    let stored_ms = option_at(socket, IPPROTO_TCP, libc::TCP_USER_TIMEOUT)[0];
    stored_ms.checked_sub(USER_TIMEOUT_OFFSET_MS as u64).filter(|time_ms| *time_ms > 0)
}

/// Returns the seconds of silence after which a connection times out. Returns `None` if keepalive is off, or if there is
/// unsent data, in which case Linux sends no keepalive probes.
pub(super) fn timeout_s(socket: &File) -> Option<u64> {
    let [idle_s, interval_s, probes] = [libc::TCP_KEEPIDLE, libc::TCP_KEEPINTVL, libc::TCP_KEEPCNT]
        .map(|name| option_at(socket, IPPROTO_TCP, name)[0]);
    // A user timeout replaces the number of probes.
    let probes = match user_timeout_ms(socket) {
        Some(time_ms) => time_ms.div_ceil(1_000).saturating_sub(idle_s).div_ceil(interval_s.max(1)).max(1),
        None => probes,
    };
    let mut unsent: c_int = 0;
    // SAFETY: this request writes one integer.
    unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut unsent) };
    (Mark::of(socket).has_keepalive && unsent == 0).then_some(idle_s + interval_s * probes)
}

/// Makes a connection fail with `ETIMEDOUT`. Only the kernel's timer can set that error, so this runs the timer with its
/// shortest settings and leaves the probe unanswered. It blocks until the connection has been idle for one real second.
/// A handshake, or a socket with unsent data, fails at the kernel's next retransmission instead.
pub(super) fn time_out(socket: &File) {
    set_option(socket, IPPROTO_TCP, libc::TCP_USER_TIMEOUT, 1);
    set_option(socket, IPPROTO_TCP, libc::TCP_KEEPCNT, 1);
    set_option(socket, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1);
    for _ in 0..CHECKS_MAX {
        // Once the idle time has passed, setting it fires the timer.
        set_option(socket, IPPROTO_TCP, libc::TCP_KEEPIDLE, 1);
        if fails_within_interval(socket) {
            return;
        }
    }
}

/// Waits up to [`CHECK_INTERVAL`] for a socket to fail. Signals are deferred, because they would shorten the wait.
fn fails_within_interval(socket: &File) -> bool {
    let (mut failure, interval) =
        (libc::pollfd { fd: socket.as_raw_fd(), events: 0, revents: 0 }, CHECK_INTERVAL);
    // SAFETY: all zeros is a valid signal set, there is one entry, and all arguments outlive the calls.
    unsafe {
        let mut all_signals: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut all_signals);
        libc::ppoll(&raw mut failure, 1, &raw const interval, &raw const all_signals) > 0
    }
}
