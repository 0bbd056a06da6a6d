//! The environment variables that change a trial, and the command that runs its test again.

use std::env;
use std::ops::Range;
use std::path::PathBuf;

use squall_engine::trial::run_summary::shell_quote;
use squall_pipeline::invocation::PATCHED_VARIABLE;
use squall_pipeline::seed_text::{parse_seed, parse_seeds};

/// Returns the command that runs the current test again; outside of tests, the command that runs this program.
pub(super) fn test_command() -> String {
    let program = if env::var_os(PATCHED_VARIABLE).is_some() { "squall" } else { "cargo" };
    match std::thread::current().name() {
        // Each test has a thread with its name.
        Some(name) if name != "main" => format!("{program} test {} -- --exact", shell_quote(name)),
        _ => env::args().map(|word| shell_quote(&word)).collect::<Vec<_>>().join(" "),
    }
}

/// Returns the seeds in `SQUALL_SEED` or `SQUALL_SEEDS`, if one of them is set.
pub(super) fn seeds() -> Option<Range<u64>> {
    if let Ok(seed) = env::var("SQUALL_SEED") {
        let seed = parse_seed(&seed).unwrap_or_else(|| panic!("SQUALL_SEED is not a seed: {seed:?}"));
        return Some(seed..seed + 1);
    }
    let seeds = env::var("SQUALL_SEEDS").ok()?;
    Some(
        parse_seeds(&seeds)
            .unwrap_or_else(|| panic!("SQUALL_SEEDS is not a range of seeds such as 0..100: {seeds:?}")),
    )
}

/// Returns the folder in `SQUALL_RESULTS`, or `results`.
pub(super) fn results() -> PathBuf {
    env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from)
}

/// Returns true if `SQUALL_LOG` asks for the log of a run.
pub(super) fn wants_log() -> bool {
    let Ok(level) = env::var("SQUALL_LOG") else { return false };
    let is_level = level.parse::<tracing::level_filters::LevelFilter>().is_ok();
    assert!(is_level, "SQUALL_LOG is not a level: {level:?}; use error, warn, info, debug or trace");
    true
}
