//! Writes a script that submits itself to Slurm twice: as an array of shards, and as the merge that depends on them.

use squall_secrets::SecretVariables;

use super::quoting::{fill, require_variables, shell_word};
use super::soak_options::SoakOptions;
use super::{JobCommand, print_names};

/// The time that Slurm allows beyond the soak's own timeout.
const MARGIN_MINUTES: u64 = 10;

pub(super) fn script(
    job: &JobCommand,
    soak: &SoakOptions,
    memory_mib: u64,
    mut variables: SecretVariables,
) -> String {
    let shard = soak.shard_command(Some(soak.cpus()), "$SLURM_ARRAY_JOB_ID", &mut variables);
    print_names("export these variables before you run the script", variables.0.keys().cloned());
    fill(
        include_str!("slurm.sh.in"),
        &[
            ("NAME", &job.name),
            ("CPUS", &soak.cpus()),
            ("MEMORY_MIB", &memory_mib),
            ("MINUTES", &(soak.timeout_minutes() + MARGIN_MINUTES)),
            ("LAST_SHARD", &(job.shards - 1)),
            ("RESULTS", &shell_word(soak.results().unwrap_or("results"))),
            ("SOAK", &shard),
            ("VARIABLES", &require_variables(variables.0.keys())),
            ("MERGE", &soak.merge_command()),
        ],
    )
}
