//! An allocator that reports a failed request before Rust ends the process for it.
//!
//! A program that names this crate uses its allocator. So only the command does, and not the library `squall`.
//!
//! The allocator adds one comparison to each request and knows nothing else: neither sizes nor limits.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::OnceLock;

use libmimalloc_sys::mi_malloc;
use mimalloc::MiMalloc;

/// Requests that demand no more than this alignment go to `mi_malloc`, which needs half the instructions of its variant
/// for any alignment.
const WORD: usize = align_of::<usize>();

/// The function that [`call_on_failure`] has set.
static ON_FAILURE: OnceLock<fn()> = OnceLock::new();

/// Sets the function that is called when the operating system has no memory for a request.
///
/// The call is made on the thread of the request, which fails once the function returns. Only the first call of this
/// function has an effect.
pub fn call_on_failure(function: fn()) {
    let _ = ON_FAILURE.set(function);
}

/// The allocator of the `squall` command: mimalloc, with a report of requests that fail; see [`call_on_failure`].
struct ReportingAllocator;

/// It is declared here and not in the command, because the command is not optimised.
#[global_allocator]
static ALLOCATOR: ReportingAllocator = ReportingAllocator;

/// Returns the result of a request. Reports it first if it is null.
fn reported(memory: *mut u8) -> *mut u8 {
    if memory.is_null()
        && let Some(report) = ON_FAILURE.get()
    {
        report();
    }
    memory
}

// SAFETY: every request goes unchanged to an allocator that keeps the contract of `GlobalAlloc`, and its result goes back
// unchanged. The function that is called in between has no access to the memory.
unsafe impl GlobalAlloc for ReportingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        reported(if layout.align() <= WORD {
            // SAFETY: `mi_malloc` accepts any size, and what it returns is aligned to a word.
            unsafe { mi_malloc(layout.size()) }.cast()
        } else {
            // SAFETY: the caller keeps the same contract.
            unsafe { MiMalloc.alloc(layout) }
        })
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        reported(unsafe { MiMalloc.alloc_zeroed(layout) })
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract, and the other allocator returned this memory.
        unsafe { MiMalloc.dealloc(memory, layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: the caller keeps the same contract, and the other allocator returned this memory.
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
