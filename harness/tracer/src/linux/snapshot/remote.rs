//! Lets a stopped thread make system calls for the tracer. A few instructions in its time page work through a list of them, so
//! that most need no stop. Afterwards the thread stands before a call, as threads do that wait.

use std::arch::global_asm;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::{c_long, pid_t, user_regs_struct};

use super::kernel::{about, bytes_of};
use crate::linux::calls::name_of;
use crate::linux::time::page::{SPARE_CODE, SPARE_DATA};
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace::{self, Stop};

/// The room for the instructions. The list follows them.
const CODE_BYTES: usize = 64;
const LIST: u64 = SPARE_CODE.start + CODE_BYTES as u64;
/// The most calls in the list, without the one that ends it.
const CALLS_MAX: usize = (SPARE_CODE.end - LIST) as usize / size_of::<Entry>() - 1;
const DATA_BYTES_MAX: usize = (SPARE_DATA.end - SPARE_DATA.start) as usize;

/// The number of a call, which its result replaces, and its arguments.
type Entry = [u64; 7];

global_asm!(
    ".globl squall_tracer_calls",
    "squall_tracer_calls:",
    "2: mov rax, [rbx]",
    "mov rdi, [rbx+8]",
    "mov rsi, [rbx+16]",
    "mov rdx, [rbx+24]",
    "mov r10, [rbx+32]",
    "mov r8, [rbx+40]",
    "mov r9, [rbx+48]",
    "syscall",
    "mov [rbx], rax",
    "add rbx, 56",
    "jmp 2b",
    ".skip 64 - (. - squall_tracer_calls)",
);

unsafe extern "C" {
    safe static squall_tracer_calls: [u8; CODE_BYTES];
}

/// A thread that makes calls. It loses its registers and blocks all signals. The threads of a program share the list, so the calls
/// of one must be [made](Self::flush) before those of another.
pub(super) struct Remote {
    pub(super) id: pid_t,
    calls: Vec<Entry>,
    data: Vec<u8>,
    /// The thread that a call has created.
    pub(super) born: Option<pid_t>,
}

impl Remote {
    pub(super) fn new(id: pid_t) -> Self {
        ptrace::block_signals(id, u64::MAX);
        Self { id, calls: Vec::new(), data: Vec::new(), born: None }
    }

    /// Returns the address at which the next call finds these bytes.
    pub(super) fn place(&mut self, bytes: &[u8]) -> u64 {
        let at = self.data.len();
        self.data.extend(bytes);
        self.data.resize(self.data.len().next_multiple_of(8), 0);
        SPARE_DATA.start + at as u64
    }

    pub(super) fn place_words(&mut self, words: &[u64]) -> u64 {
        self.place(&bytes_of(words))
    }

    pub(super) fn place_path(&mut self, path: &Path) -> u64 {
        self.place(&[path.as_os_str().as_bytes(), &[0]].concat())
    }

    fn push(&mut self, number: c_long, arguments: &[u64]) {
        let mut entry = [number as u64, 0, 0, 0, 0, 0, 0];
        entry[1..=arguments.len()].copy_from_slice(arguments);
        self.calls.push(entry);
    }

    /// Adds a call to the list. The error may be that of an earlier one.
    pub(super) fn queue(&mut self, number: c_long, arguments: &[u64]) -> io::Result<()> {
        self.push(number, arguments);
        if self.calls.len() == CALLS_MAX || self.data.len() > DATA_BYTES_MAX / 2 {
            self.flush()?;
        }
        Ok(())
    }

    /// Makes a call now, and returns its result.
    pub(super) fn call(&mut self, number: c_long, arguments: &[u64]) -> io::Result<u64> {
        self.push(number, arguments);
        self.flush()
    }

    /// Makes a call that writes to the address which `arguments` gets, and returns what it has written.
    pub(super) fn ask<const WORDS: usize, const COUNT: usize>(
        &mut self,
        number: c_long,
        arguments: impl FnOnce(u64) -> [u64; COUNT],
    ) -> io::Result<[u64; WORDS]> {
        let place = self.place_words(&[0; WORDS]);
        self.call(number, &arguments(place))?;
        Ok(Memory::of(self.id).read_words(Address(place))?)
    }

    /// Makes a call that does not return to the list: it executes a program, or ends the process.
    pub(super) fn leave(mut self, number: c_long, arguments: &[u64]) -> io::Result<Stop> {
        self.push(number, arguments);
        self.run()
    }

    /// Makes the calls of the list. Returns the result of the last one, or the first error.
    pub(super) fn flush(&mut self) -> io::Result<u64> {
        let numbers: Vec<u64> = self.calls.iter().map(|[number, ..]| *number).collect();
        match self.run()? {
            Stop::Call => {}
            stop => return Err(io::Error::other(format!("a thread has stopped unexpectedly ({stop:?})"))),
        }
        let list = Memory::of(self.id).read(Address(LIST), (numbers.len() * size_of::<Entry>()) as u64)?;
        let mut result = 0;
        for (number, entry) in numbers.into_iter().zip(list.chunks(size_of::<Entry>())) {
            result = i64::from_ne_bytes(*entry.first_chunk().expect("an entry has words"));
            if result < 0 {
                return Err(about(name_of(number))(io::Error::from_raw_os_error(-result as i32)));
            }
        }
        Ok(result as u64)
    }

    fn run(&mut self) -> io::Result<Stop> {
        self.push(libc::SYS_sched_yield, &[]);
        let (calls, data) = (std::mem::take(&mut self.calls), std::mem::take(&mut self.data));
        if data.len() > DATA_BYTES_MAX {
            return super::refuse("a path of thousands of bytes");
        }
        let memory = Memory::of(self.id);
        memory.write(Address(SPARE_DATA.start), &data)?;
        let code = [&squall_tracer_calls[..], &bytes_of(calls.as_flattened())].concat();
        memory.write(Address(SPARE_CODE.start), &code)?;
        let before = ptrace::registers(self.id);
        let registers = user_regs_struct { rip: SPARE_CODE.start, rbx: LIST, orig_rax: u64::MAX, ..before };
        ptrace::set_registers(self.id, &registers);
        loop {
            ptrace::resume(self.id, 0);
            match ptrace::wait(self.id) {
                Stop::Call if ptrace::registers(self.id).orig_rax != libc::SYS_sched_yield as u64 => {}
                Stop::NewThread(id) | Stop::NewProcess(id) => {
                    ptrace::wait(id);
                    self.born = Some(id);
                }
                Stop::Interrupted | Stop::Passing => {}
                stop => return Ok(stop),
            }
        }
    }
}
