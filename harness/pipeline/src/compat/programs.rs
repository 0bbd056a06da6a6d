//! The released functions for programs, which take modes and workloads as texts.

use squall_engine::trial::SystemMode;
use squall_workloads::choice::WorkloadChoice;

use crate::experiment::Experiment;
use crate::programs::{ProgramError, experiment_of_build};

/// Lets the commands of this process test a cluster of programs, in simulated time or in that of the world.
///
/// # Errors
///
/// If a program or its file cannot be used, if the workload does not fit them, or if this machine cannot run programs in simulated
/// time.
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

/// Does the same as [`experiment_of_build`].
///
/// # Errors
///
/// If the run is not one of programs, if a program or its file cannot be used, or if this machine cannot run it.
#[doc(hidden)]
pub fn experiment_with(build: &str, mode: &str, workload: &str) -> Result<Experiment, ProgramError> {
    experiment_of_build(build, &SystemMode::from_name(mode), &WorkloadChoice::parse(workload))
}
