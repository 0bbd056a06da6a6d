//! The project's integration tests, built as one binary so that they link only once.
//!
//! `cargo test --test all soak::` runs the tests of one module. Modules behind a feature need additional software.

mod built_in;
mod checking;
mod cli;
mod common;
mod containers;
mod explanations;
#[cfg(target_os = "linux")]
mod faults;
mod programs;
mod project;
#[cfg(unix)]
mod released;
mod rust;
mod servers;
mod storage;
