//! Fuzz target that parses the input as a stored plan, and runs it twice if it is small.
//!
//! Every accepted plan must run without panicking and produce the same digest both times.

#![no_main]

use libfuzzer_sys::fuzz_target;
use squall_engine::trial::RunSpec;
use squall_pipeline::experiment::TestedSystem;

/// The maximum plan duration. Longer plans are too slow to fuzz.
const DURATION_MS_MAX: u64 = 300;
const CLIENTS_MAX: u32 = 3;

fuzz_target!(|input: &[u8]| {
    let Ok(plan) = serde_json::from_slice::<RunSpec>(input) else { return };
    let Ok(experiment) = TestedSystem::built_in().experiment_of(&plan) else { return };
    let config = &plan.config;
    if config.duration_ms > DURATION_MS_MAX
        || config.clients > CLIENTS_MAX
        || config.recovery_ms > DURATION_MS_MAX
    {
        return;
    }
    assert_eq!(
        experiment.execute(&plan).digest,
        experiment.execute(&plan).digest,
        "a plan gives the same run again"
    );
});
