//! Handles SIGINT, SIGTERM and SIGHUP. The first signal stops a soak or program run gracefully, and the second exits
//! immediately.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::exit::Exit;

/// The exit code for the first signal caught, or 0 if none. This is global because signals are process-wide.
static CAUGHT: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// True once the handlers are installed.
static IS_CATCHING: AtomicBool = AtomicBool::new(false);

/// Signals within this window count as one, because `timeout` signals both its child and the process group.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// Installs handlers that catch the first SIGINT or SIGTERM, which would otherwise terminate the process.
///
/// # Errors
///
/// Returns an error if a signal handler cannot be installed.
pub(super) fn catch() -> io::Result<()> {
    if IS_CATCHING.swap(true, Ordering::Relaxed) {
        return Ok(());
    }
    let is_second = Arc::new(AtomicBool::new(false));
    for (signal, exit) in [(SIGINT, Exit::Interrupted), (SIGTERM, Exit::Terminated)] {
        flag::register_conditional_shutdown(signal, exit as i32, Arc::clone(&is_second))?;
        flag::register_usize(signal, Arc::clone(&CAUGHT), exit as usize)?;
    }
    // A closed terminal may send several of these, so none counts as a second signal.
    #[cfg(target_os = "linux")]
    if !is_ignored(signal_hook::consts::SIGHUP) {
        flag::register_usize(signal_hook::consts::SIGHUP, Arc::clone(&CAUGHT), Exit::Terminated as usize)?;
    }
    thread::Builder::new().spawn(move || {
        while caught().is_none() {
            thread::sleep(DEBOUNCE);
        }
        thread::sleep(DEBOUNCE);
        is_second.store(true, Ordering::Relaxed);
    })?;
    Ok(())
}

/// Returns true if this process may ignore a signal, as it does under `nohup`.
#[cfg(target_os = "linux")]
fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_none_or(|mask| mask & 1 << (signal - 1) != 0)
}

/// Fails if a signal was caught, so that a command does not use the result of an interrupted run.
pub(super) fn check() -> anyhow::Result<()> {
    anyhow::ensure!(caught().is_none(), "a signal interrupted the command");
    Ok(())
}

/// Returns the exit code for the signal that was caught, or `None` if there was none.
pub(super) fn caught() -> Option<Exit> {
    let code = CAUGHT.load(Ordering::Relaxed);
    [Exit::Interrupted, Exit::Terminated].into_iter().find(|exit| *exit as usize == code)
}
