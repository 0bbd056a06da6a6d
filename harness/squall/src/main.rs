//! The `squall` command; see `squall_cli`.

use std::process::ExitCode;

fn main() -> ExitCode {
    squall_limits::call_on_failure(squall_cli::report_refused_memory);
    squall_cli::main(std::env::args_os()).into()
}
