//! Fuzz target that parses the input as a stored plan, and runs it twice if it is small.
//!
//! Every accepted plan must run without panicking and produce the same digest both times.

#![no_main]

use libfuzzer_sys::fuzz_target;
use squall::experiment::{ClusterPlan, Experiment};

/// The maximum plan duration. Longer plans are too slow to fuzz.
const DURATION_MS_MAX: u64 = 300;
const CLIENTS_MAX: u32 = 3;

fuzz_target!(|input: &[u8]| {
    let Ok(plan) = serde_json::from_slice::<ClusterPlan>(input) else { return };
    let Ok(experiment) = Experiment::from_plan(&plan) else { return };
    let config = &plan.config;
    if config.duration_ms > DURATION_MS_MAX
        || config.clients > CLIENTS_MAX
        || config.recovery_ms > DURATION_MS_MAX
    {
        return;
    }
    assert_eq!(experiment.run(&plan).digest, experiment.run(&plan).digest, "a plan gives the same run again");
});
