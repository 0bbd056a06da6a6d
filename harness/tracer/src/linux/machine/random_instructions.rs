//! Traps the instructions that read hardware random numbers.
//!
//! The kernel cannot trap these instructions, and only some CPUs can hide them. The tracer therefore finds them in mapped
//! files and replaces them in memory with an invalid opcode. It handles the resulting `SIGILL` by [returning a
//! number](emulation::answer_random) derived from the seed.
//!
//! The same bytes can occur in data or inside other instructions, so each match is confirmed within its function.

use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use gimli::{BaseAddresses, EhFrame, EhFrameHdr, LittleEndian, UnwindSection};
use object::{Object, ObjectSection, ReadCache};

use crate::linux::arch::emulation::{self, INVALID, PATCHED_BYTE};
use crate::linux::files::paths::path_of;
use crate::linux::tracing::file_cache::FileCache;
use crate::linux::tracing::memory::{Address, Memory};

use super::host_files::position;

/// A string that identifies libraries that checksum their own code and so must not be patched. An environment variable
/// stops them from using these instructions.
const INTEGRITY_TEST: &[u8] = b"FIPS integrity test";

/// The random number instructions in a file, each stored as the offset of the byte to patch.
#[derive(Debug, Default)]
pub(crate) struct RandomInstructions(Vec<u64>);

impl RandomInstructions {
    /// Finds the random number instructions in a file. The result is cached for the whole process.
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
    for candidate in emulation::random_candidates(text) {
        let Some(function) = function_start(&object, start + candidate as u64) else { continue };
        let before = function.checked_sub(start).map(|function| function as usize..candidate);
        if before.is_some_and(|before| emulation::is_random_instruction(&text[before.start..], before.len()))
        {
            found.push(offset + candidate as u64 + PATCHED_BYTE);
        }
    }
    (!found.is_empty() && !checks_itself(&object)).then_some(found)
}

/// Returns true for a file that verifies a checksum of its own code, and so must not be patched.
pub(crate) fn checks_itself<'a>(object: &impl Object<'a>) -> bool {
    let constants = object.section_by_name(".rodata").and_then(|section| section.data().ok());
    constants.is_some_and(|constants| position(constants, INTEGRITY_TEST).is_some())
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
