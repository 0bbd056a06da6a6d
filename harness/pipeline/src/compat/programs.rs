//! Backward-compatible functions for testing programs, which take the mode and workload as strings.

use squall_engine::trial::SystemMode;
use squall_workloads::choice::WorkloadChoice;

use crate::experiment::Experiment;
use crate::programs::{ProgramError, experiment_of_build};

/// Makes all commands in this process test a cluster of programs, in simulated or real time.
///
/// # Errors
///
/// Returns an error if a program or its cluster file is unusable, if the workload is incompatible with the programs, or
/// if this machine cannot run programs in simulated time.
#[cfg(feature = "built-in")]
#[doc(hidden)]
#[deprecated(note = "name the programs in the arguments of `cli::main`, or test them with `trial`")]
pub fn test_programs(
    programs: crate::programs::Programs<'_>,
    workload: Option<&str>,
    is_in_real_time: bool,
) -> Result<(), ProgramError> {
    let system = crate::programs::tested_system(
        programs,
        workload.map(WorkloadChoice::parse).as_ref(),
        None,
        is_in_real_time,
    )?;
    #[expect(deprecated, reason = "both are deprecated for the same reason")]
    system
        .invocation()
        .own_system()
        .cloned()
        .into_iter()
        .for_each(squall_engine::trial::run_summary::offer_commands_by);
    if system.imply() { Ok(()) } else { Err(ProgramError::Occupied) }
}

/// Legacy equivalent of [`experiment_of_build`].
///
/// # Errors
///
/// Returns an error if the run did not test programs, if a program or its cluster file is unusable, or if this machine
/// cannot run it.
#[doc(hidden)]
pub fn experiment_with(build: &str, mode: &str, workload: &str) -> Result<Experiment, ProgramError> {
    experiment_of_build(build, &SystemMode::from_name(mode), &WorkloadChoice::parse(workload))
}
