//! Simulated futexes, which underlie all locks, condition variables and channels.
//!
//! A thread that waits for another thread in its run yields to the scheduler. Some locks are process-wide, such as
//! those for the allocator and stdout, and another run may hold them. The thread then blocks in the real kernel without
//! yielding, so that its run's schedule does not depend on other runs.

use std::collections::BTreeMap;
use std::ffi::{c_int, c_long};
use std::rc::Rc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use super::super::system_call::raw;
use super::super::to_ns;
use crate::confinement::{LockWait, OWN_PROCESSES};
use crate::simulated::{self, Clock};

use super::call::{Argument, Errno, Syscall, SyscallResult};
use super::filter::is_static;
use super::place::CallSite;
use super::threads::Thread;
use super::world::{SLOTS, World, inside, is_inside, with_world};

/// The futex value for a parked thread in Rust's standard library. Unparking sets it to 1.
const PARKED: u32 = u32::MAX;
/// The futex value of a libc lock that has waiters.
const CONTENDED: u32 = 2;
/// The byte offset of the owner's thread ID in a `pthread_mutex_t`.
const HOLDER_OFFSET: usize = 8;
/// The timeout for each real futex wait on a lock that is held outside the run.
const REAL_WAIT: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 100_000 };
/// The maximum number of real futex waits.
const REAL_WAITS_MAX: u32 = 5_000;
/// The minimum number of real futex waits for a lock in a static variable, which any thread may hold.
const STATIC_WAITS_MIN: u32 = 200;

/// Maps each futex address on which an abandoned thread waits to its run ID and expected value.
static ABANDONED: Mutex<BTreeMap<usize, (u64, u32)>> = Mutex::new(BTreeMap::new());
static HAS_MET_STATIC_THREAD: AtomicBool = AtomicBool::new(false);

/// Substrings that identify lock-waiting functions of `std` and `parking_lot` in a backtrace.
const LOCKING: [&str; 7] = [
    "lock_contended",
    "read_contended",
    "write_contended",
    "lock_slow",
    "lock_shared_slow",
    "lock_exclusive_slow",
    "mutex_lock",
];

pub(super) fn note_static_thread() {
    HAS_MET_STATIC_THREAD.store(true, Relaxed);
}

/// Returns true if a node in any run has handed work to a thread that no longer exists or belongs to another run.
///
/// Only the first such node is detected, because a thread is not woken twice. Later nodes hang silently.
pub fn has_met_static_thread() -> bool {
    HAS_MET_STATIC_THREAD.load(Relaxed)
}

/// Returns the current run's threads that are blocked on a lock, if the run records source locations.
pub fn lock_waits() -> Vec<LockWait> {
    let wait = |thread: &Rc<Thread>| {
        let blocked = thread.blocked.borrow();
        let (since, place) = blocked.as_ref().filter(|(_, place)| place.is_within(&LOCKING))?;
        Some(LockWait { host: thread.node.host, since: *since, place: place.to_string() })
    };
    with_world(|world| Some(world?.threads.borrow().iter().filter_map(wait).collect())).unwrap_or_default()
}

/// Atomically loads a futex word, which other threads may modify.
///
/// # Safety
///
/// A thread must currently be waiting on this futex, which guarantees that the word is aligned and live.
unsafe fn load(word: Argument) -> u32 {
    // SAFETY: the caller guarantees that the word is valid.
    unsafe { AtomicU32::from_ptr(word.size() as *mut u32) }.load(Relaxed)
}

/// Returns true if the word at `address` equals `value`. The kernel does the comparison, so invalid addresses are safe.
fn holds(address: usize, value: c_int) -> bool {
    let operation = libc::FUTEX_CMP_REQUEUE | libc::FUTEX_PRIVATE_FLAG;
    let address = address as c_long;
    // SAFETY: the call wakes and requeues no threads, and writes nothing. It fails if the word is unreadable or
    // differs.
    unsafe { raw(libc::SYS_futex, [address, operation.into(), 0, 0, address, value.into()]) >= 0 }
}

/// A futex wait in progress. It exists only while the thread is inside the system call.
#[derive(Clone, Copy, Debug)]
pub(super) struct FutexWait {
    word: Argument,
    value: u32,
}

impl FutexWait {
    /// Returns true if the futex value has changed without a wake-up from a thread in this run.
    pub(super) fn has_changed(self, world: &World) -> bool {
        // SAFETY: the waiting thread is still inside the futex call.
        let now = unsafe { load(self.word) };
        if (self.value, now) == (PARKED, 1) {
            world.note_fault();
        }
        now != self.value
    }
}

pub(super) fn note_abandoned(world: &World, wait: FutexWait) {
    ABANDONED.lock().map(|mut all| all.insert(wait.word.size(), (world.run, wait.value))).ok();
}

/// Simulates the `futex` system call. The allocator also uses futexes, so handling its locks must not allocate.
pub(super) fn answer(world: &World, call: &Syscall) -> Option<SyscallResult> {
    assert_eq!(call.number(), libc::SYS_futex);
    match call.arguments()[1].int() & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => wake(world, call).map(Ok),
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if !is_inside() => {
            wait(world, world.current_thread()?, call)
        }
        _ => None,
    }
}

/// Returns the index of the one waiter to wake, or `None` for the oldest thread.
///
/// Idle pool threads wait with a timeout. Preferring the oldest of them lets the others expire.
fn choose_waiter<'a>(world: &World, mut waiters: impl Iterator<Item = &'a Rc<Thread>>) -> Option<usize> {
    let oldest = waiters.next().filter(|oldest| !oldest.has_deadline() && !is_inside())?;
    let count = Some(1 + waiters.count()).filter(|count| *count > 1)?;
    Some(inside(|| world.wakeups.choose(oldest))? as usize % count)
}

fn wake(world: &World, call: &Syscall) -> Option<c_long> {
    let [word, _, most, ..] = call.arguments();
    let mut woken = 0;
    let threads = world.threads.try_borrow().ok()?;
    let waiters = threads
        .iter()
        .filter(|thread| thread.futex.get().is_some_and(|wait| wait.word.size() == word.size()));
    let skipped = if most.int() == 1 { choose_waiter(world, waiters.clone()).unwrap_or(0) } else { 0 };
    for (index, thread) in waiters.enumerate() {
        if index >= skipped && woken < most.int() {
            thread.futex.set(None);
            inside(|| thread.hand_over(world));
            woken += 1;
        } else {
            // SAFETY: this thread waits for the futex.
            thread.futex.set(Some(FutexWait { word, value: unsafe { load(word) } }));
        }
    }
    if woken > 0 {
        inside(|| world.own_futexes.borrow_mut().insert(word.size()));
        return Some(c_long::from(woken) + if woken < most.int() { call.pass().unwrap_or(0) } else { 0 });
    }
    let earlier = ABANDONED.try_lock().ok().and_then(|all| all.get(&word.size()).copied());
    let is_of_node = world.current_thread().is_some_and(|thread| !thread.is_dying()) && !is_inside();
    if !is_of_node {
        return None;
    }
    let (run, value) = earlier?;
    // Within a run, threads from before and after a restart may share a field of the `System`.
    if run != world.run || value == PARKED || is_static(word.size()) {
        note_static_thread();
    }
    if run != world.run {
        inside(|| {
            let remedy = format!(
                "A thread stored in a static variable, such as rayon's global pool, dies with the node \
                 that started it. Create it in `serve`, or {OWN_PROCESSES}"
            );
            world.escape("hands work to a thread from an earlier run", &remedy)
        });
    }
    None
}

fn wait(world: &World, thread: &Thread, call: &Syscall) -> Option<SyscallResult> {
    let [word, operation, value, time, ..] = call.arguments();
    let (value, is_relative) =
        (value.int().cast_unsigned(), operation.int() & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT);
    // SAFETY: this call waits for the futex.
    if unsafe { load(word) } != value {
        return Some(Err(Errno(libc::EAGAIN)));
    }
    if call.is_of_library && is_relative && value == CONTENDED {
        // The lock may be a single allocator word instead of a `pthread_mutex_t`, and the following bytes are often 0.
        // A thread that has not started also has ID 0, so never treat 0 as an owner.
        let is_holder = |id: c_int| id != 0 && holds(word.size() + HOLDER_OFFSET, id);
        world
            .threads
            .try_borrow()
            .ok()?
            .iter()
            .find(|other| is_holder(other.thread_context.thread_id.load(Relaxed)))?;
    } else if value != PARKED
        && !world.own_futexes.borrow().contains(&word.size())
        && inside(|| is_released_from_outside(world, call, value))
    {
        return Some(Ok(0));
    }
    // The C library hides spurious wakeups from its callers.
    if !call.is_of_library && inside(|| world.wakeups.is_spurious(thread, word.size())) {
        if value == PARKED {
            // `park` waits again unless it finds a token. Any code that has the thread's handle may leave one.
            inside(|| std::thread::current().unpark());
        }
        return Some(Ok(0));
    }
    let clock = if operation.has(libc::FUTEX_CLOCK_REALTIME) { Clock::Wall } else { Clock::Monotonic };
    let start_ns = if is_relative { 0 } else { simulated::peek(clock) };
    // SAFETY: the fourth argument of a wait is a `timespec` pointer or null.
    let time = unsafe { time.pointer() }.read();
    let length_ns = time.map_or(u64::MAX, |time| to_ns(time).saturating_sub(start_ns).max(1).cast_unsigned());
    let until_ns = simulated::node_ns().saturating_add(length_ns);
    thread.futex.set(Some(FutexWait { word, value }));
    if world.rules.records_places && time.is_none() && value != PARKED {
        thread.blocked.replace(Some((Duration::from_nanos(simulated::elapsed_ns()), CallSite::alone())));
    }
    thread.wait(until_ns);
    inside(|| drop(thread.blocked.take()));
    if thread.futex.take().is_none() || simulated::node_ns() < until_ns {
        return Some(Ok(0));
    }
    inside(|| world.own_futexes.borrow_mut().insert(word.size()));
    Some(Err(Errno(libc::ETIMEDOUT)))
}

/// Blocks in the real kernel until every other run has finished its current time slice. Returns true if the futex
/// changed in the meantime.
fn is_released_from_outside(world: &World, call: &Syscall, value: u32) -> bool {
    let word = call.arguments()[0];
    // Two runs must not wait for each other.
    world.slot().count_switch();
    let switches = SLOTS.iter().map(|slot| (slot, slot.switches.load(Relaxed)));
    let busy: Vec<_> = switches.filter(|(_, switches)| switches % 2 == 1).collect();
    let waits_min = if is_static(word.size()) { STATIC_WAITS_MIN } else { 0 };
    let operation = Argument::new(libc::FUTEX_WAIT | call.arguments()[1].int() & libc::FUTEX_PRIVATE_FLAG);
    let time = REAL_WAIT;
    let arguments = [word, operation, Argument::new(value), Argument::new(&raw const time as usize)];
    // SAFETY: this is the caller's own wait, with a timeout that outlives the call.
    let wait = unsafe { call.like(libc::SYS_futex, &arguments) };
    let is_released = (0..REAL_WAITS_MAX)
        .take_while(|waits| {
            *waits < waits_min || busy.iter().any(|(slot, switches)| slot.switches.load(Relaxed) == *switches)
        })
        .any(|_| wait.pass() != Err(Errno(libc::ETIMEDOUT)));
    world.slot().count_switch();
    // SAFETY: the call waits for the futex.
    is_released || unsafe { load(word) } != value
}
