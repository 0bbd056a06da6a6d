//! The executables and libraries of programs: the tables by which their stacks are unwound, and the names of their functions.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex, PoisonError};

use framehop::{ExplicitModuleSectionInfo, Module};
use object::{Object, ObjectSection, ObjectSegment, ObjectSymbol, ReadCache, SymbolKind};

use super::go_functions;

/// The beginnings of the names of functions that belong to the runtime of Rust or C++, or to the part of Squall that stands
/// between a Rust test and the C library.
const RUNTIME_NAMES: [&str; 4] = ["std::", "core::", "alloc::", "squall_libc_shim::"];

/// An executable or a library.
#[derive(Debug)]
pub(crate) struct ObjectFile {
    /// The bytes of the file that are loaded, each with its address.
    segments: Vec<(Range<u64>, u64)>,
    eh_frame: Option<Section>,
    eh_frame_hdr: Option<Section>,
    /// The functions in the order of their addresses, with the names that the linker knows.
    functions: Vec<(Range<u64>, String)>,
    is_go: bool,
}

type Section = (Range<u64>, Arc<[u8]>);

impl ObjectFile {
    /// Returns the content of a file, which is read once per process. `None` if it is no ELF file.
    pub(crate) fn of(file: File) -> Option<Arc<Self>> {
        type Identity = (u64, u64, i64);
        static KNOWN: Mutex<BTreeMap<Identity, Option<Arc<ObjectFile>>>> = Mutex::new(BTreeMap::new());
        // Each machine shows the files of the host on a device of its own.
        let identity = file.metadata().map(|file| (file.ino(), file.len(), file.mtime())).ok()?;
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(identity).or_insert_with(|| Self::read(file).map(Arc::new)).clone()
    }

    fn read(file: File) -> Option<Self> {
        let cache = ReadCache::new(file);
        let object = object::File::parse(&cache).ok()?;
        let section = |name: &str| {
            let section = object.section_by_name(name)?;
            Some((section.address()..section.address() + section.size(), section.data().ok()?.into()))
        };
        let of_go = [".gopclntab", ".data.rel.ro.gopclntab"].into_iter().find_map(|name| {
            let table = object.section_by_name(name)?.data().ok()?;
            go_functions::read(table, object.section_by_name(".text")?.address())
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
        Some(Self { segments: segments.collect(), eh_frame, eh_frame_hdr, functions, is_go })
    }

    /// Returns the difference between the addresses of a process and those of the file, from a mapping of the file.
    pub(crate) fn shift(&self, mapped: &Range<u64>, offset: u64) -> Option<u64> {
        let end = offset + (mapped.end - mapped.start);
        let (bytes, address) =
            self.segments.iter().rfind(|(bytes, _)| bytes.start < end && bytes.start <= offset + 4_095)?;
        Some(mapped.start.wrapping_sub(offset).wrapping_add(bytes.start).wrapping_sub(*address))
    }

    /// Returns the file as a part of an unwinder. Without tables, that follows frame pointers, which Go always has.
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

    fn symbol(&self, address: u64) -> Option<&str> {
        let after = self.functions.partition_point(|(addresses, _)| addresses.start <= address);
        let (addresses, name) = &self.functions[after.checked_sub(1)?];
        addresses.contains(&address).then_some(name)
    }

    /// Returns true if an address lies in the runtime or the standard library of Go.
    pub(crate) fn is_in_go_library(&self, address: u64) -> bool {
        self.is_go && self.symbol(address).is_none_or(go_functions::is_of_standard_library)
    }

    /// Returns true if an address lies in the function by which a goroutine gives its thread to Go's scheduler.
    pub(crate) fn enters_go_scheduler(&self, address: u64) -> bool {
        self.is_go && self.symbol(address) == Some("runtime.mcall")
    }

    /// Returns the name of the function at an address as people read it. `None` if it has none, or belongs to a runtime.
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
