//! `block_in_place` for the runtime of a simulated host. This file is compiled as a part of tokio's scheduler with one thread.
//!
//! As in the scheduler with several, another thread runs the other tasks meanwhile.

use std::sync::atomic::Ordering;
use std::sync::mpsc;

use crate as tokio;

use super::{AtomicCell, Context, Core, CurrentThread, Notify};
use tokio::runtime::{context, scheduler};
use tokio::sync::oneshot;

/// The core of a scheduler while another thread has it. Dropping this takes it back.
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
        // The other thread has taken the wake-ups of the future that this one blocks on.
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
