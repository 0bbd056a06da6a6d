//! The threads of a node. One runs at a time, until it waits or is interrupted; the seed decides which is next, and how soon a woken one runs.
//!
//! A crash cannot stop a thread in the middle, because it may hold locks of the whole program. The threads run on without a
//! network and with a disk that is thrown away, until they end. Those that do not end are abandoned.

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
use super::context::Loan;
use super::futex::{self, FutexWait};
use super::mappings::Mappings;
use super::place::Place;
use super::world::{World, inside, with_world};

pub(super) const NS_PER_MS: u64 = 1_000_000;
/// The work after which a thread waits for the next millisecond, so that time passes while it polls. A system call is 1.
const WORK_MAX: u64 = 20_000;
/// The work of one turn.
const TURN_WORK: u64 = 10;
/// The number of times that the clock of a crashed node jumps to its next timer, so that its threads can end.
const LAST_TIMERS_MAX: u32 = 64;
/// The size of the stack of a node's first thread, as large as that of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// The function with which a thread begins.
pub(super) type Start = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

/// The state that the threads of a node share, from one start to the next crash.
pub(super) struct Node {
    pub(super) host: usize,
    /// The number of the node's device. Libraries tell files apart by it, in tables of the whole program.
    pub(super) device: u64,
    /// The time on the monotonic clock.
    now_ns: Cell<u64>,
    pub(super) is_dying: Cell<bool>,
    pub(super) is_dead: Cell<bool>,
    pub(super) mappings: Mappings,
    /// The ports behind the names of Unix sockets.
    pub(super) unix_ports: RefCell<BTreeMap<String, u16>>,
    threads: RefCell<Vec<Rc<Thread>>>,
    /// True if a thread has ended the process, and its call until that is taken.
    has_exited: Cell<bool>,
    exit: Cell<Option<NodeExit>>,
}

#[derive(Debug, Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

/// A thread of a node.
pub(super) struct Thread {
    pub(super) node: Rc<Node>,
    pub(super) loan: Arc<Loan>,
    id: Cell<libc::pthread_t>,
    pub(super) is_first: bool,
    flag: Arc<WakeFlag>,
    waker: Waker,
    /// The time at which the thread's wait ends at the latest.
    until_ns: Cell<u64>,
    /// The time before which the thread does not run, even if it is woken.
    not_before_ns: Cell<u64>,
    pub(super) futex: Cell<Option<FutexWait>>,
    /// A millisecond, and the work that the thread has done in it.
    work: Cell<(u64, u64)>,
    has_ended: Cell<bool>,
    joiner: Cell<Option<Waker>>,
    /// The place from which the thread was started or last woken, in a run that records places.
    pub(super) cause: RefCell<Option<Rc<Place>>>,
    /// The time and the place at which the thread began to wait for a futex without a limit, in such a run.
    pub(super) blocked: RefCell<Option<(Duration, Place)>>,
}

/// Everything that a new thread needs for its first turn.
struct Birth {
    loan: Arc<Loan>,
    thread: *const Thread,
    world: *const World,
    inherit: Box<dyn FnOnce()>,
    start: Start,
    argument: *mut c_void,
}

thread_local! {
    static CURRENT: Cell<*const Thread> = const { Cell::new(std::ptr::null()) };
    /// The node whose first thread the current thread is creating.
    static STARTING: Cell<*const Rc<Node>> = const { Cell::new(std::ptr::null()) };
}

pub(super) fn decide(site: &'static str) -> u64 {
    kernel::with(|kernel| kernel.decide(site)).unwrap_or(0)
}

impl World {
    /// Returns the current thread, if it belongs to a node.
    pub(super) fn current_thread(&self) -> Option<&Thread> {
        // SAFETY: the node keeps the thread until it has ended or never runs again. A thread ends only after it has left its world,
        // so the borrow of the world ends before.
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

    /// Returns true if the node runs, and has other threads.
    pub(super) fn has_rivals(&self) -> bool {
        !self.is_dying() && self.node.threads.borrow().len() > 1
    }

    /// Ends the turn of the current thread, until it is woken or its clock shows `until_ns`.
    pub(super) fn wait(&self, until_ns: u64) {
        self.until_ns.set(until_ns);
        assert!(std::ptr::eq(self, CURRENT.get()), "only the current thread can wait");
        with_world(|world| {
            let world = world.expect("a thread of a node has a world");
            // SAFETY: this is the current thread. The driving thread has saved its registers when it began this turn.
            unsafe { self.loan.registers.switch_to(&world.driver) }
        });
    }

    /// Ends the process of the current thread, which never runs again.
    pub(super) fn exit(&self, describe: impl FnOnce() -> NodeExit) -> ! {
        if !self.is_dying() {
            self.node.exit.set(Some(describe()));
            self.node.has_exited.set(true);
        }
        self.not_before_ns.set(u64::MAX);
        self.wait(u64::MAX);
        unreachable!("a thread that has exited gets no turn")
    }

    /// Lets simulated time pass for the current thread.
    pub(super) fn sleep(&self, length_ns: u64) {
        let until_ns = simulated::node_ns().saturating_add(length_ns);
        while simulated::node_ns() < until_ns {
            self.wait(until_ns);
        }
    }

    /// Counts work of the current thread. After much of it, the thread waits for the next millisecond.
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

    /// Hands work to this thread. Unless it is the first of its node, it may begin some milliseconds later.
    pub(super) fn hand_over(&self, world: &World) {
        self.waker.wake_by_ref();
        if self.is_first || self.is_dying() {
            return;
        }
        let delay_ms =
            [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 3][decide("host.hand-over") as usize % 16];
        self.not_before_ns.set(self.node.now_ns.get() + delay_ms * NS_PER_MS);
        if world.rules.records_places {
            self.cause.replace(Some(Rc::new(Place::alone())));
        }
    }

    fn can_run(&self, world: &World, now_ns: u64) -> bool {
        self.not_before_ns.get() <= now_ns
            && (self.flag.0.load(Relaxed)
                || self.until_ns.get() <= now_ns
                || self.futex.get().is_some_and(|wait| wait.has_changed(world)))
    }
}

/// Calls `attempt` until it is ready. Between attempts the current thread waits to be woken, for at most `limit_ns` in all.
pub(super) fn wait_for<T>(
    limit_ns: u64,
    mut attempt: impl FnMut(&mut Context<'_>) -> Poll<Result<T, Errno>>,
) -> Result<T, Errno> {
    with_world(|world| {
        let thread = world.and_then(World::current_thread).filter(|_| limit_ns > 0);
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

/// Returns the node to which a thread belongs that the current one creates.
pub(super) fn node_of_new_thread(world: &World) -> Option<Rc<Node>> {
    // SAFETY: `Process::start` sets the pointer only while its node lives.
    unsafe { STARTING.get().as_ref() }.or(world.current_thread().map(|thread| &thread.node)).cloned()
}

/// Creates a thread of a node. `create` starts a real thread with a function and its argument, and returns its id.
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
        loan: Arc::new(Loan::new()),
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
    });
    let (clocks, kernel, others) = (simulated::share(), kernel::share(), (world.rules.inherit)());
    let inherit = Box::new(move || {
        clocks();
        kernel();
        others();
    });
    let birth =
        Birth { loan: Arc::clone(&thread.loan), thread: &raw const *thread, world, inherit, start, argument };
    match create(begin, Box::into_raw(Box::new(birth)).cast()) {
        Ok(id) => thread.id.set(id),
        Err(error) => {
            world.escape(
                "cannot start another thread",
                "Let the threads of a node end when `serve` is dropped",
            );
            return error;
        }
    }
    thread.hand_over(world);
    thread.node.threads.borrow_mut().push(Rc::clone(&thread));
    world.threads.borrow_mut().push(thread);
    0
}

/// Begins on a real thread, and continues on the thread of the run.
unsafe extern "C-unwind" fn begin(birth: *mut c_void) -> *mut c_void {
    let birth = birth.cast::<Birth>();
    // SAFETY: `create` has passed a `Birth`, and does not use it again. Before the loan, only the `Arc` in it is read.
    let Birth { thread, world, inherit, start, argument, .. } = unsafe {
        (*birth).loan.lend();
        *Box::from_raw(birth)
    };
    CURRENT.set(thread);
    // SAFETY: a thread runs only in the turns that its world gives it. The key exists, and `start` gets its own argument.
    unsafe {
        World::set_current(world);
        inherit();
        libc::pthread_setspecific(end_key(), std::ptr::without_provenance(1));
        start(argument)
    }
}

/// Returns the key whose destructor ends a thread's loan.
fn end_key() -> libc::pthread_key_t {
    static KEY: OnceLock<libc::pthread_key_t> = OnceLock::new();
    *inside(|| {
        KEY.get_or_init(|| {
            let mut key = 0;
            // SAFETY: `key` is a place for the key.
            assert_eq!(unsafe { libc::pthread_key_create(&raw mut key, Some(end)) }, 0, "a free key");
            key
        })
    })
}

/// Ends the current thread's last turn, in the last of the four rounds in which the C library calls destructors.
unsafe extern "C" fn end(round: *mut c_void) {
    if (round as usize) < 4 {
        // SAFETY: the key exists, and its value is only a number.
        unsafe { libc::pthread_setspecific(end_key(), round.wrapping_byte_add(1)) };
        return;
    }
    // The thread and its world may be gone when the real thread continues here, so no reference to them crosses the switch.
    let last_turn = with_world(|world| {
        let (world, thread) = (world?, world?.current_thread()?);
        thread.has_ended.set(true);
        if let Some(joiner) = thread.joiner.take() {
            joiner.wake();
        }
        // The real thread needs its second stack until it is back here.
        Some((Arc::clone(&thread.loan), &raw const world.driver))
    });
    let Some((loan, driver)) = last_turn else { return };
    CURRENT.set(std::ptr::null());
    simulated::unshare();
    // SAFETY: the thread leaves its world. The driving thread has saved its registers when it began this turn.
    unsafe {
        World::set_current(std::ptr::null());
        loan.registers.switch_to(driver);
    }
}

/// Waits until the thread with this id has had its last turn, if it belongs to the run.
pub(super) fn wait_for_end(world: &World, id: libc::pthread_t) {
    let Some(thread) = world.threads.borrow().iter().find(|thread| thread.id.get() == id).cloned() else {
        return;
    };
    let _ = wait_for(u64::MAX, |context| {
        thread.joiner.set(Some(context.waker().clone()));
        if thread.has_ended.get() { Poll::Ready(Ok(())) } else { Poll::Pending }
    });
}

/// The threads of a node, from one start to the next crash. Dropping this lets them run to their ends.
pub struct Process(Rc<Node>);

impl std::fmt::Debug for Process {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Process").field("host", &self.0.host).finish_non_exhaustive()
    }
}

impl Process {
    /// Creates the first thread of a host whose clock shows `now_ms`. It calls `main` in its first turn.
    ///
    /// # Panics
    ///
    /// If the current thread does not drive a confined run.
    pub fn start(host: usize, now_ms: u64, main: Box<dyn FnOnce()>) -> Self {
        /// A function that stays on one kernel thread.
        struct Main(Box<dyn FnOnce()>);
        // SAFETY: the function is called in a turn, on the kernel thread that has created it.
        unsafe impl Send for Main {}
        static DEVICES: AtomicU64 = AtomicU64::new(1 << 16);

        let is_driver = with_world(|world| world.is_some_and(|world| world.current_thread().is_none()));
        assert!(is_driver, "a confined run starts processes");
        let node = Rc::new(Node {
            host,
            device: DEVICES.fetch_add(1, Relaxed),
            now_ns: Cell::new(now_ms * NS_PER_MS),
            is_dying: Cell::new(false),
            is_dead: Cell::new(false),
            mappings: Mappings::default(),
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

    /// Lets the threads take turns until all wait. The clock of the host shows `now_ms`.
    pub fn run(&mut self, now_ms: u64) {
        with_world(|world| self.run_at(world.expect("a process lives within its run"), now_ms * NS_PER_MS));
    }

    fn run_at(&mut self, world: &World, now_ns: u64) {
        let node = &self.0;
        node.now_ns.set(now_ns.max(node.now_ns.get()));
        let mut readings = 0;
        while let Some(thread) = self.next(world) {
            thread.flag.0.store(false, Relaxed);
            thread.is_exhausted_after(TURN_WORK);
            thread.loan.wait_until_lent();
            simulated::enter_node(node.now_ns.get(), readings);
            world.slot().count_turn();
            // SAFETY: this is the driving thread, and the other one has lent or saved its registers.
            unsafe { world.driver.switch_to(&thread.loan.registers) };
            world.slot().count_turn();
            node.now_ns.set(simulated::node_ns());
            readings = simulated::leave_node();
            if thread.has_ended.get() {
                for threads in [&node.threads, &world.threads] {
                    threads.borrow_mut().retain(|other| !Rc::ptr_eq(other, &thread));
                }
                thread.loan.give_back();
            }
        }
    }

    /// Chooses one of the threads that can run.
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

    /// Returns the call with which a thread has ended the process, once.
    pub fn take_exit(&self) -> Option<NodeExit> {
        self.0.exit.take()
    }

    /// Hands the changes of mapped files to the disk.
    pub fn write_back(&self) {
        inside(|| self.0.mappings.write_back_all(self.0.host));
    }

    /// Lets the threads run to their ends, and abandons those that do not get there.
    fn end(&mut self, world: &World) {
        self.0.is_dying.set(true);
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
            thread.loan.abandon();
            // The real thread is still on its second stack.
            std::mem::forget(Arc::clone(&thread.loan));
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
