//! Handles SIGINT, SIGTERM and SIGHUP. The first signal stops a soak or program run gracefully, and the second exits
//! immediately.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::exit::Exit;

/// The exit code for the first signal caught, or 0 if none. This is global because signals are process-wide.
static CAUGHT: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// True once the handlers are installed.
static HAS_HANDLERS: AtomicBool = AtomicBool::new(false);

/// True once a thread waits for the first signal until the process exits.
static IS_CATCHING: AtomicBool = AtomicBool::new(false);

/// True if the next signal is the second one.
static IS_SECOND: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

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
    install_handlers()?;
    thread::Builder::new().spawn(|| {
        while caught().is_none() {
            thread::sleep(DEBOUNCE);
        }
        expect_second();
    })?;
    Ok(())
}

/// Like [`catch`], but calls `work` and leaves no thread behind, so that the process can still enter a user namespace.
pub(super) fn catch_during<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    install_handlers()?;
    let (sender, receiver) = channel::<()>();
    let watcher = thread::Builder::new().spawn(move || {
        while receiver.recv_timeout(DEBOUNCE) == Err(RecvTimeoutError::Timeout) {
            if caught().is_some() {
                return expect_second();
            }
        }
    })?;
    let result = work();
    drop(sender);
    watcher.join().expect("the thread does not panic");
    Ok(result)
}

fn expect_second() {
    thread::sleep(DEBOUNCE);
    IS_SECOND.store(true, Ordering::Relaxed);
}

fn install_handlers() -> io::Result<()> {
    if HAS_HANDLERS.swap(true, Ordering::Relaxed) {
        return Ok(());
    }
    for (signal, exit) in [(SIGINT, Exit::Interrupted), (SIGTERM, Exit::Terminated)] {
        flag::register_conditional_shutdown(signal, exit as i32, Arc::clone(&IS_SECOND))?;
        flag::register_usize(signal, Arc::clone(&CAUGHT), exit as usize)?;
    }
    // A closed terminal may send several of these, so none counts as a second signal.
    #[cfg(target_os = "linux")]
    if !is_ignored(signal_hook::consts::SIGHUP) {
        flag::register_usize(signal_hook::consts::SIGHUP, Arc::clone(&CAUGHT), Exit::Terminated as usize)?;
    }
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
