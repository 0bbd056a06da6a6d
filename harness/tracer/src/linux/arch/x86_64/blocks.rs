//! Splits a function's x86-64 machine code into basic blocks.

use std::collections::BTreeSet;
use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};

/// Returns the basic blocks of the function whose `code` is at `start`. The first one begins at `start`, and the others
/// omit their padding. Returns `None` if the code may contain data, which a breakpoint would corrupt.
pub(crate) fn split(code: &[u8], start: u64) -> Option<Vec<Range<u64>>> {
    let addresses = start..start + code.len() as u64;
    let instructions: Vec<Instruction> =
        Decoder::with_ip(64, code, start, DecoderOptions::NONE).into_iter().collect();
    let mut leaders = BTreeSet::new();
    for instruction in &instructions {
        let is_direct = instruction.op0_kind() == OpKind::NearBranch64;
        match instruction.mnemonic() {
            Mnemonic::INVALID => return None,
            Mnemonic::Call => {}
            _ if is_direct => leaders.extend([instruction.near_branch_target(), instruction.next_ip()]),
            Mnemonic::Jmp | Mnemonic::Ret => leaders.extend([instruction.next_ip()]),
            _ => {}
        }
    }
    let is_instruction = |address: &u64| instructions.binary_search_by_key(address, Instruction::ip).is_ok();
    if !leaders.range(addresses).all(is_instruction) {
        return None;
    }
    // Busy waits are recognized by their `pause`, so it must stay visible.
    let is_padding =
        |one: &Instruction| matches!(one.mnemonic(), Mnemonic::Int3 | Mnemonic::Nop | Mnemonic::Pause);
    let blocks = instructions.chunk_by(|_, next| !leaders.contains(&next.ip())).filter_map(|block| {
        let first = block.iter().find(|one| one.ip() == start || !is_padding(one))?;
        Some(first.ip()..block.last()?.next_ip())
    });
    Some(blocks.collect())
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn blocks_begin_at_branch_targets_and_after_branches() {
        // test edi, edi; je +3; ret; nop; nop; inc eax; ret; int3
        let code = [0x85, 0xff, 0x74, 0x03, 0xc3, 0x90, 0x90, 0xff, 0xc0, 0xc3, 0xcc];
        assert_eq!(split(&code, 100), Some(vec![100..104, 104..105, 107..110]));
    }

    #[test]
    fn code_that_may_contain_data_has_no_blocks() {
        // A jump over the opcode of `mov eax, 0xc3c3c3c3`, and an opcode that is invalid in 64-bit mode.
        assert_eq!(split(&[0xeb, 0x01, 0xb8, 0xc3, 0xc3, 0xc3, 0xc3], 0), None);
        assert_eq!(split(&[0xc3, 0x06, 0xc3], 0), None);
    }
}
