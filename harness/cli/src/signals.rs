//! The signals SIGINT and SIGTERM: the first one asks a soak to end early, the second one ends the process at once.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::exit::Exit;

/// The exit code for the first signal; 0 if there was none. Signals concern the whole process, and so does this number.
static CAUGHT: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// Catches the first SIGINT or SIGTERM from now on. Without this call, the first one already ends the process.
///
/// # Errors
///
/// Returns an error if the operating system refuses.
pub(super) fn catch() -> io::Result<()> {
    let is_second = Arc::new(AtomicBool::new(false));
    for (signal, exit) in [(SIGINT, Exit::Interrupted), (SIGTERM, Exit::Terminated)] {
        // A signal does these three things in order, so the first one does not end the process.
        flag::register_conditional_shutdown(signal, exit as i32, Arc::clone(&is_second))?;
        flag::register(signal, Arc::clone(&is_second))?;
        flag::register_usize(signal, Arc::clone(&CAUGHT), exit as usize)?;
    }
    Ok(())
}

/// Returns the exit code for the signal that was caught, or `None` if there was none.
pub(super) fn caught() -> Option<Exit> {
    let code = CAUGHT.load(Ordering::Relaxed);
    [Exit::Interrupted, Exit::Terminated].into_iter().find(|exit| *exit as usize == code)
}
