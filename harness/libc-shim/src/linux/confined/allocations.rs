//! Preempts threads at memory allocations, which are closer to most race windows than system calls are.
//!
//! The first run in a process allocates more than later runs, so this is used only for nodes that have their own
//! process.
#![expect(clippy::disallowed_methods, reason = "the clock of such a process is simulated from outside")]

use std::ffi::{CStr, c_void};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::filter::own_variables;
use super::preemption::length_ms;

/// The length of a preemption period. One allocation in the process is preempted per period.
const PERIOD: Duration = Duration::from_millis(25);
/// The clock is read once per this many allocations.
const ALLOCATIONS_PER_CLOCK_READ: u64 = 16;

/// Picks one allocation to preempt per period, so that the slowdown is independent of the allocation rate.
struct Schedule {
    period_end: Instant,
    /// The number of allocations so far in this period. A thread is preempted when this reaches `chosen`.
    count: u64,
    chosen: u64,
    draw: fn() -> u64,
}

impl Schedule {
    /// Counts an allocation. If it was chosen for preemption, returns how long to suspend the thread.
    fn count(&mut self) -> Option<Duration> {
        self.count += 1;
        if self.count.is_multiple_of(ALLOCATIONS_PER_CLOCK_READ) && Instant::now() >= self.period_end {
            // The next period is expected to have as many allocations as this one.
            self.chosen = (self.draw)() % self.count;
            (self.count, self.period_end) = (0, Instant::now() + PERIOD);
        }
        (self.count == self.chosen).then(|| Duration::from_millis(length_ms((self.draw)())))
    }
}

static SCHEDULE: Mutex<Option<Schedule>> = Mutex::new(None);
/// The address of the original `malloc`.
static MALLOC: AtomicUsize = AtomicUsize::new(0);
static REALLOC: AtomicUsize = AtomicUsize::new(0);

/// Enables preemption at allocations in this process. `draw` returns a random number and must not allocate.
///
/// This affects only the executable's own code, and only if it does not use a custom allocator.
pub fn interrupt_allocations(draw: fn() -> u64) {
    let schedule = Schedule { period_end: Instant::now() + PERIOD, count: 0, chosen: u64::MAX, draw };
    if SCHEDULE.lock().is_ok_and(|mut place| place.replace(schedule).is_none()) {
        // SAFETY: each replacement has the same contract as the original, which it calls through the stored address.
        unsafe {
            redirect(c"malloc", &MALLOC, allocate as *const () as usize);
            redirect(c"realloc", &REALLOC, reallocate as *const () as usize);
        }
    }
}

/// Saves a libc function's address in `stored`, and patches the executable's GOT entries to point to `replacement`.
///
/// Defining the symbol instead would affect every test that links Squall, and would conflict with other allocators.
///
/// # Safety
///
/// `replacement` must be the address of a C function with the same contract as the function `name`.
pub(super) unsafe fn redirect(name: &CStr, stored: &AtomicUsize, replacement: usize) {
    // SAFETY: the name is NUL-terminated, and the second call takes no pointers.
    let (original, page) = unsafe {
        (libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) as usize, libc::sysconf(libc::_SC_PAGESIZE) as usize)
    };
    stored.store(original, Relaxed);
    let size = size_of::<usize>();
    let words = own_variables()
        .flat_map(|part| (part.start.next_multiple_of(size)..part.end - size + 1).step_by(size));
    for address in words.filter(|address| *address != stored.as_ptr() as usize) {
        // SAFETY: the word is aligned and stays mapped. Its page was writable when the program was loaded.
        unsafe {
            let word = AtomicUsize::from_ptr(address as *mut usize);
            let protection = libc::PROT_READ | libc::PROT_WRITE;
            if original != 0
                && (address as *const usize).read_volatile() == original
                && libc::mprotect((address / page * page) as *mut c_void, page, protection) == 0
            {
                word.store(replacement, Relaxed);
            }
        }
    }
}

fn before_allocation() {
    let length = SCHEDULE.try_lock().ok().and_then(|mut schedule| schedule.as_mut()?.count());
    if let Some(length) = length {
        std::thread::sleep(length);
    }
}

unsafe extern "C" fn allocate(size: usize) -> *mut c_void {
    before_allocation();
    // SAFETY: `redirect` has stored the address of `malloc`.
    unsafe {
        std::mem::transmute::<usize, unsafe extern "C" fn(usize) -> *mut c_void>(MALLOC.load(Relaxed))(size)
    }
}

unsafe extern "C" fn reallocate(block: *mut c_void, size: usize) -> *mut c_void {
    type Realloc = unsafe extern "C" fn(*mut c_void, usize) -> *mut c_void;
    before_allocation();
    // SAFETY: `redirect` has stored the address of `realloc`, and the caller passes its arguments.
    unsafe { std::mem::transmute::<usize, Realloc>(REALLOC.load(Relaxed))(block, size) }
}
