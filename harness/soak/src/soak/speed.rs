//! Measures how fast the simulators run the same plans.
//!
//! Each seed runs in every simulator in turn on one thread, so machine noise affects them all equally. The measured
//! time includes checking the history. The runs must be identical for the comparison to be meaningful.

use std::ops::Range;
use std::time::Duration;

use squall_engine::trial::Simulator;
use squall_pipeline::clocks::thread_cpu_time;
use squall_pipeline::experiment::Experiment;

use super::distribution::Distribution;

/// Benchmark results for one simulator: the CPU time used and the work done.
#[derive(Clone, Debug, Default)]
pub struct SimulatorSpeed {
    /// The simulator that was measured.
    pub simulator: Simulator,
    /// The number of seeds run.
    pub seeds: u64,
    /// The total CPU time of all runs.
    pub cpu: Duration,
    /// The total number of messages sent.
    pub messages: u64,
    /// The total simulated time of all runs.
    pub simulated: Duration,
    /// The distribution of successful operation counts per run.
    pub completed: Distribution,
}

impl SimulatorSpeed {
    /// Converts a total into a rate per CPU minute.
    #[expect(clippy::cast_precision_loss, reason = "rates for people")]
    pub fn per_cpu_minute(&self, amount: u64) -> f64 {
        let minutes = self.cpu.as_secs_f64() / 60.0;
        if minutes > 0.0 { amount as f64 / minutes } else { 0.0 }
    }
}

/// The error returned when two simulators produce different runs from the same plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{one} and {other} produced different runs of seed {seed:#x}; `squall run --check-determinism \
     --seed {seed}` may show the first difference"
)]
pub struct SimulatorsDiffer {
    /// The seed that generated the plan.
    pub seed: u64,
    /// The simulator that ran the plan first.
    pub one: Simulator,
    /// The simulator whose run differed from the first.
    pub other: Simulator,
}

/// Runs every seed in every simulator and measures the CPU time. `on_seed` is called after each seed.
///
/// # Errors
///
/// Returns an error if two simulators produce different runs.
pub fn measure_simulators(
    experiment: &Experiment,
    seeds: Range<u64>,
    on_seed: &mut dyn FnMut(),
) -> Result<Vec<SimulatorSpeed>, SimulatorsDiffer> {
    let mut speeds =
        Simulator::ALL.map(|simulator| SimulatorSpeed { simulator, ..SimulatorSpeed::default() });
    for seed in seeds {
        let mut first: Option<(Simulator, String)> = None;
        for speed in &mut speeds {
            let experiment = experiment.clone().with_simulator(speed.simulator);
            let began = thread_cpu_time();
            let outcome = experiment.execute(&experiment.spec(seed));
            speed.cpu += thread_cpu_time().saturating_sub(began);
            speed.seeds += 1;
            speed.messages += outcome.messages.iter().map(|(_, counts)| counts.sent).sum::<u64>();
            speed.simulated += Duration::from_micros(outcome.simulated_us);
            speed.completed.add(outcome.operations.ok);
            let (one, digest) = first.get_or_insert_with(|| (speed.simulator, outcome.digest.clone()));
            if *digest != outcome.digest {
                return Err(SimulatorsDiffer { seed, one: *one, other: speed.simulator });
            }
        }
        on_seed();
    }
    Ok(speeds.into())
}
