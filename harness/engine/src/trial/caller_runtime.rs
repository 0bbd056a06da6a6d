//! Leaves the tokio runtime of a caller such as `#[tokio::test]`.

use std::panic::resume_unwind;
use std::thread;

/// The stack size of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// Calls `work` outside any tokio runtime, where it can start runtimes of its own and has no task budget.
///
/// If that takes another thread, the thread has the caller's name, which identifies the test.
pub fn outside_runtime<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if tokio::runtime::Handle::try_current().is_err() {
        return work();
    }
    let mut result = None;
    on_another_thread(Box::new(|| result = Some(work())));
    result.expect("the thread has returned")
}

fn on_another_thread(work: Box<dyn FnOnce() + Send + '_>) {
    let name = thread::current().name().unwrap_or("main").to_owned();
    thread::scope(|scope| {
        let thread = thread::Builder::new().name(name).stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.expect("the system has threads").join().unwrap_or_else(|panic| resume_unwind(panic));
    });
}
