//! Skips tests, with a message, on hosts that cannot simulate programs. If `CI` is set, they fail instead.

use std::io::{self, Write};

/// Returns true if programs can run in simulated time on this machine, and skips the test otherwise.
pub(crate) fn can_run() -> bool {
    let Err(reason) = squall_tracer::self_check() else { return true };
    assert!(std::env::var_os("CI").is_none(), "CI skips no test: {reason}");
    let test = std::thread::current().name().unwrap_or("a test").to_owned();
    // The test runner captures the output of the print macros in passing tests.
    writeln!(io::stderr(), "SKIPPED {test}: {reason}").expect("the standard error");
    false
}
