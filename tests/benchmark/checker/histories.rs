//! The simulated histories of the checker's benchmark.

use squall_checker::Verdict;
use squall_workloads::simulated_history::{OperationMix, PlantedViolation, SimulatedHistory};

/// A simulated history to measure.
#[derive(Clone, Debug)]
pub(super) struct BenchHistory {
    pub(super) name: String,
    pub(super) shape: SimulatedHistory,
}

impl BenchHistory {
    pub(super) fn verdict(&self) -> Verdict {
        if self.shape.planted.is_some() { Verdict::Invalid } else { Verdict::Valid }
    }
}

/// Returns the parameters of a simulated history without violations, in which every operation has a known outcome.
fn shape(mix: OperationMix, operations: u64, clients: u64, keys: u64) -> SimulatedHistory {
    SimulatedHistory {
        mix,
        operations,
        clients,
        keys,
        ambiguous_per_mille: 0,
        values: None,
        texts: true,
        planted: None,
        seed: 1,
    }
}

/// Formats a number of operations as `10k` or `1M`.
fn count(operations: u64) -> String {
    if operations >= 1_000_000 {
        format!("{}M", operations / 1_000_000)
    } else {
        format!("{}k", operations / 1000)
    }
}

/// Returns all simulated histories, grouped by kind and in order of increasing size.
pub(super) fn histories() -> Vec<BenchHistory> {
    let row = |name: &str, shape: SimulatedHistory| {
        let name = format!("{name}, {}", count(shape.operations));
        BenchHistory { name, shape }
    };
    let key_value = |operations| shape(OperationMix::KeyValue, operations, 10, 10_000);
    let log = |operations| shape(OperationMix::Log, operations, 20, 10_000);
    let register = |operations| shape(OperationMix::Register, operations, 10, 1);
    let ambiguous =
        SimulatedHistory { ambiguous_per_mille: 2, ..shape(OperationMix::KeyValue, 1_000_000, 50, 1) };
    let mut rows = vec![
        row("key-value, 10k keys", key_value(10_000)),
        row("key-value, 10k keys", key_value(100_000)),
        row("key-value, 10k keys", key_value(1_000_000)),
        row("append, 10k keys", log(1_000_000)),
        row("register, 1 key", register(10_000)),
        row("register, 1 key", register(100_000)),
        row("register, 1 key", register(1_000_000)),
        row("key-value, 1 key", shape(OperationMix::KeyValue, 1_000, 20, 1)),
        row("key-value, 1 key, ambiguous", ambiguous),
        row("cas register, 1 key", shape(OperationMix::Cas, 1_000_000, 10, 1)),
    ];
    for (planted, what) in [
        (PlantedViolation::Stale, "stale"),
        (PlantedViolation::Lost, "lost"),
        (PlantedViolation::Duplicated, "duplicated"),
    ] {
        let broken = |shape: SimulatedHistory| SimulatedHistory { planted: Some(planted), ..shape };
        rows.push(row(&format!("key-value, 10k keys, {what}"), broken(key_value(1_000_000))));
        rows.push(row(&format!("append, 10k keys, {what}"), broken(log(1_000_000))));
        if planted == PlantedViolation::Stale {
            rows.push(row("register, 1 key, stale", broken(register(1_000_000))));
            rows.push(row("key-value, 1 key, ambiguous, stale", broken(ambiguous)));
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        let mut names: Vec<_> = histories().into_iter().map(|row| row.name).collect();
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
