//! Futexes, on which all locks, condition variables and channels wait.
//!
//! A thread that waits for another thread of its run ends its turn. But some locks belong to the whole program, such as those of
//! the allocator and of standard output, and another run may hold them. The thread then waits in the real kernel and keeps its
//! turn, so that its run does not depend on others.

use std::collections::BTreeMap;
use std::ffi::c_long;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;

use super::super::to_ns;
use crate::simulated::{self, Clock};

use super::call::{Answer, Argument, Call, Errno};
use super::filter::is_static;
use super::threads::Thread;
use super::world::{SLOTS, World, inside, is_inside};

/// The value of a futex on which a thread is parked, in Rust's standard library. Unparking sets it to 1.
const PARKED: u32 = u32::MAX;
/// The value of a lock of the C library for which threads wait.
const CONTENDED: u32 = 2;
/// One real wait for a holder outside the run.
const REAL_WAIT: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 100_000 };
/// The most such waits, and the fewest for a lock in a static variable, which any thread may hold.
const REAL_WAITS_MAX: u32 = 5_000;
const STATIC_WAITS_MIN: u32 = 200;

/// The futexes on which abandoned threads wait, each with the number of its run.
static ABANDONED: Mutex<BTreeMap<usize, u64>> = Mutex::new(BTreeMap::new());

/// The wait of a thread for a futex.
#[derive(Clone, Copy, Debug)]
pub(super) struct FutexWait {
    word: Argument,
    value: u32,
}

impl FutexWait {
    /// Returns true if the futex has another value, although no thread of the run has woken the waiting one.
    pub(super) fn has_changed(self, world: &World) -> bool {
        let now = self.word.futex();
        if (self.value, now) == (PARKED, 1) {
            world.note_disturbance();
        }
        now != self.value
    }
}

pub(super) fn note_abandoned(world: &World, wait: FutexWait) {
    ABANDONED.lock().map(|mut all| all.insert(wait.word.size(), world.run)).ok();
}

/// Answers the system call `futex`. The allocator makes it too, so nothing is allocated for its locks.
pub(super) fn answer(world: &World, call: Call) -> Option<Answer> {
    match call.arguments[1].int() & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => wake(world, call).map(Ok),
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if !is_inside() => wait(world, Thread::current()?, call),
        _ => None,
    }
}

fn wake(world: &World, call: Call) -> Option<c_long> {
    let [word, _, most, ..] = call.arguments;
    let mut woken = 0;
    for thread in world.threads.try_borrow().ok()?.iter() {
        if thread.futex.get().is_none_or(|wait| wait.word.size() != word.size()) {
            continue;
        } else if woken < most.int() {
            thread.futex.set(None);
            inside(|| thread.hand_over(world));
            woken += 1;
        } else {
            thread.futex.set(Some(FutexWait { word, value: word.futex() }));
        }
    }
    if woken > 0 {
        inside(|| world.own_futexes.borrow_mut().insert(word.size()));
        return Some(c_long::from(woken) + if woken < most.int() { call.pass().unwrap_or(0) } else { 0 });
    }
    let earlier = ABANDONED.try_lock().ok().and_then(|all| all.get(&word.size()).copied());
    if earlier.is_some_and(|run| run != world.run) && Thread::current().is_some() && !is_inside() {
        let remedy = "A pool in a static variable, such as the global one of rayon, ends with the node that has started \
            it. Create the pool in `serve`, or test the binary as a server: squall run --programs cluster.toml";
        inside(|| world.escape("hands work to a thread of an earlier run", remedy));
    }
    None
}

fn wait(world: &World, thread: &Thread, call: Call) -> Option<Answer> {
    let [word, operation, value, time, ..] = call.arguments;
    let (value, is_relative) =
        (value.int().cast_unsigned(), operation.int() & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT);
    if word.futex() != value {
        return Some(Err(Errno(libc::EAGAIN)));
    }
    if call.is_of_library && is_relative && value == CONTENDED {
        // The third word of a `pthread_mutex_t` names its holder. That of the allocator's lock is often 0, like the number of a
        // thread that has not begun yet.
        let holder = Some(word.element::<u32>(2).futex().cast_signed()).filter(|holder| *holder != 0)?;
        world.threads.try_borrow().ok()?.iter().find(|other| other.loan.thread_id.load(Relaxed) == holder)?;
    } else if value != PARKED
        && !world.own_futexes.borrow().contains(&word.size())
        && inside(|| is_released_from_outside(world, call, value))
    {
        return Some(Ok(0));
    }
    let clock = if operation.has(libc::FUTEX_CLOCK_REALTIME) { Clock::Wall } else { Clock::Monotonic };
    let start_ns = if is_relative { 0 } else { simulated::peek(clock) };
    let length_ns =
        time.read().map_or(u64::MAX, |time| to_ns(time).saturating_sub(start_ns).max(1).cast_unsigned());
    let until_ns = simulated::node_ns().saturating_add(length_ns);
    thread.futex.set(Some(FutexWait { word, value }));
    thread.wait(until_ns);
    if thread.futex.take().is_none() || simulated::node_ns() < until_ns {
        return Some(Ok(0));
    }
    inside(|| world.own_futexes.borrow_mut().insert(word.size()));
    Some(Err(Errno(libc::ETIMEDOUT)))
}

/// Waits in the real kernel until every other run has ended its current turn. Returns true if the futex has changed meanwhile.
fn is_released_from_outside(world: &World, call: Call, value: u32) -> bool {
    let word = call.arguments[0];
    // Two runs must not wait for each other.
    world.slot().count_turn();
    let turns = SLOTS.iter().map(|slot| (slot, slot.turns.load(Relaxed)));
    let busy: Vec<_> = turns.filter(|(_, turns)| turns % 2 == 1).collect();
    let waits_min = if is_static(word.size()) { STATIC_WAITS_MIN } else { 0 };
    let operation = Argument::new(libc::FUTEX_WAIT | call.arguments[1].int() & libc::FUTEX_PRIVATE_FLAG);
    let time = REAL_WAIT;
    let wait = call.like(
        libc::SYS_futex,
        &[word, operation, Argument::new(value), Argument::new(&raw const time as usize)],
    );
    let is_released = (0..REAL_WAITS_MAX)
        .take_while(|waits| {
            *waits < waits_min || busy.iter().any(|(slot, turns)| slot.turns.load(Relaxed) == *turns)
        })
        .any(|_| wait.pass() != Err(Errno(libc::ETIMEDOUT)));
    world.slot().count_turn();
    is_released || word.futex() != value
}
