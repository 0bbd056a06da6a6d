//! Estimates how much slower than real hardware the host is, from the cost of single steps.
//!
//! In an emulator, ordinary code exceeds the CPU times after which the watchdog inspects or preempts a thread, and each
//! inspection costs far more than the code itself. The watchdog therefore scales those times.

use std::sync::atomic::{AtomicU64, Ordering};

/// A generous bound on the CPU time that a single step costs the traced thread on real hardware.
const NORMAL_STEP_NS: u64 = 50_000;
const SLOWDOWN_MAX: u64 = 16;
const UNMEASURED: u64 = u64::MAX;

/// The lowest measured cost of a step. Load on the host can only raise a measurement.
static STEP_NS: AtomicU64 = AtomicU64::new(UNMEASURED);

/// Records the CPU time that a thread has used while it was single-stepped.
pub(super) fn note_steps(steps: usize, cpu_ns: u64) {
    STEP_NS.fetch_min(cpu_ns / steps as u64, Ordering::Relaxed);
}

/// Returns the factor by which the host is slower, which is 1 on real hardware.
pub(super) fn slowdown() -> u64 {
    match STEP_NS.load(Ordering::Relaxed) {
        UNMEASURED => 1,
        step_ns => (step_ns / NORMAL_STEP_NS).clamp(1, SLOWDOWN_MAX),
    }
}
