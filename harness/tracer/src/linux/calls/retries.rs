//! Per-syscall details needed to retry a blocking syscall: which argument holds the timeout, what is returned on
//! timeout, and how to resume a partial transfer.
//!
//! The [generic blocking mechanism](crate::linux::threads::blocking) needs no other syscall-specific knowledge.

use libc::c_int;

use crate::linux::arch::{Registers, numbers};
use crate::linux::tracing::memory::{Address, Memory, TimeUnit};

use super::Call;
use super::decode::FUTEX_LOCK_PI2;
use super::requests::{Awaited, Data, MESSAGE_BYTES, POLL_ENTRY_BYTES, Poll, Polled, Request, Timeout};

/// How a timeout argument is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Milliseconds,
    /// A pointer to a relative duration.
    Length(TimeUnit),
    /// A pointer to an absolute deadline on this clock.
    Until(c_int),
}

/// The argument that holds a syscall's timeout.
struct TimeoutArgument {
    index: usize,
    form: Form,
    /// The errno to return on timeout, or 0 if a timeout is not an error.
    error: c_int,
}

fn timeout_argument(call: &Call) -> Option<TimeoutArgument> {
    let length = Form::Length(TimeUnit::Nanoseconds);
    let wall = Form::Until(libc::CLOCK_REALTIME);
    let (index, form, error) = match call.number() {
        numbers::SYS_epoll_wait | numbers::SYS_epoll_pwait => (3, Form::Milliseconds, 0),
        numbers::SYS_poll => (2, Form::Milliseconds, 0),
        numbers::SYS_ppoll => (2, length, 0),
        numbers::SYS_epoll_pwait2 => (3, length, 0),
        numbers::SYS_select => (4, Form::Length(TimeUnit::Microseconds), 0),
        numbers::SYS_pselect6 | numbers::SYS_io_getevents | numbers::SYS_io_pgetevents => (4, length, 0),
        numbers::SYS_rt_sigtimedwait => (2, length, libc::EAGAIN),
        numbers::SYS_semtimedop => (3, length, libc::EAGAIN),
        numbers::SYS_mq_timedsend | numbers::SYS_mq_timedreceive => (4, wall, libc::ETIMEDOUT),
        // Priority-inheritance futexes are the only ones that wait in the kernel with a timeout.
        numbers::SYS_futex => {
            let is_steady =
                call.registers.arguments()[1] as c_int & !libc::FUTEX_PRIVATE_FLAG == FUTEX_LOCK_PI2;
            let form = if is_steady { Form::Until(libc::CLOCK_MONOTONIC) } else { wall };
            (3, form, libc::ETIMEDOUT)
        }
        _ => return None,
    };
    Some(TimeoutArgument { index, form, error })
}

impl Call {
    /// Returns the timeout that the syscall would use if it blocked in the kernel.
    pub(crate) fn timeout(&self) -> Timeout {
        let Some(TimeoutArgument { index, form, .. }) = timeout_argument(self) else {
            return Timeout::Never;
        };
        let value = self.registers.arguments()[index];
        match form {
            Form::Milliseconds => u32::try_from(value as c_int).map_or(Timeout::Never, Timeout::Milliseconds),
            _ if value == 0 => Timeout::Never,
            Form::Length(unit) => Timeout::After { time: Address(value), unit },
            Form::Until(clock) => Timeout::At { time: Address(value), clock },
        }
    }

    /// Returns the registers for attempting this syscall without its timeout, which would run in real time.
    pub(crate) fn without_timeout(&self) -> Registers {
        let mut arguments = self.registers.arguments();
        if let Some(TimeoutArgument { index, form, .. }) = timeout_argument(self) {
            arguments[index] = if form == Form::Milliseconds { u64::MAX } else { 0 };
        }
        // If interrupted after its first message, `recvmmsg` would leave a pending error on the socket.
        if self.number() == numbers::SYS_recvmmsg {
            let [_, _, _, flags, timeout, _] = &mut arguments;
            *flags |= libc::MSG_WAITFORONE as u64;
            *timeout = 0;
        }
        self.registers.with_call(self.number(), arguments)
    }

    /// Returns true if the syscall updates its timeout argument with the remaining time.
    pub(crate) fn reports_rest(&self) -> bool {
        matches!(self.number(), numbers::SYS_select | numbers::SYS_pselect6 | numbers::SYS_ppoll)
    }

    /// Writes the remaining time to the timeout argument, for syscalls that do so.
    pub(crate) fn report_rest(&self, memory: Memory, rest_ns: u64) {
        if self.reports_rest()
            && let Timeout::After { time, unit } = self.timeout()
        {
            // Linux also accepts a timeout in read-only memory.
            let _ = memory.write_time(time, rest_ns, unit);
        }
    }

    /// Zeroes the child's `rusage` that the syscall returned, because it is nondeterministic.
    pub(crate) fn hide_usage(&self, memory: Memory) {
        if let Request::Wait(Awaited::Child { usage_place }) = self.request
            && !usage_place.is_null()
        {
            // The kernel just wrote to this address, so it is writable.
            let _ = memory.write(usage_place, &[0; size_of::<libc::rusage>()]);
        }
    }

    /// Emulates a timeout: writes the syscall's output arguments and returns its result.
    pub(crate) fn time_out(&self, memory: Memory) -> i64 {
        if let Request::Poll(poll) = self.request {
            return if clear_events(poll, memory) { 0 } else { -i64::from(libc::EFAULT) };
        }
        let error = match timeout_argument(self) {
            Some(timeout) => timeout.error,
            // The remaining syscalls time out only through a socket timeout.
            None if self.number() == numbers::SYS_connect => libc::EINPROGRESS,
            None => libc::EAGAIN,
        };
        -i64::from(error)
    }

    /// Returns the syscall that resumes this transfer after `done` bytes or messages, or `None` if it is complete.
    pub(crate) fn rest(&self, memory: Memory, done: u64) -> Option<Self> {
        let (Request::Read(transfer) | Request::Write(transfer)) = self.request else { return None };
        let [descriptor, _, length, ..] = self.registers.arguments();
        if let Data::Messages { first, count, .. } = transfer.data {
            if done >= count {
                return None;
            }
            let next = first.plus(MESSAGE_BYTES * done).0;
            return Some(Self::new(self.with_first_arguments(&[descriptor, next, length - done])));
        }
        let number = match self.number() {
            numbers::SYS_write | numbers::SYS_writev | numbers::SYS_pwritev2 => numbers::SYS_write,
            numbers::SYS_sendto | numbers::SYS_sendmsg => numbers::SYS_sendto,
            numbers::SYS_recvfrom | numbers::SYS_recvmsg => numbers::SYS_recvfrom,
            _ => return None,
        };
        let mut skipped = done;
        for buffer in transfer.data.buffers(memory).ok()? {
            if skipped < buffer.length {
                let (next, flags) = (buffer.address.plus(skipped).0, transfer.message_flags as u64);
                let arguments = [descriptor, next, buffer.length - skipped, flags, 0, 0];
                return Some(Self::new(self.registers.with_call(number, arguments)));
            }
            skipped -= buffer.length;
        }
        None
    }
}

/// Marks all polled descriptors as not ready. Returns false if the tracee's memory is inaccessible.
fn clear_events(poll: Poll, memory: Memory) -> bool {
    match poll.descriptors {
        Polled::Sets { count, readable, writable, exceptional } => {
            let empty = vec![0; 8 * count.div_ceil(64) as usize];
            for set in [readable, writable, exceptional].into_iter().filter(|set| !set.is_null()) {
                // A set may be shorter than `count`, because Linux stops at the size of the file descriptor table.
                let _ = memory.write(set, &empty);
            }
            true
        }
        Polled::Entries { first, count } => {
            let Ok(mut entries) = memory.read(first, POLL_ENTRY_BYTES as u64 * count) else { return false };
            for entry in entries.as_chunks_mut::<POLL_ENTRY_BYTES>().0 {
                entry[std::mem::offset_of!(libc::pollfd, revents)..].fill(0);
            }
            memory.write(first, &entries).is_ok()
        }
        Polled::Epoll(_) => true,
    }
}
