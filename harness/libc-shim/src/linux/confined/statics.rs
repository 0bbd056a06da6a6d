//! Detects changes to static variables in the user's crates. Statics are shared by all nodes and are not reset on
//! restart.

use std::fs::File;

use object::{Object, ObjectSymbol, ReadCache, SymbolKind};
use squall_model::rust_symbols::{defining_crate, plain_path};

use super::filter::{base, variables};

/// The size of the largest data segment that is copied, in bytes.
const PART_BYTES_MAX: usize = 16 << 20;

/// A snapshot of all static variables, as the start address and contents of each data segment.
pub struct StaticVariables(Vec<(usize, Vec<u8>)>);

impl std::fmt::Debug for StaticVariables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StaticVariables").finish_non_exhaustive()
    }
}

impl StaticVariables {
    /// Takes a snapshot of the current values.
    pub fn now() -> Self {
        let copy = |part: std::ops::Range<usize>| {
            let mut bytes = vec![0_u8; part.len()];
            // SAFETY: the segment stays mapped. Other threads may modify it, so only a C function may read it.
            unsafe {
                libc::memmove(
                    bytes.as_mut_ptr().cast(),
                    std::hint::black_box(part.start) as *const _,
                    part.len(),
                )
            };
            (part.start, bytes)
        };
        Self(variables().filter(|part| part.len() <= PART_BYTES_MAX).map(copy).collect())
    }

    /// Returns the paths of the statics in `crates` that changed since the snapshot. Empty if the executable is
    /// stripped.
    pub fn changed(&self, crates: &[&str]) -> Vec<String> {
        let Ok(cache) = File::open("/proc/self/exe").map(ReadCache::new) else { return Vec::new() };
        let Ok(program) = object::File::parse(&cache) else { return Vec::new() };
        let now = Self::now();
        let changed_path = |symbol: object::Symbol<'_, '_, _>| {
            let address = base() + usize::try_from(symbol.address()).ok()?;
            let size = usize::try_from(symbol.size()).ok()?;
            if self.bytes(address, size)? == now.bytes(address, size)? {
                return None;
            }
            let mangled = symbol.name().ok()?;
            let path = format!("{:#}", rustc_demangle::demangle(mangled));
            // Macros, such as those in `tracing`, prefix their variables with `__`.
            (crates.contains(&defining_crate(mangled)?) && !path.contains("::__")).then(|| plain_path(&path))
        };
        let data = program.symbols().filter(|symbol| symbol.kind() == SymbolKind::Data);
        let mut paths: Vec<String> = data.filter_map(changed_path).collect();
        paths.sort_unstable();
        paths
    }

    fn bytes(&self, address: usize, size: usize) -> Option<&[u8]> {
        self.0.iter().find_map(|(start, bytes)| bytes.get(address.checked_sub(*start)?..)?.get(..size))
    }
}
