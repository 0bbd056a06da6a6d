//! Patches a program after `execve`, before its first instruction, to replace the time and randomness that the kernel
//! supplied.

use std::io;
use std::sync::OnceLock;

use libc::pid_t;

use crate::linux::arch::{HIDDEN_FEATURES, Registers, VdsoFunction, page_code};
use crate::linux::random::Random;
use crate::linux::time::page::TimePage;
use crate::linux::tracing::mappings::Mappings;
use crate::linux::tracing::memory::{Address, BadAddress, Memory};

use super::host_reads::HostReads;
use super::random_instructions::RandomInstructions;

/// The maximum vDSO size to search for functions, in bytes.
const VDSO_BYTES_MAX: u64 = 64 << 10;
/// The maximum number of auxiliary vector entries to scan.
const AUXILIARY_MAX: u64 = 64;
/// The ELF section type of the dynamic symbol table.
const SHT_DYNSYM: u32 = 11;
const SECTION_BYTES: usize = 64;
const SYMBOL_BYTES: usize = 24;

/// Prepares a program that has just been loaded into a process.
///
/// # Errors
///
/// Returns the step that the operating system rejected.
pub(crate) fn prepare(
    process: pid_t,
    time: &TimePage,
    random: &mut Random,
    reads: &mut HostReads,
) -> io::Result<()> {
    time.install(process)?;
    let memory = Memory::of(process);
    for mapping in Mappings::read(process).iter().filter(|mapping| mapping.is_code && !mapping.is_shared) {
        let Some(file) = mapping.open(process) else { continue };
        let (metadata, bytes) = (file.metadata()?, mapping.bytes_behind(&mapping.addresses));
        reads.note(&file, &metadata);
        RandomInstructions::of(&file, &metadata).trap(memory, Address(mapping.addresses.start), &bytes)?;
    }
    for AuxiliaryEntry { place, kind, value } in auxiliary_vector(process)? {
        match kind {
            libc::AT_SYSINFO_EHDR => {
                let functions = vdso_functions(memory, value).iter();
                for (offset, bytes) in functions.filter_map(|function| page_code::vdso_patch(function, value))
                {
                    memory.write_code(value.plus(offset), &bytes)?;
                }
            }
            libc::AT_RANDOM => {
                let bytes = [random.next().to_ne_bytes(), random.next().to_ne_bytes()].concat();
                memory.write(value, &bytes)?;
            }
            _ => {
                if let Some((_, bits)) = HIDDEN_FEATURES.iter().find(|(entry, _)| *entry == kind) {
                    memory.write_words(place, &[kind, value.0 & !bits])?;
                }
            }
        }
    }
    Ok(())
}

struct AuxiliaryEntry {
    place: Address,
    kind: u64,
    value: Address,
}

/// Reads the auxiliary vector, which follows the arguments and the environment on the stack.
fn auxiliary_vector(process: pid_t) -> Result<Vec<AuxiliaryEntry>, BadAddress> {
    let memory = Memory::of(process);
    let stack = Address(Registers::read(process).stack_pointer());
    let [arguments] = memory.read_words(stack)?;
    // `argc` comes first, followed by the null-terminated `argv` and `envp` arrays.
    let mut at = stack.plus(8 * (arguments + 2));
    while memory.read_words(at)? != [0] {
        at = at.plus(8);
    }
    let mut entries = Vec::new();
    for index in 0..AUXILIARY_MAX {
        let place = at.plus(8 + 16 * index);
        match memory.read_words(place)? {
            [libc::AT_NULL, _] => break,
            [kind, value] => entries.push(AuxiliaryEntry { place, kind, value: Address(value) }),
        }
    }
    Ok(entries)
}

/// Returns the functions of the vDSO, which are the same for all processes.
fn vdso_functions(memory: Memory, vdso: Address) -> &'static [VdsoFunction] {
    static FUNCTIONS: OnceLock<Vec<VdsoFunction>> = OnceLock::new();
    FUNCTIONS.get_or_init(|| functions(&memory.read_available(vdso, VDSO_BYTES_MAX)))
}

/// Returns the functions that an ELF image exports.
fn functions(image: &[u8]) -> Vec<VdsoFunction> {
    let bytes = |at: usize, length: usize| image.get(at..at + length).unwrap_or(&[0; 8][..length]);
    let word = |at| u64::from_le_bytes(bytes(at, 8).try_into().expect("eight bytes"));
    let half = |at| u32::from_le_bytes(bytes(at, 4).try_into().expect("four bytes"));
    let place = |at| usize::try_from(word(at)).expect("addresses have 64 bits");
    let (sections, count) = (place(0x28), half(0x3c) & 0xffff);
    let section = |index: u32| sections + SECTION_BYTES * index as usize;
    let Some(symbols) = (0..count).map(section).find(|section| half(section + 4) == SHT_DYNSYM) else {
        return Vec::new();
    };
    let names = place(section(half(symbols + 40)) + 24);
    let symbol = |symbol: usize| {
        let name = image.get(names + half(symbol) as usize..).unwrap_or_default();
        let name = name.split(|byte| *byte == 0).next().unwrap_or_default();
        VdsoFunction {
            name: String::from_utf8_lossy(name).into_owned(),
            code_offset: word(symbol + 8),
            symbol_offset: symbol as u64 + 8,
        }
    };
    let (first, length) = (place(symbols + 24), place(symbols + 32));
    (first..first + length).step_by(SYMBOL_BYTES).map(symbol).collect()
}
