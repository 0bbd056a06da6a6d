//! Simulated I/O multiplexing: `epoll`, `poll`, and the `eventfd` used to wake them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::{c_int, c_long};
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use super::call::{Errno, Pointer, SyscallResult};
use super::descriptors::{Description, Kind};
use super::threads::{wait_for, with_thread};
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
        Kind::Poller(_) => 0,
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
            let events =
                world.description(entry.fd).map_or(0, |description| events_of(&description, context));
            entry.revents = (events & (c_int::from(entry.events) | ALWAYS)) as i16;
            place.write(entry);
            entry.revents != 0
        };
        entries.clone().filter(is_ready).count()
    })
}

/// The counter of an `eventfd`.
#[derive(Default)]
pub(super) struct Counter {
    value: Cell<u64>,
    readers: RefCell<Vec<Waker>>,
}

impl Counter {
    fn events(&self, context: &Context<'_>) -> c_int {
        let mut readers = self.readers.borrow_mut();
        if !readers.iter().any(|reader| reader.will_wake(context.waker())) {
            readers.push(context.waker().clone());
        }
        if self.value.get() > 0 { libc::EPOLLIN | libc::EPOLLOUT } else { libc::EPOLLOUT }
    }

    pub(super) fn add(&self, more: u64) {
        self.value.set(self.value.get().saturating_add(more));
        self.readers.borrow_mut().drain(..).for_each(Waker::wake);
    }

    /// Waits until the counter is nonzero, then returns its value and resets it.
    pub(super) fn take(&self, limit_ns: u64) -> Result<u64, Errno> {
        wait_for(limit_ns, |context| match self.events(context) & libc::EPOLLIN {
            0 => Poll::Pending,
            _ => Poll::Ready(Ok(self.value.take())),
        })
    }
}

/// An epoll instance's queue of possibly ready descriptors, and the waker for the thread waiting on it.
#[derive(Default)]
struct Changes(Mutex<(VecDeque<c_int>, Option<Waker>)>);

impl Changes {
    fn lock(&self) -> MutexGuard<'_, (VecDeque<c_int>, Option<Waker>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A waker that adds one descriptor to an epoll instance's queue of possibly ready descriptors.
struct Watcher(Arc<Changes>, c_int);

impl Wake for Watcher {
    fn wake(self: Arc<Self>) {
        let (changed, waiter) = &mut *self.0.lock();
        if !changed.contains(&self.1) {
            changed.push_back(self.1);
        }
        if let Some(waiter) = waiter.take() {
            waiter.wake();
        }
    }
}

struct Interest {
    description: Weak<Description>,
    event: libc::epoll_event,
    waker: Waker,
}

/// A simulated epoll instance.
#[derive(Default)]
pub(super) struct Poller {
    interests: RefCell<BTreeMap<c_int, Interest>>,
    changes: Arc<Changes>,
}

impl Poller {
    /// Simulates `epoll_ctl`. If `event` is `None`, removes the descriptor. Real descriptors, such as the one that
    /// tokio uses for signals, are never ready.
    pub(super) fn control(&self, world: &World, descriptor: c_int, event: Option<libc::epoll_event>) {
        let old = self.interests.borrow_mut().remove(&descriptor);
        let Some(description) = world.description(descriptor) else { return };
        let mut watchers = description.watchers.borrow_mut();
        watchers.retain(|waker| old.as_ref().is_none_or(|old| old.waker.data() != waker.data()));
        let Some(event) = event else { return };
        let waker = Waker::from(Arc::new(Watcher(Arc::clone(&self.changes), descriptor)));
        waker.wake_by_ref();
        watchers.push(waker.clone());
        let interest = Interest { description: Rc::downgrade(&description), event, waker };
        self.interests.borrow_mut().insert(descriptor, interest);
    }

    /// Simulates `epoll_wait`.
    pub(super) fn wait<'a>(
        &self,
        places: impl Iterator<Item = Pointer<'a, libc::epoll_event>> + Clone,
        limit_ns: u64,
    ) -> SyscallResult {
        wait_for_events(limit_ns, |context| {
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
                self.changes.lock().1 = Some(context.waker().clone());
            }
            count
        })
    }

    fn take_event(&self, descriptor: c_int) -> Option<libc::epoll_event> {
        let mut interests = self.interests.borrow_mut();
        let Interest { description, event, waker } = interests.get_mut(&descriptor)?;
        let wanted = Some(event.events.cast_signed()).filter(|wanted| *wanted != 0)?;
        let events = events_of(&*description.upgrade()?, &Context::from_waker(waker)) & (wanted | ALWAYS);
        if events == 0 {
            return None;
        } else if wanted & libc::EPOLLONESHOT != 0 {
            event.events = 0;
        } else if wanted & libc::EPOLLET == 0 {
            waker.wake_by_ref();
        }
        Some(libc::epoll_event { events: events.cast_unsigned(), ..*event })
    }
}
