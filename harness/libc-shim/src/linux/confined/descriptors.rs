//! The descriptor table for simulated files and sockets.
//!
//! Simulated descriptor numbers are far above real ones, and are unknown to the kernel. Each run has its own range, so
//! a descriptor kept in a static variable never refers to another run's file.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_long};
use std::rc::Rc;
use std::task::Waker;

use super::call::{Errno, Syscall, SyscallResult};
use super::files::OpenFile;
use super::locks;
use super::pipes::PipeEnd;
use super::polling::{Counter, Poller};
use super::sockets::Socket;
use super::threads::Node;
use super::world::{SLOTS, SLOTS_MAX, Slot, World};

/// The lowest simulated descriptor number.
pub(super) const FIRST_DESCRIPTOR: c_int = 1 << 30;
/// The maximum number of open descriptors per run.
const DESCRIPTORS_MAX: usize = FIRST_DESCRIPTOR as usize / SLOTS_MAX;

/// The object that a file descriptor refers to.
pub(super) enum Kind {
    File(OpenFile),
    Socket(Socket),
    Poller(Poller),
    Counter(Counter),
    Pipe(PipeEnd),
    /// The `/dev/urandom` device.
    Random,
}

/// An open file description, which several descriptors may share.
pub(super) struct Description {
    pub(super) node: Rc<Node>,
    pub(super) kind: Kind,
    /// The file status flags, set by `open` and `F_SETFL`.
    pub(super) flags: Cell<c_int>,
    /// Wakers for the epoll instances that watch this description.
    pub(super) watchers: RefCell<Vec<Waker>>,
}

impl Description {
    /// Notifies the watching epoll instances that readiness may have changed.
    pub(super) fn notify(&self) {
        self.watchers.borrow().iter().for_each(Waker::wake_by_ref);
    }

    /// Returns how long a read or write may block.
    pub(super) fn limit_ns(&self) -> u64 {
        if self.has(libc::O_NONBLOCK) { 0 } else { u64::MAX }
    }

    pub(super) fn has(&self, flags: c_int) -> bool {
        self.flags.get() & flags != 0
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        if let Kind::File(file) = &self.kind {
            self.node.locks.release(file);
        }
        // The crash already closed everything, and the restarted node may reuse the same ports.
        match &self.kind {
            _ if self.node.is_dying.get() => {}
            Kind::File(file) => file.close(&self.node),
            Kind::Socket(socket) => socket.close(),
            Kind::Poller(_) | Kind::Counter(_) | Kind::Pipe(_) | Kind::Random => {}
        }
    }
}

/// A run's file descriptor table.
#[derive(Default)]
pub(super) struct Table {
    open: Vec<Option<Rc<Description>>>,
    unused: Vec<usize>,
}

/// Returns the slot of the run that owns a descriptor and its index in that run's table, or `None` for a real
/// descriptor.
pub(super) fn owner(descriptor: c_int) -> Option<(&'static Slot, usize)> {
    let number = usize::try_from(descriptor.checked_sub(FIRST_DESCRIPTOR)?).ok()?;
    Some((&SLOTS[number / DESCRIPTORS_MAX], number % DESCRIPTORS_MAX))
}

impl World {
    /// Creates an open file description and allocates a descriptor for it.
    pub(super) fn open(&self, node: &Rc<Node>, kind: Kind, flags: c_int) -> SyscallResult {
        let (node, flags) = (Rc::clone(node), Cell::new(flags));
        self.duplicate(Rc::new(Description { node, kind, flags, watchers: RefCell::default() }))
    }

    /// Allocates a new descriptor for an existing open file description.
    pub(super) fn duplicate(&self, description: Rc<Description>) -> SyscallResult {
        let table = &mut *self.descriptors.borrow_mut();
        let index = table.unused.pop().unwrap_or(table.open.len());
        if index == DESCRIPTORS_MAX {
            return Err(Errno(libc::EMFILE));
        }
        table.open.resize(table.open.len().max(index + 1), None);
        table.open[index] = Some(description);
        Ok(c_long::from(FIRST_DESCRIPTOR)
            + (self.run as usize % SLOTS_MAX * DESCRIPTORS_MAX + index) as c_long)
    }

    /// Looks up the open file description for one of this run's descriptors.
    pub(super) fn description(&self, descriptor: c_int) -> Option<Rc<Description>> {
        let (_, index) = owner(descriptor).filter(|(slot, _)| std::ptr::eq(*slot, self.slot()))?;
        self.descriptors.borrow().open.get(index)?.clone()
    }

    /// Closes an open descriptor.
    pub(super) fn close(&self, descriptor: c_int) {
        let Some((_, index)) = owner(descriptor) else { return };
        let table = &mut *self.descriptors.borrow_mut();
        table.open[index] = None;
        table.unused.push(index);
    }

    /// Simulates `fcntl`.
    pub(super) fn control(&self, description: Rc<Description>, call: &Syscall) -> SyscallResult {
        const CHANGEABLE: c_int = libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT;
        assert_eq!(call.number(), libc::SYS_fcntl);
        let [_, command, value, ..] = call.arguments();
        match command.int() {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => return self.duplicate(description),
            libc::F_GETFD => return Ok(libc::FD_CLOEXEC.into()),
            libc::F_GETFL => return Ok(description.flags.get().into()),
            libc::F_SETFL => {
                description.flags.set(description.flags.get() & !CHANGEABLE | value.int() & CHANGEABLE)
            }
            libc::F_GETLK
            | libc::F_SETLK
            | libc::F_SETLKW
            | libc::F_OFD_GETLK
            | libc::F_OFD_SETLK
            | libc::F_OFD_SETLKW => {
                let Kind::File(file) = &description.kind else { return Err(Errno(libc::EBADF)) };
                // SAFETY: these commands take a `flock`.
                return locks::control(&description.node, file, command.int(), unsafe { value.pointer() });
            }
            libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ => {
                let Kind::Pipe(pipe) = &description.kind else { return Err(Errno(libc::EBADF)) };
                return pipe.resize((command.int() == libc::F_SETPIPE_SZ).then(|| value.int() as usize));
            }
            libc::F_SETFD => {}
            libc::F_SETLEASE | libc::F_NOTIFY | libc::F_SETOWN => {
                self.ignored("requests signals with fcntl");
                return Err(Errno(libc::EINVAL));
            }
            _ => return Err(Errno(libc::EINVAL)),
        }
        Ok(0)
    }
}
