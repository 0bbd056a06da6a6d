//! Reads the environment variables that configure a trial, and builds the command that reruns its test.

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
        // The test harness names each thread after its test.
        Some(name) if name != "main" => format!("{program} test {} -- --exact", shell_quote(name)),
        _ => env::args().map(|word| shell_quote(&word)).collect::<Vec<_>>().join(" "),
    }
}

/// Returns the command line that re-executes this binary with only the current test.
#[cfg(feature = "programs")]
pub(super) fn own_command() -> Vec<String> {
    let program = env::current_exe().expect("a program knows its file").to_string_lossy().into();
    let arguments: Vec<String> = match std::thread::current().name() {
        Some(name) if name != "main" => {
            [name, "--exact", "--nocapture", "--include-ignored", "--test-threads=1"].map(Into::into).into()
        }
        _ => env::args().skip(1).collect(),
    };
    [program].into_iter().chain(arguments).collect()
}

/// Returns the names of the user's crates: the crate that defines `T`, the package under test and the test binary.
pub(super) fn own_crates<T>() -> Vec<String> {
    let of_type = std::any::type_name::<T>().split(':').next().map(Into::into);
    let program = env::current_exe()
        .ok()
        .and_then(|path| Some(path.file_name()?.to_str()?.rsplit_once('-')?.0.to_owned()));
    let all = [of_type, env::var("CARGO_PKG_NAME").ok(), program].into_iter().flatten();
    all.map(|name| name.replace('-', "_")).filter(|name| !name.starts_with("squall")).collect()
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

/// Returns the directory in `SQUALL_RESULTS`, or `results`.
pub(super) fn results() -> PathBuf {
    env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from)
}

/// Returns true if `SQUALL_LOG` is set to request a run's log.
pub(super) fn wants_log() -> bool {
    let Ok(level) = env::var("SQUALL_LOG") else { return false };
    let is_level = level.parse::<tracing::level_filters::LevelFilter>().is_ok();
    assert!(is_level, "SQUALL_LOG is not a level: {level:?}; use error, warn, info, debug or trace");
    true
}
