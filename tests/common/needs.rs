//! Skips tests with missing prerequisites and prints why. If `CI` is set, such tests fail instead.

use std::env;
use std::io::{self, Write};
use std::thread;

/// Prints that the current test is skipped, or fails it if `CI` is set.
pub(crate) fn skip(reason: &str) {
    assert!(env::var_os("CI").is_none(), "CI skips no test: {reason}");
    // Write directly, because the test runner captures `eprintln!` output from passing tests.
    let test = thread::current().name().unwrap_or("a test").to_owned();
    writeln!(io::stderr(), "SKIPPED {test}: {reason}").expect("the standard error");
}

/// Returns true if a program is in `PATH`, and skips the test otherwise.
pub(crate) fn has_program(name: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    let is_installed = env::split_paths(&path).any(|directory| directory.join(name).is_file());
    if !is_installed {
        skip(&format!("{name} is not installed"));
    }
    is_installed
}

/// Returns true if programs can run in simulated time on this machine, and skips the test otherwise.
pub(crate) fn can_simulate_programs() -> bool {
    squall_tracer::self_check().inspect_err(|reason| skip(&reason.to_string())).is_ok()
}

/// Returns true if servers can run in simulated time on this machine, and skips the test otherwise.
pub(crate) fn can_simulate_servers() -> bool {
    let missing =
        squall_pipeline::programs::examine_machine().into_iter().find_map(|(_, result)| result.err());
    missing.inspect(|reason| skip(&reason.to_string())).is_none()
}

/// Returns true if this machine supports server snapshots, and skips the test otherwise.
pub(crate) fn can_take_snapshots() -> bool {
    squall_tracer::check_snapshots().inspect_err(|reason| skip(&reason.to_string())).is_ok()
}
