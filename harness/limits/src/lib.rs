//! A global allocator that reports an allocation failure before Rust aborts the process.
//!
//! Linking this crate installs the allocator, so only the CLI depends on it, not the `squall` library.
//!
//! The overhead is one comparison per allocation. The allocator tracks neither sizes nor limits.
//!
//! This crate is internal to Squall; depend on `squall` instead.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::OnceLock;

use mimalloc::MiMalloc;

/// The callback registered with [`call_on_failure`].
static ON_FAILURE: OnceLock<fn()> = OnceLock::new();

/// Registers a callback that runs when an allocation fails for lack of memory.
///
/// The callback runs on the allocating thread, and the allocation fails once it returns. Only the first registration
/// takes effect.
pub fn call_on_failure(function: fn()) {
    let _ = ON_FAILURE.set(function);
}

/// The allocator of the `squall` CLI: mimalloc, with a hook for failed allocations. See [`call_on_failure`].
struct ReportingAllocator;

/// The global allocator. It is declared here because the CLI crate is compiled without optimizations.
#[global_allocator]
static ALLOCATOR: ReportingAllocator = ReportingAllocator;

/// Passes an allocation result through, first running the failure callback if it is null.
fn reported(memory: *mut u8) -> *mut u8 {
    if memory.is_null()
        && let Some(report) = ON_FAILURE.get()
    {
        report();
    }
    memory
}

// SAFETY: every request and result is forwarded unchanged to and from an allocator that upholds the `GlobalAlloc`
// contract. The failure callback has no access to the memory.
unsafe impl GlobalAlloc for ReportingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        reported(unsafe { MiMalloc.alloc(layout) })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        reported(unsafe { MiMalloc.alloc_zeroed(layout) })
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds the same contract, and mimalloc allocated this memory.
        unsafe { MiMalloc.dealloc(memory, layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: the caller upholds the same contract, and mimalloc allocated this memory.
        reported(unsafe { MiMalloc.realloc(memory, layout, new_size) })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    static FAILURES: AtomicUsize = AtomicUsize::new(0);

    #[test]
    fn only_failed_requests_are_reported() {
        call_on_failure(|| {
            FAILURES.fetch_add(1, Ordering::Relaxed);
        });
        let mut bytes: Vec<u8> = Vec::new();
        for (size, failures) in [(1 << 10, 0), (1 << 20, 0), (isize::MAX as usize - 7, 1), (1 << 21, 1)] {
            assert_eq!(bytes.try_reserve_exact(size).is_err(), size > 1 << 40);
            assert_eq!(FAILURES.load(Ordering::Relaxed), failures, "{size}");
        }
    }
}
