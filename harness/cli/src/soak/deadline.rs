//! Tells when a soak must stop: at a signal, after its budget, or at the time limit of `--timeout`.
//!
//! Work stops shortly before the limit, which leaves time to store the results. If even that hangs, as an upload can,
//! a watchdog ends the process. What is stored by then remains, as after a SIGKILL.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use squall_pipeline::clocks::CommandClock;

use super::budget::{Budget, BudgetMeter};
use crate::console::print_error;
use crate::exit::Exit;
use crate::signals;

/// The timeout divided by this number is reserved for storing results, up to `RESERVE_MAX`.
const RESERVE_PARTS: u32 = 10;
const RESERVE_MAX: Duration = Duration::from_mins(1);
/// The time that the watchdog allows for storing results, even if the reserve is shorter.
const STORING_MIN: Duration = Duration::from_secs(10);

/// The clock of a soak command, and its limits.
#[derive(Clone, Debug)]
pub(crate) struct Deadline {
    pub(super) clock: CommandClock,
    timeout: Option<Duration>,
    pub(super) budget: Option<Arc<BudgetMeter>>,
    /// True if a failure has been found that decides the exit code.
    has_failed: Arc<AtomicBool>,
}

impl Deadline {
    pub(crate) fn start(timeout: Option<Duration>, budget: Option<Budget>) -> Self {
        let clock = CommandClock::start();
        let budget = budget.map(|budget| Arc::new(BudgetMeter::new(budget, clock)));
        Self { clock, timeout, budget, has_failed: Arc::default() }
    }

    /// Returns the time until work must stop, or `None` if there is no limit.
    pub(super) fn left(&self) -> Option<Duration> {
        let timeout = self.timeout?;
        Some((timeout - RESERVE_MAX.min(timeout / RESERVE_PARTS)).saturating_sub(self.clock.wall()))
    }

    /// Returns true if less than a third of the timeout or of the budget is left.
    pub(super) fn is_near(&self) -> bool {
        self.left().zip(self.timeout).is_some_and(|(left, timeout)| left < timeout / 3)
            || self.budget.as_ref().is_some_and(|budget| budget.is_near())
    }

    /// Returns true if the limit, the budget or a signal ends all work.
    pub(super) fn must_stop(&self) -> bool {
        signals::caught().is_some()
            || self.left() == Some(Duration::ZERO)
            || self.budget.as_ref().is_some_and(|budget| budget.must_stop())
    }

    /// Returns true if the limit ends all work, and no signal does.
    pub(super) fn has_timed_out(&self) -> bool {
        self.left() == Some(Duration::ZERO) && signals::caught().is_none()
    }

    /// Records that a seed's result is final, and whether the soak now has a failure that is not known.
    pub(super) fn note_result(&self, seed: u64, has_new_failure: bool) {
        self.budget.iter().for_each(|budget| budget.note_result(seed));
        if has_new_failure {
            self.note_failure();
        }
    }

    /// Records a failure that decides the exit code, which the watchdog then uses too.
    pub(super) fn note_failure(&self) {
        self.budget.iter().for_each(|budget| budget.note_failure());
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
