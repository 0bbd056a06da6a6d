//! Simulated I/O multiplexing: `epoll`, `poll`, and the `eventfd` used to wake them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::{c_int, c_long};
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use super::call::{Errno, Pointer, SyscallResult};
use super::descriptors::{Description, Kind};
use super::paths::real_name;
use super::threads::{Waiters, wait_for, with_thread};
use super::world::World;

/// The work units charged for a zero-timeout poll, which a runtime makes when its tasks yield.
const POLLING_WORK: u64 = 200;
/// The events that are always reported, even if not requested.
const ALWAYS: c_int = libc::EPOLLERR | libc::EPOLLHUP;

/// Returns a description's ready epoll events, and wakes `context` when they change. `poll` uses the same bit values.
fn events_of(description: &Description, context: &Context<'_>) -> c_int {
    match &description.kind {
        Kind::Socket(socket) => socket.events(context),
        Kind::Counter(counter) => counter.events(context),
        Kind::File(_) | Kind::Random => libc::EPOLLIN | libc::EPOLLOUT,
        Kind::Pipe(pipe) => pipe.events(context),
        Kind::Poller(poller) => poller.events(context),
    }
}

/// Calls `scan` until it finds events or `limit_ns` elapses. Returns the number of events.
fn wait_for_events(limit_ns: u64, mut scan: impl FnMut(&Context<'_>) -> usize) -> SyscallResult {
    if limit_ns == 0 {
        with_thread(|thread| thread.spend(POLLING_WORK));
    }
    let found = wait_for(limit_ns, |context| match scan(context) {
        0 => Poll::Pending,
        count => Poll::Ready(Ok(count as c_long)),
    });
    Ok(found.unwrap_or(0))
}

/// Simulates `poll`. Real descriptors are never ready.
pub(super) fn poll<'a>(
    world: &World,
    entries: impl Iterator<Item = Pointer<'a, libc::pollfd>> + Clone,
    limit_ns: u64,
) -> SyscallResult {
    wait_for_events(limit_ns, |context| {
        let is_ready = |place: &Pointer<'_, libc::pollfd>| {
            let Some(mut entry) = place.read() else { return false };
            let events = world.description(entry.fd).map_or(0, |description| {
                if let (Kind::Socket(socket), 0) = (&description.kind, limit_ns) {
                    socket.deliver_local();
                }
                events_of(&description, context)
            });
            entry.revents = (events & (c_int::from(entry.events) | ALWAYS)) as i16;
            place.write(entry);
            entry.revents != 0
        };
        entries.clone().filter(is_ready).count()
    })
}

/// The counter of an `eventfd`.
pub(super) struct Counter {
    value: Cell<u64>,
    is_semaphore: bool,
    readers: Waiters,
}

impl Counter {
    pub(super) fn new(value: u64, is_semaphore: bool) -> Self {
        Self { value: Cell::new(value), is_semaphore, readers: Waiters::default() }
    }

    fn events(&self, context: &Context<'_>) -> c_int {
        self.readers.add(context);
        if self.value.get() > 0 { libc::EPOLLIN | libc::EPOLLOUT } else { libc::EPOLLOUT }
    }

    pub(super) fn add(&self, more: u64) {
        self.value.set(self.value.get().saturating_add(more));
        self.readers.wake();
    }

    /// Waits until the counter is nonzero, then takes its whole value, or 1 from a semaphore.
    pub(super) fn take(&self, limit_ns: u64) -> Result<u64, Errno> {
        wait_for(limit_ns, |context| match self.events(context) & libc::EPOLLIN {
            0 => Poll::Pending,
            _ if self.is_semaphore => {
                self.value.set(self.value.get() - 1);
                Poll::Ready(Ok(1))
            }
            _ => Poll::Ready(Ok(self.value.take())),
        })
    }
}

/// An epoll instance's queue of possibly ready descriptors, and the wakers of those waiting on it.
#[derive(Default)]
struct Changes(Mutex<(VecDeque<c_int>, Vec<Waker>)>);

impl Changes {
    fn add_waiter(&self, context: &Context<'_>) {
        let waiters = &mut self.lock().1;
        if !waiters.iter().any(|waiter| waiter.data() == context.waker().data()) {
            waiters.push(context.waker().clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, (VecDeque<c_int>, Vec<Waker>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A waker that adds one descriptor to an epoll instance's queue of possibly ready descriptors.
struct Watcher(Arc<Changes>, c_int);

impl Wake for Watcher {
    fn wake(self: Arc<Self>) {
        let (changed, waiters) = &mut *self.0.lock();
        if !changed.contains(&self.1) {
            changed.push_back(self.1);
        }
        waiters.drain(..).for_each(Waker::wake);
    }
}

struct Interest {
    description: Weak<Description>,
    event: libc::epoll_event,
    waker: Waker,
}

impl Interest {
    /// Returns the requested events that are ready, if any, and subscribes to their next change.
    fn ready_events(&self) -> Option<c_int> {
        let wanted = Some(self.event.events.cast_signed()).filter(|wanted| *wanted != 0)?;
        let events = events_of(&*self.description.upgrade()?, &Context::from_waker(&self.waker));
        Some(events & (wanted | ALWAYS)).filter(|events| *events != 0)
    }
}

/// A simulated epoll instance.
#[derive(Default)]
pub(super) struct Poller {
    interests: RefCell<BTreeMap<c_int, Interest>>,
    changes: Arc<Changes>,
    /// Identifies the waker of the last wait that has ended. The next wait replaces that waker.
    finished_waiter: Cell<Option<*const ()>>,
}

impl Poller {
    /// Simulates `epoll_ctl`. If `event` is `None`, removes the descriptor. Real descriptors, such as the one that
    /// tokio uses for signals, are never ready.
    pub(super) fn control(
        &self,
        world: &World,
        operation: c_int,
        descriptor: c_int,
        event: Option<libc::epoll_event>,
    ) -> Result<(), Errno> {
        let Some(description) = world.description(descriptor) else {
            // Tokio's own descriptor is a socket.
            if event.is_some() && real_name(descriptor).starts_with("pipe:") {
                world.ignored("waits for a real pipe with epoll");
            }
            return Ok(());
        };
        let is_same = |interest: &Interest| interest.description.as_ptr() == Rc::as_ptr(&description);
        let is_known = self.interests.borrow().get(&descriptor).is_some_and(is_same);
        match (&description.kind, operation == libc::EPOLL_CTL_ADD, is_known) {
            (Kind::File(_), ..) => return Err(Errno(libc::EPERM)),
            (Kind::Poller(inner), ..) if inner.contains(self) => return Err(Errno(libc::ELOOP)),
            (_, true, true) => return Err(Errno(libc::EEXIST)),
            (_, false, false) => return Err(Errno(libc::ENOENT)),
            _ => {}
        }
        let old = self.interests.borrow_mut().remove(&descriptor);
        let mut watchers = description.watchers.borrow_mut();
        watchers.retain(|waker| old.as_ref().is_none_or(|old| old.waker.data() != waker.data()));
        let Some(event) = event else { return Ok(()) };
        let waker = Waker::from(Arc::new(Watcher(Arc::clone(&self.changes), descriptor)));
        waker.wake_by_ref();
        watchers.push(waker.clone());
        let interest = Interest { description: Rc::downgrade(&description), event, waker };
        self.interests.borrow_mut().insert(descriptor, interest);
        Ok(())
    }

    /// Returns true if `other` is this instance, or is nested in it.
    fn contains(&self, other: &Self) -> bool {
        let leads_there = |interest: &Interest| {
            interest
                .description
                .upgrade()
                .is_some_and(|watched| matches!(&watched.kind, Kind::Poller(inner) if inner.contains(other)))
        };
        std::ptr::eq(self, other) || self.interests.borrow().values().any(leads_there)
    }

    /// Returns `EPOLLIN` if a wait would find an event, and wakes `context` when that may have changed.
    fn events(&self, context: &Context<'_>) -> c_int {
        self.changes.add_waiter(context);
        let (changed, interests) = (self.changes.lock().0.clone(), self.interests.borrow());
        let ready = changed.iter().filter_map(|descriptor| interests.get(descriptor)?.ready_events());
        if ready.count() > 0 { libc::EPOLLIN } else { 0 }
    }

    /// Simulates `epoll_wait`.
    pub(super) fn wait<'a>(
        &self,
        places: impl Iterator<Item = Pointer<'a, libc::epoll_event>> + Clone,
        limit_ns: u64,
    ) -> SyscallResult {
        let mut waiter = None;
        let result = wait_for_events(limit_ns, |context| {
            // Taking an event may requeue its descriptor, which is left for the next pass.
            let changed = self.changes.lock().0.len();
            let events = (0..changed).filter_map(|_| {
                let descriptor = self.changes.lock().0.pop_front()?;
                self.take_event(descriptor)
            });
            let mut count = 0;
            // Zip the output slots first, so that no event is consumed without a slot to store it.
            for (place, event) in places.clone().zip(events) {
                place.write(event);
                count += 1;
            }
            if count == 0 && limit_ns > 0 {
                let finished = self.finished_waiter.take();
                self.changes.lock().1.retain(|waker| Some(waker.data()) != finished);
                self.changes.add_waiter(context);
                waiter = Some(context.waker().data());
            }
            count
        });
        self.finished_waiter.set(waiter.or(self.finished_waiter.get()));
        result
    }

    fn take_event(&self, descriptor: c_int) -> Option<libc::epoll_event> {
        let mut interests = self.interests.borrow_mut();
        let interest = interests.get_mut(&descriptor)?;
        let events = interest.ready_events()?;
        let Interest { event, waker, .. } = interest;
        let wanted = event.events.cast_signed();
        if wanted & libc::EPOLLONESHOT != 0 {
            event.events = 0;
        } else if wanted & libc::EPOLLET == 0 {
            waker.wake_by_ref();
        }
        Some(libc::epoll_event { events: events.cast_unsigned(), ..*event })
    }
}
