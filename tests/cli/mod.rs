//! The command line: exit codes, output, help and the syntax of its inputs.

mod commands;
mod demo;
pub(crate) mod help;
#[cfg(unix)]
mod jobs;
#[cfg(unix)]
mod outputs;
#[cfg(unix)]
mod result_paths;
#[cfg(unix)]
mod terminal;
mod user_input;
