//! System call interception and decoding.
//!
//! A single [`table`] assigns every syscall a [class](classes). The seccomp [`filter`] is generated from it, so
//! most syscalls never reach the tracer. When a thread stops, its registers are [decoded](decode) once into a [`Call`],
//! whose [`Request`] has named, typed arguments. Equivalent syscalls, such as `rename` and `renameat2`, decode to the
//! same request.
//!
//! Only this module knows the order of each syscall's arguments, so it also rewrites blocking syscalls for [`retries`]
//! and keeps the syscall [`record`].

mod classes;
mod decode;
pub(crate) mod filter;
pub(crate) mod record;
pub(crate) mod requests;
mod retries;
mod table;
pub(crate) mod user_calls;

pub(crate) use classes::name_of;

use std::ops::RangeInclusive;

use libc::{c_int, c_long, pid_t};

use super::arch::{Registers, interruption};
use super::tracing::ptrace;
use super::tracing::status::SleepingCall;

use requests::Request;

/// A system call at which a thread has stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    registers: Registers,
    request: Request,
}

impl Call {
    /// Reads and decodes the current syscall of a stopped thread.
    pub(crate) fn read(thread: pid_t) -> Self {
        Self::new(Registers::read(thread))
    }

    pub(crate) fn new(registers: Registers) -> Self {
        Self { registers, request: decode::request(registers.number(), registers.arguments()) }
    }

    /// Returns the syscall that a thread is blocked in after being resumed from this one.
    pub(crate) fn sleeping_after(&self, thread: pid_t) -> Option<Self> {
        let SleepingCall { number, arguments, .. } = SleepingCall::read(thread)?;
        Some(Self::new(self.registers.with_call(number, arguments)))
    }

    pub(crate) fn request(&self) -> &Request {
        &self.request
    }

    /// Returns the syscall number, which is negative if the thread stopped outside a syscall.
    pub(crate) fn number(&self) -> c_long {
        self.registers.number()
    }

    pub(crate) fn name(&self) -> &'static str {
        name_of(self.number().cast_unsigned())
    }

    pub(crate) fn registers(&self) -> &Registers {
        &self.registers
    }

    /// Returns true if this is a 32-bit syscall, which uses different syscall numbers.
    pub(crate) fn is_foreign(&self, thread: pid_t) -> bool {
        self.registers.may_be_foreign() && ptrace::event_message(thread) == filter::FOREIGN as c_int
    }

    /// Skips the syscall and makes it return `result`. The thread must be stopped at syscall entry.
    pub(crate) fn skip(&self, thread: pid_t, result: i64) {
        self.registers.without_call().with_result(result).write(thread);
    }

    /// Restores the original arguments after a rewritten syscall has run, and sets the return value to `result`.
    pub(crate) fn finish(&self, thread: pid_t, result: i64) {
        interruption::finishing(self.registers, result).write(thread);
    }

    /// Rewinds the thread after a rewritten syscall has run, so that it reissues the original syscall.
    pub(crate) fn repeat(&self, thread: pid_t) {
        self.registers.rewound().write(thread);
    }

    /// Makes this `kill` or `rt_sigqueueinfo` syscall signal `process`. The thread must be stopped at syscall entry.
    pub(crate) fn redirect_signal(&self, thread: pid_t, process: pid_t) {
        self.with_first_arguments(&[process as u64]).write(thread);
    }

    /// Restricts this `close_range` syscall to `range`. The thread must be stopped at syscall entry.
    pub(crate) fn narrow_range(&self, thread: pid_t, range: &RangeInclusive<u32>) {
        assert_eq!(self.number(), libc::SYS_close_range, "only close_range takes a range");
        self.with_first_arguments(&[u64::from(*range.start()), u64::from(*range.end())]).write(thread);
    }

    fn with_first_arguments(&self, first: &[u64]) -> Registers {
        let mut arguments = self.registers.arguments();
        arguments[..first.len()].copy_from_slice(first);
        self.registers.with_call(self.number(), arguments)
    }
}
