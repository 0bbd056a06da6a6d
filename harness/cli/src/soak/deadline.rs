//! The time limit of `squall soak --timeout`.
//!
//! Work stops shortly before the limit, which leaves time to store the results. If even that hangs, as an upload can,
//! a watchdog ends the process. What is stored by then remains, as after a SIGKILL.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use squall_pipeline::clocks::CommandClock;

use crate::console::print_error;
use crate::exit::Exit;
use crate::signals;

/// The timeout divided by this number is reserved for storing results, up to `RESERVE_MAX`.
const RESERVE_PARTS: u32 = 10;
const RESERVE_MAX: Duration = Duration::from_mins(1);
/// The time that the watchdog allows for storing results, even if the reserve is shorter.
const STORING_MIN: Duration = Duration::from_secs(10);

/// The clock of a soak command, and its time limit if it has one.
#[derive(Clone, Debug)]
pub(crate) struct Deadline {
    pub(super) clock: CommandClock,
    timeout: Option<Duration>,
    /// True if a failure has been found that decides the exit code.
    has_failed: Arc<AtomicBool>,
}

impl Deadline {
    pub(crate) fn start(timeout: Option<Duration>) -> Self {
        Self { clock: CommandClock::start(), timeout, has_failed: Arc::default() }
    }

    /// Returns the time until work must stop, or `None` if there is no limit.
    pub(super) fn left(&self) -> Option<Duration> {
        let timeout = self.timeout?;
        Some((timeout - RESERVE_MAX.min(timeout / RESERVE_PARTS)).saturating_sub(self.clock.wall()))
    }

    /// Returns true if less than a third of the time is left.
    pub(super) fn is_near(&self) -> bool {
        self.left().zip(self.timeout).is_some_and(|(left, timeout)| left < timeout / 3)
    }

    /// Returns true if the limit or a signal ends all work.
    pub(super) fn must_stop(&self) -> bool {
        signals::caught().is_some() || self.left() == Some(Duration::ZERO)
    }

    /// Returns true if the limit ends all work, and no signal does.
    pub(super) fn has_timed_out(&self) -> bool {
        self.must_stop() && signals::caught().is_none()
    }

    /// Makes the watchdog exit with the code for a violation.
    pub(super) fn note_failure(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Starts the watchdog, which runs until the returned value is dropped.
    pub(super) fn enforce(&self) -> Option<Sender<()>> {
        let left =
            self.timeout?.saturating_sub(self.clock.wall()).max(self.left()?.saturating_add(STORING_MIN));
        let (has_failed, (sender, receiver)) = (Arc::clone(&self.has_failed), channel());
        std::thread::spawn(move || {
            if receiver.recv_timeout(left) == Err(RecvTimeoutError::Timeout) {
                crate::status_line::remove();
                print_error(
                    "--timeout ended the soak before all its results were stored or uploaded; raise it",
                );
                let exit = if has_failed.load(Ordering::Relaxed) { Exit::Invalid } else { Exit::Unknown };
                std::process::exit(exit as i32);
            }
        });
        Some(sender)
    }
}

/// The error returned when the limit or a signal comes before the soak has begun.
#[derive(Debug, thiserror::Error)]
#[error("stopped while the system was being prepared, before any seed")]
pub(super) struct StoppedEarly;
