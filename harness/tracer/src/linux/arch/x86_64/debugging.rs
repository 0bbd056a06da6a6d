//! Breakpoints and single steps, and the instructions that matter in a spin loop.

use std::io;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};
use libc::pid_t;

use super::registers::Registers;
use crate::linux::arch::BREAKPOINTS_MAX;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace::{self, Stop, request};

/// The breakpoint instruction, `int3`.
pub(crate) const BREAKPOINT: [u8; 1] = [0xcc];
/// True if a thread that resumes at a hardware breakpoint hits it again.
pub(crate) const HITS_BREAKPOINT_AGAIN: bool = false;
/// The number of steps after which an interrupt has no more effect on a thread's registers.
pub(crate) const STEPS_TO_SETTLE: usize = 0;

const INSTRUCTION_BYTES_MAX: u64 = 15;
const PAUSE: [u8; 2] = [0xf3, 0x90];

/// Replaces a stopped thread's hardware breakpoints. Each raises `SIGTRAP` before its instruction executes.
pub(crate) fn set_breakpoints(thread: pid_t, addresses: &[u64]) -> io::Result<()> {
    /// The debug control register, DR7, which has two enable bits for each of DR0 to DR3.
    const DR7: usize = 7;
    assert!(addresses.len() <= BREAKPOINTS_MAX, "too many hardware breakpoints");
    let set = |register: usize, value: u64| {
        let place = std::mem::offset_of!(libc::user, u_debugreg) + 8 * register;
        // SAFETY: both arguments are plain integers.
        unsafe { request(libc::PTRACE_POKEUSER, thread, place, value as usize) }
    };
    addresses.iter().enumerate().try_for_each(|(register, address)| set(register, *address))?;
    set(DR7, (0..addresses.len()).map(|register| 1 << (2 * register)).sum())
}

/// Returns the address for a hardware breakpoint in a loop whose instruction at `address` cannot be single-stepped.
pub(crate) fn breakpoint_near(address: u64) -> u64 {
    address
}

/// Returns the address of the breakpoint instruction that has raised a thread's `SIGTRAP`, or `None` if the signal has
/// another cause.
pub(crate) fn executed_breakpoint(thread: pid_t) -> Option<u64> {
    (ptrace::signal_code(thread).ok()? == libc::SI_KERNEL)
        .then(|| Registers::read(thread).0.rip.wrapping_sub(1))
}

/// Moves a thread back to the breakpoint instruction that it has just executed.
pub(crate) fn rewind_breakpoint(thread: pid_t) {
    /// Keeps a hardware breakpoint at the same address from firing a second time.
    const RESUME_FLAG: u64 = 1 << 16;
    let mut registers = Registers::read(thread);
    registers.0.rip = registers.0.rip.wrapping_sub(1);
    registers.0.eflags |= RESUME_FLAG;
    registers.write(thread);
}

/// Returns false if an instruction reads or writes the trap flag, or would enter the kernel.
///
/// After a single step that writes the flag, Linux treats the flag as the program's own. It then leaves the flag set when
/// the thread resumes, and the program dies from `SIGTRAP`.
pub(crate) fn can_step(memory: Memory, address: u64) -> bool {
    use Mnemonic::{Int, Int1, Int3, Iret, Iretd, Iretq, Popf, Popfq, Pushf, Pushfq, Syscall, Sysenter};
    let mnemonic = decode(memory, address).mnemonic();
    let uses_trap_flag = matches!(mnemonic, Pushf | Pushfq | Popf | Popfq | Iret | Iretd | Iretq);
    let enters_kernel = matches!(mnemonic, Syscall | Sysenter | Int | Int1 | Int3);
    !uses_trap_flag && !enters_kernel
}

/// Single-steps the instruction at which a thread is stopped. Returns `Err` if a different stop occurs instead.
pub(crate) fn step(thread: pid_t, _address: u64) -> Result<(), Stop> {
    ptrace::try_step(thread)
}

/// Returns true if an instruction is an atomic read-modify-write operation.
pub(crate) fn is_atomic(memory: Memory, address: u64) -> bool {
    let instruction = decode(memory, address);
    instruction.has_lock_prefix()
        || instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory
}

fn decode(memory: Memory, address: u64) -> Instruction {
    let code = memory.read_available(Address(address), INSTRUCTION_BYTES_MAX);
    Decoder::new(64, &code, DecoderOptions::NONE).decode()
}

/// Returns true if `code` appears to contain the instruction that marks a busy wait.
pub(crate) fn has_spin_hint(code: &[u8]) -> bool {
    code.windows(PAUSE.len()).any(|bytes| bytes == PAUSE)
}
