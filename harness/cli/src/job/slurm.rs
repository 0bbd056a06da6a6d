//! Writes a script that submits itself to Slurm twice: as an array of shards, and as the merge that depends on them.

use super::JobCommand;
use super::quoting::{fill, shell_word};
use super::soak_options::SoakOptions;

/// The time that Slurm allows beyond the soak's own timeout.
const MARGIN_MINUTES: u64 = 10;

pub(super) fn script(job: &JobCommand, soak: &SoakOptions, memory_mib: u64) -> String {
    fill(
        include_str!("slurm.sh.in"),
        &[
            ("NAME", &job.name),
            ("CPUS", &soak.cpus()),
            ("MEMORY_MIB", &memory_mib),
            ("MINUTES", &(soak.timeout_minutes() + MARGIN_MINUTES)),
            ("LAST_SHARD", &(job.shards - 1)),
            ("RESULTS", &shell_word(soak.results().unwrap_or("results"))),
            ("SOAK", &soak.shard_command(Some(soak.cpus()), "$SLURM_ARRAY_JOB_ID")),
            ("MERGE", &soak.merge_command()),
        ],
    )
}
