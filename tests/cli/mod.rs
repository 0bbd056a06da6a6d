//! The command line: exit codes, output, help and the syntax of its inputs.

mod commands;
mod help;
mod user_input;
