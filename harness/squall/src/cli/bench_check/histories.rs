//! The simulated histories of `squall bench-check`, each with reference values for its time and memory.
//!
//! The reference values come from a prototype on another machine. The time that sorting takes on both machines converts
//! them to this one.

use std::time::Duration;

use squall_checker::Verdict;
use squall_workloads::simulated_history::{OperationMix, PlantedViolation, SimulatedHistory};

/// The time in which the reference machine sorted two million events by their time stamps.
pub(super) const REFERENCE_SORT: Duration = Duration::from_millis(132);
/// The name of the history on which sorting is measured.
pub(super) const SORTED: &str = "register, 1 key, 1M";

/// The time and memory that the check of a history took on the reference machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reference {
    pub(super) cpu: Duration,
    pub(super) memory_mb: Option<u64>,
    /// True if the time does not include reading the history.
    pub(super) without_reading: bool,
}

/// A simulated history to measure, with the reference values for its check.
#[derive(Clone, Debug)]
pub(super) struct BenchHistory {
    pub(super) name: String,
    pub(super) shape: SimulatedHistory,
    pub(super) reference: Option<Reference>,
}

impl BenchHistory {
    pub(super) fn verdict(&self) -> Verdict {
        if self.shape.planted.is_some() { Verdict::Invalid } else { Verdict::Valid }
    }
}

const fn reference(cpu_ms: u64, memory_mb: Option<u64>) -> Reference {
    Reference { cpu: Duration::from_millis(cpu_ms), memory_mb, without_reading: false }
}

/// The reference for the logs of etcd that Jepsen recorded in 2014, as published with Porcupine. Their values repeat, so
/// the checker has to search.
pub(super) const LOGS: Reference = reference(75, None);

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

/// Returns all simulated histories, grouped by kind, in growing size.
pub(super) fn histories() -> Vec<BenchHistory> {
    let row = |name: &str, shape: SimulatedHistory, reference: Option<Reference>| {
        let name = format!("{name}, {}", count(shape.operations));
        BenchHistory { name, shape, reference }
    };
    let key_value = |operations| shape(OperationMix::KeyValue, operations, 10, 10_000);
    let log = |operations| shape(OperationMix::Log, operations, 20, 10_000);
    let register = |operations| shape(OperationMix::Register, operations, 10, 1);
    let ambiguous =
        SimulatedHistory { ambiguous_per_mille: 2, ..shape(OperationMix::KeyValue, 1_000_000, 50, 1) };
    let many = reference(540, Some(174));
    let lists = reference(620, Some(267));
    let one = reference(460, Some(200));
    let mixed = reference(1370, Some(253));
    let cas = Reference { without_reading: true, ..reference(270, None) };
    let mut rows = vec![
        row("key-value, 10k keys", key_value(10_000), None),
        row("key-value, 10k keys", key_value(100_000), None),
        row("key-value, 10k keys", key_value(1_000_000), Some(many)),
        row("append, 10k keys", log(1_000_000), Some(lists)),
        row("register, 1 key", register(10_000), Some(reference(5, None))),
        row("register, 1 key", register(100_000), Some(reference(30, Some(21)))),
        row("register, 1 key", register(1_000_000), Some(one)),
        row("key-value, 1 key", shape(OperationMix::KeyValue, 1_000, 20, 1), Some(reference(2, None))),
        row("key-value, 1 key, ambiguous", ambiguous, Some(mixed)),
        row("cas register, 1 key", shape(OperationMix::Cas, 1_000_000, 10, 1), Some(cas)),
    ];
    for (planted, what) in [
        (PlantedViolation::Stale, "stale"),
        (PlantedViolation::Lost, "lost"),
        (PlantedViolation::Duplicated, "duplicated"),
    ] {
        let broken = |shape: SimulatedHistory| SimulatedHistory { planted: Some(planted), ..shape };
        rows.push(row(&format!("key-value, 10k keys, {what}"), broken(key_value(1_000_000)), Some(many)));
        rows.push(row(&format!("append, 10k keys, {what}"), broken(log(1_000_000)), Some(lists)));
        if planted == PlantedViolation::Stale {
            rows.push(row("register, 1 key, stale", broken(register(1_000_000)), Some(one)));
            rows.push(row("key-value, 1 key, ambiguous, stale", broken(ambiguous), Some(mixed)));
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_include_the_history_for_sorting() {
        let mut names: Vec<_> = histories().into_iter().map(|row| row.name).collect();
        assert!(names.iter().any(|name| name == SORTED));
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
