//! The signals SIGINT and SIGTERM: the first one asks a soak or a run of programs to end early, the second one ends the process at once.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::exit::Exit;

/// The exit code for the first signal; 0 if there was none. Signals concern the whole process, and so does this number.
static CAUGHT: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// The time in which a further signal counts as the same one. `timeout` sends one to its command and one to its group.
const ECHO: Duration = Duration::from_millis(50);

/// Catches the first SIGINT or SIGTERM from now on. Without this call, the first one already ends the process.
///
/// # Errors
///
/// Returns an error if the operating system refuses.
pub(super) fn catch() -> io::Result<()> {
    let is_second = Arc::new(AtomicBool::new(false));
    for (signal, exit) in [(SIGINT, Exit::Interrupted), (SIGTERM, Exit::Terminated)] {
        flag::register_conditional_shutdown(signal, exit as i32, Arc::clone(&is_second))?;
        flag::register_usize(signal, Arc::clone(&CAUGHT), exit as usize)?;
    }
    thread::Builder::new().spawn(move || {
        while caught().is_none() {
            thread::sleep(ECHO);
        }
        thread::sleep(ECHO);
        is_second.store(true, Ordering::Relaxed);
    })?;
    Ok(())
}

/// Returns the exit code for the signal that was caught, or `None` if there was none.
pub(super) fn caught() -> Option<Exit> {
    let code = CAUGHT.load(Ordering::Relaxed);
    [Exit::Interrupted, Exit::Terminated].into_iter().find(|exit| *exit as usize == code)
}
