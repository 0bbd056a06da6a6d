//! System calls: which of them stop a program, and what they ask for.
//!
//! One [`table`] gives every call of x86-64 a [class](classes). The kernel's [`filter`] is made from it, so most calls never reach
//! the tracer. When a thread stops, its registers are [decoded](decode) once into a [`Call`], whose [`Request`] has named and
//! typed arguments. Calls that do the same share a request: `rename` and `renameat2` both become a change of names.
//!
//! Only this module knows in which register an argument stands. So it also rewrites a call that blocks for its [`retries`], and
//! keeps the [`record`] of all calls.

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

use libc::{c_int, c_long, pid_t, user_regs_struct};

use super::tracing::ptrace;

use requests::Request;

/// The segment of code with 64 bits.
const CODE_SEGMENT: u64 = 0x33;
/// The length of the instruction `syscall`.
const INSTRUCTION_BYTES: u64 = 2;

/// A system call at which a thread has stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    registers: user_regs_struct,
    request: Request,
}

/// The registers from which a stack is unwound.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame {
    pub(crate) instruction: u64,
    pub(crate) stack_pointer: u64,
    pub(crate) frame_pointer: u64,
}

impl Call {
    /// Reads and decodes the call of a stopped thread.
    pub(crate) fn read(thread: pid_t) -> Self {
        Self::new(ptrace::registers(thread))
    }

    fn new(registers: user_regs_struct) -> Self {
        Self {
            registers,
            request: decode::request(registers.orig_rax.cast_signed(), arguments_of(&registers)),
        }
    }

    /// Returns the call in which a running thread sleeps, which has made this call before. Only its first three arguments are known.
    pub(crate) fn sleeping_after(&self, thread: pid_t) -> Option<Self> {
        let text = std::fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
        let (number, rest) = text.split_once(" 0x")?;
        let mut arguments = rest.split(" 0x").map_while(|argument| u64::from_str_radix(argument, 16).ok());
        Some(Self::new(user_regs_struct {
            orig_rax: number.parse().ok()?,
            rdi: arguments.next()?,
            rsi: arguments.next()?,
            rdx: arguments.next()?,
            ..self.registers
        }))
    }

    pub(crate) fn request(&self) -> &Request {
        &self.request
    }

    /// Returns the number of the call. It is negative if the thread has stopped outside of a call.
    pub(crate) fn number(&self) -> c_long {
        self.registers.orig_rax.cast_signed()
    }

    pub(crate) fn name(&self) -> &'static str {
        name_of(self.registers.orig_rax)
    }

    /// Returns the result of a call after which the thread has stopped.
    pub(crate) fn result(&self) -> i64 {
        self.registers.rax.cast_signed()
    }

    pub(crate) fn frame(&self) -> Frame {
        let user_regs_struct { rip, rsp, rbp, .. } = self.registers;
        Frame { instruction: rip, stack_pointer: rsp, frame_pointer: rbp }
    }

    /// Returns true if the call is one of 32-bit x86, whose number means another call.
    pub(crate) fn is_foreign(&self, thread: pid_t) -> bool {
        // The instruction `syscall` leaves the address behind it in a register. That saves the question to the kernel.
        let is_native = self.registers.cs == CODE_SEGMENT && self.registers.rcx == self.registers.rip;
        !is_native && ptrace::event_message(thread) == filter::FOREIGN as c_int
    }

    /// Lets the thread that stands before this call return from it with a result, without executing it.
    pub(crate) fn skip(&self, thread: pid_t, result: i64) {
        ptrace::skip_call(thread, &self.registers, result);
    }

    /// Lets a thread that has executed a rewritten form of this call see its own arguments again, and this result.
    pub(crate) fn finish(&self, thread: pid_t, result: i64) {
        ptrace::set_registers(thread, &user_regs_struct { rax: result.cast_unsigned(), ..self.registers });
    }

    /// Lets a thread that has executed a rewritten form of this call make the call again.
    pub(crate) fn repeat(&self, thread: pid_t) {
        let rip = self.registers.rip.wrapping_sub(INSTRUCTION_BYTES);
        ptrace::set_registers(
            thread,
            &user_regs_struct { rip, rax: self.registers.orig_rax, ..self.registers },
        );
    }

    /// Lets a thread that stands before this call of `close_range` close only these descriptors.
    pub(crate) fn narrow_range(&self, thread: pid_t, range: &RangeInclusive<u32>) {
        assert_eq!(self.number(), libc::SYS_close_range, "only this call has a range");
        let (rdi, rsi) = (u64::from(*range.start()), u64::from(*range.end()));
        ptrace::set_registers(thread, &user_regs_struct { rdi, rsi, ..self.registers });
    }
}

/// Returns the arguments of a call, in their order.
fn arguments_of(registers: &user_regs_struct) -> [u64; 6] {
    [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8, registers.r9]
}
