//! Measures how fast the simulators run the same plans.
//!
//! Every seed runs in all simulators in turn, on one thread, so that a disturbance of the machine affects all of them.
//! Checking the history is part of the measured time. The runs must be equal, or the comparison would mean nothing.

use std::ops::Range;
use std::time::Duration;

use crate::clocks::thread_cpu_time;
use crate::experiment::Experiment;
use squall_engine::trial::Simulator;

use super::distribution::Distribution;

/// The time that one simulator took for a number of runs, and the amount of work in them.
#[derive(Clone, Debug, Default)]
pub struct SimulatorSpeed {
    /// The simulator that was measured.
    pub simulator: Simulator,
    /// The number of seeds that it ran.
    pub seeds: u64,
    /// The CPU time of all its runs.
    pub cpu: Duration,
    /// The number of messages sent in all its runs.
    pub messages: u64,
    /// The simulated time of all its runs.
    pub simulated: Duration,
    /// The distribution of the number of successful operations per run.
    pub completed: Distribution,
}

impl SimulatorSpeed {
    /// Divides an amount by the minutes of CPU time that all runs took.
    #[expect(clippy::cast_precision_loss, reason = "rates for people")]
    pub fn per_cpu_minute(&self, amount: u64) -> f64 {
        let minutes = self.cpu.as_secs_f64() / 60.0;
        if minutes > 0.0 { amount as f64 / minutes } else { 0.0 }
    }
}

/// Two simulators gave different runs of one plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{one} and {other} gave different runs of seed {seed:#x}; `squall run --check-determinism --seed {seed}` may show \
     the first difference"
)]
pub struct SimulatorsDiffer {
    /// The seed that generated the plan.
    pub seed: u64,
    /// The simulator that ran the plan first.
    pub one: Simulator,
    /// The simulator that differs from it.
    pub other: Simulator,
}

/// Runs every seed in every simulator and measures the CPU time. `on_seed` is called after each seed.
///
/// # Errors
///
/// Returns an error if two simulators give different runs.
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
