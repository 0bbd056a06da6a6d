//! The static variables of the user's own crates. All nodes share them, and a restart does not renew them.

use std::fs::File;

use object::{Object, ObjectSymbol, ReadCache, SymbolKind};

use super::filter::{base, variables};

/// The largest part of the program whose variables are copied, in bytes.
const PART_BYTES_MAX: usize = 16 << 20;

/// The values of all static variables at one time: bytes, each with the address of the first.
pub struct StaticVariables(Vec<(usize, Vec<u8>)>);

impl std::fmt::Debug for StaticVariables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StaticVariables").finish_non_exhaustive()
    }
}

impl StaticVariables {
    /// Copies the current values.
    pub fn now() -> Self {
        let copy = |part: std::ops::Range<usize>| {
            let mut bytes = vec![0_u8; part.len()];
            // SAFETY: the part stays mapped. Other threads may change it, which only a function of C may see.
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

    /// Returns the paths of the variables of these crates that have other values now; none if the program was stripped.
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
            let path = format!("{:#}", rustc_demangle::try_demangle(symbol.name().ok()?).ok()?);
            let package = path.trim_start_matches('<').split("::").next()?;
            // Macros, such as those of `tracing`, mark their variables so.
            (crates.contains(&package) && !path.contains("::__")).then_some(path)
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
