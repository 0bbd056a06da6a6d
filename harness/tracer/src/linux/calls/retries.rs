//! Per-syscall details needed to retry a blocking syscall: which argument holds the timeout, what is returned on
//! timeout, and how to resume a partial transfer.
//!
//! The [generic blocking mechanism](crate::linux::threads::blocking) needs no other syscall-specific knowledge.

use libc::{c_int, c_long, pid_t, user_regs_struct};

use crate::linux::tracing::memory::{Address, Memory, TimeUnit};
use crate::linux::tracing::ptrace;

use super::Call;
use super::decode::FUTEX_LOCK_PI2;
use super::requests::{Awaited, Data, MESSAGE_BYTES, POLL_ENTRY_BYTES, Poll, Polled, Request, Timeout};

const IO_PGETEVENTS: c_long = 333;

/// How a timeout argument is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Milliseconds,
    /// A pointer to a relative duration.
    Length(TimeUnit),
    /// A pointer to an absolute deadline on this clock.
    Until(c_int),
}

/// The register that holds a syscall's timeout argument.
struct TimeoutRegister<'a> {
    value: &'a mut u64,
    form: Form,
    /// The errno to return on timeout, or 0 if a timeout is not an error.
    error: c_int,
}

fn timeout_register(call: &mut user_regs_struct) -> Option<TimeoutRegister<'_>> {
    let length = Form::Length(TimeUnit::Nanoseconds);
    let wall = Form::Until(libc::CLOCK_REALTIME);
    let (value, form, error) = match call.orig_rax.cast_signed() {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait => (&mut call.r10, Form::Milliseconds, 0),
        libc::SYS_poll => (&mut call.rdx, Form::Milliseconds, 0),
        libc::SYS_ppoll => (&mut call.rdx, length, 0),
        libc::SYS_epoll_pwait2 => (&mut call.r10, length, 0),
        libc::SYS_select => (&mut call.r8, Form::Length(TimeUnit::Microseconds), 0),
        libc::SYS_pselect6 | libc::SYS_io_getevents | IO_PGETEVENTS => (&mut call.r8, length, 0),
        libc::SYS_rt_sigtimedwait => (&mut call.rdx, length, libc::EAGAIN),
        libc::SYS_semtimedop => (&mut call.r10, length, libc::EAGAIN),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => (&mut call.r8, wall, libc::ETIMEDOUT),
        // Priority-inheritance futexes are the only ones that wait in the kernel with a timeout.
        libc::SYS_futex => {
            let is_steady = call.rsi as c_int & !libc::FUTEX_PRIVATE_FLAG == FUTEX_LOCK_PI2;
            let form = if is_steady { Form::Until(libc::CLOCK_MONOTONIC) } else { wall };
            (&mut call.r10, form, libc::ETIMEDOUT)
        }
        _ => return None,
    };
    Some(TimeoutRegister { value, form, error })
}

impl Call {
    /// Returns the timeout that the syscall would use if it blocked in the kernel.
    pub(crate) fn timeout(&self) -> Timeout {
        let mut registers = self.registers;
        let Some(TimeoutRegister { value, form, .. }) = timeout_register(&mut registers) else {
            return Timeout::Never;
        };
        match form {
            Form::Milliseconds => {
                u32::try_from(*value as c_int).map_or(Timeout::Never, Timeout::Milliseconds)
            }
            _ if *value == 0 => Timeout::Never,
            Form::Length(unit) => Timeout::After { time: Address(*value), unit },
            Form::Until(clock) => Timeout::At { time: Address(*value), clock },
        }
    }

    /// Sets up the thread's registers to attempt this syscall without its timeout, which would run in real time. If the
    /// thread is stopped after an earlier attempt, `restart` is that attempt's result.
    pub(crate) fn prepare_attempt(&self, thread: pid_t, restart: Option<i64>) {
        let mut registers = self.registers;
        if let Some(TimeoutRegister { value, form, .. }) = timeout_register(&mut registers) {
            *value = if form == Form::Milliseconds { u64::MAX } else { 0 };
        }
        // If interrupted after its first message, `recvmmsg` would leave a pending error on the socket.
        if self.number() == libc::SYS_recvmmsg {
            registers.r10 |= libc::MSG_WAITFORONE as u64;
            registers.r8 = 0;
        }
        if let Some(restart) = restart {
            registers.rax = restart.cast_unsigned();
        }
        ptrace::set_registers(thread, &registers);
    }

    /// Returns true if the syscall updates its timeout argument with the remaining time.
    pub(crate) fn reports_rest(&self) -> bool {
        matches!(self.number(), libc::SYS_select | libc::SYS_pselect6 | libc::SYS_ppoll)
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
        let mut registers = self.registers;
        let error = match timeout_register(&mut registers) {
            Some(timeout) => timeout.error,
            // The remaining syscalls time out only through a socket timeout.
            None if self.number() == libc::SYS_connect => libc::EINPROGRESS,
            None => libc::EAGAIN,
        };
        -i64::from(error)
    }

    /// Returns the syscall that resumes this transfer after `done` bytes or messages, or `None` if it is complete.
    pub(crate) fn rest(&self, memory: Memory, done: u64) -> Option<Self> {
        let (Request::Read(transfer) | Request::Write(transfer)) = self.request else { return None };
        if let Data::Messages { first, count, .. } = transfer.data {
            if done >= count {
                return None;
            }
            let rsi = first.plus(MESSAGE_BYTES * done).0;
            return Some(Self::new(user_regs_struct {
                rsi,
                rdx: self.registers.rdx - done,
                ..self.registers
            }));
        }
        let number = match self.number() {
            libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 => libc::SYS_write,
            libc::SYS_sendto | libc::SYS_sendmsg => libc::SYS_sendto,
            libc::SYS_recvfrom | libc::SYS_recvmsg => libc::SYS_recvfrom,
            _ => return None,
        };
        let mut skipped = done;
        for buffer in transfer.data.buffers(memory).ok()? {
            if skipped < buffer.length {
                return Some(Self::new(user_regs_struct {
                    orig_rax: number.cast_unsigned(),
                    rsi: buffer.address.plus(skipped).0,
                    rdx: buffer.length - skipped,
                    r10: transfer.message_flags as u64,
                    r8: 0,
                    r9: 0,
                    ..self.registers
                }));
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
            for entry in entries.chunks_exact_mut(POLL_ENTRY_BYTES) {
                entry[std::mem::offset_of!(libc::pollfd, revents)..].fill(0);
            }
            memory.write(first, &entries).is_ok()
        }
        Polled::Epoll(_) => true,
    }
}
