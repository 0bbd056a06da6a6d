//! Says now and then where the programs under test stand. Their setup, their start and a single run can each take minutes.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::programs::{interrupt_programs, standings};

use super::console::{Console, print_line};
use super::signals;

/// The time before the first line. Each pause is twice as long as the one before, up to the second time.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The time between two looks for a signal.
const LOOK: Duration = Duration::from_millis(50);

/// Prints lines for as long as it lives. Meanwhile a signal that is [caught](signals::catch) ends the runs of programs.
#[derive(Debug)]
pub(super) struct Heartbeat(Option<(Sender<()>, JoinHandle<()>)>);

impl Heartbeat {
    /// Starts the lines of a command that makes one run at a time.
    pub(super) fn of_run(console: &Console) -> Self {
        Self::start(console, true)
    }

    /// Starts the lines of a soak, which a signal ends in a way of its own.
    pub(super) fn of_soak(console: &Console) -> Self {
        Self::start(console, false)
    }

    fn start(console: &Console, interrupts: bool) -> Self {
        let (is_quiet, (sender, receiver)) = (console.is_quiet(), channel());
        let beat = move || {
            let (stopwatch, mut pause, mut due) = (Stopwatch::start(), FIRST_PAUSE, FIRST_PAUSE);
            while receiver.recv_timeout(LOOK) == Err(RecvTimeoutError::Timeout) {
                if interrupts && signals::caught().is_some() {
                    return interrupt_programs();
                }
                if !is_quiet && stopwatch.wall() >= due {
                    if let Some(oldest) = standings().first() {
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
