//! Decodes the few A64 instructions that the tracer must recognize.

use crate::linux::tracing::memory::{Address, Memory};

pub(super) const INSTRUCTION_BYTES: u64 = 4;

const NOP: u32 = 0xd503_201f;
const YIELD: u32 = 0xd503_203f;
const ISB: u32 = 0xd503_3fdf;

/// The encoding of an instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Instruction(pub(super) u32);

impl Instruction {
    /// Reads an instruction from a tracee. Unreadable memory yields an undefined one.
    pub(super) fn read(memory: Memory, address: u64) -> Self {
        Self(memory.read_u32(Address(address)).unwrap_or(0))
    }

    pub(super) fn all_in(code: &[u8]) -> impl Iterator<Item = Self> {
        code.as_chunks().0.iter().map(|bytes| Self(u32::from_le_bytes(*bytes)))
    }

    /// Returns the register number in the five bits that start at `bit`.
    pub(super) fn register(self, bit: u32) -> usize {
        (self.0 >> bit & 0x1f) as usize
    }

    /// Returns the encoding without its destination register.
    pub(super) fn without_destination(self) -> u32 {
        self.0 & !0x1f
    }

    /// Returns the byte offset in the signed field of `width` bits that starts at `bit`.
    fn offset(self, bit: u32, width: u32) -> i64 {
        i64::from((self.0 << (32 - bit - width)).cast_signed() >> (32 - width)) * INSTRUCTION_BYTES as i64
    }

    /// Returns the distance to the target of a direct branch that is not a call.
    pub(super) fn branch_offset(self) -> Option<i64> {
        match self.0 >> 24 {
            // b
            0x14..=0x17 => Some(self.offset(0, 26)),
            // b.cond, cbz, cbnz
            0x54 | 0x34 | 0x35 | 0xb4 | 0xb5 => Some(self.offset(5, 19)),
            // tbz, tbnz
            0x36 | 0x37 | 0xb6 | 0xb7 => Some(self.offset(5, 14)),
            _ => None,
        }
    }

    /// Returns true for `br` and `ret`, with or without pointer authentication.
    pub(super) fn is_indirect_jump(self) -> bool {
        self.0 & 0xfebf_0000 == 0xd61f_0000
    }

    /// Returns the distance to the constant that a PC-relative load reads.
    pub(super) fn literal_offset(self) -> Option<i64> {
        (self.0 & 0x3b00_0000 == 0x1800_0000).then(|| self.offset(5, 19))
    }

    /// Returns the distance to the address that an `adr` computes.
    pub(super) fn address_offset(self) -> Option<i64> {
        (self.0 & 0x9f00_0000 == 0x1000_0000).then(|| self.offset(5, 19) + i64::from(self.0 >> 29 & 3))
    }

    /// Returns true for `svc`, `brk` and the other instructions that exist to raise an exception.
    pub(super) fn enters_kernel(self) -> bool {
        self.0 >> 24 == 0xd4
    }

    pub(super) fn is_padding(self) -> bool {
        matches!(self.0, 0 | NOP)
    }

    /// Returns true for the instructions with which programs mark a busy wait.
    pub(super) fn is_spin_hint(self) -> bool {
        matches!(self.0, YIELD | ISB)
    }

    /// Returns true for an exclusive load or store of two registers.
    pub(super) fn is_exclusive_pair(self) -> bool {
        self.0 & 0xbfa0_0000 == 0x8820_0000
    }

    fn is_exclusive(self) -> bool {
        self.0 & 0x3fa0_0000 == 0x0800_0000 || self.is_exclusive_pair()
    }

    pub(super) fn is_exclusive_load(self) -> bool {
        self.is_exclusive() && self.0 & 1 << 22 != 0
    }

    pub(super) fn is_exclusive_store(self) -> bool {
        self.is_exclusive() && !self.is_exclusive_load()
    }

    /// Returns the number of bytes that an exclusive load or store transfers per register.
    pub(super) fn access_bytes(self) -> usize {
        1 << (self.0 >> 30)
    }

    /// Returns true for an atomic read-modify-write instruction, or for the start of an equivalent sequence.
    pub(super) fn is_atomic(self) -> bool {
        let is_compare_and_swap = self.0 & 0x3fa0_7c00 == 0x08a0_7c00 || self.0 & 0xbfa0_7c00 == 0x0820_7c00;
        let is_arithmetic = self.0 & 0x3f20_8c00 == 0x3820_0000;
        let is_swap = self.0 & 0x3f20_fc00 == 0x3820_8000;
        self.is_exclusive_load() || is_compare_and_swap || is_arithmetic || is_swap
    }
}

/// Returns the machine code that the assembler produces for these lines.
#[cfg(test)]
macro_rules! assemble {
    ($($line:literal),* $(,)?) => {{
        let (start, end): (*const u8, *const u8);
        // SAFETY: the lines are skipped, and the two labels enclose them.
        unsafe {
            std::arch::asm!(
                ".arch armv8.5-a+rng", "adr {}, 98f", "adr {}, 99f", "b 99f", "98:", $($line,)* "99:",
                out(reg) start, out(reg) end,
            );
            std::slice::from_raw_parts(start, end.offset_from_unsigned(start))
        }
    }};
}
#[cfg(test)]
pub(super) use assemble;

#[cfg(test)]
mod tests {
    use super::Instruction;

    #[test]
    fn atomic_instructions_are_told_from_ordered_loads_and_stores() {
        let atomic = assemble!(
            "ldaxrb w0, [x1]",
            "ldxp x0, x1, [x2]",
            "casal w0, w1, [x2]",
            "casp x0, x1, x2, x3, [x4]",
            "ldaddal x0, x1, [x2]",
            "swpa w0, w1, [x2]"
        );
        let other = assemble!(
            "ldar x0, [x1]",
            "ldapr x0, [x1]",
            "stlr w0, [x1]",
            "stlxr w0, x1, [x2]",
            "ldr x0, [x1, x2]"
        );
        assert!(Instruction::all_in(atomic).all(Instruction::is_atomic));
        assert!(!Instruction::all_in(other).any(Instruction::is_atomic));
        let stores = |code| Instruction::all_in(code).filter(|one| one.is_exclusive_store()).count();
        assert_eq!([atomic, other].map(stores), [0, 1]);
    }

    #[test]
    fn branches_lead_in_both_directions() {
        let code = assemble!("2: b 3f", "b.ne 2b", "cbz x0, 2b", "tbnz x0, 40, 2b", "3: bl 2b");
        let offsets: Vec<_> = Instruction::all_in(code).map(Instruction::branch_offset).collect();
        assert_eq!(offsets, [Some(16), Some(-4), Some(-8), Some(-12), None]);
    }
}
