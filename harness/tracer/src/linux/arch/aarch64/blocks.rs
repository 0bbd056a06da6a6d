//! Splits a function's A64 machine code into basic blocks.

use std::collections::BTreeSet;
use std::ops::Range;

use super::instructions::{INSTRUCTION_BYTES, Instruction};

/// Returns the basic blocks of the function whose `code` is at `start`. The first one begins at `start`, and the others
/// omit their padding. A breakpoint would corrupt data, so no block begins where the function may keep a constant.
pub(crate) fn split(code: &[u8], start: u64) -> Option<Vec<Range<u64>>> {
    let mut end = start + code.len() as u64;
    let (mut instructions, mut leaders, mut pointed_at) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for (address, instruction) in (start..).step_by(INSTRUCTION_BYTES as usize).zip(Instruction::all_in(code))
    {
        if address >= end {
            break;
        }
        let (next, target) = (address + INSTRUCTION_BYTES, |offset| address.wrapping_add_signed(offset));
        if let Some(branch) = instruction.branch_offset().map(target) {
            leaders.extend([branch, next]);
        } else if instruction.is_indirect_jump() {
            leaders.insert(next);
        }
        // Compilers put constants after the code that loads them.
        match instruction.literal_offset().map(target) {
            Some(literal) if literal > address => end = end.min(literal),
            Some(literal) if literal >= start => return None,
            _ => {}
        }
        pointed_at.extend(instruction.address_offset().map(target));
        instructions.push((address, instruction));
    }
    // Busy waits are recognized by their hint, so it must stay visible.
    let is_skipped = |one: Instruction| one.is_padding() || one.is_spin_hint() || one.enters_kernel();
    let blocks = instructions.chunk_by(|_, (next, _)| !leaders.contains(next)).filter_map(|block| {
        let (first, _) = block.iter().find(|(address, one)| *address == start || !is_skipped(*one))?;
        Some(*first..block.last()?.0 + INSTRUCTION_BYTES)
    });
    Some(blocks.filter(|block| block.start == start || !pointed_at.contains(&block.start)).collect())
}

#[cfg(test)]
mod tests {
    use super::super::instructions::assemble;
    use super::split;

    #[test]
    fn blocks_begin_at_branch_targets_and_after_branches() {
        let code = assemble!("blr x1", "cbz w0, 2f", "retaa", "nop", "2: add w0, w0, 1", "ret", "brk 1000");
        assert_eq!(split(code, 100), Some(vec![100..108, 108..112, 116..124]));
    }

    #[test]
    fn no_block_begins_at_a_constant() {
        let loaded = assemble!("cbz w0, 3f", "3: ldr w0, 2f", "ret", "2: .word 0x17ffffff, 7");
        let pointed_at = assemble!("cbz w0, 3f", "3: adr x0, 2f", "ret", "2: .word 7");
        for code in [loaded, pointed_at] {
            assert_eq!(split(code, 0), Some(vec![0..4, 4..12]));
        }
    }
}
