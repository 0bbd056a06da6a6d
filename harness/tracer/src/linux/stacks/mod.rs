//! Stack traces of stopped threads, as a call site hash or as function names.
//!
//! Frames in libc and the Go standard library are omitted. Unwinding stops at code that is not file-backed, such as JIT
//! output.
//!
//! Unwind tables and symbols come from the program's [`object_files`]. Stripped Go binaries keep function names in [a
//! separate table](go_functions).

pub(crate) mod go_functions;
pub(crate) mod object_files;
mod python;

use std::collections::BTreeMap;
use std::fmt;

use std::ops::Range;
use std::sync::Arc;

use libc::pid_t;

use crate::linux::arch::{UnwindCache, Unwinder};
use crate::linux::random::mix;
use crate::linux::threads::thread::Thread;
use crate::linux::time::page::TimePage;
use crate::linux::tracing::mappings::{self, Mappings};
use crate::linux::tracing::memory::Address;

use object_files::ObjectFile;
use python::{Interpreter, PythonStack};

/// The maximum number of stack frames to unwind.
const FRAMES_MAX: usize = 32;
/// The maximum number of stack frames hashed to identify a call site.
const PLACE_FRAMES: usize = 4;
/// The maximum number of stack frames to symbolize.
const NAMED_FRAMES: usize = 5;
/// The maximum length of a function name, in characters.
const NAME_CHARS_MAX: usize = 80;
/// The chunk size for reading stack memory.
const PIECE_BYTES: u64 = 1_024;
/// The number of stack traces after which a process's mappings are reread, in case it has loaded more libraries.
const STACKS_PER_REFRESH: u64 = 512;
/// File name prefixes that identify the C library.
const C_LIBRARY: [&str; 4] = ["libc.so", "libc-", "libpthread", "ld-"];
/// Parts of the names of the functions in which libc, Rust and `parking_lot` wait for a lock.
const LOCKING: [&str; 8] = [
    "pthread_mutex_lock",
    "pthread_rwlock",
    "lock_contended",
    "read_contended",
    "write_contended",
    "lock_slow",
    "lock_shared_slow",
    "lock_exclusive_slow",
];

/// Cached unwind information for each of a program's processes.
#[derive(Default)]
pub(crate) struct Stacks {
    processes: BTreeMap<pid_t, Code>,
}

impl fmt::Debug for Stacks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stacks").finish_non_exhaustive()
    }
}

/// A process's executable file mappings and their unwinder.
struct Code {
    mappings: Vec<Arc<Mapping>>,
    unwinder: Unwinder<Arc<[u8]>>,
    cache: UnwindCache,
    stacks: u64,
}

#[derive(Debug)]
struct Mapping {
    addresses: Range<u64>,
    shift: u64,
    name: String,
    file: Arc<ObjectFile>,
}

/// A thread's stack frames, innermost first, as (mapping, address within the object file).
#[derive(Debug)]
pub(crate) struct Stack(Vec<(Arc<Mapping>, u64)>);

impl Stacks {
    /// Drops the cached mappings of a process that has exited or called `execve`.
    pub(crate) fn forget(&mut self, process: pid_t) {
        self.processes.remove(&process);
    }

    fn code(&mut self, thread: &Thread) -> &mut Code {
        self.processes.entry(thread.process).or_insert_with(|| Code::read(thread.id))
    }

    /// Returns the signal at which the thread's runtime prints all stacks, if it has one.
    pub(crate) fn dump_signal(&mut self, thread: &Thread) -> Option<libc::c_int> {
        self.code(thread).mappings.iter().find_map(|mapping| match mapping.name.as_str() {
            "libjvm.so" => Some(libc::SIGQUIT),
            // Many Go servers catch SIGQUIT in order to shut down.
            _ => mapping.file.is_go.then_some(libc::SIGABRT),
        })
    }

    /// Returns the Python frames of a stopped thread, or `None` if it does not run in a known interpreter.
    pub(crate) fn of_python(&mut self, thread: &Thread) -> Option<PythonStack> {
        self.code(thread).mappings.iter().find_map(|mapping| {
            let symbols = mapping.file.python_symbols?.map(|address| address.wrapping_add(mapping.shift));
            Interpreter::new(&mapping.name, symbols, thread.memory())?.stack_of(thread.id)
        })
    }

    /// Returns true if a stopped thread is inside a function that acquires a lock.
    pub(crate) fn is_locking(&mut self, thread: &Thread) -> bool {
        let frames = self.unwind(thread).0;
        let mut symbols = frames.iter().filter_map(|(mapping, address)| mapping.file.symbol(*address));
        symbols.any(|symbol| LOCKING.iter().any(|part| symbol.contains(part)))
    }

    /// Returns the frames of a stopped thread that are outside libc and the Go standard library.
    pub(crate) fn of(&mut self, thread: &Thread) -> Stack {
        let mut stack = self.unwind(thread);
        stack.0.retain(|(mapping, address)| {
            !C_LIBRARY.iter().any(|start| mapping.name.starts_with(start))
                && !mapping.file.is_in_go_library(*address)
        });
        stack
    }

    /// Unwinds a stopped thread's stack, starting from the registers in its `call`.
    fn unwind(&mut self, thread: &Thread) -> Stack {
        let code = self.code(thread);
        code.stacks += 1;
        if code.stacks > STACKS_PER_REFRESH {
            *code = Code::read(thread.id);
        }
        let mut pieces = BTreeMap::new();
        let mut read = |address: u64| {
            let (start, at) = (address - address % PIECE_BYTES, (address % PIECE_BYTES) as usize);
            let piece = pieces
                .entry(start)
                .or_insert_with(|| thread.memory().read_available(Address(start), PIECE_BYTES));
            piece.get(at..).and_then(<[u8]>::first_chunk).map(|word| u64::from_ne_bytes(*word)).ok_or(())
        };
        let start = TimePage::caller(&thread.call, thread.memory()).unwrap_or(*thread.call.registers());
        let registers = start.for_unwinding();
        let mut unwound =
            code.unwinder.iter_frames(start.instruction(), registers, &mut code.cache, &mut read);
        let addresses = std::iter::from_fn(|| unwound.next().ok()?).map(|frame| frame.address_for_lookup());
        let frame = |address: u64| {
            let mapping = code.mappings.iter().find(|mapping| mapping.addresses.contains(&address))?;
            Some((Arc::clone(mapping), address.wrapping_sub(mapping.shift)))
        };
        // Frames beyond the Go scheduler belong to a goroutine that is not running.
        let frames = addresses.take(FRAMES_MAX).map_while(frame);
        Stack(frames.take_while(|(mapping, address)| !mapping.file.enters_go_scheduler(*address)).collect())
    }

    /// Copies the cache, translating PIDs with `process`.
    pub(crate) fn copy(&self, process: &dyn Fn(pid_t) -> pid_t) -> Self {
        let copy = |(old, code): (&pid_t, &Code)| {
            (process(*old), Code { stacks: code.stacks, ..Code::new(code.mappings.clone()) })
        };
        Self { processes: self.processes.iter().map(copy).collect() }
    }
}

impl Code {
    fn read(thread: pid_t) -> Self {
        let mapping = |mapped: mappings::Mapping<'_>| {
            let file = ObjectFile::of(mapped.open(thread)?)?;
            let shift = file.shift(&mapped.addresses, mapped.start.offset)?;
            let name = mapped.path.rsplit('/').next()?.into();
            Some(Arc::new(Mapping { addresses: mapped.addresses, shift, name, file }))
        };
        Self::new(Mappings::read(thread).iter().filter(|mapped| mapped.is_code).filter_map(mapping).collect())
    }

    fn new(mappings: Vec<Arc<Mapping>>) -> Self {
        let mut unwinder = Unwinder::new();
        for mapping in &mappings {
            unwinder.add_module(mapping.file.module(mapping.addresses.clone(), mapping.shift));
        }
        Self { mappings, unwinder, cache: UnwindCache::new(), stacks: 0 }
    }
}

impl Stack {
    /// Returns a hash that identifies the call site, or `None` if all frames are in a runtime, such as the Go
    /// scheduler.
    pub(crate) fn place(&self) -> Option<u64> {
        self.0.iter().take(PLACE_FRAMES).map(|(_, address)| mix(*address)).reduce(|all, one| mix(all) ^ one)
    }

    /// Returns the function names, innermost first. Without symbols, returns the file name and address of the innermost
    /// frame.
    pub(crate) fn names(&self) -> Vec<String> {
        let names = self.0.iter().filter_map(|(mapping, address)| mapping.file.function(*address));
        let mut names: Vec<String> = names.map(|name| name.chars().take(NAME_CHARS_MAX).collect()).collect();
        names.dedup();
        names.truncate(NAMED_FRAMES);
        match self.0.first() {
            Some((mapping, address)) if names.is_empty() => vec![format!("{} at {address:#x}", mapping.name)],
            _ => names,
        }
    }
}
