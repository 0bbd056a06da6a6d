//! Pipes between the threads of a node. Data is available immediately, and no fault affects it.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ffi::{c_int, c_long};
use std::rc::Rc;
use std::task::{Context, Poll};

use super::call::{Errno, SyscallResult};
use super::threads::{Waiters, wait_for};

/// The default and maximum capacities of a pipe on Linux, in bytes.
const CAPACITY_BYTES: usize = 64 << 10;
const CAPACITY_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
struct Pipe {
    bytes: RefCell<VecDeque<u8>>,
    capacity: Cell<usize>,
    /// True once either end is closed.
    is_closed: Cell<bool>,
    waiters: Waiters,
}

/// The read end or the write end of a pipe.
pub(super) struct PipeEnd {
    pipe: Rc<Pipe>,
    is_writer: bool,
}

impl PipeEnd {
    /// Creates a pipe, and returns its read end and its write end.
    pub(super) fn pair() -> [Self; 2] {
        let pipe = Rc::new(Pipe { capacity: Cell::new(CAPACITY_BYTES), ..Pipe::default() });
        [false, true].map(|is_writer| Self { pipe: Rc::clone(&pipe), is_writer })
    }

    pub(super) fn unread_bytes(&self) -> usize {
        self.pipe.bytes.borrow().len()
    }

    fn free_bytes(&self) -> usize {
        self.pipe.capacity.get() - self.unread_bytes()
    }

    /// Changes the pipe's capacity to at least `wanted` bytes, if that is set. Returns the capacity.
    pub(super) fn resize(&self, wanted: Option<usize>) -> SyscallResult {
        match wanted {
            Some(bytes) if bytes > CAPACITY_BYTES_MAX => return Err(Errno(libc::EPERM)),
            Some(bytes) if bytes < self.unread_bytes() => return Err(Errno(libc::EBUSY)),
            Some(bytes) => {
                self.pipe.capacity.set(bytes.max(libc::PIPE_BUF).next_power_of_two());
                self.pipe.waiters.wake();
            }
            None => {}
        }
        Ok(self.pipe.capacity.get() as c_long)
    }

    /// Returns the ready epoll events, and wakes `context` when they change.
    pub(super) fn events(&self, context: &Context<'_>) -> c_int {
        self.pipe.waiters.add(context);
        let when = |holds: bool, event| if holds { event } else { 0 };
        if self.is_writer {
            when(self.free_bytes() >= libc::PIPE_BUF, libc::EPOLLOUT)
                | when(self.pipe.is_closed.get(), libc::EPOLLERR)
        } else {
            when(self.unread_bytes() > 0, libc::EPOLLIN) | when(self.pipe.is_closed.get(), libc::EPOLLHUP)
        }
    }

    pub(super) fn read(&self, buffer: &mut [u8], limit_ns: u64) -> Result<usize, Errno> {
        if self.is_writer {
            return Err(Errno(libc::EBADF));
        }
        let count = wait_for(limit_ns, |context| {
            if self.unread_bytes() > 0 || self.pipe.is_closed.get() || buffer.is_empty() {
                return Poll::Ready(Ok(self.unread_bytes().min(buffer.len())));
            }
            self.pipe.waiters.add(context);
            Poll::Pending
        })?;
        std::io::Read::read_exact(&mut *self.pipe.bytes.borrow_mut(), &mut buffer[..count])?;
        self.pipe.waiters.wake();
        Ok(count)
    }

    /// Writes as many bytes as possible within the time limit. A write of at most `PIPE_BUF` bytes is atomic.
    pub(super) fn write(&self, bytes: &[u8], limit_ns: u64) -> SyscallResult {
        if !self.is_writer {
            return Err(Errno(libc::EBADF));
        }
        let mut written = 0;
        let result = wait_for(limit_ns, |context| {
            if self.pipe.is_closed.get() {
                return Poll::Ready(Err(Errno(libc::EPIPE)));
            }
            let count = self.free_bytes().min(bytes.len() - written);
            if count > 0 && (count == bytes.len() || bytes.len() > libc::PIPE_BUF) {
                self.pipe.bytes.borrow_mut().extend(&bytes[written..written + count]);
                written += count;
                self.pipe.waiters.wake();
            }
            if written == bytes.len() {
                return Poll::Ready(Ok(0));
            }
            self.pipe.waiters.add(context);
            Poll::Pending
        });
        if written == 0 { result } else { Ok(written as c_long) }
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        self.pipe.is_closed.set(true);
        self.pipe.waiters.wake();
    }
}
