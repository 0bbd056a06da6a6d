//! Reads the Python frames of a stopped thread from the memory of Python 3.8 to 3.13.
//!
//! The offsets come from each version's headers. A build with another layout fails the type check of its code objects,
//! and so yields no frames.

use libc::pid_t;

use crate::THREADS_MAX;
use crate::linux::arch::registers::thread_pointer;
use crate::linux::tracing::memory::{Address, Memory};

use super::{FRAMES_MAX, NAMED_FRAMES};

/// The offsets of `ob_type`, `ob_size`, `ob_sval` and `PyThreadState.next`, which all versions share.
const TYPE: u64 = 8;
const SIZE: u64 = 16;
const BYTES: u64 = 32;
const NEXT_THREAD: u64 = 8;
/// The offset of a string's flags, and the flags of one that stores ASCII text inline.
const STRING_STATE: u64 = 32;
const COMPACT_ASCII: u64 = 0x60;
/// The maximum size of a name and of a line table.
const NAME_BYTES_MAX: u64 = 1_024;
const TABLE_BYTES_MAX: u64 = 1 << 20;

/// The offsets of the fields that differ between versions.
#[derive(Clone, Copy)]
struct Layout {
    /// The pointers that lead from `_PyRuntime` to the first thread state.
    first_thread: [u64; 2],
    thread_id: u64,
    /// The pointers that lead from a thread state to its innermost frame.
    first_frame: &'static [u64],
    caller: u64,
    code: u64,
    instruction: u64,
    /// The offset of `co_filename`, which `co_name` follows.
    file_name: u64,
    first_line: u64,
    line_table: u64,
    lines: Lines,
    string_text: u64,
}

/// The format of the table that maps instructions to lines.
#[derive(Clone, Copy)]
enum Lines {
    /// Pairs of the distance to the next range of bytecode, and that range's line increment.
    Starts,
    /// Pairs of a range's length and its line increment.
    Ranges,
    /// Entries of variable length. Frames point into the bytecode, which is at this offset in the code object.
    Locations(u64),
}

const V3_8: Layout = Layout {
    first_thread: [32, 8],
    thread_id: 176,
    first_frame: &[24],
    caller: 24,
    code: 32,
    instruction: 104,
    file_name: 104,
    first_line: 40,
    line_table: 120,
    lines: Lines::Starts,
    string_text: 48,
};
const V3_10: Layout = Layout { instruction: 96, lines: Lines::Ranges, ..V3_8 };
const V3_11: Layout = Layout {
    first_thread: [40, 16],
    thread_id: 152,
    first_frame: &[56, 8],
    caller: 48,
    instruction: 56,
    file_name: 112,
    first_line: 72,
    line_table: 136,
    lines: Lines::Locations(184),
    ..V3_8
};
const V3_12: Layout = Layout {
    first_thread: [40, 72],
    thread_id: 136,
    first_frame: &[56, 0],
    caller: 8,
    code: 0,
    first_line: 68,
    lines: Lines::Locations(192),
    string_text: 40,
    ..V3_11
};
const V3_13: Layout = Layout {
    first_thread: [632, 7_344],
    thread_id: 152,
    first_frame: &[72],
    lines: Lines::Locations(200),
    ..V3_12
};

/// An upper bound on the size of the C library's thread descriptor.
const PTHREAD_BYTES_MAX: u64 = 4_096;

/// The Python frames of a thread.
pub(crate) struct PythonStack {
    /// The frames outside the standard library, innermost first, such as `handle (server.py:16)`.
    pub(crate) frames: Vec<String>,
    /// True if the innermost frame is in the standard library or an installed package.
    pub(crate) is_in_library: bool,
}

/// The interpreter in a stopped process.
pub(super) struct Interpreter {
    layout: Layout,
    runtime: u64,
    code_type: u64,
    memory: Memory,
}

impl Interpreter {
    /// Returns `None` unless the file's name, such as `libpython3.11.so`, gives a known version.
    pub(super) fn new(file_name: &str, [runtime, code_type]: [u64; 2], memory: Memory) -> Option<Self> {
        let layout = match file_name.split_once("python3.")?.1.split('.').next()? {
            "8" | "9" => V3_8,
            "10" => V3_10,
            "11" => V3_11,
            "12" => V3_12,
            "13" => V3_13,
            _ => return None,
        };
        Some(Self { layout, runtime, code_type, memory })
    }

    pub(super) fn stack_of(&self, thread: pid_t) -> Option<PythonStack> {
        let layout = &self.layout;
        // Python identifies a thread by its `pthread_t`, which points at its thread-local storage or just below.
        let storage = thread_pointer(thread);
        let is_own = |id: u64| storage.wrapping_sub(id) < PTHREAD_BYTES_MAX;
        let mut states = self.list(self.runtime, &layout.first_thread, NEXT_THREAD).take(THREADS_MAX);
        let state = states.find(|state| self.word(*state, layout.thread_id).is_some_and(is_own))?;
        let frames = self.list(state, layout.first_frame, layout.caller).take(FRAMES_MAX);
        let frames: Vec<_> = frames.filter_map(|frame| self.frame(frame)).collect();
        // Python 3.13 calls constructors through a frame whose file is `__init__`.
        let is_library = |path: &str| {
            path.contains("/python3") || path.starts_with("<frozen") || ["<shim>", "__init__"].contains(&path)
        };
        let is_in_library = is_library(&frames.first()?.0);
        let own = frames.into_iter().filter(|(path, _)| !is_library(path) || path.contains("-packages/"));
        Some(PythonStack { frames: own.map(|(_, text)| text).take(NAMED_FRAMES).collect(), is_in_library })
    }

    /// Returns the path of a frame's source file, and the frame as text.
    fn frame(&self, frame: u64) -> Option<(String, String)> {
        let layout = &self.layout;
        let code =
            self.word(frame, layout.code).filter(|code| self.word(*code, TYPE) == Some(self.code_type))?;
        let name = |offset| self.word(code, offset).and_then(|name| self.string(name)).unwrap_or("?".into());
        let (path, function) = (name(layout.file_name), name(layout.file_name + 8));
        let line = self.line(frame, code).map(|line| format!(":{line}")).unwrap_or_default();
        let text = format!("{function} ({}{line})", path.rsplit('/').next()?);
        Some((path, text))
    }

    fn line(&self, frame: u64, code: u64) -> Option<i64> {
        let layout = &self.layout;
        let table = self.contents(self.word(code, layout.line_table)?, BYTES, TABLE_BYTES_MAX)?;
        let instruction = self.word(frame, layout.instruction)?;
        let index = u64::from(instruction as u32);
        let increment = match layout.lines {
            Lines::Starts => increment_in_pairs(&table, |_, end| end <= index, None),
            Lines::Ranges => increment_in_pairs(&table, |start, _| start <= 2 * index, Some(i8::MIN)),
            Lines::Locations(start) => {
                increment_in_locations(&table, instruction.checked_sub(code + start)? / 2)?
            }
        };
        Some(i64::from(self.word(code, layout.first_line)? as u32) + increment)
    }

    /// Iterates over a linked list, whose head is reached from `start` through the pointers at the offsets in `path`.
    fn list(&self, start: u64, path: &[u64], next: u64) -> impl Iterator<Item = u64> {
        let head = path.iter().try_fold(start, |object, offset| self.word(object, *offset));
        std::iter::successors(head, move |item| self.word(*item, next)).take_while(|item| *item != 0)
    }

    fn word(&self, object: u64, offset: u64) -> Option<u64> {
        self.memory.read_words(Address(object.checked_add(offset)?)).ok().map(|[word]| word)
    }

    fn contents(&self, object: u64, offset: u64, bytes_max: u64) -> Option<Vec<u8>> {
        let length = self.word(object, SIZE).filter(|length| *length <= bytes_max)?;
        self.memory.read(Address(object + offset), length).ok()
    }

    fn string(&self, object: u64) -> Option<String> {
        self.word(object, STRING_STATE).filter(|state| state & COMPACT_ASCII == COMPACT_ASCII)?;
        String::from_utf8(self.contents(object, self.layout.string_text, NAME_BYTES_MAX)?).ok()
    }
}

/// Sums the line increments of the pairs whose range of bytecode `is_passed`; see `Objects/lnotab_notes.txt`.
fn increment_in_pairs(table: &[u8], is_passed: impl Fn(u64, u64) -> bool, no_line: Option<i8>) -> i64 {
    let (mut start, mut sum) = (0, 0);
    for [length, increment] in table.as_chunks().0 {
        let (end, increment) = (start + u64::from(*length), increment.cast_signed());
        if is_passed(start, end) && Some(increment) != no_line {
            sum += i64::from(increment);
        }
        start = end;
    }
    sum
}

/// Sums the line increments up to the instruction at `index`; see `Objects/locations.md`.
fn increment_in_locations(table: &[u8], index: u64) -> Option<i64> {
    let (mut end, mut sum) = (0, 0);
    // Only the first byte of an entry has its top bit set.
    for entry in table.chunk_by(|_, next| next & 0x80 == 0) {
        sum += match entry[0] >> 3 & 0xf {
            form @ 10..=12 => i64::from(form - 10),
            13 | 14 => {
                let length = entry[1..].iter().take(6).position(|byte| byte & 0x40 == 0)? + 1;
                let varint = entry[1..=length].iter().rfold(0, |all, byte| all << 6 | i64::from(byte & 0x3f));
                if varint & 1 == 0 { varint >> 1 } else { -(varint >> 1) }
            }
            _ => 0,
        };
        end += u64::from(entry[0] & 7) + 1;
        if index < end {
            return Some(sum);
        }
    }
    None
}
