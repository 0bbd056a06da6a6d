//! The simulated clocks and random number generator for the current thread's run.
//!
//! The interposed libc functions may read this state at any time: before `main`, in signal handlers and during thread
//! teardown. It therefore has no heap allocations or destructor, and each field is a separate word.

use std::cell::Cell;

use squall_model::digest::mix;

/// The wall clock at the start of every run, in seconds since 1970: 14 November 2023, 22:13:20 UTC.
pub const EPOCH_S: u64 = 1_700_000_000;

/// How far each clock read advances the clocks, so that busy-wait loops terminate.
pub(crate) const CLOCK_READ_NS: u64 = 50;

/// The number of reads per step that do not advance a node's monotonic clock. Tokio rounds deadlines up, so its timers
/// are exact only while the clock is on a whole millisecond.
const FREE_CLOCK_READS_MAX: u64 = 10_000;

/// The monotonic clock's value at the start of a run. It is below any real uptime, so the kernel treats deadlines that
/// C code derives from it as expired instead of waiting for days.
const MONOTONIC_START_NS: u64 = 1_000_000_000;

const NS_PER_S: u64 = 1_000_000_000;

/// A kind of system clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clock {
    /// The clock behind `Instant`, which has an arbitrary origin and never goes backwards.
    Monotonic,
    /// The clock behind `SystemTime`, which counts from the Unix epoch and may be skewed.
    Wall,
}

struct State {
    is_in_run: Cell<bool>,
    seed: Cell<u64>,
    /// The simulated time most recently passed to `set_time`.
    elapsed_ns: Cell<u64>,
    /// The seed for random numbers in the current step. It changes whenever the simulated time does.
    key: Cell<u64>,
    /// The number of random words generated since `key` last changed.
    drawn: Cell<u64>,
    /// The current clock value, which is at least `elapsed_ns`.
    now_ns: Cell<u64>,
    wall_offset_ns: Cell<i64>,
    /// The monotonic clock of the currently running node, if any.
    node_ns: Cell<Option<u64>>,
    /// The number of times that the running node has read its monotonic clock in this step.
    node_clock_reads: Cell<u64>,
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
            node_clock_reads: Cell::new(0),
        }
    };
    /// On a node's thread, points to the state of the thread that drives the run. Null on other threads.
    static SHARED: Cell<*const State> = const { Cell::new(std::ptr::null()) };
}

fn with_state<R>(act: impl FnOnce(&State) -> R) -> R {
    // SAFETY: node threads run only during calls from the simulation thread, on its kernel thread.
    match unsafe { SHARED.get().as_ref() } {
        Some(shared) => act(shared),
        None => STATE.with(act),
    }
}

/// Returns a closure that a node's thread calls to share the current thread's clocks and random state.
pub(crate) fn share() -> impl FnOnce() {
    let state = with_state(std::ptr::from_ref);
    move || SHARED.set(state)
}

/// Detaches the current thread from the shared simulation state.
pub(crate) fn unshare() {
    SHARED.set(std::ptr::null());
}

/// Switches to a node's monotonic clock. `clock_reads` is how often the node has read it in this step.
pub(crate) fn enter_node(now_ns: u64, clock_reads: u64) {
    with_state(|state| {
        state.node_ns.set(Some(now_ns));
        state.node_clock_reads.set(clock_reads);
    });
}

/// Switches back to the run's monotonic clock. Returns how often the node has read its clock in this step.
pub(crate) fn leave_node() -> u64 {
    with_state(|state| {
        state.node_ns.set(None);
        state.node_clock_reads.get()
    })
}

/// Returns a number that depends only on the run's seed and the simulated time.
pub(crate) fn step_key() -> u64 {
    with_state(|state| state.key.get())
}

/// Returns the running node's monotonic time.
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
        // Several hosts may set the same time with different offsets. They must not get the same random numbers.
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

/// Returns the run's next random 64-bit word.
pub(crate) fn next_word() -> u64 {
    with_state(|state| {
        let drawn = state.drawn.get().wrapping_add(1);
        state.drawn.set(drawn);
        mix(state.key.get().wrapping_add(drawn.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
    })
}

/// Reads a clock in nanoseconds, and advances the clocks slightly.
pub(crate) fn read(clock: Clock) -> i64 {
    with_state(|state| match state.node_ns.get().filter(|_| clock == Clock::Monotonic) {
        Some(now_ns) => {
            state.node_clock_reads.set(state.node_clock_reads.get() + 1);
            if state.node_clock_reads.get() > FREE_CLOCK_READS_MAX {
                state.node_ns.set(Some(now_ns + CLOCK_READ_NS));
            }
        }
        None => pass(CLOCK_READ_NS),
    });
    peek(clock)
}

/// Reads a simulated clock in nanoseconds without advancing it.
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

/// Advances the clocks after a clock read or a sleep.
pub(crate) fn pass(ns: u64) {
    with_state(|state| state.now_ns.set(state.now_ns.get().saturating_add(ns)));
}
