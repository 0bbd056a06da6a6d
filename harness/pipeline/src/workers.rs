//! A pool of worker threads that start tasks in order and send each result to the calling thread as soon as it is
//! ready.
//!
//! The thread count affects only the order of results. A panic in a task is caught, and its message is returned in
//! place of the result.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// How often a waiting thread checks for interruption.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The pools whose tasks may still be running after an interruption.
static ABANDONED: Mutex<Vec<JoinHandle<()>>> = Mutex::new(Vec::new());

/// Runs `work` on every task from `next` using `threads` threads, and passes each task and its result to `take`. If
/// `work` panics, the result is an `Err` with the panic message.
///
/// # Errors
///
/// Returns the first error from `take`. Tasks that are already running finish, but their results are discarded.
pub fn in_parallel<T: Send, R: Send, E>(
    threads: usize,
    next: &(dyn Fn() -> Option<T> + Sync),
    work: &(dyn Fn(&T) -> R + Sync),
    take: &mut dyn FnMut(T, Result<R, String>) -> Result<(), E>,
) -> Result<(), E> {
    assert!(threads > 0, "tasks need at least one thread");
    // Bound the result queue, because a recorded failure is large.
    let (send, receive) = mpsc::sync_channel(threads);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let send = send.clone();
            scope.spawn(move || {
                while let Some(task) = next() {
                    let result = catch_unwind(AssertUnwindSafe(|| work(&task)));
                    let result = result.map_err(|panic| panic_message(&*panic));
                    if send.send((task, result)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(send);
        // Dropping the receiver at the end of this statement makes the next `send` of every worker fail.
        receive.into_iter().try_for_each(|(task, result)| take(task, result))
    })
}

/// Like [`in_parallel`], but returns as soon as `is_interrupted` is true. Running tasks are not awaited, and their
/// results are discarded.
pub fn in_parallel_until<T: Send + 'static, R: Send + 'static, E>(
    is_interrupted: &dyn Fn() -> bool,
    threads: usize,
    next: impl Fn() -> Option<T> + Send + Sync + 'static,
    work: impl Fn(&T) -> R + Send + Sync + 'static,
    take: &mut dyn FnMut(T, Result<R, String>) -> Result<(), E>,
) -> Result<(), E> {
    let ((send, receive), is_abandoned) = (mpsc::sync_channel(0), Arc::new(AtomicBool::new(false)));
    let next = {
        let is_abandoned = Arc::clone(&is_abandoned);
        move || if is_abandoned.load(Ordering::Relaxed) { None } else { next() }
    };
    if is_interrupted() {
        return Ok(());
    }
    let pool = std::thread::spawn(move || {
        // A send error means that the caller wants no more results, so the workers exit after their current tasks.
        let _ = in_parallel(threads, &next, &work, &mut |task, done| send.send((task, done)));
    });
    loop {
        match receive.recv_timeout(POLL_INTERVAL) {
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
            // The interruption may have affected a result that has just arrived.
            _ if is_interrupted() => break,
            Ok((task, result)) => take(task, result)?,
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
    is_abandoned.store(true, Ordering::Relaxed);
    let mut abandoned = ABANDONED.lock().unwrap_or_else(PoisonError::into_inner);
    abandoned.retain(|pool| !pool.is_finished());
    abandoned.push(pool);
    Ok(())
}

/// Runs `work` on another thread. Returns `None` without waiting for it once `is_interrupted` is true. A panic in `work`
/// is propagated to the caller.
pub fn unless_interrupted<R: Send + 'static>(
    is_interrupted: &dyn Fn() -> bool,
    work: impl Fn() -> R + Send + Sync + 'static,
) -> Option<R> {
    let (has_started, mut done) = (AtomicBool::new(false), None);
    let next = move || (!has_started.swap(true, Ordering::Relaxed)).then_some(());
    let ended = in_parallel_until(is_interrupted, 1, next, move |_: &()| work(), &mut |(), result| {
        done = Some(result?);
        Ok(())
    });
    ended.unwrap_or_else(|message: String| resume_unwind(Box::new(message)));
    done
}

/// Waits for at most `limit` until the tasks that an interruption has abandoned have ended and removed their files.
pub fn wait_for_abandoned(limit: Duration) {
    const STEP: Duration = Duration::from_millis(5);
    let pools = std::mem::take(&mut *ABANDONED.lock().unwrap_or_else(PoisonError::into_inner));
    let mut left = limit;
    while !left.is_zero() && !pools.iter().all(JoinHandle::is_finished) {
        std::thread::sleep(STEP);
        left = left.saturating_sub(STEP);
    }
}

/// Maps `work` over `0..count` using `threads` threads, and returns the results in order. A panic in `work` is
/// propagated to the caller.
pub fn map_in_parallel<R: Send>(threads: usize, count: usize, work: &(dyn Fn(usize) -> R + Sync)) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let next = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|at| *at < count);
    let mut results = Vec::with_capacity(count);
    let done = in_parallel(threads, &next, &|at| work(*at), &mut |at, result| {
        results.push((at, result?));
        Ok(())
    });
    done.unwrap_or_else(|message: String| resume_unwind(Box::new(message)));
    results.sort_unstable_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Returns the message of a caught panic, or "no message" if the payload is not a string.
pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no message".into())
}

/// The maximum number of worker threads that a command accepts.
pub const JOBS_MAX: usize = 256;

/// Returns the number of threads that this machine can run at the same time.
pub fn cpus() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get).min(JOBS_MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;
    use std::thread::sleep;

    use super::*;

    #[test]
    fn every_task_is_done_once_and_a_panic_takes_the_place_of_a_result() {
        let next = AtomicU32::new(0);
        let tasks = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|task| *task < 20);
        let work = |task: &u32| if *task == 7 { panic!("seven") } else { task * 2 };
        let mut results = Vec::new();
        let mut take = |task, result| {
            results.push((task, result));
            Ok::<_, ()>(())
        };
        in_parallel(3, &tasks, &work, &mut take).expect("no error");
        results.sort();
        let expected = |task| (task, if task == 7 { Err("seven".to_owned()) } else { Ok(task * 2) });
        assert_eq!(results, (0..20).map(expected).collect::<Vec<_>>());
    }

    #[test]
    fn an_interruption_does_not_wait_for_long_tasks() {
        let next = AtomicU32::new(0);
        let tasks = move || Some(next.fetch_add(1, Ordering::Relaxed));
        let work = |task: &u32| {
            if *task == 2 {
                sleep(Duration::from_hours(1))
            }
        };
        let taken = AtomicU32::new(0);
        let mut take = |_, _| {
            taken.fetch_add(1, Ordering::Relaxed);
            Ok::<_, ()>(())
        };
        let is_interrupted = || taken.load(Ordering::Relaxed) == 2;
        in_parallel_until(&is_interrupted, 1, tasks, work, &mut take).expect("no error");
    }
}
