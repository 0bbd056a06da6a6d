//! Injects system calls into a stopped tracee. A small stub in the time page executes them in batches, so most need no
//! ptrace stop. Afterward, the tracee is stopped at syscall entry, like any waiting thread.

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::{c_long, pid_t};

use super::kernel::{about, bytes_of};
use crate::linux::arch::{Registers, page_code};
use crate::linux::calls::name_of;
use crate::linux::time::page::{SPARE_CODE, SPARE_DATA};
use crate::linux::tracing::memory::{Address, Memory};
use crate::linux::tracing::ptrace::{self, Stop};

/// The address of the syscall list.
const LIST: u64 = SPARE_CODE.start;
/// The maximum number of syscalls per batch, excluding the terminating one.
const CALLS_MAX: usize = (SPARE_CODE.end - LIST) as usize / size_of::<Entry>() - 1;
const DATA_BYTES_MAX: usize = (SPARE_DATA.end - SPARE_DATA.start) as usize;

/// A syscall number and its six arguments. The stub overwrites the number with the result.
type Entry = [u64; 7];

/// A thread that executes injected syscalls. Its registers are clobbered and all signals are blocked. A program's
/// threads share one batch buffer, so [flush](Self::flush) one thread before using another.
pub(super) struct Remote {
    pub(super) id: pid_t,
    calls: Vec<Entry>,
    data: Vec<u8>,
    /// The thread created by an injected syscall, if any.
    pub(super) born: Option<pid_t>,
}

impl Remote {
    pub(super) fn new(id: pid_t) -> Self {
        ptrace::block_signals(id, u64::MAX);
        Self { id, calls: Vec::new(), data: Vec::new(), born: None }
    }

    /// Stages `bytes` for the next syscall and returns their address in the tracee.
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

    /// Queues a syscall. This may flush the batch, so an error can come from an earlier syscall.
    pub(super) fn queue(&mut self, number: c_long, arguments: &[u64]) -> io::Result<()> {
        self.push(number, arguments);
        if self.calls.len() == CALLS_MAX || self.data.len() > DATA_BYTES_MAX / 2 {
            self.flush()?;
        }
        Ok(())
    }

    /// Executes a syscall immediately, after any queued ones, and returns its result.
    pub(super) fn call(&mut self, number: c_long, arguments: &[u64]) -> io::Result<u64> {
        self.push(number, arguments);
        self.flush()
    }

    /// Executes a syscall with an output buffer and returns the buffer's contents. `arguments` receives the buffer's
    /// address.
    pub(super) fn ask<const WORDS: usize, const COUNT: usize>(
        &mut self,
        number: c_long,
        arguments: impl FnOnce(u64) -> [u64; COUNT],
    ) -> io::Result<[u64; WORDS]> {
        let place = self.place_words(&[0; WORDS]);
        self.call(number, &arguments(place))?;
        Ok(Memory::of(self.id).read_words(Address(place))?)
    }

    /// Executes a syscall that does not return, such as `execve` or `exit_group`.
    pub(super) fn leave(mut self, number: c_long, arguments: &[u64]) -> io::Result<Stop> {
        self.push(number, arguments);
        self.run()
    }

    /// Executes the queued syscalls. Returns the last result, or the first error.
    pub(super) fn flush(&mut self) -> io::Result<u64> {
        let numbers: Vec<u64> = self.calls.iter().map(|[number, ..]| *number).collect();
        match self.run()? {
            Stop::Call => {}
            stop => return Err(unexpected(stop)),
        }
        let list = Memory::of(self.id).read(Address(LIST), (numbers.len() * size_of::<Entry>()) as u64)?;
        let mut result = 0;
        for (number, entry) in numbers.into_iter().zip(list.chunks(size_of::<Entry>())) {
            result = i64::from_ne_bytes(*entry.first_chunk().expect("an entry has words"));
            if result < 0 {
                let error = io::Error::from_raw_os_error(-result as i32);
                return Err(io::Error::new(error.kind(), about(name_of(number))(error)));
            }
        }
        Ok(result as u64)
    }

    fn run(&mut self) -> io::Result<Stop> {
        self.push(libc::SYS_sched_yield, &[]);
        let (calls, data) = (std::mem::take(&mut self.calls), std::mem::take(&mut self.data));
        if data.len() > DATA_BYTES_MAX {
            return super::refuse("a path that is too long");
        }
        let memory = Memory::of(self.id);
        memory.write(Address(SPARE_DATA.start), &data)?;
        memory.write(Address(LIST), &bytes_of(calls.as_flattened()))?;
        page_code::entering_stub(Registers::read(self.id), LIST).write(self.id);
        loop {
            ptrace::resume(self.id, 0);
            match ptrace::wait(self.id) {
                Stop::Call if Registers::read(self.id).number() != libc::SYS_sched_yield => {}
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

pub(super) fn unexpected(stop: Stop) -> io::Error {
    io::Error::other(format!("a thread has stopped unexpectedly ({stop:?})"))
}
