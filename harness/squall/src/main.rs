//! The `squall` command; see `squall::cli`.

use std::process::ExitCode;

fn main() -> ExitCode {
    squall_limits::call_on_failure(squall::cli::report_refused_memory);
    squall::cli::main(std::env::args_os()).into()
}
