//! Breakpoints and single steps, and the instructions that matter in a spin loop.

use std::io;

use libc::pid_t;

use super::instructions::{INSTRUCTION_BYTES, Instruction};
use super::registers::Registers;
use crate::linux::arch::BREAKPOINTS_MAX;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace::{self, Stop};

/// The breakpoint instruction, `brk 0`.
pub(crate) const BREAKPOINT: [u8; 4] = 0xd420_0000_u32.to_le_bytes();
/// True if a thread that resumes at a hardware breakpoint hits it again.
pub(crate) const HITS_BREAKPOINT_AGAIN: bool = true;
/// The number of steps after which an interrupt has no more effect on a thread's registers. It can make an exclusive
/// store fail, which the thread then retries.
pub(crate) const STEPS_TO_SETTLE: usize = SEQUENCE_MAX;

/// The maximum number of instructions from an exclusive load to its store.
const SEQUENCE_MAX: usize = 16;

/// Replaces a stopped thread's hardware breakpoints. Each raises `SIGTRAP` before its instruction executes.
pub(crate) fn set_breakpoints(thread: pid_t, addresses: &[u64]) -> io::Result<()> {
    const NT_ARM_HW_BREAK: usize = 0x402;
    /// The control bits that select all four bytes of an instruction in user mode, and the one that enables a breakpoint.
    const CONTROL: u64 = 0xf << 5 | 2 << 1;
    const ENABLED: u64 = 1;
    assert!(addresses.len() <= BREAKPOINTS_MAX, "too many hardware breakpoints");
    let slots = (0..BREAKPOINTS_MAX)
        .flat_map(|slot| addresses.get(slot).map_or([0, CONTROL], |address| [*address, CONTROL | ENABLED]));
    // The first word describes the hardware, and is ignored.
    let bytes: Vec<u8> = [0].into_iter().chain(slots).flat_map(u64::to_ne_bytes).collect();
    ptrace::write_register_set(thread, NT_ARM_HW_BREAK, &bytes)
}

/// Returns the address for a hardware breakpoint in a loop whose instruction at `address` cannot be single-stepped.
pub(crate) fn breakpoint_near(address: u64) -> u64 {
    // Leaving a breakpoint takes a single step.
    address.wrapping_add(INSTRUCTION_BYTES)
}

/// Returns the address of the breakpoint instruction that has raised a thread's `SIGTRAP`, or `None` if the signal has
/// another cause.
pub(crate) fn executed_breakpoint(thread: pid_t) -> Option<u64> {
    (ptrace::signal_code(thread).ok()? == libc::TRAP_BRKPT).then(|| Registers::read(thread).instruction())
}

/// Does nothing, because a thread stays at the breakpoint instruction that it executes.
pub(crate) fn rewind_breakpoint(_thread: pid_t) {}

/// Returns false if an instruction would enter the kernel.
pub(crate) fn can_step(memory: Memory, address: u64) -> bool {
    !Instruction::read(memory, address).enters_kernel()
}

/// Single-steps the instruction at which a thread is stopped. Returns `Err` if a different stop occurs instead.
///
/// The instructions from an exclusive load to its store count as one. Any stop between them makes the store fail, so the
/// tracer performs it. This is atomic because no other thread runs.
pub(crate) fn step(thread: pid_t, address: u64) -> Result<(), Stop> {
    let Some((store_address, store)) = exclusive_store(Memory::of(thread), address) else {
        return ptrace::try_step(thread);
    };
    for _ in 0..SEQUENCE_MAX {
        ptrace::try_step(thread)?;
        let registers = Registers::read(thread);
        if registers.instruction() == store_address {
            return perform_store(thread, registers, store);
        }
        if !(address + INSTRUCTION_BYTES..store_address).contains(&registers.instruction()) {
            break;
        }
    }
    Ok(())
}

/// Finds the store that belongs to an exclusive load at `address`.
fn exclusive_store(memory: Memory, address: u64) -> Option<(u64, Instruction)> {
    let code = memory.read_available(Address(address), SEQUENCE_MAX as u64 * INSTRUCTION_BYTES);
    let mut sequence = (address..).step_by(INSTRUCTION_BYTES as usize).zip(Instruction::all_in(&code));
    sequence.next().filter(|(_, first)| first.is_exclusive_load())?;
    sequence.take_while(|(_, one)| !one.enters_kernel()).find(|(_, one)| one.is_exclusive_store())
}

fn perform_store(thread: pid_t, registers: Registers, store: Instruction) -> Result<(), Stop> {
    let [first, base, second, status] = [0, 5, 10, 16].map(|bit| store.register(bit));
    let sources = [first].into_iter().chain(store.is_exclusive_pair().then_some(second));
    let bytes: Vec<u8> = sources
        .flat_map(|source| registers.operand(source).to_le_bytes().into_iter().take(store.access_bytes()))
        .collect();
    if Memory::of(thread).write(Address(registers.words[base]), &bytes).is_err() {
        // Let the CPU report the bad address.
        return ptrace::try_step(thread);
    }
    registers.after_writing(status, 0).write(thread);
    Ok(())
}

/// Returns true if an instruction is or begins an atomic read-modify-write operation.
pub(crate) fn is_atomic(memory: Memory, address: u64) -> bool {
    Instruction::read(memory, address).is_atomic()
}

/// Returns true if `code` contains an instruction that marks a busy wait.
pub(crate) fn has_spin_hint(code: &[u8]) -> bool {
    Instruction::all_in(code).any(Instruction::is_spin_hint)
}
