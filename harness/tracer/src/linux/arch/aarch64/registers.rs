//! A stopped thread's registers, and the calling convention of syscalls.
//!
//! The result of a syscall overwrites its first argument. At syscall-entry and syscall-exit stops, but not at seccomp
//! stops, the kernel shows the kind of stop in `x7` and ignores writes to it.

use std::io;

use framehop::aarch64::UnwindRegsAarch64;
use libc::{c_int, c_long, pid_t};

use super::instructions::INSTRUCTION_BYTES;
use crate::linux::tracing::ptrace;

/// The instruction `svc 0`.
pub(crate) const SYSCALL: [u8; 4] = 0xd400_0001_u32.to_le_bytes();

/// The indexes of some registers. They follow `x0` to `x28`, except for the one that selects a syscall.
const CALL_NUMBER: usize = 8;
const FP: usize = 29;
pub(super) const LR: usize = 30;
const SP: usize = 31;
const PC: usize = 32;
pub(super) const PSTATE: usize = 33;
const WORDS: usize = 34;
/// The encoding that selects the zero register for data, and the stack pointer for an address.
const ZERO: usize = 31;
/// The condition flags in PSTATE.
pub(super) const NZCV: u64 = 0xf << 28;

const NT_PRSTATUS: usize = 1;
const NT_PRFPREG: usize = 2;
const NT_ARM_TLS: usize = 0x401;
const NT_ARM_SYSTEM_CALL: usize = 0x404;
const NT_ARM_SVE: usize = 0x405;

/// A thread's general-purpose registers, and the number of the syscall that it is in.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Registers {
    pub(super) words: [u64; WORDS],
    /// The kernel's own copy of the syscall number. It ignores `x8` once the syscall has begun.
    number: c_int,
}

impl Registers {
    /// Returns a stopped thread's registers, or zeros if the thread is gone.
    pub(crate) fn read(thread: pid_t) -> Self {
        let (mut words, mut number) = ([[0; 8]; WORDS], [0; 4]);
        let _ = ptrace::read_register_set(thread, NT_PRSTATUS, words.as_flattened_mut());
        let _ = ptrace::read_register_set(thread, NT_ARM_SYSTEM_CALL, &mut number);
        Self { words: words.map(u64::from_ne_bytes), number: c_int::from_ne_bytes(number) }
    }

    pub(crate) fn write(&self, thread: pid_t) {
        let _ =
            ptrace::write_register_set(thread, NT_PRSTATUS, self.words.map(u64::to_ne_bytes).as_flattened());
        let _ = ptrace::write_register_set(thread, NT_ARM_SYSTEM_CALL, &self.number.to_ne_bytes());
    }

    pub(crate) fn instruction(&self) -> u64 {
        self.words[PC]
    }

    pub(crate) fn stack_pointer(&self) -> u64 {
        self.words[SP]
    }

    /// Returns the return address of a leaf function, if calls leave it in a register.
    pub(crate) fn link(&self) -> Option<u64> {
        Some(self.words[LR])
    }

    /// Returns the condition flags.
    pub(crate) fn flags(&self) -> u64 {
        self.words[PSTATE] & NZCV
    }

    pub(crate) fn general(self) -> impl Iterator<Item = u64> {
        self.words.into_iter().take(PC)
    }

    pub(crate) fn for_unwinding(&self) -> UnwindRegsAarch64 {
        UnwindRegsAarch64::new(self.words[LR], self.words[SP], self.words[FP])
    }

    /// Returns the value of an instruction's data operand.
    pub(super) fn operand(&self, encoding: usize) -> u64 {
        if encoding == ZERO { 0 } else { self.words[encoding] }
    }

    /// Completes an emulated instruction that writes `value` to the register with this encoding.
    pub(super) fn after_writing(mut self, encoding: usize, value: u64) -> Self {
        if encoding != ZERO {
            self.words[encoding] = value;
        }
        self.at(self.instruction().wrapping_add(INSTRUCTION_BYTES))
    }

    pub(super) fn at(mut self, instruction: u64) -> Self {
        self.words[PC] = instruction;
        self
    }

    /// Returns the syscall number, which is negative outside a syscall.
    pub(crate) fn number(&self) -> c_long {
        self.number.into()
    }

    /// Returns the arguments at syscall entry.
    pub(crate) fn arguments(&self) -> [u64; 6] {
        let [a, b, c, d, e, f, ..] = self.words;
        [a, b, c, d, e, f]
    }

    /// Returns the return value at syscall exit.
    pub(crate) fn result(&self) -> i64 {
        self.words[0].cast_signed()
    }

    /// Returns false, because a 64-bit process cannot make 32-bit syscalls.
    pub(crate) fn may_be_foreign(&self) -> bool {
        false
    }

    /// Replaces the syscall that the thread is entering.
    pub(crate) fn with_call(mut self, number: c_long, arguments: [u64; 6]) -> Self {
        self.words[..arguments.len()].copy_from_slice(&arguments);
        self.words[CALL_NUMBER] = number.cast_unsigned();
        Self { number: number as c_int, ..self }
    }

    /// Sets the syscall that the next `svc` instruction makes.
    pub(crate) fn before_call(self, number: c_long, arguments: [u64; 6]) -> Self {
        self.with_call(number, arguments).without_call()
    }

    /// Keeps the kernel from executing the syscall.
    pub(crate) fn without_call(self) -> Self {
        Self { number: -1, ..self }
    }

    pub(crate) fn with_result(mut self, result: i64) -> Self {
        self.words[0] = result.cast_unsigned();
        self
    }

    /// Converts the registers at syscall entry into those that execute the same syscall again.
    pub(crate) fn rewound(self) -> Self {
        self.at(self.instruction().wrapping_sub(INSTRUCTION_BYTES))
    }
}

/// Returns the address of a stopped thread's thread-local storage.
pub(crate) fn thread_pointer(thread: pid_t) -> u64 {
    let mut pointer = [0; 8];
    let _ = ptrace::read_register_set(thread, NT_ARM_TLS, &mut pointer);
    u64::from_ne_bytes(pointer)
}

/// Returns a stopped thread's SIMD registers, or nothing if the thread is gone.
pub(crate) fn vector_registers(thread: pid_t) -> Vec<u8> {
    ptrace::register_set(thread, NT_PRFPREG).unwrap_or_default()
}

/// The registers that [`Registers`] omits: the thread pointer and the vector registers, each with its ELF note type.
#[derive(Clone)]
pub(crate) struct ExtendedState([(usize, Vec<u8>); 2]);

impl ExtendedState {
    pub(crate) fn read(thread: pid_t) -> io::Result<Self> {
        let read = |kind| ptrace::register_set(thread, kind).map(|bytes| (kind, bytes));
        // If the CPU has SVE registers, they contain the SIMD registers.
        Ok(Self([read(NT_ARM_TLS)?, read(NT_ARM_SVE).or_else(|_| read(NT_PRFPREG))?]))
    }

    pub(crate) fn write(&self, thread: pid_t) -> io::Result<()> {
        self.0.iter().try_for_each(|(kind, bytes)| ptrace::write_register_set(thread, *kind, bytes))
    }
}
