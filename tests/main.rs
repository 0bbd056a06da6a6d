//! The tests of the whole project as one program, which is linked only once.
//!
//! `cargo test --test all soak::` runs the tests of one module. Modules behind a feature need additional software.

mod bindings;
mod bounds;
#[cfg(feature = "browser-tests")]
mod browser;
mod check;
mod check_inputs;
mod cli;
mod cli_texts;
mod common;
#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
mod confinement;
mod containers;
mod conversion;
mod deploy;
mod divergence;
mod driven;
mod effects;
mod explaining;
mod explore;
mod fault_effects;
#[cfg(unix)]
mod foreign_results;
mod gallery;
mod golden;
mod guide;
#[cfg(feature = "io-faults")]
mod io_faults;
mod known_bugs;
mod layers;
mod life_cycle;
#[cfg(unix)]
mod linux_promises;
mod machines;
mod maelstrom;
mod main_job;
mod manual;
mod model_programs;
mod numbers;
mod own_operations;
mod own_systems;
mod panics;
mod programs;
mod proofs;
mod recovery;
mod regressions;
#[cfg(unix)]
mod released;
#[cfg(feature = "object-store")]
mod remote_store;
mod report;
mod report_sample;
mod requirements;
mod server_clients;
mod server_disks;
mod server_faults;
#[cfg(unix)]
mod server_habits;
mod server_maintenance;
mod server_promises;
mod server_roles;
mod server_seeds;
mod server_snapshots;
mod server_stories;
#[cfg(unix)]
mod servers;
mod sharded;
mod simulators;
mod soak;
#[cfg(unix)]
mod stored_runs;
mod stories;
#[cfg(unix)]
mod test_commands;
mod texts_in_ci;
mod tidy;
mod typed;
mod vacuity;
mod vocabulary;
mod workloads;
