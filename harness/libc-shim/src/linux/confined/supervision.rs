//! A watchdog that runs a function on a confined thread, and abandons the thread if it stops making progress.
//!
//! A signal can freeze the thread at any instruction, even inside the allocator, so the handler neither allocates nor
//! locks. It only hands over its stack. The supervising thread then captures a backtrace on that stack, using its own
//! thread-local storage.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::ffi::c_int;
use std::os::unix::thread::JoinHandleExt;
use std::panic::resume_unwind;
use std::sync::Mutex;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use crate::confinement::{Confinement, Stall, Termination};

use super::call::REAL_READ;
use super::context::{Registers, ThreadContext};
use super::exits::claim_process;
use super::filter;
use super::paths::real_name;
use super::place::CallSite;
use super::stopping::find_receivers_if_needed;
use super::world::{World, is_inside, slot_of, take_slot, with_world};

/// The interval between progress checks. The watchdog counts checks instead of time, so a debugger pause counts as one.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How many times to try freezing a run outside libc before forcing it. Inside libc, the thread may hold process-wide
/// locks.
const SAFE_FREEZE_ATTEMPTS: u32 = 200;

thread_local! {
    static IS_FROZEN: Cell<bool> = const { Cell::new(false) };
}

/// A guard that detaches the thread from its run when the run's function returns or panics.
struct WorldGuard;

impl Drop for WorldGuard {
    fn drop(&mut self) {
        // SAFETY: a null pointer detaches the thread from its `World`, so no pointer can dangle.
        unsafe { World::set_current(std::ptr::null()) }
    }
}

fn run_confined<T>(run: u64, rules: Confinement, act: impl FnOnce() -> T) -> T {
    claim_process();
    let has_filter = filter::install();
    let world = World {
        run,
        rules,
        driver: Default::default(),
        threads: Default::default(),
        descriptors: Default::default(),
        own_futexes: Default::default(),
        is_watching: false.into(),
        escape: None.into(),
        caveats: Default::default(),
        wakeups: Default::default(),
    };
    world.driver.claim();
    if !has_filter && !world.allows("system-calls") {
        let remedy = "Use a system with seccomp, or accept that with .allow_escape(\"system-calls\")";
        world.escape("may make system calls that Squall does not see", remedy);
    }
    let _guard = WorldGuard;
    // SAFETY: the guard is dropped before the world.
    unsafe { World::set_current(&raw const world) };
    act()
}

/// Calls `act` on a new thread with a stack of `stack_bytes` bytes. System calls made by that thread and by the nodes
/// that it starts are intercepted.
///
/// # Errors
///
/// Fails if `act` does not call [`heartbeat`](super::heartbeat) within `rules.stall_max`. Its thread is then frozen permanently.
pub fn confine<T: Send>(
    rules: Confinement,
    stack_bytes: usize,
    act: impl FnOnce() -> T + Send,
) -> Result<T, Stall> {
    let run = take_slot();
    let (slot, checks_max) = (slot_of(run), rules.stall_max.as_millis() / CHECK_INTERVAL.as_millis());
    let (alive, ended) = mpsc::channel::<()>();
    let confined = move || {
        let _alive = alive;
        run_confined(run, rules, act)
    };
    // SAFETY: this function returns only after the thread has exited or is permanently frozen, so its borrows are not
    // used later.
    let thread = unsafe { thread::Builder::new().stack_size(stack_bytes).spawn_unchecked(confined) };
    let thread = thread.expect("failed to spawn the simulation thread");
    let (mut heartbeats, mut checks, mut attempts) = (0, 0, 0);
    while ended.recv_timeout(if checks > checks_max { CHECK_INTERVAL / 20 } else { CHECK_INTERVAL })
        == Err(RecvTimeoutError::Timeout)
    {
        // SAFETY: a frozen thread never returns from the function that owns this value, and only this thread uses it
        // from now on.
        if let Some(frozen) = unsafe { slot.frozen.swap(std::ptr::null_mut(), Acquire).as_ref() } {
            let place = CallSite::from(frozen.backtrace()).to_string();
            let Frozen { node, termination, is_stopping, real_read, .. } = *frozen;
            return Err(Stall {
                node,
                place,
                termination,
                is_stopping,
                awaited: real_read.and_then(describe),
            });
        }
        find_receivers_if_needed();
        let now = slot.heartbeats.load(Relaxed);
        (checks, attempts) =
            if std::mem::replace(&mut heartbeats, now) == now { (checks + 1, attempts) } else { (0, 0) };
        if checks > checks_max {
            attempts += 1;
            slot.must_freeze.store(attempts > SAFE_FREEZE_ATTEMPTS, Relaxed);
            // SAFETY: the thread has not been joined, and has a handler for the signal.
            unsafe { libc::pthread_kill(thread.as_pthread_t(), libc::SIGSYS) };
        }
    }
    let result = thread.join();
    slot.release();
    Ok(result.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Describes a real descriptor on which a read can block.
fn describe(descriptor: c_int) -> Option<&'static str> {
    match real_name(descriptor).split_once(':') {
        _ if descriptor == libc::STDIN_FILENO => Some("standard input"),
        Some(("pipe", _)) => Some("a pipe"),
        Some(("socket", _)) => Some("a socket"),
        Some(("anon_inode", _)) => Some("an event descriptor"),
        _ => None,
    }
}

/// A thread that is permanently stopped in its signal handler.
#[derive(Debug)]
pub(super) struct Frozen {
    node: Option<usize>,
    termination: Option<Termination>,
    is_stopping: bool,
    real_read: Option<c_int>,
    thread_context: ThreadContext,
    /// The supervising thread's saved context while it runs on the frozen thread's stack.
    supervisor: Registers,
    /// The captured backtrace. Only the supervising thread accesses it, from either stack.
    backtrace: Mutex<Option<Backtrace>>,
}

impl Frozen {
    /// Returns the frozen thread's backtrace.
    fn backtrace(&self) -> Backtrace {
        self.thread_context.wait_until_lent();
        self.supervisor.claim();
        // SAFETY: the frozen thread has lent its registers in `give_up`, which then only calls `capture`.
        unsafe { self.supervisor.borrow_stack(&self.thread_context.registers) };
        self.backtrace.lock().expect("no panic in `capture`").take().expect("`capture` has run")
    }

    /// Captures a backtrace on the frozen stack, as the supervising thread. Never inlined, so that it uses that
    /// thread's thread-local storage.
    #[inline(never)]
    fn capture(&self) -> ! {
        *self.backtrace.lock().expect("no panic before this") = Some(Backtrace::force_capture());
        // SAFETY: the supervising thread has saved its registers in `backtrace`.
        unsafe { self.thread_context.registers.switch_to(&self.supervisor) };
        unreachable!("a frozen stack is borrowed once")
    }
}

/// Permanently stops the current thread from a signal handler, if that is safe or the watchdog forces it.
pub(super) fn freeze(is_in_library: bool) {
    with_world(|world| {
        let Some(world) = world else { return };
        let is_safe = !is_in_library && !is_inside();
        if (is_safe || world.slot().must_freeze.load(Relaxed)) && !IS_FROZEN.get() {
            give_up(world, None);
        }
    });
}

/// Permanently stops the current thread, and therefore its run.
pub(super) fn give_up(world: &World, termination: Option<Termination>) -> ! {
    IS_FROZEN.set(true);
    // Other runs need not wait for this time slice to end.
    world.slot().switches.store(0, Relaxed);
    let thread = world.current_thread();
    let frozen = Frozen {
        node: thread.map(|thread| thread.node.host).or_else(world.rules.node),
        is_stopping: thread.is_some_and(|thread| thread.is_dying()),
        real_read: REAL_READ.get(),
        termination,
        thread_context: ThreadContext::new(),
        supervisor: Registers::default(),
        backtrace: Mutex::new(None),
    };
    world.slot().frozen.store(std::ptr::from_ref(&frozen).cast_mut(), Release);
    frozen.thread_context.lend();
    frozen.capture()
}
