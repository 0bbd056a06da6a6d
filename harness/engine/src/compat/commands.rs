//! A deprecated process-wide override for the commands that run summaries suggest. Squall itself never sets it.

use std::sync::OnceLock;

use crate::trial::run_summary::OwnSystem;

static OFFERED: OnceLock<OwnSystem> = OnceLock::new();

/// Makes all `squall` commands suggested from now on refer to the user's system. Only the first call has an effect.
#[doc(hidden)]
#[deprecated(note = "format a command with `OwnSystem::command`")]
pub fn offer_commands_by(system: OwnSystem) {
    let _ = OFFERED.set(system);
}

pub(crate) fn offered_system() -> Option<&'static OwnSystem> {
    OFFERED.get()
}
