//! Helpers for processing items in parallel. Results do not depend on the number of threads.

use std::panic::resume_unwind;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Calls `work` once on each of `threads` threads. Propagates panics.
fn run_threads(threads: usize, work: &(dyn Fn() + Sync)) {
    thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        work();
        for other in others {
            other.join().unwrap_or_else(|panic| resume_unwind(panic));
        }
    });
}

/// Calls `work` once on each of `threads` threads and concatenates the results in no particular order. Propagates
/// panics.
pub(crate) fn on_each_thread<R: Send>(threads: usize, work: impl Fn() -> Vec<R> + Sync) -> Vec<R> {
    let all = Mutex::new(Vec::new());
    run_threads(threads, &|| {
        let mut results = work();
        all.lock().expect("appending does not panic").append(&mut results);
    });
    all.into_inner().expect("appending does not panic")
}

/// Maps `work` over `0..count` on at most `threads` threads, and returns the results in order. Propagates panics.
pub(crate) fn map_range<R: Send>(count: usize, threads: usize, work: impl Fn(usize) -> R + Sync) -> Vec<R> {
    let threads = threads.min(count);
    if threads <= 1 {
        return (0..count).map(work).collect();
    }
    // Threads claim items one at a time, because some items take much longer than others.
    let next = AtomicUsize::new(0);
    let all = on_each_thread(threads, || {
        let mut done = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                return done;
            }
            done.push((number, work(number)));
        }
    });
    let mut results: Vec<Option<R>> = (0..count).map(|_| None).collect();
    for (number, result) in all {
        results[number] = Some(result);
    }
    results.into_iter().map(|result| result.expect("every number was taken")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_in_order_for_any_number_of_threads() {
        for threads in [0, 1, 2, 7] {
            for count in [0, 1, 2, 100] {
                let squares = map_range(count, threads, |number| number * number);
                assert_eq!(squares, (0..count).map(|number| number * number).collect::<Vec<_>>());
            }
        }
    }

    #[test]
    #[should_panic(expected = "on purpose")]
    fn a_panic_is_passed_on() {
        map_range(10, 3, |number| assert!(number < 9, "on purpose"));
    }
}
