//! The choices that futexes leave open: spurious wakeups, and which of several waiters wakes up.
//!
//! A spurious wakeup returns without yielding to the scheduler. Code that checks its condition and waits again therefore
//! runs exactly as it would without the wakeup. That includes the locks and channels of `std`, so only callers of
//! `thread::park` and `Condvar` can notice one.

use std::cell::Cell;
use std::rc::Rc;

use squall_host::kernel;

use crate::confinement::Caveat;
use crate::simulated;

use super::threads::Thread;

/// One in this many waits ends spuriously. A program may wait only once per run, so the rate is high.
const WAITS_PER_SPURIOUS_WAKEUP: u64 = 4;

/// A run's record of wakeups.
#[derive(Default)]
pub(super) struct Wakeups {
    /// The time of the last random choice, and the number of choices at that time.
    choices: Cell<(u64, u64)>,
    /// The futex address of a spurious wakeup in the current time slice, until the thread waits there again.
    pending: Cell<Option<usize>>,
    /// The last host on which a thread did not wait again after a spurious wakeup.
    unchecked: Cell<Option<usize>>,
}

impl Wakeups {
    /// Returns a random number, or `None` if the choice is fixed.
    pub(super) fn choose(&self, thread: &Thread) -> Option<u64> {
        if thread.is_dying() {
            return None;
        }
        let (now_ns, (then_ns, count)) = (simulated::elapsed_ns(), self.choices.get());
        let count = if now_ns == then_ns { count + 1 } else { 0 };
        self.choices.set((now_ns, count));
        kernel::with(|kernel| kernel.vary("host.wakeup", [thread.node.host as u64, now_ns, count])).ok()
    }

    /// Decides whether the wait that a thread is about to begin on the futex at `address` ends spuriously.
    pub(super) fn is_spurious(&self, thread: &Thread, address: usize) -> bool {
        if self.pending.get() == Some(address) {
            self.pending.set(None);
            return false;
        }
        self.note_progress(thread);
        let is_spurious = self.choose(thread).is_some_and(|drawn| drawn % WAITS_PER_SPURIOUS_WAKEUP == 1);
        self.pending.set(is_spurious.then_some(address));
        is_spurious
    }

    /// Records that a thread has moved on, so it has not repeated a wait that ended spuriously.
    pub(super) fn note_progress(&self, thread: &Thread) {
        if self.pending.take().is_some() {
            self.unchecked.set(Some(thread.node.host));
        }
    }

    pub(super) fn caveat(&self) -> Option<Caveat> {
        Some(Caveat {
            host: self.unchecked.get()?,
            act: "continued after a spurious wakeup".into(),
            place: Rc::new(""),
            remedy: "`thread::park` and the waits of `Condvar` may return early, so call them in a loop that checks \
                     the condition".into(),
            is_gap: false,
        })
    }
}
