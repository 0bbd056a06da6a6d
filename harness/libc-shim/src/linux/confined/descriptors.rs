//! The descriptors of simulated files and sockets.
//!
//! Their numbers are far above those of the real system, which knows none of them. Each run has a range of its own, so that a
//! descriptor in a static variable never names a file of another run.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_long};
use std::rc::Rc;
use std::task::Waker;

use super::call::{Answer, Call, Errno};
use super::files::OpenFile;
use super::polling::{Counter, Poller};
use super::sockets::Socket;
use super::threads::Node;
use super::world::{SLOTS, SLOTS_MAX, Slot, World};

/// The lowest number of a simulated descriptor.
pub(super) const FIRST_DESCRIPTOR: c_int = 1 << 30;
/// The largest number of open descriptors in a run.
const DESCRIPTORS_MAX: usize = FIRST_DESCRIPTOR as usize / SLOTS_MAX;

/// The thing behind a descriptor.
pub(super) enum Kind {
    File(OpenFile),
    Socket(Socket),
    Poller(Poller),
    Counter(Counter),
    /// The device `/dev/urandom`.
    Random,
}

/// An open file or socket, which several descriptors may name.
pub(super) struct Description {
    pub(super) node: Rc<Node>,
    pub(super) kind: Kind,
    /// The flags of `open` and `F_SETFL`.
    pub(super) flags: Cell<c_int>,
    /// The wakers of the pollers that watch it.
    pub(super) watchers: RefCell<Vec<Waker>>,
}

impl Description {
    /// Lets the pollers look at it again.
    pub(super) fn notify(&self) {
        self.watchers.borrow().iter().for_each(Waker::wake_by_ref);
    }

    pub(super) fn has(&self, flags: c_int) -> bool {
        self.flags.get() & flags != 0
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        // The crash has closed everything, and the next start may use the same ports.
        match &self.kind {
            _ if self.node.is_dying.get() => {}
            Kind::File(file) => file.close(&self.node),
            Kind::Socket(socket) => socket.close(),
            Kind::Poller(_) | Kind::Counter(_) | Kind::Random => {}
        }
    }
}

/// The open descriptors of a run.
#[derive(Default)]
pub(super) struct Table {
    open: Vec<Option<Rc<Description>>>,
    unused: Vec<usize>,
}

/// Returns the slot of the run that has a descriptor, and its index there; `None` for a real descriptor.
pub(super) fn owner(descriptor: c_int) -> Option<(&'static Slot, usize)> {
    let number = usize::try_from(descriptor.checked_sub(FIRST_DESCRIPTOR)?).ok()?;
    Some((&SLOTS[number / DESCRIPTORS_MAX], number % DESCRIPTORS_MAX))
}

impl World {
    /// Returns a descriptor for a new description.
    pub(super) fn open(&self, node: &Rc<Node>, kind: Kind, flags: c_int) -> Answer {
        let (node, flags) = (Rc::clone(node), Cell::new(flags));
        self.duplicate(Rc::new(Description { node, kind, flags, watchers: RefCell::default() }))
    }

    /// Returns another descriptor for a description.
    pub(super) fn duplicate(&self, description: Rc<Description>) -> Answer {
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

    /// Returns the description behind a descriptor of this run.
    pub(super) fn description(&self, descriptor: c_int) -> Option<Rc<Description>> {
        let (_, index) = owner(descriptor).filter(|(slot, _)| std::ptr::eq(*slot, self.slot()))?;
        self.descriptors.borrow().open.get(index)?.clone()
    }

    /// Frees a descriptor that is open.
    pub(super) fn close(&self, descriptor: c_int) {
        let Some((_, index)) = owner(descriptor) else { return };
        let table = &mut *self.descriptors.borrow_mut();
        table.open[index] = None;
        table.unused.push(index);
    }

    /// Answers `fcntl`. A node is one process, so it gets every lock.
    pub(super) fn control(&self, description: Rc<Description>, call: &Call) -> Answer {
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
            // SAFETY: these commands have a `flock`, which begins with its type.
            libc::F_GETLK | libc::F_OFD_GETLK => unsafe { value.pointer() }.write(libc::F_UNLCK as i16),
            libc::F_SETFD | libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_SETLK | libc::F_OFD_SETLKW => {}
            _ => return Err(Errno(libc::EINVAL)),
        }
        Ok(0)
    }
}
