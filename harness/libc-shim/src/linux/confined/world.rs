//! The state shared by the threads of a confined run, and the atomics that it exposes to other runs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU64, Ordering::Relaxed};

use crate::confinement::{Caveat, Confinement, Escape, OWN_PROCESSES};

use super::call::Errno;
use super::context::Registers;
use super::descriptors::Table;
use super::futex::note_static_thread;
use super::place::CallSite;
use super::supervision::Frozen;
use super::threads::Thread;
use super::wakeups::Wakeups;

/// The maximum number of concurrent runs in one process.
pub(super) const SLOTS_MAX: usize = 1 << 10;

/// The per-run state that threads outside the run can access.
#[derive(Debug)]
#[repr(align(64))]
pub(super) struct Slot {
    is_used: AtomicBool,
    /// Incremented at the start and end of each time slice, so it is odd while a node's thread is running.
    pub(super) switches: AtomicU64,
    /// The number of heartbeats that the run has sent to the watchdog.
    pub(super) heartbeats: AtomicU64,
    /// True if a thread outside the run has used one of the run's file descriptors.
    pub(super) has_external_wakeup: AtomicBool,
    /// True if the run must be frozen even while it is inside a shared library.
    pub(super) must_freeze: AtomicBool,
    /// Points to the frozen thread's state, which stays on its stack permanently. Null while the run is active.
    pub(super) frozen: AtomicPtr<Frozen>,
}

pub(super) static SLOTS: [Slot; SLOTS_MAX] = [const {
    Slot {
        is_used: AtomicBool::new(false),
        switches: AtomicU64::new(0),
        heartbeats: AtomicU64::new(0),
        has_external_wakeup: AtomicBool::new(false),
        must_freeze: AtomicBool::new(false),
        frozen: AtomicPtr::new(std::ptr::null_mut()),
    }
}; SLOTS_MAX];

/// Reserves a slot and returns a new run ID. The slot index is the ID modulo `SLOTS_MAX`.
pub(super) fn take_slot() -> u64 {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let mut numbers = std::iter::repeat_with(|| RUNS.fetch_add(1, Relaxed)).take(8 * SLOTS_MAX);
    let number = numbers.find(|number| !slot_of(*number).is_used.swap(true, Relaxed));
    let number = number.unwrap_or_else(|| panic!("a process supports at most {SLOTS_MAX} concurrent runs"));
    slot_of(number).has_external_wakeup.store(false, Relaxed);
    number
}

pub(super) fn slot_of(run: u64) -> &'static Slot {
    &SLOTS[run as usize % SLOTS_MAX]
}

impl Slot {
    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Relaxed)
    }

    pub(super) fn release(&self) {
        self.is_used.store(false, Relaxed);
    }

    /// Records the start or end of a time slice. Only the run's own thread calls this.
    pub(super) fn count_switch(&self) {
        self.switches.store(self.switches.load(Relaxed) + 1, Relaxed);
    }
}

/// The state of a confined run.
pub(super) struct World {
    /// The run's ID, unique within this process.
    pub(super) run: u64,
    pub(super) rules: Confinement,
    /// The saved context of the thread that drives the simulation.
    pub(super) driver: Registers,
    /// The threads of all nodes.
    pub(super) threads: RefCell<Vec<Rc<Thread>>>,
    pub(super) descriptors: RefCell<Table>,
    /// The addresses of futexes on which the threads of this run wake each other.
    pub(super) own_futexes: RefCell<BTreeSet<usize>>,
    /// True while the simulation thread is running node code directly.
    pub(super) is_watching: Cell<bool>,
    pub(super) escape: RefCell<Option<Escape>>,
    /// At most two caveats: the first that makes a failure inconclusive, and the first that does not.
    pub(super) caveats: RefCell<Vec<Caveat>>,
    pub(super) wakeups: Wakeups,
}

thread_local! {
    static WORLD: Cell<*const World> = const { Cell::new(std::ptr::null()) };
    static IS_INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// Calls `act` with the current thread's run state, or with `None` outside a run.
pub(super) fn with_world<R>(act: impl FnOnce(Option<&World>) -> R) -> R {
    // SAFETY: the `World` outlives every running thread attached to it, and no thread detaches during this call. All
    // its threads run on one kernel thread.
    act(unsafe { WORLD.get().as_ref() })
}

/// Returns true while the current thread is inside the shim, whose own system calls go to the real kernel.
pub(super) fn is_inside() -> bool {
    IS_INSIDE.get()
}

/// Calls `act` with interception disabled, so that its system calls go to the real kernel.
pub(super) fn inside<R>(act: impl FnOnce() -> R) -> R {
    let before = IS_INSIDE.replace(true);
    let result = act();
    IS_INSIDE.set(before);
    result
}

impl World {
    /// Attaches the current thread to a run, or detaches it if `world` is null.
    ///
    /// # Safety
    ///
    /// `world` must stay valid while the thread is attached to it and running. No [`with_world`] call may be in
    /// progress.
    pub(super) unsafe fn set_current(world: *const Self) {
        WORLD.set(world);
    }

    pub(super) fn slot(&self) -> &'static Slot {
        slot_of(self.run)
    }

    /// Returns true if the trial allows this kind of escape, such as `thread` or `socket`.
    pub(super) fn allows(&self, name: &str) -> bool {
        self.rules.allowed.iter().any(|allowed| allowed == name)
    }

    /// Returns true if the trial allows real access to `path` or one of its ancestors.
    pub(super) fn allows_path(&self, path: &str) -> bool {
        let absolute = |path: &str| self.rules.working_directory.join(path);
        self.rules.allowed.iter().any(|allowed| absolute(path).starts_with(absolute(allowed)))
    }

    /// Records an escape from the simulation, unless one is already recorded. Returns the errno for the rejected call.
    pub(super) fn escape(&self, act: &str, remedy: &str) -> Errno {
        if self.escape.borrow().is_none() && !self.current_thread().is_some_and(Thread::is_dying) {
            let (node, place) = ((self.rules.node)(), CallSite::here().to_string());
            self.escape.replace(Some(Escape {
                node,
                act: act.into(),
                place,
                remedy: remedy.into(),
                is_of_thread_local: false,
            }));
        }
        Errno(libc::EPERM)
    }

    /// Records an unsupported call as an escape, and returns `ENOSYS`.
    pub(super) fn unsupported(&self, act: &str) -> Errno {
        let remedy = format!("Disable that feature in tests, or {OWN_PROCESSES}");
        self.escape(&format!("{act}, which is not simulated"), &remedy);
        Errno(libc::ENOSYS)
    }

    /// Records a feature that the software may not depend on. If the run fails, its verdict becomes unknown.
    pub(super) fn ignored(&self, act: &str) {
        let remedy = format!("Disable that feature in tests, or {OWN_PROCESSES}");
        self.add_caveat(format!("{act}, which is not simulated"), remedy, true);
    }

    /// Records a missing feature that libraries routinely request and can do without. If the run fails, it gets a note.
    pub(super) fn optional(&self, act: &str) {
        let remedy = format!("If the failure depends on that, {OWN_PROCESSES}");
        self.add_caveat(format!("{act}, which is not simulated"), remedy, false);
    }

    /// Records a caveat about the current node, unless one of the same severity is already recorded.
    pub(super) fn add_caveat(&self, act: String, remedy: String, is_gap: bool) {
        let Some(thread) = self.current_thread().filter(|thread| !thread.is_dying()) else { return };
        let mut caveats = self.caveats.borrow_mut();
        if caveats.iter().all(|caveat| caveat.is_gap != is_gap) {
            caveats.push(Caveat {
                host: thread.node.host,
                act,
                place: Rc::new(CallSite::here()),
                remedy,
                is_gap,
            });
        }
    }

    /// Records that a thread outside the run has woken the running node.
    pub(super) fn note_fault(&self) {
        if self.escape.borrow().is_none() {
            let act = "is woken by a thread outside the run".into();
            let remedy = format!(
                "Start that thread in `serve`. If a library keeps it in a static variable, {OWN_PROCESSES}"
            );
            note_static_thread();
            self.escape.replace(Some(Escape {
                node: (self.rules.node)(),
                act,
                place: String::new(),
                remedy,
                is_of_thread_local: false,
            }));
        }
    }
}
