//! Lists an executable's own functions, and the sites at which it can have breakpoints.

use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use object::{Object, ObjectSection, ObjectSymbol, ReadCache};
use squall_model::code_coverage::CoverageObstacle;

use crate::linux::arch::blocks;
use crate::linux::arch::debugging::BREAKPOINT;
use crate::linux::machine::random_instructions::checks_itself;
use crate::linux::stacks::object_files::ObjectFile;
use crate::linux::tracing::file_cache::FileCache;

use super::lines::{LineTable, Scope, SourceLine};
use super::{dwarf_lines, go_lines};

/// Symbols that an interpreter or its launcher exports or imports, unlike a server that merely embeds one.
const RUNTIME_SYMBOLS: [&str; 10] = [
    "Py_Main",
    "Py_BytesMain",
    "JLI_Launch",
    "_ZN4node5StartEiPPc",
    "napi_create_function",
    "ruby_run_node",
    "perl_run",
    "zend_execute",
    "enif_alloc",
    "shell_builtins",
];
/// The maximum length of a function name, in characters. C++ templates have much longer ones.
const NAME_CHARS_MAX: usize = 200;
/// The suffixes that GCC and LLVM append to the name of a part or a specialized copy of a function.
const CLONE_SUFFIXES: [&str; 7] =
    [" [clone", ".cold", ".part.", ".isra.", ".constprop.", ".lto_priv.", ".llvm."];
/// Handwritten assembly may have data between its instructions.
const ASSEMBLY: [&str; 3] = [".s", ".S", ".asm"];

/// A program with fewer functions of its own is taken for a wrapper around a library, such as one for consensus.
const WRAPPER_FUNCTIONS_MAX: usize = 1_000;

/// The own code of an executable, and that of its libraries if it is a wrapper.
/// Addresses are those in the file, before it is loaded.
#[derive(Debug)]
pub(super) struct CodeMap {
    /// A hash of the machine code and of this map.
    pub(super) id: u64,
    pub(super) object: Arc<ObjectFile>,
    /// The paths of the source files, by their index.
    pub(super) files: Vec<String>,
    /// The functions and their sites, both sorted by address.
    pub(super) functions: Vec<Function>,
    pub(super) sites: Vec<Site>,
    /// The entry sites of the functions that are not in a library.
    pub(super) own_entries: Vec<usize>,
}

#[derive(Debug, Hash)]
pub(super) struct Function {
    pub(super) name: String,
    pub(super) bytes: u64,
    /// The line of the function's entry, if the executable has line information.
    pub(super) first_line: Option<SourceLine>,
    /// The indexes of the function's sites. The first one is its entry.
    pub(super) sites: Range<usize>,
}

/// The first instruction of a function or a basic block.
#[derive(Debug)]
pub(super) struct Site {
    pub(super) address: u64,
    /// The bytes that a breakpoint replaces.
    pub(super) original: [u8; BREAKPOINT.len()],
    /// The source lines of the block, including those of inlined functions.
    pub(super) lines: BTreeSet<SourceLine>,
}

impl Hash for Site {
    /// Stored coverage refers to this hash, which omits the length of `original`.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.address.hash(hasher);
        hasher.write(&self.original);
        self.lines.hash(hasher);
    }
}

impl CodeMap {
    /// Reads an executable. The result is cached for the whole process.
    pub(super) fn of(file: &File) -> Result<Arc<Self>, CoverageObstacle> {
        static KNOWN: FileCache<Result<Arc<CodeMap>, CoverageObstacle>> = FileCache::new();
        let metadata = file.metadata().map_err(|_| CoverageObstacle::NoSymbols)?;
        KNOWN.get(&metadata, || Self::read(file).map(Arc::new))
    }

    fn read(file: &File) -> Result<Self, CoverageObstacle> {
        let cache = ReadCache::new(file);
        let elf = object::File::parse(&cache).map_err(|_| CoverageObstacle::NoSymbols)?;
        if elf.dynamic_symbols().any(|symbol| symbol.name().is_ok_and(|name| RUNTIME_SYMBOLS.contains(&name)))
        {
            return Err(CoverageObstacle::Runtime);
        }
        if checks_itself(&elf) {
            return Err(CoverageObstacle::ChecksItself);
        }
        let object = file.try_clone().ok().and_then(ObjectFile::of).ok_or(CoverageObstacle::NoSymbols)?;
        let section = elf.section_by_name(".text").ok_or(CoverageObstacle::NoSymbols)?;
        let text = section.data().map_err(|_| CoverageObstacle::NoSymbols)?;
        let with = |lines: Option<LineTable>| {
            Some(Self::new(&object, section.address(), text, lines)).filter(|map| !map.functions.is_empty())
        };
        let read_lines = if object.is_go { go_lines::read } else { dwarf_lines::read };
        let with_lines = |scope| with(Some(read_lines(&elf, scope)?));
        let Some(own) = with_lines(Scope::Own) else {
            // A Rust release build has lines only for the standard library.
            let by_names = if object.is_go { None } else { with(None) };
            return by_names.ok_or(CoverageObstacle::NoSymbols);
        };
        if own.functions.len() >= WRAPPER_FUNCTIONS_MAX {
            return Ok(own);
        }
        let Some(all) = with_lines(Scope::WithLibraries) else { return Ok(own) };
        let own_entries = own.own_entries.iter().filter_map(|site| all.site_at(own.sites[*site].address));
        Ok(Self { own_entries: own_entries.collect(), ..all })
    }

    /// Maps the functions in `text`. If there are `lines`, only the functions that have some are the program's own.
    fn new(object: &Arc<ObjectFile>, text_address: u64, text: &[u8], lines: Option<LineTable>) -> Self {
        let mut files = vec![String::new(); lines.as_ref().map_or(0, |table| table.files.len())];
        for (path, index) in lines.iter().flat_map(|table| &table.files) {
            files[*index].clone_from(path);
        }
        let mut map = Self {
            id: 0,
            object: Arc::clone(object),
            files,
            functions: Vec::new(),
            sites: Vec::new(),
            own_entries: Vec::new(),
        };
        let mut free_from = text_address;
        for addresses in object.function_addresses() {
            // Aliases and nested symbols overlap the previous function.
            if addresses.start < free_from {
                continue;
            }
            let offset = |address: u64| address.wrapping_sub(text_address) as usize;
            if let Some(code) = text.get(offset(addresses.start)..offset(addresses.end)) {
                free_from = addresses.end;
                map.add_function(addresses, code, lines.as_ref());
            }
        }
        let mut hasher = DefaultHasher::new();
        (text, &map.files, &map.functions, &map.sites).hash(&mut hasher);
        Self { id: hasher.finish(), ..map }
    }

    fn add_function(&mut self, addresses: Range<u64>, code: &[u8], table: Option<&LineTable>) {
        let (start, first_site) = (addresses.start, self.sites.len());
        let first_line = table.and_then(|table| table.lines(start..start + 1).next());
        if table.is_some() && first_line.is_none()
            || code.first_chunk().is_none_or(|bytes| *bytes == BREAKPOINT)
        {
            return;
        }
        let Some(name) = self.object.function(start) else { return };
        let is_compiled =
            |line: &SourceLine| !ASSEMBLY.iter().any(|end| self.files[line.file].ends_with(end));
        let blocks = first_line.filter(is_compiled).and_then(|_| blocks::split(code, start));
        for block in blocks.unwrap_or_else(|| std::iter::once(start..start + 1).collect()) {
            let lines: BTreeSet<_> = table.iter().flat_map(|table| table.lines(block.clone())).collect();
            if block.start == start || !lines.is_empty() {
                self.sites.push(Site {
                    address: block.start,
                    original: *code[(block.start - start) as usize..]
                        .first_chunk()
                        .expect("a block has an instruction"),
                    lines,
                });
            }
        }
        let name =
            if self.object.is_go { without_instance(&name) } else { without_clone_suffix(&name).into() };
        let name = name.chars().take(NAME_CHARS_MAX).collect();
        let sites = first_site..self.sites.len();
        self.own_entries.push(first_site);
        self.functions.push(Function { name, bytes: code.len() as u64, first_line, sites });
    }

    /// Returns the index of the site at an address in the file.
    pub(super) fn site_at(&self, address: u64) -> Option<usize> {
        self.sites.binary_search_by_key(&address, |site| site.address).ok()
    }

    /// Returns the function that contains a site.
    pub(super) fn function_of(&self, site: usize) -> &Function {
        &self.functions[self.functions.partition_point(|function| function.sites.end <= site)]
    }
}

/// Returns the name of the function from which the compiler has split a part, such as `apply.cold`.
fn without_clone_suffix(name: &str) -> &str {
    &name[..CLONE_SUFFIXES.iter().filter_map(|suffix| name.find(suffix)).min().unwrap_or(name.len())]
}

/// Returns the name that all instances of a generic Go function share, as a Go stack trace prints it.
fn without_instance(name: &str) -> String {
    match name.split_once('[').zip(name.rsplit_once(']')) {
        Some(((before, _), (_, after))) => format!("{before}[...]{after}"),
        None => name.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::{without_clone_suffix, without_instance};

    #[test]
    fn the_parts_and_instances_of_a_function_share_its_name() {
        assert_eq!(
            ["apply.part.0", "Log::sync [clone .cold]"].map(without_clone_suffix),
            ["apply", "Log::sync"]
        );
        assert_eq!(without_instance("queue.(*Queue[map[a.B]c.D]).pop"), "queue.(*Queue[...]).pop");
    }
}
