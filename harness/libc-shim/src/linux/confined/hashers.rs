//! Seeds the hashers of foldhash and ahash from the run. Foldhash is the default hasher of hashbrown.
//!
//! These libraries make no call that could be intercepted: they take their seeds from addresses, and from counters that
//! all threads share. Fixed addresses would not help, because runs execute in parallel. So their seed functions are found
//! in the symbol table and redirected before `main`, while there is only one thread and no map.
//!
//! `parking_lot` also keeps state by address: timers that all runs share decide when a lock is handed over fairly. That
//! decision is redirected too, so that its locks are never fair unless the software asks for it.
//!
//! This is a best effort. It misses a function that was inlined, and does nothing in a stripped executable. A trial
//! notices that when it repeats a seed.

use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Once;

use object::read::elf::{ElfFile64, SectionHeader};
use object::{NativeEndian, ReadCache};
use squall_model::digest::mix;
use squall_model::rust_symbols::defining_crate;

use super::super::arch;
use super::filter::base;
use super::threads::with_thread;
use crate::confinement::ASSIGNMENT_VARIABLE;
use crate::simulated;

/// The purpose of a symbol.
#[derive(Clone, Copy)]
enum SeedSource {
    /// A function that returns a new 64-bit seed for each hasher.
    Function,
    /// The static variable with the seeds that all of foldhash's hashers share, and a byte that says whether they are set.
    SharedSeeds,
    /// A function that returns true if it is time for a fair unlock.
    FairnessTimer,
}

/// The last part of each symbol's path, and the crate that defines it.
const SYMBOLS: [(&str, &str, SeedSource); 4] = [
    ("gen_per_hasher_seed", "foldhash", SeedSource::Function),
    ("GLOBAL_SEED_STORAGE", "foldhash", SeedSource::SharedSeeds),
    ("gen_hasher_seed", "ahash", SeedSource::Function),
    ("should_timeout", "parking_lot_core", SeedSource::FairnessTimer),
];
/// The sizes of the shared seeds in foldhash 0.1 and 0.2, and the value of their byte once they are set.
const SHARED_SEEDS_BYTES: [u64; 2] = [40, 56];
const SHARED_SEEDS_ARE_SET: u64 = 2;

/// Makes an executable that calls this function redirect the seeds when it starts. The call itself does nothing.
///
/// The function is generic so that it is compiled only into such executables. Others, such as the `squall` command, keep
/// their unpredictable seeds.
pub fn seed_hashers_at_startup<T>() {
    arch::add_constructor!(redirect_once);
    std::hint::black_box(std::any::type_name::<T>());
}

extern "C" fn redirect_once() {
    static ONCE: Once = Once::new();
    // A node in its own process has fixed addresses, and shares its counters with no other run.
    ONCE.call_once(|| {
        if std::env::var_os(ASSIGNMENT_VARIABLE).is_none() {
            redirect();
        }
    });
}

fn redirect() -> Option<()> {
    let cache = ReadCache::new(File::open("/proc/self/exe").ok()?);
    let program = ElfFile64::<NativeEndian, _>::parse(&cache).ok()?;
    let table = program.elf_symbol_table();
    let section = program.elf_section_table().section(table.string_section()).ok()?;
    let names = section.data(NativeEndian, &cache).ok()?;
    // Unlike `mprotect`, this file also makes the CPU see the new instructions.
    let memory = File::options().write(true).open("/proc/self/mem").ok()?;
    let sources = seed_sources(names);
    for symbol in table.symbols() {
        let name = symbol.st_name.get(NativeEndian) as usize;
        let Some((_, source)) = sources.iter().find(|(start, _)| *start == name) else { continue };
        let (address, size) = (symbol.st_value.get(NativeEndian), symbol.st_size.get(NativeEndian));
        let bytes = match source {
            SeedSource::Function => arch::jump_code(next_seed as *const () as usize),
            SeedSource::FairnessTimer => arch::jump_code(is_time_for_fairness as *const () as usize),
            SeedSource::SharedSeeds if SHARED_SEEDS_BYTES.contains(&size) => shared_seeds(size),
            SeedSource::SharedSeeds => continue,
        };
        if bytes.len() as u64 <= size {
            memory.write_all_at(&bytes, base() as u64 + address).ok()?;
        }
    }
    Some(())
}

/// Returns the offset of each name in a string table that belongs to one of [`SYMBOLS`].
fn seed_sources(names: &[u8]) -> Vec<(usize, SeedSource)> {
    let mut sources = Vec::new();
    for (item, package, source) in SYMBOLS {
        let mut from = 0;
        while let Some(at) = find(&names[from..], item).map(|at| from + at) {
            from = at + item.len();
            let start = names[..at].iter().rposition(|byte| *byte == 0).map_or(0, |end| end + 1);
            let name = names[start..].split(|byte| *byte == 0).next().unwrap_or_default();
            let name = String::from_utf8_lossy(name);
            let path = format!("{:#}", rustc_demangle::demangle(&name));
            if defining_crate(&name) == Some(package) && path.rsplit("::").next() == Some(item) {
                sources.push((start, source));
            }
        }
    }
    sources
}

/// Searches with libc, because the table has megabytes and this crate is often built without optimization.
fn find(bytes: &[u8], text: &str) -> Option<usize> {
    // SAFETY: both pointers are valid for the given lengths.
    let found = unsafe { libc::memmem(bytes.as_ptr().cast(), bytes.len(), text.as_ptr().cast(), text.len()) };
    (!found.is_null()).then(|| found as usize - bytes.as_ptr() as usize)
}

/// Returns fixed shared seeds. Each word begins with the byte that marks them as set, so the order of the fields is irrelevant.
fn shared_seeds(bytes: u64) -> Vec<u8> {
    (1..=bytes / 8).flat_map(|index| (mix(index) << 8 | SHARED_SEEDS_ARE_SET).to_le_bytes()).collect()
}

extern "C" fn is_time_for_fairness() -> bool {
    false
}

/// Returns the seed of a new hasher. Nodes get different seeds, so that their maps have different orders.
extern "C" fn next_seed() -> u64 {
    thread_local! {
        static COUNT: Cell<u64> = const { Cell::new(0) };
    }
    let count = COUNT.replace(COUNT.get() + 1);
    // This draws no random number, so Squall's own maps do not change those of the software.
    let origin = match simulated::is_in_run() {
        true => simulated::step_key() ^ with_thread(|thread| thread.node.host as u64 + 1).unwrap_or(0),
        false => &raw const count as u64,
    };
    mix(mix(origin) ^ count)
}
