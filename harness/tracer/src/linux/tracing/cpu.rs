//! Pins a tracer thread and its tracees to the same CPU.

use std::cell::Cell;
use std::fs::File;
use std::sync::{Mutex, MutexGuard, PoisonError};

use libc::cpu_set_t;

thread_local! {
    /// This thread's CPU reservation, made when it first traces a program.
    static CPU: Cpu = Cpu::reserve();
    /// The reserved CPU and the lock that keeps other processes away from it, if it was free.
    static LOCK: Cell<Option<(usize, File)>> = const { Cell::new(None) };
}

/// Pins the current thread, and the programs it starts, to one CPU for the rest of its lifetime.
///
/// Programs then see a single-CPU machine, and a ptrace stop costs a quarter as much as it does across two CPUs.
pub(crate) fn bind_thread() {
    CPU.with(|_| {});
}

/// Releases the lock on the thread's CPU while `close_all` closes the thread's descriptors.
pub(crate) fn without_lock(close_all: impl FnOnce()) {
    let locked = LOCK.take().map(|(cpu, _)| cpu);
    close_all();
    LOCK.set(locked.and_then(|cpu| Some((cpu, try_lock(cpu)?))));
}

/// A thread's CPU reservation.
struct Cpu {
    /// The thread's CPU affinity before it was pinned.
    before: cpu_set_t,
    reserved: Option<usize>,
}

impl Cpu {
    /// Pins the current thread to an allowed CPU that no tracer of any process uses, or else to the one that has the
    /// fewest tracer threads of this process.
    fn reserve() -> Self {
        // SAFETY: a CPU set is a bit array, so all zeros is valid.
        let (mut before, mut chosen): (cpu_set_t, cpu_set_t) = unsafe { std::mem::zeroed() };
        // SAFETY: the size matches `before`.
        unsafe { libc::sched_getaffinity(0, size_of::<cpu_set_t>(), &raw mut before) };
        // SAFETY: the index is within the set.
        let has = |cpu: &usize| unsafe { libc::CPU_ISSET(*cpu, &before) };
        let mut allowed: Vec<usize> = (0..8 * size_of::<cpu_set_t>()).filter(has).collect();
        // Prefer the current CPU, which the kernel chose for its low load. SAFETY: the call takes no arguments.
        let (current, mut all) = (unsafe { libc::sched_getcpu() } as usize, reservations());
        let load = |cpu: &usize| (all.iter().filter(|other| *other == cpu).count(), *cpu != current);
        allowed.sort_by_cached_key(load);
        let (free, lock) = allowed.iter().find_map(|cpu| Some((*cpu, try_lock(*cpu)?))).unzip();
        let reserved = free.or(allowed.first().copied());
        if let Some(cpu) = reserved {
            all.push(cpu);
            // SAFETY: as above.
            unsafe { libc::CPU_SET(cpu, &mut chosen) };
            bind(&chosen);
        }
        LOCK.set(free.zip(lock));
        Self { before, reserved }
    }
}

impl Drop for Cpu {
    fn drop(&mut self) {
        bind(&self.before);
        let mut all = reservations();
        if let Some(index) = all.iter().position(|cpu| Some(*cpu) == self.reserved) {
            all.swap_remove(index);
        }
    }
}

/// Takes the advisory lock on a CPU's directory in sysfs, which all processes share and which needs no file of ours.
fn try_lock(cpu: usize) -> Option<File> {
    File::open(format!("/sys/devices/system/cpu/cpu{cpu}")).ok().filter(|file| file.try_lock().is_ok())
}

/// Locks and returns the list of reserved CPUs, with one entry per tracer thread.
fn reservations() -> MutexGuard<'static, Vec<usize>> {
    static RESERVED: Mutex<Vec<usize>> = Mutex::new(Vec::new());
    RESERVED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets the current thread's CPU affinity. Failure only affects performance.
fn bind(cpus: &cpu_set_t) {
    // SAFETY: the set has the given size.
    unsafe { libc::sched_setaffinity(0, size_of::<cpu_set_t>(), std::ptr::from_ref(cpus)) };
}
