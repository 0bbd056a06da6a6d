//! Detects the use of thread-local variables in the user's crates. Each node has its own copy, so a check that reads
//! one would miss the node's changes and wrongly pass.

use std::ffi::{c_int, c_void};
use std::fs::File;
use std::sync::OnceLock;

use object::{Object, ObjectSymbol, ReadCache, SymbolKind};
use squall_model::rust_symbols::{defining_crate, plain_path};

use crate::confinement::Escape;

use super::world::{World, inside, with_world};

/// A thread-local variable in the executable.
struct Variable {
    /// The variable's full path.
    name: String,
    /// The crate that defines the variable.
    package: String,
    /// The variable's offset from the thread pointer, which is the same in all threads.
    offset: usize,
    /// The variable's initial bytes in a new thread.
    first: Vec<u8>,
}

/// Records an escape if a node's main thread has modified a thread-local variable defined in one of `crates`.
pub fn notice_thread_locals(crates: [&str; 2]) {
    with_world(|world| {
        if let Some(world) = world.filter(|world| !world.allows("thread-local")) {
            notice_in(world, crates);
        }
    });
}

fn notice_in(world: &World, crates: [&str; 2]) {
    static VARIABLES: OnceLock<Vec<Variable>> = OnceLock::new();
    let all = inside(|| VARIABLES.get_or_init(|| read(world.driver.thread_pointer())));
    let of_crate = |own: &&str| {
        let first = all.partition_point(|variable| *variable.package < **own);
        &all[first..first + all[first..].partition_point(|variable| variable.package == *own)]
    };
    for variable in crates.iter().flat_map(of_crate) {
        for thread in world.threads.borrow().iter().filter(|thread| thread.is_first && !thread.is_dying()) {
            thread.thread_context.wait_until_lent();
            let address =
                thread.thread_context.registers.thread_pointer().wrapping_add(variable.offset) as *const u8;
            // SAFETY: the thread is alive and suspended, and the variable's offset and size come from the symbol table.
            let is_changed =
                unsafe { libc::memcmp(address.cast(), variable.first.as_ptr().cast(), variable.first.len()) }
                    != 0;
            if is_changed && world.escape.borrow().is_none() {
                world.escape.replace(Some(Escape {
                    node: Some(thread.node.host),
                    act: format!(
                        "uses the thread-local variable {}, but `probe` and `settled` see a different copy",
                        variable.name
                    ),
                    place: String::new(),
                    remedy:
                        "Share state through the fields of the System. If no check reads it, allow it with \
                             .allow_escape(\"thread-local\")"
                            .into(),
                    is_of_thread_local: true,
                }));
            }
        }
    }
}

/// Reads the thread-local variables from the executable's symbol table, or none if it is stripped. `thread_pointer`
/// must be the current thread's.
fn read(thread_pointer: usize) -> Vec<Variable> {
    let mut block: (usize, &[u8]) = (0, &[]);
    // SAFETY: the data pointer refers to the tuple that `find_block` expects.
    unsafe { libc::dl_iterate_phdr(Some(find_block), (&raw mut block).cast()) };
    let (address, image) = block;
    let Some(cache) = File::open("/proc/self/exe").ok().filter(|_| address != 0).map(ReadCache::new) else {
        return Vec::new();
    };
    let Ok(program) = object::File::parse(&cache) else { return Vec::new() };
    let symbols =
        program.symbols().filter(|symbol| symbol.kind() == SymbolKind::Tls && !symbol.is_undefined());
    let variable = |symbol: object::Symbol<'_, '_, _>| {
        let mangled = symbol.name().ok()?;
        let (start, size) = (usize::try_from(symbol.address()).ok()?, usize::try_from(symbol.size()).ok()?);
        Some(Variable {
            package: defining_crate(mangled)?.into(),
            name: plain_path(&format!("{:#}", rustc_demangle::demangle(mangled))),
            offset: (address + start).wrapping_sub(thread_pointer),
            first: (start..start + size).map(|at| image.get(at).copied().unwrap_or(0)).collect(),
        })
    };
    let mut variables: Vec<_> = symbols.filter_map(variable).collect();
    variables.sort_by(|one, other| (&one.package, &one.name).cmp(&(&other.package, &other.name)));
    variables
}

/// A `dl_iterate_phdr` callback that stores the current TLS block address and the TLS initialization image of the first
/// loaded object, which is the executable.
unsafe extern "C" fn find_block(object: *mut libc::dl_phdr_info, _: usize, block: *mut c_void) -> c_int {
    // SAFETY: libc passes an object that stays loaded, and `read` passes a pointer to a tuple.
    unsafe {
        let object = &*object;
        let segments = std::slice::from_raw_parts(object.dlpi_phdr, object.dlpi_phnum.into());
        if let Some(segment) = segments.iter().find(|segment| segment.p_type == libc::PT_TLS) {
            let start = (object.dlpi_addr + segment.p_vaddr) as *const u8;
            let image = std::slice::from_raw_parts(start, segment.p_filesz as usize);
            block.cast::<(usize, &[u8])>().write((object.dlpi_tls_data as usize, image));
        }
    }
    1
}
