//! Emulates the instructions that read the virtual counter or hardware random numbers.

use libc::pid_t;

use super::instructions::{INSTRUCTION_BYTES, Instruction};
use super::registers::{NZCV, PSTATE, Registers};
use crate::linux::machine::host_files::position;
use crate::linux::random::Random;
use crate::linux::tracing::memory::Memory;

/// The `mrs` instructions that read these system registers into `x0`.
const CNTFRQ: u32 = 0xd53b_e000;
const CNTVCT: u32 = 0xd53b_e040;
const CNTVCTSS: u32 = 0xd53b_e0c0;
const RNDR: u32 = 0xd53b_2400;
const RNDRRS: u32 = 0xd53b_2420;

/// The frequency of the simulated counter, which counts nanoseconds.
const COUNTER_HZ: u64 = 1_000_000_000;

/// The highest byte of a reserved encoding, which no compiler emits.
pub(crate) const INVALID: u8 = 0;
/// The offset, from a candidate, of the byte that [`INVALID`] replaces.
pub(crate) const PATCHED_BYTE: u64 = 3;

/// Emulates a read of the counter or its frequency for a thread that received `SIGSEGV`. Returns false if the signal had
/// another cause.
pub(crate) fn answer_counter(thread: pid_t, read_ns: impl FnOnce(&Registers) -> u64) -> bool {
    let registers = Registers::read(thread);
    let instruction = Instruction::read(Memory::of(thread), registers.instruction());
    let value = match instruction.without_destination() {
        CNTVCT | CNTVCTSS => read_ns(&registers),
        CNTFRQ => COUNTER_HZ,
        _ => return false,
    };
    registers.after_writing(instruction.register(0), value).write(thread);
    true
}

/// Returns the offsets in `code` whose bytes look like a read of RNDR or RNDRRS.
pub(crate) fn random_candidates(code: &[u8]) -> impl Iterator<Item = usize> {
    // Only the first byte varies.
    let next = |from: usize| Some(from + position(code.get(from + 1..)?, &RNDR.to_le_bytes()[1..])?);
    std::iter::successors(next(0), move |last| next(last + 1))
}

/// Returns true if `function` reads RNDR or RNDRRS at the given offset.
pub(crate) fn is_random_instruction(function: &[u8], place: usize) -> bool {
    let instruction = Instruction::all_in(&function[place..]).next();
    place.is_multiple_of(INSTRUCTION_BYTES as usize)
        && matches!(instruction.map(Instruction::without_destination), Some(RNDR | RNDRRS))
}

/// Emulates a patched read of RNDR or RNDRRS for a thread that received `SIGILL`. Returns false if the signal had another
/// cause.
pub(crate) fn answer_random(thread: pid_t, random: &mut Random) -> bool {
    let mut registers = Registers::read(thread);
    let instruction = Instruction::read(Memory::of(thread), registers.instruction());
    let patched = [RNDR, RNDRRS].map(|original| original & 0x00ff_ffff);
    if !patched.contains(&instruction.without_destination()) {
        return false;
    }
    // Cleared flags report success.
    registers.words[PSTATE] &= !NZCV;
    registers.after_writing(instruction.register(0), random.next()).write(thread);
    true
}

#[cfg(test)]
mod tests {
    use super::super::instructions::assemble;
    use super::{is_random_instruction, random_candidates};

    #[test]
    fn other_system_registers_and_misaligned_bytes_are_left_alone() {
        let code =
            assemble!("mrs x3, rndr", "mrs x0, s3_3_c2_c4_2", ".word 0x24000000, 0xd53b", "mrs x30, rndrrs");
        let found: Vec<_> =
            random_candidates(code).map(|place| (place, is_random_instruction(code, place))).collect();
        assert_eq!(found, [(0, true), (4, false), (10, false), (16, true)]);
    }
}
