//! A stopped thread's registers, and the calling convention of syscalls.

use std::io;

use framehop::x86_64::UnwindRegsX86_64;
use libc::{c_long, pid_t, user_regs_struct};

use crate::linux::tracing::ptrace::{self, request};

/// The `syscall` instruction.
pub(crate) const SYSCALL: [u8; 2] = [0x0f, 0x05];
/// The 64-bit user code segment selector.
const USER_CS: u64 = 0x33;
/// The arithmetic status bits in EFLAGS.
pub(super) const RESULT_FLAGS: u64 = 0x8d5;
const NT_X86_XSTATE: usize = 0x202;

/// A thread's general-purpose registers, and the number of the syscall that it is in.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Registers(pub(super) user_regs_struct);

impl Registers {
    /// Returns a stopped thread's registers, or zeros if the thread is gone.
    pub(crate) fn read(thread: pid_t) -> Self {
        // SAFETY: the struct contains only integers, so all zeros is valid.
        let mut registers: user_regs_struct = unsafe { std::mem::zeroed() };
        // SAFETY: the kernel writes one `user_regs_struct`.
        let _ = unsafe { request(libc::PTRACE_GETREGS, thread, 0, &raw mut registers as usize) };
        Self(registers)
    }

    pub(crate) fn write(&self, thread: pid_t) {
        // SAFETY: the kernel reads one `user_regs_struct`.
        let _ = unsafe { request(libc::PTRACE_SETREGS, thread, 0, &raw const self.0 as usize) };
    }

    pub(crate) fn instruction(&self) -> u64 {
        self.0.rip
    }

    pub(crate) fn stack_pointer(&self) -> u64 {
        self.0.rsp
    }

    /// Returns the return address of a leaf function, if calls leave it in a register.
    pub(crate) fn link(&self) -> Option<u64> {
        None
    }

    /// Returns the condition flags.
    pub(crate) fn flags(&self) -> u64 {
        self.0.eflags & RESULT_FLAGS
    }

    pub(crate) fn general(mut self) -> impl Iterator<Item = u64> {
        self.by_encoding().map(|register| *register).into_iter()
    }

    /// Returns the general-purpose registers in the order of their encodings.
    pub(super) fn by_encoding(&mut self) -> [&mut u64; 16] {
        let user_regs_struct {
            rax,
            rcx,
            rdx,
            rbx,
            rsp,
            rbp,
            rsi,
            rdi,
            r8,
            r9,
            r10,
            r11,
            r12,
            r13,
            r14,
            r15,
            ..
        } = &mut self.0;
        [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15]
    }

    pub(crate) fn for_unwinding(&self) -> UnwindRegsX86_64 {
        UnwindRegsX86_64::new(self.0.rip, self.0.rsp, self.0.rbp)
    }

    /// Returns the syscall number, which is negative outside a syscall.
    pub(crate) fn number(&self) -> c_long {
        self.0.orig_rax.cast_signed()
    }

    /// Returns the arguments at syscall entry.
    pub(crate) fn arguments(&self) -> [u64; 6] {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9]
    }

    /// Returns the return value at syscall exit.
    pub(crate) fn result(&self) -> i64 {
        self.0.rax.cast_signed()
    }

    /// Returns false if the syscall certainly uses the 64-bit ABI.
    pub(crate) fn may_be_foreign(&self) -> bool {
        // `syscall` leaves its return address in `rcx`.
        self.0.cs != USER_CS || self.0.rcx != self.0.rip
    }

    /// Replaces the syscall that the thread is entering.
    pub(crate) fn with_call(self, number: c_long, [rdi, rsi, rdx, r10, r8, r9]: [u64; 6]) -> Self {
        Self(user_regs_struct { orig_rax: number.cast_unsigned(), rdi, rsi, rdx, r10, r8, r9, ..self.0 })
    }

    /// Sets the syscall that the next `syscall` instruction makes.
    pub(crate) fn before_call(self, number: c_long, arguments: [u64; 6]) -> Self {
        self.with_call(-1, arguments).with_result(number)
    }

    /// Keeps the kernel from executing or restarting the syscall.
    pub(crate) fn without_call(self) -> Self {
        Self(user_regs_struct { orig_rax: u64::MAX, ..self.0 })
    }

    pub(crate) fn with_result(self, result: i64) -> Self {
        Self(user_regs_struct { rax: result.cast_unsigned(), ..self.0 })
    }

    /// Converts the registers at syscall entry into those that execute the same syscall again.
    pub(crate) fn rewound(self) -> Self {
        let rip = self.0.rip.wrapping_sub(SYSCALL.len() as u64);
        Self(user_regs_struct { rip, rax: self.0.orig_rax, ..self.0 })
    }
}

/// Returns the address of a stopped thread's thread-local storage.
pub(crate) fn thread_pointer(thread: pid_t) -> u64 {
    Registers::read(thread).0.fs_base
}

/// Returns a stopped thread's XMM registers, or zeros if the thread is gone.
pub(crate) fn vector_registers(thread: pid_t) -> [u32; 64] {
    // SAFETY: the struct contains only integers, so all zeros is valid.
    let mut registers: libc::user_fpregs_struct = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes one `user_fpregs_struct`.
    let _ = unsafe { request(libc::PTRACE_GETFPREGS, thread, 0, &raw mut registers as usize) };
    registers.xmm_space
}

/// The registers that [`Registers`] omits: the XSAVE area.
#[derive(Clone)]
pub(crate) struct ExtendedState(Vec<u8>);

impl ExtendedState {
    pub(crate) fn read(thread: pid_t) -> io::Result<Self> {
        ptrace::register_set(thread, NT_X86_XSTATE).map(Self)
    }

    pub(crate) fn write(&self, thread: pid_t) -> io::Result<()> {
        ptrace::write_register_set(thread, NT_X86_XSTATE, &self.0)
    }
}
