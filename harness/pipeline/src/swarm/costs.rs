//! Estimates what a seed costs. The unit is the intercepted system call, which is the same on every machine.

use serde::{Deserialize, Serialize};
use squall_engine::trial::RunResult;

use super::compile::planned_operations;
use super::outline::Outline;
use super::seed::Seed;
use super::weights;

/// The operations, duration and cost of a calibration run.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Usage {
    pub(super) stops: u64,
    pub(super) operations: u64,
    pub(super) simulated_ms: u64,
}

impl Usage {
    pub(crate) fn of(outcome: &RunResult) -> Self {
        Self {
            stops: outcome.stops,
            operations: outcome.operations.ok,
            simulated_ms: outcome.simulated_us / 1_000,
        }
    }
}

/// The costs of a cluster's operations, and of its time without any.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rates {
    per_operation: u64,
    per_second: u64,
}

impl Rates {
    /// Separates the two costs. `idle` and `busy` are equally long, and all three runs have the same boot.
    pub(super) fn new([idle, busy]: [Usage; 2], long: Usage) -> Self {
        let further_operations = |run: Usage| run.operations.saturating_sub(idle.operations);
        let per_operation = busy.stops.saturating_sub(idle.stops) / further_operations(busy).max(1);
        let of_time = long.stops.saturating_sub(idle.stops + per_operation * further_operations(long));
        Self {
            per_operation,
            per_second: 1_000 * of_time / long.simulated_ms.saturating_sub(idle.simulated_ms).max(1),
        }
    }

    /// Returns the time without operations that has this cost, in milliseconds.
    pub(super) fn idle_ms(self, cost: u64) -> u64 {
        1_000 * cost / (self.per_second + weights::SIMULATOR_STOPS_PER_SECOND)
    }

    /// Returns the cost of an outline and its ending.
    pub(super) fn cost(self, seed: &Seed<'_>, outline: &Outline) -> u64 {
        let length_ms: u64 = outline.episodes.iter().map(|episode| episode.length_ms).sum();
        let operations = planned_operations(seed, outline) + weights::RUN_OPERATIONS;
        weights::RUN_STOPS
            + (length_ms + weights::RUN_MS) * self.per_second / 1_000
            + operations * self.per_operation
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_rate_includes_the_boot_or_the_other_rate() {
        let run = |operations, simulated_ms| Usage {
            stops: 9_000 + 40 * operations + simulated_ms / 2,
            operations,
            simulated_ms,
        };
        let Rates { per_operation, per_second } = Rates::new([run(3, 700), run(90, 700)], run(120, 4_700));
        assert_eq!((per_operation, per_second), (40, 500));
    }
}
