//! Reads unwind tables and function names from executables and shared libraries.

use std::fs::File;
use std::ops::Range;
use std::sync::Arc;

use framehop::{ExplicitModuleSectionInfo, Module};
use object::{Object, ObjectSection, ObjectSegment, ObjectSymbol, ReadCache, SymbolKind};

use crate::linux::tracing::file_cache::FileCache;

use super::go_functions::{self, GoTable};

/// Name prefixes of functions in the Rust and C++ runtimes and in Squall's libc shim.
const RUNTIME_NAMES: [&str; 4] = ["std::", "core::", "alloc::", "squall_libc_shim::"];

/// An executable or a library.
#[derive(Debug)]
pub(crate) struct ObjectFile {
    /// The loadable segments, as (file range, virtual address).
    segments: Vec<(Range<u64>, u64)>,
    eh_frame: Option<Section>,
    eh_frame_hdr: Option<Section>,
    /// The address range and mangled name of each function, sorted by address.
    functions: Vec<(Range<u64>, String)>,
    pub(crate) is_go: bool,
    /// The addresses of `_PyRuntime` and `PyCode_Type`, if the file contains a Python interpreter.
    pub(super) python_symbols: Option<[u64; 2]>,
}

type Section = (Range<u64>, Arc<[u8]>);

impl ObjectFile {
    /// Parses an object file and caches the result for the whole process. Returns `None` if it is not an ELF file.
    pub(crate) fn of(file: File) -> Option<Arc<Self>> {
        static KNOWN: FileCache<Option<Arc<ObjectFile>>> = FileCache::new();
        KNOWN.get(&file.metadata().ok()?, || Self::read(file).map(Arc::new))
    }

    fn read(file: File) -> Option<Self> {
        let cache = ReadCache::new(file);
        let object = object::File::parse(&cache).ok()?;
        let section = |name: &str| {
            let section = object.section_by_name(name)?;
            Some((section.address()..section.address() + section.size(), section.data().ok()?.into()))
        };
        let of_go: Option<Vec<_>> = GoTable::of(&object).and_then(|table| {
            Some(table.functions()?.into_iter().map(|one| (one.addresses, one.name.into_owned())).collect())
        });
        let is_go = of_go.is_some();
        let mut functions = of_go.unwrap_or_else(|| {
            let symbols = object.symbols().chain(object.dynamic_symbols());
            let code = symbols.filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.size() > 0);
            code.filter_map(|symbol| {
                Some((symbol.address()..symbol.address() + symbol.size(), symbol.name().ok()?.to_owned()))
            })
            .collect()
        });
        functions.sort_by_key(|(addresses, _)| addresses.start);
        let segments = object.segments().map(|segment| {
            let (offset, length) = segment.file_range();
            (offset..offset + length, segment.address())
        });
        let (eh_frame, eh_frame_hdr) = (section(".eh_frame"), section(".eh_frame_hdr"));
        let defined = |name| {
            let symbol = object
                .dynamic_symbols()
                .find(|symbol| symbol.is_definition() && symbol.name() == Ok(name))?;
            Some(symbol.address())
        };
        let python_symbols =
            defined("_PyRuntime").and_then(|runtime| Some([runtime, defined("PyCode_Type")?]));
        Some(Self { segments: segments.collect(), eh_frame, eh_frame_hdr, functions, is_go, python_symbols })
    }

    /// Computes the load bias (runtime address minus address in the file) from one of the file's mappings.
    pub(crate) fn shift(&self, mapped: &Range<u64>, offset: u64) -> Option<u64> {
        let end = offset + (mapped.end - mapped.start);
        let (bytes, address) =
            self.segments.iter().rfind(|(bytes, _)| bytes.start < end && bytes.start <= offset + 4_095)?;
        Some(mapped.start.wrapping_sub(offset).wrapping_add(bytes.start).wrapping_sub(*address))
    }

    /// Creates an unwinder module for the file. Without unwind tables, the unwinder follows frame pointers, which Go
    /// always maintains.
    pub(crate) fn module(&self, mapped: Range<u64>, shift: u64) -> Module<Arc<[u8]>> {
        let (eh_frame_svma, eh_frame) = self.eh_frame.clone().filter(|_| !self.is_go).unzip();
        let (eh_frame_hdr_svma, eh_frame_hdr) = self.eh_frame_hdr.clone().unzip();
        let sections = ExplicitModuleSectionInfo {
            eh_frame_svma,
            eh_frame,
            eh_frame_hdr_svma,
            eh_frame_hdr,
            ..ExplicitModuleSectionInfo::default()
        };
        Module::new(String::new(), mapped, shift, sections)
    }

    /// Returns the address range of each function, in ascending order.
    pub(crate) fn function_addresses(&self) -> impl Iterator<Item = Range<u64>> {
        self.functions.iter().map(|(addresses, _)| addresses.clone())
    }

    pub(super) fn symbol(&self, address: u64) -> Option<&str> {
        let after = self.functions.partition_point(|(addresses, _)| addresses.start <= address);
        let (addresses, name) = &self.functions[after.checked_sub(1)?];
        addresses.contains(&address).then_some(name)
    }

    /// Returns true if `address` is in the Go runtime or standard library.
    pub(crate) fn is_in_go_library(&self, address: u64) -> bool {
        self.is_go && self.symbol(address).is_none_or(go_functions::is_of_standard_library)
    }

    /// Returns true if `address` is in `runtime.mcall`, through which a goroutine yields to the Go scheduler.
    pub(crate) fn enters_go_scheduler(&self, address: u64) -> bool {
        self.is_go && self.symbol(address) == Some("runtime.mcall")
    }

    /// Returns the demangled name of the function at `address`, or `None` if it has no symbol or belongs to a runtime.
    pub(crate) fn function(&self, address: u64) -> Option<String> {
        let symbol = self.symbol(address)?;
        if self.is_go {
            return Some(go_functions::short_name(symbol).into());
        }
        let of_rust = rustc_demangle::try_demangle(symbol).ok().map(|name| format!("{name:#}"));
        let of_cpp = || {
            let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
            cpp_demangle::Symbol::new(symbol).ok()?.demangle_with_options(&options).ok()
        };
        let name =
            of_rust.or_else(|| symbol.starts_with("_Z").then(of_cpp)?).unwrap_or_else(|| symbol.into());
        let is_of_runtime = RUNTIME_NAMES.iter().any(|start| name.trim_start_matches('<').starts_with(start));
        (!is_of_runtime).then_some(name)
    }
}
