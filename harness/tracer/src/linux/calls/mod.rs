//! System call interception and decoding.
//!
//! A single [`table`] assigns every x86-64 syscall a [class](classes). The seccomp [`filter`] is generated from it, so
//! most syscalls never reach the tracer. When a thread stops, its registers are [decoded](decode) once into a [`Call`],
//! whose [`Request`] has named, typed arguments. Equivalent syscalls, such as `rename` and `renameat2`, decode to the
//! same request.
//!
//! Only this module knows which register holds which argument, so it also rewrites blocking syscalls for [`retries`]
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

use libc::{c_int, c_long, pid_t, user_regs_struct};

use super::tracing::ptrace;

use requests::Request;

/// The 64-bit user code segment selector.
const USER_CS: u64 = 0x33;
/// The length of the `syscall` instruction.
const INSTRUCTION_BYTES: u64 = 2;

/// A system call at which a thread has stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    registers: user_regs_struct,
    request: Request,
}

/// The register values needed to unwind a stack.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame {
    pub(crate) instruction: u64,
    pub(crate) stack_pointer: u64,
    pub(crate) frame_pointer: u64,
}

impl Call {
    /// Reads and decodes the current syscall of a stopped thread.
    pub(crate) fn read(thread: pid_t) -> Self {
        Self::new(ptrace::registers(thread))
    }

    fn new(registers: user_regs_struct) -> Self {
        Self {
            registers,
            request: decode::request(registers.orig_rax.cast_signed(), arguments_of(&registers)),
        }
    }

    /// Returns the syscall that a thread is blocked in after being resumed from this one. Only its first three
    /// arguments are available.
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

    /// Returns the syscall number, which is negative if the thread stopped outside a syscall.
    pub(crate) fn number(&self) -> c_long {
        self.registers.orig_rax.cast_signed()
    }

    pub(crate) fn name(&self) -> &'static str {
        name_of(self.registers.orig_rax)
    }

    /// Returns the syscall's return value. The thread must be stopped at syscall exit.
    pub(crate) fn result(&self) -> i64 {
        self.registers.rax.cast_signed()
    }

    pub(crate) fn frame(&self) -> Frame {
        let user_regs_struct { rip, rsp, rbp, .. } = self.registers;
        Frame { instruction: rip, stack_pointer: rsp, frame_pointer: rbp }
    }

    /// Returns true if this is a 32-bit x86 syscall, which uses different syscall numbers.
    pub(crate) fn is_foreign(&self, thread: pid_t) -> bool {
        // `syscall` leaves its return address in `rcx`. Checking that first avoids a ptrace request.
        let is_native = self.registers.cs == USER_CS && self.registers.rcx == self.registers.rip;
        !is_native && ptrace::event_message(thread) == filter::FOREIGN as c_int
    }

    /// Skips the syscall and makes it return `result`. The thread must be stopped at syscall entry.
    pub(crate) fn skip(&self, thread: pid_t, result: i64) {
        ptrace::skip_call(thread, &self.registers, result);
    }

    /// Restores the original arguments after a rewritten syscall has run, and sets the return value to `result`.
    pub(crate) fn finish(&self, thread: pid_t, result: i64) {
        ptrace::set_registers(thread, &user_regs_struct { rax: result.cast_unsigned(), ..self.registers });
    }

    /// Rewinds the thread after a rewritten syscall has run, so that it reissues the original syscall.
    pub(crate) fn repeat(&self, thread: pid_t) {
        let rip = self.registers.rip.wrapping_sub(INSTRUCTION_BYTES);
        ptrace::set_registers(
            thread,
            &user_regs_struct { rip, rax: self.registers.orig_rax, ..self.registers },
        );
    }

    /// Makes this `kill` or `rt_sigqueueinfo` syscall signal `process`. The thread must be stopped at syscall entry.
    pub(crate) fn redirect_signal(&self, thread: pid_t, process: pid_t) {
        ptrace::set_registers(thread, &user_regs_struct { rdi: process as u64, ..self.registers });
    }

    /// Restricts this `close_range` syscall to `range`. The thread must be stopped at syscall entry.
    pub(crate) fn narrow_range(&self, thread: pid_t, range: &RangeInclusive<u32>) {
        assert_eq!(self.number(), libc::SYS_close_range, "only close_range takes a range");
        let (rdi, rsi) = (u64::from(*range.start()), u64::from(*range.end()));
        ptrace::set_registers(thread, &user_regs_struct { rdi, rsi, ..self.registers });
    }
}

/// Returns the six syscall arguments in order.
fn arguments_of(registers: &user_regs_struct) -> [u64; 6] {
    [registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8, registers.r9]
}
