//! The phases of a run.
//!
//! Clients wait for a phase on a [`Notify`], which wakes them in FIFO order. Tokio's `watch` channel would wake them in
//! random order, making runs nondeterministic.

use std::cell::Cell;

use tokio::sync::Notify;

/// A phase of a run. The phases follow each other in this order.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum RunPhase {
    /// The system is starting up. This phase ends with its first response.
    #[default]
    Start,
    /// Clients issue the operations of their scripts while faults occur.
    Chaos,
    /// The faults of the chaos phase have ended. An operation on every key must succeed, even after one last restart.
    Liveness,
    /// Clients read every key through every server.
    Quiet,
    /// The run is complete.
    Done,
}

/// Tracks a run's current phase, and lets clients wait for a later one.
#[derive(Debug, Default)]
pub(crate) struct PhaseSignal {
    current: Cell<RunPhase>,
    changed: Notify,
}

impl PhaseSignal {
    pub(crate) fn current(&self) -> RunPhase {
        self.current.get()
    }

    /// Enters `phase` and wakes the clients that are waiting for it.
    pub(crate) fn enter(&self, phase: RunPhase) {
        assert!(phase > self.current.get(), "phases have a fixed order");
        self.current.set(phase);
        self.changed.notify_waiters();
    }

    /// Wakes the clients for another round of operations in the current phase.
    pub(crate) fn begin_round(&self) {
        self.changed.notify_waiters();
    }

    /// Waits until another round or phase begins.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Waits until the run has reached this phase or a later one.
    pub(crate) async fn reached(&self, phase: RunPhase) {
        while self.current.get() < phase {
            self.changed.notified().await;
        }
    }
}
