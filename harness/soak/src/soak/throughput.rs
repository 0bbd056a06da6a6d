//! Benchmarks server seeds per CPU minute. Each seed runs once from a snapshot and once from boot.

use std::ops::Range;

use serde::Serialize;
use squall_engine::trial::RunResult;
use squall_pipeline::clocks::{thread_cpu_time, thread_cpu_us_since};
use squall_pipeline::experiment::Experiment;

/// The work done by a set of runs, and the CPU time they used.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct RunTotals {
    pub seeds: u64,
    pub effective_faults: u64,
    pub cpu_us: u64,
}

/// Results for the same seeds with and without snapshots. The time with snapshots includes the boots that created them.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct SnapshotComparison {
    pub with_snapshots: RunTotals,
    pub without_snapshots: RunTotals,
}

#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Throughput {
    pub all: SnapshotComparison,
    /// Results for the seeds that are shorter than the default run.
    pub lean: SnapshotComparison,
    /// The number of seeds that resumed from a snapshot.
    pub resumed: u64,
    /// The seeds whose digest differed between the run from a snapshot and the run from boot.
    pub differing: Vec<u64>,
}

impl RunTotals {
    fn add(&mut self, (outcome, cpu_us): &(RunResult, u64)) {
        self.seeds += 1;
        self.effective_faults += outcome.faults_effective() as u64;
        self.cpu_us += cpu_us;
    }
}

/// Runs the seeds on the current thread. `on_seed` is called after each.
pub fn measure_throughput(
    experiment: &Experiment,
    seeds: Range<u64>,
    on_seed: &mut dyn FnMut(),
) -> Throughput {
    let (mut throughput, usual) = (Throughput::default(), experiment.settings());
    for seed in seeds {
        let plan = experiment.spec(seed);
        let [with, without] = [Experiment::execute_seed, Experiment::execute].map(|execute| {
            let began = thread_cpu_time();
            (execute(experiment, &plan), thread_cpu_us_since(began))
        });
        let is_short = plan.config.duration_ms < usual.duration_ms;
        for yields in [&mut throughput.all].into_iter().chain(is_short.then_some(&mut throughput.lean)) {
            yields.with_snapshots.add(&with);
            yields.without_snapshots.add(&without);
        }
        throughput.resumed += u64::from(with.0.activity.is_some_and(|activity| activity.has_resumed));
        throughput.differing.extend((with.0.digest != without.0.digest).then_some(seed));
        on_seed();
    }
    throughput
}
