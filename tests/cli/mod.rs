//! The command line: exit codes, output, help and the syntax of its inputs.

mod commands;
pub(crate) mod help;
#[cfg(unix)]
mod jobs;
mod user_input;
