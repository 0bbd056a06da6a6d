//! A released function that changes the commands in all later summaries of a process. Squall itself never calls it.

use std::sync::OnceLock;

use crate::trial::run_summary::OwnSystem;

static OFFERED: OnceLock<OwnSystem> = OnceLock::new();

/// Offers all further commands of squall together with a user's own system. A second call changes nothing.
#[doc(hidden)]
#[deprecated(note = "format a command with `OwnSystem::command`")]
pub fn offer_commands_by(system: OwnSystem) {
    let _ = OFFERED.set(system);
}

pub(crate) fn offered_system() -> Option<&'static OwnSystem> {
    OFFERED.get()
}
