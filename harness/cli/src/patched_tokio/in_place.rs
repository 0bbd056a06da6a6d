//! Implements `block_in_place` for a simulated host's runtime. This file is compiled into tokio's current-thread
//! scheduler.
//!
//! As in the multi-threaded scheduler, another thread runs the remaining tasks while the caller blocks.

use std::sync::atomic::Ordering;
use std::sync::mpsc;

use crate as tokio;

use super::{AtomicCell, Context, Core, CurrentThread, Notify};
use tokio::runtime::{context, scheduler};
use tokio::sync::oneshot;

/// A guard for a scheduler core that was handed off to another thread. Dropping the guard reclaims the core.
struct Loan<'a> {
    context: &'a Context,
    stop: Option<oneshot::Sender<()>>,
    returned: mpsc::Receiver<Option<Box<Core>>>,
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        // A wake-up from within the scheduler would not interrupt the wait of the other thread.
        context::without_scheduler(|| self.stop = None);
        *self.context.core.borrow_mut() = self.returned.recv().ok().flatten();
        // The other thread consumed any wake-ups for the future that this thread is blocking on.
        self.context.handle.shared.woken.store(true, Ordering::Release);
    }
}

pub(crate) fn block_in_place<R>(work: impl FnOnce() -> R) -> R {
    let is_simulated = tokio::squall_host::kernel::with(|_| ()).is_ok();
    context::with_scheduler(|scheduler| match scheduler {
        Some(scheduler::Context::CurrentThread(context)) if is_simulated => {
            let scheduler =
                CurrentThread { core: AtomicCell::new(context.core.take()), notify: Notify::new() };
            let handle = scheduler::Handle::CurrentThread(context.handle.clone());
            let ((stop, stopped), (give_back, returned)) = (oneshot::channel(), mpsc::channel());
            tokio::task::spawn_blocking(move || {
                let _ = scheduler.block_on(&handle, stopped);
                give_back.send(scheduler.core.take())
            });
            let _loan = Loan { context, stop: Some(stop), returned };
            context::without_scheduler(|| context::exit_runtime(work))
        }
        _ => scheduler::block_in_place(work),
    })
}
