//! The scheduler for a node's threads. One thread runs at a time, until it blocks or is preempted. The seed determines
//! which thread runs next, and how soon a woken thread runs.
//!
//! A crash cannot kill a thread at an arbitrary point, because it may hold process-wide locks. Instead, the threads
//! keep running without a network and on a scratch disk until they exit. Threads that do not exit are abandoned.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use squall_host::kernel;

use crate::confinement::NodeExit;
use crate::simulated;

use super::call::Errno;
use super::context::ThreadContext;
use super::futex::{self, FutexWait};
use super::locks::Locks;
use super::mappings::Mappings;
use super::place::CallSite;
use super::stopping::{Repetitions, Sampler};
use super::world::{World, inside, with_world};

pub(super) const NS_PER_MS: u64 = 1_000_000;
/// A thread's work budget per simulated millisecond, which makes time advance during busy polling. A system call
/// costs 1.
const WORK_MAX: u64 = 20_000;
/// The work units charged each time a thread is scheduled.
const TIME_SLICE_WORK: u64 = 10;
/// The maximum number of times that a crashed node's clock skips to its next timer to let its threads exit.
const LAST_TIMERS_MAX: u32 = 64;
/// The stack size of a node's main thread, matching that of a real main thread.
const STACK_BYTES: usize = 8 << 20;

/// A thread's start routine.
pub(super) type Start = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

/// The state shared by a node's threads, from startup until the next crash.
pub(super) struct Node {
    pub(super) host: usize,
    /// The node's unique `st_dev` value. Libraries use it to distinguish files in process-wide tables.
    pub(super) device: u64,
    /// The current time on the node's monotonic clock.
    now_ns: Cell<u64>,
    pub(super) is_dying: Cell<bool>,
    pub(super) is_dead: Cell<bool>,
    pub(super) mappings: Mappings,
    pub(super) locks: Locks,
    pub(super) umask: Cell<c_int>,
    /// Maps Unix socket names to loopback ports.
    pub(super) unix_ports: RefCell<BTreeMap<String, u16>>,
    threads: RefCell<Vec<Rc<Thread>>>,
    /// True if a thread has called `exit` or `abort`.
    has_exited: Cell<bool>,
    /// The details of the node's exit, kept until they are collected.
    exit: Cell<Option<NodeExit>>,
}

#[derive(Debug, Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

/// A simulated thread in a node.
pub(super) struct Thread {
    pub(super) node: Rc<Node>,
    pub(super) thread_context: Arc<ThreadContext>,
    id: Cell<libc::pthread_t>,
    pub(super) is_first: bool,
    flag: Arc<WakeFlag>,
    waker: Waker,
    /// The deadline of the thread's current wait.
    until_ns: Cell<u64>,
    /// The earliest time at which the thread may run, even if it is woken sooner.
    not_before_ns: Cell<u64>,
    pub(super) futex: Cell<Option<FutexWait>>,
    /// The last millisecond in which the thread ran, and the work units that it used in that millisecond.
    work: Cell<(u64, u64)>,
    has_ended: Cell<bool>,
    joiner: Cell<Option<Waker>>,
    /// The source location that started or last woke this thread, if the run records locations.
    pub(super) cause: RefCell<Option<Rc<CallSite>>>,
    /// When and where the thread began an untimed futex wait, if the run records locations.
    pub(super) blocked: RefCell<Option<(Duration, CallSite)>>,
    pub(super) repetitions: Repetitions,
}

/// The startup data passed to a new thread.
struct ThreadStart {
    thread_context: Arc<ThreadContext>,
    thread: *const Thread,
    world: *const World,
    inherit: Box<dyn FnOnce()>,
    start: Start,
    argument: *mut c_void,
}

thread_local! {
    static CURRENT: Cell<*const Thread> = const { Cell::new(std::ptr::null()) };
    /// The node whose main thread is being spawned by the current thread.
    static STARTING: Cell<*const Rc<Node>> = const { Cell::new(std::ptr::null()) };
}

pub(super) fn decide(site: &'static str) -> u64 {
    kernel::with(|kernel| kernel.decide(site)).unwrap_or(0)
}

impl World {
    /// Returns the current thread, if it belongs to a node.
    pub(super) fn current_thread(&self) -> Option<&Thread> {
        // SAFETY: the node keeps the thread alive until it exits or is abandoned. A thread leaves its world before
        // exiting, so the borrow of the world ends first.
        unsafe { CURRENT.get().as_ref() }
    }
}

/// Calls `act` with the current thread, if it belongs to a node.
pub(super) fn with_thread<R>(act: impl FnOnce(&Thread) -> R) -> Option<R> {
    with_world(|world| world?.current_thread().map(act))
}

impl Thread {
    pub(super) fn is_dying(&self) -> bool {
        self.node.is_dying.get()
    }

    /// Returns true if the thread's current wait has a timeout.
    pub(super) fn has_deadline(&self) -> bool {
        self.until_ns.get() != u64::MAX
    }

    /// Returns true if the node has not crashed and has other threads.
    pub(super) fn has_other_threads(&self) -> bool {
        !self.is_dying() && self.node.threads.borrow().len() > 1
    }

    /// Yields to the scheduler until the thread is woken or its clock reaches `until_ns`.
    pub(super) fn wait(&self, until_ns: u64) {
        self.until_ns.set(until_ns);
        assert!(std::ptr::eq(self, CURRENT.get()), "only the current thread can wait");
        with_world(|world| {
            let world = world.expect("a node's thread belongs to a run");
            // SAFETY: this is the current thread. The simulation thread saved its registers when it began this time
            // slice.
            unsafe { self.thread_context.registers.switch_to(&world.driver) }
        });
    }

    /// Terminates the current thread's simulated process. The thread never runs again.
    pub(super) fn exit(&self, describe: impl FnOnce() -> NodeExit) -> ! {
        if !self.is_dying() {
            self.node.exit.set(Some(describe()));
            self.node.has_exited.set(true);
        }
        self.suspend_forever()
    }

    /// Suspends the current thread, which never runs again.
    pub(super) fn suspend_forever(&self) -> ! {
        self.not_before_ns.set(u64::MAX);
        self.wait(u64::MAX);
        unreachable!("the thread is never scheduled")
    }

    /// Suspends the current thread for `length_ns` of simulated time.
    pub(super) fn sleep(&self, length_ns: u64) {
        let until_ns = simulated::node_ns().saturating_add(length_ns);
        while simulated::node_ns() < until_ns {
            self.wait(until_ns);
        }
    }

    /// Charges work units to the current thread. If that exceeds its budget, it waits for the next millisecond.
    pub(super) fn spend(&self, work: u64) {
        if self.is_exhausted_after(work) {
            self.wait(0);
        }
    }

    fn is_exhausted_after(&self, work: u64) -> bool {
        let (now_ms, (then_ms, done)) = (self.node.now_ns.get() / NS_PER_MS, self.work.get());
        let done = if now_ms == then_ms { done + work } else { work };
        self.work.set((now_ms, done));
        if done > WORK_MAX {
            self.not_before_ns.set((now_ms + 1) * NS_PER_MS);
        }
        done > WORK_MAX
    }

    /// Wakes this thread. Unless it is the node's main thread, it may be randomly delayed by a few milliseconds.
    pub(super) fn hand_over(&self, world: &World) {
        self.waker.wake_by_ref();
        if self.is_first || self.is_dying() {
            return;
        }
        let delay_ms =
            [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 3][decide("host.hand-over") as usize % 16];
        self.not_before_ns.set(self.node.now_ns.get() + delay_ms * NS_PER_MS);
        if world.rules.records_places {
            self.cause.replace(Some(Rc::new(CallSite::alone())));
        }
    }

    fn can_run(&self, world: &World, now_ns: u64) -> bool {
        self.not_before_ns.get() <= now_ns
            && (self.flag.0.load(Relaxed)
                || self.until_ns.get() <= now_ns
                || self.futex.get().is_some_and(|wait| wait.has_changed(world)))
    }
}

/// The threads and epoll instances that wait for an object to change.
#[derive(Default)]
pub(super) struct Waiters(RefCell<Vec<Waker>>);

impl Waiters {
    pub(super) fn add(&self, context: &Context<'_>) {
        let mut wakers = self.0.borrow_mut();
        if !wakers.iter().any(|waker| waker.data() == context.waker().data()) {
            wakers.push(context.waker().clone());
        }
    }

    pub(super) fn wake(&self) {
        self.0.borrow_mut().drain(..).for_each(Waker::wake);
    }
}

/// Polls `attempt` until it is ready, blocking the thread between polls. Fails with `EAGAIN` after `limit_ns` in total.
pub(super) fn wait_for<T>(
    limit_ns: u64,
    mut attempt: impl FnMut(&mut Context<'_>) -> Poll<Result<T, Errno>>,
) -> Result<T, Errno> {
    with_world(|world| {
        let thread = if limit_ns > 0 { world.and_then(World::current_thread) } else { None };
        let until_ns = simulated::node_ns().saturating_add(limit_ns);
        let mut context = Context::from_waker(thread.map_or(Waker::noop(), |thread| &thread.waker));
        loop {
            if let Poll::Ready(result) = attempt(&mut context) {
                return result;
            }
            thread.filter(|_| simulated::node_ns() < until_ns).ok_or(Errno(libc::EAGAIN))?.wait(until_ns);
        }
    })
}

/// Returns the node that will own a thread spawned by the current thread.
pub(super) fn node_of_new_thread(world: &World) -> Option<Rc<Node>> {
    // SAFETY: `Process::start` sets the pointer only while its node lives.
    unsafe { STARTING.get().as_ref() }.or(world.current_thread().map(|thread| &thread.node)).cloned()
}

/// Spawns a thread in a node. `create` must start an OS thread with the given routine and argument, and return its ID.
///
/// # Safety
///
/// `start` must be safe to call with `argument` on a new thread.
pub(super) unsafe fn create(
    world: &World,
    node: Rc<Node>,
    (start, argument): (Start, *mut c_void),
    create: impl FnOnce(Start, *mut c_void) -> Result<libc::pthread_t, c_int>,
) -> c_int {
    let (flag, is_first) = (Arc::<WakeFlag>::default(), world.current_thread().is_none());
    let thread = Rc::new(Thread {
        node,
        thread_context: Arc::new(ThreadContext::new()),
        id: Cell::new(0),
        is_first,
        waker: Arc::clone(&flag).into(),
        flag,
        until_ns: Cell::new(0),
        not_before_ns: Cell::new(0),
        futex: Cell::new(None),
        work: Cell::new((0, 0)),
        has_ended: Cell::new(false),
        joiner: Cell::new(None),
        cause: RefCell::new(None),
        blocked: RefCell::new(None),
        repetitions: Repetitions::default(),
    });
    let (clocks, kernel, others) = (simulated::share(), kernel::share(), (world.rules.inherit)());
    let inherit = Box::new(move || {
        clocks();
        kernel();
        others();
    });
    let thread_start = ThreadStart {
        thread_context: Arc::clone(&thread.thread_context),
        thread: &raw const *thread,
        world,
        inherit,
        start,
        argument,
    };
    match create(begin, Box::into_raw(Box::new(thread_start)).cast()) {
        Ok(id) => thread.id.set(id),
        Err(error) => {
            world.escape(
                "cannot start another thread",
                "Make the node's threads exit when `serve` is dropped",
            );
            return error;
        }
    }
    thread.hand_over(world);
    thread.node.threads.borrow_mut().push(Rc::clone(&thread));
    world.threads.borrow_mut().push(thread);
    0
}

/// The entry point for node threads. It starts on a new OS thread and continues on the simulation thread.
unsafe extern "C-unwind" fn begin(thread_start: *mut c_void) -> *mut c_void {
    let thread_start = thread_start.cast::<ThreadStart>();
    // SAFETY: `create` passed ownership of a `ThreadStart`. Only its `Arc` is read before the context is handed over.
    let ThreadStart { thread, world, inherit, start, argument, .. } = unsafe {
        (*thread_start).thread_context.lend();
        *Box::from_raw(thread_start)
    };
    CURRENT.set(thread);
    // SAFETY: a thread runs only when its world schedules it. The key exists, and `start` receives its own argument.
    unsafe {
        (*thread).repetitions.stack_top.set(&raw const argument as usize);
        World::set_current(world);
        inherit();
        libc::pthread_setspecific(end_key(), std::ptr::without_provenance(1));
        start(argument)
    }
}

/// Returns the pthread key whose destructor hands an exiting thread's context back to its OS thread.
fn end_key() -> libc::pthread_key_t {
    static KEY: OnceLock<libc::pthread_key_t> = OnceLock::new();
    *inside(|| {
        KEY.get_or_init(|| {
            let mut key = 0;
            // SAFETY: `key` is valid for writes.
            assert_eq!(unsafe { libc::pthread_key_create(&raw mut key, Some(end)) }, 0, "a free key");
            key
        })
    })
}

/// A pthread key destructor that removes the exiting thread from the simulation, in the last of libc's four destructor
/// rounds.
unsafe extern "C" fn end(round: *mut c_void) {
    if (round as usize) < 4 {
        // SAFETY: the key exists, and its value is only a number.
        unsafe { libc::pthread_setspecific(end_key(), round.wrapping_byte_add(1)) };
        return;
    }
    // The thread and its world may be gone when the real thread continues here, so no reference to them crosses the switch.
    let last_switch = with_world(|world| {
        let (world, thread) = (world?, world?.current_thread()?);
        thread.has_ended.set(true);
        if let Some(joiner) = thread.joiner.take() {
            joiner.wake();
        }
        // The OS thread needs its second stack until it resumes here.
        Some((Arc::clone(&thread.thread_context), &raw const world.driver))
    });
    let Some((thread_context, driver)) = last_switch else { return };
    CURRENT.set(std::ptr::null());
    simulated::unshare();
    // SAFETY: the thread leaves its world. The simulation thread saved its registers when it began this time slice.
    unsafe {
        World::set_current(std::ptr::null());
        thread_context.registers.switch_to(driver);
    }
}

/// Waits for the thread with this ID to finish, if it belongs to the run.
pub(super) fn wait_for_end(world: &World, id: libc::pthread_t) {
    let Some(thread) = world.threads.borrow().iter().find(|thread| thread.id.get() == id).cloned() else {
        return;
    };
    let _ = wait_for(u64::MAX, |context| {
        thread.joiner.set(Some(context.waker().clone()));
        if thread.has_ended.get() { Poll::Ready(Ok(())) } else { Poll::Pending }
    });
}

/// A node's simulated process, from startup until the next crash. Dropping it runs its threads to completion.
pub struct Process(Rc<Node>);

impl std::fmt::Debug for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Process").field("host", &self.0.host).finish_non_exhaustive()
    }
}

impl Process {
    /// Spawns a host's main thread, with the clock at `now_ms`. The thread calls `main` when it is first scheduled.
    ///
    /// # Panics
    ///
    /// If the current thread is not the simulation thread of a confined run.
    pub fn start(host: usize, now_ms: u64, main: Box<dyn FnOnce()>) -> Self {
        /// Wraps a non-`Send` closure that never actually leaves its kernel thread.
        struct Main(Box<dyn FnOnce()>);
        // SAFETY: the scheduler calls the closure on the kernel thread that created it.
        unsafe impl Send for Main {}
        static DEVICES: AtomicU64 = AtomicU64::new(1 << 16);

        let is_driver = with_world(|world| world.is_some_and(|world| world.current_thread().is_none()));
        assert!(is_driver, "only a confined run can start processes");
        let node = Rc::new(Node {
            host,
            device: DEVICES.fetch_add(1, Relaxed),
            now_ns: Cell::new(now_ms * NS_PER_MS),
            is_dying: Cell::new(false),
            is_dead: Cell::new(false),
            mappings: Mappings::default(),
            locks: Locks::default(),
            umask: Cell::new(0o022),
            unix_ports: RefCell::default(),
            threads: RefCell::default(),
            has_exited: Cell::new(false),
            exit: Cell::new(None),
        });
        let main = Main(main);
        STARTING.set(&raw const node);
        let started = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || { main }.0());
        STARTING.set(std::ptr::null());
        assert!(started.is_err() || node.threads.borrow().len() == 1, "pthread_create is Squall's");
        Self(node)
    }

    /// Advances the host's clock to `now_ms`, and runs its threads until all are blocked.
    pub fn run(&mut self, now_ms: u64) {
        with_world(|world| self.run_at(world.expect("a process lives within its run"), now_ms * NS_PER_MS));
    }

    fn run_at(&mut self, world: &World, now_ns: u64) {
        let node = &self.0;
        node.now_ns.set(now_ns.max(node.now_ns.get()));
        let mut clock_reads = 0;
        while let Some(thread) = self.next(world) {
            thread.flag.0.store(false, Relaxed);
            thread.is_exhausted_after(TIME_SLICE_WORK);
            thread.thread_context.wait_until_lent();
            simulated::enter_node(node.now_ns.get(), clock_reads);
            world.slot().count_switch();
            // SAFETY: this is the simulation thread, and the other thread has saved its registers.
            unsafe { world.driver.switch_to(&thread.thread_context.registers) };
            world.slot().count_switch();
            world.wakeups.note_progress(&thread);
            node.now_ns.set(simulated::node_ns());
            clock_reads = simulated::leave_node();
            if thread.has_ended.get() {
                for threads in [&node.threads, &world.threads] {
                    threads.borrow_mut().retain(|other| !Rc::ptr_eq(other, &thread));
                }
                thread.thread_context.give_back();
            }
        }
    }

    /// Picks a runnable thread at random.
    fn next(&self, world: &World) -> Option<Rc<Thread>> {
        if self.0.has_exited.get() && !self.0.is_dying.get() {
            return None;
        }
        let threads = self.0.threads.borrow();
        let mut ready = threads.iter().filter(|thread| thread.can_run(world, self.0.now_ns.get()));
        let first = ready.next()?;
        let others: Vec<_> = ready.collect();
        let chosen = if others.is_empty() { 0 } else { decide("host.turn") as usize % (others.len() + 1) };
        Some(Rc::clone(others.get(chosen).unwrap_or(&first)))
    }

    /// Takes the record of the `exit` or `abort` call that terminated the process, if any.
    pub fn take_exit(&self) -> Option<NodeExit> {
        self.0.exit.take()
    }

    /// Writes changes in memory-mapped files back to the simulated disk.
    pub fn write_back(&self) {
        inside(|| self.0.mappings.write_back_all(self.0.host));
    }

    /// Runs the threads to completion, and abandons any that do not finish.
    fn end(&mut self, world: &World) {
        self.0.is_dying.set(true);
        super::heartbeat();
        let _sampler = Sampler::start();
        self.0.threads.borrow().iter().for_each(|thread| thread.waker.wake_by_ref());
        let mut now_ns = Some(0);
        for _ in 0..=LAST_TIMERS_MAX {
            let Some(next_ns) = now_ns else { break };
            self.run_at(world, next_ns);
            let due_ns = |thread: &Rc<Thread>| match thread.flag.0.load(Relaxed) {
                true => thread.not_before_ns.get(),
                false => thread.until_ns.get().max(thread.not_before_ns.get()),
            };
            now_ns = self.0.threads.borrow().iter().map(due_ns).min().filter(|ns| *ns < u64::MAX / 4);
        }
        self.0.is_dead.set(true);
        world.threads.borrow_mut().retain(|thread| !thread.node.is_dead.get());
        for thread in self.0.threads.take() {
            if let Some(wait) = thread.futex.get() {
                futex::note_abandoned(world, wait);
            }
            thread.thread_context.abandon();
            // The real thread is still on its second stack.
            std::mem::forget(Arc::clone(&thread.thread_context));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        with_world(|world| {
            if let Some(world) = world {
                self.end(world);
            }
        });
    }
}
