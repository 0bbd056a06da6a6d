//! Remembers how the clients' latest operations ended on each server, to tell whether it still serves them.

use std::collections::BTreeMap;

use squall_model::node::Micros;

/// The times of a server's latest operations.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Latest {
    /// The start of an acknowledged write.
    pub(crate) write_began: Micros,
    /// The acknowledgement of a write.
    pub(crate) write_ended: Micros,
    /// The start of an operation that has failed or timed out.
    pub(crate) failure_began: Micros,
}

/// The latest operations of each server, by index, and those of the whole cluster under `None`.
#[derive(Debug, Default)]
pub(crate) struct LatestOutcomes(BTreeMap<Option<usize>, Latest>);

impl LatestOutcomes {
    pub(crate) fn note_acknowledged_write(&mut self, server: usize, began: Micros, now: Micros) {
        for key in [Some(server), None] {
            let latest = self.0.entry(key).or_default();
            (latest.write_began, latest.write_ended) = (latest.write_began.max(began), now);
        }
    }

    pub(crate) fn note_failure(&mut self, server: usize, began: Micros) {
        for key in [Some(server), None] {
            let latest = self.0.entry(key).or_default();
            latest.failure_began = latest.failure_began.max(began);
        }
    }

    pub(crate) fn of(&self, server: Option<usize>) -> Latest {
        self.0.get(&server).copied().unwrap_or_default()
    }
}
