//! Emulates the instructions that read the time stamp counter or hardware random numbers.

use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use libc::pid_t;

use super::registers::{RESULT_FLAGS, Registers};
use crate::linux::machine::host_files::position;
use crate::linux::random::Random;
use crate::linux::tracing::memory::{Address, Memory};

/// Simulated TSC ticks per nanosecond, corresponding to 3 GHz.
const TICKS_PER_NS: u64 = 3;

/// The opcode shared by RDRAND and RDSEED. The following ModR/M byte selects the instruction and the register.
const CODE: [u8; 2] = [0x0f, 0xc7];

/// The lowest ModR/M byte that encodes RDRAND or RDSEED.
const OPERAND_MIN: u8 = 0xf0;

/// The second byte of an opcode that is invalid on every CPU and that no compiler emits.
pub(crate) const INVALID: u8 = 0x0a;
/// The offset, from a candidate, of the byte that [`INVALID`] replaces.
pub(crate) const PATCHED_BYTE: u64 = 1;

/// The carry flag, which RDRAND and RDSEED set on success.
const CARRY: u64 = 1;

/// Emulates `rdtsc` or `rdtscp` for a thread that received `SIGSEGV`. Returns false if the signal had another cause.
pub(crate) fn answer_counter(thread: pid_t, read_ns: impl FnOnce(&Registers) -> u64) -> bool {
    let mut registers = Registers::read(thread);
    match Memory::of(thread).read_available(Address(registers.0.rip), 3)[..] {
        // rdtsc
        [0x0f, 0x31, ..] => registers.0.rip += 2,
        // rdtscp, which also returns the CPU number
        [0x0f, 0x01, 0xf9] => {
            registers.0.rip += 3;
            registers.0.rcx = 0;
        }
        _ => return false,
    }
    let counter = read_ns(&registers).wrapping_mul(TICKS_PER_NS);
    registers.0.rax = counter & u64::from(u32::MAX);
    registers.0.rdx = counter >> 32;
    registers.write(thread);
    true
}

/// Returns the offsets in `code` whose bytes look like RDRAND or RDSEED.
pub(crate) fn random_candidates(code: &[u8]) -> impl Iterator<Item = usize> {
    let next = |from: usize| Some(from + position(&code[from..], &CODE)?);
    let all = std::iter::successors(next(0), move |last| next(last + CODE.len()));
    all.filter(|at| code.get(at + CODE.len()).is_some_and(|operand| *operand >= OPERAND_MIN))
}

/// Returns true if disassembling `function` yields an RDRAND or RDSEED whose opcode is at the given offset.
pub(crate) fn is_random_instruction(function: &[u8], place: usize) -> bool {
    let mut instructions =
        Decoder::new(64, function, DecoderOptions::NONE).into_iter().take_while(|one| !one.is_invalid());
    instructions.find(|one| one.next_ip() > place as u64).is_some_and(|one| {
        matches!(one.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed) && one.next_ip() == place as u64 + 3
    })
}

/// Emulates a patched RDRAND or RDSEED for a thread that received `SIGILL`. Returns false if the signal had another
/// cause.
pub(crate) fn answer_random(thread: pid_t, random: &mut Random) -> bool {
    let mut registers = Registers::read(thread);
    let bytes = Memory::of(thread).read_available(Address(registers.0.rip), 5);
    // The 0x66 prefix selects 16-bit operands. REX selects 64-bit operands and the upper eight registers.
    let is_short = bytes.first() == Some(&0x66);
    let rex = bytes.get(usize::from(is_short)).copied().filter(|byte| byte & 0xf0 == 0x40);
    let prefixes = usize::from(is_short) + usize::from(rex.is_some());
    let Some([0x0f, INVALID, operand @ OPERAND_MIN..=u8::MAX, ..]) = bytes.get(prefixes..) else {
        return false;
    };
    let rex = rex.unwrap_or(0);
    let register = &mut *registers.by_encoding()[usize::from((rex & 1) << 3 | operand & 7)];
    *register = match (rex & 8 != 0, is_short) {
        (true, _) => random.next(),
        (false, true) => *register & !0xffff | random.next() & 0xffff,
        (false, false) => random.next() & 0xffff_ffff,
    };
    registers.0.eflags = registers.0.eflags & !RESULT_FLAGS | CARRY;
    registers.0.rip += prefixes as u64 + 3;
    registers.write(thread);
    true
}

#[cfg(test)]
mod tests {
    use super::{is_random_instruction, random_candidates};

    #[test]
    fn the_same_bytes_within_another_instruction_are_left_alone() {
        // mov eax, 0xf0c70f; rdrand rax; rdpid rax
        let code = [0xb8, 0x0f, 0xc7, 0xf0, 0, 0x48, 0x0f, 0xc7, 0xf0, 0xf3, 0x0f, 0xc7, 0xf8];
        let found: Vec<_> =
            random_candidates(&code).map(|place| (place, is_random_instruction(&code, place))).collect();
        assert_eq!(found, [(1, false), (6, true), (10, false)]);
    }
}
