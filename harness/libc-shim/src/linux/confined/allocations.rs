//! Interrupts the threads of a process where they allocate, which is closer to most races than a system call.
//!
//! The first run of a program allocates more than later ones. So this is only for a node in a process of its own.
#![expect(clippy::disallowed_methods, reason = "the clock of such a process is simulated from outside")]

use std::ffi::{CStr, c_void};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::filter::own_variables;
use super::preemption::length_ms;

/// The time in which one allocation of a process interrupts its thread.
const PERIOD: Duration = Duration::from_millis(25);
/// One in so many allocations reads the clock.
const ALLOCATIONS_PER_READING: u64 = 16;

/// Chooses one allocation in each period. Whether a program allocates much or little, it loses the same share of its time.
struct Schedule {
    period_end: Instant,
    /// The number of allocations in this period so far, and the number of the one that interrupts.
    count: u64,
    chosen: u64,
    draw: fn() -> u64,
}

impl Schedule {
    /// Counts an allocation, and returns the time for which it interrupts its thread.
    fn count(&mut self) -> Option<Duration> {
        self.count += 1;
        if self.count.is_multiple_of(ALLOCATIONS_PER_READING) && Instant::now() >= self.period_end {
            // The next period is expected to have as many allocations as this one.
            self.chosen = (self.draw)() % self.count;
            (self.count, self.period_end) = (0, Instant::now() + PERIOD);
        }
        (self.count == self.chosen).then(|| Duration::from_millis(length_ms((self.draw)())))
    }
}

static SCHEDULE: Mutex<Option<Schedule>> = Mutex::new(None);
/// The addresses of the real `malloc` and `realloc`.
static MALLOC: AtomicUsize = AtomicUsize::new(0);
static REALLOC: AtomicUsize = AtomicUsize::new(0);

/// Lets allocations interrupt the threads of this process from now on. `draw` returns a random number, and must not allocate.
///
/// This works for the code of the program itself, unless it has an allocator of its own.
pub fn interrupt_allocations(draw: fn() -> u64) {
    let schedule = Schedule { period_end: Instant::now() + PERIOD, count: 0, chosen: u64::MAX, draw };
    if SCHEDULE.lock().is_ok_and(|mut place| place.replace(schedule).is_none()) {
        // SAFETY: each replacement has the contract of its function, which it calls through the address that is stored.
        unsafe {
            redirect(c"malloc", &MALLOC, allocate as *const () as usize);
            redirect(c"realloc", &REALLOC, reallocate as *const () as usize);
        }
    }
}

/// Stores the address of a function of the C library, and replaces it in the tables through which the program calls that.
///
/// A definition of the function would be in every test that links Squall, and would collide with those of other allocators.
///
/// # Safety
///
/// `replacement` must be a C function with the same contract.
unsafe fn redirect(name: &CStr, stored: &AtomicUsize, replacement: usize) {
    // SAFETY: the name ends with a zero, and the second call has no pointers.
    let (original, page) = unsafe {
        (libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) as usize, libc::sysconf(libc::_SC_PAGESIZE) as usize)
    };
    stored.store(original, Relaxed);
    let size = size_of::<usize>();
    let words = own_variables()
        .flat_map(|part| (part.start.next_multiple_of(size)..part.end - size + 1).step_by(size));
    for address in
        words.filter(|address| ![MALLOC.as_ptr(), REALLOC.as_ptr()].contains(&(*address as *mut usize)))
    {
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
