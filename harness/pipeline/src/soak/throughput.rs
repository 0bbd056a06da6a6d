//! Measures how many seeds of servers a minute of CPU time buys. Each seed runs from a snapshot and from the boot, in turns.

use std::ops::Range;

use serde::Serialize;
use squall_engine::trial::RunResult;

use crate::clocks::{thread_cpu_time, thread_cpu_us_since};
use crate::experiment::Experiment;

/// The work in some runs, and their CPU time.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Yield {
    pub seeds: u64,
    pub effective_faults: u64,
    pub cpu_us: u64,
}

/// The same seeds in both ways. The time with snapshots includes the boots from which they were taken.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Yields {
    pub with_snapshots: Yield,
    pub without_snapshots: Yield,
}

#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Throughput {
    pub all: Yields,
    /// The seeds that are shorter than the usual run, and have fewer clients.
    pub lean: Yields,
    /// The number of seeds that have resumed a snapshot.
    pub resumed: u64,
    /// The seeds whose two runs have different digests.
    pub differing: Vec<u64>,
}

impl Yield {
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
        let is_lean = plan.config.clients < usual.clients && plan.config.duration_ms < usual.duration_ms;
        for yields in [&mut throughput.all].into_iter().chain(is_lean.then_some(&mut throughput.lean)) {
            yields.with_snapshots.add(&with);
            yields.without_snapshots.add(&without);
        }
        throughput.resumed += u64::from(with.0.activity.is_some_and(|activity| activity.has_resumed));
        throughput.differing.extend((with.0.digest != without.0.digest).then_some(seed));
        on_seed();
    }
    throughput
}
