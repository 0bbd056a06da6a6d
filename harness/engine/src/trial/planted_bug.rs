//! Bugs that a user plants in a Rust system, and that a run's plan can enable.

use std::cell::RefCell;
use std::sync::OnceLock;

use super::settings::EnabledBug;

thread_local! {
    /// The planted bugs enabled for the system running on this thread.
    static OWN_BUGS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// The planted bugs enabled process-wide, when a node runs as its own process.
static BUGS_OF_PROCESS: OnceLock<Vec<String>> = OnceLock::new();

/// Returns true if the current run enables the named bug, and false outside a run. Use this to plant a bug in your
/// system and confirm that your trial finds it.
pub fn has_bug(name: &str) -> bool {
    OWN_BUGS.with_borrow(|bugs| {
        bugs.iter().chain(BUGS_OF_PROCESS.get().into_iter().flatten()).any(|bug| bug == name)
    })
}

/// Enables planted bugs for the system running on this thread.
pub(super) fn enable_bugs(bugs: &[EnabledBug]) {
    OWN_BUGS.set(bugs.iter().map(|bug| bug.name.clone()).collect());
}

/// Returns a function that enables this thread's planted bugs on another thread of the run.
pub(super) fn share_bugs() -> impl FnOnce() {
    let bugs = OWN_BUGS.with_borrow(Clone::clone);
    move || OWN_BUGS.set(bugs)
}

/// Enables planted bugs on all threads of a node process.
pub(super) fn enable_bugs_process_wide(bugs: &[String]) {
    BUGS_OF_PROCESS.get_or_init(|| bugs.into());
}
