//! The CPU on which the programs of a thread take turns with their tracer.

use std::sync::{Mutex, MutexGuard, PoisonError};

use libc::cpu_set_t;

thread_local! {
    /// The CPU of this thread, if it conducts programs.
    static PROCESSOR: Processor = Processor::reserve();
}

/// Binds the current thread to one CPU for as long as it lives, and with it the programs that it starts.
///
/// A program then sees a machine with one CPU, and a stop costs a quarter of what it costs between two CPUs.
pub(crate) fn bind_thread() {
    PROCESSOR.with(|_| {});
}

/// The CPU of a thread.
struct Processor {
    /// The CPUs that the thread may use otherwise.
    before: cpu_set_t,
    reserved: Option<usize>,
}

impl Processor {
    /// Binds the current thread to one of its CPUs. Threads that do so get different ones, as far as there are enough.
    fn reserve() -> Self {
        // SAFETY: a set of CPUs is an array of bits, for which zeros are valid.
        let (mut before, mut chosen): (cpu_set_t, cpu_set_t) = unsafe { std::mem::zeroed() };
        // SAFETY: `before` is a set of this size.
        unsafe { libc::sched_getaffinity(0, size_of::<cpu_set_t>(), &raw mut before) };
        // SAFETY: the index is that of a bit in the set.
        let has = |processor: &usize| unsafe { libc::CPU_ISSET(*processor, &before) };
        let allowed: Vec<usize> = (0..8 * size_of::<cpu_set_t>()).filter(has).collect();
        // The kernel has put the new thread where other processes leave room.
        // SAFETY: the call has no arguments.
        let (current, mut all) = (unsafe { libc::sched_getcpu() } as usize, reservations());
        let load = |processor: &usize| {
            (all.iter().filter(|other| *other == processor).count(), *processor != current)
        };
        let reserved = allowed.into_iter().min_by_key(load);
        if let Some(processor) = reserved {
            all.push(processor);
            // SAFETY: as above.
            unsafe { libc::CPU_SET(processor, &mut chosen) };
            bind(&chosen);
        }
        Self { before, reserved }
    }
}

impl Drop for Processor {
    fn drop(&mut self) {
        bind(&self.before);
        let mut all = reservations();
        if let Some(index) = all.iter().position(|processor| Some(*processor) == self.reserved) {
            all.swap_remove(index);
        }
    }
}

/// Returns the CPU of each thread that conducts programs.
fn reservations() -> MutexGuard<'static, Vec<usize>> {
    static RESERVED: Mutex<Vec<usize>> = Mutex::new(Vec::new());
    RESERVED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Binds the current thread to a set of CPUs. If that fails, it only runs slower.
fn bind(processors: &cpu_set_t) {
    // SAFETY: the set has the given size.
    unsafe { libc::sched_setaffinity(0, size_of::<cpu_set_t>(), std::ptr::from_ref(processors)) };
}
