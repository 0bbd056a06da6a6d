//! The clocks and the random numbers of the run to which the current thread belongs.
//!
//! The replaced functions of the C library read this state at any moment: before `main`, in signal handlers, and while a
//! thread ends. It therefore needs no memory from the allocator and no destructor, and every field is a word of its own.

use std::cell::Cell;

/// The wall clock at the start of every run, in seconds since 1970: 14 November 2023, 22:13:20 UTC.
pub const EPOCH_S: u64 = 1_700_000_000;

/// The time by which each reading moves the clocks, so that a loop that waits for a time ends.
pub(crate) const READING_NS: u64 = 50;

/// The number of readings in a step for which the monotonic clock of a node stands still. Tokio rounds deadlines up, so its timers
/// are exact only on a clock that shows whole milliseconds.
const STILL_READINGS_MAX: u64 = 10_000;

/// What `Instant` shows at the start of a run. It is less than the time since any machine has started: the kernel then
/// regards deadlines that C code computes from it as past, and does not wait for days.
const MONOTONIC_START_NS: u64 = 1_000_000_000;

const NS_PER_S: u64 = 1_000_000_000;

/// A clock of the operating system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clock {
    /// The time since some start, which never goes back. `Instant` shows it.
    Monotonic,
    /// The time since 1970, which may be wrong. `SystemTime` shows it.
    Wall,
}

struct State {
    is_in_run: Cell<bool>,
    seed: Cell<u64>,
    /// The simulated time that was set last.
    elapsed_ns: Cell<u64>,
    /// The seed of the random numbers that the run draws until its simulated time changes.
    key: Cell<u64>,
    /// The number of random words since then.
    drawn: Cell<u64>,
    /// The time that the clocks show: at least `elapsed_ns`.
    now_ns: Cell<u64>,
    wall_offset_ns: Cell<i64>,
    /// The monotonic clock of the node whose thread has its turn, if there is one.
    node_ns: Cell<Option<u64>>,
    /// The number of times that this node has read it in this step.
    node_readings: Cell<u64>,
}

thread_local! {
    static STATE: State = const {
        State {
            is_in_run: Cell::new(false),
            seed: Cell::new(0),
            elapsed_ns: Cell::new(0),
            key: Cell::new(0),
            drawn: Cell::new(0),
            now_ns: Cell::new(0),
            wall_offset_ns: Cell::new(0),
            node_ns: Cell::new(None),
            node_readings: Cell::new(0),
        }
    };
    /// The state of the thread that drives the run, if the current thread belongs to one of its nodes.
    static SHARED: Cell<*const State> = const { Cell::new(std::ptr::null()) };
}

fn with_state<R>(act: impl FnOnce(&State) -> R) -> R {
    // SAFETY: the threads of nodes run only within calls of the driving thread, on its kernel thread.
    match unsafe { SHARED.get().as_ref() } {
        Some(shared) => act(shared),
        None => STATE.with(act),
    }
}

/// Returns a function that gives the state of the current thread to the thread of a node, which calls it.
pub(crate) fn share() -> impl FnOnce() {
    let state = with_state(std::ptr::from_ref);
    move || SHARED.set(state)
}

/// Ends the share of the current thread.
pub(crate) fn unshare() {
    SHARED.set(std::ptr::null());
}

/// Lets the monotonic clock be that of a node, which has read it so many times in this step.
pub(crate) fn enter_node(now_ns: u64, readings: u64) {
    with_state(|state| {
        state.node_ns.set(Some(now_ns));
        state.node_readings.set(readings);
    });
}

/// Lets the monotonic clock be that of the run again. Returns the number of the node's readings.
pub(crate) fn leave_node() -> u64 {
    with_state(|state| {
        state.node_ns.set(None);
        state.node_readings.get()
    })
}

/// Returns the time on the monotonic clock of the node whose thread has its turn.
pub(crate) fn node_ns() -> u64 {
    with_state(|state| state.node_ns.get().unwrap_or(0))
}

/// Returns true if the current thread belongs to a run.
pub(crate) fn is_in_run() -> bool {
    with_state(|state| state.is_in_run.get())
}

pub(crate) fn enter(seed: u64) {
    with_state(|state| {
        state.seed.set(seed);
        state.elapsed_ns.set(0);
        state.key.set(mix(seed));
        state.drawn.set(0);
        state.now_ns.set(0);
        state.wall_offset_ns.set(0);
        state.is_in_run.set(true);
    });
}

pub(crate) fn leave() {
    with_state(|state| state.is_in_run.set(false));
}

pub(crate) fn set_time(elapsed_ns: u64, wall_offset_ns: i64) {
    with_state(|state| {
        // Several hosts may set the same time, each with its own offset. They must not draw the same numbers.
        if state.elapsed_ns.replace(elapsed_ns) != elapsed_ns {
            state.key.set(mix(state.seed.get() ^ mix(elapsed_ns)));
            state.drawn.set(0);
        }
        state.now_ns.set(state.now_ns.get().max(elapsed_ns));
        state.wall_offset_ns.set(wall_offset_ns);
    });
}

pub(crate) fn elapsed_ns() -> u64 {
    with_state(|state| state.elapsed_ns.get())
}

/// Returns the next random word of the run.
pub(crate) fn next_word() -> u64 {
    with_state(|state| {
        let drawn = state.drawn.get().wrapping_add(1);
        state.drawn.set(drawn);
        mix(state.key.get().wrapping_add(drawn.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
    })
}

/// Returns what a clock shows, in nanoseconds, and moves the clocks a little.
pub(crate) fn read(clock: Clock) -> i64 {
    with_state(|state| match state.node_ns.get().filter(|_| clock == Clock::Monotonic) {
        Some(now_ns) => {
            state.node_readings.set(state.node_readings.get() + 1);
            if state.node_readings.get() > STILL_READINGS_MAX {
                state.node_ns.set(Some(now_ns + READING_NS));
            }
        }
        None => pass(READING_NS),
    });
    peek(clock)
}

/// Returns the time that a simulated clock shows, in nanoseconds, without moving the clock.
pub(crate) fn peek(clock: Clock) -> i64 {
    with_state(|state| {
        let start_ns = match clock {
            Clock::Monotonic => MONOTONIC_START_NS,
            Clock::Wall => EPOCH_S * NS_PER_S,
        };
        let now_ns = state.node_ns.get().filter(|_| clock == Clock::Monotonic).unwrap_or(state.now_ns.get());
        let shown_ns = i64::try_from(now_ns.saturating_add(start_ns)).unwrap_or(i64::MAX);
        match clock {
            Clock::Monotonic => shown_ns,
            Clock::Wall => shown_ns.saturating_add(state.wall_offset_ns.get()),
        }
    })
}

/// Moves the clocks, because the thread has read them or has slept.
pub(crate) fn pass(ns: u64) {
    with_state(|state| state.now_ns.set(state.now_ns.get().saturating_add(ns)));
}

/// Mixes the bits of a word (the output function of SplitMix64: Steele, Lea and Flood, OOPSLA 2014).
const fn mix(word: u64) -> u64 {
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}
