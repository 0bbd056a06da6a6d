//! The bugs that a user has planted in a Rust system, and that the plan of a run switches on.

use std::cell::RefCell;
use std::sync::OnceLock;

use super::settings::SwitchedBug;

thread_local! {
    /// The bugs that are switched on in the user's system that runs on this thread.
    static OWN_BUGS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// The bugs that are switched on in a process which is a node.
static BUGS_OF_PROCESS: OnceLock<Vec<String>> = OnceLock::new();

/// Returns true if the current run switches on the bug with this name. Use it to plant a bug in your own system, and to see that
/// your trial finds it. Outside of runs it returns false.
pub fn has_bug(name: &str) -> bool {
    OWN_BUGS.with_borrow(|bugs| {
        bugs.iter().chain(BUGS_OF_PROCESS.get().into_iter().flatten()).any(|bug| bug == name)
    })
}

/// Switches on bugs of the user's system that runs on this thread.
pub(super) fn switch_on(bugs: &[SwitchedBug]) {
    OWN_BUGS.set(bugs.iter().map(|bug| bug.name.clone()).collect());
}

/// Returns a function that switches the bugs of this thread on for another thread of the run.
pub(super) fn share_bugs() -> impl FnOnce() {
    let bugs = OWN_BUGS.with_borrow(Clone::clone);
    move || OWN_BUGS.set(bugs)
}

/// Switches on bugs for all threads of a process that is a node.
pub(super) fn switch_on_everywhere(bugs: &[String]) {
    BUGS_OF_PROCESS.get_or_init(|| bugs.into());
}
