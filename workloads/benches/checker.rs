//! Checker benchmarks. They parse and check small versions of every history shape that `squall bench-check` measures,
//! both valid and with a planted violation.
//!
//! Run the benchmarks with `cargo bench -p squall-workloads --features benchmarks`. They live in this crate because it
//! generates the histories.

use criterion::{Criterion, Throughput};
use squall_checker::format::write_tsv;
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::{Bounds, Verdict};
use squall_workloads::simulated_history::{OperationMix, PlantedViolation, SimulatedHistory};

const OPERATIONS: u64 = 20_000;

/// The histories to benchmark, as (name, operation mix, clients, keys, indeterminate operations per thousand).
const SHAPES: [(&str, OperationMix, u64, u64, u64); 6] = [
    ("key-value, 200 keys", OperationMix::KeyValue, 10, 200, 0),
    ("append, 200 keys", OperationMix::Log, 20, 200, 0),
    ("register, 1 key", OperationMix::Register, 10, 1, 0),
    ("key-value, 1 key", OperationMix::KeyValue, 20, 1, 0),
    ("key-value, 1 key, ambiguous", OperationMix::KeyValue, 50, 1, 2),
    ("cas register, 1 key", OperationMix::Cas, 10, 1, 0),
];

const ANOMALIES: [(&str, Option<PlantedViolation>); 4] = [
    ("valid", None),
    ("stale", Some(PlantedViolation::Stale)),
    ("lost", Some(PlantedViolation::Lost)),
    ("duplicated", Some(PlantedViolation::Duplicated)),
];

fn main() {
    let mut criterion = Criterion::default().sample_size(20).configure_from_args();
    for (shape, mix, clients, keys, ambiguous_per_mille) in SHAPES {
        let mut group = criterion.benchmark_group(shape);
        group.throughput(Throughput::Elements(OPERATIONS));
        for (anomaly, planted) in ANOMALIES {
            // Writing a register twice has no visible effect.
            let lists = matches!(mix, OperationMix::Log | OperationMix::KeyValue);
            if planted == Some(PlantedViolation::Duplicated) && !lists {
                continue;
            }
            let simulated = SimulatedHistory {
                mix,
                operations: OPERATIONS,
                clients,
                keys,
                ambiguous_per_mille,
                values: None,
                texts: true,
                planted,
                seed: 1,
            };
            let text = write_tsv(&simulated.history()).expect("rows hold all that is simulated");
            let expected = if planted.is_some() { Verdict::Invalid } else { Verdict::Valid };
            group.bench_function(anomaly, |bencher| {
                bencher.iter(|| {
                    let answer =
                        judge("bench.tsv", text.as_bytes(), &JudgeOptions::default(), &Bounds::default());
                    let (_, judged) = answer.expect("it is a history");
                    assert_eq!(judged.outcome.verdict, expected, "{shape}, {anomaly}");
                });
            });
        }
        group.finish();
    }
    criterion.final_summary();
}
