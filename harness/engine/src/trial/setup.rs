//! The one-time setup of a system, which must succeed before clients connect and faults begin.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;

use super::client_clock::ClientClock;
use super::hosted_system::HostedSystem;
use crate::facts::{Finding, GapCause};

/// The delay between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The progress of a run's setup. By default, there is nothing to do.
#[derive(Debug, Default)]
pub(crate) struct SetupProgress {
    is_pending: Cell<bool>,
    last_error: RefCell<Option<String>>,
    has_succeeded: Notify,
}

impl SetupProgress {
    /// Marks the setup as pending, and returns the task that repeats it until it succeeds.
    pub(super) fn start(
        self: Rc<Self>,
        system: Rc<dyn HostedSystem>,
        clock: Rc<ClientClock>,
    ) -> impl Future<Output = ()> {
        self.is_pending.set(true);
        async move {
            while let Err(error) = Rc::clone(&system).setup().await {
                self.last_error.replace(Some(error.to_string()));
                clock.sleep(RETRY_PAUSE).await;
            }
            self.is_pending.set(false);
            self.has_succeeded.notify_waiters();
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        self.is_pending.get()
    }

    pub(super) async fn completed(&self) {
        if self.is_pending() {
            self.has_succeeded.notified().await;
        }
    }

    /// Returns the finding for a setup that has not succeeded in time.
    pub(super) fn timed_out(&self, limit_ms: u64) -> Finding {
        let last_error = self.last_error.take().map(|error| format!(" Its last error was: {error}."));
        let words = format!(
            "setup error: one_time_setup did not succeed within {limit_ms} ms.{} If the system only starts slowly, \
             raise .start_timeout(…)",
            last_error.unwrap_or_default()
        );
        Finding::Gap { cause: GapCause::Setup, words }
    }
}
