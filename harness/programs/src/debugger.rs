//! A stop of a run, at which the program of a node goes to a debugger.

use std::cell::RefCell;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_conductor::Program;

thread_local! {
    /// The stop for the runs that this thread starts.
    static WANTED: RefCell<Option<DebuggerStop>> = const { RefCell::new(None) };
}

/// Gets the time and the processes of a stopped program. They end when it returns.
type Debugger = Box<dyn FnOnce(Duration, &[u32]) + Send>;

/// A node, a time, and the debugger until it has had its turn.
#[derive(Clone)]
pub(crate) struct DebuggerStop(u64, Duration, Arc<Mutex<Option<Debugger>>>);

impl fmt::Debug for DebuggerStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DebuggerStop").field(&self.0).field(&self.1).finish_non_exhaustive()
    }
}

/// Executes a function that starts a run. At the first turn of a node, by its number from 1, that is not before a time, `debugger`
/// gets its program, and the run ends.
pub fn with_debugger<R>(node: u64, at: Duration, debugger: Debugger, run: impl FnOnce() -> R) -> R {
    WANTED.set(Some(DebuggerStop(node, at, Arc::new(Mutex::new(Some(debugger))))));
    let result = run();
    WANTED.set(None);
    result
}

impl DebuggerStop {
    /// Returns the stop for a run that begins now, if one is wanted.
    pub(crate) fn wanted() -> Option<Self> {
        WANTED.with_borrow(Clone::clone)
    }

    /// Gives the program of a node to the debugger, if this is the node and the time.
    pub(crate) fn offer(&self, node: u64, program: &mut Program) {
        let now = squall_engine::sim::elapsed();
        if node == self.0
            && now >= self.1
            && program.end().is_none()
            && let Some(debugger) = self.2.lock().expect("no panic while it is in use").take()
        {
            debugger(now, &program.give_to_debugger());
        }
    }
}
