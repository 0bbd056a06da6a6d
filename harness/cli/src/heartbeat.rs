//! Periodically prints the progress of the programs under test, since setup, startup and a single run can each take
//! minutes.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::programs::{interrupt_programs, progress_of_runs};

use super::console::{Console, print_line};
use super::signals;

/// The delay before the first progress line. The interval then doubles, up to `PAUSE_MAX`.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The interval at which to poll for a caught signal.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Prints progress lines until dropped. While it is active, a [caught](signals::catch) signal interrupts running
/// programs.
#[derive(Debug)]
pub(super) struct Heartbeat(Option<(Sender<()>, JoinHandle<()>)>);

impl Heartbeat {
    /// Starts progress output for a command that executes one run at a time.
    pub(super) fn of_run(console: &Console) -> Self {
        Self::start(console, true)
    }

    /// Starts progress output for a soak, which handles signals itself.
    pub(super) fn of_soak(console: &Console) -> Self {
        Self::start(console, false)
    }

    fn start(console: &Console, interrupts: bool) -> Self {
        let (is_quiet, (sender, receiver)) = (console.is_quiet(), channel());
        let beat = move || {
            let (stopwatch, mut pause, mut due) = (Stopwatch::start(), FIRST_PAUSE, FIRST_PAUSE);
            while receiver.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if interrupts && signals::caught().is_some() {
                    return interrupt_programs();
                }
                if !is_quiet && stopwatch.wall() >= due {
                    if let Some(oldest) = progress_of_runs().first() {
                        print_line(&format!("after {} s, {oldest}", stopwatch.wall().as_secs()));
                    }
                    pause = PAUSE_MAX.min(2 * pause);
                    due = stopwatch.wall() + pause;
                }
            }
        };
        Self(Some((sender, thread::spawn(beat))))
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            drop(sender);
            // The thread does not panic.
            let _ = thread.join();
        }
    }
}
