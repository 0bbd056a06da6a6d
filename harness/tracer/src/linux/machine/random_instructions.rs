//! Emulates the RDRAND and RDSEED instructions, which read hardware random numbers.
//!
//! The kernel cannot trap these instructions, and only some CPUs can hide them from CPUID. The tracer therefore finds
//! them in mapped files and replaces them in memory with an invalid opcode. It handles the resulting `SIGILL` by
//! returning a number derived from the seed.
//!
//! The same bytes can occur inside other instructions, so each match is confirmed by disassembling its function from
//! the start.

use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use gimli::{BaseAddresses, EhFrame, EhFrameHdr, LittleEndian, UnwindSection};
use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use object::{Object, ObjectSection, ReadCache};

use crate::linux::files::paths::path_of;
use crate::linux::random::Random;
use crate::linux::threads::thread::Thread;
use crate::linux::tracing::file_cache::FileCache;
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace;

use super::host_files::position;

/// The opcode shared by RDRAND and RDSEED. The following ModR/M byte selects the instruction and the register.
const CODE: [u8; 2] = [0x0f, 0xc7];

/// The lowest ModR/M byte that encodes RDRAND or RDSEED.
const OPERAND_MIN: u8 = 0xf0;

/// The second byte of an opcode that is invalid on every CPU and that no compiler emits.
const INVALID: u8 = 0x0a;

/// The carry flag, which RDRAND and RDSEED set on success.
const CARRY: u64 = 1;
/// The CPU flags that RDRAND and RDSEED clear.
const CLEARED_FLAGS: u64 = 0x8d4;

/// A string that identifies libraries that checksum their own code and so must not be patched. An environment variable
/// stops them from using RDRAND and RDSEED.
const INTEGRITY_TEST: &[u8] = b"FIPS integrity test";

/// The RDRAND and RDSEED instructions in a file, each stored as the offset of the byte to patch.
#[derive(Debug, Default)]
pub(crate) struct RandomInstructions(Vec<u64>);

impl RandomInstructions {
    /// Finds the RDRAND and RDSEED instructions in a file. The result is cached for the whole process.
    pub(crate) fn of(file: &File, metadata: &Metadata) -> Arc<Self> {
        static KNOWN: FileCache<Arc<RandomInstructions>> = FileCache::new();
        KNOWN.get(metadata, || Self(File::open(path_of(file)).ok().and_then(find).unwrap_or_default()).into())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Patches the instructions to trap, in a private mapping of the file range `bytes`.
    pub(crate) fn trap(&self, memory: Memory, start: Address, bytes: &Range<u64>) -> io::Result<()> {
        let mut mapped = self.0.iter().filter(|offset| bytes.contains(offset));
        mapped.try_for_each(|offset| memory.write_code(start.plus(offset - bytes.start), &[INVALID]))
    }
}

fn find(file: File) -> Option<Vec<u64>> {
    let cache = ReadCache::new(file);
    let object = object::File::parse(&cache).ok()?;
    let section = object.section_by_name(".text")?;
    let (text, start, (offset, _)) = (section.data().ok()?, section.address(), section.file_range()?);
    let mut found = Vec::new();
    for candidate in candidates(text) {
        let Some(function) = function_start(&object, start + candidate as u64) else { continue };
        let before = function.checked_sub(start).map(|function| function as usize..candidate);
        if before.is_some_and(|before| is_instruction(&text[before.start..], before.len())) {
            found.push(offset + candidate as u64 + 1);
        }
    }
    (!found.is_empty() && !checks_itself(&object)).then_some(found)
}

/// Returns true for a file that verifies a checksum of its own code, and so must not be patched.
pub(crate) fn checks_itself<'a>(object: &impl Object<'a>) -> bool {
    let constants = object.section_by_name(".rodata").and_then(|section| section.data().ok());
    constants.is_some_and(|constants| position(constants, INTEGRITY_TEST).is_some())
}

/// Returns the offsets in `code` whose bytes look like RDRAND or RDSEED.
fn candidates(code: &[u8]) -> impl Iterator<Item = usize> {
    let next = |from: usize| Some(from + position(&code[from..], &CODE)?);
    let all = std::iter::successors(next(0), move |last| next(last + CODE.len()));
    all.filter(|at| code.get(at + CODE.len()).is_some_and(|operand| *operand >= OPERAND_MIN))
}

/// Uses the unwind tables to find the start of the function that contains `address`.
fn function_start<'a>(object: &impl Object<'a>, address: u64) -> Option<u64> {
    let section = object.section_by_name(".eh_frame")?;
    let frames = EhFrame::new(section.data().ok()?, LittleEndian);
    let bases = BaseAddresses::default().set_eh_frame(section.address());
    let entry = match object.section_by_name(".eh_frame_hdr") {
        Some(index) => {
            let bases = bases.set_eh_frame_hdr(index.address());
            let index = EhFrameHdr::new(index.data().ok()?, LittleEndian).parse(&bases, 8).ok()?;
            index.table()?.fde_for_address(&frames, &bases, address, EhFrame::cie_from_offset)
        }
        None => frames.fde_for_address(&bases, address, EhFrame::cie_from_offset),
    };
    entry.ok().map(|entry| entry.initial_address())
}

/// Returns true if disassembling `function` yields an RDRAND or RDSEED whose opcode is at the given offset.
fn is_instruction(function: &[u8], place: usize) -> bool {
    let mut instructions =
        Decoder::new(64, function, DecoderOptions::NONE).into_iter().take_while(|one| !one.is_invalid());
    instructions.find(|one| one.next_ip() > place as u64).is_some_and(|one| {
        matches!(one.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed) && one.next_ip() == place as u64 + 3
    })
}

/// Emulates a patched RDRAND or RDSEED for a thread that received `SIGILL`. Returns false if the signal had another
/// cause.
pub(crate) fn answer(thread: &Thread, random: &mut Random) -> bool {
    let mut registers = ptrace::registers(thread.id);
    let bytes = thread.memory().read_available(Address(registers.rip), 5);
    // The 0x66 prefix selects 16-bit operands. REX selects 64-bit operands and the upper eight registers.
    let is_short = bytes.first() == Some(&0x66);
    let rex = bytes.get(usize::from(is_short)).copied().filter(|byte| byte & 0xf0 == 0x40);
    let prefixes = usize::from(is_short) + usize::from(rex.is_some());
    let Some([0x0f, INVALID, operand @ OPERAND_MIN..=u8::MAX, ..]) = bytes.get(prefixes..) else {
        return false;
    };
    let rex = rex.unwrap_or(0);
    let register = ptrace::register(&mut registers, (rex & 1) << 3 | operand & 7);
    *register = match (rex & 8 != 0, is_short) {
        (true, _) => random.next(),
        (false, true) => *register & !0xffff | random.next() & 0xffff,
        (false, false) => random.next() & 0xffff_ffff,
    };
    registers.eflags = registers.eflags & !CLEARED_FLAGS | CARRY;
    registers.rip += prefixes as u64 + 3;
    ptrace::set_registers(thread.id, &registers);
    true
}

#[cfg(test)]
mod tests {
    use super::{candidates, is_instruction};

    #[test]
    fn the_same_bytes_within_another_instruction_are_left_alone() {
        // mov eax, 0xf0c70f; rdrand rax; rdpid rax
        let code = [0xb8, 0x0f, 0xc7, 0xf0, 0, 0x48, 0x0f, 0xc7, 0xf0, 0xf3, 0x0f, 0xc7, 0xf8];
        let found: Vec<_> = candidates(&code).map(|place| (place, is_instruction(&code, place))).collect();
        assert_eq!(found, [(1, false), (6, true), (10, false)]);
    }
}
